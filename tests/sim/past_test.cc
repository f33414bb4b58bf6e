// The history in whole clusters: replication does not depend on it, and its checks can fail.

#include <doctest/doctest.h>

#include <chrono>

#include "sim/fleet.h"
#include "sim/past_laws.h"
#include "sim/undo_laws.h"
#include "sim/world.h"

namespace starling::sim::past_test {
namespace {

using namespace std::chrono_literals;

void change_hash(Fleet& fleet, std::size_t host, std::uint64_t dice) {
  node::LocalCall call;
  call.reply_to = fleet.reply_to(host);
  call.is_write = call.may_run_again = true;
  call.body = [dice](node::RecordAccess& records) -> core::Bytes {
    const auto key = core::encode_key("hash");
    const auto name = std::to_string(dice % 3);
    if (dice == 0) {
      records.erase(key);
    } else if (dice < 4) {
      records.collection(key).add_to_field(name, crdt::Decimal::from_integer(1));
    } else {
      records.collection(key).put(crdt::Type::hash, {name, std::to_string(dice)});
    }
    return {};
  };
  fleet.deliver(host, std::move(call));
}

struct End {
  std::vector<std::pair<merkle::Summary, core::Hlc>> roots_and_horizons;
  std::set<std::pair<core::Bytes, core::Stamp>> journal;
  std::uint64_t history_bytes = 0;
};

// The batches of the history shift the timing of a run. So the writes come at fixed times, and
// far enough apart that only the partition decides what their hosts have seen. A version that
// its own side has replaced is journaled only if its rumour beats the repair, so it is left out.
// So is a delete, which loses to such a version but does not conflict with a later delete.
End play(std::uint64_t seed, bool has_history) {
  Fleet fleet{{.hosts = 4, .seed = seed, .has_history = has_history}};
  core::Prng prng{seed};
  // A node follows clocks that are ahead, so skew would make its stamps depend on message delays.
  for (std::size_t host = 0; host < fleet.size(); ++host) fleet.host(host).calm_down();
  fleet.found(fleet.size());
  std::set<core::Stamp> last_versions;
  for (const std::size_t other_side : {0, 2, 0}) {
    fleet.split(other_side);
    fleet.run_for(60s);
    for (int writes = 0; writes < 60; ++writes) {
      const auto host = prng.below(fleet.size());
      const auto dice = prng.below(16);
      dice < 7    ? change_hash(fleet, host, dice)
      : dice < 10 ? fleet.erase(host, prng.below(5))
                  : fleet.write(host, prng.below(5));
      fleet.run_for(700ms);
    }
    for (std::size_t host = 0; host < fleet.size(); ++host) {
      for (const auto& held : fleet.host(host).everything().records)
        last_versions.insert(held.record.head.stamp);
    }
  }
  fleet.run_for(5min);
  End end;
  for (std::size_t host = 0; host < fleet.size(); ++host) {
    const auto status = fleet.host(host).status().value();
    end.roots_and_horizons.emplace_back(status.root.value(), status.horizon);
    for (const auto& lost : fleet.host(host).journal().records) {
      if (last_versions.contains(lost.record.head.stamp) && !lost.record.head.tombstone)
        end.journal.emplace(lost.key, lost.record.head.stamp);
    }
    end.history_bytes += fleet.host(host).history_usage().bytes;
  }
  return end;
}

TEST_CASE("roots, horizons and journals are the same with and without history") {
  for (std::uint64_t seed = 1; seed <= 5; ++seed) {
    CAPTURE(seed);
    const auto with = play(seed, true);
    const auto without = play(seed, false);
    CHECK(with.history_bytes > 0);
    CHECK(without.history_bytes == 0);
    CHECK(with.roots_and_horizons.front().second > core::Hlc{});
    CHECK(with.roots_and_horizons == without.roots_and_horizons);
    CHECK_FALSE(with.journal.empty());
    CHECK(with.journal == without.journal);
  }
}

TEST_CASE("runs with history that once broke a promise") {
  const std::pair<std::uint64_t, std::size_t> runs[] = {
      {56300382, 4},  // A replacement has taken increments after the stamps of its elements.
      {56300532, 4},  // Load has downsampled the members of a replaced set.
      {56301123, 3},  // A node finds damage while it lacks refused rumours.
      {56400077, 4},  // An expired sibling has ended another one.
      {56400082, 5},  // Only the amendment of a write has arrived.
      {56400422, 2},  // A host writes into a generation that a selected TTL has ended.
      {56400428, 3},  // A TTL in the past follows one that has ended.
      {56400438, 4},  // A record arrives again after its delete was purged.
      {56400566, 2},  // Increments had expired by a clock that was then set back.
      {56410248, 5},  // A node starts on a full disk, and gets a large value that loses.
      {56410285, 2},  // The successor of a missed write is ahead of the clock.
      {56410666, 2},  // A joiner has changed the TTL of a value from a copy of its inviter.
      {56410932, 4},  // A delete and a taken share arrive late under load.
      {56430236, 3},  // A concurrent PERSIST follows a TTL that has ended.
      {56430299,
       2},  // A field with a TTL is written into a generation that a selected TTL has ended.
      {56430606, 3},  // A record is found corrupt while its leaf is listed for a split.
      {56440128, 2},  // A frozen node refuses a single write, which then loses.
      {56440053, 8},  // Only a later write stays, in a generation with a selected TTL.
      {56450706, 3},  // A joiner holds the only intact copy of a damaged record.
  };
  for (const auto& [seed, hosts] : runs) {
    const auto outcome =
        World{make_plan({.seed = seed, .hosts = hosts, .has_history = true}), false}.run();
    for (const auto& violation : outcome.violations) FAIL_CHECK(seed, ": ", violation.detail);
  }
}

TEST_CASE("in a large cluster, missed writes leave the earlier past readable") {
  Fleet fleet{{.hosts = 20, .seed = 1, .has_history = true}};
  fleet.found(fleet.size());
  fleet.run_for(3min);
  auto& host = fleet.host(0);
  const auto point = core::cut_of(host.node_time());
  fleet.run_for(2min);
  fleet.write(0, 0);
  fleet.run_for(1s);
  fleet.kill(0);
  fleet.run_for(10s);
  const auto away = core::cut_of(fleet.host(1).node_time());
  fleet.run_for(5s);
  for (std::size_t writer = 1; writer < fleet.size(); ++writer) fleet.write(writer, writer);
  fleet.run_for(1min);
  fleet.start(0);
  REQUIRE(fleet.run_until([&] { return fleet.is_equal(); }, 2min));
  fleet.deliver(0, node::HistoryRules{{point, away}, {}});
  fleet.run_for(1s);
  const auto points = host.status().value().history.points;
  CHECK_FALSE(points.at(0).query_error);
  CHECK(points.at(1).query_error);
}

TEST_CASE("the promises of anchors are checked") {
  const auto outcome = World{make_plan({.seed = 1, .hosts = 3, .has_history = true}), false}.run();
  CHECK(outcome.violations.empty());
  CHECK(outcome.stats.anchored_keys > 0);
  CHECK(outcome.stats.roots_found > 0);
}

TEST_CASE("the judge of an undo accepts one sum: that of the increments which are not selected") {
  const auto key = core::encode_key("typed-0-0");
  const auto share_of = [&](core::NodeId member, std::int64_t sum, core::Cut cut) {
    const core::Stamp first{core::end_of({1}), member};
    const auto share = crdt::Share::of({crdt::Decimal::from_integer(sum)}, core::end_of(cut));
    return Version{core::encode_share(core::encode_element(key, core::Kind::number, {}),
                                      {{first.hlc, {}}}, member, 0),
                   {{.stamp = first, .amended = {core::end_of(cut), member}}, share.encode()}};
  };
  const std::array all{share_of({1}, 1, {2}), share_of({1}, 1 + 2, {4}),
                       share_of({1}, 1 + 2 + 4, {6}), share_of({2}, 8, {4})};
  Versions versions;
  for (const auto& one : all) versions.add(one);
  const auto counter = [](Writes sum) { return KeyView{crdt::Type::string, {{{}, sum}}}; };
  CHECK(view_at(key, versions.of(key), core::end_of({5}), 5'000) == counter(1 + 2 + 8));
  const UndoneKey undone{key, {{3}, {5}, {{1}}}, {{versions.of(key), {}}}, {}, 9'000};
  for (Writes sum = 0; sum < 32; ++sum) {
    const auto fault = fault_of_undo(undone, counter(15), counter(sum));
    CHECK(fault.empty() == (sum == 1 + 4 + 8));
  }
}

}
}
