#pragma once
// A generation is a key from its creation to its expiry. Elements and shares name the generation
// that their writer saw, and each generation has a TTL of its own: types/generations.h.
//
//   encoded   reading (8 bytes, big-endian)  flags  [origin (8)]  [deadline (8)]
//
// Encoded generations sort by their readings, and none is a prefix of another.

#include <cstddef>
#include <cstdint>
#include <optional>

#include "core/bytes.h"
#include "core/stamp.h"

namespace starling::core {

struct Generation {
  // A string or a field's value is a generation by itself, and this is its stamp. Any other
  // generation has a reading without an origin, which several hosts may choose alike.
  Stamp id{};
  // In a database with a max_ttl: no TTL goes beyond this. Milliseconds since 1970; 0: no limit.
  std::uint64_t deadline_ms = 0;

  friend constexpr bool operator==(const Generation&, const Generation&) = default;
};

inline constexpr std::size_t generation_bytes_min = 9;
inline constexpr std::size_t generation_bytes_max = 25;

void append_generation(Bytes& to, const Generation& generation);
// Removes a generation from the front of `bytes`. None: append_generation() cannot have made them.
std::optional<Generation> take_generation(BytesView& bytes);

}
