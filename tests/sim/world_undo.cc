// Undoes a part of the run after the audit, and repeats that undo.

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <deque>
#include <format>
#include <map>
#include <ranges>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/key.h"
#include "history/query_check.h"
#include "sim/metadata_check.h"
#include "sim/past_laws.h"
#include "sim/undo_laws.h"
#include "sim/world.h"
#include "support/writes.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;
using history::Query;

constexpr std::size_t selections_drawn_max = 40;  // To find one that a node accepts.
constexpr core::Duration undo_ends_within = 30s;
// It is added to the counters without TTLs while an undo runs.
constexpr Writes late_increment = Writes{1} << writes_of_key_max;

std::map<core::Bytes, KeyView> views_in(const ports::Listing& held, std::uint64_t now_ms) {
  std::deque<Version> records;
  Versions versions;
  for (const auto& one : held.records) versions.add(records.emplace_back(one.key, one.record));
  std::map<core::Bytes, KeyView> views;
  for (const auto& [key, chains] : versions.keys)
    views.emplace(key, view_at(key, chains, core::end_of(history::Ledger::never), now_ms));
  return views;
}

bool is_plain_counter(core::BytesView key) {
  return key.starts_with(core::begin_of_user_keys(core::Bytes{typed_prefix} + "0-"));
}

bool is_refused_for_gap(const node::PastPage* answer) {
  return answer != nullptr && answer->page && answer->page->is_refused &&
         answer->page->query_error->kind == history::QueryError::Kind::gap &&
         answer->page->query_error->writer != core::NodeId{};
}

// False: the counter lacks it.
bool take_late_increment(KeyView& view) {
  if ((view.all() & late_increment) == 0) return false;
  if ((view.values[{}] -= late_increment) == 0) view = {};
  return true;
}

}

struct World::Undo {
  enum class Round : std::uint8_t { first, on_other_host, repeated };

  Query query{Query::Kind::undo, core::range_of_prefix({}), {}};
  std::vector<std::size_t> hosts;  // Those that accept the selection.
  Round round = Round::first;
  std::set<std::size_t> used;
  std::set<std::size_t> running;
  std::string refusal;  // The last one.
  bool was_interrupted = false;
  std::map<core::Bytes, std::set<history::Outcome>> outcomes;
  // As they were before this round:
  std::uint64_t began_ms = 0;
  ports::Listing held;
  std::map<std::size_t, VersionLog> logs;
  std::map<std::size_t, Versions> received;
  std::map<std::size_t, std::map<core::Bytes, std::set<core::Stamp>>> shown;
};

void World::prepare_undo(Undo& undo) {
  undo.used.clear();
  undo.outcomes.clear();
  undo.shown.clear();
  const auto& any = cluster_.hosts()[past_of_.begin()->first];
  undo.began_ms = any->node_time().ms();
  undo.held = any->everything();
  for (const auto host : past_of_ | std::views::keys) {
    undo.received[host] = (undo.logs[host] = cluster_.at(host).versions())
                              .received(core::end_of(undo.query.selection.since));
    const auto show = [&](core::BytesView record_key, const core::RecordHead& head) {
      undo.shown[host][core::Bytes{core::key_for_users(record_key)}].insert(head.made());
    };
    for (const auto& one : undo.held.records) show(one.key, one.record.head);
    for (const auto& row : cluster_.at(host).rows_of(undo.query.range.begin)) {
      show(row.key, row.record.head);
      show(row.key, row.successor);
    }
  }
}

void World::choose_selection(Undo& undo) {
  for (std::size_t draws = 0; draws < selections_drawn_max && undo.hosts.empty(); ++draws) {
    const auto host = past_.sample(std::ranges::to<std::vector>(past_of_ | std::views::keys), 1)[0];
    const auto& ledger = past_of_.at(host).first.ledger;
    if (undo.received[host].keys.empty()) continue;
    auto& [since, until, by] = undo.query.selection;
    since = some_cut(undo.received[host], ledger, past_);
    until = past_.chance(1, 3) ? some_cut(undo.received[host], ledger, past_)
                               : core::Cut{core::cut_of(past_of_.at(host).first.now).second - 20};
    by.clear();
    for (auto members = past_.below(3); members > 0; --members)
      by.push_back(cluster_.at(past_.below(cluster_.hosts().size())).id());
    // Under load, the manual advises a kept second. Others lack the values of busy keys.
    const bool takes_any_second = past_.chance(1, 8);
    for (const auto& [each, past] : past_of_) {
      if (!takes_any_second && !past.first.ledger.has_rows_of(since, {})) continue;
      if (since < until && !history::check_query(undo.query, past.first, past.second))
        undo.hosts.push_back(each);
    }
  }
  undo.hosts = past_.sample(undo.hosts, undo.hosts.size());
}

