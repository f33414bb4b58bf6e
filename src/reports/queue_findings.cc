// The findings of `starling doctor` about job queues.

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <map>
#include <string>
#include <vector>

#include "reports/findings.h"

namespace starling::reports {
namespace {

// This many members are compared with all others. This node is the first, so every overlap shows
// at least on its two hosts.
constexpr std::size_t poppers_compared_max = 8;
constexpr std::size_t poppers_named_max = 8;

Finding overlap_finding(const std::vector<std::string>& names) {
  auto list = names.front();
  for (std::size_t at = 1; at < std::min(names.size(), poppers_named_max); ++at)
    list += (at + 1 == names.size() ? " and " : ", ") + names[at];
  if (names.size() > poppers_named_max) list += " and others";
  return {
      "queues", Level::warning, list + " may pop the same keys, so jobs can run twice",
      "set [queues] allow_pops on only one host; use shared_pops where it is safe to pop an item "
      "twice"};
}

Finding refused_pop_finding(const QueueUse::RefusedPop& pop, const std::string& member) {
  // A worker also moves delayed jobs into the queue, which needs no pop.
  return {
      "pops", Level::warning,
      fmt::format(
          "refused in the last hour, because allow_pops does not cover the key: {} in database {}",
          pop.command, std::to_string(pop.database)),
      member.empty()
          ? "if only this host has workers, set [queues] allow_pops = [\"\"] here"
          : "stop this worker: " + member + " pops these keys, and delayed jobs can run twice"};
}

}

void compare_pop_permissions(const std::map<core::NodeId, policy::PopPermissions>& published,
                             Measurements& measured) {
  struct Popper {
    const std::string& name;
    const policy::PopPermissions& permissions;
    bool overlaps = false;
  };
  auto& daemon = measured.daemon;
  const auto& refused = daemon.queues.refused;
  std::vector<Popper> poppers;
  for (const auto& member : measured.node.members) {
    const auto found = published.find(member.id);
    if (found == published.end() || !member.is_in_roster) continue;
    poppers.push_back({member.name, found->second});
    if (refused && !member.is_self && found->second.covers(refused->database, refused->key))
      daemon.member_for_refused_pop = member.name;
  }
  for (std::size_t one = 0; one < std::min(poppers.size(), poppers_compared_max); ++one) {
    for (auto other = one + 1; other < poppers.size(); ++other) {
      if (poppers[one].permissions.overlaps(poppers[other].permissions))
        poppers[one].overlaps = poppers[other].overlaps = true;
    }
  }
  for (const auto& popper : poppers) {
    if (popper.overlaps) daemon.pop_overlaps.push_back(popper.name);
  }
}

void add_queue_findings(const Measurements& from, core::Instant now,
                        std::vector<Finding>& findings) {
  const auto& daemon = from.daemon;
  const auto& [refused, dramatiq_at] = daemon.queues;
  constexpr std::chrono::hours shown_for{1};
  if (!daemon.pop_overlaps.empty()) findings.push_back(overlap_finding(daemon.pop_overlaps));
  if (refused && now - refused->at <= shown_for)
    findings.push_back(refused_pop_finding(*refused, daemon.member_for_refused_pop));
  if (dramatiq_at && now - *dramatiq_at <= shown_for && from.node.roster_members > 1) {
    findings.push_back({"dramatiq", Level::warning,
                        "a client is using Dramatiq, which loses jobs from other hosts because a "
                        "job's id can arrive before the job itself",
                        "run its producers and workers on one host, or use Celery or Huey"});
  }
}

}
