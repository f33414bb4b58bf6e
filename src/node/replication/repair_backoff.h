#pragma once
// Limits repair traffic in a cluster that cannot converge. A repair that hits a problem has
// wasted bandwidth on listing or sending records, so the next one with that peer waits until the
// waste averages out to `bytes_per_second`. The node with the problem backs off on behalf of both
// sides, because only it can tell when the problem clears.
//
//   low disk     after a large waste, waits immediately until space is freed or keys are deleted;
//                like the others while rumours keep missing changes that a repair can move
//                or if only a few large values were refused, but then without an upper limit
//   all others   often clear by themselves, so the wait is a quarter of their duration so far
//
// When a problem may have cleared, one repair runs immediately. Its probe informs the peer, which
// may also be backing off.

#include <cstdint>
#include <optional>

#include "core/stamp.h"
#include "core/time.h"
#include "node/api/status.h"

namespace starling::node {

class RepairBackoff {
 public:
  // About a quarter of the traffic of a link that carries one write per second.
  static constexpr std::int64_t bytes_per_second = 200;

  // The changes that a repair could transfer even though this node is low on disk space.
  struct Changes {
    std::uint64_t count = 0;    // The deletes and own writes of this node.
    core::Hlc newest_missed{};  // See RumourTraffic::newest_missed.
  };

  // A repair with the peer begins, at `cut` or later.
  void on_begun(Changes changes, core::Cut cut, core::Instant now);
  // The repair has sent or received this many bytes. Negative: they have brought records.
  void on_spent(std::int64_t bytes, core::Instant now);
  // As on_spent(), for a few values that did not fit. Such values are often deleted soon.
  void on_large_values_refused(std::int64_t bytes) { large_values_waste_ += bytes; }
  void on_problem(SyncProblem problem, core::Instant now);
  // The peer has refused a repair, because it backs off.
  void on_peer_stalled(core::Instant now) { refused_at_ = now; }
  // The problem may have ended. If the next repair meets it again, the waits continue.
  void retry() { is_retrying_ = true; }
  // Only the initiator can tell whether a backlog is smaller than the data that it replaces, so a
  // node that is low on disk space opens one repair itself before backing off.
  bool must_open(core::Instant now) const;
  void set_opened(bool has_opened);
  // This node has opened a repair, and needs another turn unless that one finishes. Each wastes a
  // whole download, so the interval between these turns doubles, up to a day.
  void postpone_turn(core::Instant now);
  bool is_retrying() const { return is_retrying_; }
  // Like retry(), but also resets the backoff.
  void reset() { *this = {}; }

  // How long the next repair must still wait. Changes shorten that, since they can move.
  core::Duration wait_for(Changes changes, core::Instant now) const;
  // Neither side is about to begin a repair.
  bool is_quiet(Changes changes, core::Instant now) const;
  // The last problem since reset().
  SyncProblem problem() const { return problem_; }
  // Whether the problem has lasted too long to be transient.
  bool is_lasting(core::Instant now) const;

 private:
  bool has_missed(Changes changes) const { return changes.newest_missed > core::end_of(cut_); }

  SyncProblem problem_ = SyncProblem::none;
  core::Instant since_{};
  core::Instant last_met_at_{};
  bool is_retrying_ = false;
  bool has_opened_ = false;
  std::optional<core::Instant> next_turn_at_;
  core::Duration turn_interval_{};
  // Since then, one repair after another was needed for a missed change.
  std::optional<core::Instant> missing_since_;
  // The rest describes the last repair.
  bool is_stalled_ = false;
  std::int64_t waste_ = 0;
  std::int64_t large_values_waste_ = 0;
  std::uint64_t changes_ = 0;
  core::Cut cut_{};
  core::Instant ended_at_{};
  std::optional<core::Instant> refused_at_;
};

}
