#pragma once
// Key metadata: a local summary of the elements of one key. The entry exists as long as the key has
// an element or a share other than a tombstone, dead ones included. It changes in the same batch as
// the element, the share or the base record.

#include <array>
#include <cstdint>
#include <optional>

#include "core/context.h"
#include "types/element.h"
#include "types/floors.h"

namespace starling::types {

struct KeyMetadata {
  struct OfType {
    std::uint64_t count = 0;  // Fields whose own TTL is over count until they are reaped.
    core::Stamp newest{};     // No counted element was written or incremented later.
  };

  // ---- what is counted
  std::array<OfType, 4> types{};  // The shares of a counter count as elements of `string`.
  Decimal gain{};                 // The total gain of the counter's shares.
  Floors counted_above{};
  core::Stamp newest_element{};  // Upper bounds for the stamps of counted elements and shares.
  core::Hlc newest_share{};
  std::uint64_t expiring = 0;        // Counted fields with a TTL of their own.
  std::uint64_t last_expiry_ms = 0;  // An upper bound for the expiries of those fields.
  core::Context writers{};           // The newest element of each of the last writers.
  core::Hlc removed_at{};            // When an element was removed last.
  std::uint64_t generation = 0;      // Names the indexes. Raising it empties them at once.
  std::uint64_t changes = 0;         // For WATCH.

  // ---- what may be stored
  bool has_elements = false;
  bool has_shares = false;
  bool has_element_shares = false;  // Shares of fields or scores.
  bool has_uncounted = false;       // Records at or below `counted_above`.
  bool has_index = false;           // Index entries of this generation.

  // ---- the base record
  bool has_string = false;  // Expired or not.
  std::uint64_t base_expiry_ms = 0;
  core::Hlc base_made{};

  // ---- what a sweep has to do
  // A SET or DEL of this node has yet to amend the shares that began up to here; zero: none.
  core::Hlc clears_up_to{};
  bool needs_recount = false;  // Count again before the next use.
  bool is_counting = false;    // Only elements below `counted_to` are counted so far.
  core::Bytes counted_to{};
  Floors dead{};                    // See final_floors().
  bool is_removing = false;         // Dead elements may still be stored.
  bool has_old_indexes = false;     // Index entries of earlier generations may remain.
  Type journaled_for = Type::none;  // The elements that this type hides are in the journal.

  OfType& of(Type type) { return types[static_cast<std::size_t>(type) - 1]; }
  const OfType& of(Type type) const { return types[static_cast<std::size_t>(type) - 1]; }
  bool is_empty() const;
  // Two hosts have created the key with different types.
  bool has_two_types() const;
  // The type that was written last. `has_fields`: not all fields have expired.
  Type newest_type(bool has_fields = true) const;
  // The key counts for DBSIZE, and its base record does not.
  bool is_key() const { return !has_string && !is_empty(); }
  bool is_clearing() const { return clears_up_to != core::Hlc{}; }
  // Calls on the key must wait for a sweep.
  bool blocks_calls() const { return is_clearing() || is_counting; }
  bool needs_sweep() const;
  // A sweep may find something to do now, even if no change has asked for one.
  bool may_need_sweep(core::Hlc horizon) const;
  // The type for SCAN, which has no base record at hand. None: the base record alone decides.
  Type type_at(std::uint64_t now_ms) const;
  // The TTL of the base record as it was last seen, as the head of a base record without a floor.
  core::RecordHead remembered_base() const;

  // Updates the entry for the key's base record, if it has one. May begin a new count or a removal.
  void follow(const std::optional<core::RecordHead>& base, std::uint64_t now_ms, core::Hlc horizon);
  // The floors that apply to reads of the key.
  Floors floors_under(const std::optional<core::RecordHead>& base, std::uint64_t now_ms) const;
  // Nothing above these floors is stored.
  void count_nothing(const Floors& floors);
  void begin_count(const Floors& floors);

  core::Bytes encode() const;
  // Anything that encode() cannot have made, such as no bytes at all, gives an entry that knows
  // nothing: the key is counted again.
  static KeyMetadata decode(core::BytesView bytes);
  // is_key() of an encoded entry.
  static bool is_key(core::BytesView bytes) { return !bytes.empty() && (bytes[0] & 1) != 0; }

 private:
  bool base_has_ended() const;
  void follow_final(const Floors& final);
  bool is_affected(const Floors& before, const Floors& after) const;
};

}
