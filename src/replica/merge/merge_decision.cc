#include "replica/merge/merge_decision.h"

#include <algorithm>

#include "core/key.h"
#include "replica/limits.h"

namespace starling::replica {
namespace {

bool holds(core::Writes siblings, const core::Stamp& stamp) {
  return std::ranges::any_of(siblings, [&](const auto* one) { return one->head.stamp == stamp; });
}

// The mark of a context is the horizon of its writer. That may have moved in another cluster, or
// after the writer had forgotten the members of this one. A write also inherits the marks of the
// records that it replaces, so a new member can carry on the mark of its former cluster.
bool is_mark_in_doubt(const stability::Stability& stability, const core::Record& winner,
                      const core::Stamp& loser) {
  const auto writer = winner.head.stamp.origin;
  if (!core::is_ruled(winner) || loser.hlc > winner.context.front().hlc || loser.origin == writer)
    return false;
  const auto& history = stability.membership_history();
  if (loser.hlc > stability.horizon() || !history.contains(writer)) return true;
  return loser.hlc <= history.find(writer)->since && !std::ranges::contains(winner.context, loser);
}

// There is no conflict if the winner's writer had seen the loser, or if both values are equal. Nor
// if all members held the loser: then it met the winner on the node of the winner's writer.
bool is_conflict(const MergeFacts& facts, const core::Record& winner, const core::Record& loser) {
  const auto& [stamp, value_hash, tombstone, kind, expiry_ms, amended] = loser.head;
  const auto& stability = facts.stability;
  const bool is_covered = stability.membership_history().covers(stamp.origin, stamp.hlc);
  // The mark of a context covers only what nodes wrote while they were members.
  const bool is_seen = core::has_seen(winner, stamp);
  const bool is_in_doubt =
      (core::is_ruled(winner) && !is_covered && stamp.hlc <= winner.context.front().hlc) ||
      is_mark_in_doubt(stability, winner, stamp);
  if (is_seen && !is_in_doubt) return false;
  if (value_hash == winner.head.value_hash && tombstone == winner.head.tombstone) return false;
  // A context leaves out no recent value, whatever a copy of its writer has acknowledged.
  const bool is_recent = !is_seen && !tombstone && &winner == &facts.incoming &&
                         stamp.hlc.ms() + limits::context_margin_ms > winner.head.stamp.hlc.ms();
  const bool was_held_by_all =
      !is_recent && is_covered &&
      stamp.hlc <= stability.held_by_all(winner.head.stamp.origin, stamp.origin);
  // A node that joins immediately passes what it has deleted before, although no other node knew
  // that.
  const bool has_passed = is_covered && facts.has_passed(loser.head);
  return !was_held_by_all && !has_passed && !loser.head.is_expired(facts.now_ms);
}

bool is_document_under(core::BytesView key, core::BytesView prefix) {
  return core::space_of(key) == core::documents &&
         key.starts_with(core::begin_of_user_keys(prefix, core::documents));
}

}

bool is_signed_document(core::BytesView key) {
  return is_document_under(key, "spec/") || is_document_under(key, "precedent/");
}

bool are_copies_of_document(core::BytesView key, core::BytesView one, core::BytesView other) {
  // Voters also store their decision locally, and write it again if another record replaces it.
  if (is_document_under(key, "decision/")) return true;
  // Two members have admitted the same host. The journal must not keep its secret.
  if (is_document_under(key, "satellites/host/")) return true;
  constexpr auto header = signed_document_header_bytes;
  return is_signed_document(key) && one.size() > header && other.size() > header &&
         one.substr(header) == other.substr(header);
}

bool may_be_unseen(const stability::Stability& stability, const core::Record& winner,
                   const core::Stamp& sibling) {
  return is_mark_in_doubt(stability, winner, sibling) &&
         sibling.hlc > stability.held_by_all(winner.head.stamp.origin, sibling.origin);
}

MergeDecision decide_merge(const MergeFacts& facts) {
  const auto& incoming = facts.incoming;
  const auto& stored = facts.stored;
  const bool is_found = stored.presence == ports::Presence::found;
  const bool wins = core::wins_over(incoming, stored.record);
  const auto& winner = wins ? incoming : stored.record;
  const auto& loser = wins ? stored.record : incoming;
  // The head of a corrupt record is often readable. If that record is newer than the incoming one,
  // a peer will send it again, and the conflict is found then.
  const bool has_head = stored.record.head.stamp.origin != core::NodeId{};
  const bool journals =
      (wins ? has_head : is_found) && !facts.is_no_conflict && is_conflict(facts, winner, loser);
  // If a current node lacks a record below the horizon, it has seen a write that replaced it.
  const bool is_new = wins || !facts.stability.is_current() ||
                      incoming.head.stamp.hlc > facts.stability.horizon() ||
                      holds(facts.siblings, incoming.head.stamp);
  const bool keeps = is_found && is_new && !facts.has_passed(loser.head) &&
                     core::stays_as_sibling(winner, loser, facts.siblings);
  const bool fits_journal = stored.value_bytes() <= limits::conflict_winner_bytes_max;
  return {.wins = wins,
          .journals_loser = journals,
          .keeps_loser = keeps,
          .needs_stored_value =
              wins ? incoming.is_bare || journals || keeps : journals && fits_journal};
}

}
