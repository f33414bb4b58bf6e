#pragma once
// Performs one step of a key's background work within a transaction: resetting shares, counting
// elements, removing dead records, making stubs, or withdrawing hidden writes. crdt::SweepState
// records which work is due, and the Sweeper schedules the steps.

#include <cstdint>
#include <optional>
#include <vector>

#include "replica/write/collection.h"

namespace starling::replica {

// How far a sweep has come in a phase that the metadata entry does not record.
struct SweepProgress {
  core::Bytes cleared_to{};
  core::Bytes removed_to{};
  std::uint64_t dead_weight_before = 0;  // In the metadata, when the removal began.
  std::uint64_t dead_weight_left = 0;
  bool may_await_ttl = false;        // See Sweeper::awaits_ttls.
  bool awaits_ttl = false;           // The removal has left some elements, and must be repeated.
  std::uint64_t expired_unsent = 0;  // Removed in this step: see Sweeper::report_expired_unsent.
  std::uint64_t stub_bound_ms = 0;   // See Sweeper::stub_bound_ms.
  core::Bytes stubbed_to{};
  std::uint64_t head_bytes = 0;     // Of the ended records before `stubbed_to`, as stubs.
  std::uint64_t payloads_left = 0;  // The part of them that may only be dropped later.
  core::Bytes journaled_to{};
  core::Bytes withdrawn_to{};
  bool may_withdraw = false;   // The key has two types, and the wait for the winner's host is over.
  bool has_timed_out = false;  // The writers have had their time, so any node may withdraw.
  bool has_withdrawn = false;
  bool has_skipped_writes = false;  // It may have left hidden writes of other nodes,
  bool awaits_all_members = false;  // and some of a former member.
  core::Bytes released_to{};
  bool has_released = false;           // It has looked at the waiting entries of all writers.
  std::vector<core::Stamp> awaited{};  // For each writer whose entries still wait.
  bool is_awaited = false;             // A call waits for this sweep.
};

class KeySweep {
 public:
  // Both arguments must outlive this object. Discard `progress` if the transaction does not commit.
  KeySweep(Collection& collection, SweepProgress& progress)
      : collection_{collection}, progress_{progress} {}

  // Handles at most core::limits::chunk_rows elements. Returns true when the sweep has ended.
  bool step();
  // A call that waits for the sweep could not run yet.
  bool keeps_calls_waiting();

 private:
  void clear_some();
  void clear_some_marked();
  void count_some();
  void drop_if_revived(core::BytesView element, const core::Generation& generation);
  void stub_some();
  void remove_some();
  void remove_dead(const core::Bytes& key, const core::Stamp& stamp);
  std::uint64_t look_at_kept(const crdt::Row& row);
  core::Bytes remove_marks(const core::Bytes& from);
  std::size_t remove_index_entries(const core::Range& range);
  void remove_old_indexes();
  std::uint64_t reap_bound_ms();
  bool reap(std::uint64_t up_to_ms);
  std::optional<core::Stamp> hidden_write(const crdt::Row& row) const;
  void journal_hidden();
  bool is_proven_conflict(const core::Stamp& write) const;
  bool can_withdraw(const core::Stamp& write);
  void withdraw_some();
  void withdraw_siblings();
  void withdraw_string();
  void drop_if_unused();

  Collection& collection_;
  OpenKey& open_ = collection_.open_key();
  SweepProgress& progress_;
  Transaction& transaction_ = open_.transaction();
  crdt::KeyMetadata& entry_ = open_.entry();
  const core::Bytes& key_ = open_.key();
  const std::uint64_t now_ms_ = open_.now_ms();
  const core::Hlc horizon_ = open_.horizon();
};

}
