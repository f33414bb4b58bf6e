// Attackers: hosts that are no members, or no longer. Nothing that they do may change a member, and
// from the moment at which all members know them, they read nothing that is written.

#include "sim/attackers.h"

#include <algorithm>
#include <chrono>
#include <format>

#include "identity/node_key.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;

constexpr core::Duration attack_again_after = 100ms;
constexpr core::Duration compare_rosters_every = 500ms;
constexpr std::size_t recorded_max = 64;

// A host that was cut off may know a key of this member that is older than `key`. It still accepts
// `key`.
bool is_former_key_of(const membership::Contact& member, const core::Bytes& key) {
  if (member.key == key) return false;
  const auto id = identity::id_of_key(key);
  return id == member.id ||
         std::ranges::contains(member.key_changes, id.value, &membership::KeyChange::key);
}

}

Attackers::Attackers(const Plan& plan, Timeline& timeline, core::Prng& attacks, Network& network,
                     Incidents& incidents, Logbook& logbook, Cluster& cluster, Auditor& auditor,
                     Operator& the_operator)
    : plan_{plan},
      timeline_{timeline},
      attacks_{attacks},
      network_{network},
      incidents_{incidents},
      logbook_{logbook},
      cluster_{cluster},
      auditor_{auditor},
      operator_{the_operator},
      began_{timeline.time()} {}

void Attackers::begin_attack(const Fault& fault) {
  const auto host = fault.hosts.front();
  switch (fault.kind) {
    case FaultKind::stranger:
      return pester(fault);
    case FaultKind::expel:
      cluster_.step_clock(host, fault.step_ms);
      incidents_.expelled.insert(host);
      if (fault.forgery) begin_forgery(fault);
      outsiders_.push_back({host, cluster_.at(host).id(), {}});
      operator_.retire(cluster_.at(host).id());
      operator_.forget_retired();
      return compare_rosters();
    case FaultKind::thief:
      return steal_key(fault);
    default:
      return;
  }
}

void Attackers::end_attack(const Fault& fault) {
  if (fault.kind == FaultKind::stranger) return;
  const auto outsider = fault.hosts.back();
  for (const auto& each : outsiders_) {
    if (each.host == outsider && cluster_.is_thief(outsider))
      auditor_.holdings().on_impersonated(each.id, true);
  }
  std::erase_if(outsiders_, [&](const Outsider& each) { return each.host == outsider; });
  auditor_.leaks().on_let_in(outsider);
  if (fault.kind == FaultKind::thief) return take_down_thief(outsider);
  if (fault.forgery) end_forgery();
  cluster_.step_clock(outsider, -fault.step_ms);
  incidents_.expelled.erase(outsider);  // From now on the operator lets it in again.
}

// ---- a host without invitation ------------------------------------------------------------------

void Attackers::record_datagram(const core::Bytes& bytes) {
  if (!std::ranges::contains(plan_.faults, FaultKind::stranger, &Fault::kind)) return;
  recorded_.push_back(bytes);
  if (recorded_.size() > recorded_max) recorded_.pop_front();
}

// Greets a member as another one or as itself, and sends recorded datagrams again, some of them
// changed.
void Attackers::pester(const Fault& fault) {
  if (timeline_.time() >= began_ + fault.from + fault.lasts) return;
  timeline_.after(attack_again_after, [this, &fault] { pester(fault); });
  const auto victim = attacks_.below(plan_.hosts);
  if (recorded_.empty() || !cluster_.at(victim).is_up()) return;
  const auto claimed = attacks_.below(plan_.hosts);
  const auto verdict =
      cluster_.at(victim).judge_stranger(cluster_.at(claimed).id(), attacks_.next());
  const bool is_believed =
      verdict.act != node::Verdict::Reaction::refuse || verdict.reason == node::LinkRefusal::copied;
  if (is_believed)
    logbook_.add({{Invariant::strangers_prove_nothing, std::format("but to host {}", victim)}});
  cluster_.at(victim).deliver(node::PeerRefused{"elsewhere", {}, verdict.reason, false});
  auto bytes = recorded_[attacks_.below(recorded_.size())];
  if (attacks_.chance(1, 2))
    return cluster_.on_datagram(victim, attacks_.below(plan_.hosts), bytes);
  bytes[attacks_.below(bytes.size())] ^= static_cast<char>(1 + attacks_.below(255));
  const auto heard = cluster_.at(victim).unpack(bytes);
  if (!heard || *heard)
    logbook_.add({{Invariant::forgeries_are_noticed, std::format("not by host {}", victim)}});
}

// ---- a stolen key -------------------------------------------------------------------------------

