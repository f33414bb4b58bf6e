#pragma once
// The query and result types of a comparison, in which node A compares itself with node B.

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/bytes.h"
#include "core/key.h"
#include "core/stamp.h"
#include "crdt/element.h"

namespace starling::diff {

struct Filter {
  core::Bytes prefix;  // Of users' keys.
  bool excludes = false;
  friend bool operator==(const Filter&, const Filter&) = default;
};

struct Query {
  static constexpr core::Space any_database = 255;

  core::Space database = any_database;
  // Without a database and without a prefix to include, the cluster's documents are compared, too.
  std::vector<Filter> filters{};
  std::uint64_t entries_max = UINT64_MAX;  // Further keys are only counted.
  bool has_values = false;
  friend bool operator==(const Query&, const Query&) = default;
};

// A difference is classified as the first kind that applies.
enum class Kind : std::uint8_t {
  only_a,
  only_b,
  deleted,  // The key is visible on one side, but was deleted or has expired on the other.
  type,
  value,
  ttl,
  invisible,  // The records differ, but clients read the same.
};
inline constexpr std::size_t kind_count = 7;

// The side whose version clients will see after repair, or `merged` if it is neither.
enum class Winner : std::uint8_t { a, b, merged };

// A key or element as clients see it on one node.
struct State {
  crdt::Type type = crdt::Type::none;
  std::uint64_t elements = 0;
  std::uint64_t expiry_ms = 0;  // Since 1970; 0: never.
  std::uint32_t bytes = 0;      // The length of a string, field value or score.
  core::Bytes value{};          // Its beginning, if the query asks for values.
  core::Stamp changed{};        // Of a key: the last change among its records; zero: it has none.

  bool exists() const { return type != crdt::Type::none; }
  friend bool operator==(const State&, const State&) = default;
};

struct ElementEntry {
  core::Bytes name;
  State a{};
  State b{};
  friend bool operator==(const ElementEntry&, const ElementEntry&) = default;
};

// One key that differs.
struct Entry {
  core::Bytes key;  // Encoded: that of its base record.
  Kind kind = Kind::value;
  Winner winner = Winner::merged;
  core::Hlc changed{};  // The latest change that one side is missing.
  State a{};
  State b{};
  std::uint64_t elements_differ = 0;
  std::vector<ElementEntry> elements{};  // The first of these.
  friend bool operator==(const Entry&, const Entry&) = default;
};

// Counts the differing keys under one prefix. An empty prefix collects all remaining keys.
struct Group {
  core::Space database = 0;
  core::Bytes prefix{};
  std::array<std::uint64_t, kind_count> kinds{};
  core::Hlc oldest{};  // The least Entry::changed.
  friend bool operator==(const Group&, const Group&) = default;
};

// Peers exchange only the text of a failure, so the cause of one that a peer reports is unknown.
enum class FailureCause : std::uint8_t { unknown, no_link, other };

struct Failure {
  std::string text;
  FailureCause cause = FailureCause::other;
};

struct Summary {
  std::string failure{};  // Why the comparison ended early; the rest is then partial.
  std::string a_name{};
  std::string b_name{};
  std::vector<Group> groups{};  // Together they count each key once.
  std::uint64_t in_flight = 0;  // Keys that differed until a write arrived.
  std::uint64_t bytes = 0;      // Between A and B, both ways; estimated.
  std::uint64_t questions = 0;
  bool is_a_frozen = false;
  bool is_b_frozen = false;
  FailureCause failure_cause = FailureCause::unknown;

  bool is_equal() const { return failure.empty() && groups.empty(); }
  friend bool operator==(const Summary&, const Summary&) = default;
};

// The next part of the result. It may have no entries.
struct Page {
  std::vector<Entry> entries{};
  std::uint64_t keys = 0;            // Differing keys so far, including invisible ones.
  std::uint64_t records = 0;         // Records compared individually so far.
  std::optional<Summary> summary{};  // In the last page.
  friend bool operator==(const Page&, const Page&) = default;
};

}
