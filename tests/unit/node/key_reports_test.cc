#include "node/inspect/key_reports.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <tuple>

#include "fake_trio.h"
#include "node/limits.h"

namespace starling::node::key_reports_test {
namespace {

using namespace std::chrono_literals;
using testing::FakeHost;
using testing::FakeTrio;
using Contact = WhyRow::Contact;

std::optional<WhyReport> report_of(const FakeHost& host, std::uint64_t ticket) {
  std::optional<WhyReport> report;
  for (const auto& reply : host.replies) {
    const auto* one = std::get_if<WhyReport>(&reply.reply);
    if (one == nullptr || reply.ticket != ticket) continue;
    CHECK_FALSE(report.has_value());
    report = *one;
  }
  return report;
}

LocalWhy why(FakeHost& host, const std::string& key, std::uint64_t ticket = 901) {
  return {host.make_reply_to(ticket, ticket), core::encode_key(key)};
}

std::size_t bytes_of(const WhyRow& row) { return row.finding.value_bytes; }

std::vector<WhyReply> answers_of(const FakeHost& host) {
  std::vector<WhyReply> answers;
  for (const auto& sent : host.frames) {
    if (const auto* reply = std::get_if<WhyReply>(&sent.frame.body)) answers.push_back(*reply);
  }
  return answers;
}

void hear(FakeHost& host, std::uint64_t from, StreamBody body) {
  host.deliver(FrameReceived{{from}, {{}, std::move(body)}});
}

// All hosts are frozen, so that their writes do not reach each other.
void start_apart(FakeTrio& trio) {
  trio.start();
  trio.freeze_all();
}

}

TEST_CASE("every member of the roster reports its version of the key") {
  FakeTrio trio;
  start_apart(trio);
  trio.a.set("k", "of a");
  trio.pass(10ms, 10ms);
  trio.c.set("k", "written by c");
  trio.a.deliver(why(trio.a, "k"));
  trio.carry();
  const auto report = report_of(trio.a, 901);
  REQUIRE(report);
  CHECK(report->key == core::encode_key("k"));
  REQUIRE(report->rows.size() == 3);
  const auto& [a, b, c] = std::tie(report->rows[0], report->rows[1], report->rows[2]);
  CHECK((a.is_self && a.name == "n1" && !b.is_self && b.name == "n2" && c.name == "n3"));
  CHECK(std::ranges::all_of(report->rows, [](const WhyRow& row) {
    return row.contact == Contact::answered && row.finding.is_frozen;
  }));
  CHECK((a.finding.holding == Holding::found && bytes_of(a) == 4));
  CHECK((b.finding.holding == Holding::absent && !b.finding.head));
  CHECK((c.finding.holding == Holding::found && bytes_of(c) == 12));
  CHECK(c.finding.head->stamp.origin == core::NodeId{3});
  CHECK(c.finding.head->stamp > a.finding.head->stamp);
}

TEST_CASE("a report shows the tombstone of a deleted key and the readable head of a corrupt one") {
  FakeTrio trio;
  start_apart(trio);
  trio.a.set("k", "1");
  trio.a.del("k");
  trio.b.set("k", "2");
  trio.b.store.corrupt.insert(core::encode_key("k"));
  trio.a.deliver(why(trio.a, "k"));
  trio.carry();
  const auto report = report_of(trio.a, 901);
  REQUIRE(report);
  CHECK(report->rows[0].finding.head->tombstone);
  CHECK(report->rows[1].finding.holding == Holding::corrupt);
  CHECK(report->rows[1].finding.head.has_value());
  CHECK(trio.b.node.status(trio.b.now).counters.corrupt_records == 1);
}

TEST_CASE("a record that is not in memory is fetched first, here and on peers") {
  FakeTrio trio;
  start_apart(trio);
  for (auto* host : {&trio.a, &trio.b}) {
    host->set("k", "cold");
    host->store.evicted.insert(core::encode_key("k"));
    host->answers_fetches = false;
  }
  trio.a.deliver(why(trio.a, "k"));
  trio.carry();
  CHECK_FALSE(report_of(trio.a, 901));
  for (auto* host : {&trio.a, &trio.b}) {
    REQUIRE(host->unfetched.size() == 1);
    host->fetch_now(host->unfetched.front());
    host->settle();
  }
  trio.carry();
  REQUIRE(report_of(trio.a, 901));
  CHECK(bytes_of(report_of(trio.a, 901)->rows[1]) == 4);
}

TEST_CASE("a report contains only durable records") {
  FakeTrio trio;
  start_apart(trio);
  trio.a.answers_syncs = false;
  trio.a.set("k", "1");
  hear(trio.a, 2, WhyRequest{7, core::encode_key("k")});
  trio.a.pass(20ms);
  CHECK(answers_of(trio.a).empty());
  trio.a.answers_syncs = true;
  while (!trio.a.unsynced.empty()) {
    trio.a.node.handle(Synced{trio.a.unsynced.front().sync}, trio.a.now);
    trio.a.unsynced.pop_front();
    trio.a.settle();
  }
  REQUIRE(answers_of(trio.a).size() == 1);
  CHECK(answers_of(trio.a)[0].number == 7);
}

TEST_CASE("a member without a link is reported as such, at once or when the link breaks") {
  FakeTrio trio;
  start_apart(trio);
  trio.partition(trio.a, trio.b);
  trio.deaf.insert(&trio.c);
  trio.a.deliver(why(trio.a, "k"));
  trio.carry();
  CHECK_FALSE(report_of(trio.a, 901));
  trio.partition(trio.a, trio.c);
  const auto report = report_of(trio.a, 901);
  REQUIRE(report);
  CHECK(report->rows[0].contact == Contact::answered);
  CHECK(report->rows[1].contact == Contact::unlinked);
  CHECK(report->rows[2].contact == Contact::unlinked);
}

TEST_CASE("a member that does not answer is reported as silent after exactly two seconds") {
  FakeTrio trio;
  start_apart(trio);
  trio.deaf.insert(&trio.c);
  trio.a.deliver(why(trio.a, "k"));
  trio.carry();
  CHECK(*trio.a.node.next_deadline() <= trio.a.now.instant + node::limits::key_report_timeout);
  trio.a.pass(node::limits::key_report_timeout - 1ns);
  CHECK_FALSE(report_of(trio.a, 901));
  trio.a.pass(1ns);
  const auto report = report_of(trio.a, 901);
  REQUIRE(report);
  CHECK(report->rows[1].contact == Contact::answered);
  CHECK(report->rows[2].contact == Contact::silent);
  hear(trio.a, 3, WhyReply{1, {}});  // Too late: the report is finished.
  CHECK(trio.a.dropped.empty());
}

TEST_CASE("a node that is opening its store refuses `why` and tells peers that it is loading") {
  FakeHost host{1};
  host.node.start(host.now);  // The listing that fills the index is not answered.
  host.node.handle(why(host, "k"), host.now);
  host.node.handle(LinkUp{{2}, "host-2:1", "n2"}, host.now);
  host.node.handle(FrameReceived{{2}, {{}, WhyRequest{7, core::encode_key("k")}}}, host.now);
  bool is_refused = false;
  std::optional<Holding> told;
  for (const auto& effect : host.node.end_turn(host.now)) {
    if (const auto* reply = std::get_if<Reply>(&effect)) {
      const auto* refused = std::get_if<Refused>(&reply->reply);
      is_refused = refused != nullptr && refused->why == Refusal::loading;
    }
    const auto* send = std::get_if<SendFrame>(&effect);
    const auto* answer = send != nullptr ? std::get_if<WhyReply>(&send->frame.body) : nullptr;
    if (answer != nullptr) told = answer->finding.holding;
    if (const auto* sync = std::get_if<WriteBatch>(&effect)) {
      host.node.handle(Written{sync->batch}, host.now);
    }
  }
  for (const auto& effect : host.node.end_turn(host.now)) {
    if (const auto* sync = std::get_if<SyncStore>(&effect)) {
      host.node.handle(Synced{sync->sync}, host.now);
    }
  }
  for (const auto& effect : host.node.end_turn(host.now)) {
    const auto* send = std::get_if<SendFrame>(&effect);
    const auto* answer = send != nullptr ? std::get_if<WhyReply>(&send->frame.body) : nullptr;
    if (answer != nullptr) told = answer->finding.holding;
  }
  CHECK(is_refused);
  CHECK(told == Holding::loading);
}

TEST_CASE("the number of requests is bounded, for applications and for each peer") {
  FakeTrio trio;
  start_apart(trio);
  trio.deaf.insert(&trio.b);
  for (std::uint64_t ticket = 0; ticket <= node::limits::key_reports_max; ++ticket) {
    trio.a.deliver(why(trio.a, "k", 901 + ticket));
  }
  const auto last = trio.a.reply_to(901 + node::limits::key_reports_max);
  REQUIRE(last);
  CHECK(std::get<Refused>(*last).why == Refusal::overloaded);

  trio.c.frames.clear();
  trio.c.store.evicted.insert(core::encode_key("cold"));
  trio.c.answers_fetches = false;
  for (std::uint64_t number = 0; number <= node::limits::key_reports_max; ++number) {
    hear(trio.c, 2, WhyRequest{100 + number, core::encode_key("cold")});
  }
  REQUIRE(answers_of(trio.c).size() == 1);
  CHECK(answers_of(trio.c)[0].finding.holding == Holding::busy);
  CHECK(answers_of(trio.c)[0].number == 100 + node::limits::key_reports_max);
  hear(trio.c, 2, WhyRequest{100, core::encode_key("cold")});
  CHECK(trio.c.dropped.size() == 1);  // Two requests had the same number.

  // A peer with a new link has no pending requests.
  trio.c.deliver(LinkDown{{2}, "cut"});
  trio.c.deliver(LinkUp{{2}, "host-2:1", "n2"});
  trio.c.frames.clear();
  hear(trio.c, 2, WhyRequest{100, core::encode_key("warm")});
  trio.c.fetch_now(trio.c.unfetched.front());
  trio.c.settle();
  REQUIRE(answers_of(trio.c).size() == 1);
  CHECK(answers_of(trio.c)[0].finding.holding == Holding::absent);
}

TEST_CASE("an answer from a node that was not asked drops its link and changes nothing") {
  FakeTrio trio;
  start_apart(trio);
  trio.deaf = {&trio.b, &trio.c};
  trio.a.deliver(why(trio.a, "k"));
  trio.carry();
  hear(trio.a, 9, WhyReply{1, {}});
  CHECK(trio.a.dropped.size() == 1);
  hear(trio.a, 2, WhyReply{1, {}});
  hear(trio.a, 2, WhyReply{1, {.holding = Holding::busy}});  // A second answer is ignored.
  hear(trio.a, 3, WhyReply{1, {}});
  const auto report = report_of(trio.a, 901);
  REQUIRE(report);
  CHECK(report->rows[1].finding.holding == Holding::absent);
  CHECK(trio.a.dropped.size() == 1);
}

TEST_CASE("the report of a client that has gone is dropped") {
  FakeTrio trio;
  start_apart(trio);
  trio.deaf.insert(&trio.c);
  trio.a.deliver(why(trio.a, "k"));
  trio.a.deliver(LocalCancel{{901}});
  trio.pass(3s);
  CHECK_FALSE(report_of(trio.a, 901));
}

}
