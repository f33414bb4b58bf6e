// All small histories of one key under a conflict rule. Three hosts write and delete, hear of each
// other's writes in any order, repair, and purge. In the end all hold the same, and what they hold
// are exactly the values that no other write had seen.

#include "core/siblings.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <cstdio>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/context.h"

namespace starling::model::siblings_test {
namespace {

constexpr std::size_t hosts = 3;
constexpr std::size_t writes_max = 4;

// What a host does with records: as replica::Merger and Replica::write, without a disk.
struct Host {
  std::optional<core::Record> newest;
  std::map<core::NodeId, core::Record> siblings;
  std::uint64_t clock = 0;

  std::vector<const core::Record*> beside() const {
    std::vector<const core::Record*> all;
    for (const auto& [origin, record] : siblings) all.push_back(&record);
    return all;
  }
  std::vector<const core::Record*> all() const {
    auto all = beside();
    if (newest) all.push_back(&*newest);
    return all;
  }
  void remove_replaced(const core::Record& by) {
    std::erase_if(siblings,
                  [&](const auto& one) { return core::replaces(by, one.second.head.stamp); });
  }
  void take(const core::Record& record) {
    clock = std::max(clock, record.head.stamp.hlc.value);
    if (newest && newest->head == record.head) return;
    if (newest) {
      const bool wins = core::wins_over(record, *newest);
      const auto loser = wins ? *newest : record;
      if (core::stays_as_sibling(wins ? record : *newest, loser, beside())) {
        siblings.insert_or_assign(loser.head.stamp.origin, loser);
      }
    }
    remove_replaced(record);
    if (!newest || core::wins_over(record, *newest)) newest = record;
  }
  void merge_sibling(const core::Record& record) {
    clock = std::max(clock, record.head.stamp.hlc.value);
    if (!core::survives(record, all())) return;
    remove_replaced(record);
    const auto held = siblings.find(record.head.stamp.origin);
    if (held == siblings.end() || core::wins_over(record, held->second)) {
      siblings.insert_or_assign(record.head.stamp.origin, record);
    }
  }
  // What is left of a key's records once the horizon has passed the deletes.
  void purge(core::Hlc horizon) {
    const auto is_gone = [&](const core::Record& record) {
      return record.head.tombstone && record.head.stamp.hlc <= horizon;
    };
    if (newest && is_gone(*newest)) newest.reset();
    std::erase_if(siblings, [&](const auto& one) { return is_gone(one.second); });
  }
};

struct State {
  std::array<Host, hosts> all;
  std::vector<core::Record> sent;                    // Every write, for ever: messages arrive late.
  std::vector<std::set<std::uint64_t>> seen;         // Of each write, by brute force: stamps.
  std::array<std::set<std::uint64_t>, hosts> knows;  // Stamps that a host's content rests on.
  core::Hlc horizon;
};

std::string text_of(const State& state) {
  std::string text = std::to_string(state.horizon.value);
  const auto add = [&](const core::Record& record) {
    text += " " + std::to_string(record.head.stamp.hlc.value) + "." +
            std::to_string(record.head.stamp.origin.value) + (record.head.tombstone ? "x" : "") +
            "(";
    for (const auto& one : record.context) {
      text += std::to_string(one.hlc.value) + "." + std::to_string(one.origin.value) + ",";
    }
    text += ")";
  };
  for (const auto& host : state.all) {
    text += "|" + std::to_string(host.clock);
    if (host.newest) add(*host.newest);
    text += "+";
    for (const auto& [origin, record] : host.siblings) add(record);
  }
  text += "|";
  for (const auto& record : state.sent) add(record);
  for (const auto& known : state.knows) {
    text += "|";
    for (const auto stamp : known) text += std::to_string(stamp) + ",";
  }
  return text;
}

std::uint64_t number_of(const core::Stamp& stamp) {
  return stamp.hlc.value * 8 + stamp.origin.value;
}

void write(State& state, std::size_t at, bool deletes) {
  auto& host = state.all[at];
  const core::NodeId id{at + 1};
  core::Record record;
  record.head.stamp = {{++host.clock}, id};
  record.head.tombstone = deletes;
  record.head.value_hash = deletes ? 0 : number_of(record.head.stamp);
  record.context = core::context_under_rule(host.all(), state.horizon, id);
  host.siblings.clear();
  host.newest = record;
  state.seen.push_back(state.knows[at]);
  state.knows[at].insert(number_of(record.head.stamp));
  state.sent.push_back(record);
}

void hear(State& state, std::size_t at, std::size_t which) {
  const auto& record = state.sent[which];
  if (record.head.stamp.hlc <= state.horizon) return;  // Rumours from below the horizon.
  state.all[at].take(record);
  state.knows[at].insert(number_of(record.head.stamp));
  state.knows[at].insert(state.seen[which].begin(), state.seen[which].end());
}

void repair(State& state, std::size_t a, std::size_t b) {
  const auto give = [&](const Host& from, Host& to) {
    if (from.newest) to.take(*from.newest);
    for (const auto& [origin, record] : from.siblings) to.merge_sibling(record);
  };
  const auto before = state.all[a];
  give(state.all[b], state.all[a]);
  give(before, state.all[b]);
  state.knows[a].insert(state.knows[b].begin(), state.knows[b].end());
  state.knows[b] = state.knows[a];
}

std::string content_of(const Host& host) {
  State one;
  one.all[0] = host;
  one.all[0].clock = 0;
  return text_of(one);
}

bool are_equal(const State& state) {
  return std::ranges::all_of(
      state.all, [&](const Host& host) { return content_of(host) == content_of(state.all[0]); });
}

// Repairs until nothing changes; empty: all is as it must be.
std::string broken_end(State state) {
  for (int round = 0; !are_equal(state); ++round) {
    if (round == 4) return "repair does not end";
    repair(state, 0, 1);
    repair(state, 1, 2);
    repair(state, 2, 0);
  }
  std::set<std::uint64_t> expected;
  for (std::size_t i = 0; i < state.sent.size(); ++i) {
    const auto stamp = number_of(state.sent[i].head.stamp);
    const bool was_seen =
        std::ranges::any_of(state.seen, [&](const auto& seen) { return seen.contains(stamp); });
    if (!was_seen && !state.sent[i].head.tombstone) expected.insert(stamp);
  }
  std::set<std::uint64_t> read;
  const auto held = state.all[0].all();
  for (const auto* record : core::survivors(held)) {
    if (!record->head.tombstone) read.insert(number_of(record->head.stamp));
  }
  return read == expected ? "" : "a value was lost, or came back";
}

class Search {
 public:
  void visit(const State& state, const std::string& way) {
    if (!broken_.empty() || !known_.insert(text_of(state)).second) return;
    if (auto broken = broken_end(state); !broken.empty()) {
      broken_ = broken + ":" + way + "\n" + text_of(state);
      return;
    }
    const auto step = [&](const std::string& name, const auto& act) {
      auto next = state;
      act(next);
      visit(next, way + " " + name);
    };
    for (std::size_t at = 0; at < hosts; ++at) {
      const auto host = std::to_string(at);
      for (const bool deletes : {false, true}) {
        const bool can = state.sent.size() < writes_max &&
                         (!deletes || std::ranges::any_of(state.all[at].all(), is_value));
        if (can) step((deletes ? "del" : "set") + host, [&](State& s) { write(s, at, deletes); });
      }
      for (std::size_t which = 0; which < state.sent.size(); ++which) {
        if (state.sent[which].head.stamp.origin.value == at + 1) continue;
        step("hear" + host + "/" + std::to_string(which), [&](State& s) { hear(s, at, which); });
      }
      const auto other = (at + 1) % hosts;
      step("repair" + host, [&](State& s) { repair(s, at, other); });
      if (state.horizon != core::Hlc{}) {
        step("purge" + host, [&](State& s) { s.all[at].purge(s.horizon); });
      }
    }
    // All members hold everything that was written so far.
    const bool is_held = std::ranges::all_of(
        state.knows, [&](const auto& known) { return known.size() == state.sent.size(); });
    if (is_held && are_equal(state) && !state.sent.empty()) {
      step("horizon", [](State& s) {
        for (const auto& record : s.sent) s.horizon = std::max(s.horizon, record.head.stamp.hlc);
      });
    }
  }

  const std::string& broken() const { return broken_; }
  std::size_t states() const { return known_.size(); }

 private:
  static bool is_value(const core::Record* record) { return !record->head.tombstone; }

  std::set<std::string> known_;
  std::string broken_;
};

TEST_CASE("siblings are exactly the values that no other write had seen, in all small histories") {
  Search search;
  search.visit({}, "");
  std::printf("siblings: %zu states\n", search.states());
  CHECK_MESSAGE(search.broken().empty(), search.broken());
}

}
}
