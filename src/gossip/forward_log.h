#pragma once
// The messages of other nodes that this one forwards, until they are sent. A link carries at most
// one window of them that its peer has not acknowledged, so a slow link holds up no other. Messages
// that no longer fit are dropped and left to repair.
//
// They are apart from this node's own writes (gossip/rumours.h) because they need not wait for a
// sync, and because no client waits for them. They are not sent again on a new link: by then the
// peer has another parent.

#include <cstdint>
#include <deque>
#include <optional>
#include <utility>
#include <vector>

#include "core/id_map.h"
#include "core/ids.h"
#include "core/stamp.h"
#include "core/time.h"
#include "gossip/messages.h"

namespace starling::gossip {

class ForwardLog {
 public:
  // `message` has records. Returns the number of records that were dropped to make room.
  std::size_t add(Rumours message, std::vector<core::NodeId> receivers);
  // The messages to send now, with their receivers.
  std::vector<std::pair<core::NodeId, Rumours>> take(core::Instant now);
  // The peer has handled all messages up to this number.
  void on_ack(core::NodeId peer, std::uint64_t through, core::Instant now);
  // The link carries data.
  void on_link_moved(core::NodeId peer, core::Instant now);
  void on_link_ended(core::NodeId peer);
  // Gives up on links that have been silent since `bound`: their frames may have been dropped.
  void give_up_silent(core::Instant bound);

  // A record stamped at or below `bound` is on its way to the peer.
  bool is_behind(core::NodeId peer, core::Hlc bound) const;
  // The number of the newest message.
  std::uint64_t newest() const { return numbers_; }
  // A message up to this number waits for the peer's window. Ask after take().
  bool has_unsent(core::NodeId peer, std::uint64_t number) const;
  std::size_t bytes() const { return bytes_; }

 private:
  struct Waiting {
    Rumours message;
    std::size_t bytes;
    std::vector<core::NodeId> receivers;  // Peers that have not been sent it yet.
  };
  struct OnItsWay {
    std::uint64_t number;
    std::size_t bytes;
    core::Hlc oldest;
  };
  struct Window {
    std::deque<OnItsWay> messages;
    std::size_t bytes = 0;
    core::Instant moved_at;
    std::optional<std::uint64_t> full_at;  // While it is full: the first message that did not fit.
  };

  bool send(core::NodeId peer, const Waiting& waiting, core::Instant now);
  void drop_front();

  std::deque<Waiting> waiting_;
  std::size_t bytes_ = 0;
  std::uint64_t numbers_ = 0;
  std::uint64_t look_from_ = 1;  // Messages below this number wait for full windows.
  core::IdMap<Window> windows_;
};

}
