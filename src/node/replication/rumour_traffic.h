#pragma once
// Push replication. Orders the work of the sender and the receiver of rumours, tells LinkLoads what
// comparisons and repairs have found, and answers the clients that wait for other hosts.
//
//   RumourSender ──Rumours──▶ the peer's RumourReceiver ──RumourAck──▶ RumourLog ──▶ Waits
//
// A rumour is an optimisation: whatever is dropped or refused, a repair brings later.

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "gossip/heartbeats.h"
#include "node/context/shared.h"
#include "node/progress/peer_progress.h"
#include "node/replication/forwarding.h"
#include "node/replication/link_loads.h"
#include "node/replication/repair_policy.h"
#include "node/replication/rumour_receiver.h"
#include "node/replication/rumour_sender.h"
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
        log_{shared.rumours},
        waits_{shared, neighbours, progress},
        loads_{shared, heartbeats},
        sender_{shared, forwarding, loads_, waits_, sync_replication},
        receiver_{shared, forwarding, loads_} {}

  void on_link(core::NodeId peer, LinkChange change);
  // A peer has sent its roster, so its rumours may no longer have to wait.
  void on_introduction() { sender_.wake(); }
  // The latest change that only a repair with this peer can transfer, even if this node is low on
  // disk space: a local write that the peer missed, or a delete that this node may have missed.
  core::Hlc newest_missed(core::NodeId peer) const;
  // These two fail if the peer has broken the protocol.
  core::Result<void> on_rumours(core::NodeId peer, gossip::Rumours rumours);
  core::Result<void> on_ack(core::NodeId peer, const gossip::RumourAck& ack);
  void on_echo(core::NodeId peer, const gossip::RumourEcho& echo) { sender_.on_echo(peer, echo); }
  RumourReceiver& receiver() { return receiver_; }
  // See PeerProgress::Callbacks.
  void on_held(core::NodeId peer, core::Hlc bound);
  // A datagram came from a member to which there is no link.
  void on_heard_unlinked() { loads_.on_sign_of_delay(); }

  // The peer holds the writes of all members up to this timestamp.
  void on_complete(core::NodeId peer, core::Hlc bound) { forwarding_.on_complete(peer, bound); }
  gossip::Load load_of(core::NodeId peer) const { return loads_.of(peer); }
  // The peer's root differs from ours. Requires that Heartbeats has just recorded the mismatch.
  void on_differs(core::NodeId peer);
  // A message of a running repair has come from this peer.
  void on_repair_traffic(core::NodeId peer);
  // A repair or a delta has sent the peer records.
  void on_repair_sent(core::NodeId peer, const std::vector<ports::KeyedRecord>& records);
  // A repair with this peer has moved all that differed.
  void on_covered(core::NodeId peer, const gossip::Covered& word);
  // See the events of gossip::LinkLoad.
  void on_deltas_possible(core::NodeId peer);
  void on_delta_delivered(core::NodeId peer, core::Duration took) {
    loads_.on(peer, gossip::LinkLoad::DeltaDelivered{took});
  }
  // Sends rumours again if the link was left to repair.
  void resume(core::NodeId peer) { update_load(peer, gossip::LinkLoad::RumoursWanted{}); }
  // Whether rumours may still bring the two nodes back in sync, for decide_repair().
  RumourFacts facts_of(core::NodeId peer) const;
  // The "catching up" flag of this node's heartbeats: for all peers, and for one peer.
  bool is_catching_up() const { return loads_.is_catching_up(); }
  bool is_catching_up_with(core::NodeId peer) const;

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

 private:
  // For the events that may end Load::left_to_repair.
  void update_load(core::NodeId peer, const gossip::LinkLoad::Event& event);
  // A node that hands over its data has stopped writing, and waits for its rumours to arrive.
  bool may_leave_to_repair() const { return !replica_.writer.departure(); }
  // The peer is missing writes that rumours will eventually deliver, however slow the link. If the
  // link stalls completely, poll() drops it.
  bool is_bringing(core::NodeId peer) const;
  void update_peers();
  // Tells the history (for undo) which versions this node may have missed, and when it was offline.
  // `is_last`: the node is stopping.
  void review_gaps(bool is_last);
  // The last cut at which this node was in sync with a neighbour other than `except` that leads to
  // the rest of the cluster. None: it is cut off.
  std::optional<core::Cut> last_contact(core::NodeId except = {}) const;
  void note_outage(core::NodeId peer, LinkChange change);

  Shared& shared_;
  const Neighbours& neighbours_;
  Forwarding& forwarding_;
  const gossip::Heartbeats& heartbeats_;
  SyncReplication& sync_replication_;
  replica::Replica& replica_;
  replica::Storage& storage_;
  replica::Clock& clock_;
  gossip::RumourLog& log_;
  Waits waits_;
  LinkLoads loads_;
  RumourSender sender_;
  RumourReceiver receiver_;
  std::uint64_t peers_version_ = 0;  // Neighbours::version() when the log got its peers.
  bool has_news_ = false;            // Peers may hold more than before: waits must be reviewed.
  core::Cut gaps_reviewed_at_;
};

}
