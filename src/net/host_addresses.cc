#include "net/host_addresses.h"

#include <arpa/inet.h>
#include <linux/ethtool.h>
#include <linux/sockios.h>
#include <net/if.h>
#include <netinet/in.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <optional>
#include <string>
#include <string_view>

#include "net/descriptor.h"
#include "net/native_address.h"

namespace starling::net {
namespace {

// More interfaces with an IPv4 address are not looked at.
constexpr std::size_t interfaces_max = 256;

// In the order in which they are offered to others.
enum class Rank { routed, usual, self_assigned, bridge };

struct Found {
  Rank rank;
  SocketAddress address;
};

Descriptor open_udp(int family) {
  return Descriptor{::socket(family, SOCK_DGRAM | SOCK_CLOEXEC, 0)};
}

// Interfaces may have names for further addresses, such as "eth0:1".
ifreq without_alias(ifreq one) {
  if (auto* const colon = std::strchr(one.ifr_name, ':')) *colon = '\0';
  return one;
}

// Interfaces that work, without loopback. One with several addresses is there several times.
std::vector<ifreq> working_interfaces(const Descriptor& socket) {
  std::vector<ifreq> all(interfaces_max);
  ifconf list{};
  list.ifc_len = static_cast<int>(all.size() * sizeof(ifreq));
  list.ifc_req = all.data();
  if (!socket || ioctl(socket.number(), SIOCGIFCONF, &list) != 0) return {};
  all.resize(static_cast<std::size_t>(list.ifc_len) / sizeof(ifreq));
  std::erase_if(all, [&](const ifreq& one) {
    auto asked = without_alias(one);
    return ioctl(socket.number(), SIOCGIFFLAGS, &asked) != 0 || (asked.ifr_flags & IFF_UP) == 0 ||
           (asked.ifr_flags & IFF_RUNNING) == 0 || (asked.ifr_flags & IFF_LOOPBACK) != 0;
  });
  return all;
}

bool is_bridge(const Descriptor& socket, const ifreq& one) {
  ethtool_drvinfo driver{};
  driver.cmd = ETHTOOL_GDRVINFO;
  auto asked = without_alias(one);
  asked.ifr_data = reinterpret_cast<char*>(&driver);
  return ioctl(socket.number(), SIOCETHTOOL, &asked) == 0 &&
         std::string_view{driver.driver} == "bridge";
}

void add_ipv4(std::uint16_t port, std::vector<Found>& found) {
  const auto socket = open_udp(AF_INET);
  for (const auto& one : working_interfaces(socket)) {
    const auto address = from_native(one.ifr_addr);
    if (!address || address->is_any()) continue;
    const auto& ip = address->ip();
    const bool is_self_assigned = ip[12] == 169 && ip[13] == 254;  // RFC 3927.
    found.push_back({is_bridge(socket, one) ? Rank::bridge
                     : is_self_assigned     ? Rank::self_assigned
                                            : Rank::usual,
                     {ip, port}});
  }
}

// "20010db8000000000000000000000001 02 40 00 80 eth0": address, interface, length of the prefix,
// scope, flags.
void add_ipv6(std::uint16_t port, std::vector<Found>& found) {
  std::ifstream file{"/proc/net/if_inet6"};
  for (std::string line; found.size() < 2 * interfaces_max && std::getline(file, line);) {
    std::array<char, 33> digits{};
    unsigned scope = 0;
    unsigned flags = 0;
    if (std::sscanf(line.c_str(), "%32s %*x %*x %x %x", digits.data(), &scope, &flags) != 3)
      continue;
    constexpr unsigned unusable =
        0x01 | 0x08 | 0x20 | 0x40;                        // Temporary, duplicate, old, not ready.
    if (scope != 0 || (flags & unusable) != 0) continue;  // Scope 0: reached from everywhere.
    std::array<std::uint8_t, 16> ip{};
    for (std::size_t i = 0; i < ip.size(); ++i) {
      const char pair[] = {digits[2 * i], digits[2 * i + 1], '\0'};
      ip[i] = static_cast<std::uint8_t>(std::strtoul(pair, nullptr, 16));
    }
    found.push_back({Rank::usual, {ip, port}});
  }
}

}

bool is_on_this_host(const SocketAddress& address) {
  const auto family = family_of(address);
  const auto socket = open_udp(family);
  const auto any_port = to_native({address.ip(), 0}, family);
  return !socket || bind(socket.number(), any_port.get(), any_port.length) == 0 ||
         errno != EADDRNOTAVAIL;
}

// Connecting a UDP socket sends nothing, but chooses the route.
std::optional<SocketAddress> source_address_for(const SocketAddress& target) {
  const auto socket = open_udp(family_of(target));
  const auto native = to_native(target, family_of(target));
  if (!socket || connect(socket.number(), native.get(), native.length) != 0) return std::nullopt;
  return SocketAddress{local_address(socket.number()).ip(), 0};
}

SocketAddress any_address(std::uint16_t port) {
  return {SocketAddress::parse(open_udp(AF_INET6) ? "[::]:1" : "0.0.0.0:1")->ip(), port};
}

std::vector<HostAddress> addresses_of_this_host(std::uint16_t port, bool with_ipv6) {
  std::vector<Found> found;
  add_ipv4(port, found);
  if (with_ipv6) add_ipv6(port, found);
  // These addresses are reserved for documentation, so the default route counts.
  for (const auto* const elsewhere : {"192.0.2.1:9", "[2001:db8::1]:9"}) {
    const auto routed = source_address_for(*SocketAddress::parse(elsewhere));
    for (auto& one : found) {
      if (routed && one.address.ip() == routed->ip()) one.rank = Rank::routed;
    }
  }
  std::ranges::stable_sort(found, {}, &Found::rank);
  std::vector<HostAddress> addresses;
  for (const auto& one : found) {
    if (std::ranges::contains(addresses, one.address, &HostAddress::address)) continue;
    addresses.push_back({one.address, one.rank == Rank::bridge});
  }
  return addresses;
}

std::vector<LocalNetwork> local_networks(std::uint16_t port) {
  std::vector<LocalNetwork> networks;
  const auto socket = open_udp(AF_INET);
  for (auto one : working_interfaces(socket)) {
    const auto here = from_native(one.ifr_addr);
    if (!here || ioctl(socket.number(), SIOCGIFNETMASK, &one) != 0) continue;
    const auto mask = from_native(one.ifr_netmask);
    if (!mask) continue;
    auto ip = here->ip();
    for (std::size_t i = 12; i < ip.size(); ++i) {
      ip[i] = static_cast<std::uint8_t>(ip[i] | ~mask->ip()[i]);
    }
    // Two hosts that are connected directly have no such address.
    if (ip == here->ip() || mask->ip()[15] >= 254) continue;
    networks.push_back({{here->ip(), port}, {ip, port}});
  }
  return networks;
}

}
