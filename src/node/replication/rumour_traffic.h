#pragma once
// Push replication. Sends local writes to other members as rumours, merges incoming rumours, and
// acknowledges them once they are durable. Also decides whether a root mismatch needs a repair, or
// whether rumours in transit may resolve it.
//
//   RumourLog ──take──▶ Rumours ──▶ peer ──merge, sync──▶ RumourAck ──▶ RumourLog ──▶ Waits
//
// A rumour is an optimisation: whatever is dropped or refused here, a repair brings later.
// *Own* rumours carry the sender's writes, and *forwarded* ones those of other members. The two
// kinds share a link's send window equally. On a metered link, rumours and acknowledgements are
// delayed to save packets (gossip/batching.h).
//
// Nodes compare their Merkle roots at *cuts*, one for each second, and keep the last eight. A link
// that cannot keep up gives up more and more. Each of these states implies those to its left:
//
//   full ──no root matches for 8 cuts──▶ saturated ──a partial repair──▶ left to repair
//
//   full            A side coalesces: it sends its backlog in *segments*, which end at a cut and
//                   skip the versions that were overwritten within the segment.
//   saturated       For about a minute, segments end only with a *round* of five cuts, and roots
//                   are compared only there. Repairs wait while a long backlog shrinks
//                   (*draining*). Otherwise rumours and repairs take turns.
//   left to repair  This node sends only rumours that a client waits for, and Sessions runs repairs
//                   back to back. A repair is *partial* if concurrent deletes or conflicts keep it
//                   from proving that the nodes are in sync, so that it needs another one
//                   (stability/coverage.h).
//
// These states affect only when messages are sent. What counts as a proof is the same on any link:
// equal roots, or a repair after which each node holds all that the other held at its cut.

#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <utility>

#include "gossip/backlog_drain.h"
#include "gossip/batching.h"
#include "gossip/catch_up.h"
#include "gossip/heartbeats.h"
#include "gossip/rumour_intake.h"
#include "gossip/send_window.h"
#include "node/context/shared.h"
#include "node/progress/peer_progress.h"
#include "node/replication/forwarding.h"
#include "node/replication/lag_meter.h"
#include "node/replication/waits.h"
#include "node/sync_replication/sync_replication.h"

namespace starling::node {

class RumourTraffic {
 public:
  // All outlive this.
  RumourTraffic(Shared& shared, const Neighbours& neighbours, Forwarding& forwarding,
                const gossip::Heartbeats& heartbeats, const PeerProgress& progress,
                SyncReplication& sync_replication)
      : shared_{shared},
        neighbours_{neighbours},
        forwarding_{forwarding},
        heartbeats_{heartbeats},
        sync_replication_{sync_replication},
        replica_{shared.replica},
        storage_{shared.replica.storage},
        clock_{shared.clock},
        out_{shared.out},
        counters_{shared.counters},
        log_{shared.rumours},
        waits_{shared, neighbours, progress} {}

  void on_link(core::NodeId peer, LinkChange change);
  // A peer has sent its roster, so its rumours may no longer have to wait.
  void on_introduction() { may_push_ = true; }
  // The latest change that only a repair with this peer can transfer, even if this node is low on
  // disk space: a local write that the peer missed, or a delete that this node may have missed.
  core::Hlc newest_missed(core::NodeId peer) const;
  // These two fail if the peer has broken the protocol.
  core::Result<void> on_rumours(core::NodeId peer, gossip::Rumours rumours);
  core::Result<void> on_ack(core::NodeId peer, const gossip::RumourAck& ack);
  void on_echo(core::NodeId peer, const gossip::RumourEcho& echo);
  // Sends the delayed acknowledgements. Call it before a heartbeat, whose packet they then share.
  void acknowledge(core::NodeId peer);
  // The step runs when the records of all rumours that have arrived so far can be read.
  void after_arrived(Outgoing::Continuation step);
  // See PeerProgress::Callbacks.
  void on_held(core::NodeId peer, core::Hlc bound);
  // A datagram came from a member to which there is no link.
  void on_heard_unlinked() { catch_up_.on_sign(clock_.instant()); }

