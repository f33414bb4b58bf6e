#pragma once
// Knows by brute force which writes the writer of each record had seen, and compares that with the
// conflict journals of all hosts: no loser may be missing, and few overwrites may count as
// conflicts.

#include <cstdint>
#include <map>
#include <set>
#include <utility>

#include "sim/history.h"

namespace starling::sim {

class ConflictBook {
 public:
  // `now`: by the clock of the host.
  void on_batch(std::size_t host, const ports::Batch& batch, core::Hlc now);

  // Losers that no journal has.
  Violations violations() const;
  // Of typed keys, or of the others.
  std::uint64_t journaled(bool of_typed_keys = false) const;
  // Of these, losers that the winner's writer had seen.
  std::uint64_t false_ones(bool of_typed_keys = false) const;

 private:
  using Write = std::pair<core::Bytes, core::Stamp>;

  bool has_seen(const Write& later, const core::Stamp& earlier) const;
  bool has_ended(std::size_t host, const core::Bytes& key, const core::RecordHead& head,
                 std::uint64_t now_ms) const;

  std::map<Write, std::set<core::Stamp>> seen_;  // Of each write: all that its writer had seen.
  std::map<std::pair<core::Bytes, core::NodeId>, core::Stamp> newest_;  // By key and writer.
  std::map<std::pair<core::Bytes, std::size_t>, core::Stamp> held_;  // By key and host: the last.
  std::map<std::pair<core::Bytes, std::size_t>, core::RecordHead> bases_;  // Likewise.
  std::map<std::pair<core::Bytes, std::size_t>, core::Stamp> floors_;      // The highest so far.
  std::map<Write, core::Stamp> expected_;                                  // Loser to winner.
  std::map<std::size_t, core::Hlc> clocks_;                                // By host.
  std::set<Write> journaled_;
  std::set<Write> false_ones_;
};

}
