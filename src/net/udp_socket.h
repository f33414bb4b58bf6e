#pragma once
// A bound UDP socket. Sending never blocks: a datagram is dropped if the kernel cannot accept it
// immediately.

#include <functional>
#include <memory>

#include "core/bytes.h"
#include "core/result.h"
#include "net/address.h"
#include "net/event_loop.h"

namespace starling::net {

class UdpSocket {
 public:
  // The bytes (at most 64 KiB) are valid during the call.
  using Receive = std::move_only_function<void(const SocketAddress& from, core::BytesView bytes)>;

  // The error names the address and says what to do about it.
  static core::Result<std::unique_ptr<UdpSocket>> bind(EventLoop& loop,
                                                       const SocketAddress& address,
                                                       Receive on_receive);

  // False if the datagram was not sent: no buffer space, no route, no permission.
  bool send(const SocketAddress& to, core::BytesView bytes);

  // With the real port if port 0 was requested.
  SocketAddress address() const;

 private:
  struct Impl;
  struct Close {
    void operator()(Impl* impl) const;
  };
  std::unique_ptr<Impl, Close> impl_;

 public:
  // For bind().
  explicit UdpSocket(std::unique_ptr<Impl, Close> impl);
};

}
