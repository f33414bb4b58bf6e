#pragma once

#include <doctest/doctest.h>
#include <linux/filter.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <cstdint>

namespace starling::transport::testing {

// Whether the IPv4 sockets of this process with that local port discard all packets that arrive.
inline void set_packet_loss(std::uint16_t port, bool loses) {
  constexpr int descriptors_max = 1024;
  sock_filter verdict{.code = BPF_RET, .jt = 0, .jf = 0, .k = loses ? 0 : UINT32_MAX};
  const sock_fprog filter{.len = 1, .filter = &verdict};
  for (int socket = 0; socket < descriptors_max; ++socket) {
    sockaddr_in local{};
    socklen_t length = sizeof local;
    if (getsockname(socket, reinterpret_cast<sockaddr*>(&local), &length) != 0) continue;
    if (local.sin_family != AF_INET || ntohs(local.sin_port) != port) continue;
    REQUIRE(setsockopt(socket, SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof filter) == 0);
  }
}

}
