#pragma once
// Health findings for operators. Each finding describes one topic in a sentence and, if something
// is wrong, says how to fix it. They appear in `starling doctor`, `starling top` and the live page.

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "api/monitor.h"
#include "policy/pop_permissions.h"
#include "reports/monitor_json.h"

namespace starling::reports {

using api::Level;

struct HealthFinding {
  std::string_view topic;  // One stable word.
  Level level = Level::ok;
  std::string text;
  std::string fix{};  // Empty if all is well.

  friend bool operator==(const HealthFinding&, const HealthFinding&) = default;
};

// A clause about a clock that is wrong, or was until recently; empty if this node knows of none.
std::string clock_problem_text(const node::Status& status);

// The names of the conditions that a member of a large cluster reports about itself.
inline constexpr std::pair<membership::Condition, std::string_view> problem_names[] = {
    {membership::condition::refuses_writes, "refuses writes"},
    {membership::condition::disk_low, "low on disk space"},
    {membership::condition::disk_full, "disk full"},
    {membership::condition::clock_off, "clock off"},
    {membership::condition::frozen, "frozen"},
    {membership::condition::behind, "behind"},
    {membership::condition::has_unsent_rescued, "unsent writes on its rescue list"},
    {membership::condition::differs, "differs from its neighbours"},
    {membership::condition::uncompared, "not compared with its neighbours"}};

// For a node that was restored from a backup, and has not joined its cluster yet.
inline constexpr auto restored_advice =
    "run starling invite on a member, and starling join --keep-data INVITATION here; only if all "
    "other members are lost: starling node adopt";

// For a node with a node::Status::denying_seed. The text follows the name of the node.
std::string impostor_text(const std::string& denying_seed);
inline constexpr auto impostor_advice =
    "if the seeds are only cut off from each other, wait. Otherwise remove former members from "
    "[peers] seeds, stop this node, empty its data directory and start it again. Do not join with "
    "--keep-data, which would import that host's data";

// True if no node has heard from the member for days. Only then may a finding advise forgetting it:
// a host that is merely switched off or partitioned would lose its place in the cluster.
// Always false on the smaller side of a partition: the two sides must not forget each other.
bool is_long_gone(const node::MemberStatus& member, const node::Status& status);
// Advice on dealing with the member that is holding the horizon back. Empty if the delay is still
// harmless.
std::string advice_about_holder(const node::Status& status);

// The restore points that this node's history once covered but no longer does.
std::vector<core::Cut> lost_points(const node::HistoryStatus& status);

// One finding "rules" for each specification, and "forecast" if the disk may soon be full.
void add_findings(const policy::Outlook& outlook, std::vector<HealthFinding>& findings);

// Job queues (queue_findings.cc). The first fills in Daemon::pop_overlaps and
// Daemon::member_for_refused_pop.
void compare_pop_permissions(const std::map<core::NodeId, policy::PopPermissions>& published,
                             Measurements& measured);
void add_queue_findings(const Measurements& from, core::Instant now,
                        std::vector<HealthFinding>& findings);

// Returns one finding per topic, always in the same order. The topics "refused", "member",
// "network" and "data" have one per affected member or peer, up to a limit. "history" appears only
// if a restore point is lost.
std::vector<HealthFinding> findings_of(const Measurements& from, const Sights& sights,
                                       core::Now now);

}
