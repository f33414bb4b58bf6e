#pragma once
// Which plays and random walks the tests of the model take.

#include <cstdint>
#include <cstdlib>
#include <ranges>
#include <string>

namespace starling::model {

// Whether an environment variable allows this number.
inline bool is_wanted(const char* name, int number) {
  const char* only = std::getenv(name);
  return only == nullptr || std::atoi(only) == number;
}

// The seeds of `count` walks, from 1 on. STARLING_MODEL_WALKS sets another count. With
// STARLING_MODEL_SEED=N the first N times as many seeds are passed over, so no two N share a walk.
inline auto seeds_of_walks(std::uint64_t count) {
  if (const char* walks = std::getenv("STARLING_MODEL_WALKS")) count = std::stoull(walks);
  const char* seed = std::getenv("STARLING_MODEL_SEED");
  const std::uint64_t first = 1 + (seed == nullptr ? 0 : std::stoull(seed) * count);
  return std::views::iota(first, first + count);
}

}
