// The end of a run: waits until the hosts agree, and checks their records against the promises.

#include <algorithm>
#include <chrono>
#include <format>

#include "core/limits.h"
#include "gossip/limits.h"
#include "node/limits.h"
#include "sim/world.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;

// Longest time until all hosts are equal. It covers the after-effects of faults: blocked links,
// records held back because of a clock 8 s ahead, backoffs of 15 s.
constexpr core::Duration equal_within = 30s + gossip::limits::catch_up_max;
constexpr core::Duration quiet_for = 12s;
// Equal hosts can differ for a moment: some apply a cut earlier than others, and a step of the
// horizon suspends the exchange of roots until it has reached all members.
constexpr core::Duration equal_again_within = 8s;
// Unchanged roots are sent at every 8th cut only. Acknowledgements need two more rounds, and the
// purge runs once a second. Before the first step of the horizon all of this happens twice.
constexpr core::Duration acknowledged_within = 35s;
// In a large cluster frontiers and acknowledgements travel from neighbour to neighbour. A purge
// needs up to four such rounds, and each may begin a step of the horizon later.
constexpr core::Duration round_if_large = 30s;
constexpr core::Duration directories_seen_every = 1100ms;  // One host each time.

bool changes_members(FaultKind kind) {
  return is_act(kind) || kind == FaultKind::expel || kind == FaultKind::thief;
}

}

std::vector<node::Status> World::statuses() {
  std::vector<node::Status> all;
  for (auto& host : hosts_) {
    if (auto status = host->status()) all.push_back(std::move(*status));
  }
  return all;
}

std::optional<std::string> World::what_differs() {
  const auto all = statuses();
  if (auto difference = sim::what_differs(all, members_, apart_)) return difference;
  std::vector<HostState> standings;
  for (std::size_t i = 0; i < hosts_.size(); ++i) {
    if (auto status = hosts_[i]->status()) standings.push_back({*status, contents_of(i)});
  }
  return sim::what_differs(standings, members_, apart_);
}

bool World::is_large() const { return members_ > node::limits::small_cluster_members_max; }

bool World::is_equal_soon() {
  const auto timeout = timeline_.time() + (is_large() ? round_if_large : equal_again_within);
  while (!is_equal() && timeline_.time() < timeout) timeline_.run_until(timeline_.time() + 300ms);
  return is_equal();
}

// Every record that may be purged up to this stamp must be gone by now.
core::Hlc World::purgeable_until() {
  const auto wait = acknowledged_within + std::chrono::seconds{plan_.knobs.horizon_step_seconds};
  const auto waited = std::chrono::duration_cast<std::chrono::milliseconds>(wait).count();
  return core::Hlc::from_ms(static_cast<std::uint64_t>(hosts_[0]->wall().ms - waited));
}

bool World::wait_until_equal() {
  const auto healed = timeline_.time();
  while (timeline_.time() < healed + equal_within) {
    timeline_.run_until(timeline_.time() + 100ms);
    look_at_roots();
    if (!is_equal()) continue;
    outcome_.stats.equal_after = timeline_.time() - healed;
    return true;
  }
  add({{"convergence", std::format("not equal {} s after healing: {}", seconds_of(equal_within),
                                   what_differs().value_or("just now"))}});
  for (const auto& status : statuses()) {
    std::string members;
    for (const auto& member : status.members) {
      members += std::format(" {}:{}{}", member.name, membership::name_of(member.state),
                             member.is_linked ? "+" : "-");
    }
    tell(std::format(
        "{}: cut {}, horizon {}, {} up to {}, root {} of {}, roster {} of {:x}, held {}, "
        "settling {}, {} sessions, {} calls waiting;{}",
        status.name, status.cut.second, status.horizon.ms(),
        status.is_current ? "current" : "behind", status.completeness.ms(),
        status.root ? "told" : "untold", status.root ? status.root->count : 0,
        status.roster_members, status.roster_hash, status.future_records, status.settling_versions,
        status.sessions_open, status.pending_calls, members));
  }
  for (std::size_t i = 0; i < hosts_.size(); ++i) {
    core::Hlc newest;
    for (const auto& [key, record] : contents_of(i)) {
      newest = std::max(newest, record.head.made().hlc);
    }
    tell(std::format("host {}: its newest record is stamped {}", i, newest.ms()));
  }
  return false;
}