// The attacker copies the disk of a host, which then changes its key.
void Attackers::steal_key(const Fault& fault) {
  const auto host = fault.hosts.front();
  const auto thief = fault.hosts.back();
  const auto loot = cluster_.at(host).image();
  cluster_.at(thief).put_image(&loot);
  auditor_.note_fork(thief);
  outsiders_.push_back({thief, cluster_.at(host).id(), cluster_.at(host).key()});
  cluster_.at(host).change_key(operator_id, cluster_.next_ticket());
  compare_rosters();
  timeline_.after(fault.lasts / 4, [this, thief] { start_thief(thief); });
}

void Attackers::start_thief(std::size_t thief) {
  if (std::ranges::none_of(outsiders_, [&](const auto& each) { return each.host == thief; })) {
    return;  // The attack has ended.
  }
  logbook_.tell(std::format("host {} starts with a stolen key", thief));
  for (const auto& each : outsiders_) {
    if (each.host != thief) continue;
    auditor_.holdings().on_impersonated(each.id, false);
    incidents_.copied.insert(each.id);
  }
  network_.host_up(thief);
  cluster_.at(thief).start();
}

void Attackers::take_down_thief(std::size_t thief) {
  if (!cluster_.at(thief).is_up()) return;
  cluster_.at(thief).kill();
  cluster_.forget_links(thief);
  network_.host_down(thief, true);
}

// ---- who knows them -----------------------------------------------------------------------------

void Attackers::compare_rosters() {
  if (outsiders_.empty()) return;
  note_who_knows();
  timeline_.after(compare_rosters_every, [this] { compare_rosters(); });
}

void Attackers::note_who_knows() {
  for (const auto& [outsider, id, key] : outsiders_) {
    const auto knows = [&](const auto& host) {
      if (host->index() == outsider || !host->has_lived()) return true;
      const auto roster = host->roster();
      // A forger can feign its own removal.
      if (is_forger(outsider)) return expulsions_.is_known_to(roster);
      if (roster.membership_history().is_forgotten(id)) return true;
      const auto* contact = roster.find(id);
      return !key.empty() && contact != nullptr && is_former_key_of(*contact, key);
    };
    const auto lists_it = [&](const auto& host) {
      return host->has_lived() && host->roster().contains(cluster_.at(outsider).id());
    };
    if (cluster_.is_thief(outsider))
      auditor_.leaks().set_admitted(outsider, cluster_.at(outsider).id() != id &&
                                                  std::ranges::any_of(cluster_.hosts(), lists_it));
    if (std::ranges::all_of(cluster_.hosts(), knows)) {
      auditor_.leaks().on_shut_out(outsider, timeline_.time());
    } else {
      auditor_.leaks().on_let_in(
          outsider);  // Some host does not know yet, or has lost it with its disk.
    }
  }
}

// `host` has accepted the hello of `peer`.
void Attackers::check_link_to_outsider(std::size_t host, std::size_t peer) {
  if (is_barred(host, peer)) {
    logbook_.add({{Invariant::expelled_keys_get_no_link,
                   std::format("but host {} accepts host {}", host, peer)}});
  }
  if (!incidents_.expelled.contains(peer)) return;
  if (!cluster_.at(host).roster().membership_history().is_forgotten(cluster_.at(peer).id())) return;
  logbook_.add(
      {{Invariant::forgotten_get_no_link, std::format("but host {} accepts host {}", host, peer)}});
}

// `host` has judged the hello of `peer`, which is another host.
void Attackers::check_verdict_on_copies(std::size_t host, std::size_t peer, node::Verdict verdict) {
  if (verdict.act == node::Verdict::Reaction::hang_up) {
    logbook_.add({{Invariant::own_copy_is_noticed, std::format("but not by host {}", host)}});
  }
  if (verdict.reason == node::LinkRefusal::copied &&
      !incidents_.copied.contains(cluster_.at(peer).id())) {
    logbook_.add(
        {{Invariant::restart_is_no_copy, std::format("but host {} refuses host {}", host, peer)}});
  }
}

// `host` has started. `before`: the roster that its disk had, perhaps under another id.
void Attackers::check_still_forgotten(std::size_t host, const membership::Roster& before) {
  for (const auto outsider : incidents_.expelled) {
    const auto id = cluster_.at(outsider).id();
    if (!before.membership_history().is_forgotten(id)) continue;
    if (cluster_.at(host).judge_stranger(id, 0).reason == node::LinkRefusal::forgotten) continue;
    logbook_.add(
        {{Invariant::forgotten_members_stay_known, std::format("but not on host {}", host)}});
  }
}

bool Attackers::can_begin(const Fault& fault) const {
  if (fault.kind != FaultKind::thief) return true;
  const auto host = fault.hosts.front();
  // In the middle of a change the thief would get the new key, too.
  return cluster_.is_ready(host) && !cluster_.at(host).is_changing_key();
}

}
