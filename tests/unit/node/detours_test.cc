// Hosts between which UDP or every path is blocked, while other ways are open.

#include <doctest/doctest.h>

#include <algorithm>

#include "fake_trio.h"

namespace starling::node::detours_test {
namespace {

using namespace std::chrono_literals;
using membership::MemberState;
using testing::answer;
using testing::FakeHost;
using testing::FakeTrio;

struct Trio : FakeTrio {
  Trio() {
    start();
    a.set("k", "v");
    pass(20s);
    for (auto* host : all) host->notices.clear();
  }
  MemberStatus row(FakeHost& host, std::uint64_t id) {
    const auto status = host.node.status(host.now);
    const auto found = std::ranges::find(status.members, core::NodeId{id}, &MemberStatus::id);
    REQUIRE(found != status.members.end());
    return *found;
  }
  // Whether each host has found the root of each other one equal to its own, since that cut.
  bool are_equal_since(core::Cut cut) {
    return std::ranges::all_of(all, [&](FakeHost* host) {
      const auto status = host->node.status(host->now);
      return std::ranges::all_of(status.members, [&](const MemberStatus& member) {
        return member.is_self || (member.is_equal() && *member.equal_at >= cut);
      });
    });
  }
  core::Cut newest() { return a.node.status(a.now).cut; }

  std::array<FakeHost*, 3> all{&a, &b, &c};
};

TEST_CASE_FIXTURE(Trio, "where UDP is blocked, the links carry heartbeats and signs of life") {
  is_udp_blocked = true;
  pass(30s);
  const auto later = newest();
  pass(12s);
  CHECK(are_equal_since(later));
  CHECK(row(a, 2).is_udp_blocked);
  for (auto* host : all) CHECK(host->notices.empty());  // Nobody was called dead.

  pass(60s);
  for (auto* host : all) {
    CHECK(host->notices.size() == 1);
    CHECK(host->has_noticed("UDP datagrams are not reaching"));
  }

  // As soon as UDP passes again, the links carry nothing but data.
  is_udp_blocked = false;
  pass(40s);
  CHECK_FALSE(row(a, 2).is_udp_blocked);
  carried.clear();
  pass(20s);
  CHECK(carried.empty());
}

TEST_CASE_FIXTURE(Trio, "where UDP is blocked, a repair brings what no rumour brings any more") {
  is_udp_blocked = true;
  pass(10s);
  b.deliver(DiskMeasured{1'000'000, 100'000'000, false});  // It refuses rumours.
  a.set("missed", "v");
  pass(10s);
  REQUIRE(answer(b.get("missed")) == "(none)");
  b.deliver(DiskMeasured{50'000'000, 100'000'000, false});
  pass(30s);
  CHECK(answer(b.get("missed")) == "v");
}

TEST_CASE_FIXTURE(Trio,
                  "two members that reach each other only through a third stay alive and equal") {
  part(b, c);
  pass(90s);
  CHECK(row(b, 3).is_equal());
  CHECK(row(b, 3).state == MemberState::alive);
  CHECK(row(b, 3).is_distant);
  for (auto* host : all) {
    const auto changes = std::ranges::count(host->notices, "membership", &core::Notice::topic);
    CHECK(changes == 0);
  }

  SUBCASE("an operator who asks waits for seconds only") {
    const auto now = newest();
    for (int i = 0; i < 5; ++i) {
      b.deliver(AwaitEquality{});
      pass(1s);
    }
    CHECK(row(b, 3).equal_at >= now);
  }
  SUBCASE("a client that waits for all learns within seconds that they hold its write") {
    const auto written = std::get<Answer>(*b.set("k", "w")).written;
    b.deliver(LocalWait{b.make_reply_to(5000), written, 2});
    pass(1s);
    CHECK_FALSE(b.reply_to(5000));
    pass(7s);
    REQUIRE(b.reply_to(5000));
    CHECK(std::get<Holders>(*b.reply_to(5000)).peers == 2);
  }
  SUBCASE("each reports what the other one holds of a key") {
    c.set("k", "of c");
    b.deliver(LocalWhy{b.make_reply_to(5000), core::encode_key("k")});
    carry();
    REQUIRE(b.reply_to(5000));
    const auto report = std::get<WhyReport>(*b.reply_to(5000));
    CHECK(report.rows[2].contact == WhyRow::Contact::answered);
    CHECK(report.rows[2].finding.value_bytes == 4);
  }
  SUBCASE("deletes are purged") {
    b.del("k");
    pass(120s);
    for (auto* host : all) CHECK(host->node.status(host->now).tombstones == 0);
  }
  SUBCASE("a host that dies is called dead by both") {
    away = {&c};
    pass(60s);
    CHECK(row(a, 3).state == MemberState::dead);
    CHECK(row(b, 3).state == MemberState::dead);
  }
  SUBCASE("while the third is away each is alone, and all is well when it is back") {
    send_away(a);
    pass(60s);
    CHECK(row(b, 1).state == MemberState::dead);
    CHECK(row(b, 3).state == MemberState::suspect);
    bring_back(a);
    pass(30s);
    CHECK(row(b, 3).state == MemberState::alive);
    CHECK(row(a, 3).state == MemberState::alive);
    CHECK(row(c, 1).state == MemberState::alive);
  }
}

}
}
