#pragma once
// Lists, applies or discards records of the rescue list, on command of an operator. One call
// handles a bounded chunk; the client continues with the rest.
//
//   LocalRescue ─▶ listed on a worker ─▶ present records read ─▶ RescueChunk
//
// To apply a record is to write it again with a new stamp. The same batch removes it from the list,
// so power loss leaves it in exactly one of the two places. If the present record is newer, both
// stay where they are. An element is added to its key, and a share adds its gain to the number.
// The delete of a collection that has newer elements removes only the older ones.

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

// Blocks.
core::Result<AppliedDeletes> read_applied_deletes(const ports::Snapshot& store);

class Rescue {
 public:
  // `shared` outlives this.
  Rescue(Shared& shared, AppliedDeletes applied_deletes)
      : shared_{shared},
        replica_{shared.replica},
        storage_{shared.replica.storage},
        out_{shared.out},
        applied_deletes_{std::move(applied_deletes)} {}

  // Answered by one RescueChunk, or refused.
  void on_local(LocalRescue call);
  void on_client_gone(ClientId client);
  // Answers whether the rescue list has a version of this key. `done` runs at once if the list is
  // empty.
  void look_for(const core::Bytes& key, std::move_only_function<void(bool)> done);
  // Runs paused calls if the disk has caught up.
  void resume();

 private:
  struct Job {
    LocalRescue call;
    std::uint64_t version;  // The version() of the list that this job has seen.
    ports::KeptListing listing{};
    // For each listed record, its places: the versions of one share are joined into one record.
    std::vector<std::vector<core::Bytes>> places{};
    RescueChunk chunk{};                // Has an entry for each record that is done.
    replica::WorkingSet working_set{};  // For the next record.
    // The next record is a delete, and has removed the elements before this one.
    core::Bytes erased_to{};
  };

  // Differs after records have been added to the list or removed from it.
  std::uint64_t version() const { return storage_.records.set_aside_ever() + dropped_; }
  void begin(LocalRescue call);
  void on_listed(Job job);
  static void select_records(Job& job);
  void perform(Job job);
  void wait_for(replica::Lacks lacks, Job job);
  void answer(Job job);
  // Returns none if the transaction lacked something; `lacks` then says what.
  // If `erased_to` is not empty afterwards, only a part is done.
  std::optional<RescueEntry> act_on(LocalRescue::Act act, const ports::Kept& listed,
                                    core::Bytes& erased_to, replica::Lacks& lacks);
  RescueOutcome judge(const RescueEntry& entry);
  RescueOutcome write(const ports::Kept& listed);
  RescueOutcome erase_older_elements(const ports::Kept& listed, core::Bytes& erased_to);
  void note_applied(const core::Stamp& last, const AppliedDelete& applied);
  bool follows_applied_delete(const core::Stamp& rescued, const core::Stamp& tombstone) const;
  RescueOutcome write_element(const ports::Kept& listed);
  core::Record uncounted_part_of(const ports::Kept& listed);
  void drop(const core::Bytes& place);
  void refuse(const LocalRescue& call, Refusal why) { shared_.refuse(call.reply_to, why); }

  Shared& shared_;
  replica::Replica& replica_;
  replica::Storage& storage_;
  Outgoing& out_;
  std::uint64_t jobs_begun_ = 0;
  std::uint64_t dropped_ = 0;
  std::map<std::uint64_t, Job> jobs_;  // Calls whose listing is running.
  std::size_t looks_ = 0;              // Number of look_for() calls whose listing is running.
  std::deque<LocalRescue> paused_;
  AppliedDeletes applied_deletes_;
};

}
