#pragma once
// Shows whether rumours that a network partition delayed are still arriving or leaving. Until they
// have arrived, roots differ, and a repair session would only move records that are already on
// their way.
//
// Signs of such rumours are: a link came up, a record or an acknowledgement came late, a reachable
// peer is not linked yet. Catching up ends when no sign came for limits::catch_up_quiet, and after
// limits::catch_up_max at the latest. From then on a root that differs is a reason for a session.

#include <optional>

#include "core/time.h"
#include "gossip/limits.h"

namespace starling::gossip {

class CatchUp {
 public:
  void on_sign(core::Instant now) {
    if (!is_quiet(now)) {
      last_ = now;
      return;
    }
    first_ = last_ = now;
  }
  bool is_on(core::Instant now) const {
    return !is_quiet(now) && now - *first_ < limits::catch_up_max;
  }

 private:
  bool is_quiet(core::Instant now) const {
    return !last_ || now - *last_ >= limits::catch_up_quiet;
  }

  std::optional<core::Instant> first_;  // The first sign after a quiet time.
  std::optional<core::Instant> last_;
};

}
