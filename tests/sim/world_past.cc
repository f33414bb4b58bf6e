// Reads past cuts during the whole run, and undoes a part of the run after the audit.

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
constexpr core::Duration undo_ends_within = 30s;
// It is added to the counters without TTLs while an undo runs.
constexpr Writes late_increment = Writes{1} << writes_of_key_max;
constexpr core::Hlc all_versions{~std::uint64_t{0}};

// A second in which some record was made, or one next to it.
core::Cut some_cut(const Versions& versions, const history::Ledger& ledger, core::Prng& prng) {
  if (!ledger.points.empty() && prng.chance(1, 8))
    return ledger.points[prng.below(ledger.points.size())];
  const auto any_of = [&](const auto& all) -> const auto& {
    return *std::next(all.begin(), static_cast<std::ptrdiff_t>(prng.below(all.size())));
  };
  const auto* const version = any_of(any_of(any_of(versions.keys).second).second);
  return {core::cut_of(version->head.made().hlc).second + prng.below(3) - 1};
}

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

std::map<core::Bytes, KeyView> views_in(const ports::Listing& held, std::uint64_t now_ms) {
  VersionLog log;
  log.begin_again(0, {}, held);
  const auto versions = log.received();
  std::map<core::Bytes, KeyView> views;
  for (const auto& [key, places] : versions.keys)
    views.emplace(key, view_at(key, places, all_versions, now_ms));
  return views;
}

bool is_plain_counter(core::BytesView key) {
  return key.starts_with(core::begin_of_user_keys(core::Bytes{typed_prefix} + "0-"));
}

// False: the counter lacks it.
bool take_late_increment(KeyView& view) {
  if ((view.all() & late_increment) == 0) return false;
  if ((view.values[{}] -= late_increment) == 0) view = {};
  return true;
}

const std::vector<const Version*>& versions_at(const Places& places, core::BytesView place) {
  static const std::vector<const Version*> none;
  const auto found = places.find(core::is_element(place) ? place : core::key_for_users(place));
  return found == places.end() ? none : found->second;
}

bool is_among(const Places& places, const Version& one) {
  return std::ranges::contains(versions_at(places, one.place), one.head, &Version::head);
}

bool lacks_version(const Places& received, const Places& made) {
  return has_version(made, [&](const Version& one) { return !is_among(received, one); });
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

// Some increment has arrived only in a share that was already replaced.
bool lacks_increment(const Places& received) {
  return has_version(received, [&](const Version& share) {
    return share.taken != 0 && !has_version(received, [&](const Version& one) {
             return one.place == share.place && one.added_at == share.added_at &&
                    one.taken != one.amount;
           });
  });
}

// A delete that stays follows a write of the same member in the same second.
bool has_brief_write(const Places& places, const UndoOrder& order) {
  return has_version(places, [&](const Version& erase) {
    const auto& stamp = erase.head.stamp;
    const auto cut = core::cut_of(stamp.hlc);
    return erase.head.tombstone && !order.selects(erase) && cut > order.selection.since &&
           has_version(places, [&](const Version& write) {
             const auto& written = write.head.stamp;
             return write.place == erase.place && written.origin == stamp.origin &&
                    written < stamp && core::cut_of(written.hlc) == cut;
           });
  });
}

}

// ---- cuts ---------------------------------------------------------------------------------------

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

// ---- undo ---------------------------------------------------------------------------------------

struct World::Undo {
  Query query{Query::Kind::undo, core::range_of_prefix({}), {}};
  std::vector<std::size_t> hosts;  // Those that accept the selection.
  std::set<std::size_t> used;
  std::set<std::size_t> running;
  std::set<core::Bytes> not_kept;
  // As they were before the undo:
  std::vector<VersionLog> logs;
  std::map<std::size_t, Versions> received;
  Versions made;
};

void World::choose_selection(Undo& undo) {
  for (std::size_t draws = 0; draws < draws_max && undo.hosts.empty(); ++draws) {
    const auto host = past_.sample(std::ranges::to<std::vector>(past_of_ | std::views::keys), 1)[0];
    const auto& ledger = past_of_.at(host).first.ledger;
    if (undo.received[host].keys.empty()) continue;
    auto& [since, until, by] = undo.query.selection;
    since = some_cut(undo.received[host], ledger, past_);
    until = past_.chance(1, 3) ? some_cut(undo.received[host], ledger, past_)
                               : core::Cut{core::cut_of(past_of_.at(host).first.now).second - 20};
    by.clear();
    for (auto members = past_.below(3); members > 0; --members)
      by.push_back(hosts_[past_.below(hosts_.size())]->id());
    for (const auto& [each, past] : past_of_) {
      if (since < until && !history::obstacle_to(undo.query, past.first, past.second))
        undo.hosts.push_back(each);
    }
  }
  undo.hosts = past_.sample(undo.hosts, undo.hosts.size());
}

