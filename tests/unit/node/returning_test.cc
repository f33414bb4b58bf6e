// Hosts that return on their old keys, and the end of an upgrade.

#include <doctest/doctest.h>

#include <algorithm>

#include "core/little_endian.h"
#include "fake_host.h"
#include "introductions.h"

namespace starling::node::returning_test {
namespace {

using namespace std::chrono_literals;
using stability::RemovalReason;
using testing::entry;
using testing::FakeHost;
using testing::hear;
using testing::introduction;
using testing::moved;
using testing::settled_past;

const core::Bytes shop_key(32, 'k');

Persisted past_with(const membership::RosterContents& contents) {
  auto persisted = settled_past();
  persisted.roster = membership::Roster::from(contents).value().encode();
  return persisted;
}

// Nodes 1 and 2 have removed node 3.
membership::RosterContents without_shop(core::Hlc returns_after = {}) {
  return {.entries = {entry(1), entry(2)},
          .forgotten = {{.id = {3}, .until = moved, .returns_after = returns_after}},
          .return_keys = {{{3}, shop_key, "shop"}}};
}

void forget(FakeHost& host, const std::string& member, bool is_expulsion = false) {
  host.deliver(LocalForget{host.make_reply_to(++host.tickets), member, is_expulsion});
  REQUIRE(std::get<AdminResult>(host.reply_to(host.tickets).value()).is_done);
}

// Node 9 links with a voucher that the key of node 3 has signed.
void return_shop(FakeHost& host, core::NodeId former) {
  auto renewed = entry(9, {1});
  renewed.interval.former = former;
  const auto theirs = introduction(9, {{entry(1), entry(2), entry(3), renewed}});
  LinkUp link{theirs.self.id, theirs.self.address, theirs.self.name};
  link.inviter = {3};
  host.deliver(link);
  host.deliver(FrameReceived{{9}, {{}, theirs}});
}

void hear_release(FakeHost& host, std::uint64_t id, const std::string& release,
                  const membership::RosterContents& roster) {
  auto theirs = introduction(id, roster, moved);
  theirs.self.release = release;
  hear(host, theirs);
  host.pass(2s);
}

}

TEST_CASE("a node takes a new id when a member says that it may return, and at no other word") {
  FakeHost host{FakeHost::options_of(1), settled_past()};
  host.start();
  host.deliver(PeerRefused{"stranger:1", {}, LinkRefusal::absent, false});
  host.deliver(PeerRefused{"host-2:1", {2}, LinkRefusal::return_later, true});
  CHECK(host.starts_anew.empty());
  CHECK_FALSE(host.node.status(host.now).forgotten_by);
  host.deliver(PeerRefused{"host-2:1", {2}, LinkRefusal::absent, true});
  CHECK(host.starts_anew.size() == 1);
}

TEST_CASE("a removed host dials the member that has refused it, also under its new id") {
  core::NodeId office;
  SUBCASE("a member that has moved") { office = core::NodeId{2}; }
  SUBCASE("a member that has joined meanwhile") { office = core::NodeId{7}; }
  FakeHost host{FakeHost::options_of(1), settled_past()};
  host.start();
  host.deliver(PeerRefused{"new-office:1", office, LinkRefusal::absent, true});
  REQUIRE(host.starts_anew.size() == 1);

  auto persisted = FakeHost::entered(9, {1, 2});
  persisted.identity.former_id = {1};
  persisted.identity.removed_id = host.identity().removed_id;
  persisted.last_addresses = host.store.meta[ports::Meta::last_addresses];
  FakeHost again{FakeHost::options_of(9), persisted};
  again.start();
  CHECK(std::ranges::contains(again.dialled, "new-office:1"));

  // Once it is back, it dials only for members.
  membership::RosterContents theirs{.entries = {entry(2)},
                                    .forgotten = {{.id = {1}, .until = moved}}};
  if (office != core::NodeId{2}) theirs.entries.push_back(entry(office.value));
  hear(again, introduction(office.value, theirs));
  again.pass(2s);
  REQUIRE_FALSE(again.node.roster().contains({1}));
  const auto is_for_anyone = [](const Dial& dial) {
    return dial.address == "new-office:1" && !dial.peer;
  };
  CHECK(std::ranges::none_of(again.dials, is_for_anyone));
}

TEST_CASE("a host that must return later goes on dialling the member that it was told to meet") {
  core::NodeId office;
  SUBCASE("a member that has moved") { office = core::NodeId{2}; }
  SUBCASE("a member that has joined meanwhile") { office = core::NodeId{7}; }
  FakeHost host{FakeHost::options_of(1), settled_past()};
  host.start();
  host.deliver(LocalMeet{host.make_reply_to(++host.tickets), "new-office:1"});
  host.deliver(PeerRefused{"new-office:1", office, LinkRefusal::return_later, true});
  for (int second = 0; second < 15; ++second) host.pass(1s);
  CHECK(std::ranges::contains(host.dialled, "new-office:1"));

  auto persisted = settled_past();
  persisted.last_addresses = host.store.meta[ports::Meta::last_addresses];
  FakeHost again{FakeHost::options_of(1), persisted};
  again.start();
  again.pass(2s);
  CHECK(std::ranges::contains(again.dialled, "new-office:1"));
}

TEST_CASE("meet succeeds if the member will let a removed host return") {
  for (const auto reason :
       {LinkRefusal::absent, LinkRefusal::return_later, LinkRefusal::forgotten}) {
    FakeHost host{FakeHost::options_of(1), settled_past()};
    host.start();
    host.deliver(LocalMeet{host.make_reply_to(77), "new-office:1"});
    host.deliver(PeerRefused{"new-office:1", {2}, reason, true});
    const auto said = std::get<AdminResult>(host.reply_to(77).value());
    const bool may_return = reason != LinkRefusal::forgotten;
    CHECK(said.is_done == may_return);
    CHECK(said.text.contains("will rejoin") == may_return);
  }
}

TEST_CASE("a host that had joined an absent one brings unseen writes when it is invited") {
  stability::MembershipInterval here{.id = {3}, .until = moved, .reason = RemovalReason::left};
  stability::MembershipInterval there{.id = {3}, .until = moved, .newest = moved};
  bool is_unseen = false;
  SUBCASE("its inviter has left, and the members have it as absent") { is_unseen = true; }
  SUBCASE("an operator has forgotten its inviter") { there.reason = RemovalReason::forgotten; }
  SUBCASE("its inviter was expelled") { there.reason = RemovalReason::expelled; }
  SUBCASE("it has heard from the members, so some of them know it") { here = there; }
  auto options = FakeHost::options_of(1);
  options.inviter = {3};
  FakeHost host{options, past_with({.entries = {entry(1), entry(2)}, .forgotten = {here}})};
  host.start();
  const auto office = membership::Roster::from({.entries = {entry(2)}, .forgotten = {there}});
  host.deliver(Welcomed{.reply_to = host.make_reply_to(++host.tickets),
                        .id = {9},
                        .key = shop_key,
                        .voucher = {},
                        .roster = office.value().encode(),
                        .address = "host-2:1",
                        .is_return = true,
                        .is_forced = true});
  REQUIRE(host.starts_anew.size() == 1);
  const auto kept = membership::Roster::decode(host.store.meta.at(ports::Meta::roster)).value();
  CHECK(kept.membership_history().is_unseen({moved, {1}}) == is_unseen);
}

TEST_CASE("an invited host brings unseen writes of all hosts that joined its absent site") {
  // Node 4 had joined the absent node 3, and has left. This store has also had the id 6.
  membership::RosterContents site{
      .entries = {entry(1), entry(2), entry(5), entry(6), entry(7), entry(8)},
      .forgotten = {{.id = {3}, .until = moved, .reason = RemovalReason::left},
                    {.id = {4}, .until = moved, .reason = RemovalReason::left}}};
  site.entries[0].interval.former = {6};
  site.entries[2].inviter = {4};
  site.entries[4].inviter = {2};
  site.entries[5].interval.former = {3};
  auto options = FakeHost::options_of(1);
  options.inviter = {4};
  FakeHost host{options, past_with(site)};
  host.start();
  const auto office = membership::Roster::from(
      {.entries = {entry(2)}, .forgotten = {{.id = {3}, .until = moved, .newest = moved}}});
  host.deliver(Welcomed{.reply_to = host.make_reply_to(++host.tickets),
                        .id = {9},
                        .key = shop_key,
                        .voucher = {},
                        .roster = office.value().encode(),
                        .address = "host-2:1",
                        .is_return = true,
                        .is_forced = true});
  REQUIRE(host.starts_anew.size() == 1);
  const auto kept = membership::Roster::decode(host.store.meta.at(ports::Meta::roster)).value();
  const auto& history = kept.membership_history();
  for (const std::uint64_t id : {1U, 5U, 6U}) CHECK(history.is_unseen({moved, {id}}));
  CHECK_FALSE(history.is_forgotten({7}));  // A member has admitted it.
  CHECK_FALSE(history.is_forgotten({8}));  // It returns on the key of node 3.
}

TEST_CASE("writes that a member has stored are not unseen, even if it hears of their id later") {
  const core::Stamp stored{{moved.value - 1}, {7}};
  auto persisted = settled_past();
  persisted.stored_writes.push_back(stored);
  FakeHost host{FakeHost::options_of(1), persisted};
  host.start();
  const membership::RosterContents theirs{.entries = {entry(1), entry(2)},
                                          .forgotten = {stability::never_heard_of({.id = {7}})}};
  hear(host, introduction(2, theirs, moved));
  host.pass(2s);
  const auto& history = host.node.roster().membership_history();
  CHECK(history.is_unseen({moved, {7}}));
  CHECK_FALSE(history.is_unseen(stored));
}

TEST_CASE("a removed host must wait until the horizon has reached its return time") {
  FakeHost early{FakeHost::options_of(1), past_with(without_shop({moved.value + 1}))};
  CHECK(early.node.readmission_of({3}).must_wait);
  FakeHost late{FakeHost::options_of(1), past_with(without_shop(moved))};
  CHECK_FALSE(late.node.readmission_of({3}).must_wait);
  CHECK(late.node.readmission_of({3}).key == shop_key);
}

TEST_CASE("a return key is spent by its use, even if the host conceals its former id") {
  FakeHost host{FakeHost::options_of(1), past_with(without_shop())};
  host.start();
  SUBCASE("honest") { return_shop(host, {3}); }
  SUBCASE("concealed") { return_shop(host, {}); }
  CHECK(host.node.roster().contains({9}));
  CHECK(host.node.readmission_of({3}).key.empty());
}

TEST_CASE("an operator can forget an absent host by its name, which ends its right to return") {
  FakeHost host{FakeHost::options_of(1), past_with(without_shop())};
  host.start();
  CHECK(host.node.status(host.now).returnable.size() == 1);
  forget(host, "shop");
  CHECK(host.node.status(host.now).returnable.empty());
  return_shop(host, {3});
  CHECK_FALSE(host.node.roster().contains({9}));
}

TEST_CASE("expelling an absent id also expels the id under which its host has returned") {
  FakeHost host{FakeHost::options_of(1), past_with(without_shop())};
  host.start();
  return_shop(host, {3});
  forget(host, core::to_text(core::NodeId{3}), true);
  CHECK(host.node.roster().membership_history().removal_reason({9}) == RemovalReason::expelled);
}

TEST_CASE("the upgrade waits for members of release 0.4, but not for upgraded ones that are off") {
  const membership::RosterContents mixed{.entries = {entry(1), entry(2), entry(3)},
                                         .is_upgraded = false};
  FakeHost first{FakeHost::options_of(1), past_with(mixed)};
  first.start();
  hear_release(first, 2, "0.5.0", mixed);
  hear_release(first, 3, "0.4.0", mixed);
  CHECK_FALSE(first.node.roster().is_upgraded());

  auto persisted = past_with(mixed);
  persisted.upgraded = first.store.meta.at(ports::Meta::upgraded);
  FakeHost restarted{FakeHost::options_of(1), persisted};
  restarted.start();
  CHECK(restarted.node.status(restarted.now).awaited_upgrades == std::vector<core::NodeId>{{3}});
  SUBCASE("it is upgraded") { hear_release(restarted, 3, "0.5.0", mixed); }
  SUBCASE("it is forgotten") {
    forget(restarted, "n3");
    restarted.pass(2s);
  }
  CHECK(restarted.node.roster().is_upgraded());
}

TEST_CASE("a node does not rest while a member may run release 0.4") {
  for (const bool is_upgraded : {false, true}) {
    const membership::RosterContents roster{.entries = {entry(1), entry(2)},
                                            .is_upgraded = is_upgraded};
    FakeHost host{FakeHost::options_of(1), past_with(roster)};
    host.start();
    host.deliver(LinkUp{{2}, "host-2:1", "n2"});
    host.deliver(
        FrameReceived{{2}, {core::hlc_of(host.now.wall), Interest{}}});  // Confirms its time.
    for (int second = 0; second < 20 * 60 + 300; ++second) host.pass(1s);
    host.frames.clear();
    const gossip::FullHeartbeat theirs{.heartbeat = {}, .wants_answer = true};
    host.deliver(FrameReceived{{2}, {core::hlc_of(host.now.wall), theirs}});
    REQUIRE_FALSE(host.frames.empty());
    const auto& answer = std::get<gossip::FullHeartbeat>(host.frames.back().frame.body);
    CHECK(answer.heartbeat.unleased == is_upgraded);
  }
}

TEST_CASE("a node that learns of the upgrade drops its links to release 0.4") {
  membership::RosterContents roster{.entries = {entry(1), entry(2), entry(3)},
                                    .is_upgraded = false};
  FakeHost host{FakeHost::options_of(1), past_with(roster)};
  host.start();
  LinkUp link{{3}, "host-3:1", "n3"};
  link.version.release = "0.4.0";
  host.deliver(link);
  roster.is_upgraded = true;
  hear(host, introduction(2, roster, moved));
  REQUIRE(host.dropped.size() == 1);
  CHECK(host.dropped.front().peer == core::NodeId{3});
  CHECK(host.node.roster().contains({3}));
}

}
