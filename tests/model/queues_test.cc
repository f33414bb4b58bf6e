// The rules of lists and streams on bare records, which arrive in any order. A tombstone is purged
// when all hosts hold it. tests/sim/queues.h has the same on real nodes.

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "core/prng.h"
#include "crdt/list_position.h"
#include "crdt/stream.h"
#include "model/walks.h"
#include "replica/write/writer_waits.h"
#include "support/guards.h"

namespace starling::model::queues_test {
namespace {

using namespace std::chrono_literals;
using crdt::ListEnd;

// Three hosts with elements that are written once. Zero is a tombstone.
template <typename Name>
struct Hosts {
  void copy(std::size_t from, std::size_t to, const Name& name) {
    const auto at = held[to].try_emplace(name, held[from].at(name)).first;
    if (held[from].at(name) == 0) at->second = 0;
  }
  void copy_all(std::size_t from, std::size_t to) {
    for (const auto& [name, value] : held[from]) copy(from, to, name);
  }
  // Copies one record; or purges it, if all hosts have its tombstone.
  void gossip(core::Prng& dice) {
    const auto from = dice.below(3);
    if (held[from].empty()) return;
    const auto name =
        std::next(held[from].begin(), static_cast<long>(dice.below(held[from].size())))->first;
    const auto is_dead = [&](const auto& one) { return one.contains(name) && one.at(name) == 0; };
    if (!std::ranges::all_of(held, is_dead)) return copy(from, dice.below(3), name);
    for (auto& one : held) one.erase(name);
  }
  std::vector<Name> live(std::size_t host) const {
    std::vector<Name> names;
    for (const auto& [name, value] : held[host]) {
      if (value != 0) names.push_back(name);
    }
    return names;
  }

