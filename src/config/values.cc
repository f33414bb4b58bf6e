#include "config/values.h"

#include <algorithm>

#include "core/limits.h"
#include "net/address.h"

namespace starling::config {

std::optional<std::uint64_t> parse_rate(std::string_view text) {
  constexpr std::string_view per_second = "/s";
  if (!text.ends_with(per_second)) return {};
  return parse_size(text.substr(0, text.size() - per_second.size()));
}

std::optional<unsigned> parse_mode(std::string_view text) {
  const auto mode = text::parse_number<unsigned>(text, 8);
  return mode && *mode <= 0777 ? mode : std::nullopt;
}

bool is_name(std::string_view text) {
  return !text.empty() && text.size() <= core::limits::node_name_bytes_max &&
         std::ranges::none_of(text, [](unsigned char byte) { return byte < 0x20 || byte == 0x7F; });
}

bool is_reachable(std::string_view text) {
  const bool is_plain =
      std::ranges::all_of(text, [](char byte) { return byte > ' ' && byte < '\x7F'; });
  if (!is_plain) return false;
  // An invitation also ends in HOST:PORT. As an address, it would be logged and sent to DNS.
  if (text.contains('@')) return false;
  const auto parts = net::parse_host_port(text);
  if (!parts || parts->port == 0) return false;
  const auto address = net::SocketAddress::parse(text);
  return !address || !address->is_any();
}

}
