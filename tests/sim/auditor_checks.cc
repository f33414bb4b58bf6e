// Checks the records on the hosts against the promises, mostly at the end of a run.

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <format>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/context.h"
#include "core/key.h"
#include "sim/auditor.h"
#include "sim/metadata_check.h"
#include "sim/time_limits.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;

constexpr core::Duration directories_seen_every = 1100ms;  // One host each time.

}

// Every record that may be purged up to this stamp must be gone by now.
core::Hlc Auditor::purgeable_until() {
  const auto wait = acknowledged_within + std::chrono::seconds{plan_.knobs.horizon_step_seconds};
  const auto waited = std::chrono::duration_cast<std::chrono::milliseconds>(wait).count();
  return core::Hlc::from_ms(cluster_.at(0).node_time().ms() - static_cast<std::uint64_t>(waited));
}

void Auditor::look_at_roots() {
  if (timeline_.time() < next_look_) return;
  next_look_ = timeline_.time() + 700ms;  // Not a multiple of any other period.
  std::map<core::ClusterId, std::vector<View>> views;
  for (std::size_t i = 0; i < cluster_.hosts().size(); ++i) {
    const auto status = cluster_.at(i).status();
    if (!status || !status->root || !cluster_.at(i).is_in_step()) continue;
    View view{i, status->cut, status->horizon, *status->root, cluster_.contents_of(i)};
    if (incidents_.rotten.empty() || cluster_.at(i).everything().corrupt.empty()) {
      views[cluster_.at(i).cluster()].push_back(std::move(view));
    } else {  // Its root still includes corrupt records that were never read.
      logbook_.add(
          with_excuse(check_roots(cluster_.at(i).digest_key(), {view}), Exemption::corrupt_record));
    }
  }
  for (const auto& [cluster, theirs] : views) {
    logbook_.stats().root_checks +=
        static_cast<std::uint64_t>(std::ranges::count_if(theirs, is_settled));
    logbook_.add(check_roots(cluster_.at(theirs.front().host).digest_key(), theirs));
  }
}

void Auditor::check_has_ended(std::size_t host, const core::RecordHead& purged) {
  // TypeBook notices if an increment needed this TTL record.
  if (purged.is_retired()) return;
  if (!purged.is_live(cluster_.at(host).node_time().ms())) return;
  logbook_.add({{Invariant::no_purge_before_end,
                 std::format("but {} on host {}", stamp_text(purged.stamp), host)}});
}

void Auditor::check_window(std::size_t host, core::Hlc horizon) {
  const auto window_ms = static_cast<std::uint64_t>(plan_.window_min() / 1ms);
  if (window_ms == 0 || horizon.ms() + window_ms <= latest_time_.ms()) return;
  logbook_.add({{Invariant::no_horizon_enters_window,
                 std::format("host {} has {} at {}", host, horizon.ms(), latest_time_.ms())}});
}

// Nodes that follow each other must not push each other ahead. Only restarts may add their leases.
void Auditor::check_node_time(std::size_t host) {
  constexpr std::int64_t leases_ms = 200;
  const auto lead_ms = static_cast<std::int64_t>(cluster_.at(host).node_time().ms()) -
                       cluster_.at(host).true_date().ms;
  if (lead_ms <= cluster_.wall_lead_ms_max() + leases_ms) return;
  logbook_.add({{Invariant::only_wall_clock_creates_lead,
                 std::format("host {} is {} ms ahead, and no clock was more than {} ms", host,
                             lead_ms, cluster_.wall_lead_ms_max())}});
}

// Lets the tombstone window pass, and waits for the purge of all records that every host held.
void Auditor::check_purges() {
  const auto horizon = purgeable_until();
  // Node time runs slower while it is ahead of the wall clock, so one skip may fall short.
  const auto node_time = [this] {
    return std::chrono::milliseconds{cluster_.at(0).node_time().ms()};
  };
  const auto end = node_time() + plan_.knobs.keep_deletes;
  const std::chrono::seconds step{plan_.knobs.horizon_step_seconds};
  do {
    while (node_time() < end) cluster_.skip(end - node_time());
    timeline_.run_until(timeline_.time() + acknowledged_within + step - quiet_for);
  } while (node_time() < end);  // Hosts that were ahead together may have gone back after the skip.
  // With a window, the rounds of acknowledgements may begin only now.
  const core::Duration rounds = plan_.window() == Window::none ? 0s : quiet_for + step;
  const auto timeout = timeline_.time() + rounds + cluster_.purge_delay_if_metered() +
                       (cluster_.is_large() ? 2 * (round_if_large + step) : 0s);
  for (std::size_t i = 0; i < cluster_.hosts().size(); ++i) {
    while (timeline_.time() < timeout &&
           !check_purged(i, cluster_.contents_of(i), horizon).empty()) {
      timeline_.run_until(timeline_.time() + 1s);
    }
  }
  for (std::size_t i = 0; i < cluster_.hosts().size(); ++i) {
    logbook_.add(check_purged(i, cluster_.contents_of(i), horizon));
    if (const auto status = cluster_.at(i).status())
      logbook_.add(check_counts(*status, cluster_.contents_of(i)));
  }
  check_final_roots();
}

