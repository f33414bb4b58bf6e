// Reads past cuts during the whole run.

#include <algorithm>
#include <chrono>
#include <format>
#include <ranges>

#include "history/obstacles.h"
#include "sim/past_laws.h"
#include "sim/world.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;
using history::Query;

constexpr std::size_t cuts_per_look = 3;
constexpr std::size_t draws_max = 40;  // To find a cut or a selection that the node accepts.

struct CutAnswer {
  std::map<core::Bytes, KeyView, std::less<>> views;
  std::set<core::Bytes, std::less<>> not_kept;
  std::set<core::Bytes, std::less<>> expired_since;
};

// None: the node refuses.
std::optional<CutAnswer> read_cut(const ports::Snapshot& store, Query query,
                                  const history::Circumstances& node) {
  CutAnswer answer;
  do {
    auto page = history::read_page(store, query, node).value();
    if (page.is_refused) return std::nullopt;
    for (const auto& part : page.keys) {
      add_answer(answer.views[part.key], part);
      if (part.not_kept > 0) answer.not_kept.insert(part.key);
      if (part.expired_since > 0) answer.expired_since.insert(part.key);
    }
    query.cursor = std::move(page.cursor);
  } while (!query.cursor.empty());
  return answer;
}

const std::vector<const Version*>& versions_at(const Places& places, core::BytesView place) {
  static const std::vector<const Version*> none;
  const auto found = places.find(core::is_element(place) ? place : core::key_for_users(place));
  return found == places.end() ? none : found->second;
}

bool is_among(const Places& places, const Version& one) {
  return std::ranges::contains(versions_at(places, one.place), one.head, &Version::head);
}

// A version has never reached the host, and the first one that it has in its stead says nothing of
// it.
bool lacks_loser(const Places& received, const Places& made, core::Hlc up_to,
                 const std::vector<core::Stamp>& rumoured) {
  return has_version(made, [&](const Version& lost) {
    if (lost.head.made().hlc > up_to || is_among(received, lost)) return false;
    // A node ignores the rumour of an element from below its completeness.
    if (!core::is_element(lost.place) && std::ranges::contains(rumoured, lost.head.made()))
      return false;
    const auto is_hidden_at = [&](core::BytesView place) {
      const auto& held = versions_at(received, place);
      const auto next = std::ranges::upper_bound(held, lost.head, {}, &Version::head);
      return next != held.end() && (*next)->head.made().origin != lost.head.made().origin &&
             !core::has_seen(**next, lost.head.made());
    };
    return is_hidden_at(lost.place) || is_hidden_at(core::key_for_users(lost.place));
  });
}

