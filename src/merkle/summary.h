#pragma once
// The summary of a set of records. Summaries form a commutative group, so the summary of a range is
// the sum of those of its parts. During a descent, peers exchange fingerprints of summaries.
//
// The two halves of a digest are summed separately, each modulo 2^64. This makes a salted linear
// fingerprint of both halves additive, so a receiver can add up the children between two shared
// boundaries. Summaries that collide under one salt are very unlikely to collide under the next.

#include <compare>
#include <cstdint>

namespace starling::merkle {

struct Digest {
  std::uint64_t low = 0;
  std::uint64_t high = 0;

  friend auto operator<=>(const Digest&, const Digest&) = default;
};

struct Summary {
  std::uint64_t count = 0;
  Digest digest;

  Summary& operator+=(const Summary& other) {
    count += other.count;
    digest.low += other.digest.low;
    digest.high += other.digest.high;
    return *this;
  }
  Summary& operator-=(const Summary& other) {
    count -= other.count;
    digest.low -= other.digest.low;
    digest.high -= other.digest.high;
    return *this;
  }
  Summary& operator+=(const Digest& item) { return *this += Summary{1, item}; }
  Summary& operator-=(const Digest& item) { return *this -= Summary{1, item}; }
  friend Summary operator+(Summary a, const Summary& b) { return a += b; }
  friend Summary operator-(Summary a, const Summary& b) { return a -= b; }
  friend auto operator<=>(const Summary&, const Summary&) = default;
};

// Additive: fingerprint(a + b) == fingerprint(a) + fingerprint(b); the low 32 bits are additive
// too. `salt` is drawn for each session. Two different summaries collide with a probability of
// about 2^-64 over the salts.
using Fingerprint = std::uint64_t;
Fingerprint fingerprint(const Summary& summary, std::uint64_t salt);

}
