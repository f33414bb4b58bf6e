#include "sim/world.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <format>
#include <string>
#include <utility>
#include <vector>

#include "sim/agreement.h"
#include "sim/time_limits.h"
#include "transport/link_pool.h"
#include "wire/codec.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;

constexpr core::Duration an_operator_looks_after = 8s;  // After the end of the faults.
constexpr core::Duration invite_again_after = 500ms;
constexpr core::Duration nodes_look_after = 500ms;  // At the addresses of their hosts.

}

World::World(Plan plan, bool story)
    : plan_{std::move(plan)},
      began_{timeline_.time()},
      prng_{core::Prng{plan_.seed}.fork("world")},
      network_{timeline_, *this, plan_.knobs, plan_.hosts + plan_.spares + plan_.thieves,
               prng_.fork("network")},
      clients_{timeline_, plan_, prng_.fork("clients"), callbacks_of_clients()},
      typed_{timeline_, plan_, prng_.fork("typed clients"), callbacks_of_clients()},
      attacks_{prng_.fork("attacks")},
      logbook_{plan_, timeline_, incidents_, story} {
  cluster_.create_hosts(*this, prng_);
}

Clients::Callbacks World::callbacks_of_clients() {
  return {
      [this](std::size_t host, node::Event event) { cluster_.at(host).deliver(std::move(event)); },
      [this](std::size_t host, node::ClientId client, std::uint64_t ticket) {
        return cluster_.at(host).reply_to(client, ticket);
      }};
}

Operator::Callbacks World::callbacks_of_operator() {
  return {.take_down = [this](std::size_t host, FaultKind how) { take_down(host, how); },
          .is_out_of_reach = [this](std::size_t host) { return attackers_.is_out_of_reach(host); },
          .forget_forged_ids = [this] { attackers_.forget_forged_ids(); }};
}