  std::array<std::map<Name, std::uint64_t>, 3> held;
};

// Inserts at this index of the sorted `list`.
core::Bytes insert(std::vector<core::Bytes>& list, std::size_t at, const core::Stamp& now,
                   ListEnd side) {
  const auto left = at > 0 ? list[at - 1] : "";
  const auto right = at < list.size() ? list[at] : "";
  const auto position = crdt::position_between(left, right, now, side).value();
  REQUIRE((left < position && (right.empty() || position < right)));
  REQUIRE(crdt::stamp_of_position(position) == now);
  return *list.insert(list.begin() + static_cast<long>(at), position);
}

TEST_CASE("each insert lands where its host has put it, at a position that nobody has had") {
  for (const auto seed : seeds_of_walks(2'000)) {
    core::Prng dice{seed};
    Hosts<core::Bytes> hosts;
    std::array<std::uint64_t, 3> clocks{};  // They drift apart.
    std::set<core::Bytes> used;
    for (int step = 0; step < 120; ++step) {
      const auto host = dice.below(3);
      auto list = hosts.live(host);
      const auto at = dice.below(list.size() + 1);
      if (dice.chance(2, 3)) {
        hosts.gossip(dice);
      } else if (at < list.size() && dice.chance(1, 3)) {
        hosts.held[host][list[at]] = 0;
      } else {
        const auto side = dice.chance(1, 2) ? ListEnd::left : ListEnd::right;
        const auto position = insert(list, at, {{++clocks[host]}, {host + 1}}, side);
        REQUIRE(used.insert(position).second);
        hosts.held[host][position] = 1;
      }
    }
  }
}

TEST_CASE("10,000 inserts fit at random places, and on either side of one item") {
  core::Prng dice{1};
  std::array<std::vector<core::Bytes>, 3> lists;
  for (std::uint64_t size = 0; size < 10'000; ++size) {
    const core::Stamp now{{size + 1}, {1}};
    insert(lists[0], dice.below(size + 1), now, ListEnd::left);
    insert(lists[1], std::min<std::size_t>(size, 1), now, ListEnd::right);
    insert(lists[2], size - std::min<std::size_t>(size, 1), now, ListEnd::left);
  }
}

// Host 0 writes, and host 2 reads. An entry's name is its timestamp, and its value one more than
// its predecessor.
std::string walk_of_stream(std::uint64_t seed) {
  core::Prng dice{seed};
  Hosts<std::uint64_t> hosts;
  std::uint64_t now = 0;
  std::uint64_t last_written = 0;
  std::uint64_t frontier = 0;
  std::set<std::uint64_t> shown{0};
  for (int left = 80; left >= 0; --left) {
    const auto act = left == 0 ? 0 : dice.below(40);
    const auto own = hosts.live(0);
    if (act == 0) {
      hosts.copy_all(0, 2);
      frontier = now;
    } else if (act < 6) {
      hosts.held[0][++now] = last_written + 1;
      last_written = now;
    } else if (act < 9 && !own.empty()) {
      hosts.held[0][own[dice.below(own.size())]] = 0;
    } else if (act < 11) {  // After a count, the writer knows only its live entries.
      last_written = own.empty() ? 0 : own.back();
    } else {
      hosts.gossip(dice);
    }
    for (const auto entry : hosts.live(2)) {
      if (shown.contains(entry)) continue;
      const auto awaited =
          crdt::awaited_by({{entry}, {hosts.held[2][entry] - 1}, {*shown.rbegin()}});
      if (awaited && awaited->value > frontier) break;
      if (entry < *shown.rbegin()) return "order";
      shown.insert(entry);
    }
  }
  return std::ranges::includes(shown, hosts.live(0)) ? "" : "skipped";
}

std::string first_broken_without(core::Guard guard) {
  core::left_out = guard;
  std::string broken;
  for (const auto seed : seeds_of_walks(20'000)) {
    if (broken.empty()) broken = walk_of_stream(seed);
  }
  core::left_out = core::Guard::none;
  return broken;
}

TEST_CASE("a host shows all entries in their writer's order, but only with both rules of waiting") {
  CHECK(first_broken_without(core::Guard::none) == "");
  CHECK(first_broken_without(core::Guard::entry_waits) == "order");
  CHECK(first_broken_without(core::Guard::late_entry_waits) == "order");
}

TEST_CASE(
    "a wait ends after an hour without a record of the writer, and soon for a former member") {
  constexpr core::NodeId us{1}, member{2}, forgotten{3};
  stability::MembershipHistory members;
  members.add({.id = us});
  members.add({.id = member});
  stability::Stability stability{us, {}, {}};
  stability.set_membership_history(members);
  const replica::HeardWrites heard{us, stability, {}};
  replica::Clock clock{replica::Persisted{}};
  replica::WriterWaits waits{{.id = us, .cluster_secret = {}, .disk = {}}, stability, heard, clock};
  const auto due_at = [&](core::Duration time) {
    clock.set_now({core::Instant{time}, {}});
    return waits.on_time().keys.size();
  };
  due_at(0s);
  waits.set("a", {{{7}, member}});
  waits.set("b", {{{7}, forgotten}});
  CHECK(due_at(9s) == 0);
  CHECK(due_at(10s) == 1);
  waits.set("b", {});
  waits.on_record(member);
  CHECK(due_at(1h + 9s) == 0);
  CHECK(due_at(1h + 10s) == 1);
  core::left_out = core::Guard::silence_ends_wait;
  CHECK(due_at(100h) == 0);
  core::left_out = core::Guard::none;
}

TEST_CASE("the wait for a host that was removed as absent lasts until its return is complete") {
  constexpr core::NodeId us{1}, absent{2}, new_id{3};
  constexpr core::Hlc returned{100};
  stability::MembershipHistory members;
  members.add({.id = us});
  members.add(
      {.id = absent, .until = {5}, .reason = stability::RemovalReason::absent, .newest = {5}});
  members.add({.id = new_id, .since = returned});
  stability::Stability stability{us, {}, returned};
  stability.set_membership_history(members);
  const replica::HeardWrites heard{us, stability, {}};
  replica::Clock clock{replica::Persisted{}};
  replica::WriterWaits waits{{.id = us, .cluster_secret = {}, .disk = {}}, stability, heard, clock};
  const auto due_at = [&](core::Duration time) {
    clock.set_now({core::Instant{time}, {}});
    return waits.on_time().keys.size();
  };
  due_at(0s);
  waits.set("sales", {{{7}, absent}});
  REQUIRE(stability.has_caught_up());
  CHECK(due_at(10min) == 0);
  SUBCASE("the older entries have had their chance") {
    stability.declare_complete({returned.value + 1});
    CHECK(due_at(11min) == 1);
  }
  SUBCASE("the host has gone again") { CHECK(due_at(1h) == 1); }
}

TEST_CASE("waiting streams that did not fit are searched for as soon as most waits have ended") {
  constexpr core::NodeId us{1}, writer{2};
  constexpr int streams = 8'000;
  const stability::Stability stability{us, {}, {}};
  const replica::HeardWrites heard{us, stability, {}};
  replica::Clock clock{replica::Persisted{}};
  replica::WriterWaits waits{{.id = us, .cluster_secret = {}, .disk = {}}, stability, heard, clock};
  const auto searches_at = [&](core::Duration time) {
    clock.set_now({core::Instant{time}, {}});
    return waits.on_time().has_unlisted;
  };
  searches_at(0s);
  for (int i = 0; i < streams; ++i) waits.set(std::to_string(i), {{{7}, writer}});
  CHECK(!searches_at(1s));
  for (int i = 1; i < streams; ++i) waits.set(std::to_string(i), {});
  CHECK(searches_at(2s));
  CHECK(!searches_at(3s));
}

}
}
