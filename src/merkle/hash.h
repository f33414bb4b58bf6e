#pragma once
// The project's non-cryptographic hash functions. Only hash.cc includes xxHash. A digest is a keyed
// XXH3-128 of the logical record. It detects faults but not forgery: clients cannot choose stamps,
// but a hostile member could construct colliding sets.

#include <array>
#include <cstdint>

#include "core/bytes.h"
#include "core/ids.h"
#include "core/record.h"
#include "core/stamp.h"
#include "merkle/summary.h"

namespace starling::merkle {

inline constexpr std::uint16_t digest_version = 3;

// Not keyed. Computed when a write is accepted, and checked whenever the record leaves the node.
std::uint64_t value_hash(core::BytesView value);

// Derived from the cluster's secret. Equal on all members and unknown to clients, so clients cannot
// choose keys that crowd one leaf or make digests collide.
class DigestKey {
 public:
  static constexpr std::size_t bytes = 192;

  // `secret` must not be empty.
  explicit DigestKey(core::BytesView secret);
  // For satellites, which do not get the cluster's secret. `stored` has exactly `bytes` bytes.
  static DigestKey from_stored(core::BytesView stored);
  core::BytesView stored() const { return {secret_.data(), bytes}; }

  // The digest of one record. Covers the key and all fields of the head, but not how the record is
  // stored or sent.
  Digest item(core::BytesView key, const core::RecordHead& head) const;

  // Keyed hash of an encoded key. Its high bits decide boundaries (boundary.h). Its low 32 bits
  // identify keys and boundaries within a range on the wire. A sketch uses its remainder modulo
  // 2^61 - 1.
  std::uint64_t key_hash(core::BytesView key) const;

  // Identifies the cluster on the wire without revealing the secret.
  core::ClusterId cluster_id() const;

 private:
  DigestKey() = default;

  std::array<char, bytes> secret_;
};

// Short hash of all fields of a head except the timestamp of its stamp. Distinguishes two
// records with the same timestamp, such as a version and its amendment.
std::uint32_t rest_hash(const core::RecordHead& head);

}