// As `starling undo` does, page by page.
void World::run_undo(Undo& undo, std::size_t host, core::Bytes cursor) {
  undo.used.insert(host);
  undo.running.insert(host);
  const auto on_page = [this, &undo, host, cursor](const node::LocalReply& reply) {
    const auto* const answer = std::get_if<node::PastPage>(&reply);
    // After a restart, the node refuses until it has a link.
    if (answer == nullptr || !answer->page || answer->page->is_refused)
      return timeline_.after(500ms, [=, this, &undo] { run_undo(undo, host, cursor); });
    for (const auto& plan : answer->page->plans) {
      if (plan.outcome == history::Outcome::not_kept) undo.not_kept.insert(plan.key);
    }
    if (!answer->page->cursor.empty()) return run_undo(undo, host, answer->page->cursor);
    undo.running.erase(host);
  };
  auto query = undo.query;
  query.cursor = std::move(cursor);
  hosts_[host]->deliver(node::LocalPast{{operator_id, on_page}, std::move(query), true});
}

bool World::await_undo(Undo& undo) {
  const auto timeout = timeline_.time() + undo_ends_within;
  while (!undo.running.empty() && timeline_.time() < timeout)
    timeline_.run_until(timeline_.time() + 100ms);
  if (!undo.running.empty()) add({{"an undo ends", "a page is refused, or gets no answer"}});
  return undo.running.empty() && await_equal().has_value();
}

void World::count_meanwhile(std::size_t host, const core::Bytes& key) {
  node::LocalCall call;
  call.reply_to = hosts_[host]->reply_to(operator_id, ++orders_);
  call.is_write = call.may_run_again = true;
  call.body = [key](node::RecordAccess& records) -> core::Bytes {
    records.collection(key).add(types::Decimal::from_integer(late_increment));
    return {};
  };
  hosts_[host]->deliver(std::move(call));
}

// On one host, on two at once, or across a power loss. Another host counts meanwhile.
void World::begin_undo(Undo& undo) {
  const auto first = undo.hosts.front();
  run_undo(undo, first, {});
  if (undo.hosts.size() > 1 && past_.chance(1, 2)) {
    ++outcome_.stats.undos_at_once;
    run_undo(undo, undo.hosts[1], {});
  }
  for (const auto& key : typed_.book().keys() | std::views::filter(is_plain_counter)) {
    timeline_.after(1ms * past_.below(20), [=, this] { count_meanwhile(first == 0 ? 1 : 0, key); });
  }
  if (plan_.is_calm || !past_.chance(1, 6)) return;
  timeline_.run_until(timeline_.time() + 1ms * past_.below(20));
  ++outcome_.stats.undos_interrupted;
  take_down(first, FaultKind::power_loss);
  start(first);
  run_undo(undo, first, {});
}

void World::check_undo() {
  past_of_.clear();
  const auto all = std::ranges::to<std::vector>(std::views::iota(std::size_t{0}, hosts_.size()));
  for (const auto host : past_.sample(all, 3)) ask_for_past(host);
  timeline_.run_until(timeline_.time() + 200ms);
  if (past_of_.empty() || !outcome_.violations.empty()) return;

  Undo undo;
  for (const auto& host : hosts_) undo.logs.push_back(host->versions());
  for (const auto host : past_of_ | std::views::keys)
    undo.received[host] = undo.logs[host].received();
  choose_selection(undo);
  if (undo.hosts.empty()) return;
  for (const auto& log : undo.logs) log.add_own(undo.made);
  const auto first = undo.hosts.front();
  if (!knows_all_writes()) undo.made = undo.received[first];
  // Otherwise the rows of the undo would push out those that it needs.
  for (auto& host : hosts_) host->set_history_bytes_max(HistoryKnobs{}.bytes_max);

  const auto& selection = undo.query.selection;
  auto text = std::format("undo from {} to {} on host {}, by", selection.since.second,
                          selection.until.second, first);
  for (const auto member : selection.by) text += " " + core::to_text(member);
  tell(selection.by.empty() ? text + " all" : text);
  const auto before = hosts_[first]->everything();
  begin_undo(undo);
  if (!await_undo(undo)) return;
  const auto after = hosts_[first]->everything();
  judge_undo(undo, before, after, false);
  check_final_roots();

  tell(std::format("the same undo on host {}", undo.hosts.back()));
  run_undo(undo, undo.hosts.back(), {});
  if (!await_undo(undo)) return;
  judge_undo(undo, after, hosts_[first]->everything(), true);
  for (const auto host : all) add(check_metadata(host, stored_on(host)));
  outcome_.tally.add(Basis::undos, 1);
}

