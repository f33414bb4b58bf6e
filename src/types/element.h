#pragma once
// Keys and values of elements, and how an element and its shares combine into one value.
//
//   payload of a field            its value
//              member of a set    nothing
//              scored member      the score: a double, 8 bytes, little-endian
//              share              see share.h
//
// The value of the record is the payload. If the name is too long for the key, the value begins
// with its length (4 bytes) and the name.

#include <cstdint>
#include <optional>
#include <string_view>

#include "core/key.h"
#include "core/range.h"
#include "core/record.h"
#include "types/floors.h"
#include "types/share.h"

namespace starling::types {

enum class Type : std::uint8_t { none, string, hash, set, zset };

// As the command TYPE names it.
std::string_view name_of(Type type);
Type type_of(core::Kind kind);
// Requires a type other than `none`.
core::Kind kind_of(Type type);

// ---- single records -----------------------------------------------------------------------------
core::Bytes sub_key_of(core::BytesView name);
core::Bytes element_key(core::BytesView base, core::Kind kind, core::BytesView name);
// The record of an element, and its shares.
core::Range range_of_element(core::BytesView element);
core::Bytes element_value(core::BytesView name, core::BytesView payload);

core::Bytes encode_score(double score);
// Requires that is_well_formed() holds for the record.
double decode_score(core::BytesView payload);

// The parts of a value. They refer to its bytes, and are empty if the value was left out.
struct ElementValue {
  core::BytesView long_name;  // Empty: the sub-key is the name.
  core::BytesView payload;
};
ElementValue split_value(const core::ElementKey& key, core::BytesView value);
// The name of the field or member. Of a long name whose value was left out, only the first KiB.
core::Bytes name_of(const core::ElementKey& key, core::BytesView value);

// Whether a node can have written this record of an element or share. It must not be bare.
bool is_well_formed(const core::ElementKey& key, const core::Record& record);
// Merges two well-formed versions of a share that have the same stamp.
core::Record join_shares(const core::ElementKey& key, const core::Record& a, const core::Record& b);

// ---- an element with its shares -----------------------------------------------------------------
// A record other than a tombstone, or a derived entry. It refers to bytes of its owner.
struct Row {
  core::BytesView key;
  core::BytesView value;
  core::Stamp stamp;
  std::uint64_t expiry_ms = 0;
};

// Adds up the record of an element and its shares. It refers to the bytes of the rows.
struct Reading {
  // Some part is above the floors, even if its own TTL is over.
  bool is_counted = false;
  bool is_live = false;
  bool has_dead = false;        // Some part is at or below the floors.
  std::uint64_t expiry_ms = 0;  // When the last counted part ends; 0: never.
  core::Stamp newest{};         // The last write or increment of a counted part.
  core::Stamp written{};        // The stamp of the element's own record, if that is counted.
  core::Hlc newest_share{};     // When the youngest counted share began.
  core::BytesView long_name{};
  std::optional<core::BytesView> payload{};  // From the element's own record, if that is live.
  std::optional<Decimal> gain{};             // The sum of the live shares, if there are any.
  double score = 0;

  // Takes the rows of one element in key order, so that all nodes add scores in the same order.
  void add(const core::ElementKey& key, const Row& row, const Floors& floors, std::uint64_t now_ms);
};

// Returns the number in a string or field plus the gain of its shares. Returns none if the text is
// not a number; a read then returns the text unchanged.
std::optional<core::Bytes> sum_of(std::optional<core::BytesView> text, Decimal gain);

// ---- indexes ------------------------------------------------------------------------------------
// An entry of a score index or expiry index has this key: core::index_prefix, key of the base
// record, generation, kind, rank, sub-key. The rank of a field is its expiry. The value is empty,
// or a long name.
core::Bytes begin_of_index(core::BytesView base, std::uint64_t generation, core::Kind kind);
// `begin`: from begin_of_index().
core::Bytes index_key(core::BytesView begin, std::uint64_t rank, core::BytesView sub_key = {});
struct IndexEntry {
  std::uint64_t rank;
  core::BytesView name;
};
IndexEntry split_index_entry(core::BytesView begin, const Row& row);
// Ranks sort like their scores. No score has the rank 2^64 - 1.
std::uint64_t rank_of_score(double score);
double score_of_rank(std::uint64_t rank);

}
