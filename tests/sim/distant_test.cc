// What the members of a small star or chain know about those to which they have no link.

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>

#include "core/key.h"
#include "history/ledger.h"
#include "node/limits.h"
#include "sim/fleet.h"
#include "support/memory_store.h"

namespace starling::sim::distant_test {
namespace {

using namespace std::chrono_literals;

// Without offices, the hosts form a chain.
struct Cluster {
  explicit Cluster(
      FleetOptions options = {.hosts = 5, .offices = 1, .has_history = true, .is_metered = true})
      : fleet{options} {
    for (std::size_t one = 0; options.offices == 0 && one < fleet.size(); ++one) {
      for (auto other = one + 2; other < fleet.size(); ++other) {
        fleet.network().block(one, other);
        fleet.network().block(other, one);
      }
    }
    fleet.found(fleet.size());
    fleet.run_for(5min);
    REQUIRE(fleet.knows_who_is_alive());
  }
  // What the last host knows of another one.
  node::MemberStatus view_of(std::size_t other) {
    const auto members = fleet.host(last).status()->members;
    return *std::ranges::find(members, fleet.host(other).id(), &node::MemberStatus::id);
  }
  history::Ledger ledger_of(std::size_t host) {
    const auto saved =
        store::MemoryStore{*fleet.host(host).image().disk}.read_meta(ports::Meta::history);
    return history::Ledger::decode(saved.value().value());
  }
  bool is_purged_within(core::Duration limit) {
    fleet.write(last, 0);
    fleet.run_for(3s);
    fleet.erase(last, 0);
    fleet.run_for(1s);
    const auto has_tombstone = [](Host& one) { return one.status()->tombstones > 0; };
    return fleet.run_until([&] { return fleet.count(has_tombstone) == 0; }, limit).has_value();
  }
  void write_and_wait_for_all() {
    auto written = fleet.host(last).status()->hlc;
    fleet.write(last, 1);
    fleet.run_for(100ms);
    for (const auto& one : fleet.host(last).everything().records)
      written = std::max(written, one.record.head.stamp.hlc);
    fleet.replies.clear();
    fleet.deliver(last, node::LocalWait{fleet.reply_to(last), written, fleet.size() - 1});
  }
  bool is_answered_within(core::Duration limit) {
    return fleet.run_until([&] { return !fleet.replies.empty(); }, limit).has_value();
  }
  // In ten minutes, in which `act` runs every 20 s.
  std::size_t frames_to_last(const std::function<void()>& act = [] {}) {
    std::size_t frames = 0;
    fleet.alter_frame = [&](std::size_t to, node::Frame& frame) {
      if (to == last && !std::holds_alternative<gossip::Rumours>(frame.body)) ++frames;
    };
    fleet.traffic[last] = {};
    for (int round = 0; round < 30; ++round) {
      act();
      fleet.run_for(20s);
    }
    fleet.alter_frame = {};
    return frames;
  }

