#pragma once
// Compares a peer's listing of a range with our own records, which arrive in chunks, and reports
// which side is ahead for each differing key. Items are matched by the low half of the key hash. On
// a collision, the records on both sides are treated as different, which may cause an extra
// transfer but never loses a record.

#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

#include "core/record.h"
#include "reconcile/common/messages.h"
#include "stability/repair_terms.h"

namespace starling::reconcile {

// A record of ours as of the cut.
struct OurRecord {
  core::Bytes key;
  core::RecordHead head;
  std::uint64_t value_bytes = 0;  // The value length of the newest version.
  std::uint32_t hash = 0;         // Low 32 bits of the key hash.
  // Stored, but no longer in the tree (the horizon has passed it). It counts as a difference only
  // if the peer may hold an older version.
  bool is_left_out = false;
};

enum class Ahead : std::uint8_t {
  only_ours,
  ours,  // Both sides have the key, and our version is newer.
  theirs,
  both,       // The same version, amended differently: each side needs the other's record.
  ambiguous,  // Several keys share the hash, so each side may need the other's records.
};

struct Differing {
  OurRecord ours;
  Ahead ahead;
};

class Pairing {
 public:
  explicit Pairing(std::vector<Item> theirs);

  // Takes the next of our records, in key order, and returns those that differ.
  std::vector<Differing> compare(std::vector<OurRecord> ours);

  // Call these after the last of our records. Returns, in key order, the keys of the peer's items
  // that we lack or hold in an older version, as far as the terms let us take them.
  std::vector<std::uint32_t> theirs_differing(const stability::RepairTerms& terms) const;
  // The number of items that we lack or hold in an older version, and may not take.
  std::size_t theirs_kept_back(const stability::RepairTerms& terms) const;
  // The number of items that we lack.
  std::size_t only_theirs() const;

 private:
  enum class Mark : std::uint8_t { unpaired, equal, ours_ahead, theirs_ahead };

  bool is_ambiguous(std::size_t index) const;
  bool may_be_newer(const OurRecord& ours, std::size_t index) const;

  std::vector<Item> theirs_;
  std::vector<Mark> marks_;                                      // Per item.
  std::vector<std::pair<std::uint32_t, std::uint32_t>> by_key_;  // Hash and index, sorted.
};

}