Outcome World::run() {
  for (std::size_t i = 0; i < plan_.hosts; ++i) {
    timeline_.after(core::Duration{static_cast<std::int64_t>(prng_.below(2'000'000'000))},
                    [this, i] { start(i); });
  }
  clients_.start();
  if (plan_.steady) clients_.keep_writing(*plan_.steady);
  if (plan_.steady && plan_.steady->narrow) network_.narrow(*plan_.steady->narrow);
  if (!auditor_.may_change_ids() && !plan_.has(FaultKind::closure))
    typed_.book().expect_no_accidents();
  if (plan_.is_within_window()) typed_.book().expect_long_window();
  typed_.book().prefer([this](Exemption exemption) { return logbook_.allows(exemption); });
  typed_.start();
  auditor_.look_at_directories();
  keep_rules();
  if (plan_.changes_keys) timeline_.after(keys_last, [this] { operator_.change_keys(); });
  if (plan_.profile == Profile::ordinary) operator_.store_setting();
  if (plan_.profile != Profile::ordinary) operator_.follow_advice();
  if (plan_.knobs.history.is_on) plan_looks_at_past();
  for (const auto& fault : plan_.faults) {
    timeline_.at(began_ + fault.from, [this, &fault] { begin(fault); });
    timeline_.at(began_ + fault.from + fault.lasts, [this, &fault] { end(fault); });
  }
  if (plan_.is_calm) run_calm();
  timeline_.run_until(began_ + plan_.fault_period);
  heal();
  wait_out_leads();
  if (plan_.steady) run_steady();
  clients_.stop();
  typed_.stop();
  plan_.profile == Profile::ordinary ? operator_.await_recovery() : operator_.free_disk_space();
  auto equal_after = await_equal();
  if (equal_after && operator_.has_leaving_host()) {
    operator_.remove_leaving_host();
    equal_after = await_equal();
  }
  logbook_.stats().equal_after = equal_after.value_or(0s);
  const bool are_equal = logbook_.stats().equal_after > 0s;
  Auditor::TypedSnapshots early;  // More TTLs run now than in the end.
  if (are_equal) {
    ask_for_past(past_.below(cluster_.hosts().size()));
    if (!auditor_.may_change_ids()) logbook_.add(check_shares(cluster_.contents_of(0)));
    early = auditor_.read_typed_keys();
    check_quiet();
    auditor_.check_purges();
    check_comparison();
  }
  auditor_.note_final_roster();
  if (are_equal) {
    auditor_.check_types(early);
    auditor_.check_writes();
  }
  auditor_.finish_audit();
  logbook_.outcome().trace = trace_.hash();
  logbook_.outcome().plan = plan_;
  if (are_equal && plan_.knobs.history.is_on) check_undo();
  logbook_.separate_unpromised();
  return std::move(logbook_.outcome());
}

// Once the hosts have joined, a cluster without faults refuses and repairs nothing.
void World::run_calm() {
  timeline_.run_until(began_ + plan_.settled_after());
  // The first key rotation can cut the links of a first sync, which then gets its time again.
  // Among several new hosts, repairs start over whenever one of their two hosts becomes current.
  const bool may_start_over = plan_.changes_keys || plan_.hosts > 2;
  if (cluster_.is_large() ||
      (may_start_over && !std::ranges::all_of(cluster_.statuses(), &node::Status::is_ready)))
    timeline_.run_until(began_ + std::min(plan_.fault_period, keys_last + plan_.settled_after()));
  const auto settled = cluster_.statuses();
  const auto refused = clients_.refused() + typed_.refused();
  auditor_.reset_repairs();
  timeline_.run_until(began_ + plan_.fault_period);
  // There may be a stranger: it must not stop any write.
  if (const auto all = clients_.refused() + typed_.refused(); all > refused) {
    logbook_.add(
        {{Invariant::no_call_is_refused_without_fault, std::format("{} were", all - refused)}});
  }
  const auto busy = cluster_.statuses();
  for (std::size_t i = 0; i < busy.size(); ++i) {
    logbook_.add(with_excuse(check_no_repair(settled[i], busy[i]), auditor_.excuse_for_repair()));
  }
  if (logbook_.stats().ids_changed > 0) {
    logbook_.add({{Invariant::ids_stay, "a host has taken a new id without a fault"}});
  }
}

// ---- faults -------------------------------------------------------------------------------------

void World::start(std::size_t host) {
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

void World::stop(std::size_t host) {
  if (!cluster_.at(host).is_up()) return;
  incidents_.stopping.insert(host);
  cluster_.order(host, node::LocalAdmin::Act::stop);
}

void World::take_down(std::size_t host, FaultKind how) {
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
  correctors_.erase(host);
  clients_.on_host_down(host, left, has_lost_power);
  typed_.on_host_down(host, left);
  network_.host_down(host, !has_lost_power);
  attackers_.note_who_knows();
}

void World::begin(const Fault& fault) {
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
void World::postpone(const Fault& fault) {
  const auto next = timeline_.time() + 100ms;
  if (plan_.profile && next < began_ + fault.ends_at())
    timeline_.at(next, [this, &fault] { begin(fault); });
}

void World::end(const Fault& fault) {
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
      return ask_for_past(host);  // Before an interrupted sweep has ended.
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
void World::set_ahead(const Fault& fault) {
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

void World::partition(const Fault& fault, bool apart) {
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
bool World::rot(std::size_t host) {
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
      candidates.emplace_back(record.head.stamp, key);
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

void World::keep_rules() {
  using policy::Check;
  using policy::Correction;
  static const policy::Specification rules{
      .id = "sim",
      .version = 1,
      .threshold = 950,
      .is_dry_run = false,
      .rules = {{Check::staleness, 5'000, 1, Correction::exchange},
                {Check::corruption, 0, 1, Correction::verify}}};
  for (std::size_t host = 0; host < cluster_.hosts().size(); ++host) {
    const auto status = cluster_.at(host).status();
    if (!status || !status->is_running()) continue;
    const auto submit = [this, host](node::Event event) {
      cluster_.at(host).deliver(std::move(event));
    };
    auto& corrector = correctors_.try_emplace(host, submit).first->second;
    policy::Documents book;
    book.specifications[rules.id][rules.version].specification = rules;
    corrector.set_documents(book, {});
    policy::Facts facts{.node = *status, .now = cluster_.at(host).wall()};
    const auto acts = corrector.on_time(facts, timeline_.time());
    for (const auto& act : acts.value()) {
      ++logbook_.stats().corrections;
      logbook_.tell(std::format("host {} corrects: {}, because of {}", host,
                                policy::name_of(act.correction), act.before));
      if (!plan_.is_calm || cluster_.has_skipped_time()) continue;
      // Metered links are compared rarely, so the difference that a delete can leave lasts longer.
      const bool may_differ = act.correction == Correction::exchange && plan_.knobs.lans > 1 &&
                              plan_.knobs.typed_think_time != core::Duration{};
      logbook_.add({{Invariant::no_correction_without_fault, act.before,
                     excuse_if(may_differ, Exemption::repair_after_delete)}});
    }
  }
  timeline_.after(policy::cycle, [this] { keep_rules(); });
}

void World::heal() {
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

// ---- between hosts ------------------------------------------------------------------------------

void World::on_send(std::size_t host, node::SendDatagram&& effect) {
  const auto to = cluster_.host_of_address().find(effect.to);
  if (to == cluster_.host_of_address().end()) return;  // A host had this address before.
  auto bytes = cluster_.at(host).pack(effect);
  if (!bytes) return logbook_.add(check_wire("a datagram does not fit", bytes.error().detail));
  if (!*bytes) return;
  attackers_.record_datagram(**bytes);
  network_.send_datagram(host, to->second, **std::move(bytes));
}

void World::on_send(std::size_t host, core::NodeId peer, const node::Frame& frame,
                    core::BytesView bytes) {
  auditor_.check_sent(host, frame, bytes);
  const auto link = cluster_.links_of(host).find(peer);
  if (link == cluster_.links_of(host).end()) return;
  attackers_.check_sent_to_forger(host, link->second, frame);
  // Frames count with their unpacked size. The timing of the pinned seeds depends on that.
  const auto size = wire::encode_frame(frame).size();
  network_.send_frame(host, link->second, core::Bytes{bytes}, size,
                      transport::priority_of(frame.body, size));
}

void World::on_frame(std::size_t to, std::size_t from, const core::Bytes& bytes) {
  trace_.add(bytes);
  auto frame = cluster_.at(to).decode(bytes);
  if (!frame) return logbook_.add(check_wire("a frame", frame.error().detail));
  damage_withheld(to, *frame);
  attackers_.forge(to, from, *frame);
  auditor_.on_received(to, *frame);
  const auto sender = cluster_.linked_as(to, from);
  if (sender) cluster_.at(to).deliver(node::FrameReceived{sender, std::move(*frame)});
}

bool World::is_link_admitted(std::size_t one, std::size_t other) {
  for (const auto& [host, peer] : {std::pair{one, other}, std::pair{other, one}}) {
    auto reason = node::LinkRefusal::other_cluster;
    if (cluster_.hear_hello(host, peer)) {
      const auto verdict = cluster_.at(host).judge(cluster_.at(peer));
      attackers_.check_verdict_on_copies(host, peer, verdict);
      if (verdict.act == node::Verdict::Reaction::link) {
        attackers_.check_link_to_outsider(host, peer);
        continue;
      }
      reason = verdict.reason;
    }
    cluster_.on_refused(host, peer, reason, false);
    // The peer believes the reason of a member only.
    const bool is_by_member =
        reason != node::LinkRefusal::other_cluster && cluster_.at(peer).knows(cluster_.at(host));
    if (!is_by_member && reason != node::LinkRefusal::other_cluster) {
      reason = cluster_.at(peer).judge(cluster_.at(host)).reason;
    }
    cluster_.on_refused(peer, host, reason, is_by_member);
    return false;
  }
  return true;
}

// The hosts get their addresses from DHCP, and their links go on. A host behind a router does not
// notice that the router has another address.
void World::connect_late(const Fault& fault) {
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

// ---- within a host ------------------------------------------------------------------------------

void World::on_reply(std::size_t host, node::ClientId client, std::uint64_t ticket,
                     node::LocalReply&& reply) {
  if (client != operator_id) {
    if (doomed_.contains(host)) {
      timeline_.after(0s, [this, host] { take_down(host, FaultKind::power_loss); });
    }
    const auto* const refused = std::get_if<node::Refused>(&reply);
    const bool may_be_alone = plan_.knobs.pairs.is_on && !plan_.knobs.pairs.answers_alone;
    if (refused != nullptr && !(may_be_alone && refused->why == node::Refusal::alone)) {
      logbook_.add({{Invariant::host_works_without_network,
                     std::format("host {} refuses a call (replica::Refusal {})", host,
                                 std::to_underlying(refused->why)),
                     auditor_.excuse_for_refusal(host, refused->why)}});
    }
    if (client == TypedClients::id) return typed_.on_reply(host, ticket, reply);
    return clients_.on_reply(host, ticket, reply, cluster_.at(host).batches_written());
  }
  if (auto* page = std::get_if<diff::Page>(&reply)) {
    comparison_ = page->summary;
    for (const auto& entry : page->entries) listed_.insert(entry.key);
  }
  if (const auto* holders = std::get_if<node::Holders>(&reply)) holders_ = *holders;
  // Not within the host's own turn: it must not be taken down while it runs.
  if (incidents_.stopping.contains(host) && ticket == ticket_of(node::LocalAdmin::Act::stop)) {
    timeline_.after(0s, [this, host] {
      if (incidents_.stopping.contains(host)) take_down(host, FaultKind::stop);
    });
  }
}

void World::on_notice(std::size_t host, const core::Notice& notice) {
  if (notice.topic == "miscount") {
    logbook_.add(
        {{Invariant::directory_follows_records, std::format("host {}: {}", host, notice.text)}});
  }
  if (is_healthy_ && notice.severity != core::Severity::info &&
      (notice.topic == "session" || notice.topic == "membership" || notice.topic == "rumours")) {
    logbook_.add(
        {{Invariant::healthy_cluster_logs_no_warning, std::format("host {}: {}", host, notice.text),
          notice.topic == "rumours" ? excuse_for_saturation() : Excuse{}}});
  }
  operator_.read_notice(host, notice);
  if (logbook_.has_story())
    logbook_.tell(std::format("host {}: {}: {}", host, notice.topic, notice.text));
}

void World::on_batch(std::size_t host, const ports::Batch& everything) {
  attackers_.check_stored_rosters(host, everything);
  auditor_.on_stored(host, everything);
}

void World::on_event(std::size_t host, const node::Event& event) {
  trace_.add(host, event, timeline_.time());
  auditor_.check_end_of_first_sync(host);
}

}
