#pragma once
// The address at which a node listens for Redis clients: a unix socket or HOST:PORT.

#include <cstdint>
#include <string>
#include <string_view>

#include "tools/starling/format/failure.h"

namespace starling::cli {

struct Address {
  std::string socket;  // Path of a unix socket; empty for TCP.
  std::string host;
  std::uint16_t port = 0;

  std::string to_text() const;
  friend bool operator==(const Address&, const Address&) = default;
};

inline constexpr std::string_view standard_address = "/run/starling/resp.sock";

// Treats `text` as a socket path if it contains a slash or starts with "unix:". An IPv6 host must
// be in brackets.
Outcome<Address> parse_address(std::string_view text);

}
