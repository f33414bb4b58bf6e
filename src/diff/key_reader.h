#pragma once
// What clients read of one key, computed from its records alone. A node answers its clients from
// key metadata (replica/write/collection.h), which exists neither for the records of a peer nor for
// a merge that has not happened yet. Memory does not grow with the number of elements.
//
//   set_base() ──▶ combine() ──▶ for each element: add() its records, end_element() ──▶ content()

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <utility>

#include "core/conflict_rules.h"
#include "diff/messages.h"
#include "types/element.h"

namespace starling::diff {

// A key or an element, with hashes of what `state` has no room for.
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
  // The string is what `rule` makes of these writes: the base record and its siblings.
  void combine(const core::ConflictRules& rules, const core::ConflictRule& rule,
               const std::vector<Excerpt>& writes);
  // Takes elements, shares and TTL records in key order. Returns false if the record is dead for
  // good, so that each node removes it by itself.
  bool add(const Excerpt& excerpt);
  // Ends the element of the last records. `element` is its ElementKey::element.
  Content end_element(core::BytesView element, core::Kind kind);
  Content content() const;

 private:
  struct OfType {
    std::uint64_t count = 0;
    std::uint64_t values_hash = 0;
    std::uint64_t ttls_hash = 0;
  };

  void add_ttl(const core::Stamp& generation, const types::End& end);
  types::End end_of(const core::Stamp& generation) const;
  bool admit(const types::Part& part);
  Content string_content() const;

  std::uint64_t now_ms_;
  core::Hlc horizon_;
  core::RecordHead base_{.tombstone = true};
  std::optional<Excerpt> string_;  // If it is live.
  core::Stamp changed_;
  std::map<core::Stamp, types::End> ends_;  // By generation.
  core::Stamp ended_up_to_;                 // Stands for the entries that `ends_` has no room for.
  // The last end among the generations that are read: of all, and of those that are no string's.
  std::optional<std::uint64_t> any_end_ms_;
  std::optional<std::uint64_t> collection_end_ms_;
  std::array<OfType, std::to_underlying(types::Type::stream) + 1> types_{};
  types::Type winning_type_ = types::Type::none;
  std::optional<types::Decimal> gain_;
  types::Reading reading_;  // The open element.
  core::Bytes own_value_;   // Of its own record.
  std::uint32_t own_bytes_ = 0;
};

}
