#include "node/api/status.h"

namespace starling::node {
namespace {

std::string progress_text(const FirstSyncProgress& progress) {
  const auto& [records, expected] = progress;
  if (!expected) return std::to_string(records) + " records, waiting for a member that is ready";
  if (records == *expected) return std::to_string(records) + " records, verifying";
  return std::to_string(records) + " of about " + std::to_string(*expected) + " records (" +
         std::to_string(100 * records / *expected) + " %)";
}

}

std::string Status::first_sync_text() const {
  if (awaits_cluster()) return "waiting for a cluster: " + join_obstacle;
  const auto text = progress_text(first_sync.value());
  if (forgotten_by) return text + "; a member has forgotten this node";
  if (roster_members == 1) return text + "; this node is alone: type starling join INVITATION";
  if (is_disk_tight) return text + "; this node is short of disk space";
  for (const auto& member : members) {
    if (!member.is_self && !member.is_linked) continue;
    if (member.is_frozen) return text + "; " + member.name + " is frozen";
    if (member.obstacle != Obstacle::none)
      return text + "; no progress with " + member.name + ": " +
             std::string{text_of(member.obstacle)};
  }
  return text;
}

std::string Status::why_not_ready() const {
  switch (readiness) {
    case Readiness::starting:
      return "no member has answered yet";
    case Readiness::loading:
      if (awaits_cluster()) return "it is " + first_sync_text();
      return "its first sync is running: " + first_sync_text();
    case Readiness::searching:
      return "it is catching up after its start, and looks for a member that is ready";
    case Readiness::catching_up:
      return "it is catching up after its start";
    case Readiness::ready:
      break;
    case Readiness::forgotten:
      return "a member has forgotten it";
    case Readiness::leaving:
      return "it is leaving the cluster";
    case Readiness::left:
      return "it has left the cluster";
    case Readiness::stopping:
      return "it is stopping";
  }
  return {};
}

std::string_view text_of(Obstacle obstacle) {
  switch (obstacle) {
    case Obstacle::none:
      break;
    case Obstacle::no_room:
      return "the disk of this node is too full for its records";
    case Obstacle::no_room_there:
      return "its disk is too full for the records of this node";
    case Obstacle::refused:
      return "this node refuses records of it that are damaged, stamped ahead, or beyond a maximum "
             "TTL";
    case Obstacle::refused_there:
      return "it cannot take some records of this node";
    case Obstacle::both_behind:
      return "both nodes are behind, and need a member that is current";
    case Obstacle::unknown:
      return "repairs end, but the roots still differ";
    case Obstacle::other_roster:
      return "it has another roster";
    case Obstacle::other_horizon:
      return "it has another horizon";
    case Obstacle::other_clock:
      return "its stamps follow another clock";
    case Obstacle::no_roots:
      return "its roots do not arrive in time, or this node has none";
  }
  return {};
}

}
