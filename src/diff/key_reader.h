#pragma once
// Computes what clients would see for a key, using only its records. Normal reads rely on key
// metadata (replica/write/collection.h), which is not available for a peer's records or for a merge
// that has not happened yet. Memory use is independent of the number of elements.
//
//   set_base() ──▶ combine() ──▶ for each element: add() its records, end_element() ──▶ content()

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <utility>

#include "core/conflict_rules.h"
#include "crdt/element.h"
#include "diff/messages.h"

namespace starling::diff {

// A key or element, with hashes of the data that does not fit in `state`.
struct Content {
  State state{};
  std::uint64_t values_hash = 0;
  std::uint64_t ttls_hash = 0;  // Of the fields of a key.

  bool has_values_of(const Content& other) const {
    return state.type == other.state.type && values_hash == other.values_hash;
  }
  bool reads_as(const Content& other) const {
    return has_values_of(other) && state.expiry_ms == other.state.expiry_ms &&
           ttls_hash == other.ttls_hash;
  }
};

class KeyReader {
 public:
  KeyReader(std::uint64_t now_ms, core::Hlc horizon) : now_ms_{now_ms}, horizon_{horizon} {}
  // The open element refers to bytes of this object.
  KeyReader(const KeyReader&) = delete;

  void set_base(const Excerpt& base);
  // Computes the string value by applying `rule` to the base record and its siblings.
  void combine(const core::ConflictRules& rules, const core::ConflictRule& rule,
               const std::vector<Excerpt>& writes);
  // Adds an element, share or TTL record, in key order. Returns false if the record is permanently
  // dead, in which case every node removes it on its own.
  bool add(const Excerpt& excerpt);
  // Finishes the current element. `element` is its ElementKey::element.
  Content end_element(core::BytesView element, core::Kind kind);
  Content content() const;

 private:
  void add_ttl(const core::Stamp& generation, const crdt::End& end);
  crdt::End end_of(const core::Stamp& generation) const;
  bool admit(const crdt::Part& part);
  Content string_content() const;

  std::uint64_t now_ms_;
  core::Hlc horizon_;
  core::RecordHead base_{.tombstone = true};
  std::optional<Excerpt> string_;  // If it is live.
  core::Stamp changed_;
  std::map<core::Stamp, crdt::End> ends_;  // By generation.
  core::Stamp ended_up_to_;                // Summarises entries that do not fit in `ends_`.
  // The latest expiry among all visible generations, and among those that are not strings.
  std::optional<std::uint64_t> any_end_ms_;
  std::optional<std::uint64_t> collection_end_ms_;
  std::array<Content, std::to_underlying(crdt::Type::stream) + 1> types_{};
  crdt::Type winning_type_ = crdt::Type::none;
  std::optional<crdt::Decimal> gain_;
  crdt::Reading reading_;  // The open element.
  core::Bytes own_value_;  // Of its own record.
  std::uint32_t own_bytes_ = 0;
};

}