// As `starling history undo` does, page by page.
void World::run_undo(Undo& undo, std::size_t host, core::Bytes cursor) {
  undo.used.insert(host);
  undo.running.insert(host);
  const auto on_page = [this, &undo, host, cursor](const node::LocalReply& reply) {
    const auto* const answer = std::get_if<node::PastPage>(&reply);
    // The writes of an interrupted undo may have come by repair. Their gap refuses a repetition.
    if (undo.was_interrupted && undo.round != Undo::Round::first && is_refused_for_gap(answer)) {
      undo.used.erase(host);
      return void(undo.running.erase(host));
    }
    // After a restart, the node refuses until it has a link.
    if (answer == nullptr || !answer->page || answer->page->is_refused) {
      undo.refusal =
          answer == nullptr
              ? std::format("refusal {}", std::to_underlying(std::get<node::Refused>(reply).why))
          : answer->page
              ? std::format("obstacle {}", std::to_underlying(answer->page->query_error->kind))
              : std::format("hindrance {}", std::to_underlying(answer->refusal_reason));
      return timeline_.after(500ms, [=, this, &undo] { run_undo(undo, host, cursor); });
    }
    for (const auto& plan : answer->page->plans) undo.outcomes[plan.key].insert(plan.outcome);
    if (!answer->page->cursor.empty()) return run_undo(undo, host, answer->page->cursor);
    undo.running.erase(host);
  };
  auto query = undo.query;
  query.cursor = std::move(cursor);
  // The laws go by the versions that the host has received, so they also hold after an outage.
  cluster_.at(host).deliver(node::LocalPast{.reply_to = {operator_id, on_page},
                                            .query = std::move(query),
                                            .writes = true,
                                            .allows_stale = true});
}

bool World::await_undo(Undo& undo) {
  const auto timeout = timeline_.time() + undo_ends_within;
  while (!undo.running.empty() && timeline_.time() < timeout)
    timeline_.run_until(timeline_.time() + 100ms);
  if (!undo.running.empty())
    logbook_.add({{Invariant::undo_ends, "a page is not answered: " + undo.refusal}});
  return undo.running.empty() && await_equal().has_value();
}

void World::count_meanwhile(std::size_t host, const core::Bytes& key) {
  node::LocalCall call;
  call.reply_to = cluster_.at(host).reply_to(operator_id, cluster_.next_ticket());
  call.is_write = call.may_run_again = true;
  call.body = [key](node::RecordAccess& records) -> core::Bytes {
    records.collection(key).add(crdt::Decimal::from_integer(late_increment));
    return {};
  };
  cluster_.at(host).deliver(std::move(call));
}

// On one host, on two concurrently, or across a power loss. Another host counts meanwhile.
void World::begin_undo(Undo& undo) {
  const auto first = undo.hosts.front();
  run_undo(undo, first, {});
  if (undo.hosts.size() > 1 && past_.chance(1, 2)) {
    ++logbook_.stats().concurrent_undos;
    run_undo(undo, undo.hosts[1], {});
  }
  for (const auto& key : typed_.book().keys() | std::views::filter(is_plain_counter)) {
    timeline_.after(1ms * past_.below(20), [=, this] { count_meanwhile(first == 0 ? 1 : 0, key); });
  }
  if (plan_.is_calm || !past_.chance(1, 6)) return;
  timeline_.run_until(timeline_.time() + 1ms * past_.below(20));
  ++logbook_.stats().undos_interrupted;
  undo.was_interrupted = true;
  faults_.take_down(first, FaultKind::power_loss);
  faults_.start(first);
  run_undo(undo, first, {});
}

