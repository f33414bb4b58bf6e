#pragma once
// A batch of keys as clients see them on one side of a diff, and the comparison of two batches.
// Keys can be of any size, because long values are reduced to a prefix and a checksum, and elements
// go through a Sorter.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "tools/starling/copy/spool.h"
#include "tools/starling/format/elements.h"
#include "tools/starling/format/key_difference.h"

namespace starling::cli {

struct KeyBatch {
  explicit KeyBatch(std::size_t size) : keys(size), is_torn(size) {}

  // TTLs are absolute. These two skip what has expired by `expired_up_to_ms`.
  void put_string(std::size_t index, std::string value, std::optional<std::uint64_t> ttl);
  void add_part(std::size_t index, KeyPart part);

  std::uint64_t expired_up_to_ms = 0;
  std::vector<KeyState> keys;
  std::vector<bool> is_torn;  // The key was deleted or got another type while it was read.
  Sorter elements{1 << 20};
  std::uint64_t next_item = 0;  // The index within the list whose parts are being added.
};

struct KeyVerdict {
  std::optional<KeyDifference> difference{};  // Without database and key.
  // The key or a field is missing on one side and about to expire on the other.
  bool is_expiring = false;
  bool is_torn = false;           // Nothing is known.
  std::uint64_t fingerprint = 0;  // Hash of the difference, excluding expiry times.
};

struct ComparisonTerms {
  std::uint64_t now_ms = 0;
  std::uint64_t ttl_tolerance_ms = 0;
  bool has_values = false;
};

// One verdict for each key. Consumes both batches, which have the same keys.
Outcome<std::vector<KeyVerdict>> compare_batches(KeyBatch& a, KeyBatch& b,
                                                 const ComparisonTerms& terms);

}
