#pragma once
// Decides whether to postpone repairs so that a saturated link can drain its rumour backlog.
//
// A repair duplicates the records in the backlog, so with back-to-back repairs a link at over 50%
// utilisation would never catch up. Repairs therefore wait as long as the backlog is shrinking. If
// it is not, the link is too slow, and only a repair can prove that the nodes are in sync.

#include <cstdint>
#include <optional>

#include "core/time.h"

namespace starling::gossip {

class BacklogDrain {
 public:
  struct Backlog {
    core::Duration lag{};    // The age of the oldest unsent rumour.
    std::uint64_t size = 0;  // In any unit: only its trend matters.
  };

  // Call it at least once a second.
  void observe(Backlog backlog, core::Instant now);
  // Reports that a repair is still using the link, which makes the current trend meaningless.
  void on_repair_traffic() { was_disturbed_ = true; }
  // Stops draining and allows repairs until the next attempt.
  void give_up(core::Instant now);
  // Whether new repairs should wait.
  bool is_on() const { return sample_.has_value(); }

 private:
  struct Sample {
    std::uint64_t size;
    core::Instant at;
  };

  std::optional<Sample> sample_;
  core::Instant retry_at_{};
  bool was_disturbed_ = false;
};

}
