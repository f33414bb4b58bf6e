#pragma once
// Decides which seeds a round skips, and how long the next round must wait, so that a node that
// does not get in causes little traffic.
//
// Each seed that has cost a handshake in vain has its own pause (pacing/refusal_backoff.h). A
// decision needs the answers of all seeds, so a seed's last answer *stands* during its pause: the
// rounds skip that seed, and use the answer again.

#include <cstddef>
#include <cstdint>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "app/limits.h"
#include "core/time.h"
#include "membership/founding.h"
#include "pacing/refusal_backoff.h"

namespace starling::app {

class SeedBackoff {
 public:
  // The state of the node that asks.
  struct Situation {
    std::uint8_t need = 0;  // Why it asks. Another value starts again with short pauses.
    // It has no link and cannot found a cluster, or was forgotten. Unless a report gets such a node
    // in, it is as good as a refusal.
    bool is_outside = false;
    bool is_forgotten = false;  // No report will change by itself.
    bool has_members = false;   // It also dials these, within the same budget.
  };

  void begin_round(core::Instant now);
  // The standing answers of the seeds that the present round skips.
  const std::vector<membership::SeedAnswer>& skipped() const { return skipped_; }
  // `answers`: of the seeds that were asked. `connected`: those that accepted the connection.
  void end_round(std::span<const membership::SeedAnswer> answers,
                 const std::set<std::string>& connected, const Situation& situation,
                 core::Instant now);
  // The next round must not begin earlier.
  core::Instant held_until() const { return held_until_; }

  void end_hold() { held_until_ = {}; }
  // The next round asks all seeds. If they still refuse, the long pauses continue.
  void drop_answers() { standing_.clear(); }
  // Starts again with short pauses.
  void forget_refusals() { refusals_ = pacing::RefusalBackoff{limits::seed_refused_pause_most}; }

 private:
  void on_futile_probe(const membership::SeedAnswer& answer, const Situation& situation,
                       core::Instant now);

  pacing::RefusalBackoff refusals_{limits::seed_refused_pause_most};
  std::vector<membership::SeedAnswer> standing_;
  std::vector<membership::SeedAnswer> skipped_;
  core::Instant held_until_{};
};

}
