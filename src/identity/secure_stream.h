#pragma once
// A connection to a peer or an application, with optional TLS. The owner always reads and writes
// plaintext.
//
//   plaintext:  ready from the start
//   encrypted:  handshake, each step on a worker ──▶ on_ready ──▶ ready

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "core/bytes.h"
#include "core/time.h"
#include "identity/tls.h"
#include "net/byte_stream.h"
#include "net/worker_pool.h"

namespace starling::identity {

// The bytes that connections have received and sent, counted on the wire.
struct StreamTraffic {
  std::uint64_t bytes_in = 0;
  std::uint64_t bytes_out = 0;  // All that was queued for sending.
};

struct SecureHandlers {
  std::move_only_function<void()> on_ready;  // Not called for a stream in clear.
  std::move_only_function<void(core::BytesView plain)> on_bytes;
  std::move_only_function<void()> on_drained;
  std::move_only_function<void()> on_ended = {};  // As for net::ByteStream.
  // The stream has ended, for this reason; the owner closes it. Not called after close().
  std::move_only_function<void(const std::string& reason)> on_closed;
};

class SecureStream {
 public:
  // `tls` is null for a stream in clear; otherwise its handshakes run in `workers`. The stream adds
  // its bytes to `traffic`, which outlives it.
  SecureStream(std::shared_ptr<TlsSession> tls, std::unique_ptr<net::ByteStream> stream,
               net::WorkerPool* workers, StreamTraffic& traffic);

  // Starts reading, and the handshake. Exactly once. A handler may close the stream.
  void start(SecureHandlers handlers);
  // False if the queue is full, the handshake is not over, or the stream has ended.
  [[nodiscard]] bool write(core::Bytes plain);
  // As for net::ByteStream.
  void finish(core::Duration timeout);
  void pause_reading();
  void resume_reading();
  void call_when_below(std::size_t bytes) { stream_->call_when_below(bytes); }
  void limit_unsent(std::size_t bytes) { stream_->limit_unsent(bytes); }
  pacing::Traffic take_traffic() { return stream_->take_traffic(); }
  void close();

  // The handshake is over, if there is one.
  bool is_ready() const { return is_ready_; }
  // The stream ended because the handshake failed, not because the connection did.
  bool has_tls_failed() const { return !failure_.empty(); }
  // Null for a stream in clear. Valid after on_ready.
  const TlsSession* tls() const { return tls_.get(); }
  // Valid until the stream is closed.
  const net::ByteStream& stream() const { return *stream_; }

 private:
  struct HandshakeStep;

  void on_received(core::BytesView bytes);
  void shake_hands(core::Bytes received);
  void on_step(HandshakeStep& step);
  void decrypt();
  void on_end();
  void send(core::Bytes bytes);
  void end(const std::string& reason);

  std::unique_ptr<net::ByteStream> stream_;  // Null once closed.
  // Shared with the worker that runs a step of the handshake. The loop does not touch it meanwhile.
  std::shared_ptr<TlsSession> tls_;
  net::WorkerPool* workers_;
  StreamTraffic& traffic_;
  SecureHandlers handlers_;
  std::size_t handshake_bytes_ = 0;  // Given to steps that did not end the handshake.
  bool is_ready_;
  // A worker runs a step of the handshake. Reading pauses meanwhile: a client may send its first
  // commands, however long, before it knows that the handshake is over.
  bool is_stepping_ = false;
  bool is_paused_ = false;  // The owner has paused reading.
  bool has_ended_ = false;  // The owner knows that the peer will send nothing more.
  std::string failure_;     // Why the handshake failed; its last bytes are still being sent.
  std::shared_ptr<int> alive_ = std::make_shared<int>(0);  // A worker may end after this stream.
};

}
