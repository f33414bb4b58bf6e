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
  trio.b.deliver(why(trio.b, "k"));
  trio.pass(20ms, 10ms);
  CHECK_FALSE(report_of(trio.b, 901));
  trio.a.answers_syncs = true;
  while (!trio.a.unsynced.empty()) {
    trio.a.node.handle(Synced{trio.a.unsynced.front().sync}, trio.a.now);
    trio.a.unsynced.pop_front();
    trio.a.settle();
  }
  trio.carry();
  CHECK(report_of(trio.b, 901));
}

TEST_CASE("a node without links reports that at once") {
  FakeTrio trio;
  start_apart(trio);
  trio.partition(trio.a, trio.b);
  trio.partition(trio.a, trio.c);
  trio.a.deliver(why(trio.a, "k"));
  trio.a.pass({});
  const auto report = report_of(trio.a, 901);
  REQUIRE(report);
  CHECK(report->rows[0].contact == Contact::answered);
  CHECK(report->rows[1].contact == Contact::unlinked);
  CHECK(report->rows[2].contact == Contact::unlinked);
}

TEST_CASE("a member that does not answer is reported as silent at the timeout") {
  FakeTrio trio;
  start_apart(trio);
  trio.deaf.insert(&trio.c);
  trio.a.deliver(why(trio.a, "k"));
  trio.carry();
  CHECK(*trio.a.node.next_deadline() <= trio.a.now.instant + node::limits::survey_timeout);
  trio.a.pass(node::limits::survey_timeout - 1ns);
  CHECK_FALSE(report_of(trio.a, 901));
  trio.a.pass(1ns);
  const auto report = report_of(trio.a, 901);
  REQUIRE(report);
  CHECK(report->rows[1].contact == Contact::answered);
  CHECK(report->rows[2].contact == Contact::silent);
}

TEST_CASE("concurrent reports wait for a silent member together, and each shows its own key") {
  FakeTrio trio;
  start_apart(trio);
  trio.deaf.insert(&trio.c);
  for (std::size_t i = 1; i <= node::limits::key_reports_max; ++i) {
    trio.b.set(std::to_string(i), std::string(i, 'v'));
    trio.a.deliver(why(trio.a, std::to_string(i), 900 + i));
  }
  trio.carry();
  trio.pass(node::limits::survey_timeout);
  for (std::size_t i = 1; i <= node::limits::key_reports_max; ++i) {
    const auto report = report_of(trio.a, 900 + i);
    REQUIRE(report);
    CHECK(bytes_of(report->rows[1]) == i);
    CHECK(report->rows[2].contact == Contact::silent);
  }
}

TEST_CASE("a report waits for a slot if the surveys of cancelled reports occupy them all") {
  FakeTrio trio;
  start_apart(trio);
  trio.deaf.insert(&trio.c);
  for (std::size_t i = 0; i < 2 * node::limits::key_survey_slots; ++i) {
    trio.a.deliver(why(trio.a, "k", 1000 + i));
    trio.a.deliver(LocalCancel{{1000 + i}});
  }
  trio.carry();
  trio.deaf.clear();
  trio.a.deliver(why(trio.a, "k"));
  trio.carry();
  CHECK_FALSE(report_of(trio.a, 901));
  trio.pass(node::limits::survey_timeout + 1s);
  const auto report = report_of(trio.a, 901);
  REQUIRE(report);
  CHECK(report->rows[2].contact == Contact::answered);
}

TEST_CASE("a member with too many pending look-ups reports that it is busy") {
  FakeTrio trio;
  start_apart(trio);
  trio.b.store.evicted.insert(core::encode_key("cold"));
  trio.b.answers_fetches = false;
  for (std::size_t i = 1; i <= node::limits::surveys_max; ++i) {
    trio.a.deliver(why(trio.a, "cold", 1000 + i));
    trio.carry();
    if (i % node::limits::key_survey_slots == 0) trio.pass(node::limits::survey_timeout);
  }
  trio.a.deliver(why(trio.a, "k"));
  trio.carry();
  const auto report = report_of(trio.a, 901);
  REQUIRE(report);
  CHECK(report->rows[1].finding.holding == Holding::busy);
}

TEST_CASE("a node that is opening its store refuses `why`") {
  FakeHost host{1};
  host.node.start(host.now);  // The listing that fills the index is not answered.
  host.node.handle(why(host, "k"), host.now);
  bool is_refused = false;
  for (const auto& effect : host.node.end_turn(host.now)) {
    if (const auto* reply = std::get_if<Reply>(&effect)) {
      const auto* refused = std::get_if<Refused>(&reply->reply);
      is_refused = refused != nullptr && refused->why == Refusal::loading;
    }
  }
  CHECK(is_refused);
}

TEST_CASE("the number of open reports is bounded") {
  FakeTrio trio;
  start_apart(trio);
  trio.deaf.insert(&trio.b);
  for (std::uint64_t ticket = 0; ticket <= node::limits::key_reports_max; ++ticket) {
    trio.a.deliver(why(trio.a, "k", 901 + ticket));
  }
  const auto last = trio.a.reply_to(901 + node::limits::key_reports_max);
  REQUIRE(last);
  CHECK(std::get<Refused>(*last).why == Refusal::overloaded);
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
