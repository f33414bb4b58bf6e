#pragma once
// What a member reports about the satellites of its cluster. No report contains a secret.

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/monitor.h"
#include "core/time.h"
#include "pacing/traffic.h"
#include "policy/satellite_presence.h"
#include "satellite/messages.h"

namespace starling::reports {

struct SatelliteMetrics {
  // The satellites of the whole cluster.
  std::uint64_t in_sync = 0;
  std::uint64_t behind = 0;
  std::uint64_t away = 0;
  std::uint64_t removed = 0;
  std::vector<std::string> contested{};  // Names that two hosts have claimed.
  // At this member.
  std::uint64_t links = 0;
  pacing::Traffic traffic{};
  std::uint64_t refused = 0;
  std::uint64_t postponed = 0;
  std::uint64_t violations = 0;
};

// The input of the reports below. `scope` arguments select the satellites of one scope; empty: all.
struct SatelliteView {
  const policy::SatelliteDirectory& directory;
  const policy::SatellitePresence& presence;
  const std::map<core::NodeId, std::string>& members;  // Names: this one, and all that are alive.
  core::Now now;                                       // `wall` is node time.
};

// Fills in only the figures of the whole cluster.
SatelliteMetrics count_satellites(const SatelliteView& view);
// "12 in sync, 1 behind, 2 away"
std::string states_text(const SatelliteMetrics& metrics);
api::Finding satellites_finding(const SatelliteMetrics& metrics);

std::string scopes_json(const SatelliteView& view);
std::string satellite_invitations_json(const SatelliteView& view, const policy::ClusterEra& era);
std::string satellites_json(const SatelliteView& view, std::string_view scope);
// `linked`: for each satellite that is linked to this member, satellite::LinkStatus::holds_up_to.
std::string progress_json(const SatelliteView& view, std::string_view scope,
                          const std::map<std::string, satellite::LogPosition>& linked,
                          satellite::LogPosition position);

}
