#include "node/inspect/compares.h"

#include <doctest/doctest.h>

#include <algorithm>

#include "diff/limits.h"
#include "fake_pair.h"
#include "fake_trio.h"
#include "node/limits.h"

namespace starling::node::compares_test {
namespace {

using namespace std::chrono_literals;
using testing::FakeHost;
using testing::FakePair;
using testing::FakeTrio;

using enum diff::Kind;
using Kinds = std::map<core::Bytes, diff::Kind>;
using Pages = LocalCompare::Pages;

// All pages of one ticket as one.
diff::Page outcome_of(const FakeHost& host, std::uint64_t ticket) {
  diff::Page all;
  for (const auto& reply : host.replies) {
    const auto* const page = std::get_if<diff::Page>(&reply.reply);
    if (reply.ticket != ticket || page == nullptr) continue;
    CHECK_FALSE(all.summary.has_value());
    all.entries.insert(all.entries.end(), page->entries.begin(), page->entries.end());
    all.keys = page->keys;
    all.summary = page->summary;
  }
  return all;
}

std::string failure_of(const FakeHost& host, std::uint64_t ticket) {
  const auto outcome = outcome_of(host, ticket);
  return outcome.summary ? outcome.summary->failure : "(no summary)";
}

Kinds kinds_of(const FakeHost& host, std::uint64_t ticket) {
  CHECK(failure_of(host, ticket) == "");
  Kinds kinds;
  for (const auto& entry : outcome_of(host, ticket).entries) {
    CHECK(kinds.emplace(*core::decode_key(entry.key), entry.kind).second);
  }
  return kinds;
}

// b and c hold what nobody else has, and one key that both have written.
void start_apart(FakeTrio& trio) {
  trio.start();
  trio.freeze_all();
  trio.a.set("on-a", "a");
  trio.b.set("on-b", "b");
  trio.b.set("both", "of b");
  trio.c.set("on-c", "c");
  trio.c.pass(10ms);
  trio.c.set("both", "of c");
  trio.pass(3s);
}

const Kinds of_b_and_c{{"on-b", only_a}, {"on-c", only_b}, {"both", value}};

std::size_t entries_carried(const FakeTrio& trio) {
  std::size_t entries = 0;
  for (const auto& sent : trio.carried) {
    const auto* const message = std::get_if<diff::Message>(&sent.frame.body);
    const auto* const page = message == nullptr ? nullptr : std::get_if<diff::Page>(&message->body);
    if (page != nullptr) entries += page->entries.size();
  }
  return entries;
}

// Two hosts between which only comparisons pass immediately. Rumours take a step, and repairs never
// run.
struct Lagging : FakePair {
  std::vector<Frame> rumours;  // Of a.
  core::Bytes withheld;        // This key is taken out of them.

