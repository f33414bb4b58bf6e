// Searches for histories of one key that break the laws of src/types/README.md: all short ones, and
// long random ones. Without any one of the rules, the search must find such a history.

#include "model/one_key.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <cstdio>
#include <cstring>
#include <span>
#include <type_traits>
#include <unordered_set>
#include <vector>

#include "core/prng.h"
#include "merkle/hash.h"
#include "model/walks.h"

namespace starling::model::one_key {
namespace {

static_assert(std::has_unique_object_representations_v<State>);

constexpr std::size_t searched_commands_max = 3;
constexpr std::uint64_t walks_in_gate = 20'000;

using Steps = std::vector<Step>;

// The commands that clients use; the host is left open.
const Steps counter{{Act::increment, 0, number},
                    {Act::set, 0, number},
                    {Act::erase, 0, number},
                    {Act::expire, 0, 1},
                    {Act::persist}};
const Steps hash{{Act::set, 0, field_f},  {Act::set, 0, field_g}, {Act::erase, 0, field_f},
                 {Act::erase, 0, number}, {Act::expire, 0, 1},    {Act::persist}};
const Steps everything{{Act::increment, 0, number},
                       {Act::increment, 0, field_f},
                       {Act::increment, 0, field_g},
                       {Act::set, 0, number},
                       {Act::set, 0, field_f},
                       {Act::set, 0, field_g},
                       {Act::erase, 0, number},
                       {Act::erase, 0, field_f},
                       {Act::expire, 0, 1},
                       {Act::expire, 0, 2},
                       {Act::persist}};

const Steps all_talk{{Act::repair, 0, 0, 1}, {Act::repair, 1, 0, 2}, {Act::repair, 2, 0, 0}};

// Steps that are impossible are left out.
std::string replay(const Steps& steps, Rule left_out) {
  State state;
  for (const auto& step : steps) {
    if (auto next = state; next.apply(step, left_out)) state = next;
  }
  return broken_law(state, left_out);
}

// The broken law, and a history from which no step can be removed.
std::string describe(Steps steps) {
  for (auto size = steps.size() + 1; std::exchange(size, steps.size()) > steps.size();) {
    for (auto at = std::ssize(steps) - 1; at >= 0; --at) {
      auto shorter = steps;
      shorter.erase(shorter.begin() + at);
      if (!replay(shorter, Rule::none).empty()) steps = std::move(shorter);
    }
  }
  auto text = replay(steps, Rule::none) + ":";
  for (const auto& step : steps) text += " " + text_of(step);
  return text;
}

class Search {
 public:
  Search(const Steps& commands, std::size_t commands_run_max)
      : commands_{commands}, commands_run_max_{commands_run_max} {
    visit({});
  }

  const std::string& broken() const { return broken_; }
  std::size_t states() const { return known_.size(); }

 private:
  void visit(const State& state) {
    const auto digest = merkle::value_hash({reinterpret_cast<const char*>(&state), sizeof state});
    if (!broken_.empty() || !known_.insert(digest).second) return;
    if (!broken_law(state, Rule::none).empty()) broken_ = describe(way_);
    for (const auto& step : steps_from(state)) {
      auto next = state;
      if (!next.apply(step, Rule::none) || std::memcmp(&next, &state, sizeof state) == 0) continue;
      const auto steps_before = way_.size();
      // Only the random walks let the sweep and the purge lag.
      way_.insert(
          way_.end(),
          {step, {Act::purge, step.host}, {Act::sweep, step.host}, {Act::sweep, step.peer}});
      for (const auto& tidying : std::span{way_}.last(3)) next.apply(tidying, Rule::none);
      visit(next);
      way_.resize(steps_before);
    }
  }

  Steps steps_from(const State& state) const {
    Steps steps;
    if (state.commands() > 0 && !state.has_horizon()) steps.push_back({Act::acknowledge});
    std::size_t hosts_used = 0;  // The others are alike.
    bool has_ttl = false;
    for (std::size_t i = 0; i < state.commands(); ++i) {
      hosts_used = std::max<std::size_t>(hosts_used, state.command(i).step.host + 1);
      has_ttl |= state.command(i).expiry_ms > state.now_ms();
    }
    if (has_ttl) steps.push_back({Act::wait});
    for (std::uint8_t host = 0; host < hosts; ++host) {
      for (auto step : commands_) {
        step.host = host;
        if (state.commands() < commands_run_max_ && host <= hosts_used) steps.push_back(step);
      }
      for (std::uint8_t i = 0; i < state.rumours(); ++i) steps.push_back({Act::hear, host, i});
      steps.push_back({Act::repair, host, 0, static_cast<std::uint8_t>((host + 1) % hosts)});
      steps.push_back({Act::move_horizon, host});
    }
    return steps;
  }