void World::check_undo() {
  // Otherwise new rows would push out those that the chosen selection needs.
  for (auto& host : cluster_.hosts()) host->set_history_bytes_max(HistoryKnobs{}.bytes_max);
  past_of_.clear();
  const auto all =
      std::ranges::to<std::vector>(std::views::iota(std::size_t{0}, cluster_.hosts().size()));
  for (const auto host : past_.sample(all, 3)) ask_for_past(host);
  timeline_.run_until(timeline_.time() + 200ms);
  if (past_of_.empty() || !logbook_.violations().empty()) return;

  Undo undo;
  // An operator undoes uploads on their satellite.
  if (satellites_) undo.query.range.end = core::begin_of_user_keys(uploads_prefix);
  prepare_undo(undo);
  choose_selection(undo);
  if (undo.hosts.empty()) return;
  prepare_undo(undo);  // Now without the versions that were gone at `since`.

  const auto& selection = undo.query.selection;
  auto text = std::format("undo from {} to {} on host {}, by", selection.since.second,
                          selection.until.second, undo.hosts.front());
  for (const auto member : selection.by) text += " " + core::to_text(member);
  logbook_.tell(selection.by.empty() ? text + " all" : text);
  begin_undo(undo);
  if (!await_undo(undo)) return;
  count_not_kept(undo);
  judge_undo(undo);
  auditor_.check_final_roots();

  // Another host may know more, and restore items that the first one has left alone.
  for (const auto round : {Undo::Round::on_other_host, Undo::Round::repeated}) {
    if (round == Undo::Round::on_other_host && undo.hosts.size() == 1) continue;
    logbook_.tell(std::format("the same undo on host {}", undo.hosts.back()));
    undo.round = round;
    prepare_undo(undo);
    run_undo(undo, undo.hosts.back(), {});
    if (!await_undo(undo)) return;
    if (!undo.used.empty()) judge_undo(undo);
  }
  for (const auto host : all) logbook_.add(check_metadata(host, auditor_.stored_on(host)));
  logbook_.tally().add(Basis::undos, 1);
}

void World::count_not_kept(const Undo& undo) {
  const bool is_downsampled = std::ranges::any_of(undo.used, [&](std::size_t host) {
    return !past_of_.at(host).first.ledger.has_rows_of(undo.query.selection.since, {});
  });
  logbook_.tally().add(Basis::undone_keys, undo.outcomes.size());
  if (is_downsampled) logbook_.tally().add(Basis::downsampled_keys, undo.outcomes.size());
  for (const auto& [key, outcomes] : undo.outcomes) {
    if (!outcomes.contains(history::Outcome::not_kept)) continue;
    logbook_.add(
        {{Invariant::undo_restores_every_key, text_of_key(key), Exemption::undo_not_kept}});
    if (is_downsampled) logbook_.tally().add(Basis::downsampled_keys_not_kept, 1);
  }
}

void World::judge_undo(Undo& undo) {
  const auto& judged = cluster_.hosts()[*undo.used.begin()];
  const auto now_ms = judged->node_time().ms();
  const bool is_first = undo.round == Undo::Round::first;
  auto before = views_in(undo.held, now_ms);
  auto after = views_in(judged->everything(), now_ms);
  for (const auto key : undo.received.at(*undo.used.begin()).keys | std::views::keys)
    after.try_emplace(core::Bytes{key});
  for (auto& [key, view] : after) {
    UndoneKey undone{key, undo.query.selection, {}, undo.outcomes[key], now_ms, undo.began_ms};
    for (const auto host : undo.used)
      undone.hosts.emplace_back(undo.received[host].of(key), undo.shown[host][key]);
    std::string fault;
    if (undo.round == Undo::Round::repeated || !undo.query.range.contains(key)) {
      if (view != before[key]) fault = "it must not change";
    } else if (is_first && is_plain_counter(key) && !take_late_increment(view)) {
      fault = "an increment during the undo is lost";
    } else {
      fault = fault_of_undo(undone, before[key], view);
    }
    if (fault.empty()) continue;
    logbook_.add({{is_first ? Invariant::undo_follows_its_rule : Invariant::undo_can_be_repeated,
                   std::format("{} was {}, and is {}: {}", text_of_key(key),
                               view_text(key, before[key]), view_text(key, view), fault)}});
    for (const auto host : undo.used) tell_versions(host, key, undo.received.at(host).of(key));
  }
}

}
