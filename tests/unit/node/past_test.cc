#include "node/recovery/past.h"

#include <doctest/doctest.h>

#include "fake_pair.h"
#include "fake_trio.h"
#include "gossip/limits.h"
#include "merkle/hash.h"
#include "node/context/outage_tracker.h"
#include "node/limits.h"
#include "replica/write/stream.h"

namespace starling::node::past_test {
namespace {

using namespace std::chrono_literals;
using testing::answer;
using testing::FakeHost;
using testing::FakePair;
using Kind = history::Query::Kind;

NodeOptions with_history(std::uint64_t id) {
  auto options = FakeHost::options_of(id);
  options.history.is_on = true;
  return options;
}

FakeHost make_member(std::uint64_t id) { return FakeHost{with_history(id)}; }

core::Cut last_cut(const FakeHost& host) { return {core::hlc_of(host.now.wall).ms() / 1000}; }
history::Ledger ledger_of(const FakeHost& host) {
  return history::Ledger::decode(host.store.meta.at(ports::Meta::history));
}

// Returns the ticket.
std::uint64_t ask(FakeHost& host, Kind kind, core::Cut since, core::Bytes cursor = {},
                  std::uint64_t client = 1) {
  history::Query query{kind, core::range_of_prefix("k", 0), {since, last_cut(host)}};
  query.cursor = std::move(cursor);
  host.deliver(LocalPast{host.make_reply_to(++host.tickets, client), query, kind == Kind::undo});
  return host.tickets;
}

PastPage page_of(FakeHost& host, std::uint64_t ticket) {
  return std::get<PastPage>(host.reply_to(ticket).value());
}

std::string value_at(FakeHost& host, core::Cut cut) {
  const auto page = page_of(host, ask(host, Kind::state, cut)).page;
  if (page->query_error)
    return page->query_error->kind == history::QueryError::Kind::gap ? "(gap)" : "(refused)";
  return page->keys.at(0).values.at(0).second.text;
}

// Whether the host refuses this undo because of an outage.
bool is_refused(FakeHost& host, history::Selection selection) {
  host.deliver(LocalPast{host.make_reply_to(++host.tickets),
                         {Kind::undo, core::range_of_prefix("k", 0), std::move(selection)}});
  return page_of(host, host.tickets).refusal_reason == PastPage::RefusalReason::was_offline;
}

// Whether the host accepts this undo, but warns that it may have missed a write.
bool is_warned(FakeHost& host, history::Selection selection) {
  return !is_refused(host, std::move(selection)) && page_of(host, host.tickets).may_be_stale;
}

// Whether the host warns that it may have missed a write that belongs to this cut.
bool is_read_warned(FakeHost& host, core::Cut cut) {
  return page_of(host, ask(host, Kind::state, cut)).may_be_stale;
}

void list_one(FakeHost& host) {
  REQUIRE(!host.unlisted_past.empty());
  host.list_past_now(host.unlisted_past.front());
  host.unlisted_past.pop_front();
  host.settle();
}

// One node, on which k0, k1, … were deleted after `before`.
struct Mistake {
  explicit Mistake(const NodeOptions& options = with_history(1), int keys = 2) : host{options} {
    host.start();
    host.pass(2500ms);
    for (int i = 0; i < keys; ++i) host.set("k" + std::to_string(i), "old");
    host.pass(1s);
    before = last_cut(host);
    for (int i = 0; i < keys; ++i) host.del("k" + std::to_string(i));
    host.pass(1s);
  }

  FakeHost host;
  core::Cut before;
};

// Node `a` writes, and `b` is asked.
struct Members : FakePair {
  Members() : FakePair{make_member(1), make_member(2)} {
    start();
    pass(3500ms);
  }

  // Returns the first cut with this value.
  core::Cut write(const std::string& value) {
    REQUIRE(answer(a.set("k", value)) == "OK");
    pass(1s);
    return last_cut(a);
  }

