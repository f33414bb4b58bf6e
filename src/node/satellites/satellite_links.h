#pragma once
// Connects src/satellite to the node. On a member, it serves satellites. On a satellite, it follows
// the upstream. Their messages never reach the parts of the node that trust a member.

#include <optional>
#include <vector>

#include "node/api/event.h"
#include "node/clock/clock_guard.h"
#include "node/context/shared.h"
#include "node/inspect/diff_host.h"
#include "node/roster/readiness_tracker.h"
#include "satellite/mirror.h"
#include "satellite/upstream.h"

namespace starling::node {

class SatelliteLinks {
 public:
  // The references outlive this.
  SatelliteLinks(Shared& shared, const ReadinessTracker& readiness, ClockGuard& clock_guard,
                 const Persisted& persisted, core::Prng prng);

  void on_link_up(SatelliteLinkUp event);
  void on_link_down(satellite::LinkId link);
  void on_message(satellite::LinkId link, satellite::Message message);
  void on_someone_waits() {
    if (mirror_) mirror_->hurry();
  }

  // Call it before Replica::end_turn.
  void end_turn();
  std::optional<core::Instant> next_deadline() const;

  // Null on a member.
  const satellite::Mirror* mirror() const { return mirror_ ? &*mirror_ : nullptr; }
  satellite::Mirror* mirror() { return mirror_ ? &*mirror_ : nullptr; }
  // Empty on a satellite.
  std::vector<satellite::LinkStatus> links() const;

 private:
  satellite::Upstream::Callbacks upstream_callbacks();
  satellite::Mirror::Callbacks mirror_callbacks();
  std::optional<satellite::Declined::Reason> refusal() const;

  Shared& shared_;
  const ReadinessTracker& readiness_;
  ClockGuard& clock_guard_;
  DiffHost host_{shared_};
  // Exactly one of these two exists.
  std::optional<satellite::Upstream> upstream_;
  std::optional<satellite::Mirror> mirror_;
};

}
