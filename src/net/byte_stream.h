#pragma once
// An ordered, bidirectional byte stream over a connected TCP or unix socket.
//
//   open ──finish()──▶ finishing: queued bytes are sent, then our end is closed
//     │                    │ peer closes, or the timeout expires
//     └──peer, error──▶ closed: on_closed was called, once
//
// A peer can close its sending side and keep reading. If an on_ended handler is set, the stream
// then stays open until its owner finishes it. Otherwise the stream is closed.
//
// Writes are buffered until the end of the event loop turn, and then sent in as few system calls as
// possible.

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "core/bytes.h"
#include "core/time.h"
#include "net/descriptor.h"
#include "net/event_loop.h"
#include "pacing/traffic.h"

namespace starling::net {

struct StreamLimits {
  std::size_t queue_bytes_max;
  std::size_t queue_writes_max = SIZE_MAX;
  // The largest TCP segment in either direction (MSS). Zero: the kernel chooses.
  int segment_bytes_max = 0;
};

// All but on_bytes may be empty.
struct StreamHandlers {
  // At most 64 KiB. The bytes are valid only during the call.
  std::move_only_function<void(core::BytesView bytes)> on_bytes;
  // The queue was full and has fallen below half of its limits.
  std::move_only_function<void()> on_drained;
  // The peer will send nothing more, but may still read. Without this handler the stream ends then.
  std::move_only_function<void()> on_ended = {};
  // The stream has ended, for this reason. Not called when the owner destroys the stream.
  std::move_only_function<void(const std::string& reason)> on_closed;
};

// Whether streams of this process can use BBR.
bool is_bbr_offered();
// Whether the kernel retransmits unacknowledged data every second (since Linux 6.15). Otherwise it
// doubles the wait each time, and a connection stays idle long after the network works again.
bool is_repetition_prompt();

class ByteStream {
 public:
  // `socket` is connected and does not block. `peer` names the other end for people.
  ByteStream(EventLoop& loop, Descriptor socket, StreamLimits limits, std::string peer,
             bool is_tunnel = false);

  // Before start(): calls `on_first` once, with the first bytes that arrive, and leaves them
  // unread. They are empty if the connection has ended. start() cancels the call.
  void peek(std::move_only_function<void(core::BytesView bytes)> on_first);
  // Starts reading and calling the handlers. Exactly once.
  void start(StreamHandlers handlers);

  // False if the queue is full or the stream is not open; then nothing was taken. The queue is full
  // if it has reached a limit before this write, so one write may exceed the limit.
  [[nodiscard]] bool write(core::Bytes bytes);
  bool is_full() const;
  std::size_t queued_bytes() const;
  // on_drained follows when fewer than `bytes` are queued and the kernel takes more.
  void call_when_below(std::size_t bytes);

  // While paused nothing is read, and a close by the peer is not reported.
  void pause_reading();
  void resume_reading();

  // Takes no more writes; on_closed follows after at most `timeout`. Bytes that arrive until then
  // are still delivered.
  void finish(core::Duration timeout);

  // Asks the kernel whether the peer has closed its end, also while reading is paused.
  bool has_peer_closed() const;

  const std::string& peer() const;
  // Whether this end has connected through a proxy. peer() is then the far end of the tunnel, but
  // the kernel's measurements cover only the path to the proxy.
  bool is_tunnel() const;
  // Of a TCP stream: the address and port of this end.
  std::string local() const;
  // Measured by the kernel; none for unix sockets.
  std::optional<core::Duration> round_trip() const;
  // The shortest one of the last five minutes.
  std::optional<core::Duration> least_round_trip() const;
  // True if the kernel has retransmitted data at least three times without an acknowledgement. It
  // doubles the wait each time, so this can last long after the network works again.
  bool is_stuck() const;
  // The number of data packets received, modulo 2^32. Includes packets whose bytes cannot be
  // delivered because an earlier packet is missing.
  std::uint32_t packets_received() const;
  // The bytes of IP packets since the last call, with headers, acknowledgements and
  // retransmissions. The kernel does not report the payload of packets that arrive twice.
  pacing::Traffic take_traffic();
  // This host no longer has the address that the stream uses here, so nothing can arrive.
  bool is_cut_off() const;
  // A new connection to the same peer would use another address of this host, as after a change of
  // the default route.
  bool is_off_route() const;
  // The recent delivery rate, as measured by the kernel. Zero: not known.
  std::uint64_t bytes_per_second() const;
  // Whether the network has lost packets of this connection.
  bool has_lost_packets() const;
  // The kernel accepts no more data while it holds this many unsent bytes.
  void limit_unsent(std::size_t bytes);
  // Stops the kernel from timing the connection out over unacknowledged data, leaving that to the
  // owner. The kernel's timeout runs from the first lost packet, even if more have arrived since.
  void outlive_outages();
  // Switches to the congestion control BBR, which keeps its speed when packets are lost. False: the
  // kernel does not offer it to this process.
  bool use_bbr();

 private:
  struct Impl;
  struct Close {
    void operator()(Impl* impl) const;
  };
  std::unique_ptr<Impl, Close> impl_;
};

}
