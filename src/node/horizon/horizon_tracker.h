#pragma once
// Tracks what each member is known to hold, and advances completeness and the horizon accordingly.
// The rules are in stability::Stability. This class adds durability: only durable roots count, and
// completeness and the horizon are persisted before they are announced.
//
//   own root durable ─┐                  ┌─▶ completeness ──synced──▶ acknowledgement is sent
//   PeerProgress ─────┼──▶ Stability ────┤
//   acknowledgements ─┘                  └─▶ horizon ──synced──▶ in force: tree, sessions, purge
//
// Neither advances unless there is something to purge, a member is behind, or a removed host waits
// for the horizon, so an idle cluster writes nothing.

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "gossip/messages.h"
#include "node/context/shared.h"
#include "stability/settling.h"

namespace starling::node {

class HorizonTracker {
 public:
  explicit HorizonTracker(Shared& shared);

  // ---- events ---------------------------------------------------------------------------------
  // Continues from Meta::purge_progress. Call it once, when the stored roster is in force.
  void resume(core::BytesView saved);
  // Our root at `cut` is durable.
  void on_own_cut(core::Cut cut) { storage_.stability.on_own_cut(cut); }
  // Takes the horizon and acknowledgement of a heartbeat. `acknowledgements`: of all members, as a
  // full heartbeat passes them on.
  void on_heartbeat(core::NodeId peer, const gossip::Heartbeat& heartbeat,
                    std::span<const core::Cut> acknowledgements = {});
  // Whether this horizon proves that a copy of this store is in use: see stability/rules.h.
  // `since`: the beginning of our membership interval in its roster.
  bool shows_copy(core::Hlc horizon, core::Hlc since) const;
  // Persists a larger horizon with this turn's batch. It is in force when it is durable.
  void raise_horizon(core::Hlc horizon);
  // Resets completeness, because this node is a joiner from this turn's batch on.
  void start_from_nothing();
  // Performs `starling node adopt`. False, and nothing happens, if this node is current already.
  bool adopt();
  // Declares that this node holds all that any member holds up to this reading. Records that are
  // known to be corrupt may be missing.
  void declare_complete(core::Hlc up_to);
  // A repair under this horizon and roster has shown that a current member needs none of the
  // records that the horizon has passed here. See needs_early_purge(). Unless that `suffices`,
  // this node only publishes what it has stored.
  void on_compared_all(core::Hlc horizon, std::uint64_t roster_hash, bool suffices) {
    comparison_ = {.horizon = horizon, .roster_hash = roster_hash, .suffices = suffices};
  }

  // A satellite waits for completeness, so that has a use for the next few seconds.
  void want_completeness() { wanted_until_ = clock_.instant() + std::chrono::seconds{15}; }

  // `is_resting`: see node/replication/rest.h.
  void end_turn(bool is_resting = false);

  // ---- results --------------------------------------------------------------------------------
  // The acknowledgement of this node for the roster in force, limited to durable completeness.
  core::Cut acknowledgement() const;
  // The known acknowledgements of all members, in roster order.
  std::vector<core::Cut> acknowledgements() const;
  // The largest completeness that was ever sent, or is about to be; 0: none.
  core::Hlc told() const { return told_; }
  // The horizon, or the new one if it is still being persisted.
  core::Hlc horizon_to_be() const { return next_horizon_.value_or(storage_.stability.horizon()); }
  // See stability/history_merge.h.
  core::Hlc reach() const { return std::max(storage_.stability.reach(told_), horizon_to_be()); }
  // A horizon that this node has heard proves that a copy of its store is in use.
  bool has_found_copy() const { return has_found_copy_; }
  // Our acknowledgement lags so far that a full heartbeat should ask a peer for its frontier.
  bool wants_frontiers() const;
  // Whether completeness should move: this node needs it, or another member has acknowledged more
  // and waits for this node.
  bool has_use() const;
  // Dead records have outlasted the tombstone window, so a member may be holding back the purge.
  bool is_purge_overdue() const;
  // The horizon has passed stored records that some member may still need.
  bool is_spreading() const;
  // If a host was removed to let the members purge, and the horizon has yet to reach that moment:
  // how long ago that was.
  std::optional<core::Duration> return_wait() const;
  // This node is behind and low on disk space, so it may be unable to catch up before it has purged
  // the records that the horizon has passed.
  bool needs_early_purge() const;
  // This turn may allow that purge. The roster must first show all that this node has stored of
  // removed members.
  bool is_about_to_purge_early() const { return comparison_.has_value(); }
  // How often records that were spreading have become purgeable.
  std::uint64_t late_purges() const { return late_purges_; }

 private:
  struct Comparison {
    core::Hlc horizon;
    std::uint64_t roster_hash;
    bool suffices;
  };

  const stability::Window& window() const {
    return storage_.disk.is_low_on_space() ? stability::no_window : options_.window;
  }
  // How far the tombstone window lets the horizon move, if all members acknowledge this reading.
  core::Hlc passable(core::Hlc acknowledged) const;
  // Whether that horizon would purge something, or let a removed host return.
  bool is_worth_reaching(core::Hlc horizon) const;
  core::Hlc returns_after() const { return storage_.stability.latest_returns_after(); }
  bool is_return_waiting() const { return horizon_to_be() < returns_after(); }
  bool has_use_of_its_own() const;
  // No later cut may be acknowledged.
  core::Cut last_durable_cut() const;
  void allow_early_purge();
  void persist_completeness();
  void save_progress(bool is_resting);
  // Puts this durable horizon in force, with the purge bound that follows from it.
  void apply(core::Hlc horizon);
  void apply() { apply(storage_.stability.horizon()); }

  Shared& shared_;
  replica::Replica& replica_ = shared_.replica;
  replica::Storage& storage_ = shared_.replica.storage;
  replica::Clock& clock_ = shared_.clock;
  Outgoing& out_ = shared_.out;
  const NodeOptions& options_ = shared_.options;
  core::Hlc durable_completeness_;
  core::Hlc durable_acknowledged_;
  core::Hlc told_;
  core::Hlc told_by_others_;  // The largest acknowledgement of another member, in horizon steps.
  core::Hlc purge_bound_;
  std::optional<Comparison> comparison_;  // Until the end of the turn.
  core::Hlc compared_up_to_;              // May be purged, although this node is behind.
  bool was_spreading_ = false;            // When the purge bound was last set.
  std::uint64_t late_purges_ = 0;
  bool is_persisting_ = false;
  bool has_found_copy_ = false;
  stability::Settling settling_;
  core::Instant wanted_until_{};
  core::Cut saved_at_;
  std::uint64_t saved_roster_hash_ = 0;    // The saved progress is void under any other roster.
  std::optional<core::Hlc> next_horizon_;  // Written, but not durable yet.
};

}