void World::look_at_roots() {
  if (timeline_.time() < next_look_) return;
  next_look_ = timeline_.time() + 700ms;  // Not a multiple of any other period.
  std::map<core::ClusterId, std::vector<View>> views;
  for (std::size_t i = 0; i < hosts_.size(); ++i) {
    const auto status = hosts_[i]->status();
    if (!status || !status->root || !hosts_[i]->is_in_step()) continue;
    // The root of a host still includes corrupt records that were never read.
    if (!hosts_[i]->everything().corrupt.empty()) continue;
    views[hosts_[i]->cluster()].push_back(
        {i, status->cut, status->horizon, *status->root, contents_of(i)});
  }
  for (const auto& [cluster, theirs] : views) {
    outcome_.stats.root_checks +=
        static_cast<std::uint64_t>(std::ranges::count_if(theirs, is_settled));
    add(check_roots(hosts_[theirs.front().host]->digest_key(), theirs));
  }
}

// After clocks were ahead, stamps stay ahead. The horizon follows them, and TTLs do not.
void World::check_has_ended(std::size_t host, const core::RecordHead& purged) {
  if (newest_wall_ == core::Hlc{} || purged.made().hlc <= newest_wall_) return;
  const auto is_live_for = [&](const auto& each) {
    return purged.is_live(core::hlc_of(each->wall()).ms());
  };
  if (!std::ranges::all_of(hosts_, is_live_for)) return;
  add({{"no record is purged before its end",
        std::format("but {} on host {}", stamp_text(purged.stamp), host)}});
}

void World::check_quiet() {
  // Sessions that were still open may end first. One that lost a frame ends by its timeout.
  timeline_.run_until(timeline_.time() + core::limits::session_timeout + 3s);
  const auto before = statuses();
  timeline_.run_until(timeline_.time() + quiet_for);
  const auto after = statuses();
  for (std::size_t i = 0; i < after.size(); ++i) add(check_no_repair(before[i], after[i]));
  // A node writes small notes about itself now and then, so it may not be at rest at this moment.
  const auto rests = [](const node::Status& status) { return check_rest(status).empty(); };
  for (int i = 0; i < 10 && !std::ranges::all_of(statuses(), rests); ++i) {
    timeline_.run_until(timeline_.time() + 170ms);
  }
  for (const auto& status : statuses()) add(check_rest(status));
  if (!is_equal_soon()) {
    add({{"quiet", "equal hosts became unequal without a write: " + what_differs().value_or("?")}});
  }
  // Wait long enough for the purge of all records that every host held.
  const auto horizon = purgeable_until();
  const std::chrono::seconds step{plan_.knobs.horizon_step_seconds};
  timeline_.run_until(timeline_.time() + acknowledged_within + step - quiet_for);
  const auto timeout = timeline_.time() + (is_large() ? 2 * (round_if_large + step) : 0s);
  for (std::size_t i = 0; i < hosts_.size(); ++i) {
    while (timeline_.time() < timeout && !check_purged(i, contents_of(i), horizon).empty()) {
      timeline_.run_until(timeline_.time() + 1s);
    }
  }
  for (std::size_t i = 0; i < hosts_.size(); ++i) {
    add(check_purged(i, contents_of(i), horizon));
    if (const auto status = hosts_[i]->status()) add(check_counts(*status, contents_of(i)));
  }
}

// Runs the comparison of `starling diff`.
void World::check_comparison() {
  std::size_t peer = 1;
  while (apart_.contains({"n0", "n" + std::to_string(peer)})) ++peer;
  // Repeated, because a moving horizon or a new link can end a comparison early.
  for (int i = 0; i < 5; ++i) {
    hosts_[0]->deliver(node::LocalCompare{hosts_[0]->reply_to(operator_id, ++orders_),
                                          core::to_text(hosts_[peer]->id()), core::all_keys()});
    timeline_.run_until(timeline_.time() + 3s);
    if (comparison_ && comparison_->trouble.empty()) break;
  }
  add(sim::check_comparison(comparison_));
}

void World::look_at_directories() {
  if (plan_.knobs.typed_think_time == core::Duration{}) return;
  if (timeline_.time() > began_ + plan_.trouble) return;
  const auto host = directories_seen_++ % hosts_.size();
  if (const auto stored = stored_on(host)) add(check_metadata(host, *stored));
  timeline_.after(directories_seen_every, [this] { look_at_directories(); });
}

bool World::has_acts() const {
  return std::ranges::any_of(plan_.faults,
                             [](const Fault& fault) { return changes_members(fault.kind); });
}

