#include "net/byte_stream.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/uio.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <deque>
#include <string_view>
#include <utility>

#include "core/assert.h"
#include "net/host_addresses.h"
#include "net/native_address.h"
#include "net/polled.h"
#include "net/sockets.h"
#include "net/watches.h"

namespace starling::net {
namespace {

// Small writes are copied together up to this size; larger ones are sent from where they are.
constexpr std::size_t gathered_bytes = 16 * 1024;
constexpr std::size_t peeked_bytes_max = 512;
constexpr std::size_t chunks_per_call = 16;
// Limits how long one stream can keep the others waiting.
constexpr int reads_per_turn = 4;
constexpr auto closed_by_peer = "closed by the peer";
// The kernel keeps retransmitting after close(), once a second, until the socket's timeout ends.
constexpr std::chrono::seconds retransmitted_after_close{30};

struct Chunk {
  core::Bytes bytes;
  std::size_t writes = 1;
};

// What the kernel tells about a connection. The structure of the C library ends earlier.
struct KernelView : tcp_info {
  std::array<std::uint64_t, 2> pacing_rates;
  std::uint64_t bytes_acknowledged;
  std::uint64_t bytes_received;
  std::uint32_t packets_sent;
  std::uint32_t packets_received;
  std::uint32_t bytes_unsent;
  std::uint32_t least_round_trip;       // Microseconds.
  std::uint32_t data_packets_received;  // Also those behind one that is missing.
  std::uint32_t data_packets_sent;
  std::uint64_t delivery_rate;  // Bytes a second.
  std::array<std::uint64_t, 4> others;
  std::uint64_t bytes_sent;  // With retransmissions. Zero before Linux 4.19.
};
static_assert(sizeof(tcp_info) == 104 && sizeof(KernelView) == 208);

constexpr std::uint64_t tcp_header_bytes = 20;
constexpr std::uint64_t tcp_timestamp_bytes = 12;

// The kernel's counts for one direction, as of the last reading.
struct PacketCount {
  std::uint64_t payload = 0;
  std::uint32_t packets = 0;  // Wraps around.

  // Returns the bytes since the last reading.
  std::uint64_t advance_to(PacketCount now, std::uint64_t header_bytes) {
    const auto before = std::exchange(*this, now);
    return payload - before.payload + (packets - before.packets) * header_bytes;
  }
};

bool would_block(int error) { return error == EAGAIN || error == EWOULDBLOCK; }

void set_retransmission_timeout(int socket, std::chrono::milliseconds timeout) {
  set_option(socket, IPPROTO_TCP, TCP_USER_TIMEOUT, static_cast<int>(timeout.count()));
}

// Whether closing the socket discards its data and resets the connection.
void set_reset_on_close(int socket, bool resets) {
  const linger option{.l_onoff = resets ? 1 : 0, .l_linger = 0};
  static_cast<void>(setsockopt(socket, SOL_SOCKET, SO_LINGER, &option, sizeof option));
}

bool set_bbr(int socket) {
  constexpr std::string_view name = "bbr";
  return setsockopt(socket, IPPROTO_TCP, TCP_CONGESTION, name.data(), name.size()) == 0;
}

}

struct ByteStream::Impl final : Polled {
  EventLoop& loop;
  Descriptor socket;
  const StreamLimits limits;
  const std::string peer;
  bool is_tunnel = false;
  bool outlives_outages = false;
  StreamHandlers handlers;
  std::move_only_function<void(core::BytesView)> on_first;

  std::deque<Chunk> queue;
  std::size_t sent_of_first = 0;
  std::size_t queued_bytes = 0;
  std::size_t queued_writes = 0;
  PacketCount counted_in;
  PacketCount counted_out;
  std::uint64_t header_bytes = 0;  // Of each packet. Zero: not looked up yet.

  bool started = false;
  bool paused = false;
  // Bytes came during the pause, so polling for them has ended.
  bool heard_while_paused = false;
  bool ended = false;  // The peer has closed its sending side.
  bool finishing = false;
  bool closed = false;
  bool kernel_is_full = false;  // Until the socket is writable again.
  bool was_full = false;        // on_drained is due.
  std::size_t call_below = 0;   // The same, when fewer bytes are queued.
  std::string broken;           // Why writing failed or ended. Reported in a later turn.
  AtTurnEnd flush_at_turn_end;
  Timer timeout;

