#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>

#include "fake_trio.h"

namespace starling::node::handover_test {
namespace {

using namespace std::chrono_literals;
using testing::FakeHost;

struct Members : testing::FakeTrio {
  Members() {
    start();
    pass(5s);
    a.set("k", "v");
    pass(5s);
  }
};

void leave(FakeHost& host) { host.deliver(LocalLeave{host.make_reply_to(++host.tickets), 10s}); }

constexpr std::uint64_t shutdown_ticket = 1000;
void shut_down(FakeHost& host) {
  host.deliver(LocalAdmin{host.make_reply_to(shutdown_ticket), LocalAdmin::Act::hand_over});
}
bool may_stop(FakeHost& host) { return host.reply_to(shutdown_ticket).has_value(); }
bool has_warned(FakeHost& host) { return host.has_noticed("no other host has confirmed"); }

std::string progress_of(FakeHost& host) { return host.node.status(host.now).leave.text; }

std::optional<Refusal> try_write(FakeHost& host) {
  const auto reply = host.set("probe", "v").value();
  const auto* const refused = std::get_if<Refused>(&reply);
  return refused == nullptr ? std::nullopt : std::optional{refused->why};
}

void sync(FakeHost& host) {
  host.answers_syncs = true;
  for (const auto& one : std::exchange(host.unsynced, {})) host.deliver(Synced{one.sync});
}

std::uint64_t stored(FakeHost& host, ports::Meta name) {
  return decode_meta_number(host.store.meta[name]);
}

Persisted persisted_by(FakeHost& host) {
  Persisted persisted;
  persisted.roster = host.store.meta.at(ports::Meta::roster);
  persisted.handed_over_to = {stored(host, ports::Meta::handed_over)};
  persisted.left_as = {stored(host, ports::Meta::left_as)};
  return persisted;
}

TEST_CASE_FIXTURE(Members, "leave: each step waits for the disk of the node that takes it") {
  send_away(c);
  b.answers_syncs = false;
  a.set("last", "v");
  leave(a);
  CHECK(try_write(a) == Refusal::leaving);
  pass(100ms, 20ms);
  CHECK(a.node.leave_state() == LeaveState::handing_over);

  a.answers_syncs = false;
  sync(b);
  pass(100ms, 20ms);
  CHECK(a.node.leave_state() == LeaveState::awaiting_removal);
  CHECK(b.node.roster().contains({1}));

  b.answers_syncs = false;
  sync(a);
  pass(100ms, 20ms);
  CHECK(a.node.leave_state() == LeaveState::awaiting_removal);

  sync(b);
  carry();
  CHECK(a.node.leave_state() == LeaveState::removed);
  CHECK(a.node.has_left_in_this_run());
  CHECK(b.node.roster().membership_history().removal_reason({1}) == stability::RemovalReason::left);
  CHECK(testing::answer(b.get("last")) == "v");
  CHECK(b.dropped.empty());
  b.pass(limits::removed_link_timeout);
  CHECK(std::ranges::any_of(b.dropped, &DropLink::is_forgotten));

  FakeHost restarted{FakeHost::options_of(1), persisted_by(a)};
  restarted.start();
  CHECK(try_write(restarted) == Refusal::left);
  CHECK(restarted.node.status(restarted.now).readiness == Readiness::left);
  CHECK_FALSE(restarted.node.has_left_in_this_run());
}

TEST_CASE_FIXTURE(Members, "leave: members that are leaving or stopping confirm nothing") {
  leave(a);
  leave(b);
  shut_down(c);
  pass(9s);
  CHECK(progress_of(a) == "handing over: n2 is leaving; n3 is stopping");
  pass(1s);
  for (auto* const host : {&a, &b}) {
    CHECK(host->node.leave_state() == LeaveState::failed);
    CHECK_FALSE(try_write(*host));
  }
}

TEST_CASE_FIXTURE(Members, "leave: a confirmation of an earlier attempt does not count") {
  send_away(c);
  leave(a);
  for (auto& one : std::exchange(a.frames, {})) {
    if (one.peer == core::NodeId{2}) b.deliver(FrameReceived{{1}, one.frame});
  }
  const auto sent = std::ranges::find_if(b.frames, [](const SendFrame& one) {
    return std::holds_alternative<HandoverReply>(one.frame.body);
  });
  REQUIRE(sent != b.frames.end());
  const auto late = sent->frame;
  REQUIRE(std::get<HandoverReply>(late.body).result == HandoverReply::Result::holds_all);
  a.pass(10s);
  REQUIRE_FALSE(try_write(a));
  leave(a);
  a.deliver(FrameReceived{{2}, late});
  CHECK(a.node.leave_state() == LeaveState::handing_over);
}

TEST_CASE_FIXTURE(Members, "leave: the receiver is responsible for the writes that it took over") {
  send_away(c);
  a.set("of a", "v");
  leave(a);
  pass(1s);
  REQUIRE(a.node.leave_state() == LeaveState::removed);
  send_away(a);
  SUBCASE("when it shuts down") {
    shut_down(b);
    CHECK(b.has_noticed("took over the data of n1 and is stopping with what may be the only"));
  }
  SUBCASE("when it leaves") {
    leave(b);
    bring_back(c);
    for (int step = 0; step < 500 && !b.node.has_left(); ++step) pass(20ms, 20ms);
    CHECK(b.node.has_left());
    CHECK(testing::answer(c.get("of a")) == "v");
  }
}

TEST_CASE_FIXTURE(Members, "leave: warns if unreachable members may have forgotten the receiver") {
  bool is_cut_off = false;
  SUBCASE("all members are present") {}
  SUBCASE("one is unreachable") {
    is_cut_off = true;
    send_away(c);
    pass(1min);
  }
  leave(a);
  pass(5s);
  REQUIRE(a.node.leave_state() == LeaveState::removed);
  CHECK(progress_of(a).contains("If they have forgotten n2") == is_cut_off);
}

TEST_CASE_FIXTURE(Members, "leave: fails immediately on a host that must rejoin first") {
  const auto refuse = [this] {
    a.deliver(PeerRefused{"host-2:1", {2}, LinkRefusal::absent, true});
  };
  send_away(a);
  leave(a);
  refuse();
  CHECK(a.node.leave_state() == LeaveState::failed);
  CHECK(progress_of(a).contains("must rejoin first"));
  CHECK_FALSE(try_write(a));

  // Another attempt does not hold up the rejoin.
  leave(a);
  CHECK(a.starts_anew.empty());
  refuse();
  CHECK(a.starts_anew.size() == 1);
}

TEST_CASE_FIXTURE(Members, "leave: refused for the only member, and with a rescue list") {
  Persisted persisted;
  std::string advice = "starling backup create";
  SUBCASE("alone") {}
  SUBCASE("rescue list") {
    persisted = persisted_by(a);
    persisted.rescued_records.unmarked = 1;
    advice = "starling conflicts rescue list";
  }
  FakeHost host{FakeHost::options_of(1), persisted};
  host.start();
  leave(host);
  CHECK(host.node.leave_state() == LeaveState::failed);
  CHECK(progress_of(host).contains(advice));
}

TEST_CASE_FIXTURE(Members, "shutdown: warns of unsent writes on the rescue list") {
  auto persisted = persisted_by(a);
  persisted.rescued_records.unsent = 1;
  FakeHost host{FakeHost::options_of(1), persisted};
  host.start();
  shut_down(host);
  host.pass(10s);
  CHECK(may_stop(host));
  CHECK(host.has_noticed("unsent writes on its rescue list"));
}

TEST_CASE_FIXTURE(Members, "shutdown: a rescue list does not make a node keep its vote") {
  auto options = FakeHost::options_of(4);
  options.forget_after = 1h;
  auto persisted = FakeHost::entered(4, {1, 2, 3});
  persisted.rescued_records.unsent = 1;
  FakeHost host{options, persisted};
  add(host);
  pass(30s);
  REQUIRE(a.node.roster().contains({4}));
  shut_down(host);
  pass(1s);
  CHECK(a.node.roster().find({4})->standing.is_handed_over());
  CHECK_FALSE(host.node.handed_over_to());  // Its disk is still needed.
}

TEST_CASE_FIXTURE(Members, "shutdown: idle nodes stop one after another without any delay") {
  for (auto* const host : {&a, &b, &c}) {
    shut_down(*host);
    carry();
    CHECK(may_stop(*host));
    CHECK(!host->node.handed_over_to() == (host == &c));
    CHECK(host->has_noticed("took over the data of n2") == (host == &c));
    CHECK_FALSE(host->has_noticed("only copy"));
    CHECK_FALSE(has_warned(*host));
    send_away(*host);
  }
}

TEST_CASE_FIXTURE(Members, "shutdown: silent members delay it longer if writes are unsent") {
  deaf = {&b, &c};
  bool has_unsent = false;
  SUBCASE("nothing is unsent") {}
  SUBCASE("a write is unsent") { has_unsent = !try_write(a); }
  shut_down(a);
  pass((has_unsent ? limits::shutdown_handover_timeout : limits::handover_reply_timeout) - 250ms);
  CHECK_FALSE(may_stop(a));
  pass(250ms);
  CHECK(may_stop(a));
  CHECK(has_warned(a) == has_unsent);
  CHECK_FALSE(a.node.handed_over_to());
}

TEST_CASE_FIXTURE(Members, "shutdown: a slow disk is not mistaken for a silent member") {
  send_away(c);
  auto* slow = &a;
  SUBCASE("its own") {}
  SUBCASE("the member's") { slow = &b; }
  slow->answers_syncs = false;
  b.set("unsynced", "v");
  pass(100ms, 20ms);
  shut_down(a);
  pass(2 * limits::handover_reply_timeout, 20ms);
  CHECK_FALSE(may_stop(a));
  sync(*slow);
  pass(2s, 20ms);
  CHECK(a.node.handed_over_to() == core::NodeId{2});
}

TEST_CASE_FIXTURE(Members, "shutdown: a node that is forgotten afterwards starts no new writes") {
  shut_down(a);
  carry();
  FakeHost host{FakeHost::options_of(1), persisted_by(a)};
  host.start();
  const PeerRefused verdict{"host-2:1", {2}, LinkRefusal::forgotten, true};
  SUBCASE("it has not written since") {
    host.deliver(verdict);
    CHECK(try_write(host) == Refusal::forgotten);
  }
  SUBCASE("it has taken over the data of another member since") {
    host.pass(1s);
    const auto& roster = host.node.roster();
    const HandoverRequest request{.roster_hash = roster.hash() ^ roster.hash_of_keys()};
    host.deliver(FrameReceived{{3}, {{}, request}});
    CHECK_FALSE(host.node.handed_over_to());
  }
  SUBCASE("it is at work, so it goes on and warns") {
    REQUIRE_FALSE(try_write(host));
    CHECK(decode_meta_number(host.store.meta.at(ports::Meta::handed_over)) == 0);
    host.deliver(verdict);
    CHECK_FALSE(host.has_noticed("clients are writing to this node"));
    CHECK_FALSE(try_write(host));
    CHECK(host.has_noticed("clients are writing to this node"));
  }
}

}
}
