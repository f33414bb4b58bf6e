#pragma once
// Coalescing lets a lagging link skip overwritten versions. The link sends its backlog in segments.
// Each segment has a fixed end and omits every version that has a successor within the segment:
//
//   log    k1 j1 k2 q1 j2 k3 │ k4 j3 k5 …          sent    q1 j2 k3 │ j3 k5 …
//                            └ end of a segment
//
// Each key is sent once per segment, so a hot key cannot starve the others, and log order is
// preserved. A segment ends at a cut, so the receiver's root at that cut matches the sender's.

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <vector>

#include "core/bytes.h"
#include "core/stamp.h"
#include "gossip/messages.h"

namespace starling::gossip {

// Consecutive logged writes from one node that fit in a single message.
struct LoggedRumours {
  core::Hlc follows{};  // As in Rumours.
  core::Hlc oldest{};   // `oldest` and `newest` include writes that were removed.
  core::Hlc newest{};
  SharedRecords records{};
  core::Hlc coalesced_until{};  // See Coalesced::until.
  // Either empty or one entry per record. A segment that ends at or after this timestamp may skip
  // the record. Zero means that it is never skipped.
  std::vector<core::Hlc> successors{};

  // Frees the records that every segment would skip. `segment_ends` is sorted and contains the end
  // of each segment in progress, plus a lower bound on the end of any future segment.
  void remove_overwritten(std::span<const core::Hlc> segment_ends);
  // Extends this message to cover the writes of `earlier`, which has no records left.
  void absorb(const LoggedRumours& earlier);
};

// Fills in LoggedRumours::successors. Records must not change during this object's lifetime.
class SuccessorSearch {
 public:
  // Call for each of a writer's messages, newest first. The search does not cross gaps.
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

// Combines consecutive logged messages into one.
class RumourPacker {
 public:
  explicit RumourPacker(core::Hlc segment_end) : segment_end_{segment_end} {}

  // Returns false, changing nothing, if the message does not fit, follows a gap, or lies beyond the
  // segment. The first one is always added. It must outlive the packer.
  bool add(const LoggedRumours& next);
  bool is_empty() const { return kept_.empty(); }
  // The result has `records`, `follows` and `coalesced` set, except for Coalesced::skipped.
  Rumours message() const;

 private:
  core::Hlc segment_end_;
  const LoggedRumours* first_ = nullptr;
  std::vector<const ports::KeyedRecord*> kept_;
  std::size_t bytes_ = 0;
  Coalesced coalesced_;
  bool is_first_alone_ = true;  // Nothing was added to it, and nothing skipped.
};

// Decides when to scan a full log for overwritten versions, keeping the cost per write low.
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
// The end of the newest cut that has passed at this timestamp, and is a multiple of `cuts`.
constexpr core::Hlc last_cut_end(core::Hlc now, std::uint64_t cuts = 1) {
  return core::end_of({now.ms() / 1000 / cuts * cuts});
}

}
