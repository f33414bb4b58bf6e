// The end of a run: waits until the hosts agree, and checks that they then stay quiet.

#include <algorithm>
#include <chrono>
#include <format>
#include <optional>

#include "core/limits.h"
#include "replica/limits.h"
#include "sim/agreement.h"
#include "sim/metadata_check.h"
#include "sim/time_limits.h"
#include "sim/world.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;

// Overlapping accidents have no time limit. The operator tries this many more times.
constexpr int recoveries_max = 8;
// Equal hosts can differ for a moment: some apply a cut earlier than others, and a step of the
// horizon suspends the exchange of roots until it has reached all members.
constexpr core::Duration equal_again_within = 8s;

}

bool World::is_equal_soon() {
  const auto timeout =
      timeline_.time() + (cluster_.is_large() ? round_if_large : equal_again_within);
  while (!cluster_.is_equal() && timeline_.time() < timeout)
    timeline_.run_until(timeline_.time() + 300ms);
  return cluster_.is_equal();
}

// Clocks that are apart are a fault until the operator has united them. In a star that takes two
// rounds of commands: for the hubs, and then for the spokes that had agreed with them.
bool World::becomes_equal() {
  auto timeout = timeline_.time() + equal_within;
  const auto timeout_max = timeout + equal_within;
  while (timeline_.time() < std::min(timeout, timeout_max)) {
    const auto commands = logbook_.stats().clock_commands;
    timeline_.run_until(timeline_.time() + 100ms);
    if (logbook_.stats().clock_commands != commands) timeout = timeline_.time() + equal_within;
    auditor_.look_at_roots();
    // A call that waits for the disk may still write.
    if (cluster_.is_equal() && std::ranges::none_of(cluster_.statuses(), [](const auto& one) {
          return one.pending_calls > 0;
        }))
      return true;
  }
  return false;
}

// Hosts withdraw hidden writes only once they are equal. Returns whether they are equal again.
bool World::await_withdrawals() {
  const auto is_pending = [this](const auto& host) {
    return host->is_up() && may_have_two_types(auditor_.stored_on(host->index()));
  };
  if (std::ranges::none_of(cluster_.hosts(), is_pending)) return true;
  // In a large cluster, the two writers may have no link. The loser then waits for its timeout.
  const core::Duration unlinked =
      std::chrono::milliseconds{2 * replica::limits::withdrawal_timeout_ms};
  const auto timeout = timeline_.time() + acknowledged_within + cluster_.purge_delay_if_metered() +
                       (cluster_.is_large() ? unlinked : 0s);
  while (timeline_.time() < timeout && std::ranges::any_of(cluster_.hosts(), is_pending))
    timeline_.run_until(timeline_.time() + 2s);
  for (const auto& host : cluster_.hosts()) {
    if (host->is_up())
      logbook_.add(check_withdrawn(host->index(), auditor_.stored_on(host->index())));
  }
  return becomes_equal();
}

std::optional<core::Duration> World::await_equal() {
  const auto healed = timeline_.time();
  if (becomes_equal()) {
    const auto taken = timeline_.time() - healed;
    if (await_withdrawals()) return taken;
  }
  logbook_.add({{Invariant::convergence,
                 std::format("not equal {} s after healing: {}", seconds_of(equal_within),
                             cluster_.what_differs().value_or("just now"))}});
  if (plan_.profile == Profile::overlapping) {
    for (int i = 0; i < recoveries_max; ++i) {
      operator_.forget_retired();
      operator_.recover();
      if (becomes_equal() && await_withdrawals()) return timeline_.time() - healed;
    }
    logbook_.add(
        {{Invariant::hosts_become_equal, cluster_.what_differs().value_or("calls are pending")}});
  }
  cluster_.tell_differences();
  return std::nullopt;
}

void World::check_quiet() {
  // Sessions that were still open may end first. One that lost a frame ends by its timeout.
  timeline_.run_until(timeline_.time() + core::limits::session_timeout + 3s);
  auditor_.look_at_roots();
  const auto before = cluster_.statuses();
  timeline_.run_until(timeline_.time() + quiet_for);
  const auto after = cluster_.statuses();
  for (std::size_t i = 0; i < after.size(); ++i) logbook_.add(check_no_repair(before[i], after[i]));
  // A node writes small notes about itself now and then, so it may not be at rest at this moment.
  const auto rests = [](const node::Status& status) { return check_rest(status).empty(); };
  for (int i = 0; i < 10 && !std::ranges::all_of(cluster_.statuses(), rests); ++i) {
    timeline_.run_until(timeline_.time() + 170ms);
  }
  for (const auto& status : cluster_.statuses()) logbook_.add(check_rest(status));
  if (!is_equal_soon()) {
    logbook_.add({{Invariant::quiet, "equal hosts became unequal without a write: " +
                                         cluster_.what_differs().value_or("?")}});
    if (plan_.profile == Profile::overlapping) await_equal();
  }
}

// Runs the comparison of `starling diff`.
void World::check_comparison() {
  std::size_t peer = 1;
  while (cluster_.apart().contains({"n0", "n" + std::to_string(peer)})) ++peer;
  cluster_.at(0).deliver(
      node::LocalCompare{cluster_.at(0).reply_to(operator_id, cluster_.next_ticket()),
                         core::to_text(cluster_.at(peer).id())});
  for (int i = 0; i < 25 && !comparison_; ++i) timeline_.run_until(timeline_.time() + 3s);
  logbook_.add(sim::check_comparison(comparison_));
}

}