  Impl(EventLoop& on, Descriptor connected, StreamLimits chosen, std::string name)
      : Polled{on, connected.number()},
        loop{on},
        socket{std::move(connected)},
        limits{chosen},
        peer{std::move(name)},
        flush_at_turn_end{on,
                          [this] {
                            flush();
                            update_interest();
                          }},
        timeout{on, [this] { report_closed("closed locally"); }} {}

  // None for unix sockets.
  std::optional<KernelView> ask_kernel() const {
    KernelView told{};
    socklen_t length = sizeof told;
    if (getsockopt(socket.number(), IPPROTO_TCP, TCP_INFO, &told, &length) != 0) {
      return std::nullopt;
    }
    return told;
  }

  bool is_stuck() const {
    constexpr int repetitions = 3;
    const auto kernel = ask_kernel();
    return kernel && kernel->tcpi_retransmits >= repetitions;
  }

  bool is_full() const {
    return queued_bytes >= limits.queue_bytes_max || queued_writes >= limits.queue_writes_max;
  }
  bool is_below_half() const {
    return queued_bytes <= limits.queue_bytes_max / 2 &&
           queued_writes <= limits.queue_writes_max / 2;
  }

  bool has_drained() const {
    return (was_full && is_below_half()) || (!kernel_is_full && queued_bytes < call_below);
  }

  void update_interest() {
    if (closed) return want({});
    if (!started) return want({.readable = on_first != nullptr});
    // Polling for writability triggers a callback soon. It makes the calls that are not allowed at
    // the end of a turn.
    const bool owes_a_call = !broken.empty() || has_drained();
    want({!ended && (!paused || !heard_while_paused), kernel_is_full || owes_a_call});
  }

  void on_ready(Ready ready) override {
    if (!started) return peek();
    if (!broken.empty()) return report_closed(broken);
    if (ready.readable && paused) heard_while_paused = true;
    if (ready.writable) {
      kernel_is_full = false;
      flush();
      if (!broken.empty()) return report_closed(broken);
      if (has_drained()) {
        was_full = false;
        call_below = 0;
        if (handlers.on_drained) handlers.on_drained();
      }
    }
    if (ready.readable && !ended && !is_retired()) read();
    if (!is_retired()) update_interest();
  }

  void peek() {
    if (!on_first) return;
    std::array<char, peeked_bytes_max> bytes;
    const auto count = ::recv(socket.number(), bytes.data(), bytes.size(), MSG_PEEK);
    if (count < 0 && (errno == EINTR || would_block(errno))) return;
    want({});
    std::exchange(on_first,
                  nullptr)({bytes.data(), count < 0 ? 0 : static_cast<std::size_t>(count)});
  }

  void read() {
    for (int i = 0; i < reads_per_turn && !is_retired() && !paused && !closed; ++i) {
      const auto buffer = loop.read_buffer();
      const auto count = ::recv(socket.number(), buffer.data(), buffer.size(), 0);
      if (count < 0) {
        if (errno == EINTR) continue;
        if (!would_block(errno)) report_closed(std::strerror(errno));
        return;
      }
      if (count == 0) return on_end();
      const auto size = static_cast<std::size_t>(count);
      handlers.on_bytes({buffer.data(), size});
      if (size < buffer.size()) return;
    }
  }

  void on_end() {
    if (finishing || !handlers.on_ended) return report_closed(closed_by_peer);
    ended = true;
    handlers.on_ended();
  }

  // Calls no handler, because it also runs at the end of a turn.
  void flush() {
    while (!queue.empty() && !kernel_is_full && broken.empty() && !closed) send_some();
    if (!finishing || !queue.empty()) return;
    ::shutdown(socket.number(), SHUT_WR);
    if (ended && broken.empty()) broken = closed_by_peer;
  }

