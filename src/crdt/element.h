#pragma once
// Defines how elements are encoded, and how an element and its shares combine into one value.
//
//   payload of a field            its value
//              member of a set    nothing
//              scored member      the score: a double, 8 bytes, little-endian
//              item of a list     its value
//              part of a stream   see stream.h
//              share              see share.h
//
// An element's value starts with its generation (a share has that in its key instead). If the name
// is too long for the key, its length (4 bytes) and the name come next. The payload comes last.

#include <cstdint>
#include <optional>
#include <string_view>

#include "core/function_ref.h"
#include "core/key.h"
#include "core/range.h"
#include "core/record.h"
#include "crdt/generations.h"
#include "crdt/share.h"

namespace starling::crdt {

// If a key has live data of several types, clients see the last in this order: README.md, "Two
// types".
enum class Type : std::uint8_t { none, string, hash, set, zset, list, stream };

// The name that the TYPE command returns.
std::string_view name_of(Type type);
Type type_of(core::Kind kind);
// Requires a type other than `none`.
core::Kind kind_of(Type type);

// ---- single records -----------------------------------------------------------------------------
core::Bytes sub_key_of(core::BytesView name);
core::Bytes element_key(core::BytesView base, core::Kind kind, core::BytesView name);
// The record of an element, and its shares.
core::Range range_of_element(core::BytesView element);
core::Bytes element_value(const core::Generation& generation, core::BytesView name,
                          core::BytesView payload);
core::Bytes share_value(core::BytesView name, core::Bytes payload);

core::Bytes encode_score(double score);
// Requires that is_well_formed() holds for the record.
double decode_score(core::BytesView payload);
// The shortest text that parses to this score. Anchors hash it, so it must not change.
core::Bytes score_text(double score);

// A stub (stub.h) has a mark among the flags of its generation, and a checksum for a payload.
inline constexpr std::size_t stub_mark_offset = core::generation_bytes_min - 1;
inline constexpr char stub_mark = 0x40;
inline constexpr std::size_t stub_checksum_bytes = 4;
// `value` is not that of a share.
constexpr bool has_stub_mark(core::BytesView value) {
  return value.size() >= core::generation_bytes_min + stub_checksum_bytes &&
         (value[stub_mark_offset] & stub_mark) != 0;
}

// The parts of a value. They refer to its bytes, and are empty if the value was left out.
struct ElementValue {
  core::BytesView long_name;    // Empty: the sub-key is the name.
  core::BytesView payload;      // Empty in a stub.
  core::Generation generation;  // Of the key.
};
ElementValue split_value(const core::ElementKey& key, core::BytesView value);
// Returns the field or member name. If the value was omitted, a long name is truncated to 1 KiB.
core::Bytes name_of(const core::ElementKey& key, core::BytesView value);
// Whether the record is a string or a field that INCR or HINCRBY could add to.
bool holds_number(core::BytesView key, const core::Record& record);

// Whether a record of this kind can exist at this encoded key.
bool is_possible_at(core::BytesView key, const core::RecordHead& head);
// Whether this is a valid element, share or TTL record. The record must not be bare.
// False for a stub, because that has no payload to use.
bool is_well_formed(const core::ElementKey& key, const core::Record& record);
// Whether the generation and the name in the value of this element or stub are valid.
bool has_valid_prefix(const core::ElementKey& key, const core::Record& record);
// None if the record's value is malformed or was left out.
std::optional<Share> share_in(const core::ElementKey& key, const core::Record& record);
// Replaces the share in a record, and updates the kind, expiry and value hash. The stamps stay.
void set_share(const core::ElementKey& key, core::Record& record, const Share& share);

struct JoinedShares {
  core::Record record;
  bool has_new_increments = false;  // `theirs` has increments that `ours` lacks.
  bool has_diverged = false;        // See have_diverged().
  // The increments of `ours` that `theirs` withdraws after a type conflict, as a share.
  std::optional<core::Record> withdrawn{};
  // If `theirs` takes only a part of the gain of `ours`: stamp_of_gain() before that.
  std::optional<core::Stamp> divided{};
};
// Identifies the gain of a share in the conflict journal. It moves with each take, because a share
// can lose increments more than once, and an entry replaces one with the same stamp.
core::Stamp stamp_of_gain(const core::RecordHead& head, const Share& share);
// Merges two versions of a share that have the same stamp.
JoinedShares join_shares(const core::ElementKey& key, const core::Record& ours,
                         const core::Record& theirs);

// ---- an element with its shares -----------------------------------------------------------------
// A record other than a tombstone, or a derived entry. It refers to bytes of its owner.
struct Row {
  core::BytesView key;
  core::BytesView value;
  core::Stamp stamp;
  std::uint64_t expiry_ms = 0;
  bool is_reset = false;
  bool is_retired = false;

