#pragma once
// Tells writes in flight from differences that last. It looks at both nodes again and again, until
// the side that lags has received the newer version or a successor, or the time is up. So a key
// that is overwritten without pause is in flight, although the nodes never hold the same version.
//
// Nothing is awaited while one side is frozen, and no write that is older than the timeout.

#include <cstddef>
#include <deque>
#include <optional>
#include <vector>

#include "diff/conversation.h"

namespace starling::diff {

class Arrivals {
 public:
  // Sets Delta::has_arrived in `deltas`, which must stay as they are until is_done(). `read_at`:
  // when their reading began.
  Arrivals(Conversation& conversation, std::deque<Delta>& deltas, core::Hlc read_at);

  void advance();
  bool is_done() const { return due_.empty() && later_.empty() && looking_.empty(); }
  std::optional<core::Instant> next_deadline() const;

 private:
  // A delta, and the places of its record and its base record in the open question.
  struct Sought {
    Delta* delta;
    std::optional<std::size_t> record{};
    std::optional<std::size_t> base{};
  };

  bool is_fresh(const core::RecordHead& head) const;
  void look();
  void take_answers();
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
