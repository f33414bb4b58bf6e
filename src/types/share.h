#pragma once
// A resettable PN-counter (a CRDT). A share is the amount that one node has added to a number, and
// the part of it that a replacement has reset. After Younes et al., "Compact Resettable Counters
// through Causal Stability", 2017; the horizon provides the stability.
//
// The stamp of the record is that of the first increment. Every later change amends it.

#include <cstdint>
#include <optional>

#include "core/function_ref.h"
#include "core/key.h"
#include "core/record.h"
#include "types/decimal.h"

namespace starling::types {

struct Share {
  // Each part has a reading, and the later one wins. For a score, the sums hold the
  // bits of a double.
  Decimal sum{};  // All increments so far. Only the node that owns the share changes it.
  core::Hlc added_at{};
  Decimal taken{};  // The sum as a replacement has seen it, and its `added_at`.
  core::Hlc taken_at{};
  // Earlier values of `sum` and `added_at`, which change with these. All members had got `heard`.
  // So a node that is forgotten later knows which increments to rescue. `sent` is the next one.
  struct Earlier {
    Decimal sum{};
    core::Hlc added_at{};
    friend bool operator==(const Earlier&, const Earlier&) = default;
  };
  Earlier heard{};
  Earlier sent{};

  bool has_gain() const { return added_at > taken_at; }
  Decimal gain() const { return sum - taken; }
  double gain_of_score() const;
  void add_to_score(double amount);
  void take_all() {
    taken = sum;
    taken_at = added_at;
  }
  // Leaves only the gain that came after this state.
  void take_up_to(const Earlier& earlier);
  // Call it before an increment. `is_heard`: all members have got the version of that reading.
  void note_heard(core::FunctionRef<bool(core::Hlc)> is_heard);
  // The expiry of the record. A share without gain has expired, so it is purged.
  static constexpr std::uint64_t taken_expiry_ms = 1;
  std::uint64_t record_expiry_ms(const core::Generation& generation) const {
    return has_gain() ? generation.deadline_ms : taken_expiry_ms;
  }

  core::Bytes encode() const;
  // None for bytes that encode() cannot have made.
  static std::optional<Share> decode(core::BytesView payload);

  friend bool operator==(const Share&, const Share&) = default;
};

// The record has an expiry that depends on the wall clock. That of a share without gain does not.
inline bool has_ttl(core::Space space, const core::RecordHead& head) {
  return head.expiry_ms > (space == core::elements ? Share::taken_expiry_ms : 0);
}

// Merges two versions of one share. Commutative, associative, idempotent.
Share join(Share a, const Share& b);

}
