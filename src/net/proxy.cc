#include "net/proxy.h"

#include <algorithm>
#include <cctype>

#include "net/address.h"
#include "text/encoding.h"
#include "text/numbers.h"
#include "text/words.h"

namespace starling::net {
namespace {

// Keeps a request below the smallest send buffer of a socket, so that one write sends it.
constexpr std::size_t proxy_url_bytes_max = 1024;
// Real proxies send less than 1 KiB of headers.
constexpr std::size_t tunnel_reply_bytes_max = 8 * 1024;

// Peers choose their own addresses, and must not be able to add anything to a request.
bool is_plain_address(std::string_view text) {
  const auto parts = parse_host_port(text);
  return parts && parts->port != 0 && std::ranges::all_of(parts->host, [](char byte) {
           return std::isalnum(static_cast<unsigned char>(byte)) != 0 ||
                  std::string_view{".-_:"}.contains(byte);
         });
}

std::optional<SocketAddress> parse_ip(std::string_view host) {
  const std::string text{host};
  const bool needs_brackets = host.contains(':') && !host.starts_with('[');
  return SocketAddress::parse(needs_brackets ? "[" + text + "]:0" : text + ":0");
}

// `network` is "ADDRESS/BITS" or a single address.
bool is_within_network(const SocketAddress& address, std::string_view network) {
  const auto slash = network.find('/');
  const auto base = parse_ip(network.substr(0, slash));
  if (!base || base->is_ipv4() != address.is_ipv4()) return false;
  const unsigned width = base->is_ipv4() ? 32 : 128;
  const auto bits =
      slash == network.npos ? width : text::parse_number<unsigned>(network.substr(slash + 1));
  if (!bits || *bits > width) return false;
  for (unsigned bit = 0; bit < 128 - width + *bits; ++bit) {
    if (((address.ip()[bit / 8] ^ base->ip()[bit / 8]) & (0x80 >> bit % 8)) != 0) return false;
  }
  return true;
}

bool is_within_domain(std::string_view host, std::string_view domain) {
  const auto normalised = [](std::string_view name) {
    if (name.starts_with("*.")) name.remove_prefix(1);
    if (name.ends_with('.')) name.remove_suffix(1);
    return (name.starts_with('.') ? "" : ".") + text::upper_case(name);
  };
  return normalised(host).ends_with(normalised(domain));
}

bool matches_exception(const HostPort& target, const std::string& entry) {
  const auto [host, port] = parse_host_port(entry).value_or(HostPort{entry, target.port});
  if (port != target.port) return false;
  if (host == "*") return true;
  const auto numeric = parse_ip(target.host);
  return numeric ? is_within_network(*numeric, host) : is_within_domain(target.host, host);
}

std::string explain_proxy_status(unsigned status) {
  if (status == 401 || status == 407) {
    return "authentication failed; check the user name and password in the proxy URL";
  }
  if (status == 403) {
    return "access denied; ask the proxy's administrator to allow CONNECT to this host and port";
  }
  return status >= 500 ? "the proxy cannot reach this address" : "the proxy refused CONNECT";
}

}

std::optional<Proxy> Proxy::parse(std::string_view url) {
  constexpr std::string_view scheme = "http://";
  if (url.starts_with(scheme)) url.remove_prefix(scheme.size());
  if (url.size() > proxy_url_bytes_max || url.contains("://")) return std::nullopt;
  if (url.ends_with('/')) url.remove_suffix(1);
  Proxy proxy;
  if (const auto at = url.rfind('@'); at != url.npos) {
    proxy.credentials = text::percent_decoded(url.substr(0, at));
    if (!proxy.credentials.contains(':')) proxy.credentials += ':';
    url.remove_prefix(at + 1);
  }
  proxy.address = url;
  if (!url.contains(':') || url.ends_with(']')) proxy.address += ":80";
  if (!is_plain_address(proxy.address)) return std::nullopt;
  return proxy;
}

bool Proxy::applies_to(std::string_view target) const {
  if (!is_plain_address(target)) return false;
  const auto parts = *parse_host_port(target);
  const auto matches = [&](const std::string& entry) { return matches_exception(parts, entry); };
  // The proxy would take these for its own host.
  const auto local = {"localhost", "127.0.0.0/8", "::1", "0.0.0.0", "::"};
  return std::ranges::none_of(local, matches) && std::ranges::none_of(exceptions, matches);
}

std::string Proxy::request_for(const std::string& target) const {
  auto request = "CONNECT " + target + " HTTP/1.1\r\nHost: " + target + "\r\n";
  if (!credentials.empty()) {
    request += "Proxy-Authorization: Basic " + text::to_base64(credentials) + "\r\n";
  }
  return request + "\r\n";
}

core::Result<bool> parse_tunnel_reply(std::string_view reply) {
  constexpr auto status_at = std::string_view{"HTTP/1.1 "}.size();
  if (reply.size() < status_at + 3) return false;
  const auto status = text::parse_number<unsigned>(reply.substr(status_at, 3));
  if (!reply.starts_with("HTTP/1.") || !status) {
    return core::fail(core::Errc::malformed, "the reply is not HTTP; check the proxy's port");
  }
  if (*status / 100 != 2) {
    return core::fail(core::Errc::refused,
                      "HTTP " + std::to_string(*status) + ": " + explain_proxy_status(*status));
  }
  if (reply.size() > tunnel_reply_bytes_max) {
    return core::fail(core::Errc::over_limit, "the reply is too long");
  }
  const auto end = std::min(reply.find("\n\r\n"), reply.find("\n\n"));
  if (end == reply.npos) return false;
  // A node that accepts a connection never sends first.
  if (reply.find('\n', end + 1) + 1 != reply.size()) {
    return core::fail(core::Errc::malformed, "a program other than Starling responded");
  }
  return true;
}

}
