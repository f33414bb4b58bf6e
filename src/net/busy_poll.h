#pragma once
// Adaptive busy polling: decides whether the event loop should poll briefly before it sleeps. A
// client that sends requests back to back takes about 20 µs to follow a reply with the next
// request. Putting the CPU to sleep and waking it costs about the same, and more in a virtual
// machine, so the loop polls for as long as its waits are that short. Hypervisors use the same idea
// in adaptive halt polling.

#include <algorithm>

#include "core/time.h"

namespace starling::net {

class BusyPoll {
 public:
  // A poll that ends without an event wastes this much of the processor.
  static constexpr core::Duration poll_max = std::chrono::microseconds{50};
  // This many short waits pay for one wasted poll, so none of them costs more than 6 µs.
  static constexpr int price = 8;

  // How long to poll now, at most. Zero: sleep immediately.
  core::Duration allowance() const { return credit_ >= price ? poll_max : core::Duration{}; }
  // `waited`: how long the loop had nothing to do before its last turn, polling or asleep.
  void on_waited(core::Duration waited) {
    credit_ = waited <= poll_max ? std::min(credit_ + 1, 2 * price) : std::max(credit_ - price, 0);
  }

 private:
  int credit_ = 0;  // Two polls at most, so that a single interruption changes nothing.
};

}
