#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>

#include "fake_trio.h"

namespace starling::node {
namespace {

using namespace std::chrono_literals;
using testing::FakeHost;

Persisted after_empty_join() {
  Persisted persisted;
  persisted.first_sync = FirstSync::blocking;
  return persisted;
}

Readiness readiness_of(FakeHost& host) { return host.node.status(host.now).readiness; }

struct NewHost : testing::FakeTrio {
  NewHost() {
    start();
    pass(5s);
    a.set("setting", "chosen");
    carry();
  }

  FakeHost joiner{4, {1}, after_empty_join()};
};

TEST_CASE_FIXTURE(NewHost, "first sync: it includes a write that is in no root yet") {
  CHECK(readiness_of(a) == Readiness::ready);
  CHECK(joiner.node.is_loading());
  add(joiner);
  CHECK(readiness_of(joiner) == Readiness::loading);
  for (int step = 0; step < 120 && joiner.node.is_loading(); ++step) pass(50ms, 50ms);
  CHECK(readiness_of(joiner) == Readiness::ready);
  CHECK(testing::answer(joiner.get("setting")) == "chosen");
  CHECK(decode_meta_number(joiner.store.meta.at(ports::Meta::first_sync)) == 0);
}

TEST_CASE_FIXTURE(NewHost, "first sync: one ready member is enough, and none is needed later") {
  send_away(b);
  send_away(c);
  add(joiner);
  pass(6s);
  send_away(a);
  pass(20s);
  CHECK(readiness_of(joiner) == Readiness::ready);
}

TEST_CASE_FIXTURE(NewHost, "first sync: equal roots of two new hosts prove nothing") {
  auto options = FakeHost::options_of(5);
  auto persisted = after_empty_join();
  SUBCASE("both are loading") {}
  SUBCASE("one has joined with keys") { persisted.first_sync = FirstSync::background; }
  SUBCASE("one serves early") { options.serves_while_loading = true; }
  FakeHost other{options, persisted};
  pass(1s);  // All three members have the key.
  freeze_all();
  add(joiner);
  add(other);
  pass(15s);
  CHECK(joiner.node.is_loading());
  CHECK(other.node.is_loading() ==
        (persisted.first_sync == FirstSync::blocking && !options.serves_while_loading));
  CHECK(joiner.node.status(joiner.now).first_sync_text() ==
        "0 of about 1 records (0 %); n1 is frozen");
  a.deliver(LocalAdmin{a.make_reply_to(++a.tickets), LocalAdmin::Act::thaw});
  pass(10s);
  for (auto* host : {&joiner, &other}) CHECK_FALSE(host->node.status(host->now).first_sync);
}

TEST_CASE("first sync: no timeout ends it, but adopt does, once that is durable") {
  FakeHost host{4, {1}, after_empty_join()};
  host.start();
  host.pass(1h);
  CHECK(readiness_of(host) == Readiness::loading);
  host.answers_syncs = false;
  host.deliver(LocalAdmin{host.make_reply_to(1), LocalAdmin::Act::adopt});
  host.pass(1s);
  CHECK(host.node.is_loading());
  host.answers_syncs = true;
  host.deliver(Synced{host.unsynced.at(0).sync});
  host.pass(1s);
  CHECK(readiness_of(host) == Readiness::ready);
}

TEST_CASE("first sync: clients wait only on a node without keys") {
  for (const bool has_key : {false, true}) {
    FakeHost host{1};
    host.start();
    host.set("k", "v");
    if (!has_key) host.del("k");
    Welcomed welcomed;
    welcomed.reply_to = host.make_reply_to(++host.tickets);
    welcomed.id = {9};
    membership::Roster roster;
    roster.set_upgraded();
    welcomed.roster = roster.encode();
    host.deliver(std::move(welcomed));
    const auto stored = decode_meta_number(host.store.meta.at(ports::Meta::first_sync));
    CHECK(static_cast<FirstSync>(stored) ==
          (has_key ? FirstSync::background : FirstSync::blocking));
  }
}

TEST_CASE_FIXTURE(NewHost,
                  "first sync: it ends only when the rules that it has brought are in force") {
  const auto key = core::encode_key("precedent/1", core::documents);
  a.call({key}, true, [&](RecordAccess& records) {
    records.put(key, "a rule", 0);
    return core::Bytes{};
  });
  const auto rules = std::make_shared<const core::ConflictRules>();
  add(joiner);
  joiner.deliver(Combine{rules, 0});
  pass(10s);
  CHECK(joiner.node.is_loading());
  send_away(joiner);
  joiner.deliver(Combine{rules, joiner.node.status(joiner.now).document_changes});
  pass(1s);
  CHECK(readiness_of(joiner) == Readiness::ready);
}

TEST_CASE_FIXTURE(NewHost, "first sync: a node that has just become ready can be the only source") {
  a.set("purged", "v");
  a.del("purged");
  pass(2min);
  send_away(b);
  send_away(c);
  add(joiner);
  REQUIRE_FALSE(joiner.node.status(joiner.now).is_current);
  for (int step = 0; step < 200 && joiner.node.is_loading(); ++step) pass(50ms, 50ms);
  send_away(a);
  FakeHost next{5, {4}, after_empty_join()};
  add(next);
  pass(10s);
  CHECK(readiness_of(next) == Readiness::ready);
  CHECK(testing::answer(next.get("setting")) == "chosen");
}

TEST_CASE_FIXTURE(NewHost, "catch-up: each wait is bounded, and clients are served meanwhile") {
  Persisted persisted;
  persisted.roster = c.store.meta.at(ports::Meta::roster);
  FakeHost host{FakeHost::options_of(3), persisted};
  host.start();
  host.set("sale", "1");
  CHECK(testing::answer(host.get("sale")) == "1");
  host.pass(4s);
  SUBCASE("offline") {}
  SUBCASE("the seeds are being asked") {
    host.deliver(LocalAdmin{{}, LocalAdmin::Act::await_members});
    host.pass(4s);
  }
  SUBCASE("a linked member sends nothing") {
    link(host, a);
    host.pass(55s);
  }
  CHECK(readiness_of(host) == Readiness::searching);
  host.pass(2s);
  CHECK(readiness_of(host) == Readiness::ready);
}

TEST_CASE_FIXTURE(NewHost, "catch-up: a returning host does not rely on another removed host") {
  send_away(a);
  send_away(c);
  c.deliver(PeerRefused{"host-1:1", {1}, LinkRefusal::absent, true});
  auto persisted = FakeHost::entered(4, {1, 2, 3});
  persisted.identity.former_id = {3};
  persisted.identity.removed_id = c.identity().removed_id;
  FakeHost host{FakeHost::options_of(4), persisted};
  add(host);
  pass(30s);
  const auto status = host.node.status(host.now);
  CHECK(status.readiness == Readiness::searching);
  // Otherwise `doctor` would advise to forget the former id.
  CHECK(status.is_joiner);
  CHECK_FALSE(std::ranges::contains(status.members, core::NodeId{3}, &MemberStatus::id));

  SUBCASE("it reaches a member") {
    a.deliver(LocalForget{a.make_reply_to(++a.tickets), "n3", false});
    bring_back(a);
    pass(10s);
    CHECK_FALSE(host.node.status(host.now).is_joiner);
  }
  SUBCASE("it gives up") { pass(40s); }
  CHECK(readiness_of(host) == Readiness::ready);
}

TEST_CASE_FIXTURE(NewHost, "forgotten nodes that are no majority do not keep each other ready") {
  add(joiner);
  pass(6s);
  send_away(a);
  send_away(b);
  c.deliver(PeerRefused{"host-1:1", {1}, LinkRefusal::forgotten, true});
  partition(joiner, c);
  link(joiner, c);
  pass(30s);
  CHECK(readiness_of(c) == Readiness::forgotten);
}

TEST_CASE_FIXTURE(NewHost, "a node is not ready after a member has said that it was forgotten") {
  send_away(a);
  c.deliver(PeerRefused{"stranger:1", {}, LinkRefusal::forgotten, true});
  CHECK(readiness_of(c) == Readiness::ready);
  c.deliver(PeerRefused{"host-1:1", {1}, LinkRefusal::forgotten, true});
  CHECK(readiness_of(c) == Readiness::ready);  // Two of the three members are still together.
  CHECK(c.node.status(c.now).forgotten_by == core::NodeId{1});
  part(b, c);
  CHECK(readiness_of(c) == Readiness::forgotten);
  pass(3min, 5s);
  CHECK(readiness_of(c) == Readiness::forgotten);
  CHECK_FALSE(c.node.is_loading());
  SUBCASE("until that member accepts it") { bring_back(a); }
  SUBCASE("until that member is expelled") {
    c.deliver(LocalForget{c.make_reply_to(++c.tickets), "n1", true});
  }
  pass(1s);
  CHECK(readiness_of(c) == Readiness::ready);
}

}
}
