#pragma once
// Adaptive busy polling: decides whether an event loop polls for a moment before it sleeps. A
// client that sends its next request as soon as it has an answer needs some 20 µs for that; putting
// the processor to sleep and waking it again costs as much, and more in a virtual machine. So the
// loop polls while its waits are as short as that. The idea is that of adaptive halt polling in
// hypervisors.

#include <algorithm>

#include "core/time.h"

namespace starling::net {

class BusyPoll {
 public:
  // A poll that ends without an event wastes this much of the processor.
  static constexpr core::Duration poll_max = std::chrono::microseconds{50};
  // This many short waits pay for one wasted poll, so none of them costs more than 6 µs.
  static constexpr int price = 8;

  // How long to poll now, at most. Zero: sleep at once.
  core::Duration allowance() const { return credit_ >= price ? poll_max : core::Duration{}; }
  // `waited`: how long the loop had nothing to do before its last turn, polling or asleep.
  void on_waited(core::Duration waited) {
    credit_ = waited <= poll_max ? std::min(credit_ + 1, 2 * price) : std::max(credit_ - price, 0);
  }

 private:
  int credit_ = 0;  // Two polls at most, so that a single interruption changes nothing.
};

}