  Lagging() { start(); }
  void step() {
    a.pass(500ms);
    b.pass(500ms);
    for (auto& frame : std::exchange(rumours, {})) b.deliver(FrameReceived{{1}, std::move(frame)});
    while (!a.frames.empty() || !b.frames.empty()) {
      for (auto& sent : std::exchange(a.frames, {})) {
        if (auto* const some = std::get_if<gossip::Rumours>(&sent.frame.body)) {
          auto records = *some->records;
          for (auto& one : records) {
            if (one.key == withheld) one.key = core::encode_key("elsewhere", 1);
          }
          some->records = std::move(records);
          rumours.push_back(sent.frame);
        } else if (std::holds_alternative<diff::Message>(sent.frame.body)) {
          b.deliver(FrameReceived{{1}, sent.frame});
        }
      }
      for (auto& sent : std::exchange(b.frames, {})) {
        const auto& body = sent.frame.body;
        if (std::holds_alternative<diff::Message>(body) ||
            std::holds_alternative<gossip::RumourAck>(body)) {
          a.deliver(FrameReceived{{2}, sent.frame});
        }
      }
    }
  }
  // Compares database 0 while `write` runs before each step.
  Kinds compare_while(const std::function<void()>& write) {
    for (int round = 0; round < 30 && !outcome_of(a, 90'001).summary; ++round) {
      write();
      if (round == 3) a.deliver(LocalCompare{a.make_reply_to(90'001), "n2", {.database = 0}});
      step();
    }
    return kinds_of(a, 90'001);
  }
  void overwrite_keys() {
    for (int i = 0; i < 10; ++i) a.set("busy" + std::to_string(i), std::to_string(a.tickets));
  }
};

}

TEST_CASE("two other nodes are compared, and the result is from the view of the first") {
  FakeTrio trio;
  start_apart(trio);
  SUBCASE("with all links") {}
  SUBCASE("without a link between them") { trio.partition(trio.b, trio.c); }
  SUBCASE("without a link to the first") { trio.partition(trio.a, trio.b); }
  trio.a.deliver(LocalCompare{trio.a.make_reply_to(901), "host-3:1", {}, "n2"});
  trio.carry();
  CHECK(kinds_of(trio.a, 901) == of_b_and_c);
  CHECK(outcome_of(trio.a, 901).summary->a_name == "n2");
  CHECK(outcome_of(trio.a, 901).summary->is_b_frozen);
  CHECK_FALSE(trio.b.store.records.contains(core::encode_key("on-c")));
}

TEST_CASE("a third node gets no more entries than its reader takes") {
  FakeTrio trio;
  start_apart(trio);
  for (int i = 0; i < 2500; ++i) trio.c.set("key:" + std::to_string(i), "v");
  trio.a.deliver(LocalCompare{trio.a.make_reply_to(901), "n3", {.entries_max = 2}, "n2"});
  trio.carry();
  CHECK(outcome_of(trio.a, 901).keys == 2503);
  CHECK(entries_carried(trio) == 2);

  trio.a.deliver(LocalCompare{trio.a.make_reply_to(902), "n3", {}, "n2", Pages::first});
  trio.pass(90s, 1s);
  CHECK(entries_carried(trio) <= 2 + 2 * diff::limits::page_entries_max);
  for (int i = 0; i < 20 && !outcome_of(trio.a, 902).summary; ++i) {
    trio.a.deliver(LocalCompare{.reply_to = trio.a.make_reply_to(902), .pages = Pages::next});
    trio.carry();
  }
  CHECK(kinds_of(trio.a, 902).size() == 2503);
}

TEST_CASE_FIXTURE(Lagging, "keys that are overwritten without pause are in flight") {
  CHECK(compare_while([&] { overwrite_keys(); }).empty());
  CHECK(outcome_of(a, 90'001).summary->in_flight == 10);
}

TEST_CASE_FIXTURE(Lagging, "a busy key that does not arrive is listed, and no other") {
  withheld = core::encode_key("busy7");
  CHECK(compare_while([&] { overwrite_keys(); }) == Kinds{{"busy7", only_a}});
}

TEST_CASE_FIXTURE(Lagging, "a node's own later write is no sign that anything has arrived") {
  const auto write_on_both = [&] {
    a.set("busy", "of a");
    b.set("busy", "of b");
    rumours.clear();
  };
  CHECK(compare_while(write_on_both) == Kinds{{"busy", value}});
}

TEST_CASE("a comparison with one of two linked members of one name asks for the id") {
  FakeTrio trio;
  trio.start();
  const auto rename = [&](std::uint64_t id) {
    membership::Part part;
    const auto number = std::to_string(id);
    part.updates = {{{id}, membership::MemberState::alive, 9, "host-" + number + ":1", "twin", {}}};
    trio.a.deliver(DatagramReceived{"host-" + number + ":1", {{id}, 9, {}, std::move(part), {}}});
  };
  rename(2);
  rename(3);
  trio.a.deliver(LocalCompare{trio.a.make_reply_to(901), "twin"});
  CHECK(failure_of(trio.a, 901).contains("several members are called twin; specify one by its id"));
}
TEST_CASE(
    "a comparison with an unknown node, with itself or without a link fails with the reason") {
  FakePair pair;
  pair.start();
  pair.a.deliver(LocalCompare{pair.a.make_reply_to(901), "nobody"});
  CHECK(failure_of(pair.a, 901) == "no member is called nobody");
  pair.a.deliver(LocalCompare{pair.a.make_reply_to(902), "n2", {}, "nobody"});
  CHECK(failure_of(pair.a, 902) == "no member is called nobody");
  pair.a.deliver(LocalCompare{pair.a.make_reply_to(903), "n2", {}, "host-2:1"});
  CHECK(failure_of(pair.a, 903) == "cannot compare n2 with itself");
  pair.a.deliver(LocalCompare{pair.a.make_reply_to(904), "n1"});
  CHECK(failure_of(pair.a, 904) == "cannot compare n1 with itself");
  pair.partition();
  pair.a.deliver(LocalCompare{pair.a.make_reply_to(905), "n2"});
  CHECK(failure_of(pair.a, 905) == "no link to n2 at host-2:1");
  pair.a.deliver(LocalCompare{pair.a.make_reply_to(906), "n1", {}, "n2"});
  CHECK(failure_of(pair.a, 906) == "no link to n2 at host-2:1");
  CHECK(outcome_of(pair.a, 906).summary->a_name == "n2");
}

TEST_CASE("a comparison outlasts a lost link and lost answers, and fails after long silence") {
  FakeTrio trio;
  start_apart(trio);
  trio.deaf.insert(&trio.c);
  trio.a.deliver(LocalCompare{trio.a.make_reply_to(901), "n3", {}, "n2"});
  trio.pass(5s);
  SUBCASE("the member answers again") {
    trio.partition(trio.a, trio.b);
    trio.deaf.clear();
    trio.pass(40s);
    CHECK(kinds_of(trio.a, 901) == of_b_and_c);
  }
  SUBCASE("it stays silent") {
    trio.pass(limits::compare_silence_max);
    CHECK(failure_of(trio.a, 901) == "n2 says: n3 is not responding");
  }
}

TEST_CASE("a question is not repeated while a slow link may be carrying its answer") {
  FakePair pair;
  pair.start();
  pair.a.frames.clear();
  pair.a.deliver(LocalCompare{pair.a.make_reply_to(901), "n2"});
  const auto questions_after = [&](core::Duration time) {
    for (; time > 0s; time -= 1s) {
      pair.a.pass(1s);
      pair.a.deliver(LinkMoved{{2}});
    }
    return std::ranges::count_if(pair.a.frames, [](const auto& sent) {
      return std::holds_alternative<diff::Message>(sent.frame.body);
    });
  };
  const auto first = questions_after(1s);
  CHECK(first > 0);
  CHECK(questions_after(2min) == first);
  CHECK(questions_after(1min) == 2 * first);
}

TEST_CASE("the number of comparisons is limited, and those of a client end with it") {
  FakeTrio trio;
  start_apart(trio);
  trio.deaf.insert(&trio.c);
  for (std::uint64_t client = 1; client <= limits::compares_max; ++client) {
    trio.a.deliver(LocalCompare{trio.a.make_reply_to(901, client), "n3", {}, "n2"});
  }
  trio.carry();
  trio.b.deliver(LocalCompare{trio.b.make_reply_to(902), "n1"});
  CHECK(failure_of(trio.b, 902).contains("comparisons are already running"));
  trio.a.deliver(LocalCancel{{1}});
  trio.carry();
  trio.b.deliver(LocalCompare{trio.b.make_reply_to(903), "n1"});
  trio.carry();
  CHECK(failure_of(trio.b, 903) == "");
}

TEST_CASE("an answer that does not fit its question ends the comparison") {
  FakePair pair;
  pair.start();
  pair.a.deliver(LocalCompare{pair.a.make_reply_to(901), "n2"});
  const auto number = std::get<diff::Message>(pair.a.frames.back().frame.body).number;
  diff::Body answer = diff::Looked{};
  SUBCASE("another kind") {}
  SUBCASE("no progress") { answer = diff::Divided{}; }
  SUBCASE("another range") { answer = diff::Divided{{{core::all_databases(), 0, {}, {0}}}}; }
  pair.a.deliver(FrameReceived{{2}, {{}, diff::Message{number, {2}, {1}, {}, answer}}});
  CHECK(failure_of(pair.a, 901).contains("does not match the request"));
}

TEST_CASE("only members are answered, and an impossible question drops the link") {
  FakePair pair;
  pair.start();
  pair.a.deliver(
      FrameReceived{{2}, {{}, diff::Message{1, {99}, {1}, {}, diff::Match{{core::all_keys()}}}}});
  CHECK(std::get<diff::Message>(pair.a.frames.back().frame.body).body ==
        diff::Body{diff::Declined{diff::Declined::Reason::no_member}});
  CHECK(pair.a.dropped.empty());
  pair.a.deliver(FrameReceived{{2}, {{}, diff::Message{2, {2}, {1}, {}, diff::Match{}}}});
  CHECK(pair.a.dropped.size() == 1);
}

}
