#pragma once
// A duration as people say it.

#include <cstdint>
#include <string>

namespace starling::core {

// "90 s", "80 min", "32 h" or "3 days", rounded down. `ms` is not negative.
inline std::string span_text(std::int64_t ms) {
  const auto seconds = ms / 1000;
  if (seconds < 120) return std::to_string(seconds) + " s";
  if (seconds < 120 * 60) return std::to_string(seconds / 60) + " min";
  if (seconds < 48 * 3600) return std::to_string(seconds / 3600) + " h";
  return std::to_string(seconds / 86400) + " days";
}

}