  void send_some() {
    std::array<iovec, chunks_per_call> parts;
    const auto count = std::min(queue.size(), parts.size());
    for (std::size_t i = 0; i < count; ++i) {
      parts[i] = {queue[i].bytes.data(), queue[i].bytes.size()};
    }
    parts[0].iov_base = queue[0].bytes.data() + sent_of_first;
    parts[0].iov_len -= sent_of_first;
    msghdr message{};
    message.msg_iov = parts.data();
    message.msg_iovlen = count;
    const auto sent = ::sendmsg(socket.number(), &message, MSG_NOSIGNAL | MSG_DONTWAIT);
    if (sent >= 0) return on_sent(static_cast<std::size_t>(sent));
    if (would_block(errno)) {
      kernel_is_full = true;
      free_sent_part();
    } else if (errno != EINTR) {
      broken = std::strerror(errno);
    }
  }

  // Only unsent bytes are charged, and a reader may stop just before the end of a large write.
  void free_sent_part() {
    auto& bytes = queue.front().bytes;
    if (sent_of_first < std::max(gathered_bytes, bytes.size() / 2)) return;
    core::Bytes{bytes, std::exchange(sent_of_first, 0)}.swap(bytes);
  }

  void on_sent(std::size_t sent) {
    queued_bytes -= sent;
    sent_of_first += sent;
    while (!queue.empty() && sent_of_first >= queue.front().bytes.size()) {
      sent_of_first -= queue.front().bytes.size();
      queued_writes -= queue.front().writes;
      queue.pop_front();
    }
  }

  void enqueue(core::Bytes bytes) {
    queued_bytes += bytes.size();
    queued_writes += 1;
    const bool may_gather = !queue.empty() && (queue.size() > 1 || sent_of_first == 0) &&
                            queue.back().bytes.size() + bytes.size() <= gathered_bytes;
    if (may_gather) {
      queue.back().bytes += bytes;
      queue.back().writes += 1;
    } else {
      queue.push_back({std::move(bytes)});
    }
    was_full = was_full || is_full();
    if (!kernel_is_full) flush_at_turn_end.request();
  }