  // The peer holds the writes of all members up to this timestamp.
  void on_complete(core::NodeId peer, core::Hlc bound) { forwarding_.on_complete(peer, bound); }
  // See the states above. A link that is left to repair is saturated, too.
  bool is_saturated(core::NodeId peer) const;
  // The last cut up to `latest` at which a round of this link ends; `latest` unless it is
  // saturated.
  core::Cut round_end(core::NodeId peer, core::Cut latest) const;
  // The peer's root differs from ours. Requires that Heartbeats has just recorded the mismatch.
  void on_differs(core::NodeId peer);
  // A message of a running repair has come from this peer.
  void on_repair_traffic(core::NodeId peer);
  // A repair with this peer has moved all that differed.
  void on_covered(core::NodeId peer, const gossip::Covered& word);
  // Repairs follow each other on this saturated link, and this node sends no rumours beside them.
  bool is_left_to_repair(core::NodeId peer) const;
  // Ends that state.
  void resume(core::NodeId peer);
  // Whether a repair is needed because no rumours in transit will bring the two nodes back in sync.
  // Either node may still be catching up on delayed rumours.
  bool needs_repair(core::NodeId peer, bool is_peer_catching_up) const;
  // The "catching up" flag of this node's heartbeats: for all peers, and for one peer.
  bool is_catching_up() const { return catch_up_.is_on(clock_.instant()); }
  bool is_catching_up_with(core::NodeId peer) const;
  // The link to this peer has fallen behind lately, in either direction.
  bool is_link_full(core::NodeId peer) const;
  // Rumours that have waited for a long time are crossing the link, in either direction.
  bool has_backlog(core::NodeId peer) const;
  // Whether rumours have changed a cut that had passed, since the last call.
  bool take_has_late() { return std::exchange(has_late_, false); }

  // A client has called WAIT.
  void on_wait(const LocalWait& wait);
  const Waits& waits() const { return waits_; }
  bool has_waits() const { return waits_.size() > 0 || sync_replication_.is_waiting(); }
  // A client waits for other hosts, or may do so at any moment.
  bool needs_holders() const { return has_waits() || sync_replication_.is_in_use(); }
  void on_cancel(ClientId client) { waits_.on_cancel(client); }
  // Checks the timeouts of all links, and drops a link whose peer has stopped acknowledging. Call
  // it at least once a second.
  void poll();
  void on_time() { waits_.on_time(); }
  std::optional<core::Instant> next_deadline() const;

  // Sends rumours and acknowledgements, and answers WAIT calls that are fulfilled.
  void end_turn();

  // Sends the delayed acknowledgements, and lets end_turn() send the delayed rumours, even on links
  // that were left to repair. Call it once writes have ended, for a handover or a shutdown.
  void flush();
  // Saves how far each writer's rumours have arrived, so that a history gap that the next process
  // finds begins no earlier.
  // Nothing is delayed from now on.
  void on_stopping();
  // Fills in the fields and counters about rumours.
  void fill_status(Status& status) const;

  // Whether this node is too busy or too full to take records that it has not asked for.
  bool refuses() const;

 private:
  struct Link {
    gossip::SendWindow window;
    std::int64_t own_lead = 0;  // Bytes of own rumours minus forwarded ones, while both wait.
    gossip::DelayedAck ack;
    gossip::BacklogDrain drain;
    core::Instant batch_sent_at{};
    std::uint64_t batch_begin = 0;          // added_bytes() when the present batch began.
    bool has_returned = false;              // The link has come up since the last push.
    core::Instant heard_coalesced_until{};  // The peer counts as coalescing until then.
    core::Instant heard_backlog_until{};    // The peer counts as sending a backlog until then.
    core::Instant may_warn_at{};            // See warn_of_backlog().
    core::Instant saturated_until{};        // Counts only while the link is full.
    core::Instant repairs_until{};          // Zero unless is_left_to_repair().
    core::Hlc missed_delete{};              // See newest_missed().
  };

  void on_link_up(core::NodeId peer, bool continues);
  void on_link_paused(core::NodeId peer);
  void on_link_ended(core::NodeId peer);
  void on_link_drained(core::NodeId peer);