  // Delivers a write of `a` that was made now. Returns its timestamp.
  core::Hlc send(gossip::Rumours message, const std::string& value) {
    const auto now = core::hlc_of(b.now.wall);
    message.records = {{core::encode_key("k"),
                        {{.stamp = {now, {1}}, .value_hash = merkle::value_hash(value)}, value}}};
    if (message.coalesced) message.coalesced = {now, now, 1};
    b.deliver(FrameReceived{{1}, {now, std::move(message)}});
    b.pass(3s);
    return now;
  }
};

TEST_CASE_FIXTURE(Mistake, "only an undo holds the history, and not for good") {
  ask(host, Kind::state, before);
  CHECK_FALSE(host.node.is_undoing());
  ask(host, Kind::undo, before);
  CHECK(host.node.is_undoing());
  host.pass(limits::undo_holds_history_for + 2s);
  CHECK_FALSE(host.node.is_undoing());
}

TEST_CASE_FIXTURE(Mistake, "the last page of an undo is answered when its writes are durable") {
  CHECK(value_at(host, before) == "old");
  host.answers_syncs = false;
  const auto ticket = ask(host, Kind::undo, before);
  CHECK(answer(host.get("k1")) == "old");
  CHECK(!host.reply_to(ticket));
  host.deliver(Synced{host.unsynced.at(0).sync});
  CHECK(page_of(host, ticket).page->plans.size() == 2);
}

TEST_CASE_FIXTURE(Mistake,
                  "a key that is written between plan and undo stays, and is reported so") {
  host.answers_past = false;
  const auto ticket = ask(host, Kind::undo, before);
  auto& listing = host.unlisted_past.at(0);
  auto planned = listing.read(starling::testing::FakeSnapshot{host.store}).value();
  host.set("k0", "newer");
  host.answer(listing, std::move(planned));
  host.settle();
  CHECK(answer(host.get("k0")) == "newer");
  CHECK(page_of(host, ticket).page->plans.at(0).outcome == history::Outcome::changed_since);
  CHECK(page_of(host, ticket).page->plans.at(1).outcome == history::Outcome::deleted);
}

TEST_CASE_FIXTURE(Mistake, "an outdated plan ends its page, and the next page has it again") {
  host.answers_past = false;
  const auto ticket = ask(host, Kind::undo, before);
  auto& listing = host.unlisted_past.at(0);
  auto planned = listing.read(starling::testing::FakeSnapshot{host.store}).value();
  planned.plans.at(1).valid_until_ms = before.second * 1000;
  host.answer(listing, std::move(planned));
  host.settle();
  CHECK(answer(host.get("k1")) == "(none)");
  host.answers_past = true;
  const auto next = ask(host, Kind::undo, before, page_of(host, ticket).page->cursor);
  CHECK(page_of(host, next).page->plans.size() == 1);
  CHECK(answer(host.get("k1")) == "old");
}

TEST_CASE("plans that are too much for one call are spread over several pages") {
  auto options = with_history(1);
  options.call_work_max = 200;
  Mistake made{options, 200};
  std::size_t plans = 0;
  core::Bytes cursor;
  do {
    const auto page = page_of(made.host, ask(made.host, Kind::undo, made.before, cursor)).page;
    CHECK(page->plans.size() < 200);
    plans += page->plans.size();
    cursor = page->cursor;
  } while (!cursor.empty());
  CHECK(plans == 200);
  CHECK(made.host.node.status(made.host.now).keys[0] == 200);
}

TEST_CASE_FIXTURE(Mistake, "an undo keeps the entries that satellites have uploaded") {
  const auto key = core::encode_key("k-orders");
  const auto add = [&](const std::vector<core::Bytes>& fields) {
    host.call({key}, true, [&](RecordAccess& records) {
      return replica::Stream{records.collection(key)}.add(fields).text();
    });
    host.pass(1s);
  };
  const auto length = [&] {
    return answer(host.call({key}, false, [&](RecordAccess& records) {
      return std::to_string(replica::Stream{records.collection(key)}.state().shown);
    }));
  };
  add({"item", "uploaded", "_satellite", "s17", "_id", "1-1"});
  add({"item", "added by a client"});
  REQUIRE(length() == "2");

  SUBCASE("they stay") {
    ask(host, Kind::undo, before);
    CHECK(length() == "1");
  }
  SUBCASE("they come back after a delete, and that can be reversed") {
    host.del("k-orders");
    host.pass(1s);
    const auto deleted = last_cut(host);
    ask(host, Kind::undo, before);
    CHECK(length() == "1");
    host.pass(1s);
    ask(host, Kind::undo, deleted);
    CHECK(length() == "0");
  }
}

TEST_CASE_FIXTURE(Mistake, "an undo restores an upload that was deleted in the same second") {
  const auto key = core::encode_key("k-orders");
  const std::vector<core::Bytes> fields{"item", "uploaded", "_satellite", "s17", "_id", "1-1"};
  const auto length = [&] {
    return answer(host.call({key}, false, [&](RecordAccess& records) {
      return std::to_string(replica::Stream{records.collection(key)}.state().shown);
    }));
  };
  crdt::StreamId id;
  host.call({key}, true, [&](RecordAccess& records) {
    id = replica::Stream{records.collection(key)}.add(fields);
    return id.text();
  });
  host.call({key}, true, [&](RecordAccess& records) {
    replica::Stream{records.collection(key)}.erase(id);
    return id.text();
  });
  REQUIRE(length() == "0");
  host.pass(1s);
  ask(host, Kind::undo, before);
  CHECK(length() == "1");
}

TEST_CASE_FIXTURE(Mistake, "a frozen node reads its past, but performs no undo") {
  host.deliver(LocalAdmin{host.make_reply_to(0), LocalAdmin::Act::freeze});
  CHECK(value_at(host, before) == "old");
  CHECK(page_of(host, ask(host, Kind::undo, before)).refusal_reason ==
        PastPage::RefusalReason::frozen);
}

TEST_CASE_FIXTURE(
    Mistake, "few pages are in work, few calls wait, and a client that leaves writes nothing") {
  host.answers_past = false;
  for (std::size_t i = 0; i < limits::past_pages_max + limits::past_queue_max; ++i)
    ask(host, Kind::undo, before, {}, 7);
  CHECK(std::get<Refused>(host.reply_to(ask(host, Kind::state, before)).value()).why ==
        Refusal::overloaded);
  host.deliver(LocalCancel{{7}});
  const auto ticket = ask(host, Kind::state, before);
  CHECK(host.unlisted_past.size() == limits::past_pages_max);
  while (!host.unlisted_past.empty()) list_one(host);
  CHECK(page_of(host, ticket).page->keys.size() == 2);
  CHECK(answer(host.get("k0")) == "(none)");
}

TEST_CASE_FIXTURE(Mistake,
                  "a restore point is late, pending, exact, and at last beyond the reach") {
  const core::Cut coming{last_cut(host).second + 5};
  const auto point = [&](std::size_t at) {
    return host.node.status(host.now).history.points.at(at);
  };
  host.deliver(HistoryRules{{before, coming}, {}});
  CHECK(point(0).is_late);
  CHECK(point(1).query_error.value().kind == history::QueryError::Kind::future);
  host.pass(10s);
  DiskMeasured measured{1ULL << 40, 1ULL << 40};
  measured.history.dropped[0] = core::end_of(last_cut(host));
  host.deliver(measured);
  CHECK(point(0).query_error);
  CHECK(!point(1).query_error);
  measured.history.dropped[2] = core::end_of(last_cut(host));
  host.deliver(measured);
  CHECK(point(1).query_error.value().kind == history::QueryError::Kind::beyond_reach);
}

TEST_CASE("an erasure hides older rescued records under its prefix, which can still be discarded") {
  Persisted persisted;
  persisted.rescued_records.unsent = 3;
  FakeHost host{1, {}, persisted};
  for (const auto& [name, ms] : {std::pair{"k:old", 1U}, {"k:new", 9U}, {"other", 1U}}) {
    host.store.rescue(core::encode_key(name), {{.stamp = {core::Hlc::from_ms(ms), {9}}}, "v"});
  }
  host.start();
  host.deliver(HistoryRules{{}, {{core::range_of_prefix("k:", 0).begin, core::Hlc::from_ms(5)}}});
  host.deliver(LocalRescue{host.make_reply_to(1), LocalRescue::Act::list, core::all_keys()});
  const auto listed = std::get<RescueChunk>(host.reply_to(1).value()).entries;
  CHECK(listed.size() == 2);
  CHECK(!std::ranges::contains(listed, core::encode_key("k:old"), &RescueEntry::key));
  host.deliver(LocalRescue{host.make_reply_to(2), LocalRescue::Act::discard, core::all_keys()});
  CHECK(host.store.rescued.empty());
}

TEST_CASE_FIXTURE(Members,
                  "an undo waits some seconds for a slow peer, and not at all for an absent one") {
  const auto before = write("old");
  pass(5s);  // The nodes compare their data, so an outage can begin only after `before`.
  hold();
  a.set("large", std::string(gossip::limits::rumour_log_bytes_max / 2, 'x'));
  write("wrong");
  const auto ticket = ask(a, Kind::undo, before);
  pass(1s);
  CHECK(!a.reply_to(ticket));
  SUBCASE("slow") { pass(limits::undo_pause_max); }
  SUBCASE("absent") { pause(); }
  CHECK(answer(a.get("k")) == "old");
}

TEST_CASE_FIXTURE(Members,
                  "rumours that come late leave no gap, and an idle node leaves its ledger alone") {
  write("1");
  partition();
  const auto apart = write("2");
  write("3");
  link();
  pass(5s);
  CHECK(value_at(b, apart) == "2");
  CHECK(ledger_of(b).gaps.empty());
  b.store.meta.erase(ports::Meta::history);
  pass(30s);
  CHECK(!b.store.meta.contains(ports::Meta::history));
}

TEST_CASE_FIXTURE(Members, "refused rumours leave a gap, which ends with their repair") {
  const auto before = write("1");
  b.deliver(LocalAdmin{b.make_reply_to(0), LocalAdmin::Act::freeze});
  const auto refused = write("2");
  b.deliver(LocalAdmin{b.make_reply_to(0), LocalAdmin::Act::thaw});
  write("3");
  pass(15s);
  const auto after = write("4");
  write("5");
  CHECK(value_at(b, before) == "1");
  CHECK(value_at(b, refused) == "(gap)");
  CHECK(value_at(b, after) == "4");

  const auto status = [&] { return b.node.status(b.now).history; };
  const auto gap = ledger_of(b).gaps.at(0).cuts;
  CHECK(status().unreadable_seconds == gap.end.second - gap.first.second);
  b.deliver(HistoryRules{{}, {{core::range_of_prefix("k", 0).begin, core::end_of(after)}}});
  CHECK(status().unreadable_seconds == gap.end.second - gap.first.second);
  CHECK(status().has_erased_prefix);
  b.deliver(HistoryRules{{}, {{core::Bytes{}, core::end_of(after)}}});
  CHECK(status().reach.back().second == after.second);
}

TEST_CASE_FIXTURE(Members, "damage that a node finds does not end a gap") {
  a.set("other", "1");
  write("1");
  b.deliver(LocalAdmin{b.make_reply_to(0), LocalAdmin::Act::freeze});
  write("2");
  b.store.corrupt.insert(core::encode_key("other"));
  b.deliver(LocalVerify{b.make_reply_to(0), core::all_keys(), true});
  pass(4s);
  const auto unrepaired = last_cut(b);
  pass(1s);
  b.deliver(LocalAdmin{b.make_reply_to(0), LocalAdmin::Act::thaw});
  write("3");
  pass(15s);
  CHECK(value_at(b, unrepaired) == "(gap)");
}

TEST_CASE_FIXTURE(Members, "a write that does not follow the last one leaves a gap back to that") {
  const auto first = send({}, "1");
  const auto second = send({.first_sequence = 2, .records = {}, .follows = first}, "2");
  const core::Hlc missed{second.value + 1};
  SUBCASE("dropped") { send({.first_sequence = 9, .records = {}, .follows = missed}, "3"); }
  SUBCASE("coalesced") {
    send({.first_sequence = 3, .records = {}, .follows = second, .coalesced = gossip::Coalesced{}},
         "3");
  }
  SUBCASE("forwarded") {
    send({.records = {}, .route = gossip::Route::tree, .origin = {1}, .follows = missed}, "3");
  }
  SUBCASE("repaired") { send({.records = {}, .route = gossip::Route::repair}, "3"); }
  CHECK(value_at(b, {core::cut_of(second).second - 1}) == "1");
  CHECK(value_at(b, core::cut_of(second)) == "(gap)");
  CHECK(value_at(b, last_cut(b)) == "3");
}

TEST_CASE_FIXTURE(Members, "coalesced rumours leave the full hour readable") {
  const auto first = send({}, "1");
  b.pass(1h);
  send({.first_sequence = 2, .records = {}, .follows = first, .coalesced = gossip::Coalesced{}},
       "2");
  const auto hour = last_cut(b).second / 3600 * 3600;
  CHECK(ledger_of(b).gap_at({hour - 1}) != nullptr);
  CHECK(ledger_of(b).gap_at({hour}) == nullptr);
  CHECK(ledger_of(b).gap_at({hour + 1}) != nullptr);
}

TEST_CASE_FIXTURE(Members,
                  "the restart of a writer leaves a gap only if repair brings an unsent write") {
  const auto first = send({}, "1");
  const auto down = last_cut(b);
  b.deliver(LinkDown{{1}, "restart"});
  b.deliver(LinkUp{{1}, "host-1:1", "n1"});
  send({.records = {}, .follows = core::end_of(down)}, "2");
  CHECK(value_at(b, down) == "1");
  const ports::KeyedRecord unsent{core::encode_key("other"),
                                  {{.stamp = {{first.value + 1}, {1}}, .tombstone = true}}};
  b.deliver(FrameReceived{
      {1}, {first, gossip::Rumours{.records = {unsent}, .route = gossip::Route::repair}}});
  CHECK(value_at(b, down) == "(gap)");
}

TEST_CASE_FIXTURE(Members, "the rumours of a returning member close the gap of its absence") {
  auto follows = send({}, "1");
  b.deliver(LinkDown{{1}, "restart"});
  b.pass(1min);
  const auto away = last_cut(b);
  b.pass(1min);
  b.deliver(LinkUp{{1}, "host-1:1", "n1"});
  const auto now = core::hlc_of(b.now.wall);
  const auto deliver = [&](const std::string& key, core::Hlc made, gossip::Route route) {
    const ports::KeyedRecord one{core::encode_key(key),
                                 {{.stamp = {made, {1}}, .tombstone = true}}};
    b.deliver(FrameReceived{
        {1}, {now, gossip::Rumours{.records = {one}, .route = route, .follows = follows}}});
  };
  deliver("new", now, gossip::Route::repair);
  REQUIRE(value_at(b, away) == "(gap)");
  std::string expected = "1";
  SUBCASE("after a shutdown") {}
  SUBCASE("after a crash") { follows = {now.value - 1}; }
  SUBCASE("but not if it had an unsent write") {
    ++follows.value;
    deliver("unsent", follows, gossip::Route::repair);
    expected = "(gap)";
  }
  deliver("new", now, gossip::Route::own);
  CHECK(value_at(b, away) == expected);
}

TEST_CASE_FIXTURE(Members, "a short outage counts unless the link resumes") {
  pass(10s);
  pause();
  pass(3s);
  const auto since = last_cut(a);
  const auto until = write("wrong");
  bool is_outage = true;
  SUBCASE("it resumes") {
    resume();
    is_outage = false;
  }
  SUBCASE("a new link replaces it") {
    is_held = false;
    link();
  }
  pass(10s);
  CHECK(is_refused(a, {since, until}) == is_outage);
  CHECK(ledger_of(a).outages.size() == (is_outage ? 1 : 0));
}

TEST_CASE_FIXTURE(Members, "a short outage counts if the node stops before it is over") {
  pass(10s);
  pause();
  pass(3s);
  const auto since = last_cut(a);
  const auto until = write("wrong");
  Persisted persisted;
  persisted.ledger = a.store.meta.at(ports::Meta::history);
  FakeHost restarted{with_history(1), persisted};
  restarted.now = a.now;
  restarted.start();
  CHECK(is_refused(restarted, {since, until}));
}

TEST_CASE_FIXTURE(Members, "a node refuses to undo what it changed during a long outage") {
  const std::vector by_a{core::NodeId{1}};
  const auto online = write("1");
  pass(10s);
  pause();
  pass(5s);
  const auto since = last_cut(a);
  const auto until = write("wrong");
  CHECK(is_refused(a, {since, until}));
  pass(30s);
  CHECK(is_refused(a, {since, until}));
  resume();
  pass(10s);
  CHECK(is_refused(a, {since, until}));
  CHECK(is_refused(a, {online, last_cut(a), by_a}));
  CHECK_FALSE(is_refused(a, {online, until}));
  CHECK_FALSE(is_refused(b, {since, until, by_a}));
  const auto back = last_cut(a);
  CHECK_FALSE(is_refused(a, {back, write("wrong again"), by_a}));
}

TEST_CASE("a flapping link does not make the connected days before it count as an outage") {
  constexpr std::uint64_t day = 86'400;
  history::Ledger ledger;
  const auto add = [&](std::uint64_t first) {
    ledger.outages.push_back({{{first}, {first + 60}}, {}});
    if (ledger.outages.size() > limits::outages_max)
      merge_closest_outages(ledger.outages, ledger.points, {first + 30});
  };
  const auto is_offline = [&](std::uint64_t second) {
    return std::ranges::any_of(ledger.outages, [&](const history::Outage& outage) {
      return outage.cuts.first.second <= second && second < outage.cuts.end.second;
    });
  };
  ledger.points = {{370 * day + 100}};
  for (std::uint64_t night = 1; night <= 365; ++night) add(night * day);
  for (std::uint64_t flap = 0; flap < 100; ++flap) add(370 * day + flap * 600);
  CHECK(ledger.outages.size() == limits::outages_max);
  for (std::uint64_t night = 1; night <= 365; ++night) CHECK(is_offline(night * day));
  for (std::uint64_t flap = 0; flap < 100; ++flap) CHECK(is_offline(370 * day + flap * 600));
  CHECK_FALSE(is_offline(368 * day));
  CHECK_FALSE(is_offline(ledger.points[0].second));
}

// Idle members exchange a heartbeat within this time.
constexpr std::chrono::seconds until_compared{2 * gossip::limits::idle_heartbeat_cuts};

// Three linked members, of which `c` is asked.
struct ThreeMembers : testing::FakeTrio {
  ThreeMembers() : FakeTrio{with_history} {
    start();
    pass(10s);
  }