  void report_closed(const std::string& reason) {
    if (std::exchange(closed, true)) return;
    timeout.disarm();
    update_interest();
    if (handlers.on_closed) handlers.on_closed(reason);
  }
};

void ByteStream::Close::operator()(Impl* impl) const {
  impl->timeout.disarm();
  impl->closed = true;
  if (impl->outlives_outages && !impl->is_stuck()) {
    set_retransmission_timeout(impl->socket.number(), retransmitted_after_close);
    set_reset_on_close(impl->socket.number(), false);
  }
  Polled::retire(std::unique_ptr<Polled>{impl});
  impl->socket.close();
}

ByteStream::ByteStream(EventLoop& loop, Descriptor socket, StreamLimits limits, std::string peer,
                       bool is_tunnel)
    : impl_{std::make_unique<Impl>(loop, std::move(socket), limits, std::move(peer)).release()} {
  impl_->is_tunnel = is_tunnel;
}

void ByteStream::peek(std::move_only_function<void(core::BytesView)> on_first) {
  STARLING_ASSERT(!impl_->started);
  impl_->on_first = std::move(on_first);
  impl_->update_interest();
}

void ByteStream::start(StreamHandlers handlers) {
  STARLING_ASSERT(!impl_->started);
  impl_->started = true;
  impl_->handlers = std::move(handlers);
  impl_->update_interest();
}

bool ByteStream::write(core::Bytes bytes) {
  auto& in = *impl_;
  if (in.closed || in.finishing || !in.broken.empty()) return false;
  if (in.is_full()) {
    in.was_full = true;
    return false;
  }
  if (!bytes.empty()) in.enqueue(std::move(bytes));
  return true;
}

bool ByteStream::is_full() const { return impl_->is_full(); }

void ByteStream::call_when_below(std::size_t bytes) {
  impl_->call_below = bytes;
  impl_->flush_at_turn_end.request();
}

std::size_t ByteStream::queued_bytes() const { return impl_->queued_bytes; }

// Most pauses are over before more bytes come, so the polling ends only then.
void ByteStream::pause_reading() {
  if (!std::exchange(impl_->paused, true)) impl_->heard_while_paused = false;
}

void ByteStream::resume_reading() {
  impl_->paused = false;
  impl_->update_interest();
}

void ByteStream::finish(core::Duration timeout) {
  if (impl_->closed || std::exchange(impl_->finishing, true)) return;
  impl_->paused = false;  // Needed to notice that the peer closes its end.
  impl_->timeout.arm(impl_->loop.now().instant + timeout);
  impl_->flush_at_turn_end.request();
}

bool ByteStream::has_peer_closed() const {
  pollfd asked{.fd = impl_->socket.number(), .events = POLLRDHUP, .revents = 0};
  return ::poll(&asked, 1, 0) == 1;
}

const std::string& ByteStream::peer() const { return impl_->peer; }

bool ByteStream::is_tunnel() const { return impl_->is_tunnel; }

std::string ByteStream::local() const { return local_address(impl_->socket.number()).to_text(); }

std::optional<core::Duration> ByteStream::round_trip() const {
  const auto kernel = impl_->ask_kernel();
  if (!kernel) return std::nullopt;
  return std::chrono::microseconds{kernel->tcpi_rtt};
}

std::optional<core::Duration> ByteStream::least_round_trip() const {
  const auto kernel = impl_->ask_kernel();
  if (!kernel || kernel->least_round_trip == UINT32_MAX) return std::nullopt;
  return std::chrono::microseconds{kernel->least_round_trip};
}

bool ByteStream::is_stuck() const { return impl_->is_stuck(); }

std::uint32_t ByteStream::packets_received() const {
  const auto kernel = impl_->ask_kernel();
  return kernel ? kernel->data_packets_received : 0;
}

pacing::Traffic ByteStream::take_traffic() {
  auto& in = *impl_;
  const auto kernel = in.ask_kernel();
  if (!kernel) return {};
  if (in.header_bytes == 0) {
    const bool has_timestamps = (kernel->tcpi_options & TCPI_OPT_TIMESTAMPS) != 0;
    in.header_bytes = local_address(in.socket.number()).ip_header_bytes() + tcp_header_bytes +
                      (has_timestamps ? tcp_timestamp_bytes : 0);
  }
  const PacketCount received{kernel->bytes_received, kernel->packets_received};
  const PacketCount sent{std::max(kernel->bytes_sent, kernel->bytes_acknowledged),
                         kernel->packets_sent};
  return {in.counted_in.advance_to(received, in.header_bytes),
          in.counted_out.advance_to(sent, in.header_bytes)};
}

bool ByteStream::is_cut_off() const {
  return !is_on_this_host(local_address(impl_->socket.number()));
}

bool ByteStream::is_off_route() const {
  const auto peer = remote_address(impl_->socket.number());
  const auto source = peer ? source_address_for(*peer) : std::nullopt;
  return source && source->ip() != local_address(impl_->socket.number()).ip();
}

std::uint64_t ByteStream::bytes_per_second() const {
  const auto kernel = impl_->ask_kernel();
  return kernel ? kernel->delivery_rate : 0;
}

bool ByteStream::has_lost_packets() const {
  const auto kernel = impl_->ask_kernel();
  return kernel && kernel->tcpi_total_retrans > 0;
}

void ByteStream::limit_unsent(std::size_t bytes) {
  set_option(impl_->socket.number(), IPPROTO_TCP, TCP_NOTSENT_LOWAT, static_cast<int>(bytes));
}

void ByteStream::outlive_outages() {
  // With the largest number, rounding in the kernel can end a connection immediately.
  set_retransmission_timeout(impl_->socket.number(), std::chrono::days{1});
  // Otherwise the kernel would retransmit for that long after this process is killed.
  set_reset_on_close(impl_->socket.number(), true);
  impl_->outlives_outages = true;
}

bool is_repetition_prompt() {
  static const bool is_offered = [] {
    const Descriptor socket{::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
    return socket && limit_repetition(socket.number());
  }();
  return is_offered;
}

bool is_bbr_offered() {
  const Descriptor socket{::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  return socket && set_bbr(socket.number());
}

bool ByteStream::use_bbr() { return set_bbr(impl_->socket.number()); }

}
