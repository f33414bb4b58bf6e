#include <doctest/doctest.h>

#include "core/limits.h"
#include "core/little_endian.h"
#include "fake_pair.h"
#include "fake_trio.h"
#include "introductions.h"
#include "node/limits.h"

namespace starling::node::joining_orders_test {
namespace {

using namespace std::chrono_literals;
using testing::answer;
using testing::entry;
using testing::FakeHost;
using testing::FakePair;
using testing::FakeTrio;
using testing::hear;
using testing::introduction;
using testing::moved;
using testing::settled_past;

// ---- forgetting and returning -------------------------------------------------------------------

std::string said(FakeHost& host, const std::string& member, bool is_expulsion = true) {
  host.deliver(LocalForget{host.make_reply_to(++host.tickets), member, is_expulsion});
  const auto reply = host.reply_to(host.tickets);
  REQUIRE(reply.has_value());
  return std::get<AdminResult>(*reply).text;
}

TEST_CASE("a forgotten member leaves the roster and the status, and is not dialled any more") {
  FakePair pair;
  pair.start();
  CHECK(said(pair.a, "n2").contains("is forgotten"));
  CHECK(pair.a.node.status(pair.a.now).roster_members == 1);
  CHECK(pair.a.node.status(pair.a.now).members.size() == 1);
  const auto stored = membership::Roster::decode(pair.a.store.meta.at(ports::Meta::roster));
  CHECK(stored->membership_history().is_forgotten({2}));
}

TEST_CASE(
    "the answer key of a configured token is withheld while a member may know of an expulsion") {
  FakePair pair;
  pair.start();
  pair.partition();
  const core::Bytes key(32, 'k');
  const auto key_after_offer = [&] {
    pair.a.deliver(
        LocalToken{pair.a.make_reply_to(++pair.a.tickets), LocalToken::Act::offer, {7, key, key}});
    pair.a.pass(1s);
    return pair.a.node.roster().tokens().entries().at(7).answer_key;
  };
  for (int second = 0; second < 60; ++second) REQUIRE(key_after_offer().empty());
  REQUIRE(said(pair.a, "n2", false).contains("is forgotten"));
  CHECK(key_after_offer() == key);
}

TEST_CASE("expelling a host that was already forgotten revokes all tokens once, and says so") {
  FakePair pair;
  pair.start();
  const auto add = [&](LocalToken::Act act, std::uint64_t id) {
    const core::Bytes key(32, 'k');
    pair.a.deliver(LocalToken{pair.a.make_reply_to(++pair.a.tickets), act, {id, key, key}});
  };
  const auto valid = [&] {
    return membership::Roster::decode(pair.a.store.meta.at(ports::Meta::roster))->tokens().valid();
  };
  add(LocalToken::Act::offer, 7);
  pair.partition();
  for (int second = 0; second < 60; ++second) pair.a.pass(1s);
  CHECK(said(pair.a, "n2", false).contains("is forgotten"));
  CHECK(valid().size() == 1);
  CHECK(said(pair.a, "0000000000000002").contains("could know them: 0000000000000007"));
  add(LocalToken::Act::offer, 8);
  CHECK(valid().empty());
  add(LocalToken::Act::add, 8);
  CHECK(said(pair.a, "0000000000000002").contains("nothing has changed"));
  CHECK(valid().size() == 1);
}

TEST_CASE("a member that is alive is only forgotten if the operator says that this is meant") {
  FakePair pair;
  pair.start();
  const auto refusal = said(pair.a, "n2", false);
  CHECK(refusal.contains("n2 (0000000000000002) is alive"));
  CHECK(pair.a.node.status(pair.a.now).roster_members == 2);

  SUBCASE("with the words of the refusal") {
    constexpr std::string_view command = "run: starling cluster forget ";
    const auto advice = refusal.substr(refusal.find(command) + command.size());
    REQUIRE(advice == "0000000000000002 --expel");
    CHECK(said(pair.a, "0000000000000002", true).contains("is forgotten"));
  }
  SUBCASE("or after it was silent for a while") {
    pair.partition();
    for (int second = 0; second < 60; ++second) pair.a.pass(1s);
    CHECK(said(pair.a, "n2", false).contains("is forgotten"));
  }
  CHECK(pair.a.node.status(pair.a.now).roster_members == 1);
}

TEST_CASE("a suspect that was silent for as long as a link may be is not alive") {
  FakeTrio trio;
  trio.start();
  // In a cluster of five, a suspicion waits for witnesses.
  membership::Part part;
  part.updates = {{{4}, membership::MemberState::alive, 1, "host-4:1", "n4", {}},
                  {{5}, membership::MemberState::alive, 1, "host-5:1", "n5", {}}};
  trio.a.deliver(DatagramReceived{"host-2:1", {{2}, 1, {}, std::move(part), {}}});
  trio.away = {&trio.b, &trio.c};
  trio.partition(trio.a, trio.b);
  trio.partition(trio.a, trio.c);
  trio.pass(14s);
  const auto state_of_b = [&] {
    const auto status = trio.a.node.status(trio.a.now);
    return std::ranges::find(status.members, core::NodeId{2}, &MemberStatus::id)->state;
  };
  REQUIRE(state_of_b() == membership::MemberState::suspect);
  CHECK(said(trio.a, "n2", false).contains("is alive"));
  trio.pass(2s);
  REQUIRE(state_of_b() == membership::MemberState::suspect);
  CHECK(said(trio.a, "n2", false).contains("is forgotten"));
}

TEST_CASE("forget refuses the node itself, an unknown name and an ambiguous name") {
  FakePair pair;
  pair.start();
  CHECK(said(pair.a, "n1").contains("cannot forget itself"));
  CHECK(said(pair.a, "n7").contains("no member is called n7"));
  CHECK(pair.a.node.status(pair.a.now).roster_members == 2);
}

// Renames the node `id`, as after a restart with another configuration.
void rename(FakeHost& host, std::uint64_t id, const std::string& name) {
  auto theirs = introduction(id, {{entry(1), entry(2), entry(3)}}, moved);
  theirs.self.name = name;
  theirs.self.incarnation = 2;
  hear(host, theirs);
}

TEST_CASE("members are forgotten by the names that the list of members shows") {
  auto persisted = settled_past();
  persisted.roster = membership::Roster::from({{entry(1), entry(2), entry(3)}})->encode();
  FakeHost host{1, {}, persisted};
  host.start();
  rename(host, 2, "n3");
  CHECK(said(host, "n3").contains("several members are called n3"));
  rename(host, 3, "n2");
  SUBCASE("in the same run") {
    CHECK(said(host, "n3").contains("n3 (0000000000000002) is forgotten"));
    CHECK(said(host, "n3").contains("no member is called n3"));
  }
  SUBCASE("after a restart, before these members are heard") {
    persisted.roster = host.store.meta.at(ports::Meta::roster);
    FakeHost again{1, {}, persisted};
    again.start();
    CHECK(again.node.status(again.now).members[1].name == "n2");
    CHECK(said(again, "n2").contains("n2 (0000000000000003) is forgotten"));
  }
}

// ---- those that an expelled node has let in -----------------------------------------------------

membership::RosterEntry invitee(std::uint64_t id, std::uint64_t inviter) {
  auto member = entry(id);
  member.inviter = {inviter};
  return member;
}

Persisted with_members(std::vector<membership::RosterEntry> members) {
  auto persisted = settled_past();
  persisted.roster = membership::Roster::from({std::move(members)})->encode();
  return persisted;
}

std::vector<core::NodeId> stored_members(const FakeHost& host) {
  return membership::Roster::decode(host.store.meta.at(ports::Meta::roster))->ids();
}

using Ids = std::vector<core::NodeId>;

TEST_CASE("an expulsion removes the hosts that were not known before, whoever has invited them") {
  FakeHost host{1, {}, with_members({entry(1), entry(2), entry(3), invitee(4, 3)})};
  host.start();
  CHECK(said(host, "n3").contains("joined with its key (1) remain"));
  const std::vector theirs{entry(1),      entry(2),      entry(3),     invitee(4, 3),
                           invitee(5, 6), invitee(6, 3), invitee(7, 4)};
  hear(host, introduction(2, {theirs}, moved));
  CHECK(stored_members(host) == Ids{{1}, {2}, {4}});
  CHECK(std::ranges::any_of(host.notices, [](const core::Notice& notice) {
    return notice.text.contains("is forgetting n5 (0000000000000005), n6 (0000000000000006), n7");
  }));
}

TEST_CASE("a node that hears of an expulsion forgets the invitees that the other side lacks") {
  FakeHost host{1, {}, with_members({entry(1), entry(2), entry(3), invitee(4, 3), invitee(5, 3)})};
  host.start();
  membership::RosterContents theirs{{entry(1), entry(2), invitee(4, 3)}, {{{3}, {}, {}}}};
  SUBCASE("at once") {}
  SUBCASE("also if it has forgotten that node itself") {
    for (int second = 0; second < 60; ++second) host.pass(1s);
    REQUIRE(said(host, "n3", false).contains("is forgotten"));
  }
  SUBCASE("but not if that node was only forgotten") {
    hear(host, introduction(2, theirs, moved));
    CHECK(stored_members(host) == Ids{{1}, {2}, {4}, {5}});
  }
  theirs.forgotten.front().reason = stability::RemovalReason::expelled;
  theirs.expulsions = {{{3}, {2}, 77}};
  hear(host, introduction(2, theirs, moved));
  CHECK(stored_members(host) == Ids{{1}, {2}, {4}});
}

TEST_CASE("a peer gets no rumours until its roster has shown the mark of an expulsion") {
  FakeHost host{1, {}, with_members({entry(1), entry(2), entry(3)})};
  host.start();
  said(host, "n3");
  const auto has_sent_rumours = [&] {
    return std::ranges::any_of(host.frames, [](const SendFrame& sent) {
      const auto* const rumours = std::get_if<gossip::Rumours>(&sent.frame.body);
      return rumours != nullptr && !rumours->records->empty();
    });
  };
  hear(host, introduction(2, {{entry(1), entry(2), entry(3)}}, moved));
  host.set("secret", "1");
  host.pass(1s);
  CHECK_FALSE(has_sent_rumours());
  host.deliver(FrameReceived{{2}, {{}, introduction(2, host.node.roster().contents(), moved)}});
  CHECK(has_sent_rumours());
}

TEST_CASE(
    "a node that has missed an expulsion does not fill the peer's roster with its own parts") {
  FakeHost host{1, {}, with_members({entry(1), entry(2), entry(3), entry(4)})};
  host.start();
  membership::RosterContents contents{{entry(1), entry(2)}, {{{3}, {}, {}}}};
  contents.forgotten.front().reason = stability::RemovalReason::expelled;
  contents.expulsions = {{{3}, {2}, 77}};
  const auto aware = membership::Roster::from(contents).value();
  auto theirs = introduction(2, {}, moved);
  theirs.parts = aware.parts();
  // As if the expelled host had cancelled the entry of 4 out of our hash.
  const auto hidden = membership::part_of({4});
  theirs.parts[hidden] = host.node.roster().parts()[hidden];
  theirs.parts_sent = ~(membership::PartSet{1} << hidden);
  theirs.roster = aware.contents(theirs.parts_sent);
  hear(host, theirs);
  CHECK(host.node.roster().expulsions().empty());
  CHECK(membership::parts_that_differ(testing::last_word(host)->parts, theirs.parts) ==
        membership::all_parts);
  host.frames.clear();
  host.deliver(FrameReceived{{2}, {{}, theirs}});
  CHECK(testing::last_word(host) == nullptr);  // It does not ask again immediately.

  hear(host, introduction(2, contents, moved));
  CHECK(stored_members(host) == Ids{{1}, {2}});
}

TEST_CASE(
    "a join needs force if it could hand the cluster to an expelled host, or import its data") {
  FakeHost host{1, {}, with_members({entry(1), entry(2), entry(3)})};
  host.start();
  Welcomed join{.reply_to = {},
                .id = {9},
                .key = "k",
                .voucher = "",
                .roster = "",
                .address = "host-2:1",
                .is_return = true};
  std::string expected = "has never heard of this node";
  membership::RosterContents there{{entry(2)}};
  SUBCASE("its own inviter did not prove the token") { join.was_confirmed = false; }
  SUBCASE("it has missed an expulsion") { there.expulsions = {{{3}, {2}, 77}}; }
  SUBCASE("the inviter has only a forged copy of an expulsion") {
    said(host, "n3");
    there = host.node.roster().contents();
    ++there.expulsions.front().mark;
    expected = "has not heard of an expulsion";
  }
  join.roster = membership::Roster::from(there)->encode();
  join.reply_to = host.make_reply_to(++host.tickets);
  host.deliver(std::move(join));
  CHECK(std::get<AdminResult>(*host.reply_to(host.tickets)).text.contains(expected));
}

TEST_CASE("a join needs force if it could bring stubs to members that run release 0.4") {
  for (const bool keeps_data : {false, true}) {
    FakeHost host{1, {}, with_members({entry(1)})};
    host.start();
    REQUIRE(host.node.roster().is_upgraded());
    membership::RosterContents there{{entry(2)}};
    there.is_upgraded = false;
    Welcomed join{.reply_to = host.make_reply_to(++host.tickets),
                  .id = {9},
                  .key = "k",
                  .voucher = "",
                  .roster = membership::Roster::from(there)->encode(),
                  .address = "host-2:1"};
    join.keeps_data = keeps_data;
    host.deliver(std::move(join));
    const auto reply = host.reply_to(host.tickets);
    const bool is_refused = reply && !std::get<AdminResult>(*reply).is_done;
    CHECK(is_refused == keeps_data);
  }
}

TEST_CASE("an expulsion warns if forged ones may displace it") {
  membership::RosterContents contents{{entry(1), entry(2), entry(3)}};
  for (std::uint64_t mark = 0; mark < membership::limits::expulsions_max; ++mark)
    contents.expulsions.push_back({{99}, {3}, mark});
  auto persisted = settled_past();
  persisted.roster = membership::Roster::from(contents)->encode();
  FakeHost host{1, {}, persisted};
  host.start();
  CHECK(said(host, "n3").contains("list of expulsions is full"));
}

TEST_CASE("a peer with our roster hash gets no repair if it is missing the mark of an expulsion") {
  for (const bool has_mark : {false, true}) {
    FakeHost host{1, {}, with_members({entry(1), entry(2), entry(3)})};
    host.start();
    said(host, "n3");
    auto theirs = host.node.roster().contents();
    if (!has_mark) theirs.expulsions.clear();
    hear(host, introduction(2, theirs, moved));
    host.frames.clear();
    reconcile::Probe probe;
    probe.session = {1};
    probe.horizon = moved;
    probe.digest_version = merkle::digest_version;
    probe.roster_hash = host.node.roster().hash();
    host.deliver(FrameReceived{{2}, {{}, reconcile::Message{probe}}});
    const auto is_refusal = [](const SendFrame& sent) {
      const auto* const message = std::get_if<reconcile::Message>(&sent.frame.body);
      const auto* const reply = message ? std::get_if<reconcile::ProbeReply>(message) : nullptr;
      return reply != nullptr && reply->verdict == reconcile::Verdict::foreign;
    };
    CHECK(std::ranges::any_of(host.frames, is_refusal) == !has_mark);
  }
}

TEST_CASE("a link that resumes after an expulsion begins with an introduction") {
  FakeHost host{1, {}, with_members({entry(1), entry(2), entry(3)})};
  host.start();
  LinkUp link{.peer = {2}, .address = "host-2:1", .name = "n2"};
  host.deliver(LinkUp{link});
  link.continues = true;
  for (const bool has_expelled : {false, true}) {
    host.deliver(LinkDown{{2}, "silence", true});
    if (has_expelled) said(host, "n3");
    host.frames.clear();
    host.deliver(LinkUp{link});
    CHECK((testing::last_word(host) != nullptr) == has_expelled);
  }
}

TEST_CASE("a peer that has not introduced itself loses its link before it can read a mark") {
  FakeHost host{1, {}, with_members({entry(1), entry(2), entry(3)})};
  host.start();
  host.deliver(LinkUp{.peer = {9}, .address = "host-9:1", .name = "n9", .inviter = {2}});
  said(host, "n3");
  CHECK(std::ranges::contains(host.dropped, core::NodeId{9}, &DropLink::peer));
}

TEST_CASE("a returning node, which takes the members of its inviter, tells of no expulsion") {
  FakeHost host{1, {}, with_members({entry(1), entry(2), entry(3)})};
  host.start();
  said(host, "n3");
  const auto stored = membership::Roster::decode(host.store.meta.at(ports::Meta::roster)).value();
  CHECK(stored.membership_history().find({3})->is_expelled());
  CHECK_FALSE(
      membership::Roster::of_forgotten(stored).membership_history().find({3})->is_expelled());
}

TEST_CASE("a host whose inviter is forgotten between its hello and its introduction stays out") {
  FakeHost host{1, {}, with_members({entry(1), entry(2), entry(3)})};
  host.start();
  host.deliver(LinkUp{.peer = {9}, .address = "host-9:1", .name = "n9", .inviter = {3}});
  said(host, "n3");
  host.deliver(FrameReceived{{9}, {{}, introduction(9, {{entry(9)}})}});
  CHECK(stored_members(host) == Ids{{1}, {2}});
  CHECK(host.dropped.back().peer == core::NodeId{9});
  CHECK(host.node.status(host.now).counters.protocol_errors == 0);
}

// ---- new ids ------------------------------------------------------------------------------------

// ---- forgotten ids and old keys -----------------------------------------------------------------

// A key whose hash begins with this number. The first key of a node begins with its id.
core::Bytes key(std::uint64_t number) { return core::little_endian(number) + core::Bytes(24, 'k'); }

membership::RosterEntry keyed_entry(std::uint64_t id) {
  auto made = entry(id);
  made.key = key(id);
  return made;
}

// Node 1, a member with 2 and 3. Node 4 was forgotten.
struct Keyed {
  static inline const stability::MembershipInterval four{.id = {4}, .until = moved};

