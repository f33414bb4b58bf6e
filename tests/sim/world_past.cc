// Reads past cuts during the whole run.

#include <algorithm>
#include <cstdint>
#include <format>
#include <map>
#include <ranges>
#include <set>
#include <utility>

#include "history/query_check.h"
#include "sim/past_laws.h"
#include "sim/world.h"

namespace starling::sim {
namespace {

using history::Query;

constexpr std::size_t cuts_per_look = 3;
constexpr std::size_t draws_max = 40;  // To find a cut that the node accepts.

// The answer lacks only values that have expired by now.
bool is_missing_only_expired(const KeyView& answer, const KeyView& wanted, std::uint64_t now_ms) {
  return answer.values != wanted.values && std::ranges::all_of(wanted.values, [&](const auto& one) {
           return answer.values.contains(one.first) ||
                  std::min(wanted.end_ms, wanted.end_of(one.first)) <= now_ms;
         });
}

}

// ---- cuts ---------------------------------------------------------------------------------------

// A second in which some record was made, or one next to it.
core::Cut World::some_cut(const Versions& versions, const history::Ledger& ledger,
                          core::Prng& prng) {
  if (!ledger.points.empty() && prng.chance(1, 8))
    return ledger.points[prng.below(ledger.points.size())];
  const auto any_of = [&](const auto& all) -> const auto& {
    return *std::next(all.begin(), static_cast<std::ptrdiff_t>(prng.below(all.size())));
  };
  const auto* const version = any_of(any_of(any_of(versions.keys).second).second);
  return {core::cut_of(version->head.made().hlc).second + prng.below(3) - 1};
}

void World::plan_looks_at_past() {
  const auto some_time = [this] {
    return began_ + plan_.fault_period / 100 * static_cast<std::int64_t>(10 + past_.below(90));
  };
  for (int looks = 0; looks < 2; ++looks)
    timeline_.at(some_time(), [this] { ask_for_past(past_.below(cluster_.hosts().size())); });
  for (std::size_t points = 0; points < plan_.knobs.history.points; ++points) {
    timeline_.at(some_time(), [this] {
      points_.push_back({core::cut_of(cluster_.at(0).node_time()).second + past_.below(3)});
      for (auto& host : cluster_.hosts()) host->deliver(node::HistoryRules{points_, {}});
    });
  }
}

// The node takes a snapshot for this small question, and on_past() reads whole cuts from it.
void World::ask_for_past(std::size_t host) {
  if (!cluster_.at(host).has_history()) return;
  cluster_.at(host).deliver(
      node::LocalPast{cluster_.at(host).reply_to(operator_id, cluster_.next_ticket()),
                      {Query::Kind::state, core::range_of_prefix("none"), {}}});
}

void World::on_past(std::size_t host, const node::ListPast::Question& question,
                    const ports::Snapshot& store) {
  if (question.query.kind != Query::Kind::state) return;
  const auto& node = question.circumstances;
  const auto reach = history::read_page(store, question.query, node).value().reach;
  past_of_.insert_or_assign(host, std::pair{node, reach});
  const auto received = cluster_.at(host).versions().received();
  if (received.keys.empty()) return;
  std::set<core::Cut> cuts;
  for (std::size_t draws = 0; draws < draws_max && cuts.size() < cuts_per_look; ++draws) {
    const auto cut = some_cut(received, node.ledger, past_);
    const Query query{Query::Kind::state, core::range_of_prefix({}, past_.chance(1, 16)), {cut}};
    if (cut.second + 2 > core::cut_of(node.now).second ||
        history::check_query(query, node, reach) || !cuts.insert(cut).second)
      continue;
    judge_cut(host, {query, node}, store, cluster_.at(host).versions().received(core::end_of(cut)));
    logbook_.stats().cuts_under_load += node.ledger.step_at(cut) > 1;
    logbook_.stats().cuts_beyond_seconds += cut < reach.front();
  }
  logbook_.add(witnesses_.look_at({host, store, node, cluster_.at(host).versions()}));
  logbook_.stats().anchored_keys = witnesses_.keys_compared;
  logbook_.stats().roots_found = witnesses_.roots_found;
}

void World::judge_cut(std::size_t host, const node::ListPast::Question& question,
                      const ports::Snapshot& store, const Versions& versions) {
  const auto& node = question.circumstances;
  auto query = question.query;
  const auto up_to = core::end_of(query.selection.since);
  std::map<core::Bytes, KeyAnswer> answers;
  do {
    const auto page = history::read_page(store, query, node).value();
    if (page.is_refused)
      return logbook_.add(
          {{Invariant::kept_cut_is_exact, std::format("host {} refuses one", host)}});
    for (const auto& part : page.keys) {
      if (!is_uploaded(part.key)) answers[part.key].add(part);
    }
    query.cursor = page.cursor;
  } while (!query.cursor.empty());
  for (const auto key : versions.keys | std::views::keys) {
    if (query.range.contains(key)) answers.try_emplace(core::Bytes{key});
  }
  logbook_.tally().add(Basis::cuts, 1);
  logbook_.tally().add(Basis::past_keys, answers.size());
  for (const auto& [key, answer] : answers) {
    const auto& [view, is_uncertain, is_whole] = answer;
    const auto& chains = versions.of(key);
    const auto wanted = view_at(key, chains, up_to, up_to.ms());
    if (is_whole && view == wanted) continue;
    // The values beside a missing one must be right, unless that one decides the type.
    const bool is_part = std::ranges::includes(wanted.values, view.values) ||
                         (is_uncertain && view.type < wanted.type);
    if (!is_whole && !is_uncertain && is_part &&
        is_missing_only_expired(view, wanted, node.now.ms())) {
      logbook_.tally().add(Basis::expired_keys, 1);
      continue;
    }
    const auto excuse = excuse_if(!is_whole && is_part, Exemption::past_not_kept);
    logbook_.add(
        {{Invariant::kept_cut_is_exact,
          std::format("host {} reads {} at {} as {}, and not as {}", host, text_of_key(key),
                      up_to.ms(), view_text(key, view), view_text(key, wanted)),
          excuse}});
    if (!excuse) tell_versions(host, key, chains);
  }
}

void World::tell_versions(std::size_t host, core::BytesView key, const Chains& chains) {
  if (!logbook_.has_story()) return;
  auto text = "versions:" + versions_text(chains);
  for (const auto& row : cluster_.at(host).rows_of(key)) {
    text += std::format("\n  row: {} of {}, ending {} at {} by {}", text_of_key(row.key),
                        rank_text(Rank{row.record.head}), std::to_underlying(row.ending),
                        row.end.ms(), rank_text(Rank{row.successor}));
  }
  const auto& ledger = past_of_.at(host).first.ledger;
  text += std::format("\n  ledger of {}: from {}", core::to_text(cluster_.at(host).id()),
                      ledger.begun.second);
  for (const auto& [writer, cuts] : ledger.gaps)
    text +=
        std::format(", gap of {} {}-{}", core::to_text(writer), cuts.first.second, cuts.end.second);
  for (const auto& [cuts, step] : ledger.periods)
    text += std::format(", step {} {}-{}", step, cuts.first.second, cuts.end.second);
  logbook_.tell(text);
}

}
