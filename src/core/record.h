#pragma once
// A record is a last-writer-wins register: a value or tombstone, plus the stamp of the write that
// created it. The head is everything except the value bytes. Merges, digests and listings use only
// the head, in which a hash represents the value.
//
// A command that changes only the TTL (EXPIRE, PERSIST, GETEX) amends the current version: the
// record keeps its stamp and gains a second one, `amended`. Such a command can therefore never
// revert a write or delete that its node had not seen. Other changes can amend records too. The
// stamps only say when a change happened; `kind` says what it means.

#include <algorithm>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <tuple>

#include "core/bytes.h"
#include "core/context.h"
#include "core/result.h"
#include "core/stamp.h"

namespace starling::core {

// What the newest change of a record means. The numbers are stored, sent and hashed.
enum class ChangeKind : std::uint8_t {
  write = 0,       // A value or tombstone. In a TTL record: EXPIRE or PERSIST.
  ttl_change = 1,  // EXPIRE or PERSIST has amended a string or field.
  // Every node computes this amendment itself: a max_ttl has shortened the TTL of a string
  // (stability/ttl_limit.h), or a retired TTL record is reinstated (crdt/generations.h).
  ttl_limit = 2,
  ttl_copy = 3,  // A TTL record that repeats the TTL of a string or field for its increments.
  // A TTL record that was written because its key was created, or a placeholder (crdt/stub.h).
  creation = 4,
  increment = 5,  // A counter share that adds to its number (crdt/share.h).
  reset = 6,      // A counter share whose increments have all been replaced.
  // A tombstone that completes a new collection (stability/replacement.h), or a TTL record that is
  // retired because its string or field value was replaced (crdt/generations.h).
  replacement = 7,
};

struct RecordHead {
  Stamp stamp{};                 // Identifies the write or delete.
  std::uint64_t value_hash = 0;  // XXH3-64 of the value; 0 for a tombstone.
  bool tombstone = false;
  ChangeKind kind = ChangeKind::write;
  std::uint64_t expiry_ms = 0;  // Milliseconds since 1970; 0: never.
  Stamp amended{};              // The last amendment, later than `stamp`; zero if there is none.

  // Merge order without the value bytes. Only `stamp` and `amended` matter, unless two different
  // records have the same stamps by mistake.
  friend constexpr auto operator<=>(const RecordHead& a, const RecordHead& b) {
    return std::tie(a.stamp, a.amended, a.value_hash, a.tombstone, a.expiry_ms, a.kind) <=>
           std::tie(b.stamp, b.amended, b.value_hash, b.tombstone, b.expiry_ms, b.kind);
  }
  friend constexpr bool operator==(const RecordHead&, const RecordHead&) = default;

  constexpr bool is_amended() const { return amended.hlc != Hlc{}; }
  constexpr bool is_reset() const { return kind == ChangeKind::reset; }
  constexpr bool is_retired() const { return kind == ChangeKind::replacement && !tombstone; }
  // The stamp of the newest change, be it the write or an amendment. It decides the cut.
  // It has no origin if `kind` is ttl_limit, because every node computes that amendment itself.
  constexpr const Stamp& made() const { return is_amended() ? amended : stamp; }
  constexpr void amend(ChangeKind change, const Stamp& at) {
    kind = change;
    amended = at;
  }
  // Whether the other fields are possible for this kind. Decoded heads are always consistent.
  bool is_consistent() const;

  // An expired record reads as absent. TTLs follow the wall clock.
  // A reset share counts as expired at any time.
  constexpr bool is_expired(std::uint64_t at_ms) const {
    return is_reset() || (expiry_ms != 0 && expiry_ms <= at_ms);
  }
  constexpr bool is_dead_when_made() const { return tombstone || is_reset() || is_retired(); }
  constexpr bool is_live(std::uint64_t at_ms) const { return !tombstone && !is_expired(at_ms); }
};

// The kind uses padding. Caches and listings hold many heads.
static_assert(sizeof(RecordHead) == 56);

struct Record {
  RecordHead head;
  Bytes value{};
  // A message left the value out, because only the head was wanted, or because the record is an
  // amendment whose receiver probably holds the value. Stores contain no bare record.
  bool is_bare = false;
  // The writes that the writer of this record had seen. The stamp determines the context, so the
  // merge and the digests ignore it.
  Context context{};

  friend bool operator==(const Record&, const Record&) = default;
};

// The record may be purged once the horizon is at or above this reading: the later one of made()
// and the expiry. None for a value without expiry, which stays until it is overwritten.
// A retired TTL record does not wait for its expiry.
constexpr std::optional<Hlc> purgeable_from(const RecordHead& head) {
  if (head.is_retired()) return head.made().hlc;
  if (!head.tombstone && !head.is_reset() && head.expiry_ms == 0) return std::nullopt;
  // An expiry beyond the largest HLC time is never reached.
  return std::max(head.made().hlc, Hlc::from_ms(std::min(head.expiry_ms, Hlc::ms_max)));
}

// The order of the records of one key: head, then value bytes. Of two equal records, the one with a
// value wins over the bare one. (The rest makes the order total.)
bool wins_over(const Record& challenger, const Record& holder);
// The join: the larger record. Commutative, associative, idempotent, total.
const Record& merge(const Record& a, const Record& b);

// Fails with `malformed` if head, context and value contradict each other. Does not hash the value.
Result<void> check_record(const Record& record);

// The stored form: format version, flags and kind, stamp, value hash, then expiry, amendment and
// context if there are any, then the value. Little-endian. Before the value lie at most
// `record_header_bytes_max` bytes and those of the context.
inline constexpr std::size_t record_header_bytes_max = 50;
// About the space that a record takes in a store, before compression.
constexpr std::uint64_t footprint(BytesView key, std::size_t value_bytes) {
  return key.size() + record_header_bytes_max + value_bytes;
}
std::size_t encoded_size(const Context& context);
Bytes encode_record(const Record& record);
std::size_t encoded_size(const Record& record);
// Writes encoded_size(record) bytes at `out`, and returns their end.
char* encode_record(const Record& record, char* out);
// Fails with `malformed` if the encoding is invalid, or with `format_unknown` if the format version
// is not recognised.
Result<Record> decode_record(BytesView bytes);
// The part before the value. Decoding it reads no byte of the value.
struct RecordHeader {
  RecordHead head;
  bool is_bare = false;
  Context context{};
  std::size_t bytes = 0;  // Length of the header: the offset of the value.
};
Result<RecordHeader> decode_record_header(BytesView bytes);

}
