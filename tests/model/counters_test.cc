// One counter on three hosts, with the real tallies of src/crdt. Hosts restart, reset the counter
// and purge dead shares, and host 0 returns to snapshots. In the end the counter must be the sum of
// the increments that any store still knows, less those that a reset had seen.
// The last tests use real replicas.

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "core/prng.h"
#include "crdt/tally.h"
#include "model/one_key_host.h"
#include "model/walks.h"
#include "support/guards.h"

namespace starling::model::counters_test {
namespace {

using crdt::Tally;

// Increment number i adds 2^i, so a sum is also a set of increments.
using Increments = crdt::Decimal::Bits;

// A rule that a history leaves out, to show that it is needed.
enum class Without { nothing, new_runs, more_runs_offline, random_series, joined_takes };

struct Share {
  Tally added{};
  Tally taken{};
  Increments known = 0;  // Only the judge reads these two.
  Increments reset = 0;

  friend bool operator==(const Share&, const Share&) = default;
};

using ShareKey = std::pair<std::size_t, std::uint64_t>;  // The owner and the series.

struct Host {
  std::map<ShareKey, Share> store;
  crdt::RunId run;
  core::Hlc clock;
  std::uint64_t lag = 0;  // Of its date.
  bool has_caught_up = false;
};

class Fleet {
 public:
  explicit Fleet(Without without = Without::nothing) : without_{without} {
    for (std::size_t host = 0; host < hosts.size(); ++host) start(host);
  }

  void start(std::size_t who) {
    hosts[who].run = {read_clock(hosts[who]), ++draws_};
    hosts[who].has_caught_up = false;
  }

  void increment(std::size_t who) {
    auto& host = hosts[who];
    const auto share_key = own_share_key(who);
    auto& share = host.store[share_key];
    auto& runs = share.added.runs;
    const auto now = read_clock(host);
    if (runs.empty() || (runs.back().id.nonce != host.run.nonce && without_ != Without::new_runs))
      runs.push_back({{now, host.run.nonce}});
    REQUIRE(made_.size() < 128);
    const auto amount = Increments{1} << made_.size();
    runs.back().total += {1, now, {crdt::Decimal::from_bits(amount)}};
    share.known |= amount;
    made_.push_back({share_key, runs.back().id, amount});

    const bool folds = host.has_caught_up || without_ == Without::more_runs_offline;
    share.added.fold(folds ? Tally::runs_kept : Tally::runs_kept_offline);
    has_folded_past_ |= std::ranges::any_of(made_, [&](const Made& one) {
      return one.share_key == share_key && one.run <= share.added.base.id &&
             !(share.known & one.amount);
    });
  }

  void reset(std::size_t who) {
    for (auto& [share_key, share] : hosts[who].store) {
      share.taken = share.added;
      share.reset = share.known;
    }
  }

  void receive(std::size_t who, const ShareKey& share_key, const Share& theirs) {
    auto& host = hosts[who];
    auto& ours = host.store[share_key];
    has_warned_ |=
        have_diverged(ours.added, theirs.added) ||
        (share_key.first == who && ours != Share{} && !ours.added.includes(theirs.added));
    const auto taken = without_ == Without::joined_takes
                           ? std::ranges::max(ours.taken, theirs.taken, {}, &Tally::last)
                           : join(ours.taken, theirs.taken);
    ours = {join(ours.added, theirs.added), taken, ours.known | theirs.known,
            ours.reset | theirs.reset};
    host.clock = std::max(host.clock, ours.added.last());
  }

  void repair(std::size_t a, std::size_t b) {
    for (const auto& [share_key, share] : hosts[a].store) receive(b, share_key, share);
    for (const auto& [share_key, share] : hosts[b].store) receive(a, share_key, share);
    hosts[a].has_caught_up = hosts[b].has_caught_up = true;
  }

  // Removes the dead shares that all hosts hold. Returns whether there were any.
  bool purge(std::size_t who) {
    return 0 < std::erase_if(hosts[who].store, [&](const auto& record) {
             const auto holds_it = [&](const Host& host) {
               return std::ranges::contains(host.store, record);
             };
             return record.second.added == record.second.taken &&
                    std::ranges::all_of(hosts, holds_it);
           });
  }

  void set_date_back() { hosts[0].lag = time_ - hosts[0].clock.value + 1; }

