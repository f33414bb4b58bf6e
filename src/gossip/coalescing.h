#pragma once
// Lets a link that has fallen behind skip overwritten versions (conflation). It sends its backlog
// in runs. A run has a fixed end, and leaves out each version that has a successor up to that end:
//
//   log    k1 j1 k2 q1 j2 k3 │ k4 j3 k5 …          sent    q1 j2 k3 │ j3 k5 …
//                            └ end of a run
//
// So each key is sent once in each run, and a busy key starves no other one. The order of the log
// stays. Runs end with a cut, so the receiver has the sender's root at that cut.

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <vector>

#include "core/bytes.h"
#include "core/stamp.h"
#include "gossip/messages.h"

namespace starling::gossip {

// Consecutive writes of one node in a log, which one message can carry.
struct LoggedRumours {
  core::Hlc follows{};  // As in Rumours.
  core::Hlc oldest{};   // Both cover all these writes, also those that were removed.
  core::Hlc newest{};
  SharedRecords records{};
  core::Hlc coalesced_until{};  // See Coalesced::until.
  // Empty, or for each record: a run that ends at this reading or later may skip it. Zero: none
  // may.
  std::vector<core::Hlc> successors{};

  // Frees the records that every run skips. `run_ends`, sorted: the ends of the runs in progress,
  // and a reading before which no later run ends.
  void remove_overwritten(std::span<const core::Hlc> run_ends);
  // Stands for the writes of `earlier`, too, which has no records left.
  void absorb(const LoggedRumours& earlier);
};

// Sets LoggedRumours::successors. Records must not change while the search lives.
class SuccessorSearch {
 public:
  // Call it for the messages of one writer, the newest first. No successor lies beyond a gap.
  void visit(LoggedRumours& message);

 private:
  struct Later {
    const core::Record* record = nullptr;
    const core::Record* successor = nullptr;
  };

  core::Hlc successor_of(const ports::KeyedRecord& one);
  core::Hlc successor_of_element(const ports::KeyedRecord& element,
                                 const core::Record* version) const;

  std::map<core::BytesView, Later> later_;  // The next version of each key.
  core::Hlc follows_;
};

// Makes one message from consecutive ones of a log.
class RumourPacker {
 public:
  explicit RumourPacker(core::Hlc run_end) : run_end_{run_end} {}

  // Returns false, changing nothing, if the message does not fit, follows a gap, or lies beyond the
  // run. The first one is always added. It must outlive the packer.
  bool add(const LoggedRumours& next);
  bool is_empty() const { return kept_.empty(); }
  // Has `records`, `follows` and `coalesced`, without Coalesced::skipped.
  Rumours message() const;

 private:
  core::Hlc run_end_;
  const LoggedRumours* first_ = nullptr;
  std::vector<const ports::KeyedRecord*> kept_;
  std::size_t bytes_ = 0;
  Coalesced coalesced_;
  bool is_first_alone_ = true;  // Nothing was added to it, and nothing skipped.
};

// Decides when a full log looks for overwritten versions, so that each write pays little for that.
class CompactionSchedule {
 public:
  void on_added(std::size_t bytes) { credit_ -= static_cast<std::int64_t>(bytes); }
  bool is_due() const { return credit_ <= 0; }
  // The sizes of the log, in bytes.
  void on_compacted(std::size_t before, std::size_t after) {
    const bool was_useful = after < before - before / 4;
    credit_ = was_useful ? 0 : static_cast<std::int64_t>(4 * before);
  }

 private:
  std::int64_t credit_ = 0;
};

// The approximate size of records on the wire, in bytes.
std::size_t size_of(const ports::KeyedRecord& record);
std::size_t size_of(const SharedRecords& records);
// The end of the newest cut that has passed at this reading, and is a multiple of `cuts`.
constexpr core::Hlc last_cut_end(core::Hlc now, std::uint64_t cuts = 1) {
  return core::end_of({now.ms() / 1000 / cuts * cuts});
}

}
