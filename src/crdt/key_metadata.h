#pragma once
// Key metadata is a local summary of a key's elements. The entry exists as long as the key has any
// element, share or TTL record (live or dead) that is not a tombstone. It is updated in the same
// batch as those records and the base record.

#include <array>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "core/context.h"
#include "crdt/element.h"
#include "crdt/generations.h"
#include "crdt/stream.h"

namespace starling::crdt {

// A generation that has not ended, with its totals.
struct LiveGeneration {
  core::Generation generation{};
  End ttl{};
  std::uint64_t lasting = 0;        // Its elements and shares that no TTL of a field ends.
  std::uint64_t last_field_ms = 0;  // The last end among the others,
  bool is_last_field_gone = false;  // or only an upper bound for it.
  Decimal gain{};                   // Of its shares of a counter.

  // All its remaining fields may have expired; only a recount can tell.
  bool may_be_empty() const { return lasting == 0 && is_last_field_gone; }
  std::uint64_t end_ms() const { return earlier_end(ttl.ms, generation.deadline_ms); }
  bool has_ended(std::uint64_t now_ms, core::Hlc horizon) const {
    return is_over(end_ms(), now_ms) || ttl.is_final(horizon);
  }
  bool is_read(std::uint64_t now_ms) const { return lasting > 0 || now_ms < last_field_ms; }
  void add(const Part& part);
  void remove(const Part& part);
};

// Totals over the live elements and shares of a key. A recount rebuilds them from the records.
struct Counts {
  struct OfType {
    std::uint64_t count = 0;  // Fields whose own TTL is over count until they are reaped.
    core::Stamp newest{};     // No live element was written or incremented later.
  };

  std::array<OfType, 6> types{};  // The shares of a counter count as elements of `string`.
  std::vector<LiveGeneration> generations{};  // Mostly one.
  core::Stamp newest_element{};  // Upper bounds for the stamps of counted elements and shares.
  core::Hlc newest_share{};
  std::uint64_t expiring = 0;         // Counted fields with a TTL of their own.
  std::uint64_t first_expiry_ms = 0;  // No part of a counted field ends earlier; 0: none ends.
  std::uint64_t last_expiry_ms = 0;   // The last expiry among the `expiring` fields.
  std::uint64_t weight = 0;           // About what a walk over the counted elements costs.

  // Resets all totals, but keeps the memory of `generations`.
  void clear();
};

// The local index entries that a key may have in the store.
struct Indexes {
  std::uint64_t epoch = 0;          // Part of each entry's key. Raising it empties all indexes.
  std::uint64_t counted_epoch = 0;  // The epoch at which the last count began.
  bool has_entries = false;         // Entries of this epoch may be stored.
  bool has_names = false;           // Every live element has an entry in the name index.
  bool has_marks = false;           // See mark_key().
  bool has_obsolete = false;        // Unused entries may remain. A sweep removes them.

  void drop_names() { has_obsolete |= std::exchange(has_names, false); }
};

// The background work that a key needs. It is stored, so that a sweep resumes after a crash.
struct SweepState {
  //   exact ──request──▶ due ──next use of the key──▶ running ──last element──▶ exact
  //                                           request │   ▲ next use of the key
  //                                                   ▼   │
  //                                                restart_due
  enum class Counting : std::uint8_t { exact, due, running, restart_due };
  // The removal of records that are dead for good. `due` starts at the first record, even if an
  // earlier pass is unfinished.
  enum class Removal : std::uint8_t { none, due, running };

  // A SET or DEL of this node has yet to reset the shares that began up to here; zero: none.
  core::Hlc clears_up_to{};
  bool clears_marked = false;  // The same for single elements: see Mark::is_clearing.
  Counting counting = Counting::exact;
  core::Bytes counted_to{};  // During a count, only the elements below this key are counted.
  Removal removal = Removal::none;
  bool removes_passed = false;      // The horizon has passed some of the records to remove.
  bool may_release = false;         // Entries of a stream may have to wait no longer.
  Type journaled_for = Type::none;  // The elements that this type hides are in the journal,
  core::Hlc journaled_at{};         // since this reading.

  bool is_clearing() const { return clears_up_to != core::Hlc{} || clears_marked; }
  bool has_exact_counts() const { return counting == Counting::exact; }
  bool is_counting() const {
    return counting == Counting::running || counting == Counting::restart_due;
  }
  bool needs_recount() const {
    return counting == Counting::due || counting == Counting::restart_due;
  }
  bool is_removing() const { return removal != Removal::none; }
  // Calls on the key must wait for the sweep.
  bool blocks_calls() const { return is_clearing() || is_counting(); }

  void request_recount() { counting = is_counting() ? Counting::restart_due : Counting::due; }
  // The running count continues at the key `next`. Empty: it has counted the last element.
  void advance_count(core::Bytes next);
  void request_removal() { removal = Removal::due; }
  void finish_removal();
};

// The result of the last sweep that has replaced the ended elements of a key by stubs (stub.h).
struct Stubbed {
  std::uint64_t up_to_ms = 0;  // It has dealt with the ends up to here. 0: more has arrived since.
  std::uint64_t weight = 0;    // The part of KeyMetadata::dead_weight that no stub can drop,
  std::uint64_t bytes = 0;     // and the core::footprint() of these records.

  // Removals have left this much dead weight.
  void limit_to(std::uint64_t dead_weight);
  friend bool operator==(const Stubbed&, const Stubbed&) = default;
};

struct KeyMetadata {
  Counts counts{};
  Indexes indexes{};
  SweepState sweep{};
  StreamState stream{};
  core::Context writers{};    // The newest element of each of the last writers.
  std::uint64_t changes = 0;  // For WATCH.
  // The series of this node's share of the counter that was counted last; 0: there was none.
  std::uint64_t own_series = 0;