  Fleet fleet;
  std::size_t last = fleet.size() - 1;
};

TEST_CASE("WAIT, check, why and purges reach all members of a star or chain") {
  struct Shape {
    std::size_t offices;
    bool is_metered;
    core::Duration purged_within;
  };
  for (const auto& shape :
       {Shape{1, false, 150s}, {0, false, 150s}, {1, true, 4min}, {0, true, 6min}}) {
    INFO("offices: ", shape.offices, ", metered: ", shape.is_metered);
    Cluster cluster{{.hosts = 5, .offices = shape.offices, .is_metered = shape.is_metered}};
    CHECK(cluster.view_of(1).is_distant);
    CHECK(cluster.view_of(1).is_equal());
    CHECK(cluster.is_purged_within(shape.purged_within));

    cluster.fleet.run_for(10s);
    cluster.write_and_wait_for_all();
    REQUIRE(cluster.is_answered_within(6s));
    CHECK(std::get<node::Holders>(cluster.fleet.replies.back()).peers == 4);

    const auto cut = core::cut_of(cluster.fleet.host(4).status()->hlc);
    const auto is_checked = [&] {
      cluster.fleet.deliver(4, node::AwaitEquality{});
      return cluster.view_of(0).equal_at >= cut && cluster.view_of(1).equal_at >= cut;
    };
    CHECK(cluster.fleet.run_until(is_checked, 6s));

    cluster.fleet.replies.clear();
    cluster.fleet.deliver(4, node::LocalWhy{cluster.fleet.reply_to(4), core::encode_key("k")});
    REQUIRE(cluster.is_answered_within(2s));
    for (const auto& row : std::get<node::WhyReport>(cluster.fleet.replies.back()).rows)
      CHECK(row.contact == node::WhyRow::Contact::answered);
  }
}

TEST_CASE_FIXTURE(
    Cluster, "a shop sees that another shop lacks its write, and WAIT does not count that shop") {
  fleet.deliver(1, node::LocalAdmin{fleet.reply_to(1), node::LocalAdmin::Act::freeze});
  fleet.write(last, 0);
  fleet.run_for(2min);
  CHECK(view_of(1).differs);
  CHECK(view_of(1).unproven_for >= node::limits::unproven_max);
  CHECK(view_of(2).is_equal());
  write_and_wait_for_all();
  CHECK_FALSE(is_answered_within(30s));
  fleet.deliver(1, node::LocalAdmin{fleet.reply_to(1), node::LocalAdmin::Act::thaw});
  fleet.run_for(20s);
  CHECK(std::get<node::Holders>(fleet.replies.back()).peers == 4);
}

TEST_CASE_FIXTURE(Cluster, "a distant member whose frontier stands still does not count as equal") {
  fleet.alter_frame = [](std::size_t, node::Frame& frame) {
    if (auto* const full = std::get_if<gossip::FullHeartbeat>(&frame.body))
      full->frontier = full->compared = {};
  };
  fleet.run_for(125s);
  CHECK(view_of(0).is_equal());
  CHECK_FALSE(view_of(1).is_equal());
}

TEST_CASE_FIXTURE(Cluster, "a distant member stays equal while a new roster resets the frontiers") {
  const auto is_outdated = [&] { return view_of(2).is_outdated; };
  // The first purge gives the roster a history id.
  fleet.write(0, 0);
  fleet.run_for(3s);
  fleet.erase(0, 0);
  CHECK_FALSE(fleet.run_until(is_outdated, 4min));
  CHECK(fleet.host(last).status()->tombstones == 0);

  fleet.lose_power(1);
  fleet.run_for(2min);
  fleet.deliver(0, node::LocalForget{fleet.reply_to(0), core::to_text(view_of(1).id)});
  CHECK_FALSE(fleet.run_until(is_outdated, 30s));
  CHECK(fleet.host(last).status()->roster_members == 4);
}

TEST_CASE_FIXTURE(Cluster, "a restarted shop does not claim to know when a dead one was heard") {
  fleet.lose_power(1);
  fleet.run_for(3min);
  CHECK(view_of(1).heard_ago >= 2min);
  fleet.kill(last);
  fleet.start(last);
  REQUIRE(fleet.run_until([&] { return view_of(2).is_equal(); }, 1min));
  CHECK(view_of(1).state == membership::MemberState::dead);
  CHECK_FALSE(view_of(1).heard_ago);
}

TEST_CASE_FIXTURE(Cluster,
                  "deletes add few frames to a metered link, and none while a shop is off") {
  CHECK(frames_to_last() <= 31);
  const auto idle_bytes = fleet.traffic[last].bytes;
  std::size_t key = 0;
  const auto replace_key = [&] {
    fleet.erase(0, key);
    fleet.write(0, ++key);
    CHECK_FALSE(fleet.host(last).status()->held_by);
    CHECK(view_of(2).is_equal());
  };
  CHECK(frames_to_last(replace_key) <= 55);
  fleet.lose_power(1);
  fleet.run_for(6min);
  CHECK(frames_to_last() <= 31);
  CHECK(fleet.traffic[last].bytes <= idle_bytes * 13 / 10);
  REQUIRE(fleet.host(last).status()->held_by);
  CHECK(fleet.host(last).status()->held_by->id == view_of(1).id);
}

TEST_CASE_FIXTURE(Cluster, "a shop that misses a write of another shop keeps its earlier history") {
  fleet.run_for(10min);
  const auto stopped = fleet.host(last).status()->cut;
  fleet.deliver(last, node::LocalAdmin{fleet.reply_to(last), node::LocalAdmin::Act::stop});
  fleet.run_for(1s);
  fleet.kill(last);
  fleet.write(1, 0);
  fleet.run_for(2min);
  fleet.start(last);
  REQUIRE(fleet.run_until([&] { return fleet.is_equal(); }, 1min));
  const auto gaps = ledger_of(last).gaps;
  REQUIRE_FALSE(gaps.empty());
  for (const auto& gap : gaps) CHECK(gap.cuts.first.second + 60 >= stopped.second);
}

TEST_CASE_FIXTURE(Cluster, "a shop that crashes just after a restore point keeps that point") {
  const core::Cut point{core::cut_of(fleet.host(last).node_time()).second + 5};
  for (std::size_t host = 0; host < fleet.size(); ++host)
    fleet.deliver(host, node::HistoryRules{{point}, {}});
  fleet.run_for(11s);
  fleet.kill(last);
  fleet.write(1, 0);
  fleet.run_for(2min);
  fleet.start(last);
  REQUIRE(fleet.run_until([&] { return fleet.is_equal(); }, 1min));
  CHECK(ledger_of(last).gap_at(point) == nullptr);
  REQUIRE(ledger_of(last).outages.size() == 1);
  CHECK(point < ledger_of(last).outages[0].cuts.first);
}

TEST_CASE_FIXTURE(Cluster, "a shop that loses power leaves no gap over its night on other shops") {
  fleet.write(1, 0);
  fleet.run_for(1min);
  fleet.lose_power(1);
  fleet.run_for(2min);
  const auto night = fleet.host(last).status()->cut;
  fleet.run_for(2min);
  fleet.start(1);
  fleet.run_for(500ms);
  fleet.write(1, 0);
  fleet.run_for(1min);
  CHECK(ledger_of(last).gap_at(night) == nullptr);
  CHECK(ledger_of(last).outages.empty());
  REQUIRE(ledger_of(1).outages.size() == 1);
  CHECK(ledger_of(1).outages[0].cuts.contains(night));
  CHECK(ledger_of(1).outages[0].cuts.end.second < night.second + 135);
}

}
}
