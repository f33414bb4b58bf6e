#include "sim/fault_injector.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <format>
#include <string>
#include <utility>
#include <vector>

namespace starling::sim {
namespace {

using namespace std::chrono_literals;

constexpr core::Duration an_operator_looks_after = 8s;  // After the end of the faults.
constexpr core::Duration invite_again_after = 500ms;
constexpr core::Duration nodes_look_after = 500ms;  // At the addresses of their hosts.
constexpr core::Duration shutdown_within = 3s;      // Then the power is cut.

}

FaultInjector::FaultInjector(const Plan& plan, Timeline& timeline, core::Prng& prng,
                             Network& network, Clients& clients, TypedClients& typed,
                             const std::vector<core::Cut>& points, Incidents& incidents,
                             Logbook& logbook, Cluster& cluster, Auditor& auditor,
                             Operator& the_operator, Attackers& attackers, Callbacks callbacks)
    : plan_{plan},
      timeline_{timeline},
      prng_{prng},
      network_{network},
      clients_{clients},
      typed_{typed},
      points_{points},
      incidents_{incidents},
      logbook_{logbook},
      cluster_{cluster},
      auditor_{auditor},
      operator_{the_operator},
      attackers_{attackers},
      callbacks_{std::move(callbacks)},
      began_{timeline.time()} {}

void FaultInjector::start(std::size_t host) {
  if (cluster_.at(host).is_up() || incidents_.closed.contains(host)) return;
  const bool needs_invitation = cluster_.at(host).is_blank() && !operator_.is_founder(host);
  if (needs_invitation && (incidents_.expelled.contains(host) || !operator_.invite(host))) {
    return timeline_.after(invite_again_after, [this, host] { start(host); });
  }
  const auto former = cluster_.at(host).id();
  const auto former_book = cluster_.book_of(host);
  const auto former_roster = cluster_.at(host).roster();
  const auto former_contents = cluster_.contents_of(host);
  network_.host_up(host);
  cluster_.at(host).start();
  attackers_.check_still_forgotten(host, former_roster);
  attackers_.check_for_forged_keys(host, cluster_.at(host).roster());
  // The rules are fixed, so no change of a document outdates them.
  cluster_.at(host).deliver(node::Combine{conflict_rules(), ~std::uint64_t{0}});
  if (!points_.empty()) cluster_.at(host).deliver(node::HistoryRules{points_, {}});
  auditor_.on_started(host);
  logbook_.tell(std::format("host {} starts as {}", host, core::to_text(cluster_.at(host).id())));
  if (cluster_.at(host).id() != former) {
    ++logbook_.stats().ids_changed;
    if (plan_.profile == Profile::ordinary) {
      logbook_.add(
          {{Invariant::ids_stay, std::format("host {} took a new id without an accident", host),
            auditor_.excuse_for_new_id(host, former)}});
    }
    on_renewed(host, former, former_book);
  }
  auditor_.note_set_aside(host, former_contents);
  auditor_.check_first_sync_at_start(host);
  typed_.book().set_behind(host, auditor_.holdings().is_behind(cluster_.book_of(host)));
  clients_.on_host_up(host);
  typed_.on_host_up(host);
  attackers_.note_who_knows();
  auditor_.check_roster_at_start(host);
}

void FaultInjector::stop(std::size_t host) {
  if (!cluster_.at(host).is_up()) return;
  incidents_.stopping.insert(host);
  cluster_.order(host, node::LocalAdmin::Act::stop);
}

void FaultInjector::take_down(std::size_t host, FaultKind how) {
  if (!cluster_.at(host).is_up()) return;
  ++logbook_.stats().crashes;
  incidents_.stopping.erase(host);
  doomed_.erase(host);
  auditor_.before_down(host);
  const bool has_lost_power = how == FaultKind::power_loss;
  std::uint64_t lost = 0;
  if (has_lost_power) {
    lost = cluster_.at(host).lose_power();
  } else {
    cluster_.at(host).kill();
  }
  logbook_.tell(std::format("host {}: {}, {} batches gone", host, name_of(how), lost));
  const auto left = cluster_.at(host).batches_written();
  auditor_.on_down(host, left, has_lost_power);
  cluster_.forget_links(host);
  callbacks_.on_process_ended(host);
  clients_.on_host_down(host, left, has_lost_power);
  typed_.on_host_down(host, left);
  network_.host_down(host, !has_lost_power);
  attackers_.note_who_knows();
}

void FaultInjector::begin(const Fault& fault) {
  logbook_.tell(std::string{"begins: "} + name_of(fault.kind));
  if (is_act(fault.kind)) return begin_act(fault);
  if (is_attack(fault.kind))
    return attackers_.can_begin(fault) ? attackers_.begin_attack(fault) : postpone(fault);
  const auto host = fault.hosts.front();
  switch (fault.kind) {
    case FaultKind::halves:
    case FaultKind::isolation:
    case FaultKind::one_way:
    case FaultKind::detour:
      return partition(fault, true);
    case FaultKind::no_datagrams:
      for (const auto each : fault.hosts) network_.mute(each);
      return;
    case FaultKind::late_addresses:
      partition(fault, true);
      for (const auto each : fault.hosts) {
        cluster_.at(each).set_connected(false);
        if (!cluster_.at(each).is_up()) continue;
        take_down(each, FaultKind::kill);
        start(each);
      }
      return;
    case FaultKind::other_addresses:
      return partition(fault, true);
    case FaultKind::thin_links:
      for (const auto each : fault.hosts) network_.narrow(each);
      return;
    case FaultKind::standing_queue:
      for (const auto each : fault.hosts) network_.set_queue(each, prng_.chance(1, 3), 2s);
      return;
    case FaultKind::full_disks:
      return fill_disks();
    case FaultKind::stuck_link:
      return network_.hold(fault.hosts[0], fault.hosts[1]);
    case FaultKind::kill:
    case FaultKind::away:
      return take_down(host, fault.kind);
    case FaultKind::power_loss:
      doomed_.insert(host);
      return;
    case FaultKind::blackout:
      for (const auto each : fault.hosts) take_down(each, FaultKind::power_loss);
      return;
    case FaultKind::stop:
      return stop(host);
    case FaultKind::idle:
      clients_.rest_until(began_ + fault.ends_at());
      typed_.rest_until(began_ + fault.ends_at());
      return cluster_.skip(fault.skips);
    case FaultKind::closure:
      return begin_closure(fault);
    case FaultKind::night:
      return begin_night(fault);
    case FaultKind::wrong_date:
      return boot_with_wrong_date(fault);
    case FaultKind::suspend:
      return begin_suspend(fault);
    case FaultKind::drift:
      return cluster_.at(host).set_drift(fault.drift_ppm);
    case FaultKind::pause:
      return cluster_.at(host).pause(fault.lasts);
    case FaultKind::clock_step:
      return cluster_.step_clock(host, fault.step_ms);
    case FaultKind::clocks_ahead:
      return set_ahead(fault);
    case FaultKind::slow_disk:
      return cluster_.at(host).slow_down(true);
    case FaultKind::freeze:
      return cluster_.order(host, node::LocalAdmin::Act::freeze);
    case FaultKind::rot:
      if (!rot(host)) postpone(fault);
      return;
    default:
      return;
  }
}

// A mixed plan does not promise any accident, so it skips this one.
void FaultInjector::postpone(const Fault& fault) {
  const auto next = timeline_.time() + 100ms;
  if (plan_.profile && next < began_ + fault.ends_at())
    timeline_.at(next, [this, &fault] { begin(fault); });
}

void FaultInjector::end(const Fault& fault) {
  logbook_.tell(std::string{"ends: "} + name_of(fault.kind));
  if (is_act(fault.kind)) return end_act(fault);
  if (is_attack(fault.kind)) return attackers_.end_attack(fault);
  const auto host = fault.hosts.front();
  switch (fault.kind) {
    case FaultKind::halves:
    case FaultKind::isolation:
    case FaultKind::one_way:
    case FaultKind::detour:
    case FaultKind::suspend:
      return partition(fault, false);
    case FaultKind::no_datagrams:
      for (const auto each : fault.hosts) network_.unmute(each);
      return;
    case FaultKind::late_addresses:
    case FaultKind::other_addresses:
      return connect_late(fault);
    case FaultKind::thin_links:
      for (const auto each : fault.hosts) network_.widen(each);
      return;
    case FaultKind::standing_queue:
      for (const auto each : fault.hosts) {
        for (const bool is_outgoing : {true, false}) network_.set_queue(each, is_outgoing, 0s);
      }
      return;
    case FaultKind::stop:
      if (incidents_.stopping.contains(host))
        take_down(host, FaultKind::kill);  // The graceful stop took too long.
      return start(host);
    case FaultKind::stuck_link:
      return network_.release(fault.hosts[0], fault.hosts[1]);
    case FaultKind::kill:
    case FaultKind::away:
    case FaultKind::power_loss:
    case FaultKind::blackout:
    case FaultKind::night:
      for (const auto each : fault.hosts) {
        doomed_.erase(each);
        cluster_.step_clock(each, fault.step_ms);
        if (fault.moves && !cluster_.at(each).is_up()) cluster_.move({each}, false);
        start(each);
      }
      return callbacks_.ask_for_past(host);  // Before an interrupted sweep has ended.
    case FaultKind::closure:
      return end_closure(fault);
    case FaultKind::clock_step:
    case FaultKind::wrong_date:
      return cluster_.step_clock(host, -fault.step_ms);
    case FaultKind::drift:
      cluster_.at(host).set_drift(0);
      return cluster_.note_wall_lead(host);
    case FaultKind::slow_disk:
      return cluster_.at(host).slow_down(false);
    case FaultKind::freeze:
      return cluster_.order(host, node::LocalAdmin::Act::thaw);
    default:
      return;
  }
}

// The last clock is set right when the fault ends, the others up to 5 s apart before that.
void FaultInjector::set_ahead(const Fault& fault) {
  const auto count = static_cast<std::int64_t>(fault.hosts.size());
  const auto pause = std::min<core::Duration>(fault.lasts / count, 5s);
  for (std::int64_t i = 0; i < count; ++i) {
    const auto host = fault.hosts[static_cast<std::size_t>(i)];
    const auto step = [this, host, &fault](std::int64_t ms) {
      fault.is_accident() ? cluster_.at(host).step_time_server(ms)
                          : cluster_.at(host).step_clock(ms);
      cluster_.note_wall_lead(host);
    };
    step(fault.step_ms);
    timeline_.after(fault.lasts - pause * (count - 1 - i), [this, host, step, &fault] {
      logbook_.tell(std::format("host {}: its clock is set right", host));
      step(-fault.step_ms);
    });
  }
}

void FaultInjector::partition(const Fault& fault, bool apart) {
  const auto set = [&](std::size_t from, std::size_t to) {
    apart ? network_.block(from, to) : network_.unblock(from, to);
  };
  if (fault.kind == FaultKind::one_way) return set(fault.hosts[0], fault.hosts[1]);
  if (fault.kind == FaultKind::detour) {
    set(fault.hosts[0], fault.hosts[1]);
    return set(fault.hosts[1], fault.hosts[0]);
  }
  // Hosts without an address do not reach each other either.
  const bool are_alone =
      fault.kind == FaultKind::late_addresses || fault.kind == FaultKind::other_addresses;
  for (const auto inside : fault.hosts) {
    for (std::size_t outside = 0; outside < cluster_.hosts().size(); ++outside) {
      const bool is_inside = std::ranges::contains(fault.hosts, outside);
      if (are_alone ? is_inside && outside <= inside : is_inside) continue;
      set(inside, outside);
      set(outside, inside);
    }
  }
}

// Corrupts the value of one copy of a record. Another host must durably hold the same record.
// Prefers a recent record in half of the cases. Returns false if there is no such record.
bool FaultInjector::rot(std::size_t host) {
  const auto ours = cluster_.contents_of(host);
  const bool wants_fresh = prng_.chance(1, 2);
  for (std::size_t other = 0; other < cluster_.hosts().size(); ++other) {
    if (other == host ||
        cluster_.at(other).batches_synced() < cluster_.at(other).batches_written()) {
      continue;
    }
    std::vector<std::pair<core::Stamp, core::Bytes>> candidates;
    for (const auto& [key, record] : cluster_.contents_of(other)) {
      const auto found = ours.find(key);
      if (record.value.empty() || found == ours.end() || found->second != record) continue;
      if (!is_uploaded(key)) candidates.emplace_back(record.head.stamp, key);
    }
    if (candidates.empty()) continue;
    std::ranges::sort(candidates);
    const auto chosen = wants_fresh ? candidates.size() - 1 : prng_.below(candidates.size());
    const auto& key = candidates[chosen].second;
    if (!cluster_.at(host).rot(key)) continue;
    incidents_.rotten.emplace_back(host, key);
    auditor_.on_rot(host, key, ours.at(key));
    clients_.read(host, key);
    return true;
  }
  return false;
}

void FaultInjector::heal() {
  logbook_.tell("all faults have ended");
  network_.heal();
  for (std::size_t i = 0; i < cluster_.hosts().size(); ++i) {
    if (!cluster_.at(i).has_lived()) {  // A spare host, or one that still waits for its invitation.
      cluster_.at(i).calm_down();
      continue;
    }
    if (incidents_.stopping.contains(i)) take_down(i, FaultKind::kill);
    start(i);
    cluster_.at(i).calm_down();
    cluster_.order(i, node::LocalAdmin::Act::thaw);
  }
  operator_.forget_retired();
  if (plan_.profile != Profile::ordinary)
    timeline_.after(an_operator_looks_after, [this] { operator_.recover(); });
  auditor_.read_rotten();
}

// The hosts get their addresses from DHCP, and their links go on. A host behind a router does not
// notice that the router has another address.
void FaultInjector::connect_late(const Fault& fault) {
  if (fault.moves) cluster_.move(fault.hosts, fault.swap);
  for (const auto host : fault.hosts) {
    cluster_.at(host).set_connected(true);
    const bool is_noticed = !plan_.behind_nat.contains(host);
    if (fault.moves) network_.cut_off(host, is_noticed);
    timeline_.after(nodes_look_after, [this, host] {
      cluster_.at(host).deliver(node::AddressChanged{cluster_.at(host).address()});
    });
  }
  partition(fault, false);
}

void FaultInjector::on_client_reply(std::size_t host) {
  if (doomed_.contains(host)) {
    timeline_.after(0s, [this, host] { take_down(host, FaultKind::power_loss); });
  }
}

// The hosts that stay on are suspended for the skipped hours, because simulating these would take
// too long.
void FaultInjector::begin_night(const Fault& fault) {
  for (const auto host : fault.hosts)
    prng_.chance(1, 2) ? stop(host) : take_down(host, FaultKind::power_loss);
  timeline_.after(fault.lasts / 2, [this, &fault] {
    for (const auto host : fault.hosts) take_down(host, FaultKind::power_loss);
    cluster_.skip(fault.skips);
  });
}

void FaultInjector::begin_suspend(const Fault& fault) {
  partition(fault, true);
  cluster_.at(fault.hosts.front()).pause(fault.lasts / 2);
  timeline_.after(fault.lasts / 4, [this, &fault] { cluster_.skip(fault.skips); });
}

void FaultInjector::boot_with_wrong_date(const Fault& fault) {
  const auto host = fault.hosts.front();
  take_down(host, FaultKind::power_loss);
  cluster_.step_clock(host, fault.step_ms);
  start(host);
}

void FaultInjector::begin_closure(const Fault& fault) {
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

void FaultInjector::end_closure(const Fault& fault) {
  for (const auto host : fault.hosts) {
    incidents_.closed.erase(host);
    start(host);
  }
}

// All disks have room for a little more than what the hosts hold now. They stay like this.
void FaultInjector::fill_disks() {
  std::uint64_t used = 0;
  for (const auto& host : cluster_.hosts()) used = std::max(used, host->bytes_used());
  for (const auto& host : cluster_.hosts()) host->set_disk_size(Host::disk_size_for(used));
}

}
