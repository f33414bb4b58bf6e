#include <doctest/doctest.h>

#include "policy/attendance.h"
#include "support/voting_host.h"

namespace starling::policy::voting_test {
namespace {

const VoterList four{{"a", 1}, {"b", 1}, {"c", 1}, {"d", 1}};
const Keys quorum{"a", "b", "c"};

struct Voter {
  Voter() {
    host.voting.on_welcome(host, first.record());
    host.step({});
  }
  bool follows(const core::Bytes& record) {
    host.records[key_of_decision(2)] = record;
    host.step({});
    return host.followed_hash() != first.hash;
  }
  bool signs(const Keys& persons) {
    for (const auto& key : persons)
      host.records[key_of_ballot(key)] = signed_by(next, {key}).record();
    return host.step({}).contains(key_of_ballot("d"));
  }

  VotingHost host{"d"};
  SignedDecision first = signed_by({.number = 1, .voters = four}, quorum);
  Decision next{.number = 2, .voters = four, .under = {four}, .basis = first.hash};
};

}

TEST_CASE_FIXTURE(
    Voter, "a decision that is cut off, signed twice or by a stranger is ignored and counted") {
  const auto good = signed_by(next, quorum);
  const auto record = good.record();
  CHECK_FALSE(follows(record + pack({good.votes.at("a").signed_text})));
  CHECK_FALSE(follows(signed_by(next, {"a", "b", "c", "stranger"}).record()));
  CHECK_FALSE(
      follows(signed_by(next, {"a", "b"}).record() + pack({first.votes.at("c").signed_text})));
  next.cluster = {7};
  CHECK_FALSE(follows(signed_by(next, quorum).record()));
  const auto verifications = host.verifications;
  host.step({});
  CHECK(host.verifications == verifications);
  CHECK(host.voting.records_ignored() == 4);
  for (std::size_t size = 0; size < record.size(); ++size)
    CHECK_FALSE(follows(record.substr(0, size)));
  CHECK(follows(record));
}

TEST_CASE_FIXTURE(Voter, "a decision is made under eight lists at most") {
  for (char key = 'e'; next.under.size() < 9; ++key)
    next.under.insert({{"a", 1}, {"b", 1}, {core::Bytes(1, key), 1}});
  CHECK_FALSE(follows(signed_by(next, quorum).record()));
  next.under.erase(std::prev(next.under.end()));
  CHECK(follows(signed_by(next, quorum).record()));
}

TEST_CASE_FIXTURE(Voter, "a voter signs by itself after two persons, unless something is wrong") {
  CHECK_FALSE(signs({"a"}));
  const auto fine = next;
  SUBCASE("too far ahead") { next.number = 1002; }
  SUBCASE("it builds on another decision") { next.basis = "other"; }
  SUBCASE("a key that no record can have") { next.documents[std::string(70'000, 'k')] = {}; }
  SUBCASE("an end that no record can have") { next.documents["erase/1"].expiry_ms = UINT64_MAX; }
  SUBCASE("a first decision") { next.under.clear(); }
  SUBCASE("the new voters are away") { next.voters["e"] = 1; }
  SUBCASE("it would not comply") { host.objection = "disk"; }
  CHECK_FALSE(signs({"a", "b"}));
  next = fine;
  next.number = 1001;
  host.objection.clear();
  CHECK(signs({"a", "b"}));
}

TEST_CASE_FIXTURE(Voter,
                  "junk only delays a decision, and a spoilt record is written once a minute") {
  for (int junk = 0; junk < 20; ++junk)
    host.records[key_of_decision(2) + std::to_string(junk)] = "junk";
  next.number = 3;
  host.records[key_of_decision(3)] = signed_by(next, quorum).record();
  do {
    host.step({});
  } while (host.voting.next_deadline() == core::Instant{});
  CHECK(host.voting.followed()->number == 3);
  host.records[key_of_decision(1)] = "junk";
  CHECK(host.step(core::Instant{std::chrono::seconds{59}}).empty());
  CHECK(host.step(core::Instant{std::chrono::seconds{60}}).contains(key_of_decision(1)));
}

TEST_CASE_FIXTURE(Voter, "neither a welcome nor a repeated trust takes a node back") {
  REQUIRE(follows(signed_by(next, quorum).record()));
  host.voting.on_welcome(host, signed_by({.number = 9, .voters = four}, quorum).record());
  CHECK(host.voting.trust(host, first.hash, false));
  host.records.erase(key_of_decision(2));
  CHECK_FALSE(host.voting.trust(host, first.hash, false));
  CHECK(host.voting.followed()->number == 2);
  CHECK(host.voting.trust(host, first.hash, true));
  CHECK(host.followed_hash() == first.hash);
}

TEST_CASE_FIXTURE(Voter, "only a person who insists signs the rival of an open ballot") {
  REQUIRE(host.voting.propose(host, next, false));
  host.step({});
  for (next.number = 3; next.number < 5; ++next.number) {
    CHECK_FALSE(signs({"a", "b"}));
    CHECK(host.read(key_of_objection("d")).ends_with("--force " + signed_by(next, {}).hash));
  }
  signs({"a"});
  const auto rival = signed_by(next, {}).hash;
  CHECK_FALSE(host.voting.approve(host, rival));
  CHECK(host.voting.approve(host, rival, true));
}

TEST_CASE_FIXTURE(Voter, "junk hides neither a first proposal nor a first decision") {
  for (std::uint64_t junk = 2; junk < 300; ++junk) {
    const auto record = signed_by({.number = junk, .voters = four}, {"a"}).record();
    host.records["ballot/!" + std::to_string(junk)] = record;
    host.records["decision/!" + std::to_string(junk)] = record;
  }
  const Decision anew{.number = 2, .voters = {{"d", 1}, {"e", 1}, {"f", 1}}};
  const auto carried = signed_by(anew, {"e", "f"});
  host.records[key_of_ballot("e")] = signed_by(anew, {"e"}).record();
  CHECK(host.voting.find(host, carried.hash));
  host.records[key_of_decision(2)] = carried.record();
  CHECK(host.voting.trust(host, carried.hash, false));
}

TEST_CASE("members that report no condition are judged by what this node sees") {
  node::Status status;
  auto& member = status.members.emplace_back();
  member.is_in_roster = true;
  Attendance noted;
  noted.note(status);
  SUBCASE("its disk") { member.sync_problem = node::SyncProblem::no_space_there; }
  SUBCASE("its clock") { member.offset_ms = -3'600'000; }
  SUBCASE("its data") { member.unproven_for = std::chrono::minutes{2}; }
  SUBCASE("this node") { member.is_self = status.is_disk_low = true; }
  noted.note(status);
  CHECK(noted.of(member.id).per_thousand() == 500);
}

TEST_CASE_FIXTURE(Voter, "a future voter passes on a decision that the proposer lacks") {
  VotingHost other{"e"};
  other.voting.on_welcome(other, signed_by(next, quorum).record());
  CHECK(other.step({}).empty());
  next.number = 3;
  next.voters["e"] = 1;
  other.records[key_of_ballot("a")] = signed_by(next, {"a"}).record();
  CHECK(follows(other.step({})[key_of_decision(2)]));
}

TEST_CASE_FIXTURE(Voter, "an ambiguous hash is not approved") {
  signs({"a"});
  CHECK(host.voting.approve(host, "").error().detail.contains("ambiguous"));
}

TEST_CASE("a permit is for one command, on one node, until its end") {
  const Decision decision{.guarded = {"forget"}, .permits = {{"forget e", {1}, 100}}};
  CHECK(decision.allows("invite", {2}, 0));
  CHECK(decision.allows("forget e", {1}, 99));
  CHECK_FALSE(decision.allows("forget e", {1}, 100));
  CHECK_FALSE(decision.allows("forget e", {2}, 0));
  CHECK_FALSE(decision.allows("forget f", {1}, 0));
}

TEST_CASE("weights follow attendance, and none is a third") {
  const auto weights_after = [](const std::vector<int>& minutes_away) {
    node::Status status;
    status.members.resize(minutes_away.size());
    Attendance noted;
    for (int minute = 0; minute < 100; ++minute) {
      for (std::size_t at = 0; at < minutes_away.size(); ++at) {
        auto& member = status.members[at];
        member.id = {at + 1};
        member.key = "key";
        member.is_in_roster = true;
        member.is_frozen = minute < minutes_away[at];
      }
      noted.note(status);
    }
    Attendance stored;
    stored.add_encoded(noted.encode());
    std::string weights;
    for (const auto& voter : plan_voters(status, stored)) weights += std::to_string(voter.weight);
    return weights;
  };
  CHECK(weights_after({6, 5, 2, 1, 0}) == "33221");
  CHECK(weights_after({0, 0, 0, 9}) == "3331");
  CHECK(weights_after({0, 9, 9, 9}) == "1111");
  CHECK(weights_after({0, 0, 9}) == "111");
}

}