  // The peer is missing local writes that rumours will eventually deliver, however slow the link.
  // If the link stalls completely, poll() drops it.
  bool is_bringing(core::NodeId peer) const;
  // The link is saturated, but may catch up if no repair disturbs it.
  bool is_draining(core::NodeId peer) const;
  // The own and forwarded rumours that wait for this link. Empty unless it is saturated.
  gossip::BacklogDrain::Backlog saturated_backlog(core::NodeId peer) const;
  // If the last proof of a saturated link was a repair: the number of cuts since the end of the
  // round that the next one must compare. Otherwise zero.
  std::uint64_t repair_due_for(core::NodeId peer) const;
  // Whether rumours pause, to leave the link to that repair.
  bool yields_to_repair(core::NodeId peer) const;
  void leave_to_repair(core::NodeId peer, std::uint64_t last_repair_cuts = 0);
  void warn_of_backlog(core::NodeId peer, Link& link);
  core::Result<void> on_forwarded(core::NodeId peer, gossip::Rumours rumours);
  // Requires at least one record. `done` gets the number of records that were refused.
  void merge_or_refuse(core::NodeId peer, gossip::Rumours rumours,
                       std::move_only_function<void(std::uint64_t)> done);
  void merge(core::NodeId writer, gossip::Rumours rumours, replica::Merger::OnMerged done);
  // Acknowledges a merged message after the next sync, and hastens that sync if a client waits.
  void acknowledge_when_durable(gossip::RumourIntake::Receipt receipt, std::uint64_t refused);
  void on_merged(std::uint64_t arrival);
  void update_peers();
  // A local client waits for this peer to hold a write.
  bool is_awaited(core::NodeId peer) const {
    return waits_.size() > 0 || sync_replication_.awaits(peer);
  }
  // Asks the peers for which a client waits to sync the rumours in flight.
  void hurry();
  // Tells the history (for undo) which versions this node may have missed, and when it was offline.
  // `is_last`: the node is stopping.
  void review_gaps(bool is_last);
  // The last cut at which this node was in sync with a neighbour other than `except` that leads to
  // the rest of the cluster. None: it is cut off.
  std::optional<core::Cut> last_contact(core::NodeId except = {}) const;
  void note_link_ended(core::NodeId peer);
  // Returns the timestamp below which own rumours may be sent now.
  core::Hlc update_send_bound();
  void push();
  // After an outage or a pause, each key is sent once.
  void coalesce_backlog(core::NodeId peer);
  // When the rumours for this link must leave. None: they need not wait.
  std::optional<core::Instant> delayed_until(core::NodeId peer, const Link& link) const;
  bool may_delay(core::NodeId peer) const;
  std::uint64_t added_bytes() const { return log_.added_bytes() + forwarding_.log().added_bytes(); }
  void push_to(core::NodeId peer, Link& link);
  // The next message for this link, if one may be sent now.
  std::optional<gossip::Rumours> next_for(core::NodeId peer, Link& link);
  std::optional<gossip::Rumours> take_own(core::NodeId peer, core::Hlc bound,
                                          std::optional<core::Hlc> segment_end);
  void send(core::NodeId peer, const std::optional<gossip::RumourEcho>& echo);
  // Sends or delays the acknowledgements that have become ready.
  void collect_acks();
  bool is_late(core::Hlc stamp) const;

  Shared& shared_;
  const Neighbours& neighbours_;
  Forwarding& forwarding_;
  const gossip::Heartbeats& heartbeats_;
  SyncReplication& sync_replication_;
  replica::Replica& replica_;
  replica::Storage& storage_;
  replica::Clock& clock_;
  Outgoing& out_;
  Counters& counters_;
  gossip::RumourLog& log_;
  Waits waits_;
  gossip::RumourIntake intake_;
  std::map<core::NodeId, Link> links_;
  gossip::CatchUp catch_up_;
  LagMeter lag_;
  // Rumours have numbers in the order in which they arrive, and may be merged in another one.
  std::uint64_t arrivals_ = 0;
  std::set<std::uint64_t> merging_;  // The numbers of the messages that are not merged yet.
  // Each step runs once all messages up to its number are merged.
  std::deque<std::pair<std::uint64_t, Outgoing::Continuation>> after_arrived_;
  std::size_t deferred_bytes_ = 0;   // The size of the messages that wait for earlier ones.
  std::uint64_t peers_version_ = 0;  // Neighbours::version() when the log got its peers.
  bool has_news_ = false;            // Peers may hold more than before: waits must be reviewed.
  bool may_push_ = false;            // A link or a window has opened since rumours were last sent.
  core::Hlc pushed_below_;           // The send bound of the last push.
  std::uint64_t pushed_end_ = 0;     // RumourLog::end() then.
  std::uint64_t pushed_forwarded_ = 0;         // ForwardLog::newest() then.
  std::optional<core::Instant> next_push_at_;  // When the next segment or batch is due.
  bool has_heard_awaited_ = false;             // Since the last push: a client of a peer waits.
  bool has_late_ = false;                      // See take_has_late().
  core::Cut gaps_reviewed_at_;
};

}
