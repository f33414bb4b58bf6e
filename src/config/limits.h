#pragma once
// Limits used only by config/. Shared limits are in core/limits.h.

#include <cstddef>

namespace starling::config::limits {

// Enough cells to decode about thirty differences.
inline constexpr std::size_t sketch_cells_least = 64;

// The range of the setting `links`.
inline constexpr std::size_t links_least = 4;
inline constexpr std::size_t links_most = 16;

// The TOML parser recurses for each open bracket and each part of a dotted name. No setting or rule
// needs more than three levels.
inline constexpr std::size_t toml_depth_max = 8;
// Total number of names, values and escapes in a file. Each takes about 20 µs to parse.
inline constexpr std::size_t toml_items_max = 1000;
// The parser takes about 10 µs for each line, even if it is a comment.
inline constexpr std::size_t toml_lines_max = 2000;
// Longer than any known name. Each assignment has a copy of the name of its section.
inline constexpr std::size_t toml_name_bytes_max = 128;

}
