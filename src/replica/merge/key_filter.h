#pragma once
// A set of keys of a fixed size: a Bloom filter with one hash. It may claim keys that were not
// added.

#include <bitset>
#include <cstddef>

#include "core/bytes.h"
#include "merkle/hash.h"

namespace starling::replica {

class KeyFilter {
 public:
  void add(core::BytesView key) { bits_.set(place_of(key)); }
  void add(const KeyFilter& other) { bits_ |= other.bits_; }
  bool may_have(core::BytesView key) const { return bits_[place_of(key)]; }
  bool is_empty() const { return bits_.none(); }

 private:
  static constexpr std::size_t size = 512;
  static std::size_t place_of(core::BytesView key) { return merkle::value_hash(key) % size; }

  std::bitset<size> bits_;
};

}
