#pragma once
// Connects src/satellite to the node. On a member, it serves satellites and takes their uploads. On
// a satellite, it follows the upstream and uploads. Their messages never reach the parts of the
// node that trust a member.

#include <optional>
#include <string>
#include <vector>

#include "node/api/event.h"
#include "node/clock/clock_guard.h"
#include "node/context/shared.h"
#include "node/inspect/diff_host.h"
#include "node/roster/readiness_tracker.h"
#include "node/satellites/own_calls.h"
#include "node/satellites/row_checker.h"
#include "node/satellites/upload_receiver.h"
#include "node/satellites/uploader.h"
#include "satellite/mirror.h"
#include "satellite/upstream.h"

namespace starling::node {

class SatelliteLinks {
 public:
  // The references outlive this.
  SatelliteLinks(Shared& shared, const ReadinessTracker& readiness, ClockGuard& clock_guard,
                 LocalCalls& calls, RowChecker::AwaitCompleteness await_completeness,
                 const Persisted& persisted, core::Prng prng);

  void on_link_up(SatelliteLinkUp event);
  void on_link_down(satellite::LinkId link);
  void on_message(satellite::LinkId link, satellite::Message message);
  void on_someone_waits() {
    if (!mirror_) return;
    mirror_->hurry();
    uploader_->retry_now();
  }

  // Call it before Replica::end_turn.
  void end_turn();
  std::optional<core::Instant> next_deadline() const;

  // Requires a satellite.
  satellite::Access access_to(core::Space database, core::BytesView user_key) const;
  // These four are null on a member.
  const Uploader* uploader() const { return uploader_ ? &*uploader_ : nullptr; }
  Uploader* uploader() { return uploader_ ? &*uploader_ : nullptr; }
  const satellite::Mirror* mirror() const { return mirror_ ? &*mirror_ : nullptr; }
  satellite::Mirror* mirror() { return mirror_ ? &*mirror_ : nullptr; }
  // Empty on a satellite.
  std::vector<satellite::LinkStatus> links() const;

 private:
  satellite::Upstream::Callbacks upstream_callbacks();
  satellite::Mirror::Callbacks mirror_callbacks();
  std::optional<satellite::Declined::Reason> refusal() const;
  void drop(satellite::LinkId link, std::string reason);

  Shared& shared_;
  const ReadinessTracker& readiness_;
  ClockGuard& clock_guard_;
  DiffHost host_{shared_};
  OwnCalls calls_;
  // On a member.
  std::optional<satellite::Upstream> upstream_;
  std::optional<UploadReceiver> receiver_;
  std::optional<RowChecker> checker_;
  // On a satellite.
  std::optional<satellite::Mirror> mirror_;
  std::optional<Uploader> uploader_;
};

}
