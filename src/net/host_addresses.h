#pragma once
// Discovers this host's addresses without using netlink sockets, which are unavailable in sandboxes
// such as the packaged systemd unit.

#include <cstdint>
#include <optional>
#include <vector>

#include "net/address.h"

namespace starling::net {

// Whether this host has the address now. Listeners and UDP sockets can be bound before it has.
bool is_on_this_host(const SocketAddress& address);

// The address from which this host would now send to `target`, with port zero. None if there is no
// route. Sends nothing.
std::optional<SocketAddress> source_address_for(const SocketAddress& target);

// The address that takes both IPv6 and IPv4, or 0.0.0.0 if the kernel has no IPv6.
SocketAddress any_address(std::uint16_t port);

struct HostAddress {
  SocketAddress address;
  bool is_inner = false;  // The address belongs to a bridge, which may lead to containers only.

  friend bool operator==(const HostAddress&, const HostAddress&) = default;
};
// The addresses at which other hosts may reach `port` of this one, the best one first: that of the
// default route, then those of other interfaces, then those of bridges. Empty while the host has
// none.
std::vector<HostAddress> addresses_of_this_host(std::uint16_t port, bool with_ipv6);

// An IPv4 network to which this host is connected, other than loopback.
struct LocalNetwork {
  SocketAddress here;
  SocketAddress everyone;  // The broadcast address.
};
std::vector<LocalNetwork> local_networks(std::uint16_t port);

}
