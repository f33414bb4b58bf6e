#pragma once
// An index with a few old records, at a time when the cuts of newer records are not applied yet.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "merkle/boundary.h"
#include "merkle/index.h"
#include "support/heads.h"

namespace starling::testing {

inline constexpr std::size_t ample_bytes = 1 << 20;
inline constexpr std::uint64_t now_ms = 100'000;
inline constexpr core::Cut newest{98};  // 98 s + 1.5 s have passed, 99 s + 1.5 s have not.

inline const auto low = keys_of_level(0, 4);
inline const auto plain = keys_of_level(merkle::no_boundary, 3);

// Loads the four boundaries and three other keys, all with old stamps.
struct Loaded : merkle::Index {
  Loaded() : Index{digests, ample_bytes} {
    std::vector<core::Bytes> keys{low};
    keys.insert(keys.end(), plain.begin(), plain.end());
    std::ranges::sort(keys);
    for (const auto& key : keys) load({key, head_at(1'000)});
    finish_loading();
    advance(core::Hlc::from_ms(now_ms));
  }
};

inline std::uint64_t count_of(const std::vector<merkle::Segment>& pieces) {
  std::uint64_t count = 0;
  for (const auto& piece : pieces) count += piece.summary.count;
  return count;
}

}
