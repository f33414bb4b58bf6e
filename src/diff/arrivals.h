#pragma once
// Distinguishes writes in flight from lasting differences. Both nodes are polled until the lagging
// side receives the newer version or a successor, or until a timeout. A key that is overwritten
// continuously therefore counts as in flight, even if the nodes never hold the same version.
//
// There is no wait if either side is frozen, or for writes that are older than the timeout.

#include <cstddef>
#include <deque>
#include <optional>
#include <vector>

#include "diff/conversation.h"

namespace starling::diff {

class Arrivals {
 public:
  // Sets Delta::has_arrived in `deltas`, which the caller must not modify until is_done().
  // `read_at` is the time at which reading the deltas began.
  Arrivals(Conversation& conversation, std::deque<Delta>& deltas, core::Hlc read_at);

  void advance();
  bool is_done() const { return due_.empty() && later_.empty() && looking_.empty(); }
  std::optional<core::Instant> next_deadline() const;

 private:
  // A delta, with the indexes of its record and base record in the pending request.
  struct Sought {
    Delta* delta;
    std::optional<std::size_t> record{};
    std::optional<std::size_t> base{};
  };

  bool is_fresh(const core::RecordHead& head) const;
  void look();
  void handle_answers();
  bool has_arrived(const Sought& sought) const;
  bool may_arrive(const Sought& sought) const;

  Conversation& conversation_;
  core::Hlc read_at_;
  core::Instant began_at_;
  core::Instant next_round_at_;
  std::deque<Delta*> due_;    // In this round.
  std::deque<Delta*> later_;  // In the next one.
  std::vector<Sought> looking_;
  std::optional<Looked> on_a_;
  std::optional<Looked> on_b_;
};

}
