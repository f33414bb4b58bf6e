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
#include "replica/merge/key_filter.h"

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

struct RepairFacts {
  bool is_member = true;         // The peer is in the roster in force.
  bool is_link_full = false;     // Rumours saturate the link to the peer.
  bool has_proxy = false;        // The peer has a proxy, and the link to that proxy is up.
  bool is_running = false;       // The peer probes again within an open repair.
  bool is_peer_current = false;  // Known only if the peer has sent a probe.
  SyncProblem sync_problem = SyncProblem::none;
  core::Duration backoff{};  // The remaining wait.
};

struct RepairDecision {
  enum class Action : std::uint8_t { start, wait, delegate, refuse };
  enum class Reason : std::uint8_t {
    not_a_member,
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

constexpr RepairDecision decide_repair(const RepairFacts& facts) {
  using enum RepairDecision::Action;
  using enum RepairDecision::Reason;
  // A peer can know the hash of our roster without being a member of it.
  if (!facts.is_member) return {refuse, not_a_member};
  if (facts.is_link_full && facts.has_proxy) return {delegate, proxy_is_ahead};
  if (facts.is_running) return {start, already_running};
  if (facts.is_peer_current && facts.sync_problem == SyncProblem::both_behind)
    return {start, peer_caught_up};
  if (facts.backoff > core::Duration{}) return {wait, no_progress};
  return {start, due};
}

}
