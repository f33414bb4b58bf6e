#pragma once
// Accepts connections on a TCP address or a unix socket. When the process runs out of descriptors,
// the listener pauses and tries again later; waiting connections are not lost.

#include <functional>
#include <memory>
#include <string>

#include "core/result.h"
#include "net/address.h"
#include "net/byte_stream.h"
#include "net/event_loop.h"

namespace starling::net {

// Takes a new connection. The stream is not started yet; destroying it closes the connection.
using Acceptor = std::move_only_function<void(std::unique_ptr<ByteStream>)>;

struct UnixSocket {
  std::string path;
  unsigned mode;  // Such as 0660. Determines which users may connect.
};

class Listener {
 public:
  // The errors name the address and say what to do about it.
  static core::Result<std::unique_ptr<Listener>> on_tcp(EventLoop& loop,
                                                        const SocketAddress& address,
                                                        StreamLimits limits, Acceptor on_accept);
  // Replaces a socket file on which no process listens. The listener removes its socket file at the
  // end, unless another file has taken its place.
  static core::Result<std::unique_ptr<Listener>> on_unix(EventLoop& loop, const UnixSocket& socket,
                                                         StreamLimits limits, Acceptor on_accept);

  // The bound address, with the real port if port 0 was requested. Empty for a unix socket.
  SocketAddress address() const;

 private:
  struct Impl;
  struct Close {
    void operator()(Impl* impl) const;
  };
  std::unique_ptr<Impl, Close> impl_;

 public:
  // For on_tcp and on_unix.
  explicit Listener(std::unique_ptr<Impl, Close> impl);
};

}
