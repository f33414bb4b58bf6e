#pragma once
// Resumable delivery with cumulative acknowledgements. A link keeps this buffer when it loses its
// connection, so that the next connection can resume from the same point. It holds unacknowledged
// outgoing messages and any partly received message. Each end counts the frames that it receives
// and periodically sends the count to the other.
//
//   push ──▶ waiting ──take_frame, cut into parts──▶ sent ──on_confirmed──▶ forgotten
//               ▲                                      │
//               └──────────a new connection────────────┘
//
// Urgent messages are small and can be sent between the parts of a large message, so that
// acknowledgements are not stuck behind data. Other messages arrive in the order they were pushed.

#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <utility>

#include "core/bytes.h"
#include "core/result.h"
#include "transport/framing.h"
#include "transport/limits.h"

namespace starling::transport {

struct LinkQueueLimits {
  std::size_t bytes_max = limits::link_queue_bytes_max;
  std::size_t messages_max = limits::link_queue_messages_max;
};

class LinkBuffer {
 public:
  // Shared with the links to other peers that get the same message.
  using Message = std::shared_ptr<const core::Bytes>;
  // A message of a repair waits like a normal one, but both ends can follow its progress.
  enum class Priority { normal, repair, urgent };

  // `number` names the link at both ends.
  LinkBuffer(std::uint64_t number, LinkQueueLimits limits) : number_{number}, limits_{limits} {}

  std::uint64_t number() const { return number_; }
  // Whether a part of a repair's message has arrived at either end since the last call.
  bool take_has_repair_moved() { return std::exchange(has_repair_moved_, false); }

  // ---- messages to the peer ---------------------------------------------------------------------
  // False if the queue is full. One that is not full takes a message of any size. Urgent messages
  // have a reserve, so that acknowledgements do not get lost while a large value is on its way.
  // One large message of a repair, and one other, do not count towards the limit.
  bool push(Message message, Priority priority);
  // The next frame to write, with at most this much payload; urgent messages are never divided.
  std::optional<core::Bytes> take_frame(std::size_t payload_bytes_max);
  // The peer has received this many frames. Fails if they were never sent.
  core::Result<void> on_confirmed(std::uint64_t frames);
  // Like on_confirmed(), at the start of a new connection: everything later is sent again. Returns
  // the number of frames before the next one. That may be larger, if the peer's count was out of
  // date.
  core::Result<std::uint64_t> send_again_from(std::uint64_t frames);

  bool is_full() const {
    return counted_bytes() >= limits_.bytes_max || messages_ >= limits_.messages_max;
  }
  bool is_below_half() const {
    return counted_bytes() <= limits_.bytes_max / 2 && messages_ <= limits_.messages_max / 2;
  }
  // The bytes that the peer has not confirmed yet.
  std::size_t held_bytes() const { return held_bytes_; }
  // The memory of all messages, in both directions. Links share some of them: those in `counted` do
  // not count, and the others are added to it.
  std::size_t memory(std::set<const core::Bytes*>& counted) const;
  // The bytes not written to the connection yet.
  std::size_t unsent_bytes() const { return unsent_bytes_; }

  // ---- messages of the peer ---------------------------------------------------------------------
  // Passes a complete message to `take`, which may destroy this.
  core::Result<void> on_frame(FrameKind kind, core::BytesView payload,
                              const std::function<void(core::BytesView message)>& take);
  // Call it after send_again_from() if the peer resumes after `frames` frames, and not at the first
  // frame that is missing here. Some frames then arrive a second time.
  core::Result<void> receive_from(std::uint64_t frames);
  std::uint64_t received() const { return received_; }
  // The bytes received here and not yet confirmed to the peer.
  std::size_t unconfirmed_bytes() const { return unconfirmed_bytes_; }
  // Returns the frame that confirms them.
  core::Bytes confirm();

 private:
  void forget_before(std::uint64_t frames);
  std::size_t counted_bytes() const { return held_bytes_ - large_[0].held - large_[1].held; }

  struct Large {
    const core::Bytes* message = nullptr;
    std::size_t held = 0;  // Its part of `held_bytes_`.
  };
  struct Waiting {
    Message message;
    FrameKind part_kind;
    std::size_t taken = 0;  // Bytes of it that are in `sent_`.
  };
  struct Sent {
    Message message;
    std::size_t begin;
    std::size_t size;
    FrameKind kind;
  };

  const std::uint64_t number_;
  const LinkQueueLimits limits_;
  bool has_repair_moved_ = false;
  std::deque<Message> urgent_;
  std::deque<Waiting> waiting_;
  std::deque<Sent> sent_;
  std::uint64_t confirmed_ = 0;  // Frames before the first one of `sent_`.
  std::size_t written_ = 0;      // Frames of `sent_` written to the present connection.
  std::size_t held_bytes_ = 0;
  std::size_t urgent_bytes_ = 0;  // The urgent part of `held_bytes_`.
  std::array<Large, 2> large_;    // The second one is that of a repair.
  std::size_t messages_ = 0;
  std::size_t unsent_bytes_ = 0;

  std::uint64_t received_ = 0;
  std::uint64_t repeated_ = 0;  // The number of duplicate frames still to come.
  std::size_t unconfirmed_bytes_ = 0;
  core::Bytes partial_;
};

}
