#pragma once
// HTTP proxy support: the proxy URL, the addresses it applies to, and the CONNECT messages that
// open a tunnel (RFC 9110, 9.3.6). connecting.h sends and receives the messages.

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/result.h"

namespace starling::net {

struct Proxy {
  std::string address;        // "host:port".
  std::string credentials{};  // "user:password"; empty: none. Never printed.
  // The entries of no_proxy: "*", a network, or a domain or an address with an optional port.
  std::vector<std::string> exceptions{};

  // Reads [http://][USER:PASSWORD@]HOST[:PORT][/], with percent-encoding in the credentials.
  static std::optional<Proxy> parse(std::string_view url);

  // False for loopback, for the exceptions, and if `target` is not a plain "host:port".
  bool applies_to(std::string_view target) const;
  // Requires applies_to(target).
  std::string request_for(const std::string& target) const;
};

// Takes all bytes that the proxy has sent so far. True: the tunnel is open. False: the reply is
// incomplete. An error never quotes the reply, which could repeat the password.
core::Result<bool> parse_tunnel_reply(std::string_view reply);

}
