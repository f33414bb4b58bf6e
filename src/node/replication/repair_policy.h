#pragma once
// Decides whether a repair with a peer may run, whichever side opens it. After a decision to start,
// reconcile/ still adds jitter and limits the number of concurrent repairs.

#include <cstddef>
#include <cstdint>
#include <optional>

#include "core/stamp.h"
#include "core/time.h"
#include "membership/messages.h"
#include "node/replication/repair_backoff.h"
#include "reconcile/common/messages.h"
#include "reconcile/initiator/proxy.h"
#include "replica/write/key_filter.h"

namespace starling::node {

// What a node remembers about its repairs with one peer. Only `failures` outlives the link.
struct PeerRepair {
  // The keys of which this node has refused an element in one session.
  struct Incomplete {
    reconcile::SessionId session{};
    replica::KeyFilter keys{};
  };
  // The repairs that have failed since the two nodes were last known to be equal.
  struct Failures {
    std::optional<core::Cut> equal_at{};
    std::size_t count = 0;
  };
  // Why the last repair could not store all records. See replica::Merger::Merged.
  struct Causes {
    core::Hlc too_early{};
    bool is_locked_out = false;
    bool has_freed_space = false;
    std::uint64_t refused = 0;
    // If the disk was too full: the space that the repair has left for a backlog.
    std::optional<std::uint64_t> space{};
  };

  RepairBackoff backoff{};
  Causes causes{};
  reconcile::Proxy proxy{};
  // The repair whose bytes count towards the backoff. None until the first repair message.
  std::optional<reconcile::SessionId> charged{};
  Incomplete incomplete{};
  Failures failures{};
  bool has_passed_winners = false;      // In the last repair. See replica::Merger::Merged.
  std::uint64_t record_count = 0;       // In the last root of the peer that differed.
  membership::Condition condition = 0;  // As the peer last reported it.
};

// What this node knows about the rumours between it and the peer.
struct RumourFacts {
  bool are_in_transit = false;  // They will bring the peer writes that it is missing.
  bool is_catching_up = false;  // Delayed ones may still arrive, from any member.
  bool has_gap = false;         // Some for the peer were dropped or refused.
  bool has_backlog = false;     // Very old ones are crossing the link, in either direction.
};

// The circumstances of a root that differs.
struct Mismatch {
  bool may_be_siblings = false;  // It is the first one, and there are conflict rules.
  bool is_behind = false;        // This node has missed records below the purge horizon.
  bool are_strangers = false;    // The two nodes have not been equal since this process started.
  bool is_peer_catching_up = false;
  RumourFacts rumours{};
};

struct RepairFacts {
  bool is_member = true;         // The peer is in the roster in force.
  bool has_gateway = false;      // A neighbour at this site repairs with the peer.
  bool is_link_full = false;     // Rumours saturate the link to the peer.
  bool has_proxy = false;        // The peer has a proxy, and the link to that proxy is up.
  bool is_running = false;       // The peer probes again within an open repair.
  bool is_peer_current = false;  // Known only if the peer has sent a probe.
  SyncProblem sync_problem = SyncProblem::none;
  core::Duration backoff{};  // The remaining wait.
  // The rest is set only if this node would open the repair.
  bool has_deltas = false;             // They do the work of repairs (deltas.h).
  bool is_within_round = false;        // The link is saturated, and its round has not ended.
  bool is_before_last_repair = false;  // The cut to compare is earlier than the end of that repair.
  std::optional<Mismatch> mismatch{};  // None: the repair has another cause.
};

struct RepairDecision {
  enum class Action : std::uint8_t { start, skip, wait, delegate, refuse };
  enum class Reason : std::uint8_t {
    left_to_deltas,
    within_round,
    cut_too_early,
    left_to_rumours,
    not_a_member,
    left_to_gateway,
    proxy_is_ahead,
    already_running,
    peer_caught_up,  // Both nodes were behind, so the backoff no longer applies.
    no_progress,
    due,
  };

  Action action;
  Reason reason;

  friend bool operator==(const RepairDecision&, const RepairDecision&) = default;
};

// Whether the roots may become equal without a repair.
constexpr bool may_resolve_itself(const Mismatch& mismatch) {
  // Under a conflict rule, a write moves earlier ones to or from their sibling keys, in all cuts at
  // once. So roots differ until it has reached both nodes; the next root will tell.
  if (mismatch.may_be_siblings) return true;
  // No rumour brings records below the horizon.
  if (mismatch.is_behind) return false;
  // Rumours may have been lost at a restart, so only a backlog is worth waiting for.
  if (mismatch.are_strangers && !mismatch.rumours.has_backlog) return false;
  // A repair would move the records that are on their way a second time, however slow the link is.
  if (mismatch.rumours.are_in_transit || mismatch.is_peer_catching_up) return true;
  if (mismatch.rumours.has_gap) return false;
  return mismatch.rumours.is_catching_up;
}

constexpr RepairDecision decide_repair(const RepairFacts& facts) {
  using enum RepairDecision::Action;
  using enum RepairDecision::Reason;
  if (facts.has_deltas) return {skip, left_to_deltas};
  // Roots after the end of a round differ by the rumours that wait for the next one.
  if (facts.is_within_round) return {skip, within_round};
  // A repair that ran beside deletes or conflicts proves something only once the next one confirms
  // it, and that one must compare a cut after its end.
  if (facts.is_before_last_repair) return {skip, cut_too_early};
  if (facts.mismatch && may_resolve_itself(*facts.mismatch)) return {skip, left_to_rumours};
  // A peer can know the hash of our roster without being a member of it.
  if (!facts.is_member) return {refuse, not_a_member};
  if (facts.has_gateway) return {delegate, left_to_gateway};
  if (facts.is_link_full && facts.has_proxy) return {delegate, proxy_is_ahead};
  if (facts.is_running) return {start, already_running};
  if (facts.is_peer_current && facts.sync_problem == SyncProblem::both_behind)
    return {start, peer_caught_up};
  if (facts.backoff > core::Duration{}) return {wait, no_progress};
  return {start, due};
}

}
