#pragma once
// Lists, applies or discards records on the rescue list at an operator's request. Each call handles
// a chunk of limited size, and the client calls again for the rest.
//
//   LocalRescue ─▶ listed on a worker ─▶ present records read ─▶ RescueChunk
//
// Applying a record rewrites it with a new stamp. The same batch removes it from the list, so after
// a power failure it is in exactly one of the two places. If the current record is newer, neither
// is changed. Applying an element adds it to its key, and applying a share adds its increments to
// the counter. Applying a collection's delete keeps any elements newer than that delete.
//
// A node short of disk space evicts unmarked entries, which the members have probably deleted.
// It adds no new ones either (LocalWriter::set_aside).

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "node/api/event.h"
#include "node/api/options.h"
#include "node/context/shared.h"

namespace starling::node {

// Performs blocking I/O.
core::Result<AppliedDeletes> read_applied_deletes(const ports::Snapshot& store);

class Rescue {
 public:
  // `shared` outlives this.
  Rescue(Shared& shared, AppliedDeletes applied_deletes)
      : shared_{shared}, applied_deletes_{std::move(applied_deletes)} {}

  // Answered by one RescueChunk, or refused.
  void on_local(LocalRescue call);
  void on_client_gone(ClientId client);
  // Checks whether the rescue list has a version of this key. `done` runs immediately if the list
  // is empty.
  void look_for(const core::Bytes& key, std::move_only_function<void(bool)> done);
  // Runs paused calls if the disk has caught up.
  void resume();
  // Call it regularly. `is_short_of_space`: the disk is almost full, or too full for what the node
  // has missed.
  void watch_disk(bool is_short_of_space);
  // Call it regularly. Once the node has caught up, it applies the early writes on the list if its
  // host is likely to discard the list.
  void watch_early_writes(const membership::Roster& roster);

 private:
  struct Job {
    LocalRescue call;
    std::uint64_t version;  // The version() of the list that this job has seen.
    ports::KeptListing listing{};
    // Where each listed record is stored. All versions of a share are merged into one record.
    std::vector<std::vector<core::Bytes>> list_keys{};
    RescueChunk chunk{};                // Has an entry for each record that is done.
    replica::WorkingSet working_set{};  // For the next record.
    // If the next record is a partly applied delete, the element at which to resume.
    core::Bytes erased_to{};
  };

  // One pass over the list.
  struct Eviction {
    std::uint64_t set_aside_before = 0;   // It may miss the entries that are added later.
    core::Range rest = core::all_keys();  // Of list keys.
    std::uint64_t records = 0;
    std::uint64_t bytes = 0;
    bool is_listing = false;
  };

  // The pass that applies the early writes.
  struct EarlyPass {
    core::Range rest = ports::rescue_range(core::all_keys());
    std::uint64_t records = 0;
    bool is_running = false;
  };

  // Changes whenever records are added to or removed from the list.
  std::uint64_t version() const { return storage_.records.set_aside_ever() + dropped_; }
  void begin(LocalRescue call);
  void on_listed(Job job);
  void select_records(Job& job) const;
  void perform(Job job);
  void wait_for(replica::CacheMisses misses, Job job);
  void answer(Job job);
  // Returns nullopt on a cache miss, and reports what to load in the last argument. If `erased_to`
  // is not empty on return, the record was only partly applied.
  std::optional<RescueEntry> act_on(LocalRescue::Act act, const ports::Kept& listed,
                                    core::Bytes& erased_to, replica::CacheMisses& misses);
  RescueOutcome judge(const RescueEntry& entry);
  RescueOutcome write(const ports::Kept& listed);
  RescueOutcome erase_older_elements(const ports::Kept& listed, core::Bytes& erased_to);
  void note_applied(const core::Stamp& last, const AppliedDelete& applied);
  bool follows_applied_delete(const core::Stamp& rescued, const core::Stamp& tombstone) const;
  RescueOutcome write_element(const ports::Kept& listed);
  core::Record uncounted_part_of(const ports::Kept& listed);
  void drop(const core::Bytes& list_key);
  void continue_eviction();
  void evict(const KeptListing& listing);
  void end_eviction();
  void continue_early_pass();
  void on_early_chunk(const RescueChunk& chunk);
  void refuse(const LocalRescue& call, Refusal why);

  Shared& shared_;
  replica::Replica& replica_ = shared_.replica;
  replica::Storage& storage_ = shared_.replica.storage;
  Outgoing& out_ = shared_.out;
  std::uint64_t jobs_begun_ = 0;
  std::uint64_t dropped_ = 0;
  std::map<std::uint64_t, Job> jobs_;  // Calls whose listing is running.
  std::size_t looks_ = 0;              // Number of look_for() calls whose listing is running.
  std::deque<LocalRescue> paused_;
  AppliedDeletes applied_deletes_;
  std::optional<std::uint64_t> evicted_version_;  // The version() that the last pass has left.
  std::optional<Eviction> eviction_;
  std::optional<EarlyPass> early_pass_;
};

}
