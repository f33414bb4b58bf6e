#include "gossip/heartbeats.h"

#include <doctest/doctest.h>

#include <numeric>

namespace starling::gossip::heartbeats_test {
namespace {

constexpr core::NodeId peer{9};

struct Fixture {
  merkle::Index index{merkle::DigestKey{"secret"}, 1 << 20};
  Heartbeats heartbeats;

  Fixture() {
    index.load({core::encode_key("k"), {{core::Hlc::from_ms(500), {1}}, 7}});
    index.finish_loading();
    index.advance(core::Hlc::from_ms(101'500));
  }
  Heartbeat ours(std::uint64_t second) const {
    Heartbeat heartbeat;
    heartbeat.cut = {second};
    if (index.is_kept({second})) heartbeat.root = index.root({second});
    heartbeat.roster_hash = 5;
    heartbeat.digest_version = 1;
    return heartbeat;
  }
  RootVerdict hear(const Heartbeat& heard, bool is_sendable = true, core::Cut first = {0}) {
    return heartbeats.on_heartbeat(peer, heard, ours(heard.cut.second), index, is_sendable, first);
  }
};

TEST_CASE_FIXTURE(Fixture, "roots at a kept cut are found equal or different") {
  REQUIRE(index.newest_cut() == core::Cut{100});
  CHECK(hear(ours(100)) == RootVerdict::equal);
  CHECK(heartbeats.peer(peer)->equal_at == core::Cut{100});

  index.advance(core::Hlc::from_ms(102'500));
  auto other = ours(101);
  other.root.count += 1;
  CHECK(hear(other) == RootVerdict::differs);
  CHECK(heartbeats.peer(peer)->differs);
}

TEST_CASE_FIXTURE(Fixture, "a heartbeat older than the last equal cut is ignored") {
  CHECK(hear(ours(100)) == RootVerdict::equal);
  auto late = ours(99);
  late.root.count += 1;
  CHECK(hear(late) == RootVerdict::stale);
}

TEST_CASE_FIXTURE(Fixture, "a heartbeat for a future cut is evaluated when the cut is reached") {
  const auto early = ours(101);
  CHECK(hear(early) == RootVerdict::early);
  CHECK(heartbeats.take_due({100}).empty());
  const auto due = heartbeats.take_due({101});
  REQUIRE(due.size() == 1);
  CHECK(due[0].second == early);
  CHECK(heartbeats.take_due({101}).empty());
}

TEST_CASE_FIXTURE(Fixture, "a heartbeat of a clock that is far ahead is not passed on") {
  hear(ours(3'700));
  CHECK_FALSE(heartbeats.peer(peer)->heard);
  hear(ours(100));
  CHECK(heartbeats.peer(peer)->heard == ours(100));
}

TEST_CASE_FIXTURE(Fixture,
                  "heartbeats for cuts that are no longer kept or not comparable are stale") {
  CHECK(hear(ours(50)) == RootVerdict::stale);
  CHECK(hear(ours(100), true, {101}) == RootVerdict::stale);
  CHECK(hear(ours(100), false) == RootVerdict::early);
}

TEST_CASE_FIXTURE(Fixture,
                  "after a difference, a peer is told once more that the roots are equal") {
  const std::vector<core::NodeId> peers{peer};
  auto other = ours(99);
  other.root.count += 1;
  hear(other);
  CHECK(heartbeats.partners(ours(99), peers) == peers);
  hear(ours(100));
  CHECK(heartbeats.partners(ours(100), peers) == peers);
  CHECK(heartbeats.partners(ours(100), peers).empty());
}

TEST_CASE_FIXTURE(Fixture, "roots of another roster, horizon or digest version are not compared") {
  auto roster = ours(100);
  roster.roster_hash = 6;
  auto horizon = ours(100);
  horizon.horizon = core::Hlc::from_ms(1);
  auto version = ours(100);
  version.digest_version = 2;
  for (const auto& heartbeat : {roster, horizon, version})
    CHECK(hear(heartbeat) == RootVerdict::unrelated);
}

TEST_CASE_FIXTURE(Fixture, "a confirmed root is sent again only at every eighth cut") {
  const std::vector<core::NodeId> peers{peer};
  CHECK(heartbeats.partners(ours(100), peers) == peers);
  hear(ours(100));
  CHECK(heartbeats.partners(ours(100), peers).empty());

  index.advance(core::Hlc::from_ms(105'500));
  CHECK(heartbeats.partners(ours(103), peers).empty());
  CHECK(heartbeats.partners(ours(104), peers) == peers);

  auto changed = ours(103);
  changed.root.count += 1;
  CHECK(heartbeats.partners(changed, peers) == peers);
}

TEST_CASE_FIXTURE(Fixture,
                  "heartbeats go to all peers of a small cluster and to two of a large one") {
  std::vector<core::NodeId> peers;
  for (std::uint64_t id = 1; id <= 8; ++id) peers.push_back({id});
  CHECK(heartbeats.partners(ours(100), peers).size() == 8);
  CHECK(heartbeats.partners(ours(100), peers, true) == std::vector{peers[0], peers[1]});
  CHECK(heartbeats.partners(ours(100), peers, true) == std::vector{peers[2], peers[3]});
  index.advance(core::Hlc::from_ms(105'500));
  CHECK(heartbeats.partners(ours(104), peers, true).size() == 8);
}

}
}
