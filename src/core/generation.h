#pragma once
// A generation is one lifetime of a key, from creation to expiry. Elements and shares record the
// generation that their writer saw, and each generation has its own TTL (crdt/generations.h).
//
//   encoded   timestamp (8 bytes, big-endian)  flags  [origin (8)]  [deadline (8)]
//
// Encoded generations sort by their timestamps, and none is a prefix of another.

#include <cstddef>
#include <cstdint>
#include <optional>

#include "core/bytes.h"
#include "core/stamp.h"

namespace starling::core {

struct Generation {
  // A string or field value is its own generation, identified by its stamp. Other generations use a
  // timestamp with no origin, so several hosts may pick the same id.
  Stamp id{};
  // In a database with a max_ttl: no TTL goes beyond this. Milliseconds since 1970; 0: no limit.
  std::uint64_t deadline_ms = 0;

  friend constexpr bool operator==(const Generation&, const Generation&) = default;
};

inline constexpr std::size_t generation_bytes_min = 9;
inline constexpr std::size_t generation_bytes_max = 25;

void append_generation(Bytes& to, const Generation& generation);
// Decodes a generation and removes it from the front of `bytes`. Returns none if it is malformed.
std::optional<Generation> take_generation(BytesView& bytes);

}
