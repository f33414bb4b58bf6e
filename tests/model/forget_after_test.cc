// The rule of `forget_after` (membership/roll_call.h) against an adversary. The adversary decides
// whose roster reaches whom, who answers a roll call and when, who is overdue, and which present
// member blocks a purge. That covers partitions of any length and shape, lost messages, crashes,
// and clocks that jump.

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <bitset>
#include <optional>
#include <ostream>
#include <utility>
#include <vector>

#include "core/prng.h"
#include "membership/roll_call.h"

namespace starling::model::forget_after_test {
namespace {

using membership::Presence;
using membership::VoterStanding;

constexpr std::size_t ids_max = 10;
using Ids = std::bitset<ids_max>;
const Ids everybody = Ids{}.set();

// Each one takes a part out of the rule.
enum class Flaw {
  none,
  joiner_votes,
  restarted_votes,
  removes_immediately,
  any_roster_answers,
  pardons,
  stopping_receives,
  marked_receives,
  caller_consents
};

struct ToyRoster {
  Ids known, removed, left;
  std::array<VoterStanding, ids_max> standings{};

  Ids members() const { return known & ~removed & ~left; }
  void unite(const ToyRoster& other) {
    known |= other.known;
    removed |= other.removed;
    left |= other.left;
    for (std::size_t id = 0; id < ids_max; ++id)
      standings[id] = members()[id] ? merge(standings[id], other.standings[id]) : VoterStanding{};
  }
  friend bool operator==(const ToyRoster&, const ToyRoster&) = default;
};

class Hosts {
 public:
  explicit Hosts(std::size_t count, Flaw flaw = Flaw::none) : flaw_{flaw}, hosts_(count) {
    for (auto& host : hosts_) host.roster.known = (1U << count) - 1;
  }
  std::size_t size() const { return hosts_.size(); }
  Ids members_at(std::size_t id) const { return hosts_[id].roster.members(); }

  void send_roster(std::size_t from, std::size_t to) {
    if (may_link(from, to)) hosts_[to].roster.unite(hosts_[from].roster);
  }
  void admit(std::size_t inviter) {
    if (size() == ids_max || !is_up(inviter)) return;
    auto roster = hosts_[inviter].roster;
    roster.known.set(size());
    if (flaw_ == Flaw::joiner_votes)
      roster.standings[size()] = {1, VoterStanding::Tenure::established};
    hosts_.push_back({roster});
  }
  // One step of a shutdown. The host answers roll calls until the last one.
  void continue_shutdown(std::size_t id, std::size_t receiver) {
    auto& state = hosts_[id].state;
    if (state == State::serving) {
      if (confirm(id, receiver)) state = State::confirmed;
    } else if (state == State::confirmed) {
      own(id) = own(id).in(VoterStanding::Phase::handed_over);
      state = State::marked;
    } else if (state == State::marked) {
      send_roster(id, receiver);
      state = State::stopped;
    }
  }
  void hand_over(std::size_t id, std::size_t receiver) {
    for (int step = 0; step < 3; ++step) continue_shutdown(id, receiver);
  }
  void leave(std::size_t id, std::size_t receiver) {
    if (hosts_[id].state != State::serving || !confirm(id, receiver)) return;
    hosts_[id].roster.left.set(id);
    hosts_[receiver].roster.unite(hosts_[id].roster);
    hosts_[id].state = State::left;
  }
  // The first moment of a restart: the host still has its mark.
  void boot(std::size_t id) {
    if (hosts_[id].state != State::left) hosts_[id] = {hosts_[id].roster};
  }
  void restart(std::size_t id) {
    boot(id);
    using enum VoterStanding::Phase;
    if (own(id).is_handed_over())
      own(id) = own(id).in(flaw_ == Flaw::restarted_votes ? voter : candidate);
  }

