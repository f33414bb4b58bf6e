#pragma once
// SHA-256 for millions of short inputs, and the binary hash tree of RFC 9162.

#include <array>
#include <cstdint>
#include <memory>
#include <vector>

#include "core/bytes.h"

namespace starling::identity {

using Digest = std::array<char, 32>;

inline core::BytesView bytes_of(const Digest& digest) { return {digest.data(), digest.size()}; }

// Reuses its OpenSSL contexts, because setup costs more than hashing a short input. Not
// thread-safe.
class Hasher {
 public:
  explicit Hasher(core::BytesView hmac_key);
  ~Hasher();

  Digest sha256(core::BytesView bytes);
  Digest hmac(core::BytesView bytes);

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

// Takes leaf hashes in order, and stores one hash per set bit of the leaf count.
class HashTree {
 public:
  // `hasher` outlives this.
  explicit HashTree(Hasher& hasher) : hasher_{&hasher} {}

  void add(Digest leaf);
  std::uint64_t size() const { return size_; }
  Digest root() const;
  // The roots of the complete subtrees that cover all leaves, from the left.
  const std::vector<Digest>& subtrees() const { return subtrees_; }

 private:
  Digest parent_of(const Digest& left, const Digest& right) const;

  Hasher* hasher_;
  std::vector<Digest> subtrees_;
  std::uint64_t size_ = 0;
};

}
