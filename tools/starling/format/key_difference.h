#pragma once
// Describes a key that differs between two sides as an application would see it, and the totals of
// a comparison. A side is a member, a Redis server or a file. Does no I/O.

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/keys.h"

namespace starling::cli {

using api::DiffKind;
using api::DiffWinner;
inline constexpr auto diff_kind_names = spellings(DiffKind{});
inline constexpr auto winner_names = spellings(DiffWinner{});

// The pseudo-database for cluster documents, such as rules, which members also compare.
inline constexpr unsigned documents_database = 16;

// A row has this much of each value, and this many of the elements that differ.
inline constexpr std::size_t diff_value_bytes_max = 1024;
inline constexpr std::size_t diff_elements_max = 10;

// What clients read of a key, or of one element, on one side.
struct KeyState {
  std::string type = "none";           // The reply to TYPE. "none": the key or element is absent.
  std::uint64_t elements = 0;          // Of a hash, set or sorted set.
  std::uint64_t expiry_ms = 0;         // Since 1970; 0: never.
  std::uint64_t bytes = 0;             // The whole length of a string, field value or score.
  std::optional<std::string> value{};  // Its beginning; only with --values.
  std::string hlc{};                   // The last change and its writer; only members know them.
  std::string origin{};

  bool exists() const { return type != "none"; }
};

struct ElementDifference {
  std::string name;
  KeyState a{};
  KeyState b{};
};

struct KeyDifference {
  unsigned database = 0;
  std::string key{};
  DiffKind kind = DiffKind::value;
  KeyState a{};
  KeyState b{};
  DiffWinner winner = DiffWinner::none;
  std::optional<std::uint64_t> age_ms{};  // Since the last change that one side lacks.
  std::uint64_t elements_differ = 0;
  std::vector<ElementDifference> elements{};  // The first of these.
};

// The keys to compare.
struct KeyFilter {
  std::optional<unsigned> database{};   // None: all.
  std::vector<std::string> prefixes{};  // Empty: all keys.
  std::vector<std::string> excluded{};  // Prefixes, too.

  bool admits(unsigned key_database, std::string_view key) const;
  // Returns the key's group in the overview: the key up to the first of ":/.|" after the matching
  // prefix. Empty if there is no such character.
  std::string_view group_of(std::string_view key) const;
  // The options that give this filter, each after a space.
  std::string options() const;
};

// The keys that differ under one prefix. An empty prefix stands for all other keys.
struct DiffGroup {
  unsigned database = 0;
  std::string prefix{};
  std::array<std::uint64_t, diff_kind_names.size()> kinds{};  // By DiffKind.
  std::optional<std::uint64_t> oldest_ms{};

  void add(const DiffGroup& other);
  std::uint64_t keys() const;
  std::uint64_t invisible() const { return kinds.back(); }
};

// The two sides, as they are shown. Not escaped, and without a password.
struct SideNames {
  std::string a;
  std::string b;
};

// Returns one self-contained line of JSON.
std::string to_json(const KeyDifference& difference, const SideNames& names);
// Sign, key, kind, database, names of a and b, their types, winner, number of elements that differ,
// age in milliseconds. With `has_values` also the two values of a string.
std::vector<std::string> plain_row(const KeyDifference& difference, const SideNames& names,
                                   bool has_values);
// For people: one line for each key, and below it its elements, or with `has_values` both sides.
std::vector<std::string> lines_of(const std::vector<KeyDifference>& differences,
                                  const SideNames& names, bool has_values);
// Returns the full key or prefix, escaped, and preceded by its database unless that is 0.
std::string key_text(unsigned database, std::string_view key);

}