// Hosts tell no roots for a moment while the horizon moves.
void Auditor::check_final_roots() {
  const auto checked = logbook_.stats().root_checks;
  const auto timeout = timeline_.time() + equal_within;
  for (look_at_roots(); logbook_.stats().root_checks == checked; look_at_roots()) {
    if (timeline_.time() > timeout)
      return logbook_.add({{Invariant::root_is_sum, "no root could be checked"}});
    timeline_.run_until(next_look_);
  }
}

void Auditor::look_at_directories() {
  if (plan_.knobs.typed_think_time == core::Duration{}) return;
  if (timeline_.time() > began_ + plan_.fault_period) return;
  const auto host = directories_seen_++ % cluster_.hosts().size();
  const bool is_long_rest = clients_.are_resting() && !incidents_.closed.empty();
  if (!is_long_rest || directories_seen_ % 11 == 0)
    logbook_.add(check_metadata(host, stored_on(host)));
  timeline_.after(directories_seen_every, [this] { look_at_directories(); });
}

// Each host is asked for all typed keys, as a client would ask.
Auditor::TypedSnapshots Auditor::read_typed_keys() {
  typed_.book().on_all_equal();
  for (std::size_t host = 0; host < cluster_.hosts().size(); ++host) typed_.read_all(host);
  for (int i = 0; i < 100 && typed_.snapshots().size() < cluster_.members(); ++i) {
    timeline_.run_until(timeline_.time() + 100ms);
  }
  if (typed_.snapshots().size() < cluster_.members())
    logbook_.add({{Invariant::calls_are_answered, "a read of all typed keys got no reply"}});
  return typed_.take_snapshots();
}

void Auditor::check_types(const TypedSnapshots& early) {
  auto& book = typed_.book();
  // One of two copies of a disk is outside, too, although its id is that of a member.
  book.excuse_removals(
      [this](const core::Stamp& stamp) { return is_outside(stamp) || is_forked(stamp); });
  book.note_unsent([this](const core::Stamp& stamp) {
    return is_late_writer(stamp.origin) && is_outside(stamp);
  });
  for (const auto& host : cluster_.hosts()) book.on_synced(host->index(), host->batches_written());
  const auto last = read_typed_keys();
  std::set<std::string> reported;  // What several answers show counts once.
  const auto report = [&](Violations found) {
    std::erase_if(found, [&](const auto& one) { return !reported.insert(one.detail).second; });
    add_in_hindsight(std::move(found));
  };
  for (const auto* snapshots : {&last, &early}) {
    std::map<core::Bytes, std::optional<KeyView>> judged;
    for (const auto& [host, snapshot] : *snapshots) {
      for (const auto& [key, view] : snapshot.views) {
        if (std::exchange(judged[key], view) == view) continue;
        report(book.check(key, view, snapshot.now_ms));
        if (snapshots == &last) report(book.check_journals(key, view, snapshot.now_ms));
      }
    }
  }
  for (const auto& [host, snapshot] : last) {
    logbook_.add(check_metadata(host, stored_on(host)));
    const auto passed = std::min(purgeable_until(), holdings_.horizon_of(cluster_.book_of(host)));
    const auto leftovers = [&] {
      const auto stored = stored_on(host);
      auto found = check_swept(host, stored);
      for (const auto& [key, view] : snapshot.views) {
        if (view == KeyView{} && book.last_event_ms(key) < passed.ms())
          std::ranges::move(check_gone(host, stored, key), std::back_inserter(found));
      }
      return found;
    };
    // The horizon may have moved a moment ago. A purge can take two passes, a second apart.
    for (int i = 0; i < 20 && !leftovers().empty(); ++i)
      timeline_.run_until(timeline_.time() + 170ms);
    logbook_.add(leftovers());
  }
}

void Auditor::tell_typed_stories() {
  for (const auto& key : typed_.book().keys()) {
    const auto names_it = [&](const Violation& one) {
      return one.detail.contains(text_of_key(key));
    };
    if (std::ranges::any_of(logbook_.violations(), names_it))
      logbook_.tell("commands:" + typed_.book().story_of(key));
  }
}

// The alarms of one process, before it ends.
void Auditor::check_counters(std::size_t host) {
  const auto counters = cluster_.at(host).status(node::Node::Members::none)->counters;
  const auto report = [&](Invariant invariant, std::uint64_t count, const char* what,
                          Excuse excuse) {
    if (count > 0)
      logbook_.add({{invariant, std::format("host {} {}: {}", host, what, count), excuse}});
  };
  report(Invariant::stamps_unique, counters.same_stamp_conflicts, "met two records under one stamp",
         excuse_if(std::ranges::contains(stamps_.violations(), Excuse{Exemption::stamp_of_copies},
                                         &Violation::excuse),
                   Exemption::stamp_of_copies));
  report(Invariant::nothing_lost_below_horizon, counters.lost_below_horizon, "gained records",
         excuse_for_gain(counters.lost_below_horizon));
  if (std::ranges::none_of(plan_.faults, &Fault::is_accident))
    report(Invariant::no_warning_without_cause, counters.counter_rollbacks,
           "reported rollbacks of counters", {});
  // An honest satellite reports it itself if a member drops its link.
  report(Invariant::protocol,
         counters.protocol_errors - cluster_.at(host).satellite_links_dropped(),
         "met messages that made no sense", {});
}

