#pragma once
// Finds local records by key hash. It scans the heads of the latest records in the given ranges
// once, so it needs no cut. A colliding key is returned as well, which may cause an extra transfer
// but never loses a record.

#include <cstdint>
#include <optional>
#include <vector>

#include "core/range.h"
#include "merkle/index.h"
#include "merkle/mod61.h"
#include "reconcile/common/listings.h"

namespace starling::reconcile {

// Names a key in a search, given its number in a sketch.
constexpr std::uint32_t sought_hash(merkle::Mod61 key) {
  return static_cast<std::uint32_t>(key.value);
}
std::uint32_t sought_hash(const merkle::DigestKey& digest_key, core::BytesView key);

class Search {
 public:
  // `index` must outlive the search.
  Search(const merkle::Index& index, std::vector<core::Range> ranges,
         std::vector<std::uint32_t> hashes);

  void ask(Effects& effects, const Done<>& go_on) { listings_.ask(effects, go_on); }
  // The sought records of the next chunk, except those that the horizon has passed. None while that
  // chunk is being read.
  std::optional<std::vector<ports::Listed>> take();
  bool is_done() const { return listings_.is_empty(); }

 private:
  const merkle::Index& index_;
  std::vector<std::uint32_t> hashes_;  // Sorted.
  Listings listings_;
};

}