  // Lets all hosts repair, and judges the counter.
  bool ends_exact() {
    for (const std::size_t peer : {1, 2, 1}) repair(0, peer);
    REQUIRE((hosts[0].store == hosts[1].store && hosts[0].store == hosts[2].store));
    Increments value = 0;
    Increments expected = 0;
    for (const auto& [share_key, share] : hosts[0].store) {
      if (share.added != share.taken) value += difference(share.added, share.taken).decimal.bits();
      expected |= share.known & ~share.reset;
    }
    return value == expected;
  }

  bool has_warned() const { return has_warned_; }
  // Some host has folded a run that is not older than an increment which it had forgotten.
  bool has_folded_past() const { return has_folded_past_; }

  std::array<Host, 3> hosts;

 private:
  struct Made {
    ShareKey share_key;
    crdt::RunId run;
    Increments amount;
  };

  core::Hlc read_clock(Host& host) {
    time_ += 10;
    return host.clock = {std::max(host.clock.value + 1, time_ - host.lag)};
  }

  ShareKey own_share_key(std::size_t who) {
    const auto found = hosts[who].store.lower_bound({who, 0});
    if (found != hosts[who].store.end() && found->first.first == who) return found->first;
    return {who, without_ == Without::random_series ? 0 : ++draws_};
  }

