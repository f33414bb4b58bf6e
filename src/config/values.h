#pragma once
// Parsers for setting values. Each returns nullopt if the text is invalid.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "text/numbers.h"
#include "text/units.h"

namespace starling::config {

inline constexpr std::uint64_t KiB = 1024;
inline constexpr std::uint64_t MiB = 1024 * KiB;
inline constexpr std::uint64_t GiB = 1024 * MiB;
inline constexpr std::uint64_t TiB = 1024 * GiB;

// "4MiB/s"
std::optional<std::uint64_t> parse_rate(std::string_view text);
using text::parse_milliseconds;
using text::parse_number;
using text::parse_size;
// "0660": octal permissions, of at most 0777.
std::optional<unsigned> parse_mode(std::string_view text);
// Whether `text` can name a node or a cluster: not empty, short, without control characters.
bool is_name(std::string_view text);
// Whether `text` is "host:port" that others can connect to: a host name or an address other than
// 0.0.0.0 and [::], and a port above 0.
bool is_reachable(std::string_view text);

}
