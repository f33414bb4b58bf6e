#pragma once
// Runs one comparison on node A. It visits keys in order and pauses whenever a full page is waiting
// to be read. It holds neither a snapshot nor a cut, so it can pause indefinitely.
//
//   deltas of base records ─┐
//   deltas of siblings ─────┼─▶ the next key ─▶ KeyJudge ─▶ page, overview
//   deltas of elements ─────┘                      ▲
//                   the key's other records, which A reads from its own store

#include <array>
#include <cstdint>
#include <optional>
#include <vector>

#include "diff/conversation.h"
#include "diff/delta_stream.h"
#include "diff/key_judge.h"
#include "diff/scope.h"

namespace starling::diff {

class Comparison {
 public:
  // `host` outlives the comparison. `query` is within the limits. A satellite that compares itself
  // with its upstream passes the ranges of its prefixes as `mirrored`, in key order.
  Comparison(Host& host, core::NodeId peer, Query query, std::uint64_t salt, Ask ask,
             const std::optional<std::vector<core::Range>>& mirrored = std::nullopt);

  // Makes as much progress as possible. Must be called in every turn in which `host` is ready.
  void advance();
  std::optional<core::Instant> next_deadline() const;

  // The page is full, or is the last one.
  bool has_page() const;
  // Returns the entries found so far. The caller fills in the node names in the final summary.
  Page take_page();
  // Ends the comparison early.
  void fail(Failure failure);

 private:
  // One of the three key spaces that hold the records of a key.
  struct Lane {
    DeltaStream deltas;
    core::Bytes prefix;  // Prepended to the key of the base record.
    Chunk own{};         // Records of A, read ahead.
    std::size_t next_own = 0;
    std::uint64_t read_after = 0;  // Conversation::records when they were read.
  };

  Lane make_lane(const core::Bytes& prefix);
  // These return false if they must wait.
  bool begin_key();
  bool feed_judge(Lane& lane);
  bool seek_own(Lane& lane);
  void end_key();
  void show(Entry entry);

  Query query_;
  std::vector<core::Range> ranges_;  // Of the base records.
  core::Hlc began_;
  Conversation conversation_;
  std::array<Lane, 3> lanes_;
  std::optional<KeyJudge> judge_;
  std::size_t lane_ = 0;  // The lane that the judge is at,
  core::Range unread_;    // and the rest of the key's records there.
  bool is_reading_ = false;
  std::optional<core::Hlc> frozen_since_;  // Later records of A cannot have reached B.
  core::Bytes last_in_flight_;
  std::uint64_t in_flight_ = 0;
  std::uint64_t keys_ = 0;
  std::uint64_t shown_ = 0;
  std::vector<Entry> page_;
  std::size_t page_bytes_ = 0;
  std::vector<Entry> invisible_;  // Shown last, if the list is short enough.
  Overview overview_;
  bool has_ended_ = false;
  Failure failure_{"", FailureCause::unknown};
};

}
