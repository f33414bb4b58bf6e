#include "net/sockets.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "net/native_address.h"

namespace starling::net {
namespace {

constexpr int backlog = 511;

core::Result<Descriptor> open_socket(int family, int type) {
  Descriptor socket{::socket(family, type | SOCK_NONBLOCK | SOCK_CLOEXEC, 0)};
  if (socket) return socket;
  return core::fail(core::Errc::io, std::string{"cannot open a socket: "} + std::strerror(errno));
}

std::unexpected<core::Error> cannot_bind(const std::string& where, int error) {
  const auto because = [&](const std::string& words) {
    return core::fail(core::Errc::unavailable, "cannot listen on " + where + ": " + words);
  };
  switch (error) {
    case EADDRINUSE:
      return because(
          "it is in use by another process; stop that process or choose another address");
    case EACCES:
      return because("permission denied; choose a port above 1023 or a writable directory");
    case ENOSPC:  // A Unix socket needs an inode.
    case EDQUOT:
      return core::fail(core::Errc::no_space, because(std::strerror(error)).error().detail);
    default:
      return because(std::strerror(error));
  }
}

core::Result<sockaddr_un> unix_address(const std::string& path) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (path.empty() || path.size() >= sizeof address.sun_path) {
    return core::fail(core::Errc::bad_setting,
                      "a unix socket path must be 1 to 107 bytes long: '" + path + "'");
  }
  std::memcpy(address.sun_path, path.data(), path.size());
  return address;
}

// Succeeds if `path` is free, after removing a socket file that a dead process has left there.
core::Result<void> make_way(const std::string& path, const sockaddr_un& address) {
  struct stat found;
  if (lstat(path.c_str(), &found) != 0) return {};  // Nothing there; bind reports other errors.
  if (!S_ISSOCK(found.st_mode)) {
    return core::fail(core::Errc::unavailable, "cannot listen on " + path +
                                                   ": it exists and is not a socket; remove it or "
                                                   "choose another path");
  }
  auto probe = STARLING_TRY(open_socket(AF_UNIX, SOCK_STREAM));
  const auto* const target = reinterpret_cast<const sockaddr*>(&address);
  const bool nobody_listens =
      ::connect(probe.number(), target, sizeof address) != 0 && errno == ECONNREFUSED;
  if (!nobody_listens) return cannot_bind(path, EADDRINUSE);
  if (unlink(path.c_str()) != 0) return cannot_bind(path, errno);
  return {};
}

}

void set_option(int socket, int level, int option, int value) {
  static_cast<void>(setsockopt(socket, level, option, &value, sizeof value));
}

core::Result<Descriptor> open_bound(const SocketAddress& address, SocketKind kind) {
  const auto family = family_of(address);
  const bool listens = kind == SocketKind::tcp_listener;
  auto socket = STARLING_TRY(open_socket(family, listens ? SOCK_STREAM : SOCK_DGRAM));
  // Without it, a restart would have to wait until the kernel forgets old connections.
  if (listens) set_option(socket.number(), SOL_SOCKET, SO_REUSEADDR, 1);
  if (!listens) set_option(socket.number(), SOL_SOCKET, SO_BROADCAST, 1);
  if (family == AF_INET6) set_option(socket.number(), IPPROTO_IPV6, IPV6_V6ONLY, 0);
  // At boot the host may not have the address yet. The socket works as soon as it has.
  set_option(socket.number(), IPPROTO_IP, IP_FREEBIND, 1);
  const auto native = to_native(address, family);
  if (bind(socket.number(), native.get(), native.length) != 0 ||
      (listens && listen(socket.number(), backlog) != 0)) {
    return cannot_bind(address.to_text(), errno);
  }
  return socket;
}

core::Result<Descriptor> open_connecting(const SocketAddress& address, const SocketAddress& from,
                                         int segment_bytes_max) {
  const auto family = family_of(address);
  auto socket = STARLING_TRY(open_socket(family, SOCK_STREAM));
  limit_segments(socket.number(), segment_bytes_max);
  static_cast<void>(limit_repetition(socket.number()));  // Also of the first packet.
  if (!from.is_any() && family_of(from) == family) {
    // Lets the kernel choose the port at connect, so that connections to different peers can share
    // one.
    set_option(socket.number(), IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, 1);
    const auto source = to_native({from.ip(), 0}, family);
    if (bind(socket.number(), source.get(), source.length) != 0) {
      return core::fail(core::Errc::unavailable, std::strerror(errno));
    }
  }
  const auto native = to_native(address, family);
  if (connect(socket.number(), native.get(), native.length) != 0 && errno != EINPROGRESS) {
    return core::fail(core::Errc::unavailable, std::strerror(errno));
  }
  return socket;
}

core::Result<Descriptor> open_unix_listener(const std::string& path, unsigned mode) {
  const auto address = STARLING_TRY(unix_address(path));
  STARLING_TRY(make_way(path, address));
  auto socket = STARLING_TRY(open_socket(AF_UNIX, SOCK_STREAM));
  // No client can connect between bind and listen, so the mode is set in time.
  if (bind(socket.number(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0 ||
      chmod(path.c_str(), mode) != 0 || listen(socket.number(), backlog) != 0) {
    return cannot_bind(path, errno);
  }
  return socket;
}

void limit_segments(int socket, int bytes_max) {
  if (bytes_max > 0) set_option(socket, IPPROTO_TCP, TCP_MAXSEG, bytes_max);
}

// The least that the kernel allows. If a round trip takes longer, the first packet after a pause is
// sent twice. A longer limit would have to follow the kernel's measurement, which after an outage
// takes the whole outage for a round trip.
bool limit_repetition(int socket) {
  constexpr int tcp_rto_max_ms = 44;  // Since Linux 6.15 and not yet in the headers.
  constexpr int ms = 1000;
  return setsockopt(socket, IPPROTO_TCP, tcp_rto_max_ms, &ms, sizeof ms) == 0;
}

void tune_stream(int socket) {
  static_cast<void>(limit_repetition(socket));
  set_option(socket, IPPROTO_TCP, TCP_NODELAY, 1);
  set_option(socket, SOL_SOCKET, SO_KEEPALIVE, 1);
  set_option(socket, IPPROTO_TCP, TCP_KEEPIDLE, 60);
  set_option(socket, IPPROTO_TCP, TCP_KEEPINTVL, 10);
  set_option(socket, IPPROTO_TCP, TCP_KEEPCNT, 6);
}

}
