#include "node/roster/joining.h"

#include <doctest/doctest.h>

#include "fake_pair.h"
#include "introductions.h"

namespace starling::node::joining_test {
namespace {

using namespace std::chrono_literals;
using testing::entry;
using testing::FakeHost;
using testing::FakePair;
using testing::hear;
using testing::introduction;
using testing::last_word;
using testing::moved;
using testing::settled_past;

TEST_CASE("a new node starts a roster of its own at once") {
  FakeHost host{1};
  host.start();
  CHECK(host.node.status(host.now).roster_members == 1);
  CHECK(host.store.meta.contains(ports::Meta::roster));
}

TEST_CASE("a node with a new id serves at once, dials the members, and stays behind without them") {
  FakeHost host{1, {2}};
  host.start();
  CHECK(host.dialled == std::vector<std::string>{"host-2:1"});
  CHECK(testing::answer(host.set("k", "v")) == "OK");
  host.pass(1h);
  CHECK(host.node.status(host.now).roster_members == 2);
  CHECK_FALSE(host.node.status(host.now).is_current);
}

TEST_CASE(
    "two nodes that start together share a roster, dial each other, and keep it over a restart") {
  FakePair pair;
  pair.start();
  const auto a = pair.a.node.status(pair.a.now);
  const auto b = pair.b.node.status(pair.b.now);
  CHECK(a.roster_members == 2);
  CHECK(a.roster_hash == b.roster_hash);
  CHECK(a.members.size() == 2);
  CHECK(std::ranges::contains(pair.a.dialled, "host-2:1"));

  Persisted persisted;
  persisted.roster = pair.a.store.meta.at(ports::Meta::roster);
  FakeHost again{1, {}, persisted};
  again.start();
  CHECK(again.node.status(again.now).roster_hash == a.roster_hash);
  CHECK(again.node.status(again.now).readiness == Readiness::searching);
}

TEST_CASE("a roster is sent only when it survives power loss") {
  FakePair pair;
  pair.b.answers_syncs = false;
  pair.start();
  CHECK(pair.b.node.status(pair.b.now).roster_members == 0);
  CHECK(pair.a.node.status(pair.a.now).roster_members == 2);  // Because b has asked to join.
  while (!pair.b.unsynced.empty()) {
    const auto sync = pair.b.unsynced.front();
    pair.b.unsynced.pop_front();
    pair.b.deliver(Synced{sync.sync});
  }
  pair.carry();
  CHECK(pair.b.node.status(pair.b.now).roster_members == 2);
}

// ---- introductions ------------------------------------------------------------------------------

TEST_CASE("an introduction with a false sender or without its sender's entry drops the link") {
  FakeHost host{1};
  host.start();
  host.deliver(FrameReceived{{2}, {{}, introduction(3, {{entry(3)}})}});
  REQUIRE(host.dropped.size() == 1);
  CHECK(host.dropped[0].peer == core::NodeId{2});
  host.deliver(FrameReceived{{2}, {{}, introduction(2, {{entry(3)}})}});
  CHECK(host.dropped.size() == 2);
  CHECK(host.node.status(host.now).roster_members == 1);
}

TEST_CASE("different rosters unite after heartbeats have shown the difference") {
  FakePair pair;
  pair.a.start();
  pair.b.start();
  pair.is_cut = true;
  pair.pass(11s);
  CHECK(pair.a.node.status(pair.a.now).roster_members == 1);
  pair.link();
  CHECK(pair.a.node.status(pair.a.now).roster_members == 2);
  CHECK(pair.a.node.status(pair.a.now).roster_hash == pair.b.node.status(pair.b.now).roster_hash);
}

TEST_CASE("a restart dials the members that the roster remembers") {
  FakeHost host{1, {}, settled_past()};
  host.start();
  CHECK(host.dialled == std::vector<std::string>{"host-2:1"});
}

TEST_CASE("a joiner of a large cluster dials its inviter only if no current member answers") {
  std::vector<std::uint64_t> members;
  for (std::uint64_t id = 2; id < 100; ++id) members.push_back(id);
  auto persisted = FakeHost::entered(1, members);
  persisted.last_addresses = "0000000000000002 office:1\n";
  for (const bool is_current : {false, true}) {
    FakeHost host{1, {}, persisted};
    host.start();
    REQUIRE_FALSE(std::ranges::contains(host.dialled, "office:1"));
    auto theirs = introduction(3, host.node.roster().contents());
    theirs.is_current = is_current;
    hear(host, theirs);
    host.pass(2s);
    CHECK(std::ranges::contains(host.dialled, "office:1") == !is_current);
  }
}

TEST_CASE("a member that has left is dialled further, because it will be back") {
  FakePair pair;
  pair.start();
  pair.b.deliver(LocalAdmin{pair.b.make_reply_to(5), LocalAdmin::Act::stop});
  pair.carry();
  CHECK(pair.a.node.status(pair.a.now).members[1].state == membership::MemberState::left);
  CHECK(std::ranges::contains(pair.a.dials, core::NodeId{2}, &Dial::peer));
}

TEST_CASE("a member is looked for where it was met last, also after a restart of both") {
  FakeHost host{1, {}, settled_past()};
  host.start();
  host.deliver(LinkUp{.peer = {2}, .address = "host-2:1", .name = "n2", .met_at = "elsewhere:1"});
  host.pass(5s);
  auto persisted = settled_past();
  persisted.last_addresses = host.store.meta.at(ports::Meta::last_addresses);
  FakeHost again{1, {}, persisted};
  again.start();
  CHECK(again.dialled == std::vector<std::string>{"host-2:1", "elsewhere:1"});
}

TEST_CASE("a node tells its new address under a new incarnation, and looks for members there") {
  FakePair pair;
  pair.start();
  pair.pass(1min);  // Nobody is missed.
  CHECK(pair.a.beacons == 0);
  pair.partition();
  pair.is_cut = false;  // Datagrams pass, but there is no link.
  pair.a.deliver(AddressChanged{"moved:1"});
  pair.pass(10s);
  CHECK(pair.a.beacons > 0);
  CHECK(pair.a.node.status(pair.a.now).members[0].address == "moved:1");
  CHECK(pair.b.node.status(pair.b.now).members[1].address == "moved:1");
  CHECK(std::ranges::contains(pair.b.dialled, "moved:1"));
  CHECK(std::ranges::contains(pair.b.dialled, "host-1:1"));  // Where it was met.
}

TEST_CASE("a node that misses nobody answers a beacon, which may come from a new host") {
  FakePair pair;
  pair.start();
  pair.pass(5s);
  pair.a.deliver(BeaconReceived{"new:1"});
  CHECK(std::ranges::contains(pair.a.dialled, "new:1"));
  pair.a.deliver(PeerRefused{"new:1", {}, LinkRefusal::forgotten, false});
  CHECK(pair.a.node.status(pair.a.now).refused_peers.empty());
}

TEST_CASE("a node without an address of its own is shown and dialled where it was met") {
  FakeHost host{1, {}, settled_past()};
  host.start();
  auto theirs = introduction(2, {{entry(1), entry(2)}}, moved);
  theirs.self.address = ":7381";
  host.deliver(LinkUp{.peer = {2}, .address = ":7381", .name = "n2", .met_at = "10.0.0.2:7381"});
  host.deliver(FrameReceived{{2}, {{}, theirs}});
  CHECK(host.node.status(host.now).members[1].address == "10.0.0.2:7381");
  CHECK(host.dialled == std::vector<std::string>{"host-2:1", "10.0.0.2:7381"});
  host.pass(2s);
  REQUIRE_FALSE(host.datagrams.empty());
  CHECK(host.datagrams.back().to == "10.0.0.2:7381");
}

TEST_CASE("a member persists a joiner before it answers") {
  FakeHost host{1, {}, settled_past()};
  host.start();
  host.answers_syncs = false;
  hear(host, introduction(3, {{entry(3)}}));
  CHECK(last_word(host) == nullptr);
  host.answers_syncs = true;
  host.deliver(Synced{host.unsynced.front().sync});
  const auto* answer = last_word(host);
  REQUIRE(answer != nullptr);
  CHECK(answer->roster.entries.size() == 3);
  CHECK(answer->roster.entries[2].interval.since == moved);
  CHECK_FALSE(answer->wants_answer);
}

TEST_CASE("a joiner takes over roster and horizon, and is behind") {
  FakeHost host{3, {1}};
  host.start();
  const auto theirs = membership::RosterContents{{entry(1), entry(2)}};
  hear(host, introduction(1, theirs, moved));
  CHECK(host.node.status(host.now).is_joiner);
  auto taken_in = theirs;
  taken_in.entries.push_back(entry(3, moved));
  hear(host, introduction(1, taken_in, moved));
  const auto status = host.node.status(host.now);
  CHECK_FALSE(status.is_joiner);
  CHECK(host.identity().phase == StoredIdentity::Phase::member);
  CHECK(status.roster_members == 3);
  CHECK(status.horizon == moved);
  CHECK_FALSE(status.is_current);
  CHECK(decode_meta_number(host.store.meta.at(ports::Meta::completeness)) == 0);
}

TEST_CASE("a joiner whose clock is far behind does not join and says why") {
  FakeHost host{3, {1}};
  host.start();
  host.now.wall.ms = static_cast<std::int64_t>(moved.ms()) - 60'000;
  FakeHost late{3, {1}};
  late.now = host.now;
  late.start();
  hear(late, introduction(1, {{entry(1), entry(2), entry(3, moved)}}));
  CHECK(late.node.status(late.now).is_joiner);
  CHECK(late.has_noticed("clock is too far behind"));
  // The member that admitted it may have had the wrong date. So `join` must not be refused.
  CHECK(late.has_noticed("starling join --keep-data"));
}

TEST_CASE("two separate clusters stay separate and say how to unite them") {
  FakeHost host{1, {}, settled_past()};
  host.start();
  hear(host, introduction(8, {{entry(8), entry(9)}}, moved));
  CHECK(host.node.status(host.now).roster_members == 2);
  CHECK(host.has_noticed("starling join --keep-data INVITATION"));
  REQUIRE(last_word(host) != nullptr);  // The answer lets the peer notice this, too.
}

TEST_CASE("an introduction with a horizon in the future is ignored") {
  FakeHost host{1, {}, settled_past()};
  host.start();
  hear(host, introduction(2, {{entry(1), entry(2)}}, core::Hlc::from_ms(1'900'000'000'000)));
  CHECK(host.node.status(host.now).horizon == moved);
}

TEST_CASE("a joiner dials the members where its peer has met them") {
  FakeHost host{3, {1, 2}};
  host.start();
  auto theirs = introduction(1, {{entry(1), entry(2)}});
  theirs.roster.entries[1].address = "elsewhere:1";
  hear(host, theirs);
  CHECK(std::ranges::contains(host.dialled, "elsewhere:1"));
}

}
}