  // ---- what is stored, but not counted
  std::uint64_t dead_weight = 0;      // About what it adds to a walk.
  std::uint64_t hidden_since_ms = 0;  // Before this time, some of it would be read.
  core::Hlc removable_from{};         // A horizon from here on may let some of it go; zero: none.
  core::Hlc newest_generation{};      // The largest id with a TTL record, strings left out.
  core::Hlc untaken_from{};           // No share of a counter in an older generation has a gain.
  core::Stamp last_ended{};           // The generation that ended last,
  bool has_expired = false;           // and whether the whole key ended with it.
  Stubbed stubbed{};

  // ---- what may be stored
  bool has_elements = false;
  bool has_shares = false;
  bool has_element_shares = false;  // Shares of fields or scores, or TTL records of fields.
  bool has_ttl_records = false;
  bool has_groups = false;           // Groups of a stream, or their local state.
  bool has_positions_ahead = false;  // Items whose positions are later than their stamps.

  // ---- the base record
  core::Stamp floor{};      // Elements that are stamped up to here are dead.
  bool has_string = false;  // Expired or not.
  bool has_live_string = false;
  bool may_have_siblings = false;  // They can be live although the base record is not.

  auto& of(Type type) { return counts.types[static_cast<std::size_t>(type) - 1]; }
  const auto& of(Type type) const { return counts.types[static_cast<std::size_t>(type) - 1]; }
  // Null: it has ended, or nothing of it is counted.
  LiveGeneration* find(const core::Generation& generation);
  bool has(const core::Generation& generation) const;
  Floors floors() const { return {floor, sweep.clears_up_to}; }
  std::uint64_t elements() const;
  bool is_empty() const { return elements() == 0 && of(Type::string).count == 0; }
  // Two hosts have created the key with different types.
  bool has_two_types() const;
  // The same, or its elements may hide a sibling.
  bool may_hide_writes() const { return has_two_types() || (may_have_siblings && elements() > 0); }
  // The type that hides all others. `has_fields`: not all fields have expired.
  Type winning_type(bool has_fields = true) const;
  // What the journal names as the winner over a write of this type that a peer has withdrawn: the
  // type that hides it, or else the withdrawal. None if it is hidden and already journaled.
  std::optional<core::Stamp> winner_to_journal(Type type, const core::Stamp& withdrawal,
                                               std::uint64_t now_ms) const;
  // The key counts for DBSIZE, and its base record does not.
  bool is_key() const { return !has_live_string && !is_empty(); }
  // When the first counted generation ends, or the last field with a TTL; 0: never.
  std::uint64_t next_end_ms() const;
  bool needs_sweep() const;
  // A sweep may find something to do now, even if no change has asked for one.
  bool may_need_sweep(core::Hlc horizon) const;
  // A sweep may find elements that had ended by this time, and are not stubs yet. 0: none may.
  bool needs_stubs(std::uint64_t ended_by_ms) const;
  // A walk over the elements would mostly meet dead ones.
  bool is_cluttered() const;
  // The type for SCAN, which has no base record at hand. None: the base record alone decides.
  Type type_at(std::uint64_t now_ms) const;

  // Updates the entry for the key's base record, the time and the horizon. May begin a new count or
  // a removal.
  void follow(const std::optional<core::RecordHead>& base, std::uint64_t now_ms, core::Hlc horizon);
  // As follow(), but begins no count. A call must be able to read the key after it has changed it.
  void follow_within_call(const std::optional<core::RecordHead>& base, std::uint64_t now_ms,
                          core::Hlc horizon);
  // Notes that a record is stored which has ended at `end_ms`.
  void note_hidden(std::uint64_t end_ms, std::uint64_t now_ms);
  void note_writer(const core::Stamp& written);
  void note_removable(core::Hlc from);
  // Drops generations that have no records, and the name index if it is no longer worthwhile.
  void tidy();
  // All that is counted so far is dead.
  void count_nothing();
  void begin_count();

  core::Bytes encode() const;
  // Malformed or empty input yields a blank entry that forces a recount of the key.
  static KeyMetadata decode(core::BytesView bytes);
  // The same, but decodes into a freshly reset entry and reuses the capacity of its lists.
  static void decode(core::BytesView bytes, KeyMetadata& entry);
  // Use when a key's records changed but this encoded entry did not. The result keeps only what a
  // recount cannot recover: the epoch that must not be reused, and a stream's ids.
  static KeyMetadata in_doubt(core::BytesView bytes);
  // is_key() of an encoded entry.
  static bool is_key(core::BytesView bytes) { return !bytes.empty() && (bytes[0] & 1) != 0; }
  // The records in ended generations, according to an encoded entry. If the generations ended at
  // different times, a horizon at `ended` removes about half of the records.
  struct Hidden {
    core::Cut ended{};
    std::uint64_t weight = 0;
    std::uint64_t head_bytes = 0;  // The part of `weight` that is known to remain as stubs.
  };
  static Hidden hidden_in(core::BytesView bytes);

  // For tests: aborts if the counts and flags contradict each other. Call it on entries that a node
  // writes. decode() does not guarantee these invariants for arbitrary bytes.
  void check_invariants() const;

 private:
  void follow_floor(const core::Stamp& stamp);
  void end_generations(std::uint64_t now_ms, core::Hlc horizon);
  bool is_in_doubt(std::uint64_t now_ms) const;
};

}
