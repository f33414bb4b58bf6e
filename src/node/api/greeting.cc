#include "node/api/greeting.h"

#include <algorithm>
#include <array>
#include <utility>

#include "core/guards.h"
#include "core/limits.h"
#include "node/limits.h"

namespace starling::node {
namespace {

constexpr std::array<std::pair<LinkRefusal, std::string_view>, 10> words{{
    {LinkRefusal::none, ""},
    {LinkRefusal::other_cluster, "other cluster"},
    {LinkRefusal::other_version, "other version"},
    {LinkRefusal::not_encrypted, "not encrypted"},
    {LinkRefusal::stranger, "stranger"},
    {LinkRefusal::other_key, "other key"},
    {LinkRefusal::forgotten, "forgotten"},
    {LinkRefusal::copied, "copied"},
    {LinkRefusal::absent, "absent"},
    {LinkRefusal::return_later, "return later"},
}};

constexpr Verdict refuse(LinkRefusal reason) { return {Verdict::Reaction::refuse, reason}; }

LinkRefusal refusal_of_removed(const Greeting& theirs) {
  if (theirs.readmission.key.empty()) return LinkRefusal::forgotten;
  // It can return once it is upgraded.
  if (theirs.is_outdated) return LinkRefusal::other_version;
  return theirs.readmission.must_wait ? LinkRefusal::return_later : LinkRefusal::absent;
}

}

std::string_view word_of(LinkRefusal reason) {
  return std::ranges::find(words, reason, [](const auto& row) { return row.first; })->second;
}

std::optional<LinkRefusal> refusal_called(std::string_view word) {
  const auto row = std::ranges::find(words, word, [](const auto& each) { return each.second; });
  return row == words.end() ? std::nullopt : std::optional{row->first};
}

Verdict Greetings::judge(const Greeting& theirs, core::Instant now) {
  switch (theirs.trust) {
    case PeerTrust::forgotten:
      if (!core::holds(core::Guard::forgotten_refused)) break;
      return refuse(refusal_of_removed(theirs));
    case PeerTrust::other_key:
    case PeerTrust::unknown_key:
      if (!core::holds(core::Guard::other_key_refused)) break;
      [[fallthrough]];
    case PeerTrust::stranger:
      if (theirs.is_vouched_for) break;
      if (theirs.may_be_asked) return {.act = Verdict::Reaction::ask_for_voucher};
      // A stranger may have changed its key. On `other_key` it would take its disk for an old copy.
      return refuse(theirs.trust == PeerTrust::stranger ? LinkRefusal::stranger
                                                        : LinkRefusal::other_key);
    case PeerTrust::member:
      break;
  }
  // From here on the key is that of a member, or of this node.
  if (theirs.is_outdated) return refuse(LinkRefusal::other_version);
  if (theirs.id == self_) {
    const bool is_this_process = core::meets(core::Guard::own_key_is_copy, theirs.run == run_);
    if (is_this_process) return {.act = Verdict::Reaction::hang_up};
    return refuse(LinkRefusal::copied);
  }
  const bool is_copy = has_overlap(theirs, now) && core::holds(core::Guard::overlap_is_copy);
  if (is_copy) return refuse(LinkRefusal::copied);
  return {};
}

// A hello can be read late, after one of the process that followed. So the order in which hellos
// are read proves nothing; only the times between which their senders were alive do.
bool Greetings::has_overlap(const Greeting& theirs, core::Instant now) {
  if (!runs_.contains(theirs.id) && runs_.size() >= 2 * core::limits::roster_members_max) {
    runs_.erase(runs_.begin());  // Reached only where ids need no proof.
  }
  auto& runs = runs_[theirs.id];
  Run present{theirs.run, now, theirs.alive_after};
  if (const auto known = std::ranges::find(runs, theirs.run, &Run::number); known != runs.end()) {
    present.seen_by = known->seen_by;
    present.alive_after = std::max(known->alive_after, theirs.alive_after);
    runs.erase(known);
  }
  runs.push_back(present);
  if (runs.size() > limits::runs_remembered_max) runs.erase(runs.begin());
  return std::ranges::any_of(runs, [&](const Run& other) {
    const bool overlaps =
        present.seen_by < other.alive_after && other.seen_by < present.alive_after;
    return other.number != present.number &&
           core::meets(core::Guard::only_overlap_is_copy, overlaps);
  });
}

}