  Without without_;
  std::uint64_t time_ = 0;
  std::uint16_t draws_ = 0;  // Stands for random numbers.
  std::vector<Made> made_;
  bool has_warned_ = false;
  bool has_folded_past_ = false;
};

// Plays one step for each character, and describes the outcome. Host 0 increments (+), starts (S),
// purges (P), repairs with a host (1, 2), takes a snapshot ([), returns to it (]) and to its date
// (D). Host 1 or 2 resets the counter (r, R), or they repair with each other (=).
std::string outcome_of(std::string_view steps, Without without = Without::nothing) {
  Fleet fleet{without};
  Host snapshot;
  for (const char step : steps) {
    if (step == '+') fleet.increment(0);
    if (step == 'S') fleet.start(0);
    if (step == 'P') REQUIRE(fleet.purge(0));
    if (step == '1' || step == '2') fleet.repair(0, step == '1' ? 1 : 2);
    if (step == '[') snapshot = fleet.hosts[0];
    if (step == ']') fleet.hosts[0] = snapshot;
    if (step == 'D') fleet.set_date_back();
    if (step == 'r' || step == 'R') fleet.reset(step == 'r' ? 1 : 2);
    if (step == '=') fleet.repair(1, 2);
  }
  return fleet.ends_exact() ? "exact" : fleet.has_warned() ? "reported" : "silent";
}

std::string times(int count, const std::string& steps) {
  return count == 0 ? "" : steps + times(count - 1, steps);
}

enum class Faults { restarts, rollbacks };

Fleet random_walk(std::uint64_t seed, Faults faults) {
  core::Prng prng{seed};
  Fleet fleet;
  std::vector<Host> snapshots;
  std::vector<std::pair<ShareKey, Share>> in_flight;
  for (int step = 0; step < 120; ++step) {
    const auto who = prng.chance(1, 2) ? 0 : prng.below(3);
    const auto act = prng.below(100);
    if (act < 35) {
      fleet.increment(who);
    } else if (act < 55) {
      fleet.start(who);
    } else if (act < 70) {
      fleet.repair(who, (who + 1 + prng.below(2)) % 3);
    } else if (act < 75) {
      for (const auto& record : fleet.hosts[who].store) in_flight.emplace_back(record);
    } else if (act < 83 && !in_flight.empty()) {
      const auto& [share_key, share] = in_flight[prng.below(in_flight.size())];
      fleet.receive(prng.below(3), share_key, share);
    } else if (act < 88) {
      fleet.reset(prng.below(3));
    } else if (act < 93 && fleet.purge(who)) {
      // The horizon keeps older messages and stores out.
      snapshots.clear();
      in_flight.clear();
    } else if (act < 97) {
      snapshots.push_back(fleet.hosts[0]);
    } else if (faults == Faults::rollbacks && !snapshots.empty()) {
      fleet.hosts[0] = snapshots[prng.below(snapshots.size())];
      fleet.start(0);
    }
  }
  return fleet;
}

}

TEST_CASE("counters: restarts lose nothing and cause no warning") {
  for (const auto seed : seeds_of_walks(2'000)) {
    CAPTURE(seed);
    auto fleet = random_walk(seed, Faults::restarts);
    REQUIRE(fleet.ends_exact());
    REQUIRE_FALSE(fleet.has_warned());
  }
}

TEST_CASE("counters: a rollback loses nothing, unless the host folds past what it forgot") {
  for (const auto seed : seeds_of_walks(2'000)) {
    CAPTURE(seed);
    auto fleet = random_walk(seed, Faults::rollbacks);
    REQUIRE((fleet.ends_exact() || fleet.has_folded_past()));
  }
}

TEST_CASE("counters: each rule has a history that goes wrong without it") {
  const std::map<Without, std::string> histories{
      {Without::new_runs, "+1 [++1] S+"},
      {Without::more_runs_offline, "+1 [+1]" + times(4, "S+")},
      {Without::random_series, "+1r12 P" + times(65, "S+")},
      {Without::joined_takes, "+ [+1r] S+2R"}};
  for (const auto& [rule, steps] : histories) {
    CAPTURE(steps);
    CHECK(outcome_of(steps) == "exact");
    CHECK(outcome_of(steps, rule) != "exact");
  }
}

TEST_CASE("counters: the limits after a rollback") {
  SUBCASE("64 runs without a peer") {
    CHECK(outcome_of("+1 [+1]" + times(63, "S+")) == "exact");
    CHECK(outcome_of("+1 [+1]" + times(64, "S+")) == "reported");
  }
  SUBCASE("four runs while only an absent host has the forgotten increments") {
    CHECK(outcome_of("+1 [+2]" + times(3, "S1+")) == "exact");
    CHECK(outcome_of("+1 [+2]" + times(4, "S1+")) == "reported");
    CHECK(outcome_of("+1 [+2]" + times(9, "S1+") + "1=") == "silent");
  }
  SUBCASE("an old disk with an old date") {
    CHECK(outcome_of("+1 [" + times(9, "S1+") + "1] S+") == "exact");
    CHECK(outcome_of("+1 [" + times(9, "S1+") + "1] DS+") == "reported");
  }
  SUBCASE("a resume that no clock shows") {
    CHECK(outcome_of("+1 [++1] D+") == "reported");
    CHECK(outcome_of("+1 [++1] D++++") == "silent");
  }
}

TEST_CASE("counters: a replica that resumes from a snapshot of its memory loses no increment") {
  using namespace std::chrono_literals;
  auto now = testing::noon_now;
  one_key::Host original{0, now, 0};
  one_key::Host snapshot{0, now, 0};  // Replicas are deterministic, so equal calls make a copy.
  one_key::Host peer{1, now, 0};
  const auto add = [](one_key::Host& host, std::int64_t amount) {
    return host.call([&](auto& key, auto&) { key.add(crdt::Decimal::from_integer(amount)); });
  };
  std::string expected = "101";
  SUBCASE("taken before the share began") {}
  SUBCASE("taken afterwards") {
    REQUIRE((add(original, 10) == add(snapshot, 10)));
    expected = "111";
  }
  now = testing::after(now, 1s);
  peer.take(add(original, 100), false);
  now = testing::after(now, 3s);
  peer.take(add(snapshot, 1), false);
  snapshot.take(peer.tree(), true);
  for (auto* host : {&snapshot, &peer}) {
    host->call([&](auto& key, auto&) { CHECK(key.gain().value().text() == expected); });
  }
  CHECK(snapshot.replica().storage.counters.counter_rollbacks == (expected == "111" ? 1 : 0));
}

TEST_CASE("counters: a peer that has purged a reset share takes the rumour of the next increment") {
  const auto is_taken_without = [](core::Guard rule) {
    auto now = testing::noon_now;
    one_key::Host writer{0, now, 0};
    one_key::Host peer{1, now, 0};
    const auto add = [](auto& key, auto&) { key.add_to_score("m", 1); };
    peer.take(writer.call(add), false);
    writer.take(peer.call([](auto& key, auto&) { key.put(crdt::Type::zset, {.name = "m"}); }),
                false);
    now = testing::after(now, std::chrono::minutes{1});
    const auto horizon = core::hlc_of(now.wall);
    now = testing::after(now, std::chrono::minutes{1});
    for (auto* host : {&writer, &peer}) host->on_complete(horizon);
    peer.move_horizon(horizon);
    core::left_out = rule;
    const auto rumours = writer.call(add);
    core::left_out = core::Guard::none;
    return peer.take(rumours, false);
  };
  CHECK(is_taken_without(core::Guard::none));
  CHECK_FALSE(is_taken_without(core::Guard::purged_share_ends));
}

}