void World::judge_undo(const Undo& undo, const ports::Listing& held_before,
                       const ports::Listing& held_after, bool is_repeated) {
  const auto first = undo.hosts.front();
  const auto& selection = undo.query.selection;
  const UndoOrder order{selection, core::end_of(selection.since).ms(),
                        hosts_[first]->node_time().ms()};
  auto before = views_in(held_before, order.now_ms);
  auto after = views_in(held_after, order.now_ms);
  for (const auto key : undo.made.keys | std::views::keys) after.try_emplace(core::Bytes{key});
  for (auto& [key, view] : after) {
    const auto& places = undo.made.of(key);
    std::string fault;
    if (is_repeated || !undo.query.range.contains(key)) {
      if (view != before[key]) fault = "it must not change";
    } else if (is_plain_counter(key) && !take_late_increment(view)) {
      add({{"each increment counts once", text_of_key(key) + " has lost one during an undo"}});
    } else {
      fault = fault_of_undo(key, places, order, before[key], view);
      outcome_.tally.add(Basis::undone_keys, view != before[key]);
    }
    if (fault.empty()) continue;
    const auto excuse = excuse_for_undo(undo, key, order);
    add({{is_repeated ? "a second undo changes nothing" : "an undo follows its rule",
          std::format("{} was {}, and is {}: {}", text_of_key(key), view_text(key, before[key]),
                      view_text(key, view), fault),
          excuse}});
    if (!excuse) tell_versions(is_repeated ? undo.hosts.back() : first, key, places);
  }
}

Excuse World::excuse_for_undo(const Undo& undo, const core::Bytes& key, const UndoOrder& order) {
  if (undo.not_kept.contains(key)) return Exemption::undo_not_kept;
  const auto& places = undo.made.of(key);
  for (const auto host : undo.used) {
    const auto& ledger = past_of_.at(host).first.ledger;
    const auto& received = undo.received.at(host).of(key);
    const auto expired = undo.logs[host].expired();
    const auto has_staying = [&](const auto& fits) {
      return has_version(places, [&](const Version& one) {
        const auto cut = core::cut_of(one.head.made().hlc);
        return !order.selects(one.head.made()) && cut > order.selection.since && fits(one, cut);
      });
    };
    if (has_staying([&](auto& one, auto) { return expired.contains(one.head.made()); }))
      return Exemption::undo_of_expired;
    // Under load, such a write may have left no row either.
    const auto is_traceless = [&](const Version& one) {
      return order.selects(one) && expired.contains(one.head.made()) &&
             ledger.step_at(core::cut_of(one.head.stamp.hlc)) > 1;
    };
    if (has_version(places, is_traceless)) return Exemption::undo_of_expired;
    if (!order.selection.by.empty() &&
        has_staying([&](auto&, auto cut) { return ledger.step_at(cut) > 1; }))
      return Exemption::undo_within_step;
    const auto ends_later = [&](auto& gap) { return gap.cuts.end > order.selection.since; };
    if (std::ranges::any_of(ledger.gaps, ends_later) &&
        (lacks_version(received, places) || lacks_version(places, received) ||
         lacks_increment(received)))
      return Exemption::undo_across_gap;
    if (lacks_loser(received, places, all_versions, rumoured_[host]) ||
        lacks_loser(places, received, all_versions, {}))
      return Exemption::unheard_loser;
    const auto is_from_outside = [&](const Version& one) {
      return !is_among(received, one) &&
             !std::ranges::contains(past_of_.at(host).first.members, one.head.made().origin);
    };
    if (lacks_unsent_write(undo.received.at(host), undo.made, key) ||
        has_version(places, is_from_outside))
      return Exemption::write_before_link;
    if (may_change_ids() && undo.logs[host].has_returned(key)) return Exemption::past_of_returned;
  }
  return excuse_if(has_brief_write(places, order), Exemption::undo_of_brief_write);
}

}
