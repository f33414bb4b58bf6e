#pragma once
// The on-disk form of a leaf. An entry is deleted as soon as its leaf changes. Each entry contains
// the hash of the boundary that ends its leaf, so if the next entry starts anywhere else, the range
// in between has changed and is recounted.
//
//   [u ……)[c ……)[f ……)[m ……)        u, c and m are saved; f has changed, its entry is gone
//    true   ?    ?     true          c ends at f, the next entry is m: c and f are counted again

#include <cstdint>
#include <optional>

#include "core/bytes.h"
#include "merkle/summary.h"

namespace starling::merkle {

struct SavedLeaf {
  core::Bytes begin;       // The boundary key; keys_begin for the first leaf.
  Summary summary;         // At most 2^32 - 1 records.
  std::uint64_t next = 0;  // Hash of the boundary key that ends it; 0 for the last.

  friend bool operator==(const SavedLeaf&, const SavedLeaf&) = default;
};

// All fields except `begin`.
core::Bytes encode_saved(const SavedLeaf& leaf);
// Returns none if `bytes` is not valid output of encode_saved.
std::optional<SavedLeaf> decode_saved(core::BytesView begin, core::BytesView bytes);

}
