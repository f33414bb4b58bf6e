#pragma once
// One end of a connection between a satellite and a member: TLS, messages of any size in frames of
// a bounded size, keepalives, and the detection of a dead peer. See schema/satellite.capnp.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <string>

#include "core/bytes.h"
#include "core/result.h"
#include "identity/secure_stream.h"
#include "net/watches.h"
#include "satellite/scope.h"
#include "transport/compression.h"
#include "transport/framing.h"
#include "transport/limits.h"
#include "transport/message_codec.h"

namespace starling::transport {

// The TLS server name of a satellite. `digest_key` is empty if it is not enrolled.
std::string satellite_server_name(core::BytesView digest_key);
// Whether the first bytes of a connection have such a name.
bool is_from_satellite(core::BytesView first);

struct SatelliteTimes {
  core::Duration greeting = limits::satellite_greeting_timeout;
  core::Duration keepalive = limits::satellite_keepalive_after;
  core::Duration silence = limits::satellite_silence_timeout;
};

// Applies the settings for compression to requests and replies.
class SatelliteCompression {
 public:
  explicit SatelliteCompression(CodecOptions options) : options_{options} {}

  core::Bytes compress(core::Bytes message, const satellite::Scope& scope);
  core::Result<core::Bytes> expand(core::Bytes message);

 private:
  CodecOptions options_;
  Compressor compressor_;
};

class SatelliteConnection {
 public:
  enum class End : std::uint8_t {
    lost,
    violation,     // The peer has sent an invalid frame.
    member_hello,  // It has greeted as members greet each other.
  };
  // A handler may call close(), but must not destroy the connection.
  struct Handlers {
    std::move_only_function<void()> on_ready;  // The handshake is over.
    std::move_only_function<void()> on_keepalive;
    std::move_only_function<void(core::Bytes message)> on_message;
    // The connection has closed itself. `reason` is a clause that calls the peer "it".
    std::move_only_function<void(End end, const std::string& reason)> on_closed;
    std::move_only_function<void()> on_part = [] {};  // incoming_bytes() has grown.
  };

  // The references outlive this. It adds its IP packets to `traffic`.
  SatelliteConnection(net::EventLoop& loop, net::WorkerPool& workers,
                      std::shared_ptr<identity::TlsSession> tls,
                      std::unique_ptr<net::ByteStream> stream, SatelliteTimes times,
                      pacing::Traffic& traffic);

  // Exactly once. Unless keep_alive() follows in time, the connection closes itself.
  void start(std::size_t message_bytes_max, Handlers handlers);
  // Ends the greeting.
  void keep_alive(std::size_t message_bytes_max);

  // These two require on_ready. They do nothing once the connection is closed.
  void send(core::Bytes message);
  void send_keepalive();
  // Calls no handler. Discards what is queued.
  void close();
  // Brings `traffic` up to date.
  void count_traffic();

  const identity::TlsSession& tls() const { return *stream_.tls(); }
  const std::string& address() const { return address_; }
  std::size_t queued_bytes() const;
  std::size_t incoming_bytes() const { return incoming_.size(); }

 private:
  void on_bytes(core::BytesView bytes);
  void on_frame(FrameKind kind, core::BytesView payload);
  void pump();
  bool write(core::BytesView payload, FrameKind kind);
  void on_time();
  void end(End how, const std::string& reason);

  net::EventLoop& loop_;
  const SatelliteTimes times_;
  pacing::Traffic& traffic_;
  const std::string address_;
  identity::StreamTraffic stream_traffic_;
  identity::SecureStream stream_;
  Handlers handlers_;
  FrameReader reader_{limits::link_part_bytes_max};
  std::size_t message_bytes_max_ = 0;
  core::Bytes incoming_;
  struct Outgoing {
    core::Bytes message;
    std::size_t sent = 0;
  };
  std::list<Outgoing> outgoing_;
  bool is_open_ = true;
  bool is_greeting_ = true;
  bool has_uncounted_traffic_ = true;
  core::Instant heard_at_{};
  core::Instant sent_at_{};
  net::Timer timer_{loop_, [this] { on_time(); }};
};

}
