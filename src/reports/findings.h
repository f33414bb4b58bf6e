#pragma once
// Health findings for operators. Each finding describes one topic in a sentence and, if something
// is wrong, says how to fix it. They appear in `starling doctor`, `starling top` and the live page.

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "api/monitor.h"
#include "policy/pop_permissions.h"
#include "reports/monitor_json.h"

namespace starling::reports {

using api::Finding;
using api::Level;

// A clause about a clock that is wrong, or was until recently; empty if this node knows of none.
std::string clock_problem_text(const node::Status& status);

// The conditions that a member of a large cluster reports about itself, and their codes.
inline constexpr std::pair<membership::Condition, api::MemberProblem> problem_codes[] = {
    {membership::condition::refuses_writes, api::MemberProblem::refuses_writes},
    {membership::condition::disk_low, api::MemberProblem::disk_low},
    {membership::condition::disk_full, api::MemberProblem::disk_full},
    {membership::condition::clock_off, api::MemberProblem::clock_off},
    {membership::condition::frozen, api::MemberProblem::frozen},
    {membership::condition::behind, api::MemberProblem::behind},
    {membership::condition::has_unsent_rescued, api::MemberProblem::has_unsent_rescued},
    {membership::condition::differs, api::MemberProblem::differs},
    {membership::condition::uncompared, api::MemberProblem::uncompared}};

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
void add_findings(const policy::Outlook& outlook, std::vector<Finding>& findings);

// Job queues (queue_findings.cc). The first fills in Daemon::pop_overlaps and
// Daemon::member_for_refused_pop.
void compare_pop_permissions(const std::map<core::NodeId, policy::PopPermissions>& published,
                             Measurements& measured);
void add_queue_findings(const Measurements& from, core::Instant now,
                        std::vector<Finding>& findings);

// Returns one finding per topic, always in the same order. The topics "refused", "member",
// "network" and "data" have one per affected member or peer, up to a limit. "history" appears only
// if a restore point is lost.
std::vector<Finding> findings_of(const Measurements& from, const Sights& sights, core::Now now);

}
