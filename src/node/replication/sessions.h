#pragma once
// Runs anti-entropy by connecting the sessions in reconcile/ to the rest of the node. Executes
// their listings, reads and merges on the replica, and sends their messages.
//
//   a root that differs ──decide_repair──▶ Reconcile ──effects──▶ perform() ──▶ store, link
//   a message of a peer ──────admit──────▶     ▲                                  │
//                                              └─────────────answer()─────────────┘
//
// A *repair*, or session, finds and moves the records in which two nodes differ at a *cut*, the
// end of one second. Either side may open it, with a probe. It runs under fixed *terms*: the
// roster, and the *horizon* below which tombstones may be purged. A node is *current* if it holds
// everything below the horizon. Otherwise it is *behind*, and may not send its *old* records, those
// stamped up to the horizon, because the members may have deleted them and purged the tombstones.
// A *passed* record is a tombstone or expired record that the horizon has taken out of the Merkle
// tree. Two nodes *cover* each other at a cut if each durably holds all that the other held then,
// or newer versions.
//
// Repairs that cannot succeed must not waste the link for ever. So this class notes each peer's
// SyncProblem and the bytes spent in vain, backs off accordingly, and retries when the cause may
// have ended. That part is in repair_admission.cc.

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "gossip/heartbeats.h"
#include "node/api/event.h"
#include "node/context/shared.h"
#include "node/horizon/horizon_tracker.h"
#include "node/limits.h"
#include "node/progress/peer_progress.h"
#include "node/replication/coverage_proofs.h"
#include "node/replication/deltas.h"
#include "node/replication/early_purge.h"
#include "node/replication/forwarding.h"
#include "node/replication/repair_policy.h"
#include "pacing/auto_rate.h"
#include "reconcile/reconcile.h"

namespace starling::node {

class Sessions {
 public:
  Sessions(Shared& shared, const Neighbours& neighbours, const gossip::Heartbeats& heartbeats,
           PeerProgress& progress, RumourTraffic& rumours, Forwarding& forwarding,
           CoverageProofs& proofs, Deltas& deltas, HorizonTracker& tracker, core::Prng prng);

  // Ends all open repairs if the roster, the horizon or the state of this node has changed.
  // `is_ready`: its roots may be compared.
  void update_local_state(bool is_ready);
  // Heartbeats has just recorded that this root differs. `was_equal`: the previous one did not.
  void on_root_differs(core::NodeId peer, const gossip::Heartbeat& theirs, bool was_equal);
  // Fails if the peer has broken the protocol.
  core::Result<void> on_message(core::NodeId from, reconcile::Message message);
  // The peer confirms that it has stored all that a repair has sent it (coverage_proofs.h).
  void on_covered(core::NodeId peer, const gossip::Covered& word);
  void on_delta(core::NodeId peer, gossip::Delta delta) {
    deltas_.on_delta(peer, std::move(delta), may_use_deltas(peer));
  }
  // The peer's frontier for each member of our roster.
  void on_frontier(core::NodeId peer, std::span<const core::Cut> frontier);
  void on_heard(core::NodeId peer) { reconcile_.on_heard(peer); }
  // Ends the backoff towards a peer if its cause has ended, here or there. Call it regularly.
  void watch_sync_problems(const membership::Membership& members);
  // A paused link keeps its repairs.
  void on_link(core::NodeId peer, LinkChange change);
  // The link has moved a part of a repair's message.
  void on_repair_moved(core::NodeId peer) { reconcile_.on_part_moved(peer, clock_.instant()); }
  void on_time();
  std::optional<core::Instant> next_deadline() const { return reconcile_.next_deadline(); }

  // The rate limit of the repairs that this node has opened, in bytes a second.
  std::uint64_t rate() const {
    return is_slow_ ? core::limits::repair_rate_slow : rate_.per_second();
  }
  void on_load(const LoadMeasured& load);
  void on_disk_measured();
  // Holds repairs at the lowest rate, to leave the link and the disk to applications.
  void slow_down(bool is_slow);
  // Does nothing if a repair with this peer is running, or none may run now. A saturated link waits
  // for the end of its round instead, unless ask_if_current() has chosen this peer.
  void repair_now(core::NodeId peer);
  // Sends the next delta or opens the next repair on links that carry no rumours. Call it once for
  // each cut.
  void continue_repairs();
  // Starts a repair. If that finds the peer equal and current, this node becomes current, too.
  void ask_if_current(core::NodeId peer);

  std::size_t open() const { return reconcile_.sessions_open(); }
  // The uptime at which a repair last brought records that are older than this process.
  core::Duration backlog_moved_at() const { return backlog_moved_at_; }
  std::size_t batch_bytes() const { return reconcile_.batch_bytes(); }
  // The two nodes have been found equal.
  void on_equal(core::NodeId peer) { reset_backoff(peer); }
  SyncProblem sync_problem_of(core::NodeId peer) const { return state_of(peer).backoff.problem(); }
  // This node cannot store all records of some peer.
  bool is_short_of_space() const;
  // It is short of space, or may be soon, because it is behind and its disk is low on space.
  bool needs_space() const;
  // A lasting reason why this node does not get the records of a linked peer.
  struct Stall {
    core::NodeId peer;
    SyncProblem reason;
    std::uint64_t missing_records;  // A lower bound.
  };
  std::optional<Stall> stall() const;
  // This node has missed records, and is itself the reason why it does not get them.
  bool is_stale() const;
  // One of the two nodes backs off, so another root would start no repair.
  bool is_stalled(core::NodeId peer) const {
    return state_of(peer).backoff.is_quiet(changes(peer), clock_.instant());
  }