// The host lacks a version of the key, and all that its writer made between it and a start.
bool lacks_unsent_write(const Versions& received, const Versions& made, core::BytesView key) {
  return has_version(made.of(key), [&](const Version& lost) {
    if (is_among(received.of(key), lost)) return false;
    bool has_earlier = false;
    bool has_later = false;
    bool has_restarted = false;
    for (const auto& [name, places] : made.keys) {
      for (const auto* one : places | std::views::values | std::views::join) {
        if (one->head.made().origin != lost.head.made().origin) continue;
        has_restarted |= one->process > lost.process;
        if (one->process == lost.process && is_among(received.of(name), *one))
          (one->head.made() < lost.head.made() ? has_earlier : has_later) = true;
      }
    }
    return !has_earlier || (has_restarted && !has_later);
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
    return began_ + plan_.trouble / 100 * static_cast<std::int64_t>(10 + past_.below(90));
  };
  for (int looks = 0; looks < 2; ++looks)
    timeline_.at(some_time(), [this] { ask_for_past(past_.below(hosts_.size())); });
  for (std::size_t points = 0; points < plan_.knobs.history.points; ++points) {
    timeline_.at(some_time(), [this] {
      points_.push_back({core::cut_of(hosts_[0]->node_time()).second + past_.below(3)});
      for (auto& host : hosts_) host->deliver(node::HistoryRules{points_, {}});
    });
  }
}

// The node takes a snapshot for this small question, and on_past() reads whole cuts from it.
void World::ask_for_past(std::size_t host) {
  if (!hosts_[host]->has_history()) return;
  hosts_[host]->deliver(node::LocalPast{hosts_[host]->reply_to(operator_id, ++orders_),
                                        {Query::Kind::state, core::range_of_prefix("none"), {}}});
}

// After accidents with members, disks and clocks, some versions are meant to reach no other host.
bool World::knows_all_writes() const {
  const auto loses_versions = [](const Fault& fault) {
    return fault.is_accident() && (is_act(fault.kind) || is_attack(fault.kind));
  };
  return outcome_.stats.equal_after > 0s && outcome_.stats.ids_changed == 0 &&
         std::ranges::none_of(plan_.faults, loses_versions) &&
         std::ranges::all_of(
             hosts_, [](auto& host) { return host->versions().begun_again_at() == core::Hlc{}; });
}

void World::on_past(std::size_t host, const node::ListPast::Question& question,
                    const ports::Snapshot& store) {
  if (question.query.kind != Query::Kind::state) return;
  const auto& node = question.circumstances;
  const auto reach = history::read_page(store, question.query, node).value().reach;
  past_of_.insert_or_assign(host, std::pair{node, reach});
  const auto received = hosts_[host]->versions().received();
  if (received.keys.empty()) return;
  Versions made;
  if (knows_all_writes()) {
    for (const auto& each : hosts_) each->versions().add_own(made);
  }
  std::set<core::Cut> cuts;
  for (std::size_t draws = 0; draws < draws_max && cuts.size() < cuts_per_look; ++draws) {
    const auto cut = some_cut(received, node.ledger, past_);
    const Query query{Query::Kind::state, core::range_of_prefix({}, past_.chance(1, 16)), {cut}};
    if (cut.second + 2 > core::cut_of(node.now).second ||
        history::obstacle_to(query, node, reach) || !cuts.insert(cut).second)
      continue;
    judge_cut(host, {query, node}, store, made.keys.empty() ? received : made);
    outcome_.stats.cuts_of_writers += !made.keys.empty();
    outcome_.stats.cuts_under_load += node.ledger.step_at(cut) > 1;
    outcome_.stats.cuts_beyond_seconds += cut < reach.front();
  }
  add(witnesses_.look_at({host, store, node, hosts_[host]->versions()}));
  outcome_.stats.anchored_keys = witnesses_.keys_compared;
  outcome_.stats.roots_found = witnesses_.roots_found;
}

void World::judge_cut(std::size_t host, const node::ListPast::Question& question,
                      const ports::Snapshot& store, const Versions& versions) {
  const auto& [query, node] = question;
  const auto up_to = core::end_of(query.selection.since);
  auto answer = read_cut(store, query, node);
  if (!answer) return add({{"a kept cut is exact", std::format("host {} refuses one", host)}});
  for (const auto key : versions.keys | std::views::keys) {
    if (query.range.contains(key)) answer->views.try_emplace(core::Bytes{key});
  }
  outcome_.tally.add(Basis::cuts, 1);
  outcome_.tally.add(Basis::past_keys, answer->views.size());
  const auto& log = hosts_[host]->versions();
  const auto expired = log.expired();
  const auto now_ms = up_to.ms();
  for (const auto& [key, view] : answer->views) {
    const auto& places = versions.of(key);
    const auto wanted = view_at(key, places, up_to, now_ms);
    if (view == wanted) continue;
    // A number whose value has no past is left out with its increments.
    const auto follows_from = [&](const Places& known) {
      const auto left = view_at(key, known, up_to, now_ms, expired);
      const auto whole = view_at(key, known, up_to, now_ms);
      // An expired field has a row if it was removed with its generation.
      const bool has_some =
          view.values != whole.values && std::ranges::includes(whole.values, view.values) &&
          std::ranges::includes(view.values, left.values) && view.values != left.values;
      return view == whole || view == left || has_some ||
             (answer->expired_since.contains(key) && left != whole &&
              std::ranges::includes(left.values, view.values));
    };
    const auto excuse = [&]() -> Excuse {
      if (answer->not_kept.contains(key)) return Exemption::past_not_kept;
      if (follows_from(places)) return Exemption::expired_past;
      if (may_change_ids() && log.has_returned(key)) return Exemption::past_of_returned;
      const auto is_left_out = [&](const Version& one) {
        const auto is_writer = [&](const auto& each) {
          return each->id() == one.head.stamp.origin;
        };
        return std::ranges::none_of(hosts_, is_writer) &&
               view == view_at(key, places, up_to, now_ms, {one.head.made()}) &&
               std::ranges::any_of(hosts_[host]->journal().records, [&](const auto& lost) {
                 return lost.record.head.stamp == one.head.stamp;
               });
      };
      if (is_ruled(key) && may_change_ids() && has_version(places, is_left_out))
        return Exemption::outside_under_rule;
      const auto received = log.received();
      if (!follows_from(received.of(key))) return {};
      // The host may have refused the rumours of a gap.
      auto taken = rumoured_[host];
      std::erase_if(taken, [&](const core::Stamp& one) {
        return node.ledger.gap_at(core::cut_of(one.hlc), {one.origin}) != nullptr;
      });
      if (lacks_loser(received.of(key), places, up_to, taken)) return Exemption::unheard_loser;
      return excuse_if(lacks_unsent_write(received, versions, key), Exemption::write_before_link);
    }();
    add({{"a kept cut is exact",
          std::format("host {} reads {} at {} as {}, and not as {}", host, text_of_key(key),
                      up_to.ms(), view_text(key, view), view_text(key, wanted)),
          excuse}});
    if (!excuse) tell_versions(host, key, places);
  }
}

void World::tell_versions(std::size_t host, core::BytesView key, const Places& places) {
  if (!has_story_) return;
  auto text = "versions:" + versions_text(places);
  for (const auto& row : hosts_[host]->rows_of(key)) {
    text += std::format("\n  row: {} of {}, ending {} at {} by {}", text_of_key(row.key),
                        rank_text(Rank{row.record.head}), std::to_underlying(row.ending),
                        row.end.ms(), rank_text(Rank{row.successor}));
  }
  const auto& ledger = past_of_.at(host).first.ledger;
  text += std::format("\n  ledger of {}: from {}", core::to_text(hosts_[host]->id()),
                      ledger.begun.second);
  for (const auto& [writer, cuts] : ledger.gaps)
    text +=
        std::format(", gap of {} {}-{}", core::to_text(writer), cuts.first.second, cuts.end.second);
  for (const auto& [cuts, step] : ledger.periods)
    text += std::format(", step {} {}-{}", step, cuts.first.second, cuts.end.second);
  tell(text);
}

}
