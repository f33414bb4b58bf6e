#include "text/units.h"

#include <algorithm>
#include <array>
#include <limits>
#include <span>

#include "text/numbers.h"

namespace starling::text {
namespace {

struct Unit {
  std::string_view name;
  std::uint64_t factor;
};
// "B" must be last, because all other units end with it, too.
constexpr std::array<Unit, 5> size_units{
    {{"KiB", 1ULL << 10}, {"MiB", 1ULL << 20}, {"GiB", 1ULL << 30}, {"TiB", 1ULL << 40}, {"B", 1}}};
// Likewise, "ms" must precede "s".
constexpr std::array<Unit, 5> time_units{
    {{"ms", 1}, {"s", 1000}, {"m", 60'000}, {"h", 3'600'000}, {"d", 86'400'000}}};

std::optional<std::uint64_t> parse_with_unit(std::string_view text, std::span<const Unit> units) {
  const auto unit =
      std::ranges::find_if(units, [&](const Unit& known) { return text.ends_with(known.name); });
  if (unit == units.end()) return {};
  const auto count = parse_number<std::uint64_t>(text.substr(0, text.size() - unit->name.size()));
  if (!count || *count > std::numeric_limits<std::uint64_t>::max() / unit->factor) return {};
  return *count * unit->factor;
}

}

std::optional<std::uint64_t> parse_size(std::string_view text) {
  return parse_with_unit(text, size_units);
}

std::optional<std::uint64_t> parse_milliseconds(std::string_view text) {
  return parse_with_unit(text, time_units);
}

}