  void ask(std::size_t caller, std::size_t id) {
    auto& host = hosts_[caller];
    if (!is_up(caller) || !is_up(id)) return;
    if (host.asked_with != host.roster) host.answered = host.vetoed = {};
    host.asked_with = host.roster;
    if (hosts_[id].roster != host.roster && flaw_ != Flaw::any_roster_answers) return;
    host.answered.set(id);
    // A host that is calling the roll itself vetoes its own removal.
    if (hosts_[id].asked_with && flaw_ != Flaw::caller_consents) host.vetoed.set(id);
  }
  void conclude(std::size_t caller, Ids overdue, Ids blocking = {}) {
    auto& host = hosts_[caller];
    if (host.state != State::serving || std::exchange(host.asked_with, {}) != host.roster) return;
    host.answered.set(caller);
    std::vector<membership::RollEntry> roll;
    for (std::size_t id = 0; id < size(); ++id) {
      if (!host.roster.members()[id]) continue;
      const auto absence = overdue[id] ? Presence::overdue : Presence::away;
      roll.push_back({.id = {id},
                      .standing = host.roster.standings[id],
                      .presence = host.answered[id] ? Presence::present : absence,
                      .blocks_purge = blocking[id] && !host.vetoed[id]});
    }
    const auto changes = membership::changes_after(roll, {caller}, ids_max);
    ToyRoster news;
    for (const auto& [id, standing] : changes.standings) {
      news.standings[id.value] = standing;
      news.removed[id.value] = flaw_ == Flaw::removes_immediately && standing.is_expired();
    }
    for (const auto id : changes.removals)
      news.removed[id.value] = flaw_ != Flaw::pardons || !host.answered[id.value];
    host.roster.unite(news);
  }

  // The hosts of `side` exchange their rosters, and one of them calls the roll.
  void meet(Ids side, std::size_t caller, Ids overdue, Ids blocking = {}) {
    for_each(side, [&](auto id) { send_roster(id, caller); });
    for_each(side, [&](auto id) { send_roster(caller, id); });
    for_each(side, [&](auto id) { ask(caller, id); });
    conclude(caller, overdue, blocking);
  }
  // They stay among themselves for longer than `forget_after`.
  void settle(Ids side) {
    for (int round = 0; round < 3; ++round) for_each(side, [&](auto id) { meet(side, id, ~side); });
  }

  // Of any two hosts, one knows all removals of the other. No host removes itself, so no two have
  // removed each other, and the host that knows most removals is a member everywhere.
  bool are_removals_ordered() const {
    const auto knows_all_of = [](const ToyRoster& one, const ToyRoster& other) {
      return (other.removed & ~one.removed & ~one.left).none();
    };
    return std::ranges::all_of(hosts_, [&](const Host& a) {
      return std::ranges::all_of(hosts_, [&](const Host& b) {
        return knows_all_of(a.roster, b.roster) || knows_all_of(b.roster, a.roster);
      });
    });
  }
  // Ends all faults. True if one cluster remains, which the removed hosts can rejoin.
  bool heal() {
    Ids rest;
    for_each(everybody, [&](auto id) {
      restart(id);
      rest[id] = is_up(id);
    });
    for (const auto& host : hosts_) rest &= ~host.roster.removed;
    for_each(rest, [&](auto from) { for_each(rest, [&](auto to) { send_roster(from, to); }); });
    bool is_one = rest.any();
    for_each(rest, [&](auto id) { is_one &= (rest & ~members_at(id)).none(); });
    return is_one;
  }
  bool have_all_answered(std::size_t caller) const {
    return (members_at(caller) & ~hosts_[caller].answered).reset(caller).none();
  }
  // Whether some host is marked as expired nowhere. Only such a host can complete the removals.
  bool has_unmarked_host() const {
    ToyRoster all;
    for (const auto& host : hosts_) all.unite(host.roster);
    for (std::size_t id = 0; id < size(); ++id) {
      if (all.members()[id] && !all.standings[id].is_expired()) return true;
    }
    return false;
  }
  bool has_removed() const {
    return std::ranges::any_of(hosts_, [](const Host& host) { return host.roster.removed.any(); });
  }

 private:
  enum class State { serving, confirmed, marked, stopped, left };
  struct Host {
    ToyRoster roster;
    State state = State::serving;
    std::optional<ToyRoster> asked_with{};
    Ids answered{};
    Ids vetoed{};
  };

