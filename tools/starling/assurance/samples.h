#pragma once
// The sample specifications from deploy/specs, embedded in the program at build time.

#include <algorithm>
#include <optional>
#include <span>
#include <string_view>

namespace starling::cli {

struct Sample {
  std::string_view id;
  std::string_view text;
};

std::span<const Sample> samples();

inline std::optional<std::string_view> sample_specification(std::string_view id) {
  const auto found = std::ranges::find(samples(), id, &Sample::id);
  return found == samples().end() ? std::nullopt : std::optional{found->text};
}

}
