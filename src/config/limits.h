#pragma once
// The limits that only config/ uses, each with its reason. Shared limits: core/limits.h.

#include <cstddef>

namespace starling::config::limits {

// Enough cells to decode about thirty differences.
inline constexpr std::size_t sketch_cells_least = 64;

// The range of the setting `links`.
inline constexpr std::size_t links_least = 4;
inline constexpr std::size_t links_most = 16;

}
