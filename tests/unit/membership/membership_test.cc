#include "membership/membership.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <limits>

#include "core/limits.h"
#include "unit/membership/group.h"

namespace starling::membership::membership_test {
namespace {

using namespace testing;

// A single Membership; the test sends its messages. It is node 0.
struct Alone {
  Membership node{{}, {id_of(0), "node-0", address_of(0), 5}, core::Prng{1}};
  Effects effects;

  Alone() {
    node.start(noon, effects);
    node.watch({id_of(1), id_of(2)});
    effects.clear();
  }
  core::Result<void> hears(std::size_t sender, Part part, core::Instant now = noon) {
    return node.on_part(address_of(sender), id_of(sender), part, now, effects);
  }
  template <typename T>
  std::vector<T> taken() {
    std::vector<T> found;
    for (auto& effect : effects) {
      if (auto* wanted = std::get_if<T>(&effect)) found.push_back(*wanted);
    }
    return found;
  }
};

TEST_CASE("a ping is answered to its source address, and only if it names this node") {
  Alone alone;
  CHECK(alone.hears(1, {Ping{7, id_of(0)}, {}}).has_value());
  const auto sent = alone.taken<Send>();
  REQUIRE(sent.size() == 1);
  CHECK(sent[0].to == address_of(1));
  CHECK(std::get<Ack>(sent[0].part.question).sequence == 7);

  alone.effects.clear();
  CHECK(alone.hears(1, {Ping{8, id_of(2)}, {}}).has_value());  // Not our id.
  CHECK(alone.effects.empty());
}

TEST_CASE("an accused node raises its incarnation, persists it and sends it in its answer") {
  Alone alone;
  const auto accusation = claim_of(0, MemberState::dead, 9, id_of(3));
  CHECK(alone.hears(1, {Ping{1, id_of(0)}, {accusation}}).has_value());
  CHECK(alone.node.self().incarnation == 10);
  REQUIRE(alone.taken<PersistIncarnation>().size() == 1);
  CHECK(alone.taken<PersistIncarnation>()[0].incarnation == 10);
  const auto sent = alone.taken<Send>();
  REQUIRE(sent.size() == 1);
  CHECK(std::ranges::contains(sent[0].part.updates, alone.node.self()));

  alone.effects.clear();
  CHECK(alone.hears(1, {{}, {claim_of(0, MemberState::suspect, 9, id_of(3))}}).has_value());
  CHECK(alone.node.self().incarnation == 10);
}

TEST_CASE("a suspect that is heard from learns of the accusation at once, and refutes it at once") {
  Alone alone;
  CHECK(alone.node.add(claim_of(1, MemberState::suspect, 3, id_of(2)), noon, alone.effects)
            .has_value());
  alone.effects.clear();
  CHECK(alone.hears(1, {}).has_value());
  auto sent = alone.taken<Send>();
  REQUIRE(sent.size() == 1);
  CHECK(sent[0].to == address_of(1));
  CHECK(
      std::ranges::contains(sent[0].part.updates, claim_of(1, MemberState::suspect, 3, id_of(2))));
  // At most once per period, however often the member sends.
  CHECK(alone.hears(1, {}, noon + 999ms).has_value());
  CHECK(alone.taken<Send>().size() == 1);
  CHECK(alone.hears(1, {}, noon + 1s).has_value());
  CHECK(alone.taken<Send>().size() == 2);

  // An accusation in a part without a question, whether current or already refuted.
  for (const std::uint64_t incarnation : {5, 2}) {
    Alone accused;
    const auto member = claim_of(1, MemberState::alive, 1);
    CHECK(accused.node.add({&member, 1}, noon, accused.effects).has_value());
    accused.effects.clear();
    const auto claim = claim_of(0, MemberState::suspect, incarnation, id_of(1));
    CHECK(accused.hears(1, {{}, {claim}}).has_value());
    sent = accused.taken<Send>();
    REQUIRE(sent.size() == 1);
    CHECK(std::ranges::contains(sent[0].part.updates, accused.node.self()));
    // Others of the same time are answered already.
    CHECK(accused.hears(1, {Ack{1}, {claim}}, noon + 999ms).has_value());
    CHECK(accused.taken<Send>().size() == 1);
    CHECK(accused.hears(1, {Ack{2}, {claim}}, noon + 1s).has_value());
    CHECK(accused.taken<Send>().size() == 2);
  }
}

TEST_CASE("an answer to a ping objects to accusations that were sent at the same time") {
  Alone accused;
  const auto member = claim_of(1, MemberState::alive, 1);
  CHECK(accused.node.add({&member, 1}, noon, accused.effects).has_value());
  accused.effects.clear();
  const auto claim = claim_of(0, MemberState::dead, 5, id_of(1));
  CHECK(accused.hears(1, {Ping{1, id_of(0)}, {claim}}).has_value());
  CHECK(accused.hears(1, {{}, {claim}}, noon + 10ms).has_value());
  CHECK(accused.taken<Send>().size() == 1);
}

TEST_CASE("a claim that a member is dead can be refuted whatever its incarnation") {
  const auto largest = std::numeric_limits<std::uint64_t>::max();
  const auto furthest = 5 + largest / 2;  // The newest possible incarnation, seen from 5.
  for (const auto forged : {std::uint64_t{5}, furthest, largest}) {
    CAPTURE(forged);
    Alone victim;
    Alone believer;
    const auto certificate = claim_of(1, MemberState::dead, forged);
    CHECK(believer.node.add(certificate, noon, believer.effects).has_value());
    CHECK(believer.node.alive_peers().empty());

    CHECK(victim.hears(1, {{}, {claim_of(0, MemberState::dead, forged)}}).has_value());
    const auto refutation = claim_of(1, MemberState::alive, victim.node.self().incarnation);
    CHECK(believer.node.add(refutation, noon, believer.effects).has_value());
    CHECK(believer.node.alive_peers() == std::vector{id_of(1)});
  }
}

TEST_CASE("a forgotten member stays out of the table, whoever claims that it is alive") {
  Alone alone;
  CHECK(
      alone.hears(1, {{}, {claim_of(1, MemberState::alive, 1), claim_of(2, MemberState::alive, 1)}})
          .has_value());
  REQUIRE(alone.node.alive_peers().size() == 2);
  alone.node.forget(id_of(2));
  alone.effects.clear();
  CHECK(alone.node.alive_peers() == std::vector{id_of(1)});
  CHECK(alone.hears(1, {{}, {claim_of(2, MemberState::alive, 9)}}).has_value());
  CHECK(alone.hears(2, {Ping{7, id_of(0)}, {claim_of(3, MemberState::alive, 1)}}).has_value());
  CHECK(alone.node.alive_peers() == std::vector{id_of(1)});
  CHECK(alone.taken<Changed>().empty());
  alone.node.forget(id_of(0));  // A node cannot forget itself.
  CHECK(alone.hears(1, {Ping{8, id_of(0)}, {}}).has_value());
}

TEST_CASE("a claim that this node has another address is corrected, at most once a minute") {
  Alone alone;
  auto claim = claim_of(0, MemberState::alive, 4);
  claim.address = address_of(9);
  CHECK(alone.hears(1, {{}, {claim}}).has_value());
  CHECK(alone.node.self().incarnation == 5);  // The claim is from before our own restart.
  claim.incarnation = 5;
  CHECK(alone.hears(1, {{}, {claim}}).has_value());
  CHECK(alone.node.self().incarnation == 6);
  claim.incarnation = 6;
  CHECK(alone.hears(1, {{}, {claim}}, noon + 59s).has_value());
  CHECK(alone.node.self().incarnation == 6);
  CHECK(alone.hears(1, {{}, {claim}}, noon + 60s).has_value());
  CHECK(alone.node.self().incarnation == 7);
}

TEST_CASE("a member changes its address only with a newer incarnation") {
  Alone alone;
  CHECK(alone.node.add(claim_of(1), noon, alone.effects).has_value());
  auto moved = claim_of(1);
  moved.address = "10.0.0.77:7";
  CHECK(alone.node.add(moved, noon, alone.effects).has_value());
  CHECK(alone.node.members().find(id_of(1))->address == address_of(1));

  alone.effects.clear();
  moved.incarnation = 2;
  CHECK(alone.node.add(moved, noon, alone.effects).has_value());
  CHECK(alone.node.members().find(id_of(1))->address == "10.0.0.77:7");
  CHECK(alone.taken<Changed>().size() == 1);
}

TEST_CASE("a host that boots before it has its address has not moved") {
  Alone alone;
  CHECK(alone.node.add(claim_of(1), noon, alone.effects).has_value());
  alone.effects.clear();
  auto claim = claim_of(1);
  for (const auto& address : {std::string{":7"}, address_of(1)}) {
    claim.address = address;
    ++claim.incarnation;
    CHECK(alone.node.add(claim, noon, alone.effects).has_value());
  }
  CHECK(alone.taken<core::Notice>().empty());
  claim.address = "10.0.0.77:7";
  ++claim.incarnation;
  CHECK(alone.node.add(claim, noon, alone.effects).has_value());
  CHECK(alone.taken<core::Notice>().size() == 1);
}

TEST_CASE("a malformed part changes nothing") {
  Alone alone;
  auto nobody = claim_of(1);
  nobody.id = {};
  auto long_name = claim_of(1);
  long_name.name.assign(core::limits::node_name_bytes_max + 1, 'x');
  auto long_address = claim_of(1);
  long_address.address.assign(core::limits::address_bytes_max + 1, 'x');
  auto no_address = claim_of(1);
  no_address.address.clear();
  auto no_state = claim_of(1);
  no_state.state = static_cast<MemberState>(9);
  for (const auto& bad : {nobody, long_name, long_address, no_address, no_state}) {
    CHECK_FALSE(alone.hears(2, {Ping{1, id_of(0)}, {claim_of(3), bad}}).has_value());
  }
  const Part crowd{{}, std::vector(core::limits::part_updates_max + 1, claim_of(1))};
  CHECK_FALSE(alone.hears(2, crowd).has_value());
  CHECK_FALSE(alone.node.on_part("x", {}, {}, noon, alone.effects).has_value());
  CHECK(alone.effects.empty());
  CHECK(alone.node.members().rows().empty());
}

TEST_CASE("a part always stays within its size limit and has at most one answer") {
  Alone alone;
  const std::string name(core::limits::node_name_bytes_max, 'n');
  const std::string address(core::limits::address_bytes_max - 8, 'a');
  for (std::uint64_t i = 1000; i < 2000 + core::limits::roster_members_max; ++i) {
    const MemberUpdate claim{{i}, MemberState::suspect, 1, address + std::to_string(i), name, {}};
    alone.effects.clear();
    CHECK(alone.node.on_part(claim.address, {i}, {Ping{1, id_of(0)}, {claim}}, noon, alone.effects)
              .has_value());
    const auto sent = alone.taken<Send>();
    REQUIRE(sent.size() == 1);
    CHECK(sent[0].part.updates.size() <= core::limits::part_updates_max);
  }
  CHECK(alone.node.members().rows().size() <= core::limits::roster_members_max);
}

TEST_CASE("a member that is heard is not called dead on the word of others, but told of it") {
  Alone alone;
  REQUIRE(alone.node.add(claim_of(1), noon, alone.effects));
  const auto state_after = [&](core::Duration silence) {
    const auto now = noon + 10s;
    alone.node.on_heard(id_of(1), now - silence);
    REQUIRE(alone.node.add(claim_of(1, MemberState::dead, 1, id_of(2)), now, alone.effects));
    return alone.node.members().find(id_of(1))->state;
  };
  SUBCASE("heard a second ago") {
    CHECK(state_after(1s) == MemberState::suspect);
    alone.effects.clear();
    CHECK(alone.hears(1, {}, noon + 10s).has_value());
    REQUIRE(alone.taken<Send>().size() == 1);
    CHECK(alone.taken<Send>()[0].part.updates.at(0).state == MemberState::suspect);
  }
  SUBCASE("silent for longer") { CHECK(state_after(4s) == MemberState::dead); }
}

TEST_CASE("a question that came over the link is answered over the link") {
  Alone alone;
  REQUIRE(alone.node.add(claim_of(1), noon, alone.effects));
  alone.effects.clear();
  CHECK(alone.node.on_part("", id_of(1), {Ping{7, id_of(0)}, {}}, noon, alone.effects));
  REQUIRE(alone.taken<Send>().size() == 1);
  CHECK(alone.taken<Send>()[0].by_link);
}

TEST_CASE("a node that leaves announces it and is not suspected") {
  Group group{4, 3};
  group.run(5s);
  group.leave(2);
  CHECK_FALSE(group.node(2).next_deadline().has_value());
  group.run(100ms);
  group.changes.clear();
  group.run(60s);
  CHECK(group.all_see(2, MemberState::left));
  CHECK(group.changes.empty());
}

TEST_CASE("a node that has left accepts a second witness of a suspicion") {
  Alone alone;
  const auto suspect = claim_of(1, MemberState::suspect, 1, id_of(2));
  REQUIRE(alone.node.add(suspect, noon, alone.effects));
  alone.node.leave();
  CHECK(alone.node.add(claim_of(1, MemberState::suspect, 1, id_of(3)), noon, alone.effects));
  CHECK_FALSE(alone.node.next_deadline());
}

TEST_CASE("a member with a new name is reported as changed") {
  Alone alone;
  REQUIRE(alone.node.add(claim_of(1), noon, alone.effects));
  alone.effects.clear();
  auto renamed = claim_of(1, MemberState::alive, 2);
  renamed.name = "other";
  REQUIRE(alone.node.add(renamed, noon, alone.effects));
  CHECK(alone.taken<Changed>().size() == 1);
}

TEST_CASE("after a long pause a node restarts its suspicions before it declares members dead") {
  const auto state_at = [](core::Instant woken) {
    Alone alone;
    const auto suspect = claim_of(1, MemberState::suspect, 1, id_of(2));
    CHECK(alone.node.add(suspect, noon, alone.effects).has_value());
    // The node runs until just before the suspicion ends, then it is paused.
    while (*alone.node.next_deadline() < noon + 4900ms) {
      alone.node.on_time(*alone.node.next_deadline(), alone.effects);
    }
    alone.node.on_time(woken, alone.effects);
    return alone.node.members().find(id_of(1))->state;
  };
  CHECK(state_at(noon + 5s) == MemberState::dead);
  CHECK(state_at(noon + 60s) == MemberState::suspect);
}

TEST_CASE("a silent member is declared dead, although the others were heard just now") {
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    Membership node{{}, {id_of(0), "node-0", address_of(0), 5}, core::Prng{seed}};
    Effects effects;
    node.start(noon, effects);
    for (const std::size_t member : {1, 2, 3}) {
      REQUIRE(node.add(claim_of(member), noon, effects));
      node.on_heard(id_of(member), noon);
    }
    node.watch({id_of(1), id_of(2), id_of(3)});
    auto now = noon;
    while (node.members().find(id_of(3))->state != MemberState::dead) {
      REQUIRE(*node.next_deadline() >= now);
      now = *node.next_deadline();
      REQUIRE(now < noon + 60s);
      for (const std::size_t member : {1, 2}) node.on_heard(id_of(member), now);
      node.on_time(now, effects);
    }
  }
}

TEST_CASE("a failed probe counts against the node's own health only if all others are silent") {
  for (const bool is_other_heard : {false, true}) {
    Alone alone;
    REQUIRE(alone.node.add(claim_of(2), noon - 1min, alone.effects));
    REQUIRE(alone.hears(1, {{}, {claim_of(1)}}));
    while (alone.node.members().find(id_of(1))->state == MemberState::alive) {
      const auto now = *alone.node.next_deadline();
      REQUIRE(now < noon + 5s);
      if (is_other_heard) alone.node.on_heard(id_of(2), now);
      alone.node.on_time(now, alone.effects);
    }
    CHECK(std::ranges::count(alone.taken<Send>(), true, &Send::by_link) == 1);
    CHECK(alone.node.poor_health() == (is_other_heard ? 0 : 1));
  }
}

TEST_CASE(
    "only a few silent members are suspected at a time, and the node's own health gets worse") {
  Group group{9, 5};
  group.run(5s);
  group.passes = [](std::size_t, std::size_t to) { return to != 0; };
  std::size_t most = 0;
  for (int second = 0; second < 20; ++second) {
    group.run(1s);
    std::size_t suspects = 0;
    for (const auto& member : group.node(0).members().rows()) {
      suspects += member.state == MemberState::suspect ? 1 : 0;
    }
    most = std::max(most, suspects);
  }
  CHECK(most == 3);
  CHECK(group.node(0).poor_health() >= 2);
  // Once it can receive again, all members soon see each other as alive.
  group.passes = [](auto, auto) { return true; };
  group.run(60s);
  for (std::size_t i = 0; i < 9; ++i) CHECK(group.all_see(i, MemberState::alive));
  CHECK(group.node(0).poor_health() == 0);
}

}
}
