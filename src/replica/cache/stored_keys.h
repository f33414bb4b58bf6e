#pragma once
// A Bloom filter over the keys of all stored records, including corrupt ones and those no longer in
// the tree. It avoids a store read for new keys, and has no false negatives.
//
//   filling ──listings have covered all keys──▶ complete ──too many keys for its memory──▶ off
//      ▲────────most of its keys are gone──────────┴──────────few enough records───────────┘
//
// It grows by layers, each four times as large as the last (Almeida et al., "Scalable Bloom
// Filters", 2007). The bits of a key lie in one word of a layer (Putze et al., "Cache-, Hash- and
// Space-Efficient Bloom Filters", 2007). A full layer has about 2 % false positives.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "core/key.h"
#include "core/range.h"
#include "merkle/hash.h"
#include "ports/store.h"

namespace starling::replica {

class StoredKeys {
 public:
  // `key` is used for all hashes and must outlive this object. A zero size disables the filter.
  StoredKeys(const merkle::DigestKey& key, std::size_t bytes_max);

  bool may_have(std::uint64_t hash) const { return state_ != State::complete || has(hash); }
  // Call it before the store gets a key that it may not have.
  void add(std::uint64_t hash);

  // Starts a rebuild if that would improve the filter for this many records. Requires that no batch
  // is in flight.
  void review(std::uint64_t records);
  // The keys that are still to be listed; none if it is not filling.
  std::optional<core::Range> unlisted() const;
  // Increases with each rebuild. A listing from an earlier epoch may be missing keys.
  std::uint64_t epoch() const { return epoch_; }
  // Accepts any listing that omits no records. `epoch` is the epoch in which it was requested.
  void on_listed(const ports::Listing& listing, std::uint64_t epoch);

  std::size_t bytes() const { return words_ * sizeof(std::uint64_t); }

 private:
  enum class State : std::uint8_t { filling, complete, off };

  bool has(std::uint64_t hash) const;
  void enter(State state);

  const merkle::DigestKey& key_;
  const std::size_t words_max_;
  State state_;
  std::uint64_t epoch_ = 0;
  core::Bytes listed_to_{core::keys_begin};
  std::vector<std::vector<std::uint64_t>> layers_;
  std::size_t words_ = 0;  // Of all layers.
  std::uint64_t keys_ = 0;
};

}