  // See Node::check_invariants.
  void check_invariants() const { reconcile_.check_invariants(); }

 private:
  // What is remembered of a batch of records while it is being merged.
  struct Batch {
    core::NodeId peer;
    reconcile::SessionId session;
    std::size_t records;
    std::int64_t bytes_per_record;
    bool has_backlog;              // Some records are older than this process.
    gossip::SharedRecords recent;  // Neighbours may have missed these, too.
  };

  const PeerRepair& state_of(core::NodeId peer) const;
  void on_link_up(core::NodeId peer, bool continues);
  void on_link_ended(core::NodeId peer);
  void on_link_drained(core::NodeId peer);

  void reset_backoff(core::NodeId peer);
  bool has_one_ended(const PeerRepair::Causes& causes) const;
  // Repairs are allowed only between members of the roster in force.
  bool may_meet(core::NodeId peer) const;
  bool may_use_deltas(core::NodeId peer) const;
  RepairFacts facts_of(core::NodeId peer) const;
  // The facts about a root that differs. See on_root_differs().
  RepairFacts facts_of(core::NodeId peer, const gossip::Heartbeat& theirs, bool was_equal) const;
  // Performs the side effects of the decision, and returns whether the repair may run.
  bool apply(core::NodeId peer, RepairDecision decision);
  // Returns whether the peer's repair may run. If not, sends the refusal.
  bool admit(core::NodeId peer, const reconcile::Probe& probe);
  void log_backoff(core::NodeId peer);
  RepairBackoff::Changes changes(core::NodeId peer) const {
    return {storage_.records.tombstones() + shared_.rumours.end(), rumours_.newest_missed(peer)};
  }
  // Reviews the backoff of all peers, before `next` replaces the present state.
  void review_backoffs(const reconcile::LocalState& next);
  // `was_open`: the reply belongs to a repair that had already found a difference.
  void on_probe_reply(core::NodeId peer, const reconcile::ProbeReply& reply, bool was_open);
  // Adds the cost of a message to the peer's backoff.
  void charge(core::NodeId peer, const reconcile::Message& message);
  void note_sync_problem(core::NodeId peer, SyncProblem sync_problem);
  // This node cannot store some records of the peer.
  void note_space_shortage(core::NodeId peer);
  std::uint64_t space_for_backlog() const;
  void seek_current_peer();
  void mark_caught_up_from_peer(const reconcile::Ended& ended);
  // This node is behind, and may hold old records that no member has seen.
  bool is_returning() const;
  void watch_early_purge(const membership::Membership& members);
  EarlyPurge::Awaited awaited_by_early_purge(const membership::Membership& members) const;
  void on_fetched_all(core::NodeId peer);
  void on_compared_for_purge(const reconcile::Ended& ended);
  void merge_late(reconcile::Message& message);
  void refuse(core::NodeId peer, const reconcile::Probe& probe, reconcile::Verdict verdict);
  void begin_read(Outgoing::Continuation start);
  void read(reconcile::List&& list);
  void read(reconcile::Fetch&& fetch);
  // Passes the result of a request to its session, and performs the effects that follow.
  template <typename... Result>
  void answer(const reconcile::Done<Result...>& done, Result... result);
  void perform(reconcile::Effects effects);
  void perform(reconcile::Send&& send);
  void perform(reconcile::List&& list);
  void perform(reconcile::Fetch&& fetch);
  void perform(reconcile::Merge&& merge);
  void on_merged(const Batch& batch, const replica::Merger::Merged& merged);
  void charge_merged(const Batch& batch, const replica::Merger::Merged& merged);
  void perform(reconcile::SetAside&& request);
  void perform(reconcile::Ended&& ended);
  void perform(core::Notice&& notice);
  void open_repair(core::NodeId peer, bool is_within_round);
  // A repair that this node had opened has ended.
  void end_repair(const reconcile::Ended& ended);
  void count_repair(const reconcile::Ended& ended, bool is_done);
  void log_repair(const reconcile::Ended& ended, bool is_warning);
  // Counts a failed repair. Returns whether so many have failed that an operator should know.
  bool keeps_failing(core::NodeId peer);

  Shared& shared_;
  replica::Replica& replica_;
  replica::Storage& storage_;
  replica::Clock& clock_;
  Outgoing& out_;
  Counters& counters_;
  const NodeOptions& options_;
  const Neighbours& neighbours_;
  const gossip::Heartbeats& heartbeats_;
  PeerProgress& progress_;
  RumourTraffic& rumours_;
  Forwarding& forwarding_;
  CoverageProofs& proofs_;
  Deltas& deltas_;
  HorizonTracker& tracker_;
  std::optional<core::Instant> ask_if_current_at_;  // See seek_current_peer().
  core::NodeId asked_if_current_;                   // The last peer, so that all are asked in turn.
  reconcile::Reconcile reconcile_;
  std::map<core::NodeId, PeerRepair> peers_;
  std::vector<reconcile::SetAside> awaiting_disk_;  // Until its next measurement.
  core::BySpace max_ttls_{};  // MaxTtl::versions() at the last watch_sync_problems().
  std::optional<core::Instant> logged_backoff_at_;
  EarlyPurge early_purge_;
  pacing::AutoRate rate_;
  bool is_slow_ = false;
  core::Duration backlog_moved_at_{};
  // The number of repairs whose log line was suppressed since the last one that was logged.
  std::uint64_t repairs_unlogged_ = 0;
  std::optional<core::Instant> logged_repair_at_;
  bool has_logged_warning_ = false;  // That line was one.
};

}
