#pragma once
// Acknowledges rumours from peers once their records are durable on this node. Messages are
// acknowledged in order of arrival, even if their records become durable in a different order.
//
//   on_rumours ──▶ receipt ──(merged, synced)──▶ on_kept ──▶ all earlier ones kept? ──▶ ack

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <utility>

#include "core/ids.h"
#include "core/result.h"
#include "gossip/messages.h"

namespace starling::gossip {

class RumourIntake {
 public:
  // Identifies a message until it has been acknowledged.
  struct Receipt {
    core::NodeId peer;
    std::uint64_t link = 0;  // Number of the link that the message came over.
    std::uint64_t number = 0;
  };
  struct Arrival {
    Receipt receipt;
    std::uint64_t missed = 0;  // Records that were dropped on this link just before the message.
  };

  // Fails when the peer has far more unacknowledged messages than a window allows.
  core::Result<Arrival> on_rumours(core::NodeId peer, const Rumours& rumours);
  // Whether a client of the peer waits for this message.
  bool is_awaited(const Receipt& receipt) const;
  // Reports that the message's records are durable on this node, except for `refused` of them.
  void on_kept(const Receipt& receipt, std::uint64_t refused);
  // The acknowledgements to send now, at most one for each peer.
  std::map<core::NodeId, RumourAck> take_acks() { return std::exchange(acks_, {}); }

  // Messages of the previous link are no longer acknowledged: the peer sends them again.
  void on_link_up(core::NodeId peer);
  void on_link_down(core::NodeId peer) {
    links_.erase(peer);
    acks_.erase(peer);
  }

 private:
  struct Waiting {
    std::uint64_t through;
    std::uint64_t refused;
    bool is_kept = false;
  };
  struct Link {
    std::uint64_t number = 0;
    std::optional<std::uint64_t> heard_through{};
    std::deque<Waiting> waiting{};
    std::uint64_t first_waiting = 0;  // Number of the message at the front of `waiting`.
    std::uint64_t awaited_end = 0;    // One after the number of the last awaited message.
  };

  std::map<core::NodeId, Link> links_;
  std::map<core::NodeId, RumourAck> acks_;  // To be sent.
  std::uint64_t links_seen_ = 0;
};

}