  static Row of(core::BytesView key, core::BytesView value, const core::RecordHead& head) {
    return {key, value, head.stamp, head.expiry_ms, head.is_reset(), head.is_retired()};
  }
};

// The cost of scanning a row, in bytes, excluding its value.
inline constexpr std::uint64_t row_weight = 256;
// A call may walk over dead rows of this weight, however few live ones there are.
inline constexpr std::uint64_t dead_weight_free = 256 * row_weight;

// What a SET or DEL has ended.
struct Floors {
  core::Stamp elements{};  // Elements that are stamped at or below it are dead.
  core::Hlc shares{};      // So are shares that began at or below it, until they are amended.

  bool ends(bool is_share, const core::Stamp& stamp) const {
    return is_share ? stamp.hlc <= shares : stamp <= elements;
  }
};

// The record of an element, or a share with a gain, above the floors.
struct Part {
  core::Generation generation{};   // Of the key.
  core::Stamp field_generation{};  // These two only for a field.
  std::uint64_t end_ms = 0;
  bool is_share = false;
  Decimal gain{};  // Only for a counter.
};
// The field's own TTL in the expiry of its record; 0: it has none.
constexpr std::uint64_t own_expiry(std::uint64_t expiry_ms, const core::Generation& generation) {
  return expiry_ms == generation.deadline_ms ? 0 : expiry_ms;
}

// Adds up the record of an element and its shares. It refers to the bytes of the rows.
struct Reading {
  // Called once per part. Returns false if the part's key generation has ended.
  using Admit = core::FunctionRef<bool(const Part&)>;

  bool is_counted = false;  // Some part was admitted, even if the TTL of its field is over.
  bool is_live = false;
  std::uint64_t expiry_ms = 0;  // When the last counted part ends; 0: never.
  core::Stamp newest{};         // The last write or increment of a live part.
  core::Stamp written{};        // The stamp of the element's own record, if that is counted.
  core::Hlc newest_share{};     // When the youngest counted share began.
  core::BytesView long_name{};
  std::optional<core::BytesView> payload{};  // From the element's own record, if that is live.
  std::optional<Decimal> gain{};             // The sum of the live shares, if there are any.
  double score = 0;
  std::uint64_t weight = row_weight;  // Of the element, if it is counted.
  std::uint64_t dead_weight = 0;      // Of the rows that add nothing to it.
  core::Hlc newest_generation{};  // The largest id with a TTL record, strings and values left out.
  core::Hlc mark{};               // No share that sorts before this generation is live.
  std::uint32_t rows_to_mark = 0;
  // The element's own record is a stub that only the end of this generation justifies.
  std::optional<core::Generation> stub_of{};

  // Takes the rows of one element in key order, so that all nodes add scores in the same order.
  void add(const core::ElementKey& key, const Row& row, const Floors& floors, std::uint64_t now_ms,
           Admit admit);

 private:
  struct FieldTtl {
    core::Stamp generation{};
    std::uint64_t end_ms = 0;
  };

  // False: the row adds nothing.
  bool add_part(const core::ElementKey& key, const Row& row, std::uint64_t now_ms, Admit admit);

  FieldTtl of_value_{};
  FieldTtl of_record_{};  // The last TTL record.
  bool has_live_share_ = false;
};

// Returns the number in a string or field plus the gain of its shares. Returns none if the text is
// not a number; a read then returns the text unchanged.
std::optional<core::Bytes> sum_of(std::optional<core::BytesView> text, Decimal gain);

// ---- indexes ------------------------------------------------------------------------------------
// An entry of a score index or expiry index has this key: core::index_prefix, key of the base
// record, epoch, kind, rank, sub-key. The rank of a field is its expiry. The value is empty,
// or a long name.
core::Bytes begin_of_index(core::BytesView base, std::uint64_t epoch, core::Kind kind);
// `begin`: from begin_of_index().
core::Bytes index_key(core::BytesView begin, std::uint64_t rank, core::BytesView sub_key = {});
struct IndexEntry {
  std::uint64_t rank;
  core::BytesView name;
};
IndexEntry split_index_entry(core::BytesView begin, const Row& row);
// The name index lists the live elements of a key that has many dead ones. `element` is the key of
// an element, or a beginning of it that includes the base record.
core::Bytes name_index_key(core::BytesView base, std::uint64_t epoch, core::BytesView element);
// The local entry of an element that has many dead shares.
struct Mark {
  std::uint64_t epoch = 0;   // The next two members are valid while this is Indexes::counted_epoch.
  core::Hlc live_from{};     // See Reading::mark.
  core::Hlc untaken_from{};  // No share that sorts before this generation has a gain.
  bool is_clearing = false;  // A sweep has yet to reset the shares between these two.

  core::Bytes encode() const;
  // Malformed bytes give an empty mark.
  static Mark decode(core::BytesView bytes);
  friend bool operator==(const Mark&, const Mark&) = default;
};
core::Bytes mark_key(core::BytesView base, core::BytesView element);
// Ranks sort like their scores. No score has the rank 2^64 - 1.
std::uint64_t rank_of_score(double score);
double score_of_rank(std::uint64_t rank);

}
