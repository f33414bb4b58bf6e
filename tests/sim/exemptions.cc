#include "sim/exemptions.h"

#include <algorithm>
#include <format>

#include "core/assert.h"

namespace starling::sim {
namespace {

// Name, ceiling in percent of a basis, the records that it covers, and the sentence of the manual.
constexpr Terms all_terms[] = {
    {Exemption::refused_call, "refused_call", 12, Basis::calls,
     "calls that a node refuses while it starts, or for a reason that a fault of the plan explains",
     "Not every write is accepted."},
    {Exemption::power_loss, "power_loss", 0.1, Basis::writes,
     "fast writes in the batches that a power loss took; the next read of a key on that host",
     "Power loss may take the `fast` writes of the last `sync` interval"},
    {Exemption::lost_disk, "lost_disk", 1, Basis::writes,
     "writes that only a wiped or replaced disk held; the next read of a key on that host",
     "A write that has reached no other node is lost with its disk, or when an older copy replaces "
     "that disk."},
    {Exemption::rescue_list, "rescue_list", 1, Basis::writes,
     "writes up to the version of their key that is on a rescue list; the next read of that key",
     "This affects writes made before a host joined, after it was forgotten, with a clock far "
     "ahead, or on one of two copies of a disk."},
    {Exemption::held_by_forgotten_host, "held_by_forgotten_host", 0.05, Basis::writes,
     "writes of a host that only forgotten hosts held when its old disk was put back, and what "
     "they had replaced; also if the holders were forgotten later, and have reached no other host",
     "If only a forgotten host holds them, they count as deleted when that host returns."},
    {Exemption::purged_before_join, "purged_before_join", 0.1, Basis::writes,
     "versions that a host had purged when it took a new id; writes only if no other host has had "
     "them",
     "A purged tombstone cannot be passed on. If the other cluster holds an older value, that "
     "value returns."},
    {Exemption::ttl_of_forgotten_host, "ttl_of_forgotten_host", 0.01, Basis::writes,
     "TTLs of a value whose last TTL was set by a forgotten id, and has ended below the horizon",
     "**A forgotten host had shortened the TTL**, and no member had heard of it."},
    {Exemption::removed_outside, "removed_outside", 0.15, Basis::typed_commands,
     "elements and increments whose removal is stamped outside the membership of its host",
     "**The delete was made outside the cluster**: before its host joined, or after it was "
     "forgotten."},
    {Exemption::confirmed_by_copy, "confirmed_by_copy", 1.5, Basis::writes,
     "records that a horizon passes while another disk has acknowledged under the id of a member",
     "One copy can confirm a delete that only the other has."},
    {Exemption::stamp_of_copies, "stamp_of_copies", 0.2, Basis::writes,
     "stamps that two hosts have issued under one id",
     "Two copies of a disk that run at once can do so, too."},
    {Exemption::corrupt_record, "corrupt_record", 15, Basis::hosts,
     "records that the plan has corrupted; root, key metadata and open repairs of their host",
     "It counts as missing until a peer sends a good copy."},
    {Exemption::older_read_under_rule, "older_read_under_rule", 0.02, Basis::calls,
     "reads of an older value of a key under a conflict rule",
     "Under a conflict rule, a key can read as an older value again when a concurrent write "
     "arrives."},
    {Exemption::deleted_meanwhile, "deleted_meanwhile", 0.5, Basis::entries,
     "unjournaled losers below the horizon of their host, which another write had ended before",
     "If it returns after all, it drops what was deleted meanwhile"},
    {Exemption::replaced_loser, "replaced_loser", 0.05, Basis::entries,
     "unjournaled losers that a journaled write had seen",
     "A write that has lost may get no entry if a later write has the same value, or if another "
     "write had seen and replaced it."},
    {Exemption::outside_under_rule, "outside_under_rule", 0.01, Basis::writes,
     "journaled writes under a conflict rule, if they or their winner were made outside, or the "
     "winner's host has joined after them",
     "A write that was made outside the cluster can go into the journal although a conflict rule "
     "would keep it."},
    {Exemption::false_conflict, "false_conflict", 0.5, Basis::string_entries,
     "journaled strings that the winner had seen",
     "A few entries are false: the winner had seen the write."},
    {Exemption::full_context, "full_context", 5, Basis::entries,
     "journaled writes that the winner had seen, if its context has no room for another writer",
     "more than 16 writers of one key"},
    {Exemption::false_typed_conflict, "false_typed_conflict", 5, Basis::typed_entries,
     "journaled elements that the winning write of that element had seen",
     "A few entries are false: the winner had seen the write."},
    {Exemption::false_delete_conflict, "false_delete_conflict", 5, Basis::delete_entries,
     "journaled elements that the host of the SET or DEL had stored",
     "A few entries are false: the winner had seen the write."},
    {Exemption::hidden_type, "hidden_type", 1.5, Basis::typed_commands,
     "writes of another type than their key has in the end, or had when it was replaced",
     "If two hosts give one key different types concurrently, one type hides the other."},
    {Exemption::ttl_of_whole_key, "ttl_of_whole_key", 0.01, Basis::typed_commands,
     "a TTL that reaches writes through others which its host had got, but no longer read",
     "A TTL belongs to the whole key. It also ends elements that its host had not seen."},
    {Exemption::ttl_before_value, "ttl_before_value", 0.05, Basis::typed_commands,
     "changes of a TTL without their full effect, on a host that lacks a SET of that key or field",
     "A host that has an increment, but not yet the value to which it was added, cannot change its "
     "TTL."},
    {Exemption::ttl_from_outside, "ttl_from_outside", 0.15, Basis::typed_commands,
     "writes whose TTL is on a rescue list, or is stamped outside the membership of its host",
     "**A key can lose its TTL when a host joins with data.**"},
    {Exemption::write_before_catching_up, "write_before_catching_up", 0.15, Basis::typed_commands,
     "the TTL of what a host added to a key while it was outside or behind, and of later additions",
     "What it adds to that key before it has caught up has no TTL."},
    {Exemption::gap_after_join, "gap_after_join", 0.15, Basis::typed_commands,
     "members of a replaced set that a host drops or sets aside while it is behind",
     "A host that joins with data drops its own version of a replaced collection before it has "
     "that of the members."},
    {Exemption::extended_ttl, "extended_ttl", 0.05, Basis::removals,
     "elements that return to a node which removed them as expired while it was behind",
     "**The key had expired**, and another host had extended its TTL in time."},
    {Exemption::expired_by_wrong_clock, "expired_by_wrong_clock", 0.05, Basis::removals,
     "purged values whose expiry a clock had passed before it was set back",
     "Values that have expired by a clock that was ahead may stay expired when it is set back."},
    {Exemption::early_heartbeat, "early_heartbeat", 3, Basis::hosts,
     "protocol errors of a process, up to the number of heartbeats that were ahead of its clock",
     "A node counts a protocol error for each heartbeat that confirms a time ahead of its own "
     "clock."},
    {Exemption::forgotten_inviter, "forgotten_inviter", 2, Basis::hosts,
     "protocol errors for links to a host whose inviter was forgotten",
     "So does a host whose inviter was forgotten, or changed its key, before that host had linked "
     "to any member."},
    {Exemption::unheard_expulsion, "unheard_expulsion", 0.05, Basis::writes,
     "writes of a forgotten host that an outsider reads",
     "**An expelled host is a member for each node that has not heard of the expulsion.**"},
    {Exemption::admitted_by_stolen_key, "admitted_by_stolen_key", 0.05, Basis::writes,
     "writes that a thief reads under a new id, while a host has that id in its roster",
     "Until a member knows the new key, the thief can admit hosts, which the real node then logs."},
    {Exemption::repair_after_new_key, "repair_after_new_key", 3, Basis::hosts,
     "repairs without a fault while keys change",
     "`rotate-key` interrupts the node's links for a moment, which can cause a repair."},
    {Exemption::repair_after_delete, "repair_after_delete", 5, Basis::hosts,
     "repairs without a fault that move nothing but tombstones of elements",
     "After a collection is deleted, nodes may count as unequal for a second or two, or need a "
     "repair for the tombstone of an element."},
    {Exemption::correction_while_joining, "correction_while_joining", 10, Basis::hosts,
     "corrections without a fault while the hosts of a large cluster join",
     "While many hosts join, the check `staleness` can fail and start its correction."},
    {Exemption::expired_past, "expired_past", 3, Basis::past_keys,
     "keys at a cut that lack exactly the versions which their host has purged as expired",
     "A string or field that has since expired by its first TTL has no past, and undo does not "
     "know of it."},
    {Exemption::past_not_kept, "past_not_kept", 0.3, Basis::past_keys,
     "keys at a cut for which the node says so", "A value that is not kept is listed as not kept."},
    {Exemption::unheard_loser, "unheard_loser", 0.2, Basis::past_keys,
     "keys that are right by the versions of their host, which lacks one that its successor had "
     "not seen",
     "A write that has lost to a concurrent one before it could reach this node leaves no gap."},
    {Exemption::write_before_link, "write_before_link", 0.05, Basis::past_keys,
     "keys of which a host lacks a version and all that its writer made between it and a start, or "
     "a version from outside",
     "Writes that a member had not sent before its restart or first link leave no gap if all of "
     "them were replaced "
     "before repair could bring one. Nor do the writes that a host had replaced before it joined."},
    {Exemption::past_of_returned, "past_of_returned", 0.1, Basis::past_keys,
     "keys of which a host has taken an older record than it had purged, or one of an ended "
     "generation",
     "If a join brings back a value whose delete was purged, the history shows it as never "
     "deleted. If the joining host goes on with a key that had expired here, later moments show "
     "its additions, without the elements that this node had removed."},
    {Exemption::ttl_by_lead, "ttl_by_lead", 0.3, Basis::past_keys,
     "keys with a TTL that has ended by the stamp of the cut, but not by that stamp minus the lead",
     "After clocks were set back, TTLs at past moments are judged with today's lead of the common "
     "clock."},
    {Exemption::undo_not_kept, "undo_not_kept", 25, Basis::undone_keys,
     "keys of an undo for which the node says so",
     "A value that is not kept is listed as not kept."},
    {Exemption::undo_of_expired, "undo_of_expired", 3, Basis::undone_keys,
     "keys with a later change that was purged as expired, if it is not selected or was made under "
     "load",
     "A string or field that has since expired by its first TTL has no past, and undo does not "
     "know of it."},
    {Exemption::undo_within_step, "undo_within_step", 2, Basis::undone_keys,
     "keys that a member which is not selected has changed while the step was above a second",
     "`--by` is then exact only to the step."},
    {Exemption::undo_across_gap, "undo_across_gap", 3, Basis::undone_keys,
     "keys of which an undoing host with a gap lacks a version",
     "A node knows only the versions that it has received."},
    {Exemption::undo_of_brief_write, "undo_of_brief_write", 0.2, Basis::undone_keys,
     "keys that a member which is not selected has written and deleted within one second",
     "A write that its own member deletes within the same step may leave no trace."},

    // Expected failures, with their causes.
    {Exemption::conflict_of_copies, "conflict_of_copies", 2, Basis::entries,
     "losers and siblings, if they or their winner were written under an id after its disk was "
     "copied",
     "**Conflicts with the writes of a copied disk can be missed.**",
     "contexts and acknowledgements name ids, so the writes of two disks look like one sequence"},
    {Exemption::saturated_host, "saturated_host", 1, Basis::hosts,
     "lag, late proofs and purges, and warnings of a backlog, under steady writes, if a narrow "
     "host has three links or more",
     "**A host whose full line serves three or more peers can hold up `check` and purges.**",
     "the host sends each write over each of its links, and a proof needs two repairs beside that"},
};

struct Sample {
  std::string_view name;
  std::uint64_t size_min;  // A smaller sample has the ceiling of this size.
};

// In the order of Basis.
constexpr Sample samples[] = {
    {"hosts", 800},
    {"calls", 300'000},
    {"writes", 200'000},
    {"commands on typed keys", 20'000},
    {"removed records", 50'000},
    {"journal entries", 20'000},
    {"journal entries of strings", 15'000},
    {"journal entries of typed keys", 1'000},
    {"journal entries of deleted elements", 1'000},
    {"past cuts", 2'000},
    {"keys at past cuts", 200'000},
    {"undos", 200},
    {"undone keys", 8'000},
};

const Sample& sample_of(Basis basis) { return std::span{samples}[static_cast<std::size_t>(basis)]; }

}

std::span<const Terms> exemptions() { return all_terms; }

const Terms& terms_of(Exemption exemption) {
  const auto* found = std::ranges::find(all_terms, exemption, &Terms::exemption);
  STARLING_ASSERT(found != std::end(all_terms));
  return *found;
}

Tally& Tally::operator+=(const Tally& other) {
  for (const auto& [exemption, count] : other.uses_) add(exemption, count);
  for (const auto& [basis, count] : other.bases_) add(basis, count);
  return *this;
}

std::uint64_t Tally::of(Exemption exemption) const {
  return uses_.contains(exemption) ? uses_.at(exemption) : 0;
}

std::uint64_t Tally::of(Basis basis) const { return bases_.contains(basis) ? bases_.at(basis) : 0; }

std::uint64_t Tally::ceiling_of(Exemption exemption) const {
  const auto& terms = terms_of(exemption);
  const auto size = std::max(of(terms.basis), sample_of(terms.basis).size_min);
  return static_cast<std::uint64_t>(static_cast<double>(size) * terms.percent_max / 100);
}

std::size_t Tally::broken_ceilings() const {
  return static_cast<std::size_t>(std::ranges::count_if(
      uses_, [this](const auto& use) { return use.second > ceiling_of(use.first); }));
}

std::string Tally::text() const {
  std::string text;
  for (const auto& [exemption, count] : uses_) {
    if (count == 0) continue;
    const auto& terms = terms_of(exemption);
    text += std::format("  {:<16} {:<24} {:>6} (at most {:>6}) in {} {}\n",
                        terms.is_defect() ? "expected failure" : "exemption", terms.name, count,
                        ceiling_of(exemption), of(terms.basis), sample_of(terms.basis).name);
    if (count > ceiling_of(exemption))
      text += std::format("  ABOVE ITS CEILING: {}\n", terms.covers);
  }
  return text;
}

std::string Tally::summary() const {
  std::uint64_t limits = 0;
  std::uint64_t defects = 0;
  for (const auto& [exemption, count] : uses_)
    (terms_of(exemption).is_defect() ? defects : limits) += count;
  return std::format(
      "{} past cuts and {} undos of {} keys judged, {} cases exempt, {} expected failures, {} "
      "ceilings broken",
      of(Basis::cuts), of(Basis::undos), of(Basis::undone_keys), limits, defects,
      broken_ceilings());
}

}
