#include "tools/starling/client/address.h"

#include "text/numbers.h"

namespace starling::cli {
namespace {

constexpr std::size_t socket_path_bytes_max = 107;  // The size of sun_path, without its final zero.
constexpr std::size_t host_bytes_max = 253;

std::unexpected<Failure> not_an_address(std::string_view text, const std::string& why) {
  return failure("--addr " + std::string{text} + ": " + why,
                 "--addr " + std::string{standard_address} + ", or --addr 127.0.0.1:7379");
}

}

std::string Address::to_text() const {
  if (!socket.empty()) return socket;
  const bool is_v6 = host.contains(':');
  return (is_v6 ? "[" + host + "]" : host) + ":" + std::to_string(port);
}

Outcome<Address> parse_address(std::string_view text) {
  // The error must not repeat a password.
  if ((text.contains("://") && !text.starts_with("unix:")) ||
      (text.contains('@') && !text.contains('/'))) {
    return failure("--addr does not accept a URL or a password",
                   "--addr HOST:PORT --password-file FILE");
  }
  const bool is_marked = text.starts_with("unix:");
  if (is_marked || text.contains('/')) {
    const auto path = is_marked ? text.substr(5) : text;
    if (path.empty()) return not_an_address(text, "the path is empty");
    if (path.size() > socket_path_bytes_max) {
      return not_an_address(text, "a socket path can be at most 107 bytes long");
    }
    return Address{.socket = std::string{path}, .host = {}};
  }
  const auto colon = text.rfind(':');
  if (colon == std::string_view::npos) {
    return not_an_address(text, "expected a socket path (containing a slash) or HOST:PORT");
  }
  auto host = text.substr(0, colon);
  const auto digits = text.substr(colon + 1);
  const bool is_bracketed = host.starts_with('[') && host.ends_with(']');
  if (is_bracketed) host = host.substr(1, host.size() - 2);
  if (!is_bracketed && host.contains(':')) {
    return not_an_address(text, "write an IPv6 address in brackets: [::1]:7379");
  }
  if (host.empty() || host.size() > host_bytes_max)
    return not_an_address(text, "the host is empty or too long");
  const auto port = text::parse_number<std::uint16_t>(digits).value_or(0);
  if (port == 0) {
    return not_an_address(text, "the port must be a number from 1 to 65535");
  }
  return Address{.socket = {}, .host = std::string{host}, .port = port};
}

}
