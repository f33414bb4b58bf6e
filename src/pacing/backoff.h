#pragma once
// Exponential backoff with full jitter, so that nodes that lose the same peer do not all reconnect
// at the same moment.
//
//   after failure n: uniform in [least, min(most, least * 2^n)]

#include "core/prng.h"
#include "core/time.h"

namespace starling::pacing {

struct BackoffOptions {
  core::Duration least;  // Above zero.
  core::Duration most;   // At least `least`.
};

class Backoff {
 public:
  Backoff(BackoffOptions options, core::Prng prng);

  // Records a failure and returns the delay before the next attempt.
  core::Duration next();
  // Call after a success: the next failure counts as the first one.
  void reset() { ceiling_ = options_.least; }

 private:
  BackoffOptions options_;
  core::Prng prng_;
  core::Duration ceiling_;  // The last wait was drawn below this.
};

}