  // These take the id of the member at the other end of a link of `c`.
  void pause(std::uint64_t peer) {
    host_of(peer).deliver(LinkDown{{3}, "silence", true});
    c.deliver(LinkDown{{peer}, "silence", true});
  }
  void resume(std::uint64_t peer) {
    host_of(peer).deliver(resumed_link_to(3));
    c.deliver(resumed_link_to(peer));
  }
  FakeHost& host_of(std::uint64_t peer) { return peer == 1 ? a : b; }

  static LinkUp resumed_link_to(std::uint64_t peer) {
    const auto number = std::to_string(peer);
    return LinkUp{.peer = {peer},
                  .address = "host-" + number + ":1",
                  .name = "n" + number,
                  .continues = true};
  }

  // Whether `c` refuses to undo its own changes in the second after `since`.
  bool refuses_undo(core::Cut since) {
    return is_refused(c, {since, {since.second + 1}, {core::NodeId{3}}});
  }
};

TEST_CASE_FIXTURE(ThreeMembers, "a short outage counts until all of several links have resumed") {
  pause(1);
  pause(2);
  pass(2s);
  const auto since = last_cut(c);
  pass(2s);
  resume(2);
  pass(4s);
  CHECK(refuses_undo(since));
  bool is_outage = true;
  SUBCASE("the last one is replaced") { link(a, c); }
  SUBCASE("the last one resumes") {
    resume(1);
    is_outage = false;
  }
  pass(5s);
  CHECK(refuses_undo(since) == is_outage);
}

TEST_CASE_FIXTURE(ThreeMembers, "an outage counts if all links are down only between two cuts") {
  const auto since = last_cut(c);
  pause(1);
  pause(2);
  resume(2);
  link(a, c);
  pass(10s);
  CHECK(refuses_undo(since));
}

TEST_CASE_FIXTURE(ThreeMembers, "an outage counts if a link ends before the others time out") {
  const auto since = last_cut(c);
  partition(a, c);
  pause(2);
  pass(2s);
  resume(2);
  link(a, c);
  pass(12s);
  CHECK(refuses_undo(since));
}

TEST_CASE_FIXTURE(ThreeMembers, "a node that keeps another link is not offline") {
  const auto since = last_cut(c);
  pause(1);
  pass(2s);
  link(a, c);
  pass(10s);
  CHECK_FALSE(refuses_undo(since));
}

TEST_CASE_FIXTURE(ThreeMembers, "an undo warns about a time in which rumours may have been lost") {
  const auto warns = [&](core::Cut since) {
    return is_warned(c, {since, {since.second + 1}, {core::NodeId{3}}});
  };
  pass(2min);
  const auto before = last_cut(c);
  pass(2min);
  const auto unnoticed = last_cut(c);
  pass(until_compared);
  CHECK_FALSE(warns(unnoticed));
  SUBCASE("a link is replaced") { link(a, c); }
  SUBCASE("a link is paused") {
    pause(1);
    pass(2s);
    resume(1);
  }
  SUBCASE("the node only hears that a member has restarted") {
    const membership::MemberUpdate claim{
        .id = {1}, .incarnation = 1000, .address = "host-1:1", .name = "n1", .accuser = {}};
    c.deliver(FrameReceived{{2}, {core::hlc_of(c.now.wall), membership::Claims{{claim}}}});
  }
  pass(2min);
  const auto after = last_cut(c);
  pass(until_compared);
  CHECK(warns(unnoticed));
  CHECK_FALSE(warns(before));
  CHECK_FALSE(warns(after));
}

TEST_CASE_FIXTURE(ThreeMembers, "a read of the past warns about a time of lost rumours") {
  pass(2min);
  const auto before = last_cut(c);
  pass(2min);
  auto doubtful = last_cut(c);
  pass(until_compared);
  CHECK_FALSE(is_read_warned(c, doubtful));
  SUBCASE("a link is replaced") { link(a, c); }
  SUBCASE("the node is cut off") {
    partition(a, c);
    partition(b, c);
    pass(2min);
    doubtful = last_cut(c);
    pass(2min);
    link(a, c);
    link(b, c);
  }
  pass(2min);
  const auto after = last_cut(c);
  pass(until_compared);
  CHECK(is_read_warned(c, doubtful));
  CHECK_FALSE(is_read_warned(c, before));
  CHECK_FALSE(is_read_warned(c, after));
}

TEST_CASE_FIXTURE(Members, "an undo warns about the time of the node's own restart") {
  pass(2min);
  const auto since = write("right");
  const auto until = write("wrong");
  pass(10s);
  write("saves the ledger");
  CHECK_FALSE(is_warned(a, {since, until}));
  auto persisted = FakeHost::entered(1, {1, 2});
  persisted.ledger = a.store.meta.at(ports::Meta::history);
  FakeHost restarted{with_history(1), persisted};
  restarted.now = a.now;
  restarted.start();
  restarted.pass(3s);
  CHECK(is_warned(restarted, {since, until}));
}

TEST_CASE_FIXTURE(ThreeMembers, "a member's absence has a warning until it shows what it wrote") {
  pass(2min);
  const auto before = last_cut(c);
  pass(2min);
  send_away(a);
  pass(5min);
  const auto absent = last_cut(c);
  pass(5min);
  CHECK(is_read_warned(c, absent));
  CHECK(is_warned(c, {absent, {absent.second + 1}}));
  CHECK_FALSE(is_read_warned(c, before));
  bring_back(a);
  pass(2min);
  CHECK_FALSE(is_read_warned(c, absent));
}

TEST_CASE_FIXTURE(ThreeMembers, "a resting member confirms the past without naming a write") {
  a.set("k", "old");
  pass(5min);
  bool has_omitted = false;
  for (int step = 0; step < 120; ++step) {
    for (auto* const host : {&a, &b, &c}) host->pass(250ms);
    for (const auto& sent : a.datagrams) {
      const auto& heartbeat = sent.datagram.heartbeat;
      if (heartbeat && heartbeat->last_write == core::Hlc{}) has_omitted = true;
    }
    carry();
  }
  CHECK(has_omitted);
  const auto since = last_cut(c);
  pass(until_compared);
  CHECK_FALSE(is_read_warned(c, since));
}

TEST_CASE_FIXTURE(ThreeMembers, "a heartbeat that names no write confirms no absence") {
  pass(2min);
  send_away(a);
  pass(5min);
  const auto absent = last_cut(c);
  pass(5min);
  link(a, c);  // It is still away, so nothing else arrives.
  const gossip::FullHeartbeat resting{.heartbeat = {.cut = last_cut(c), .unleased = true}};
  c.deliver(FrameReceived{{1}, {core::hlc_of(c.now.wall), resting}});
  CHECK(is_read_warned(c, absent));
}

TEST_CASE_FIXTURE(ThreeMembers, "the past has a warning before a failure is noticed") {
  pass(2min);
  deaf.insert(&c);
  pass(2s);
  const auto since = last_cut(c);
  pass(2s);
  CHECK(is_read_warned(c, since));
  CHECK(is_warned(c, {since, {since.second + 1}, {core::NodeId{3}}}));
}

TEST_CASE_FIXTURE(ThreeMembers, "a heartbeat that overtakes a rumour does not end the warning") {
  pass(2min);
  deaf.insert(&c);  // It still receives datagrams.
  a.set("k", "right");
  pass(1s);
  const auto since = last_cut(c);
  pass(1s);
  c.set("k", "wrong");
  pass(until_compared);
  CHECK(is_read_warned(c, since));
}

TEST_CASE_FIXTURE(ThreeMembers, "equal roots do not end the warning about a dropped rumour") {
  pass(2min);
  deaf.insert(&c);
  carried.clear();
  a.set("k", "right");
  pass(250ms);
  // The writer now has nothing left to send, as if its log had dropped the rumour.
  for (const auto& [peer, frame] : carried) {
    const auto* const rumours = std::get_if<gossip::Rumours>(&frame.body);
    if (peer == core::NodeId{3} && rumours != nullptr)
      a.deliver(FrameReceived{{3}, {frame.hlc, gossip::RumourAck{rumours->through()}}});
  }
  pass(1s);
  const auto since = last_cut(c);
  pass(1s);
  c.set("k", "wrong");
  deaf.clear();
  pass(3min);
  const auto after = last_cut(c);
  pass(until_compared);
  CHECK(is_read_warned(c, since));
  CHECK_FALSE(is_read_warned(c, after));
}

TEST_CASE_FIXTURE(ThreeMembers, "a selected member need confirm only the start of an undo") {
  pass(2min);
  const auto since = last_cut(c);
  pass(until_compared);
  CHECK_FALSE(is_warned(c, {since, last_cut(c), {core::NodeId{1}, core::NodeId{2}}}));
  CHECK(is_warned(c, {since, last_cut(c), {core::NodeId{1}}}));
}

TEST_CASE_FIXTURE(ThreeMembers, "only a distant member's rumours show that no write was missed") {
  pass(2min);
  partition(a, c);
  pass(5min);
  const auto since = last_cut(c);
  pass(5min);
  const history::Selection own_changes{since, {since.second + 1}, {core::NodeId{3}}};
  CHECK(is_read_warned(c, since));
  CHECK(is_warned(c, own_changes));

  core::Hlc follows{};
  SUBCASE("its next write follows none") {}
  SUBCASE("it follows a write that never came") { follows = core::end_of(since); }
  const auto now = core::hlc_of(c.now.wall);
  const ports::KeyedRecord next{core::encode_key("other"),
                                {{.stamp = {now, {1}}, .tombstone = true}}};
  const gossip::Rumours forwarded{
      .records = {next}, .route = gossip::Route::tree, .origin = {1}, .follows = follows};
  c.deliver(FrameReceived{{2}, {now, forwarded}});
  c.pass(1s);
  const bool has_missed = follows != core::Hlc{};
  CHECK(is_read_warned(c, since) == has_missed);
  CHECK(is_warned(c, own_changes) == has_missed);
}

TEST_CASE_FIXTURE(ThreeMembers, "the warning about a distant member outlasts a restart") {
  pass(2min);
  partition(a, c);
  pass(5min);
  const auto since = last_cut(c);
  pass(5min);
  b.set("ends the rest", "1");
  pass(until_compared);
  c.set("saves the ledger", "1");
  pass(1s);
  auto persisted = FakeHost::entered(3, {1, 2, 3});
  persisted.ledger = c.store.meta.at(ports::Meta::history);
  FakeHost restarted{with_history(3), persisted};
  restarted.now = c.now;
  restarted.start();
  restarted.pass(3s);
  CHECK(is_read_warned(restarted, since));
}

// A dry run in a cluster whose satellites upload to every stream, or to none.
PastPage plan_undo(FakeHost& host, history::Selection selection, bool has_uploads) {
  history::Query query{Kind::undo, core::range_of_prefix("k", 0), std::move(selection)};
  if (has_uploads) query.receives_uploads = [](core::BytesView) { return true; };
  host.deliver(LocalPast{host.make_reply_to(++host.tickets), std::move(query)});
  return page_of(host, host.tickets);
}

TEST_CASE_FIXTURE(Members, "an undo reports an upload of which only the delete has arrived") {
  pass(5s);
  const auto before = write("old");
  pass(1s);
  const auto key = core::encode_key("k-orders");
  const std::vector<core::Bytes> fields{"item", "uploaded", "_satellite", "s17", "_id", "1-1"};
  const auto upload = [&](bool is_deleted) {
    a.call({key}, true, [&](RecordAccess& records) {
      replica::Stream stream{records.collection(key)};
      const auto id = stream.add(fields);
      if (is_deleted) stream.erase(id);
      return id.text();
    });
  };
  bool may_be_missing = true;
  bool is_among_uploads = false;
  SUBCASE("every entry has arrived") {
    upload(false);
    may_be_missing = false;
  }
  SUBCASE("it was deleted before it was sent") { upload(true); }
  SUBCASE("another upload has arrived") {
    upload(false);
    pass(1s);
    upload(true);
    is_among_uploads = true;
  }
  SUBCASE("the whole key was deleted") {
    upload(false);
    a.del("k-orders");
  }
  pass(1s);
  const auto is_reported = [&](bool has_uploads) {
    const auto page = plan_undo(b, {before, last_cut(b)}, has_uploads).page;
    return std::ranges::contains(page->plans, history::Outcome::not_kept,
                                 &history::KeyPlan::outcome);
  };
  CHECK(is_reported(true) == may_be_missing);
  CHECK(is_reported(false) == is_among_uploads);
}

TEST_CASE_FIXTURE(ThreeMembers, "an undo of all changes warns if it may have missed an upload") {
  pass(2min);
  const auto since = last_cut(c);
  pass(2min);
  bool may_be_missing = false;
  SUBCASE("all links stay up") {}
  SUBCASE("a link is replaced") {
    link(a, c);
    may_be_missing = true;
  }
  pass(2min);
  const history::Selection all{since, last_cut(c)};
  pass(until_compared);
  CHECK(plan_undo(c, all, true).may_be_stale == may_be_missing);
  CHECK_FALSE(plan_undo(c, all, false).may_be_stale);
}

TEST_CASE_FIXTURE(Members, "an undo warns about the time before the upgrade from release 0.4") {
  pass(2min);
  const auto since = write("right");
  const auto until = write("wrong");
  pass(3min);
  write("ends the rest");
  pass(10s);
  write("saves the ledger");
  auto ledger = ledger_of(a);
  bool is_upgrade = false;
  SUBCASE("a restart") {}
  SUBCASE("an upgrade") {
    ledger.interruptions.clear();
    is_upgrade = true;
  }
  auto persisted = FakeHost::entered(1, {1, 2});
  persisted.ledger = ledger.encode();
  FakeHost restarted{with_history(1), persisted};
  restarted.now = a.now;
  restarted.start();
  restarted.pass(3s);
  CHECK(is_warned(restarted, {since, until}) == is_upgrade);
}

TEST_CASE("a restart counts as soon as a repair shows that the node has missed writes") {
  FakeHost host{with_history(2), FakeHost::entered(2, {1, 2})};
  host.start();
  host.pass(5s);
  const history::Selection selection{last_cut(host), {last_cut(host).second + 1}};
  host.pass(3s);
  host.deliver(LinkUp{{1}, "host-1:1", "n1"});
  REQUIRE_FALSE(is_refused(host, selection));
  const auto now = core::hlc_of(host.now.wall);
  const ports::KeyedRecord missed{core::encode_key("k"),
                                  {{.stamp = {now, {1}}, .tombstone = true}}};
  host.deliver(FrameReceived{
      {1}, {now, gossip::Rumours{.records = {missed}, .route = gossip::Route::repair}}});
  CHECK(is_refused(host, selection));
}

TEST_CASE("a node that was away refuses to undo what the others changed meanwhile") {
  testing::FakeTrio trio{with_history};
  auto &a = trio.a, &b = trio.b, &c = trio.c;
  const std::vector by_a{core::NodeId{1}};
  const auto cut_after = [&](core::Duration duration) {
    trio.pass(duration);
    return last_cut(a);
  };
  trio.start();
  const auto early = cut_after(10s);
  const auto before = cut_after(1s);
  const auto left = cut_after(10s);
  SUBCASE("cut off") {
    trio.send_away(c);
    trio.pass(1min);
    trio.bring_back(c);
  }
  SUBCASE("frozen") {
    c.deliver(LocalAdmin{c.make_reply_to(0), LocalAdmin::Act::freeze});
    trio.pass(1min);
    c.deliver(LocalAdmin{c.make_reply_to(0), LocalAdmin::Act::thaw});
  }
  SUBCASE("not running") {
    for (auto* host : {&a, &b, &c}) host->pass(1min);
  }
  const auto back = cut_after(20s);
  const auto later = cut_after(1s);
  const core::Cut since{left.second + 20}, until{left.second + 21};
  CHECK(is_refused(c, {since, until}));
  CHECK(is_refused(c, {since, until, by_a}));
  CHECK(is_refused(c, {before, until, by_a}));
  CHECK_FALSE(is_refused(c, {before, later}));
  CHECK_FALSE(is_refused(c, {early, before, by_a}));
  CHECK_FALSE(is_refused(c, {back, later, by_a}));

  trio.send_away(b);
  c.deliver(LocalForget{c.make_reply_to(++c.tickets), "n2", true});
  trio.pass(5s);
  CHECK(is_refused(c, {before, until, by_a}));
}

}
}
