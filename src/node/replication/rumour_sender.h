#pragma once
// The sending half of push replication. Takes rumours from the logs as the send window and the load
// of each link allow.
//
//   RumourLog, ForwardLog ──▶ SendWindow ──▶ Rumours ──▶ peer ──▶ RumourAck ──▶ the logs
//
// *Own* rumours carry this node's writes, and *forwarded* ones those of other members. The two
// kinds share a link's send window equally. On a metered link, rumours are delayed to save packets
// (gossip/batching.h).

#include <cstdint>
#include <map>
#include <optional>

#include "gossip/send_window.h"
#include "node/context/shared.h"
#include "node/replication/forwarding.h"
#include "node/replication/link_loads.h"
#include "node/replication/waits.h"
#include "node/sync_replication/sync_replication.h"

namespace starling::node {

class RumourSender {
 public:
  // All outlive this.
  RumourSender(Shared& shared, Forwarding& forwarding, LinkLoads& loads, const Waits& waits,
               SyncReplication& sync_replication)
      : shared_{shared},
        forwarding_{forwarding},
        loads_{loads},
        waits_{waits},
        sync_replication_{sync_replication},
        replica_{shared.replica},
        storage_{shared.replica.storage},
        clock_{shared.clock},
        out_{shared.out},
        log_{shared.rumours} {}

  void on_link(core::NodeId peer, LinkChange change);
  // Fails if the peer has broken the protocol.
  core::Result<void> on_ack(core::NodeId peer, const gossip::RumourAck& ack);
  void on_echo(core::NodeId peer, const gossip::RumourEcho& echo);
  // A client of a peer waits for a write, so even a metered link forwards it immediately.
  void on_peer_waits() { has_heard_awaited_ = may_push_ = true; }
  // Rumours that had to wait may be able to leave in this turn.
  void wake() { may_push_ = true; }
  // Asks the peers for which a client waits to sync the rumours in flight.
  void hurry();
  // After an outage or a pause, each key is sent once.
  void coalesce_backlog(core::NodeId peer);
  // Drops the link if the peer has stopped acknowledging.
  void drop_if_silent(core::NodeId peer);
  // Call it at least once a second for each link that is up.
  void poll(core::NodeId peer);
  void end_turn();

  // When the next segment or batch is due.
  std::optional<core::Instant> next_deadline() const { return next_push_at_; }
  // The size of all own and forwarded rumours that were ever logged.
  std::uint64_t added_bytes() const { return log_.added_bytes() + forwarding_.log().added_bytes(); }
  // The own and forwarded rumours that wait for this link.
  gossip::BacklogDrain::Backlog backlog_of(core::NodeId peer) const;

 private:
  struct Link {
    gossip::SendWindow window;
    std::int64_t own_lead = 0;  // Bytes of own rumours minus forwarded ones, while both wait.
    core::Instant batch_sent_at{};
    std::uint64_t batch_begin = 0;  // added_bytes() when the present batch began.
    bool has_returned = false;      // The link has come up since the last push.
    core::Instant may_warn_at{};    // See warn_of_backlog().
  };

  // A local client waits for this peer to hold a write.
  bool is_awaited(core::NodeId peer) const {
    return waits_.size() > 0 || sync_replication_.awaits(peer);
  }
  void begin_sending(Link& link);
  void on_link_drained(core::NodeId peer);
  void warn_of_backlog(core::NodeId peer, Link& link);
  // Returns the timestamp below which own rumours may be sent now.
  core::Hlc update_send_bound();
  void push();
  // When the rumours for this link must leave. None: they need not wait.
  std::optional<core::Instant> delayed_until(core::NodeId peer, const Link& link) const;
  void push_to(core::NodeId peer, Link& link);
  // The next message for this link, if one may be sent now.
  std::optional<gossip::Rumours> next_for(core::NodeId peer, Link& link);
  std::optional<gossip::Rumours> take_own(core::NodeId peer, core::Hlc bound,
                                          std::optional<core::Hlc> segment_end);
  void send(core::NodeId peer, const std::optional<gossip::RumourEcho>& echo);

  Shared& shared_;
  Forwarding& forwarding_;
  LinkLoads& loads_;
  const Waits& waits_;
  SyncReplication& sync_replication_;
  replica::Replica& replica_;
  replica::Storage& storage_;
  replica::Clock& clock_;
  Outgoing& out_;
  gossip::RumourLog& log_;
  std::map<core::NodeId, Link> links_;
  bool may_push_ = false;               // A link or a window has opened since the last push.
  core::Hlc pushed_below_;              // The send bound of the last push.
  std::uint64_t pushed_end_ = 0;        // RumourLog::end() then.
  std::uint64_t pushed_forwarded_ = 0;  // ForwardLog::newest() then.
  std::optional<core::Instant> next_push_at_;
  bool has_heard_awaited_ = false;  // Since the last push: a client of a peer waits.
};

}
