#pragma once
// One number per key space, such as a record count.

#include <array>
#include <cstdint>

#include "core/bytes.h"
#include "core/key.h"

namespace starling::core {

using BySpace = std::array<std::uint64_t, spaces>;

// For each number that is not 0: one byte for the space, then the number in 8 bytes.
Bytes encode_by_space(const BySpace& numbers);
// Ignores unknown spaces and an incomplete last entry. A space without an entry gets 0.
BySpace decode_by_space(BytesView bytes);

}
