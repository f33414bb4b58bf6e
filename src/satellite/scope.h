#pragma once
// What one satellite may read and write. The operator's scope may contain "{name}"; here that has
// been replaced by the satellite's name.

#include <array>
#include <bitset>
#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "core/bytes.h"
#include "core/key.h"
#include "core/range.h"
#include "core/result.h"
#include "core/stamp.h"
#include "satellite/limits.h"

namespace starling::satellite {

using Databases = std::bitset<core::databases>;

struct Scope {
  std::string name;
  // When an operator last changed the scope, or moved this satellite to it. A satellite never goes
  // back to an older version, so a member that lags cannot make it delete a prefix.
  core::Hlc version{};
  core::Space database = 0;         // Of all prefixes and streams.
  std::vector<core::Bytes> read{};  // Prefixes of user keys. Sorted, and none contains another.
  Databases local_databases{};      // They never leave the satellite.
  std::vector<core::Bytes> send{};  // The user keys of the streams that it adds to. Sorted.
  std::uint64_t keep_ms =
      limits::keep_ms_default;  // It keeps an entry this long after its delivery.
  std::uint64_t bytes_per_day = limits::bytes_per_day_default;  // Of all its uploads.
  std::vector<core::Bytes> write{};  // Prefixes of the user keys that it owns. As `read`.

  bool has_uploads() const { return !send.empty() || !write.empty(); }
  // The encoded prefixes of `write`, in the same order.
  std::vector<core::Bytes> write_prefixes() const;
  // Whether it owns this encoded key.
  bool writes(core::BytesView key) const;
  // The encoded keys of `send`, in the same order.
  std::vector<core::Bytes> streams() const;

  // The base records under each prefix of `read`, in the same order.
  std::vector<core::Range> ranges() const;
  // The index of the prefix that has this record, which may be an element or a sibling. Requires a
  // valid encoded key.
  std::optional<std::size_t> prefix_of(core::BytesView record) const;
  bool reads(core::BytesView record) const { return prefix_of(record).has_value(); }
  // Whether the range lies within the base records, the siblings or the elements of one prefix.
  bool reads(const core::Range& range) const;
  // Whether it reads any key of this database that has this prefix.
  bool reads_some(core::Space in_database, core::BytesView user_prefix) const;

  friend bool operator==(const Scope&, const Scope&) = default;
};

// Who a satellite is. Its upstream vouches for this.
struct Sender {
  std::string name{};
  bool is_name_reused = false;

  friend bool operator==(const Sender&, const Sender&) = default;
};

// Fails with `malformed` and a sentence for operators if the scope breaks a rule or a limit. All
// other functions require a scope that has passed this check.
core::Result<void> check(const Scope& scope);

// Whether this is a valid name for a scope or a satellite: 1 to 63 characters of [a-z0-9-].
bool is_name(core::BytesView name);

// The three ranges of the tree that hold the keys in `keys`: base records, siblings and elements.
std::array<core::Range, 3> record_ranges_of(const core::Range& keys);

}
