#include "net/udp_socket.h"

#include <sys/socket.h>

#include <utility>

#include "net/native_address.h"
#include "net/polled.h"
#include "net/sockets.h"

namespace starling::net {
namespace {

constexpr int datagrams_per_turn = 64;

}

struct UdpSocket::Impl final : Polled {
  EventLoop& loop;
  Descriptor socket;
  const int family;
  Receive on_receive;

  Impl(EventLoop& on, Descriptor bound, int of_family, Receive called)
      : Polled{on, bound.number()},
        loop{on},
        socket{std::move(bound)},
        family{of_family},
        on_receive{std::move(called)} {
    want({.readable = true});
  }

  void on_ready(Ready) override {
    for (int i = 0; i < datagrams_per_turn && !is_retired(); ++i) {
      sockaddr_storage from{};
      socklen_t length = sizeof from;
      auto* const address = reinterpret_cast<sockaddr*>(&from);
      const auto buffer = loop.read_buffer();
      const auto count =
          recvfrom(socket.number(), buffer.data(), buffer.size(), MSG_DONTWAIT, address, &length);
      if (count < 0) return;  // Nothing left, or an error report for an earlier datagram.
      const auto sender = from_native(*address);
      if (!sender) continue;
      on_receive(*sender, {buffer.data(), static_cast<std::size_t>(count)});
    }
  }
};

void UdpSocket::Close::operator()(Impl* impl) const {
  Polled::retire(std::unique_ptr<Polled>{impl});
  impl->socket.close();
}

UdpSocket::UdpSocket(std::unique_ptr<Impl, Close> impl) : impl_{std::move(impl)} {}

core::Result<std::unique_ptr<UdpSocket>> UdpSocket::bind(EventLoop& loop,
                                                         const SocketAddress& address,
                                                         Receive on_receive) {
  auto socket = STARLING_TRY(open_bound(address, SocketKind::udp));
  auto impl =
      std::make_unique<Impl>(loop, std::move(socket), family_of(address), std::move(on_receive));
  return std::make_unique<UdpSocket>(std::unique_ptr<Impl, Close>{impl.release()});
}

bool UdpSocket::send(const SocketAddress& to, core::BytesView bytes) {
  auto& in = *impl_;
  const auto native = to_native(to, in.family);
  const bool reachable = in.family == AF_INET6 || to.is_ipv4();
  return reachable && sendto(in.socket.number(), bytes.data(), bytes.size(), MSG_DONTWAIT,
                             native.get(), native.length) >= 0;
}

SocketAddress UdpSocket::address() const { return local_address(impl_->socket.number()); }

}
