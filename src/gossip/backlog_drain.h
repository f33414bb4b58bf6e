#pragma once
// Decides whether a saturated link should work off its backlog of rumours without repairs.
//
// A repair sends the records of a backlog a second time. With one repair after another, a link that
// is more than half busy would never catch up. So repairs wait while the backlog shrinks. If it
// does not, the link is too slow, and only repairs can bring proofs.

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
  // A repair is still using the link, so the trend says nothing yet.
  void on_repair_traffic() { was_disturbed_ = true; }
  // Draining is of no use for now.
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
