#include "config/nearest.h"

#include <algorithm>

#include "text/words.h"

namespace starling::config {

std::string suggestion(std::string_view mistyped, std::span<const std::string> names) {
  constexpr std::size_t typed_max = 64;  // Longer than any name.
  if (names.empty() || mistyped.size() > typed_max) return {};
  const auto nearest = std::ranges::min(
      names, {}, [&](std::string_view name) { return text::edit_distance(mistyped, name); });
  const auto near_enough = std::max<std::size_t>(2, mistyped.size() / 3);
  if (text::edit_distance(mistyped, nearest) > near_enough) return {};
  return "; did you mean " + nearest + "?";
}

}