  bool is_up(std::size_t id) const { return hosts_[id].state < State::stopped; }
  bool may_link(std::size_t a, std::size_t b) const {
    return is_up(a) && is_up(b) && !hosts_[a].roster.removed[b] && !hosts_[b].roster.removed[a];
  }
  bool confirm(std::size_t id, std::size_t receiver) {
    if (id == receiver || !may_link(id, receiver)) return false;
    send_roster(id, receiver);
    send_roster(receiver, id);
    return (hosts_[receiver].state == State::serving || flaw_ == Flaw::stopping_receives) &&
           (!own(receiver).is_handed_over() || flaw_ == Flaw::marked_receives);
  }
  VoterStanding& own(std::size_t id) { return hosts_[id].roster.standings[id]; }
  void for_each(Ids ids, auto act) {
    for (std::size_t id = 0; id < size(); ++id) {
      if (ids[id]) act(id);
    }
  }

  Flaw flaw_;
  std::vector<Host> hosts_;
};

struct Outcome {
  bool is_safe = true;
  bool has_removed = false;
};

Outcome play(std::uint64_t seed, Flaw flaw) {
  core::Prng prng{seed};
  Hosts hosts{1 + prng.below(7), flaw};
  if (prng.chance(3, 4)) hosts.meet(everybody, 0, {});
  Ids partition = prng.next();
  for (int step = 0; step < 100; ++step) {
    const auto one = prng.below(hosts.size());
    const auto other = prng.below(hosts.size());
    const auto side = partition[one] ? partition : ~partition;
    const Ids overdue = prng.chance(1, 2) ? everybody : Ids{prng.next() & prng.next()};
    const Ids blocking = seed % 2 == 1 ? Ids{prng.next() & prng.next()} : Ids{};
    switch (prng.below(20)) {
      case 0:
        partition = prng.next();
        break;
      case 1:
        partition.flip(one);
        break;
      case 2:
        hosts.admit(one);
        break;
      case 3:
        hosts.hand_over(one, other);
        break;
      case 4:
      case 5:
      case 6:
        hosts.restart(one);
        break;
      case 7:
        hosts.send_roster(one, other);
        break;
      case 8:
      case 9:
        hosts.ask(one, other);
        break;
      case 10:
        hosts.conclude(one, overdue, blocking);
        break;
      case 11:
        if (seed % 4 == 0) hosts.leave(one, other);
        break;
      case 12:
      case 13:
      case 14:
        hosts.continue_shutdown(one, other);
        break;
      case 15:
        hosts.boot(one);
        break;
      default:
        hosts.meet(side, one, overdue, blocking);
    }
    if (!hosts.are_removals_ordered()) return {.is_safe = false};
  }
  return {hosts.heal(), hosts.has_removed()};
}

void check_histories(std::uint64_t count) {
  std::uint64_t with_removals = 0;
  for (std::uint64_t seed = 0; seed < count; ++seed) {
    const auto outcome = play(seed, Flaw::none);
    REQUIRE_MESSAGE(outcome.is_safe, "seed ", seed);
    if (outcome.has_removed) ++with_removals;
  }
  CHECK(with_removals > count / 3);
}

Hosts voters(std::size_t count) {
  Hosts hosts{count};
  hosts.settle(everybody);
  return hosts;
}

// Every host thinks that all others block the purge, and their roll calls overlap. As in a small
// cluster, a present host is marked only if all have answered.
bool does_one_host_stay(std::uint64_t seed, Flaw flaw) {
  core::Prng prng{seed};
  Hosts hosts{2 + prng.below(3), flaw};
  hosts.settle(everybody);
  for (int step = 0; step < 60; ++step) {
    const auto one = prng.below(hosts.size());
    const auto other = prng.below(hosts.size());
    if (prng.chance(2, 3)) {
      hosts.ask(one, other);
    } else if (prng.chance(2, 3)) {
      hosts.conclude(one, {}, hosts.have_all_answered(one) ? everybody : Ids{});
    } else {
      hosts.send_roster(one, other);
    }
  }
  return hosts.has_unmarked_host();
}

TEST_CASE("forget_after: two sides never forget each other, and healing leaves one cluster") {
  check_histories(3'000);
}

TEST_CASE("forget_after: a million histories" * doctest::test_suite("long")) {
  check_histories(1'000'000);
}

TEST_CASE("forget_after: each part of the rule is needed") {
  using enum Flaw;
  for (const auto flaw : {joiner_votes, restarted_votes, removes_immediately, any_roster_answers,
                          pardons, stopping_receives, marked_receives}) {
    constexpr std::uint64_t seeds_max = 100'000;
    std::uint64_t seed = 0;
    while (seed < seeds_max && play(seed, flaw).is_safe) ++seed;
    CHECK_MESSAGE(seed < seeds_max, "flaw ", static_cast<int>(flaw));
  }
}

TEST_CASE("forget_after: of hosts that remove each other for lack of space, one stays") {
  bool is_veto_needed = false;
  for (std::uint64_t seed = 0; seed < 3'000; ++seed) {
    REQUIRE_MESSAGE(does_one_host_stay(seed, Flaw::none), "seed ", seed);
    is_veto_needed = is_veto_needed || !does_one_host_stay(seed, Flaw::caller_consents);
  }
  CHECK(is_veto_needed);
}

TEST_CASE("forget_after: one of two hosts is removed with its own vote, but not behind its back") {
  auto hosts = voters(2);
  hosts.meet(0b11, 0, {}, 0b10);
  hosts.settle(0b01);
  CHECK_FALSE(hosts.has_removed());
  hosts.meet(0b11, 0, {});
  CHECK(hosts.members_at(0) == 0b01);
}

TEST_CASE("forget_after: only the majority forgets, however many hosts join the minority") {
  auto hosts = voters(3);
  for (int i = 0; i < 4; ++i) hosts.admit(2);
  hosts.settle(0b1111100);
  hosts.settle(0b0000011);
  CHECK(hosts.members_at(2) == 0b1111111);
  CHECK(hosts.members_at(0) == 0b0000011);
}

TEST_CASE("forget_after: neither half of a cluster forgets the other") {
  auto hosts = voters(4);
  hosts.settle(0b0011);
  hosts.settle(0b1100);
  CHECK_FALSE(hosts.has_removed());
}

TEST_CASE("forget_after: two of eight forget five that handed over and one that crashed") {
  auto hosts = voters(8);
  for (std::size_t id = 6; id >= 2; --id) hosts.hand_over(id, id - 1);
  SUBCASE("which stay off") {}
  SUBCASE("which run again behind a partition") {
    for (std::size_t id = 2; id < 8; ++id) hosts.restart(id);
    hosts.settle(0b11111100);
    CHECK_FALSE(hosts.has_removed());
  }
  hosts.settle(0b11);
  CHECK(hosts.members_at(0) == 0b11);
}

TEST_CASE("forget_after: a cluster shrinks before it has any voter") {
  Hosts hosts{3};
  for (const std::size_t id : {1U, 2U}) hosts.hand_over(id, 0);
  hosts.settle(0b001);
  CHECK(hosts.members_at(0) == 0b001);
}

TEST_CASE("forget_after: after a shutdown one by one, only the side of the last host forgets") {
  auto hosts = voters(5);
  for (std::size_t id = 0; id < 4; ++id) hosts.hand_over(id, 4);
  for (std::size_t id = 0; id < 5; ++id) hosts.restart(id);
  hosts.settle(0b00111);
  CHECK_FALSE(hosts.has_removed());
  SUBCASE("which may be running alone") {
    hosts.settle(0b10000);
    CHECK(hosts.members_at(4) == 0b10000);
  }
  SUBCASE("or the side to which it hands over, without a roll call in between") {
    hosts.hand_over(4, 0);
    hosts.settle(0b00111);
    CHECK(hosts.members_at(0) == 0b00111);
  }
}

TEST_CASE("forget_after: a member that crashes during the restart of another is forgotten") {
  auto hosts = voters(3);
  hosts.hand_over(1, 0);
  hosts.restart(1);
  hosts.settle(0b011);
  CHECK(hosts.members_at(0) == 0b011);
}

TEST_CASE("forget_after: hosts that have replaced all others forget a member that they never met") {
  auto hosts = voters(3);
  hosts.admit(0);
  hosts.admit(0);
  hosts.meet(0b11011, 0, {});
  hosts.hand_over(0, 3);
  hosts.leave(1, 4);
  hosts.settle(0b11000);
  CHECK(hosts.members_at(3) == 0b11000);
}

}
}
