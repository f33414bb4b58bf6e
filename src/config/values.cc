#include "config/values.h"

#include <algorithm>
#include <array>
#include <limits>
#include <span>

#include "core/limits.h"
#include "net/address.h"

namespace starling::config {
namespace {

struct Unit {
  std::string_view name;
  std::uint64_t factor;
};
// "B" must be last, because all other units end with it, too.
constexpr std::array<Unit, 5> size_units{
    {{"KiB", KiB}, {"MiB", MiB}, {"GiB", GiB}, {"TiB", TiB}, {"B", 1}}};
// Likewise, "ms" must precede "s".
constexpr std::array<Unit, 5> time_units{
    {{"ms", 1}, {"s", 1000}, {"m", 60'000}, {"h", 3'600'000}, {"d", 86'400'000}}};

std::optional<std::uint64_t> parse_with_unit(std::string_view text, std::span<const Unit> units) {
  const auto unit =
      std::ranges::find_if(units, [&](const Unit& known) { return text.ends_with(known.name); });
  if (unit == units.end()) return {};
  const auto count = parse_number(text.substr(0, text.size() - unit->name.size()));
  if (!count || *count > std::numeric_limits<std::uint64_t>::max() / unit->factor) return {};
  return *count * unit->factor;
}

}

std::optional<std::uint64_t> parse_size(std::string_view text) {
  return parse_with_unit(text, size_units);
}

std::optional<std::uint64_t> parse_rate(std::string_view text) {
  constexpr std::string_view per_second = "/s";
  if (!text.ends_with(per_second)) return {};
  return parse_size(text.substr(0, text.size() - per_second.size()));
}

std::optional<std::uint64_t> parse_milliseconds(std::string_view text) {
  return parse_with_unit(text, time_units);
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
