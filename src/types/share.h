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
  // Sets the kind and the expiry of the record that holds this share.
  void describe(core::RecordHead& head, const core::Generation& generation) const {
    head.kind = has_gain() ? core::ChangeKind::increment : core::ChangeKind::reset;
    head.expiry_ms = head.is_reset() ? 0 : generation.deadline_ms;
  }

  core::Bytes encode() const;
  // None for bytes that encode() cannot have made.
  static std::optional<Share> decode(core::BytesView payload);

  friend bool operator==(const Share&, const Share&) = default;
};

// Merges two versions of one share. Commutative, associative, idempotent.
Share join(Share a, const Share& b);

}
