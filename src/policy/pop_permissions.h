#pragma once
// Defines which keys a host may pop from. If two hosts pop from the same list, both receive its
// items, so each member publishes its permissions in a document and checks for overlap with other
// members.

#include <bitset>
#include <cstddef>
#include <string>
#include <vector>

#include "core/bytes.h"
#include "core/key.h"

namespace starling::policy {

// Each pop compares its keys with all prefixes.
inline constexpr std::size_t pop_prefixes_max = 32;
inline constexpr std::size_t pop_prefix_bytes_max = 128;

struct PopPermissions {
  std::vector<std::string> prefixes{};
  std::bitset<core::databases> databases = ~std::bitset<core::databases>{};

  // `key` is not encoded.
  bool covers(core::Space database, core::BytesView key) const;
  // Whether both cover some key.
  bool overlaps(const PopPermissions& other) const;

  friend bool operator==(const PopPermissions&, const PopPermissions&) = default;
};

// Requires permissions within the limits above.
core::Bytes encode(const PopPermissions& permissions);
// Stops at the first prefix that is cut off or beyond a limit.
PopPermissions decode_pop_permissions(core::BytesView bytes);

}
