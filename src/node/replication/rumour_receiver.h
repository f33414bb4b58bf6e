#pragma once
// The receiving half of push replication. Merges the rumours of peers, and acknowledges them once
// they are durable. Whatever is refused here, a repair brings later.
//
//   Rumours ──▶ Forwarding ──▶ merge ──▶ sync ──▶ RumourIntake ──▶ RumourAck

#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <utility>

#include "gossip/batching.h"
#include "gossip/rumour_intake.h"
#include "node/context/shared.h"
#include "node/replication/forwarding.h"
#include "node/replication/lag_meter.h"
#include "node/replication/link_loads.h"

namespace starling::node {

class RumourReceiver {
 public:
  // All outlive this.
  RumourReceiver(Shared& shared, Forwarding& forwarding, LinkLoads& loads)
      : shared_{shared},
        forwarding_{forwarding},
        loads_{loads},
        replica_{shared.replica},
        storage_{shared.replica.storage},
        clock_{shared.clock},
        out_{shared.out},
        counters_{shared.counters} {}

  void on_link(core::NodeId peer, LinkChange change);
  // Fails if the peer has broken the protocol.
  core::Result<void> on_rumours(core::NodeId peer, gossip::Rumours rumours);
  // Sends the acknowledgement that has waited too long, if any. Requires a link.
  void poll(core::NodeId peer);
  // Sends or delays the acknowledgements that have become ready.
  void collect_acks();
  // Sends the delayed acknowledgements. Call it before a heartbeat, whose packet they then share.
  void acknowledge(core::NodeId peer);
  // The step runs when the records of all rumours that have arrived so far can be read.
  void after_arrived(Outgoing::Continuation step);

  // Whether this node is too busy or too full to take records that it has not asked for.
  bool refuses() const;
  // The peer is sending rumours that are older than every cut that can still be compared.
  bool is_receiving_backlog(core::NodeId peer) const;
  // When this node last dropped or refused rumours of the peer that may have contained a delete.
  core::Hlc missed_delete(core::NodeId peer) const;
  // Whether rumours have changed a cut that had passed, since the last call.
  bool take_has_late() { return std::exchange(has_late_, false); }
  const LagMeter& lag() const { return lag_; }

 private:
  struct Link {
    gossip::DelayedAck ack;
    core::Instant heard_backlog_until{};  // See is_receiving_backlog().
    core::Hlc missed_delete{};
  };

  core::Result<void> on_forwarded(core::NodeId peer, gossip::Rumours rumours);
  // Requires at least one record. `done` gets the number of records that were refused.
  void merge_or_refuse(core::NodeId peer, gossip::Rumours rumours,
                       std::move_only_function<void(std::uint64_t)> done);
  void merge(core::NodeId writer, gossip::Rumours rumours, replica::Merger::OnMerged done);
  // Acknowledges a merged message after the next sync, and hastens that sync if a client waits.
  void acknowledge_when_durable(gossip::RumourIntake::Receipt receipt, std::uint64_t refused);
  void on_merged(std::uint64_t arrival);
  bool is_late(core::Hlc stamp) const;

  Shared& shared_;
  Forwarding& forwarding_;
  LinkLoads& loads_;
  replica::Replica& replica_;
  replica::Storage& storage_;
  replica::Clock& clock_;
  Outgoing& out_;
  Counters& counters_;
  gossip::RumourIntake intake_;
  std::map<core::NodeId, Link> links_;
  LagMeter lag_;
  // Rumours have numbers in the order in which they arrive, and may be merged in another one.
  std::uint64_t arrivals_ = 0;
  std::set<std::uint64_t> merging_;  // The numbers of the messages that are not merged yet.
  // Each step runs once all messages up to its number are merged.
  std::deque<std::pair<std::uint64_t, Outgoing::Continuation>> after_arrived_;
  std::size_t deferred_bytes_ = 0;  // The size of the messages that wait for earlier ones.
  bool has_late_ = false;           // See take_has_late().
};

}
