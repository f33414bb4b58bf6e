#pragma once
// TTL rules for collections and counters (README.md, "Generations"). Each write belongs to a
// generation (core/generation.h), which may have a TTL record. Expiry itself writes nothing.
//
//   running ──its end comes──▶ ended: hidden ──the horizon passes──▶ removed
//      ▲──────a later TTL arrives─────┘
//
// A TTL record has an empty value, and its expiry is the end of the generation. If the record is
// missing or is a tombstone, the generation has no TTL.

#include <cstdint>
#include <optional>

#include "core/generation.h"
#include "core/record.h"

namespace starling::crdt {

// These compare two expiry times, where 0 means never.
constexpr bool ends_later(std::uint64_t a_ms, std::uint64_t b_ms) { return a_ms - 1 > b_ms - 1; }
constexpr std::uint64_t later_end(std::uint64_t a_ms, std::uint64_t b_ms) {
  return ends_later(a_ms, b_ms) ? a_ms : b_ms;
}
constexpr std::uint64_t earlier_end(std::uint64_t a_ms, std::uint64_t b_ms) {
  return ends_later(a_ms, b_ms) ? b_ms : a_ms;
}
constexpr bool is_over(std::uint64_t end_ms, std::uint64_t now_ms) {
  return end_ms != 0 && end_ms <= now_ms;
}

// The TTL of a generation.
struct End {
  std::uint64_t ms = 0;  // 0: never.
  core::Hlc final_at{};  // A horizon from here on has passed the record with this TTL.

  // `head`: of a TTL record, a string or a field.
  static End of(const core::RecordHead& head);
  // No other TTL can arrive any more, so the generation is removed.
  bool is_final(core::Hlc horizon) const { return ms != 0 && final_at <= horizon; }
  bool has_come(std::uint64_t now_ms, core::Hlc horizon) const {
    return is_over(ms, now_ms) || is_final(horizon);
  }
  friend bool operator==(const End&, const End&) = default;
};

// A generation in which a write could go.
struct Candidate {
  core::Generation generation;
  std::uint64_t end_ms;
};
// Keeps the candidate that ends last. Ties go to the later deadline, then to the older generation.
void prefer(std::optional<Candidate>& chosen, const Candidate& other);

// The id for a key or field that is created at `now`. Hosts that do so within one second mostly
// get the same. `newest`: the largest id that has a TTL record here.
core::Stamp new_generation(core::Hlc now, core::Hlc horizon, core::Hlc newest);

// ---- TTL records. `now` is a new stamp. ---------------------------------------------------------
core::RecordHead ttl_record(std::uint64_t end_ms, const core::Stamp& now);
// Repeats the TTL of a string or field for its increments, which may outlast it. It merges as that
// TTL does: it has the stamp of the last change of `value`, and is amended now.
core::RecordHead ttl_record_of(const core::RecordHead& value, const core::Stamp& now);

// Once a string or field value is replaced, its TTL record matters only to increments that the
// replacement had not seen. The replacing node therefore retires it. A retired record keeps its TTL
// and its position in the merge order, but counts as dead and is purged like a tombstone.
//
// No node holds a retired record together with a share that has a gain in its generation: it stores
// this version instead, which lasts until its expiry. The horizon is settled, so every member has
// those shares before the purge. All nodes compute the same version, and need not be able to write.
core::RecordHead reinstated(core::RecordHead retired);

// For a record stamped below our horizon whose version we do not hold. Its rumour can still be
// accepted if it cannot resurrect data and was made after `complete`. In that case it is not a late
// copy of a purged record, and its writer knew about everything that we have purged.
bool is_fresh_amendment(const core::RecordHead& head, core::Hlc complete);

// The expiry of a write that has lost to another type. It ends when it began, which tells peers
// that its increments were lost, and have not merely expired.
inline std::uint64_t end_if_withdrawn(const core::Stamp& write) { return write.hlc.ms(); }
// Withdrawals raise no key event, because the write was hidden and its key still exists.
inline bool is_withdrawal(const core::RecordHead& head) {
  return head.expiry_ms == end_if_withdrawn(head.stamp) && head.expiry_ms < head.made().hlc.ms();
}

}
