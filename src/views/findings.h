#pragma once
// What an operator should know about a node, in sentences: each topic with its state and, if
// something is wrong, the command or the place that helps. `starling doctor`, `starling top` and
// the web page show these sentences.

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "views/monitor_json.h"

namespace starling::views {

enum class Level : std::uint8_t { ok, warning, failure };

struct HealthFinding {
  std::string_view topic;  // One stable word.
  Level level = Level::ok;
  std::string text;
  std::string fix{};  // Empty if all is well.

  friend bool operator==(const HealthFinding&, const HealthFinding&) = default;
};

// The words for what a member of a large cluster says about itself.
inline constexpr std::pair<membership::Condition, std::string_view> problem_names[] = {
    {membership::condition::refuses_writes, "refuses writes"},
    {membership::condition::disk_tight, "disk tight"},
    {membership::condition::disk_full, "disk full"},
    {membership::condition::clock_off, "clock off"},
    {membership::condition::frozen, "frozen"},
    {membership::condition::behind, "behind"},
    {membership::condition::differs, "differs from its neighbours"}};

// Whether an operator may be told how to forget the member: for days, nobody has heard it. A host
// that is only switched off, or cut off, would lose its place in the cluster.
bool is_long_gone(const node::MemberStatus& member, const node::Status& status);
// What ends the wait for the member that holds the horizon back; empty while waiting is no problem.
std::string advice_about_holder(const node::Status& status);

// One finding for each topic, always in the same order; for "refused", "member", "network" and
// "data" one for each member or peer that is concerned, up to a limit.
std::vector<HealthFinding> findings_of(const Measurements& from, const Sights& sights,
                                       core::Now now);

}
