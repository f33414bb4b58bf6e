#pragma once
// Knows by brute force which writes the writer of each record had seen, and compares that with the
// conflict journals of all hosts: no loser may be missing, and few overwrites may count as
// conflicts.

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <utility>

#include "sim/checkers.h"
#include "support/writes.h"

namespace starling::sim {

class ConflictBook {
 public:
  // `now`: the node time of the host.
  void on_batch(std::size_t host, const ports::Batch& batch, core::Hlc now, core::Hlc horizon = {});

  // A power loss may have brought older records back.
  void on_start(std::size_t host, const Contents& contents);
  // The host has another disk, and has seen only what is on it.
  void on_new_disk(std::size_t host, const Contents& contents);

  // Losers that no journal has, and journaled ones that the winner's writer had seen.
  Violations violations() const;
  // Of typed keys, or of the others.
  std::uint64_t journaled(bool of_typed_keys = false) const;

 private:
  using Write = std::pair<core::Bytes, core::Stamp>;

  bool has_seen(const Write& later, const core::Stamp& earlier) const;
  bool has_seen_any(const Write& later,
                    const std::function<bool(const core::Stamp&)>& is_sought) const;
  void note_elements_seen(std::size_t host, const Write& write);
  // The writer had not seen this delete, but a later one, or what its host then wrote to the key.
  bool has_seen_effect(const Write& later, const core::Stamp& deleted) const;
  // The writer of this element held a SET or DEL of its key that had seen the earlier version.
  bool has_seen_removal(const Write& later, const core::Stamp& earlier) const;
  // The writer, or one whose write it had seen, held the earlier write until an equal one won.
  bool has_held_before_equal(const Write& later, const core::Stamp& earlier) const;
  // The element that the change replaces had ended, or differs in nothing but its generation.
  bool is_no_loss(std::size_t host, const testing::Write& change, std::uint64_t now_ms);

  std::map<Write, std::set<core::Stamp>> seen_;  // The writes that each write replaced directly.
  // By key and host: the last write of each id that it has held. That id's next write follows it.
  std::map<std::pair<core::Bytes, std::size_t>, std::map<core::NodeId, core::Stamp>> newest_;
  std::map<std::pair<core::Bytes, std::size_t>, core::Stamp> held_;  // By key and host: the last.
  std::map<std::pair<core::Bytes, std::size_t>, core::Record> elements_;  // Likewise.
  std::map<std::pair<core::Bytes, std::size_t>, core::Stamp> floors_;     // The highest so far.
  std::map<Write, core::Stamp> expected_;                                 // Loser to winner.
  std::set<Write> journaled_;
  std::set<Write> deletes_;
  std::map<Write, core::Stamp> equalled_by_;  // The last equal record that has replaced it.
  // By key and host: the records that lost there to an equal one, or after they had ended.
  std::map<std::pair<core::Bytes, std::size_t>, std::set<core::Stamp>> equalled_on_;
  std::map<Write, std::set<core::Stamp>> equalled_before_;  // Those on the host of each write.
  std::set<Write> ended_;  // Some host has replaced them knowingly, or given them a TTL.
  std::set<Write> stale_;  // Of these, losers that a host still held below its horizon.
  std::map<Write, core::Stamp> false_ones_;  // Loser to winner.
  std::set<Write> beyond_context_;           // Those of them whose winner has a full context.
  std::map<Write, std::set<core::Stamp>> elements_seen_;  // By each SET or DEL.
  std::map<Write, Write> written_after_;  // For each element: the last SET or DEL on its host.
  // Elements that a host has removed. Its later writes have seen them.
  std::map<std::pair<core::Bytes, std::size_t>, std::set<core::Stamp>> swept_;
};

}
