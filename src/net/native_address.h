#pragma once
// Converts between SocketAddress and the sockaddr structs. Do not include this from a header.

#include <sys/socket.h>

#include <optional>

#include "net/address.h"

namespace starling::net {

struct NativeAddress {
  sockaddr_storage storage;
  socklen_t length;

  const sockaddr* get() const { return reinterpret_cast<const sockaddr*>(&storage); }
};

// `family` is the address family of the socket that will use the address. A socket of AF_INET6
// takes IPv4 in mapped form.
NativeAddress to_native(const SocketAddress& address, int family);
// None for families other than IP.
std::optional<SocketAddress> from_native(const sockaddr& address);

inline int family_of(const SocketAddress& address) {
  return address.is_ipv4() ? AF_INET : AF_INET6;
}

// The address that the socket is bound to.
SocketAddress local_address(int socket);
// None if the socket is no longer connected.
std::optional<SocketAddress> remote_address(int socket);

}
