#pragma once
// Classifies how one key differs. A single pass evaluates the key three ways: from A's records,
// from B's, and from their merge. The first two determine the kind of difference, and the third
// determines the winner.

#include <array>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "diff/key_reader.h"
#include "stability/repair_terms.h"

namespace starling::diff {

struct JudgeOptions {
  std::uint64_t now_ms;
  core::Hlc horizon;  // The later of the two nodes' horizons.
  core::Hlc purged;   // Either node may have purged what was dead by then.
  core::Hlc began;    // All records were read at or after this time.
  stability::RepairTerms terms;
  bool has_values;
};

class KeyJudge {
 public:
  KeyJudge(core::Bytes key, const JudgeOptions& options);

  const core::Bytes& key() const { return entry_.key; }
  // Call for each of the key's records, in key order. Pass null for a side that is missing the
  // record, and the same pointer twice if both sides hold it.
  void add(const Excerpt* a, const Excerpt* b);
  // Returns nullopt if the nodes differ only in records that each will remove on its own.
  std::optional<Entry> finish(const core::ConflictRules& rules);

 private:
  // The indexes of the three readings.
  static constexpr std::size_t of_a = 0;
  static constexpr std::size_t of_b = 1;
  static constexpr std::size_t of_merge = 2;

  struct ElementDifferences {
    std::uint64_t count = 0;
    std::vector<ElementEntry> first{};
  };

  // Returns `element`, or its copy in `lifted` with a stamp above the side's late replacement.
  const Excerpt* lift(std::size_t side, const Excerpt* element, Excerpt& lifted) const;
  // A result that differs from both inputs is stored in `joined`. Returns null if the record will
  // be set aside.
  const Excerpt* merge(const Excerpt* a, const Excerpt* b, Excerpt& joined) const;
  // Returns whether the record is there, and stays until it is replaced or purged.
  bool read(std::size_t side, const Excerpt* excerpt);
  void end_element();
  void combine_writes(const core::ConflictRules& rules);
  Kind kind_of(const Content& a, const Content& b, const Content& merged) const;
  Winner winner_of(const Content& a, const Content& b, const Content& merged) const;
  State shown(State state) const;

  JudgeOptions options_;
  Entry entry_;
  std::array<KeyReader, 3> readers_;
  std::array<std::vector<Excerpt>, 3> writes_;  // The base record, and its siblings.
  std::array<bool, 2> gives_{};                 // The side has a record that the other will take,
  std::array<bool, 2> deletes_{};               // and one of these ends something.
  std::array<core::Stamp, 2> late_floors_{};    // Of replacements during the comparison.
  core::Bytes element_;                         // The key of the open element; empty: none.
  std::array<ElementDifferences, std::to_underlying(crdt::Type::stream) + 1> elements_;  // By type.
};

}
