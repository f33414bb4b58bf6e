#pragma once
// A TCP connection attempt, direct or through an HTTP proxy. Destroying it abandons the attempt.

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "core/result.h"
#include "core/time.h"
#include "net/address.h"
#include "net/byte_stream.h"
#include "net/event_loop.h"
#include "net/watches.h"

namespace starling::net {

struct ConnectOptions {
  core::Duration timeout;  // After this time the attempt has failed.
  StreamLimits limits;     // For the resulting stream.
  SocketAddress from{};    // The local host to connect from; any: the system's choice.
};

struct TunnelRequest {
  std::string target;      // "host:port".
  std::string text;        // From Proxy::request_for.
  core::Duration timeout;  // For the whole reply.
};

class Connecting {
 public:
  using Outcome = core::Result<std::unique_ptr<ByteStream>>;

  // `callback` is called once, in a later turn. With a `tunnel`, `address` is that of the proxy.
  Connecting(EventLoop& loop, const SocketAddress& address, ConnectOptions options,
             std::move_only_function<void(Outcome)> callback,
             std::optional<TunnelRequest> tunnel = {});

 private:
  void on_writable();
  void request_tunnel();
  void read_reply();
  void succeed();
  void end_with(Outcome outcome);
  core::Error failed(const std::string& why) const;

  EventLoop& loop_;
  SocketAddress address_;
  ConnectOptions options_;
  std::move_only_function<void(Outcome)> callback_;
  std::optional<TunnelRequest> tunnel_;
  std::string reply_;
  std::string timeout_reason_ = "timed out";
  Descriptor socket_;
  std::unique_ptr<DescriptorWatch> watch_;
  Timer timeout_;
};

}
