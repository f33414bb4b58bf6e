#pragma once
// What a member reports about the satellites of its cluster. No report contains a secret.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "api/monitor.h"
#include "core/by_space.h"
#include "core/time.h"
#include "pacing/traffic.h"
#include "policy/satellite_presence.h"

namespace starling::reports {

struct SatelliteMetrics {
  // The satellites of the whole cluster.
  std::uint64_t in_sync = 0;
  std::uint64_t behind = 0;
  std::uint64_t away = 0;
  std::uint64_t removed = 0;
  std::uint64_t contested = 0;                      // Names that two hosts have claimed.
  std::optional<core::Duration> last_upload_ago{};  // Of any of them.
  // The most serious thing that needs an operator. Being away is not a problem, because no member
  // waits for a satellite.
  std::optional<api::Finding> problem{};
  // At this member.
  std::uint64_t links = 0;
  pacing::Traffic traffic{};
  std::uint64_t refused = 0;
  std::uint64_t postponed = 0;
  std::uint64_t violations = 0;
};

struct SatelliteView {
  const policy::SatelliteDirectory& directory;
  const policy::SatellitePresence& presence;
  core::Now now;             // `wall` is node time.
  std::string_view scope{};  // Selects the satellites of one scope; empty: all.
};

// Fills in only the figures of the whole cluster.
SatelliteMetrics count_satellites(const SatelliteView& view, const core::BySpace& max_ttl_seconds);
// "12 in sync, 1 behind, 2 away"
std::string states_text(const SatelliteMetrics& metrics);
api::Finding satellites_finding(const SatelliteMetrics& metrics);

std::string scopes_json(const policy::SatelliteDirectory& directory);
// Only those that are open.
std::string satellite_invitations_json(const policy::SatelliteDirectory& directory,
                                       const policy::SatelliteDirectory::Circumstances& around);
std::string satellites_json(const SatelliteView& view);
std::string progress_json(const SatelliteView& view, satellite::LogPosition position);

}
