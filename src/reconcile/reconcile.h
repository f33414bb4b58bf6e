#pragma once
// Anti-entropy: finds and repairs differences between this node and its peers. This class is the
// directory's public interface. It owns outgoing sessions, serves incoming ones, and decides when
// to open a session.
//
//   root received ──▶ RepairScheduler ──jitter──▶ Session ◀──messages──▶ Responder (at the peer)
//
// It never accesses the store directly, but asks the node through effects. If on_message fails, the
// peer violated the protocol and no state has changed. The caller then drops the link, which ends
// all sessions with that peer.

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "core/prng.h"
#include "core/result.h"
#include "core/time.h"
#include "merkle/index.h"
#include "pacing/token_bucket.h"
#include "reconcile/common/effects.h"
#include "reconcile/common/local_state.h"
#include "reconcile/common/options.h"
#include "reconcile/initiator/repair_scheduler.h"
#include "reconcile/initiator/session.h"
#include "reconcile/responder/responder.h"

namespace starling::reconcile {

class Reconcile {
 public:
  // `index` must outlive this object.
  Reconcile(ReconcileOptions options, const merkle::Index& index, core::Prng prng);

  Reconcile(const Reconcile&) = delete;
  Reconcile& operator=(const Reconcile&) = delete;

  // Sets the conditions under which roots are compared and records may move. Every change ends the
  // open repairs, except one of `is_ready`: they wait for the next root.
  void set_local_state(const LocalState& local_state, core::Instant now, Effects& effects);
  // This part of the state changes with every write, and ends no repair.
  void set_space_for_backlog(std::uint64_t bytes) { local_state_.space_for_backlog = bytes; }
  const LocalState& local_state() const { return local_state_; }
  // The first cut that will contain all that has been written so far. Set it before each message
  // and each answer.
  void set_present_cut(core::Cut cut) { present_cut_ = cut; }

  // A heartbeat of `peer` carried a different root for a cut that this node keeps, under the same
  // horizon, roster and digest version. Neither side is frozen. Call it for every such heartbeat.
  void on_root_heard(core::NodeId peer, core::Cut cut, const merkle::Summary& root,
                     core::Instant now);
  // Rumours are saturating the link to `peer`. The next repair leaves bandwidth for them.
  // `round_trip` is that of the idle link.
  void on_link_full(core::NodeId peer, core::Duration round_trip) {
    hints_[peer].shared_round_trip = round_trip;
  }
  // Records of `peer` have lost to the records with these keys, which have left the tree. No
  // comparison finds them, so this node opens the next repair itself and pushes them.
  void on_passed_winners(core::NodeId peer, const std::set<core::Bytes>& keys);
  // The same for a node that is behind, while the records are being merged. That session pushes
  // those that were written during an absence.
  void push_passed_winners(SessionId session, const std::set<core::Bytes>& keys);
  // Most records in a batch from `peer` were known here already.
  void on_duplicates(core::NodeId peer, core::Instant now);
  // Roots of this peer up to this cut lead to no repair.
  void on_repaired_up_to(core::NodeId peer, core::Cut cut) { scheduler_.on_done(peer, cut); }
  // Messages to `peer` were lost. Ends the repairs with it: a timeout could take hours.
  void on_messages_lost(core::NodeId peer, core::Instant now, Effects& effects);
  // Ends the repairs with `peer` in both roles: one with another member does their work.
  void leave_to_others(core::NodeId peer, core::Instant now, Effects& effects);
  // Opens a repair without waiting for a root, unless one is running or none may run now.
  void repair_now(core::NodeId peer, core::Instant now, Effects& effects);
  // The same for a full link on which this node sends no rumours. These repairs have their own
  // limit. Otherwise the peers would open most of them, and this node would have to send the lists
  // of items over the very line that is full.
  void replace_rumours(core::NodeId peer, core::Instant now, Effects& effects);
  // This node is about to send a peer this many records as rumours.
  void on_giving(std::uint64_t records, core::Instant now) {
    if (local_state_.is_large && records > bulk_records) bulk_throttle_.begin_copy(now);
  }
  // Any packet from `peer` arrived, so it can be reached again.
  void on_heard(core::NodeId peer) { scheduler_.on_heard(peer); }

