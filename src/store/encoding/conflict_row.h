#pragma once
// The storage format of the conflict journal: one row per losing write, newest first. If the same
// write arrives again, it overwrites its own row.
//
//   key    ~HLC (8 bytes, big-endian)  origin (8, big-endian)  encoded key
//   value  HLC at which it was found (8)  length of the next field (1)  head of the winner  loser

#include <optional>

#include "core/bytes.h"
#include "ports/store.h"

namespace starling::store {

core::Bytes conflict_key(const ports::Kept& conflict);
core::Bytes conflict_value(const ports::Kept& conflict);
// None for bytes that the functions above cannot have made.
std::optional<ports::Kept> decode_conflict(core::BytesView key, core::BytesView value);

// Collects rows up to the limits of a listing.
class ConflictListingBuilder {
 public:
  explicit ConflictListingBuilder(ports::ListOptions options) : options_{options} {}

  // False: the row does not fit, and the listing ends before it.
  bool add(core::BytesView key, core::BytesView value);
  ports::KeptListing take() { return std::move(listing_); }

 private:
  ports::ListOptions options_;
  ports::KeptListing listing_;
  std::size_t rows_ = 0;
  std::size_t bytes_ = 0;
};

}
