#pragma once
// Tracks the unbroken sequence of messages received from one writer, over any link. Gaps are
// detectable because each message carries the newest timestamp of its predecessor
// (Rumours::follows).

#include <algorithm>

#include "core/stamp.h"

namespace starling::gossip {

class RumourChain {
 public:
  void on_message(core::Hlc follows, core::Hlc newest) {
    if (follows > end_) begin_ = std::max(begin_, follows);
    end_ = std::max(end_, newest);
  }
  // Reports that this node refused some or all of the message that ends at `newest`.
  void on_refused(core::Hlc newest) { begin_ = std::max(begin_, newest); }
  // Whether nothing is missing between this timestamp and the newest message.
  bool reaches_back_to(core::Hlc timestamp) const { return begin_ <= timestamp; }

 private:
  core::Hlc begin_;
  core::Hlc end_;
};

}
