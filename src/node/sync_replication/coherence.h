#pragma once
// Counts the writes that a second host confirmed in time, and the periods in which this node was
// alone. No timer is needed, because each write is classified by the first review that finds it
// confirmed or overdue.

#include <deque>
#include <utility>

#include "core/stamp.h"
#include "node/api/pairing.h"

namespace starling::node {

class CoherenceMeter {
 public:
  explicit CoherenceMeter(CoherenceHours earlier) : hours_{std::move(earlier)} {}

  // These writes are in time if a second host holds `newest` by `deadline`.
  void on_written(std::uint64_t writes, core::Hlc newest, core::Instant deadline);
  void on_answered_alone(std::uint64_t writes, core::WallTime now) {
    tally_at(now).answered_alone += writes;
  }
  // A second host holds all writes up to `held`. `fails_clients`: a client's request for a second
  // host failed, and another would fail too.
  void review(core::Hlc held, bool fails_clients, core::Now now);

  CoherenceTally day(core::WallTime now) const;
  const CoherenceHours& hours() const { return hours_; }

 private:
  struct Group {
    std::uint64_t writes;
    core::Hlc newest;
    core::Instant deadline;
  };

  CoherenceTally& tally_at(core::WallTime now);

  CoherenceHours hours_;
  std::deque<Group> unjudged_;
  std::optional<core::Hlc> missing_;  // The newest late write, until a second host holds it.
  std::optional<core::Instant> alone_counted_to_;  // None: this node is not alone.
};

}
