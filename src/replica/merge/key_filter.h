#pragma once
// A fixed-size set of keys, implemented as a single-hash Bloom filter. It can have false positives.

#include <array>
#include <cstddef>
#include <cstdint>

#include "core/bytes.h"
#include "merkle/hash.h"

namespace starling::replica {

class KeyFilter {
 public:
  void add(core::BytesView key) {
    const auto hash = merkle::value_hash(key);
    words_[word_of(hash)] |= bit_of(hash);
  }
  void add(const KeyFilter& other) {
    for (std::size_t at = 0; at < size; ++at) words_[at] |= other.words_[at];
  }
  bool may_have(core::BytesView key) const {
    const auto hash = merkle::value_hash(key);
    return (words_[word_of(hash)] & bit_of(hash)) != 0;
  }
  bool is_empty() const { return words_ == decltype(words_){}; }

 private:
  static constexpr std::size_t size = 8;
  static std::size_t word_of(std::uint64_t hash) { return hash / 64 % size; }
  static std::uint64_t bit_of(std::uint64_t hash) { return std::uint64_t{1} << (hash % 64); }

  std::array<std::uint64_t, size> words_{};
};

}