  core::Result<void> on_message(core::NodeId from, Message message, core::Instant now,
                                Effects& effects);
  void on_link_down(core::NodeId peer, core::Instant now, Effects& effects);
  // The link is down, but no message is lost if it returns. Repairs wait for it, and do not keep
  // this node from repairs with others meanwhile.
  void on_link_paused(core::NodeId peer);
  void on_link_up(core::NodeId peer, core::Instant now);
  // The link carries data, so the peer is not silent.
  void on_link_moved(core::NodeId peer, core::Instant now);
  // A part of a large repair message has crossed the link, in either direction.
  void on_part_moved(core::NodeId peer, core::Instant now);

  // Delivers the result of a request to its callback `done`.
  template <typename... Result>
  void on_done(const Done<Result...>& done, core::Instant now, Effects& effects, Result... result) {
    done(now, effects, std::move(result)...);
    reap(now);
  }

  void on_time(core::Instant now, Effects& effects);
  std::optional<core::Instant> next_deadline() const;
  // Changes the limit that ReconcileOptions::repair_bytes_per_second has set.
  void set_rate(std::uint64_t bytes_per_second, core::Instant now) {
    if (pace_) pace_->set_rate(bytes_per_second, now);
  }

  std::size_t sessions_open() const { return sessions_.size() + responder_.sessions(); }
  // The largest batch size of the sessions that this node has opened; 0 without any.
  std::size_t batch_bytes() const;
  // Whether this session is open, in either role.
  bool has_session(core::NodeId peer, SessionId session) const {
    return sessions_.contains(session) || responder_.has_session(peer, session);
  }

  // For tests: checks the sessions that this node has opened. See Session::check_invariants.
  void check_invariants() const;

 private:
  // How the next session with a peer should run.
  struct Hints {
    // The number of sessions with Session::were_cells_in_vain() since the last completed repair.
    std::size_t sessions_in_vain = 0;
    // The last repair ended without equal roots. Until then the next one walks immediately,
    // because it would walk after the cells anyway.
    std::optional<core::Instant> walks_until;
    std::optional<core::Duration> shared_round_trip;  // Set by on_link_full().
    std::set<core::Bytes> passed_winners;
  };

  // The session that this node has opened with the peer, or null. There is at most one.
  Session* session_with(core::NodeId peer) const;
  bool has_repair_with(core::NodeId peer) const;
  // Does nothing unless may_open().
  void open(SessionOptions options, core::Instant now, Effects& effects);
  bool may_open(const SessionOptions& options, core::Instant now) const;
  void open_due(core::Instant now, Effects& effects);
  // Ends bulk repairs with costly peers, unless `giver` is costly too.
  void spare_costly(core::NodeId giver, core::Instant now, Effects& effects);
  std::vector<Bulk> bulks_beside(core::NodeId peer) const;
  // How many bulk repairs may run when one with this peer begins, including that one.
  std::size_t bulk_slots(core::NodeId peer, core::Instant now) const;
  // If all slots are taken: the peer of the oldest bulk repair, once its turn is over.
  std::optional<core::NodeId> peer_past_its_turn(core::NodeId next, core::Instant now) const;
  // Ends the repair of a spoke that may only download, if its next one may upload, too.
  void call_next_upload(core::Instant now, Effects& effects);
  // What the running bulk repairs with other peers mean for a repair with this one.
  Responder::DeclineReason reason_to_decline_bulk(core::NodeId peer, core::Instant now) const;
  Responder::DeclineReason reason_to_decline(core::NodeId from, const Probe& probe,
                                             core::Instant now) const;
  void on_probe(core::NodeId from, const Probe& probe, core::Instant now, Effects& effects);
  core::Result<void> on_reply(core::NodeId from, Message message, core::Instant now,
                              Effects& effects);
  // Removes finished sessions and remembers how they ended.
  void reap(core::Instant now);

  ReconcileOptions options_;
  const merkle::Index& index_;
  core::Prng prng_;
  LocalState local_state_;
  core::Cut present_cut_;
  std::optional<pacing::TokenBucket> pace_;  // None: no limit.
  RepairScheduler scheduler_;
  BulkThrottle bulk_throttle_;
  Responder responder_;
  std::map<SessionId, std::unique_ptr<Session>> sessions_;
  std::map<core::NodeId, Hints> hints_;
  core::Instant duplicates_until_{};  // Bulk repairs count as bringing the same records until then.
  core::Instant next_call_at_{};      // See call_next_upload().
};

}
