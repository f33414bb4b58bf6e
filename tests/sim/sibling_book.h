#pragma once
// Knows by brute force which writes under a conflict rule no other write has seen, and compares
// that with what the hosts hold in the end (core/siblings.h).

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <utility>

#include "core/conflict_rules.h"
#include "sim/checkers.h"
#include "sim/history.h"

namespace starling::sim {

// The rule of the simulated cluster: some keys read as the oldest value that nobody has seen.
std::shared_ptr<const core::ConflictRules> conflict_rules();
bool is_ruled(const core::Bytes& key);

// What the other books check: they know no siblings.
ports::Batch without_siblings(const ports::Batch& batch);
Contents without_siblings(const Contents& contents);
// A sibling may be all that is left of a key: nobody else knew the newer write, so it was set
// aside.
void add_siblings(Rescued& safe, const Contents& contents);
// Without keys under a conflict rule.
ports::Batch without_ruled_keys(ports::Batch batch);

class SiblingBook {
 public:
  using Write = std::pair<core::Bytes, core::Stamp>;  // With the key that users know.

  // The host may take these records, and replace them before it stores them.
  void on_received(std::size_t host, std::span<const ports::KeyedRecord> records);
  void on_batch(std::size_t host, const ports::Batch& batch);
  // The stored value has become unreadable. Whether the host's next write has seen it depends on
  // whether a copy was in memory, so this write may stay or go.
  void on_rot(std::size_t host, const core::Bytes& key);
  // Writes that no other host holds may be lost, and so may those on its rescue list.
  void on_disk_lost(std::size_t host, std::set<Write> set_aside);
  // The disk of the host may have lost its last batches, or is another one.
  void on_start(std::size_t host, const Contents& contents);

  // `contents`: of one host, after all hosts have become equal. `set_aside`: what any host keeps
  // for the operator, because its clock was ahead when the record was written.
  Violations check(const Contents& contents, const std::set<Write>& set_aside) const;
  // If the mark of `winner` covers `loser`: the first write of the same host that had this mark,
  // and has passed it on. Otherwise `winner`.
  core::Stamp source_of_mark(const Write& winner, const core::Stamp& loser) const;
  // Writes that met one that had not seen them.
  std::uint64_t siblings() const { return siblings_; }

 private:
  void note_winners(std::size_t host, const ports::Batch& batch);
  bool holds(std::size_t host, const Write& write) const;
  void on_copy_lost(const Write& write);

  // By host, then by record key: the record's own key or that of a sibling.
  std::map<std::size_t, std::map<core::Bytes, core::Stamp>> held_;
  std::map<std::size_t, std::set<Write>> received_;
  std::map<Write, std::set<core::Stamp>> seen_;  // Of each write: all that its writer had seen.
  std::set<Write> spread_;                       // Values for ever that another host has taken.
  std::map<Write, std::size_t> writers_;
  std::map<Write, core::Hlc> marks_;
  std::set<Write> rotten_;
  std::set<Write> on_lost_disks_;
  std::set<Write> lost_;                    // Those of them that no other disk had synced.
  std::set<Write> removed_;                 // Journaled, and not kept as siblings.
  std::map<Write, core::Stamp> journaled_;  // Loser to winner.
  std::uint64_t siblings_ = 0;
};

}