void Auditor::check_writes() {
  core::Hlc horizon;
  for (const auto& status : cluster_.statuses()) horizon = std::max(horizon, status.horizon);
  std::set<std::string> reported;  // What several hosts lack counts once.
  std::optional<Contents> judged;
  for (std::size_t i = 0; i < cluster_.hosts().size(); ++i) {
    const auto held = cluster_.contents_of(i);
    if (!cluster_.at(i).has_lived() || std::exchange(judged, held) == held) continue;
    auto safe = holdings_.rescued();
    add_siblings(safe, held);
    auto found = check_promises(clients_.history(), without_typed_keys(without_siblings(held)),
                                horizon, safe, incidents_.retired);
    std::erase_if(found, [&](const auto& one) { return !reported.insert(one.detail).second; });
    add_in_hindsight(std::move(found));
  }
}

void Auditor::audit() {
  logbook_.add(check_answers(clients_.history()));
  logbook_.add(stamps_.violations());
  add_in_hindsight(holdings_.violations());
  add_in_hindsight(clients_.reads().violations());
  logbook_.add(leaks_.violations());
  logbook_.add(typed_.violations());
  logbook_.add(typed_.book().violations());
  add_in_hindsight(conflicts_.violations());
  for (auto& host : cluster_.hosts()) {
    note_rescue_list(host->index());
    if (host->is_up()) check_counters(host->index());
    check_node_time(host->index());
  }
  add_in_hindsight(siblings_.check(cluster_.contents_of(0), set_aside_));
  logbook_.stats().set_aside = set_aside_.size();
  if (!unexplained_.empty() && !logbook_.allows(Exemption::rescue_list)) {
    logbook_.add({{Invariant::rescue_lists_stay_empty,
                   std::format("{} records were set aside", unexplained_.size())}});
  } else if (!unexplained_.empty() && !may_change_ids()) {
    // A new host may have been cut off before it reached a member.
    const bool are_from_before_join = std::ranges::all_of(
        unexplained_, [this](const auto& one) { return is_outside(one.second); });
    logbook_.add({{Invariant::no_write_lost,
                   "a rescue list has records, but no member, disk or clock has changed",
                   excuse_if(are_from_before_join && !plan_.is_calm, Exemption::rescue_list)}});
  }
  const bool were_all_ahead = plan_.faults.size() == 1 &&
                              plan_.faults.front().kind == FaultKind::clocks_ahead &&
                              plan_.faults.front().hosts.size() == plan_.hosts;
  if (were_all_ahead && logbook_.stats().ids_changed > 0) {
    logbook_.add({{Invariant::common_lead_sets_nothing_aside, "but a host has taken a new id"}});
  }
}

void Auditor::count() {
  auto& stats = logbook_.stats();
  const auto contents = cluster_.contents_of(0);
  stats.siblings = siblings_.siblings();
  stats.conflicts = conflicts_.journaled();
  stats.typed_reads_judged = typed_.book().reads_judged();
  stats.typed_commands = typed_.book().commands_run();
  for (const auto& status : cluster_.statuses()) {
    const auto& counters = status.counters;
    stats.sessions_repaired += counters.sessions_repaired;
    stats.sessions_failed += counters.sessions_failed;
    stats.records_repaired += counters.exchanged_in;
    stats.records_by_rumour += counters.rumours_applied;
    stats.versions_skipped += counters.rumours_skipped;
    stats.coverage_proofs += counters.coverage_proofs;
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
  stats.may_be_lost = static_cast<std::uint64_t>(std::ranges::count(
      clients_.history().writes(), Excuse{Exemption::power_loss}, &Write::excuse));
  auto& tally = logbook_.tally();
  tally.add(Basis::hosts, cluster_.members());
  tally.add(Basis::calls, clients_.calls() + stats.typed_commands + typed_.refused());
  tally.add(Basis::writes, stats.acknowledged + stats.typed_commands);
  tally.add(Basis::typed_commands, stats.typed_commands);
  tally.add(Basis::removals, stats.purged);
  tally.add(Basis::string_entries, stats.conflicts);
  tally.add(Basis::typed_entries, conflicts_.journaled(true));
  tally.add(Basis::delete_entries, typed_.book().journaled_by_deletes());
  tally.add(Basis::entries,
            stats.conflicts + conflicts_.journaled(true) + typed_.book().journaled_by_deletes());
  stats.datagrams = network_.datagrams();
  stats.frames = network_.frames();
}

void Auditor::finish_audit() {
  audit();
  tell_typed_stories();
  count();
  is_audited_ = true;
}

}