  const Steps& commands_;
  std::size_t commands_run_max_;
  std::unordered_set<std::uint64_t> known_;
  Steps way_;
  std::string broken_;
};

// Now and then all hosts talk, or the horizon would seldom move.
Steps some_steps(core::Prng& prng, const Steps& commands, const State& state) {
  const auto below = [&](std::size_t bound) {
    return static_cast<std::uint8_t>(prng.below(bound));
  };
  const auto host = below(hosts);
  const auto dice = prng.below(100);
  if (dice < 28) {
    auto command = commands[below(commands.size())];
    command.host = host;
    return {command};
  }
  if (dice < 34) return {{Act::wait}};
  const auto newest = static_cast<std::uint8_t>(state.rumours() - 1);
  if (dice < 42) return {{Act::hear, host, newest}, {Act::hear, host, below(state.rumours() + 1)}};
  if (dice < 52) return {{Act::hear, host, below(state.rumours() + 1)}};
  if (dice < 57) return {{Act::give, host, below(places), below(hosts)}};
  if (dice < 63) return {{Act::repair, host, 0, below(hosts)}};
  if (dice < 70) return all_talk;
  if (dice < 76) return {{Act::acknowledge}};
  if (dice < 82) {
    auto steps = all_talk;
    steps.insert(steps.end(), {{Act::acknowledge},
                               {Act::acknowledge},
                               {Act::move_horizon, host},
                               {Act::sweep, 0},
                               {Act::sweep, 1},
                               {Act::sweep, 2}});
    return steps;
  }
  return {{dice < 88 ? Act::move_horizon : dice < 94 ? Act::sweep : Act::purge, host}};
}

// Empty: no walk has broken a law.
std::string walk(std::uint64_t walks) {
  for (const auto seed : seeds_of_walks(walks)) {
    core::Prng prng{seed};
    const auto& commands = seed % 3 == 0 ? counter : seed % 3 == 1 ? hash : everything;
    State state;
    Steps way;
    for (int i = 0; i < 80 && state.commands() < commands_max; ++i) {
      for (const auto& step : some_steps(prng, commands, state)) {
        auto next = state;
        if (!next.apply(step, Rule::none)) continue;
        state = next;
        way.push_back(step);
      }
      if (i % 4 == 3 && !broken_law(state, Rule::none).empty()) return describe(way);
    }
  }
  return {};
}

TEST_CASE("all small histories of one key keep the laws of types") {
  const Steps of_counter{{Act::increment, 0, number}, {Act::set, 0, number}, {Act::expire, 0, 1}};
  const Steps of_hash{{Act::set, 0, field_f},
                      {Act::erase, 0, field_f},
                      {Act::erase, 0, number},
                      {Act::expire, 0, 1}};
  for (const auto* commands : {&of_counter, &of_hash}) {
    const Search search{*commands, searched_commands_max};
    std::printf("one key: %zu states\n", search.states());
    CHECK_MESSAGE(search.broken().empty(), search.broken());
  }
}

TEST_CASE("long random histories of one key keep the laws of types") {
  const auto broken = walk(walks_in_gate);
  CHECK_MESSAGE(broken.empty(), broken);
}

void expect_needed(Rule rule, std::initializer_list<Steps> parts) {
  Steps steps;
  for (const auto& part : parts) steps.insert(steps.end(), part.begin(), part.end());
  CHECK(replay(steps, Rule::none) == "");
  CHECK(replay(steps, rule) != "");
}

TEST_CASE("without any one of the rules for one key, a law of types is broken") {
  using enum Act;
  const Steps horizon_at_0{{acknowledge}, {acknowledge}, {move_horizon, 0}};
  SUBCASE("a host prolongs a key whose end it has not heard of, and others remove the field") {
    expect_needed(Rule::settled_horizon, {{{set, 2, field_f}},
                                          all_talk,
                                          {{expire, 1, 1},
                                           {repair, 1, 0, 0},
                                           {wait},
                                           {expire, 2, 1},
                                           {repair, 1, 0, 2},
                                           {acknowledge}}});
  }
  SUBCASE(
      "a base record without a floor replaces a delete, and a late rumour brings the field back") {
    expect_needed(Rule::base_beyond_horizon,
                  {{{set, 0, field_f}, {erase, 0, number}},
                   {{hear, 1, 0}, {hear, 2, 0}},
                   all_talk,
                   horizon_at_0,
                   {{sweep, 2}, {set, 0, field_g}, {expire, 0, 1}, {hear, 2, 3}, {hear, 2, 0}}});
  }
  SUBCASE("a second TTL brings the expired field back") {
    expect_needed(Rule::floor_after_expiry,
                  {{{set, 0, field_f}, {expire, 0, 1}, {wait}, {set, 0, field_g}, {expire, 0, 1}}});
  }
  const Steps counter_expires{{increment, 2, number}, {expire, 2, 1}};
  SUBCASE("one host keeps an expired share that the writer of a SET has removed") {
    expect_needed(Rule::expire_takes_shares,
                  {counter_expires,
                   all_talk,
                   {{wait}},
                   horizon_at_0,
                   {{increment, 1, number}, {expire, 1, 1}, {sweep, 0}, {set, 0, number}}});
  }
  SUBCASE("a SET reaches a host before the horizon that has removed the expired share") {
    expect_needed(Rule::set_beyond_horizon, {counter_expires,
                                             all_talk,
                                             {{wait}},
                                             horizon_at_0,
                                             {{sweep, 0}, {set, 0, number}, {hear, 2, 2}}});
  }
  SUBCASE("a SET takes the place of an increment that it had not seen") {
    expect_needed(
        Rule::shares_join,
        {{{increment, 1, number}, {hear, 2, 0}, {increment, 1, number}, {set, 2, number}}});
  }
  SUBCASE("a field that arrives after the sweep outlives its delete") {
    expect_needed(Rule::no_late_elements, {{{set, 0, field_f}, {erase, 0, number}},
                                           all_talk,
                                           {{sweep, 0}, {sweep, 2}, {hear, 2, 0}},
                                           horizon_at_0,
                                           {{move_horizon, 2}, {purge, 2}}});
  }
  SUBCASE("a key that was emptied and written again has its old TTL") {
    expect_needed(Rule::creation_ends_ttl,
                  {{{set, 0, field_f}, {expire, 0, 1}, {erase, 0, field_f}, {set, 0, field_g}}});
  }
}

}
}
