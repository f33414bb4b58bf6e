#pragma once
// Parses sizes and times as they are written in settings and options.

#include <cstdint>
#include <optional>
#include <string_view>

namespace starling::text {

// A whole number with a unit: "512B", "64KiB", "96MiB", "1GiB", "2TiB". The unit is required.
std::optional<std::uint64_t> parse_size(std::string_view text);
// A whole number with a unit, in milliseconds: "10ms", "1s", "5m", "12h", "30d".
std::optional<std::uint64_t> parse_milliseconds(std::string_view text);

}
