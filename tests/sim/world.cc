#include "sim/world.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <format>
#include <utility>

#include "core/limits.h"
#include "sim/agreement.h"
#include "sim/time_limits.h"
#include "transport/link_pool.h"
#include "wire/codec.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;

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
  return {.take_down = [this](std::size_t host, FaultKind how) { faults_.take_down(host, how); },
          .is_out_of_reach = [this](std::size_t host) { return attackers_.is_out_of_reach(host); },
          .forget_forged_ids = [this] { attackers_.forget_forged_ids(); }};
}

FaultInjector::Callbacks World::callbacks_of_faults() {
  return {.on_process_ended = [this](std::size_t host) { correctors_.erase(host); },
          .ask_for_past = [this](std::size_t host) { ask_for_past(host); }};
}

Outcome World::run() {
  for (std::size_t i = 0; i < plan_.hosts; ++i) {
    timeline_.after(core::Duration{static_cast<std::int64_t>(prng_.below(2'000'000'000))},
                    [this, i] { faults_.start(i); });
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
    timeline_.at(began_ + fault.from, [this, &fault] { faults_.begin(fault); });
    timeline_.at(began_ + fault.from + fault.lasts, [this, &fault] { faults_.end(fault); });
  }
  if (plan_.satellites > 0) start_satellites();
  if (plan_.is_calm) run_calm();
  timeline_.run_until(began_ + plan_.fault_period);
  faults_.heal();
  wait_out_leads();
  if (plan_.steady) run_steady();
  clients_.stop();
  typed_.stop();
  if (satellites_) satellites_->hold_uploads();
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
    if (satellites_) satellites_->set_quiet(true);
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
  if (satellites_) satellites_->set_quiet(false);
  if (are_equal && plan_.knobs.history.is_on) check_undo();
  if (are_equal && satellites_) logbook_.stats().satellites = satellites_->audit();
  if (satellites_) logbook_.tally().add(Basis::uploaded_entries, satellites_->entries_checked());
  logbook_.tally().add(Basis::satellites, plan_.satellites);
  logbook_.separate_unpromised();
  return std::move(logbook_.outcome());
}

void World::start_satellites() {
  SatelliteRun::Options options{.satellites = plan_.satellites,
                                .seed = plan_.seed,
                                .knobs = plan_.knobs,
                                .shared_prefixes = {"key-1", "key-2", "session-", "typed-"},
                                .own_prefixes = {"key-3", "key-4", "key-6", "key-8", "key-9"},
                                .is_ordinary = plan_.profile == Profile::ordinary};
  options.uploads = {.calls = plan_.may_run_out_of_space() ? 60U : 250U,
                     .may_lose_writes = auditor_.may_change_ids(),
                     .may_revert = plan_.has(FaultKind::put_back) || plan_.has(FaultKind::clone) ||
                                   plan_.has(FaultKind::copied_image)};
  for (std::size_t host = 0; host < plan_.hosts; ++host)
    options.members.push_back(&cluster_.at(host));
  const auto report = [this](Violation violation) {
    // The undo that follows the audit may delete a set.
    if (violation.invariant == Invariant::replacement_leaves_no_gap && auditor_.is_audited())
      return;
    // After a removal as absent, the members themselves may go back: see "Dead data" in README.md.
    const bool is_about_past = violation.invariant == Invariant::satellite_never_goes_back ||
                               violation.invariant == Invariant::replacement_leaves_no_gap;
    if (!is_about_past || incidents_.returned.empty()) logbook_.add({std::move(violation)});
  };
  satellites_.emplace(std::move(options), timeline_,
                      Reporter{report, [this](const std::string& text) { logbook_.tell(text); },
                               logbook_.has_story()},
                      [this](core::Duration time) { cluster_.skip(time); });
  cluster_.observe_skips([this](core::Duration time) { satellites_->on_skip(time); });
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
                              (plan_.knobs.typed_think_time != core::Duration{} || satellites_);
      logbook_.add({{Invariant::no_correction_without_fault, act.before,
                     excuse_if(may_differ, Exemption::repair_after_delete)}});
    }
  }
  timeline_.after(policy::cycle, [this] { keep_rules(); });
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

// ---- within a host ------------------------------------------------------------------------------

void World::on_reply(std::size_t host, node::ClientId client, std::uint64_t ticket,
                     node::LocalReply&& reply) {
  if (client != operator_id) {
    faults_.on_client_reply(host);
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
      if (incidents_.stopping.contains(host)) faults_.take_down(host, FaultKind::stop);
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
    logbook_.add({{Invariant::healthy_cluster_logs_no_warning,
                   std::format("host {}: {}", host, notice.text)}});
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

// A node that has written while its clock was ahead is in sync again after 4/3 of its lead. A
// longer lead needs a member that confirms the date, so that one is left to wait for.
void World::wait_out_leads() {
  if (cluster_.wall_lead_ms_max() <= core::limits::clock_jump_ms) return;
  // The date of a wrong time server may have to end first.
  for (int round = 0; round < 2; ++round) {
    timeline_.run_until(timeline_.time() + 2s);  // Some restart at the right time.
    std::int64_t lead_ms = 0;
    for (const auto& status : cluster_.statuses()) {
      if (status.clock_lead_ms <= core::limits::clock_lead_ms_max)
        lead_ms = std::max(lead_ms, status.clock_lead_ms);
    }
    if (lead_ms <= core::limits::clock_close_ms) return;
    cluster_.skip(1ms * stability::end_of_lead_ms(lead_ms));
  }
}

}
