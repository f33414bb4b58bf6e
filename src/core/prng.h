#pragma once
// The only source of randomness in the pure layers. It is seeded, so a run can be replayed bit for
// bit. xoshiro256** by Blackman and Vigna (2018), seeded through splitmix64.

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <utility>
#include <vector>

namespace starling::core {

class Prng {
 public:
  explicit Prng(std::uint64_t seed);

  std::uint64_t next();
  // Uniform in [0, bound). `bound` must be above 0. Unbiased (Lemire 2019).
  std::uint64_t below(std::uint64_t bound);
  bool chance(std::uint64_t numerator, std::uint64_t denominator) {
    return below(denominator) < numerator;
  }
  // `count` of the items, or all if there are fewer, in random order. A partial Fisher-Yates
  // shuffle.
  template <typename Item>
  std::vector<Item> sample(std::vector<Item> items, std::size_t count) {
    count = std::min(count, items.size());
    for (std::size_t i = 0; i < count; ++i) std::swap(items[i], items[i + below(items.size() - i)]);
    items.resize(count);
    return items;
  }

  // An independent generator for one purpose: additional draws from it do not shift any other.
  Prng fork(std::string_view purpose) const;

 private:
  std::uint64_t seed_;
  std::array<std::uint64_t, 4> state_;
};

// One step of splitmix64: a cheap, well-mixed 64-bit function.
std::uint64_t mix(std::uint64_t value);

}
