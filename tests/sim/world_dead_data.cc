// Dead data: hosts close for months and are removed as absent, and expired records fill small
// disks. In an ordinary run the cluster must recover from both by itself.

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <format>
#include <memory>
#include <utility>

#include "core/context.h"
#include "core/key.h"
#include "sim/world.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;

constexpr core::Duration shutdown_within = 3s;  // Then the power is cut.
constexpr core::Duration space_comes_within = 60s;
constexpr core::Duration full_disk_recovers_within = 30min;
// A removed host must hear of its removal, take a new id, and compare all records.
constexpr core::Duration absent_host_returns_within = 3min;
constexpr std::size_t large_value_bytes = 100;

bool has_full_disk(const std::unique_ptr<Host>& host) {
  return host->is_up() && host->node().disk().is_full();
}

bool has_low_disk(const std::unique_ptr<Host>& host) {
  return host->is_up() && host->node().disk().is_low_on_space();
}

// The space that a host needs, beyond that of `winner`, to store it in place of `held`. The loser
// of a conflict must stay in the journal (P12), and under a conflict rule also as a sibling.
std::uint64_t space_for_conflict(const core::Record& winner, const core::Record& held) {
  if (winner.head.stamp == held.head.stamp || core::has_seen(winner, held.head.stamp)) return 0;
  if (core::is_ruled(winner) || core::is_ruled(held)) return 2 * held.value.size();
  return std::min(held.value.size(), winner.value.size());
}

}

// ---- closures -----------------------------------------------------------------------------------

void World::begin_closure(const Fault& fault) {
  for (const auto host : fault.hosts) {
    incidents_.closed.insert(host);
    incidents_.were_closed.insert(host);
    timeline_.after(fault.hands_over ? shutdown_within : 0s,
                    [this, host] { take_down(host, FaultKind::power_loss); });
    if (!fault.hands_over || !cluster_.at(host).is_up()) continue;
    clients_.stop_on(host);
    typed_.stop_on(host);
    incidents_.stopping.insert(host);
    // Not within the host's own turn.
    const auto then_stop = [this, host](const node::LocalReply&) {
      timeline_.after(0s, [this, host] { stop(host); });
    };
    cluster_.at(host).deliver(
        node::LocalAdmin{{operator_id, then_stop}, node::LocalAdmin::Act::hand_over});
  }
}

void World::end_closure(const Fault& fault) {
  for (const auto host : fault.hosts) {
    incidents_.closed.erase(host);
    start(host);
  }
}

// ---- disks --------------------------------------------------------------------------------------

// All disks have room for a little more than what the hosts hold now. They stay like this.
void World::fill_disks() {
  std::uint64_t used = 0;
  for (const auto& host : cluster_.hosts()) used = std::max(used, host->bytes_used());
  for (const auto& host : cluster_.hosts()) host->set_disk_size(Host::disk_size_for(used));
}

// The operator deletes large values on one host. That must be enough for all, except for values for
// which that host had no space: these are deleted where they are.
void World::delete_large_values() {
  const auto first = home().value_or(0);
  const auto known = cluster_.contents_of(first);
  for (std::size_t host = 0; host < cluster_.hosts().size(); ++host) {
    for (const auto& [key, record] : cluster_.contents_of(host)) {
      if (record.value.size() < large_value_bytes || !cluster_.at(host).is_up()) continue;
      if (is_typed(key)) continue;
      const bool is_known = known.contains(key) && known.at(key).head >= record.head &&
                            space_for_conflict(known.at(key), record) == 0;
      if (host == first || !is_known) clients_.erase(host, core::Bytes{core::key_for_users(key)});
    }
  }
  timeline_.run_until(timeline_.time() + 2s);
}

// In runs with accidents, the operator frees disk space and then enlarges the disks.
void World::free_disk_space() {
  if (!plan_.may_run_out_of_space()) return;
  // Sessions expire by themselves, and a host that is behind may be unable to purge them.
  if (!plan_.knobs.sessions) {
    const auto timeout = timeline_.time() + space_comes_within;
    while (std::ranges::any_of(cluster_.hosts(), has_full_disk) && timeline_.time() < timeout)
      delete_large_values();
    if (std::ranges::any_of(cluster_.hosts(), has_full_disk))
      logbook_.add({{Invariant::deletes_make_room, "but a disk is still full"}});
  }
  for (const auto& host : cluster_.hosts()) host->set_disk_size({});
}

// Whether every disk can hold the newest versions that have not expired, and resolve any conflict.
bool World::does_live_data_fit() {
  Contents newest;
  for (std::size_t host = 0; host < cluster_.hosts().size(); ++host) {
    for (auto& [key, record] : cluster_.contents_of(host)) {
      if (auto& known = newest[key]; known.head < record.head) known = std::move(record);
    }
  }
  std::uint64_t bytes = 0;
  for (const auto& [key, record] : newest) {
    if (record.head.is_live(auditor_.latest_time().ms()))
      bytes += key.size() + record.value.size() + core::record_header_bytes_max;
  }
  std::uint64_t for_conflict = 0;
  for (std::size_t host = 0; host < cluster_.hosts().size(); ++host) {
    for (const auto& [key, record] : cluster_.contents_of(host))
      for_conflict = std::max(for_conflict, space_for_conflict(newest.at(key), record));
  }
  bytes += for_conflict;
  return std::ranges::all_of(cluster_.hosts(),
                             [bytes](const auto& host) { return host->can_hold(bytes); });
}

// In ordinary runs, the operator deletes values only while the live data does not fit. A run gets
// extra time only if a disk is low or a host was removed, and only until the hosts agree.
void World::await_recovery() {
  const auto began = timeline_.time();
  const auto make_live_data_fit = [&] {
    if (!plan_.has(FaultKind::full_disks)) return;
    while (timeline_.time() < began + space_comes_within && !does_live_data_fit())
      delete_large_values();
  };
  make_live_data_fit();
  const auto healed = timeline_.time();
  // A disk may become low only when its host receives what it has missed.
  core::Duration limit = plan_.may_run_out_of_space() ? space_comes_within : 0s;
  if (plan_.has(FaultKind::closure) && !auditor_.holdings().absent().empty())
    limit = absent_host_returns_within;
  if (limit == 0s) return;
  bool was_low = false;
  while (std::ranges::any_of(cluster_.hosts(), has_full_disk) || !cluster_.is_equal()) {
    was_low |= std::ranges::any_of(cluster_.hosts(), has_low_disk);
    if (was_low) limit = full_disk_recovers_within;
    if (timeline_.time() >= healed + limit) {
      logbook_.add(
          {{was_low ? Invariant::full_disks_recover_unaided : Invariant::hosts_recover_unaided,
            std::format("not within {:.0f} s: {}", seconds_of(limit),
                        cluster_.what_differs().value_or("a disk is full"))}});
      break;
    }
    timeline_.run_until(timeline_.time() + 700ms);  // Not a multiple of any other period.
    // The loser of a conflict may have stayed as a sibling.
    make_live_data_fit();
  }
  logbook_.stats().recovered_after = timeline_.time() - began;
  // The undo at the end of the run brings deleted values back.
  if (plan_.may_run_out_of_space()) {
    for (const auto& host : cluster_.hosts()) host->set_disk_size({});
  }
}

}
