#pragma once
// A fixed-size set of keys, implemented as a single-hash Bloom filter. It can have false positives.

#include <bitset>
#include <cstddef>

#include "core/bytes.h"
#include "merkle/hash.h"

namespace starling::replica {

class KeyFilter {
 public:
  void add(core::BytesView key) { bits_.set(bit_of(key)); }
  void add(const KeyFilter& other) { bits_ |= other.bits_; }
  bool may_have(core::BytesView key) const { return bits_.test(bit_of(key)); }
  bool is_empty() const { return bits_.none(); }

 private:
  std::size_t bit_of(core::BytesView key) const { return merkle::value_hash(key) % bits_.size(); }

  std::bitset<512> bits_;
};

}