// Each host is asked for all typed keys, as a client would ask.
void World::check_types() {
  auto& book = typed_.book();
  for (const auto& fault : plan_.faults) {
    if (!changes_members(fault.kind) && (fault.kind != FaultKind::rot || !has_acts())) continue;
    for (const auto host : fault.hosts) book.distrust(host);
  }
  for (std::size_t host = 0; host < hosts_.size(); ++host) {
    typed_.read_all(host);
    book.on_synced(host, hosts_[host]->batches_written());
  }
  for (int i = 0; i < 100 && typed_.snapshots().size() < members_; ++i) {
    timeline_.run_until(timeline_.time() + 100ms);
  }
  if (typed_.snapshots().size() < members_)
    add({{"answers", "a read of all typed keys got no reply"}});
  for (const auto& [host, snapshot] : typed_.snapshots()) {
    const auto violations_before = outcome_.violations.size();
    for (const auto& [key, view] : snapshot.views) {
      add(book.check(key, view, snapshot.now_ms));
      if (!has_acts()) add(book.check_journals(key, view, snapshot.now_ms));
    }
    if (const auto stored = stored_on(host)) {
      add(check_metadata(host, *stored));
      add(check_swept(host, *stored));
    }
    if (outcome_.violations.size() > violations_before) break;  // The others hold the same records.
  }
}

void World::audit() {
  auto& stats = outcome_.stats;
  const auto contents = contents_of(0);
  core::Hlc horizon;
  for (const auto& status : statuses()) horizon = std::max(horizon, status.horizon);
  for (std::size_t i = 0; i < hosts_.size(); ++i) {
    if (!hosts_[i]->has_lived()) continue;
    const auto held = contents_of(i);
    auto safe = holdings_.rescued();
    add_siblings(safe, held);
    auto found = check_promises(clients_.history(), without_typed_keys(without_siblings(held)),
                                horizon, safe, retired_);
    if (!found.empty()) tell(std::format("host {} breaks promises", i));
    add(found);
    if (!found.empty()) break;  // The other hosts hold the same records.
  }
  add(check_answers(clients_.history()));
  add(stamps_.violations());
  add(holdings_.violations());
  add(clients_.reads().violations());
  add(leaks_.violations());
  add(typed_.violations());
  add(typed_.book().violations());
  if (!has_acts()) {
    add(conflicts_.violations());
    std::set<SiblingBook::Write> set_aside;
    for (auto& host : hosts_) set_aside.merge(host->set_aside());
    add(siblings_.check(contents, set_aside));
  }
  const bool are_clocks_ahead =
      std::ranges::contains(plan_.faults, FaultKind::clocks_ahead, &Fault::kind);
  const bool were_all_ahead = are_clocks_ahead && plan_.faults.size() == 1 &&
                              plan_.faults.front().hosts.size() == plan_.hosts;
  if (were_all_ahead && stats.ids_changed > 0) {
    add({{"clocks that were ahead together set nothing aside", "but a host has taken a new id"}});
  }
  stats.siblings = siblings_.siblings();
  stats.conflicts = conflicts_.journaled();
  stats.false_conflicts = conflicts_.false_ones();
  stats.typed_conflicts = conflicts_.journaled(true);
  stats.false_typed_conflicts = conflicts_.false_ones(true);
  stats.falsely_lost_to_deletes = typed_.book().false_ones();
  stats.lost_to_deletes = typed_.book().journaled_by_deletes();
  stats.typed_commands = typed_.book().commands_run();
  for (const auto& status : statuses()) {
    const auto& counters = status.counters;
    if (counters.same_stamp_conflicts > 0 && !had_twins_) {
      add({{"stamps unique", status.name + " met two records under one stamp"}});
    }
    if (counters.lost_below_horizon > 0 && rotten_.empty()) {
      add({{"no record below the horizon is lost",
            std::format("{} gained {} records", status.name, counters.lost_below_horizon)}});
    }
    // After acts, a host may receive messages for another node that had its address before.
    // A host whose clock is right meets horizons in the future while the others are ahead.
    if (counters.protocol_errors > 0 && !has_acts() && !are_clocks_ahead) {
      add({{"protocol", std::format("{} met {} messages that made no sense", status.name,
                                    counters.protocol_errors)}});
    }
    stats.sessions_repaired += counters.sessions_repaired;
    stats.sessions_failed += counters.sessions_failed;
    stats.records_repaired += counters.exchanged_in;
    stats.records_by_rumour += counters.rumours_taken;
    stats.future_records += counters.future_records;
    stats.corrupt_found += counters.corrupt_records;
  }
  stats.records = contents.size();
  for (const auto& [key, record] : contents) {
    stats.context_bytes += core::encoded_size(record.context);
    if (core::is_element(key)) ++stats.elements;
  }
  stats.acknowledged = clients_.acknowledged();
  stats.refused = clients_.refused();
  stats.may_be_lost = static_cast<std::uint64_t>(
      std::ranges::count_if(clients_.history().writes(), &Write::may_be_lost));
  stats.datagrams = network_.datagrams();
  stats.frames = network_.frames();
  outcome_.trace = trace_.hash();
  outcome_.plan = plan_;
}

}
