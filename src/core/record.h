#pragma once
// A record is a last-writer-wins register: a value or a tombstone, and the stamp of the write that
// made it. The head is everything but the value bytes. Merges, digests and listings use the head
// alone; its value hash stands for the value.
//
// A command that changes only the TTL (EXPIRE, PERSIST, GETEX) amends this version: the
// record keeps its stamp and gets a second one, `amended`. So it never takes back a write or delete
// that its node had not seen.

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

// The origin of an amendment that every node computes alike: stability/ttl_limit.h. Ids of nodes
// are 64 random bits.
inline constexpr NodeId origin_of_expiry{0x51A1};
constexpr bool is_reserved(NodeId origin) { return origin == origin_of_expiry; }

struct RecordHead {
  Stamp stamp{};                 // Identifies the write or delete.
  std::uint64_t value_hash = 0;  // XXH3-64 of the value; 0 for a tombstone.
  bool tombstone = false;
  std::uint64_t expiry_ms = 0;  // Milliseconds since 1970; 0: never.
  Stamp amended{};              // The last amendment, later than `stamp`; zero if there is none.

  // Merge order without the value bytes. Only `stamp` and `amended` matter, unless two different
  // records have the same stamps by mistake.
  friend constexpr auto operator<=>(const RecordHead& a, const RecordHead& b) {
    return std::tie(a.stamp, a.amended, a.value_hash, a.tombstone, a.expiry_ms) <=>
           std::tie(b.stamp, b.amended, b.value_hash, b.tombstone, b.expiry_ms);
  }
  friend constexpr bool operator==(const RecordHead&, const RecordHead&) = default;

  constexpr bool is_amended() const { return bool{amended.origin}; }
  // The stamp of the newest change, be it the write or an amendment. It decides the cut.
  constexpr const Stamp& made() const { return is_amended() ? amended : stamp; }

  // An expired record reads as absent. TTLs follow the wall clock.
  constexpr bool is_expired(std::uint64_t at_ms) const {
    return expiry_ms != 0 && expiry_ms <= at_ms;
  }
  constexpr bool is_live(std::uint64_t at_ms) const { return !tombstone && !is_expired(at_ms); }
};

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
constexpr std::optional<Hlc> purgeable_from(const RecordHead& head) {
  if (!head.tombstone && head.expiry_ms == 0) return std::nullopt;
  // An expiry beyond the largest HLC time is never reached.
  return std::max(head.made().hlc, Hlc::from_ms(std::min(head.expiry_ms, Hlc::ms_max)));
}

// The order of the records of one key: head, then value bytes. Of two equal records, the one with a
// value wins over the bare one. (The rest makes the order total.)
bool wins_over(const Record& challenger, const Record& holder);
// The join: the larger record. Commutative, associative, idempotent, total.
const Record& merge(const Record& a, const Record& b);

// The stored form: format version, flags, stamp, value hash, then expiry, amendment and context if
// there are any, then the value. Little-endian. Before the value lie at most
// `record_header_bytes_max` bytes and those of the context.
inline constexpr std::size_t record_header_bytes_max = 50;
std::size_t encoded_size(const Context& context);
Bytes encode_record(const Record& record);
std::size_t encoded_size(const Record& record);
// Writes encoded_size(record) bytes at `out`, and returns their end.
char* encode_record(const Record& record, char* out);
// Fails with `malformed` for bytes that encode_record cannot have made, with `format_unknown` for
// an unknown format version.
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