  static NodeOptions options(std::uint64_t id) {
    auto made = FakeHost::options_of(id);
    made.key = key(id);
    return made;
  }
  static Persisted past() {
    auto persisted = settled_past();
    persisted.identity = {.phase = StoredIdentity::Phase::member, .id = {1}, .key = key(1)};
    persisted.roster =
        membership::Roster::from({{keyed_entry(1), keyed_entry(2), keyed_entry(3)}, {four}})
            ->encode();
    return persisted;
  }
  void link(std::uint64_t id, std::vector<core::Bytes> keys) {
    const auto name = std::to_string(id);
    host.deliver(LinkUp{{id}, "host-" + name + ":1", "n" + name, {}, std::move(keys)});
  }
  PeerTrust trust_of(std::uint64_t id, std::uint64_t number) const {
    return host.node.trust_of({id}, key(number));
  }

  FakeHost host{options(1), past()};
};

TEST_CASE_FIXTURE(Keyed, "a node that returns still knows which ids were forgotten") {
  host.start();
  link(2, {key(2)});
  const auto there = membership::Roster::from({{keyed_entry(2), keyed_entry(3)}, {}});
  host.deliver(Welcomed{.reply_to = host.make_reply_to(1),
                        .id = {9},
                        .key = key(9),
                        .voucher = {},
                        .roster = there->encode(),
                        .address = "host-2:1",
                        .is_return = true,
                        .is_forced = true});
  REQUIRE(host.starts_anew.size() == 1);

  Persisted persisted;
  persisted.roster = host.store.meta.at(ports::Meta::roster);
  FakeHost again{options(9), persisted};
  again.start();
  CHECK(again.node.trust_of({4}, key(4)) == PeerTrust::forgotten);
  CHECK(again.node.trust_of({2}, key(2)) == PeerTrust::member);
  hear(again, introduction(4, {{keyed_entry(4)}}));
  CHECK(again.node.status(again.now).roster_members == 3);
}

TEST_CASE_FIXTURE(Keyed, "a node that returns counts the members of the other side as such") {
  host.start();
  CHECK(said(host, "n2").contains("starling join --keep-data INVITATION"));
  const auto there = membership::Roster::from({{keyed_entry(2), keyed_entry(5)}, {}});
  host.deliver(Welcomed{.reply_to = host.make_reply_to(++host.tickets),
                        .id = {9},
                        .key = key(9),
                        .voucher = {},
                        .roster = there->encode(),
                        .address = "host-2:1",
                        .is_return = true,
                        .is_forced = true});
  CHECK(
      std::get<AdminResult>(*host.reply_to(host.tickets)).text.contains("had forgotten n2 (0000"));
  const auto kept = membership::Roster::decode(host.store.meta.at(ports::Meta::roster));
  CHECK_FALSE(kept->membership_history().is_forgotten({2}));
  CHECK(kept->membership_history().is_forgotten({4}));
}

TEST_CASE_FIXTURE(Keyed, "a join stops if it would let a forgotten host in again") {
  host.start();
  said(host, "n2");
  const auto there =
      membership::Roster::from({{keyed_entry(1), keyed_entry(2), keyed_entry(5)}, {}});
  host.deliver(Welcomed{host.make_reply_to(++host.tickets),
                        {9},
                        key(9),
                        {},
                        there->encode(),
                        "host-5:1",
                        true,
                        key(5)});
  CHECK(std::get<AdminResult>(*host.reply_to(host.tickets)).text.contains("has forgotten: n2"));
  CHECK(host.node.status(host.now).refuses_writes !=
        "restarting, under a new id or at the corrected time");
}

TEST_CASE_FIXTURE(Keyed, "whoever has seen a newer key of a member refuses the older ones") {
  host.start();
  link(2, {key(2)});
  link(3, {key(3)});
  SUBCASE("on a link of that member") {
    link(3, {key(3), key(33), key(34)});
    CHECK(trust_of(3, 34) == PeerTrust::member);
    CHECK(trust_of(3, 33) == PeerTrust::other_key);
    CHECK(host.dropped.empty());
  }
  SUBCASE("from another member: a link with the old key ends") {
    auto theirs =
        introduction(2, {{keyed_entry(1), keyed_entry(2), keyed_entry(3)}, {four}}, moved);
    theirs.roster.entries[2].key = key(34);
    theirs.roster.entries[2].key_changes = {{34, moved}};
    host.deliver(FrameReceived{{2}, {{}, theirs}});
    REQUIRE_FALSE(host.dropped.empty());
    CHECK(host.dropped[0].peer == core::NodeId{3});
    CHECK(trust_of(3, 34) == PeerTrust::member);
  }
  CHECK(trust_of(3, 3) == PeerTrust::other_key);
  CHECK(host.node.trust_of({}, key(3)) == PeerTrust::stranger);

  auto persisted = past();
  persisted.roster = host.store.meta.at(ports::Meta::roster);
  FakeHost again{options(1), persisted};
  again.start();
  CHECK(again.node.trust_of({3}, key(3)) == PeerTrust::other_key);
}

TEST_CASE_FIXTURE(Keyed,
                  "a node whose key is old takes a new id, for which that key does not vouch") {
  host.start();
  host.deliver(PeerRefused{"host-2:1", {2}, LinkRefusal::other_key, true, {}});
  REQUIRE(host.starts_anew.size() == 1);
  CHECK(host.starts_anew[0].reason.contains("members know a newer key for it"));
  CHECK(host.identity().key.empty());
}

TEST_CASE_FIXTURE(Keyed,
                  "of two processes with copies of one directory, the old key proves nothing") {
  host.start();
  link(3, {key(3)});
  host.deliver(PeerRefused{"host-3:1", {3}, LinkRefusal::copied, false, {key(3), key(33)}});
  CHECK(trust_of(3, 33) == PeerTrust::member);
  CHECK(trust_of(3, 3) == PeerTrust::other_key);
  REQUIRE_FALSE(host.dropped.empty());
  CHECK(host.dropped[0].peer == core::NodeId{3});
}

TEST_CASE_FIXTURE(Keyed, "the operator learns who has joined with the key of this node") {
  host.start();
  membership::RosterContents roster{{keyed_entry(1), keyed_entry(2), keyed_entry(3)}, {four}};
  roster.entries.push_back(keyed_entry(5));
  roster.entries.back().inviter = {1};
  roster.entries.push_back(keyed_entry(6));
  roster.entries.back().inviter = {2};
  SUBCASE("from a member") {
    const auto theirs = introduction(2, roster, moved);
    hear(host, theirs);
    CHECK(host.has_noticed("run starling cluster forget 0000000000000005"));
    host.notices.clear();
    hear(host, theirs);
    CHECK_FALSE(host.has_noticed("forget 0000000000000005"));
  }
  SUBCASE("when this node was refused, and returns with an invitation") {
    host.deliver(Welcomed{.reply_to = host.make_reply_to(1),
                          .id = {9},
                          .key = key(9),
                          .voucher = {},
                          .roster = membership::Roster::from(roster)->encode(),
                          .address = "host-2:1",
                          .is_return = true,
                          .is_forced = true});
    CHECK(host.has_noticed("run starling cluster forget 0000000000000005"));
  }
  CHECK_FALSE(host.has_noticed("forget 0000000000000006"));
}

TEST_CASE_FIXTURE(Keyed, "an invited node stores its entry, which later events do not overwrite") {
  host.start();
  const auto there = membership::Roster::from({{keyed_entry(1), keyed_entry(2)}, {}});
  host.deliver(Welcomed{.reply_to = host.make_reply_to(1),
                        .id = {9},
                        .key = key(9),
                        .voucher = {},
                        .roster = there->encode(),
                        .address = "office:1",
                        .is_return = true,
                        .inviter_key = key(2)});
  host.deliver(AddressChanged{"moved:1"});
  CHECK(host.identity() == StoredIdentity{StoredIdentity::Phase::entered, {9}, {1}, key(9)});
  CHECK(stored_members(host) == Ids{{1}, {2}, {9}});
  CHECK(host.store.meta.at(ports::Meta::last_addresses) == "0000000000000002 office:1\n");
  for (const auto name : {ports::Meta::horizon, ports::Meta::completeness})
    CHECK(decode_meta_number(host.store.meta.at(name)) == 0);
}

TEST_CASE_FIXTURE(Keyed, "a link to a member that is silent does not count as one") {
  host.start();
  hear(host, introduction(2, {{keyed_entry(1), keyed_entry(2), keyed_entry(3)}, {four}}, moved));
  CHECK(host.node.is_linked_to(key(2)));
  CHECK_FALSE(host.node.is_linked_to(key(3)));
  for (int i = 0; i < 20; ++i) host.pass(1s);
  CHECK_FALSE(host.node.is_linked_to(key(2)));
}

TEST_CASE_FIXTURE(Keyed, "what a peer says about its own keys does not count") {
  host.start();
  link(3, {key(3)});
  auto theirs = introduction(3, {{keyed_entry(1), keyed_entry(2), keyed_entry(3)}, {four}}, moved);
  theirs.roster.entries[2].key = key(34);
  theirs.roster.entries[2].key_changes = {{34, {1}}};
  host.deliver(FrameReceived{{3}, {{}, theirs}});
  CHECK(host.dropped.empty());
  CHECK(trust_of(3, 3) == PeerTrust::member);
}

TEST_CASE_FIXTURE(Keyed, "a node changes its key a limited number of times") {
  host.start();
  const auto rotate = [&](std::uint64_t number) {
    host.deliver(KeyRotated{host.make_reply_to(++host.tickets), key(number), "voucher"});
    return std::get<AdminResult>(*host.reply_to(host.tickets)).is_done;
  };
  for (std::uint64_t i = 0; i < core::limits::key_changes_max; ++i) REQUIRE(rotate(100 + i));
  CHECK(host.keys_in_force == core::limits::key_changes_max);
  CHECK_FALSE(rotate(99));
  CHECK(host.node.may_rotate_key().error().detail.contains("starling invite"));
}

TEST_CASE("a limit of forgotten ids is told to the operator, and no member is lost for it") {
  membership::RosterContents full{{entry(1), entry(2)}, {}};
  for (std::uint64_t i = 0; i < membership::forgotten_max; ++i) {
    full.forgotten.push_back({.id = {100 + i}, .until = moved});
  }
  auto persisted = settled_past();
  persisted.roster = membership::Roster::from(full)->encode();
  FakeHost host{1, {}, persisted};
  host.start();
  CHECK(said(host, "n2").contains("has forgotten 16384 nodes"));
  // The other side of a cut has forgotten others meanwhile.
  auto theirs = introduction(2, {{entry(1), entry(2)}, {{.id = {99}, .until = moved}}}, moved);
  hear(host, theirs);
  CHECK(host.dropped.empty());
  const auto stored = membership::Roster::decode(host.store.meta.at(ports::Meta::roster));
  CHECK(stored->membership_history().is_forgotten({99}));
  CHECK(stored->membership_history().intervals().size() == membership::forgotten_max + 3);
}

TEST_CASE("an old copy of a store is recognised by a stamp that the store does not know") {
  auto persisted = settled_past();
  FakeHost host{1, {}, persisted};
  host.start();
  auto theirs = introduction(2, {{entry(1), entry(2)}}, moved);
  SUBCASE("below the lease: remembered") {
    theirs.seen = {persisted.clock_lease.value - 1};
    hear(host, theirs);
    CHECK(host.starts_anew.empty());
  }
  SUBCASE("at the lease: not remembered") {
    theirs.seen = persisted.clock_lease;
    hear(host, theirs);
    REQUIRE(host.starts_anew.size() == 1);
    CHECK(host.starts_anew[0].reason.contains("older copy"));
  }
  SUBCASE("issued since the start: our own") {
    CHECK(answer(host.set("k", "v")) == "OK");
    theirs.seen = host.store.records.at(core::encode_key("k")).head.stamp.hlc;
    hear(host, theirs);
    CHECK(host.starts_anew.empty());
  }
  SUBCASE("above all that was issued since the start, because the clock was set back") {
    CHECK(answer(host.set("k", "v")) == "OK");
    theirs.seen = core::Hlc::from_ms(1'800'000'060'000);
    hear(host, theirs);
    CHECK(host.starts_anew.size() == 1);
  }
}

TEST_CASE("what members say about this node's address does not prove that its store was copied") {
  FakeHost host{1, {}, settled_past()};
  host.start();
  host.deliver(LinkUp{{2}, "host-2:1", "n2"});
  auto theirs = introduction(2, {{entry(1), entry(2)}}, moved);
  hear(host, theirs);
  const membership::MemberUpdate claim{{1}, membership::MemberState::alive, 7, "elsewhere:1", "n1",
                                       {}};
  host.deliver(FrameReceived{{2}, {{}, membership::Claims{{claim}}}});
  CHECK(answer(host.set("k", "w")) == "OK");
  host.pass(10s);
  CHECK(host.starts_anew.empty());
}

TEST_CASE("meet only dials") {
  FakeHost host{1, {}, settled_past()};
  host.start();
  host.deliver(LocalMeet{host.make_reply_to(77), "host-8:1"});
  CHECK(std::ranges::contains(host.dialled, "host-8:1"));
  SUBCASE("the named node answers") {
    hear(host, introduction(8, {{entry(8)}}, {}));
    CHECK(std::get<AdminResult>(*host.reply_to(77)).is_done);
    CHECK(host.starts_anew.empty());
    CHECK(host.node.status(host.now).roster_members == 3);
  }
  SUBCASE("the named node has a separate roster") {
    hear(host, introduction(8, {{entry(8), entry(9)}}, moved));
    host.deliver(LocalMeet{host.make_reply_to(78), "host-8:1"});
    CHECK(std::get<AdminResult>(*host.reply_to(78)).text.contains("starling join --keep-data"));
    CHECK(host.starts_anew.empty());
  }
  SUBCASE("a member answers whose link from its former address is dead") {
    host.deliver(LinkUp{{2}, "host-2:1", "n2"});
    host.deliver(DialAnswered{"host-8:1", {2}});
    CHECK(std::get<AdminResult>(*host.reply_to(77)).is_done);
    CHECK(std::ranges::contains(host.dialled, "host-8:1"));
  }
  SUBCASE("no node responded") {
    host.pass(10s);
    CHECK_FALSE(std::get<AdminResult>(*host.reply_to(77)).is_done);
    CHECK(host.starts_anew.empty());
  }
  SUBCASE("the named node refuses the link: the operator learns at once why") {
    host.deliver(PeerRefused{"host-7:1", {}, LinkRefusal::forgotten, true, {}});
    CHECK_FALSE(host.reply_to(77).has_value());
    host.deliver(PeerRefused{"host-8:1", {}, LinkRefusal::other_cluster, false, {}});
    const auto said = std::get<AdminResult>(*host.reply_to(77));
    CHECK_FALSE(said.is_done);
    CHECK(said.text.starts_with("no link to host-8:1: it belongs to another cluster"));
    CHECK_FALSE(std::ranges::contains(host.dialled, "host-8:1"));
  }
}

TEST_CASE("a node whose data directory was copied takes a new id at once, and accepts no write") {
  FakeHost host{1};
  host.start();
  CHECK(answer(host.set("k", "v")) == "OK");
  host.deliver(CopyFound{});
  REQUIRE(host.starts_anew.size() == 1);
  CHECK(
      host.starts_anew[0].reason.contains("another process is using a copy of its data directory"));
  CHECK(host.identity().phase == StoredIdentity::Phase::retired);
  CHECK(answer(host.set("k", "w")).starts_with("refused"));
  host.deliver(CopyFound{});
  CHECK(host.starts_anew.size() == 1);
}

TEST_CASE_FIXTURE(Keyed, "a node whose key is old, as a member knows, takes a new id at once") {
  host.start();
  host.deliver(PeerRefused{"host-2:1", {2}, LinkRefusal::other_key, false});
  host.deliver(PeerRefused{"host-2:1", {2}, LinkRefusal::stranger, true});
  CHECK(host.starts_anew.empty());
  host.deliver(PeerRefused{"host-2:1", {2}, LinkRefusal::other_key, true});
  REQUIRE(host.starts_anew.size() == 1);
  CHECK(host.starts_anew[0].reason.contains("an old disk was restored"));
  CHECK(host.identity().phase == StoredIdentity::Phase::retired);
  CHECK(answer(host.set("k", "w")).starts_with("refused"));
}

}
}
