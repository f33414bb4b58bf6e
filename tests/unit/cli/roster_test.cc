#include "tools/starling/client/roster.h"

#include <doctest/doctest.h>

#include <algorithm>

namespace starling::cli::roster_test {
namespace {

constexpr std::uint64_t cut = 1'000;

Member self() {
  return {.id = "a1", .name = "edge-a", .state = api::MemberState::alive, .self = true};
}
Member other(const std::string& name, std::optional<std::uint64_t> equal_at) {
  return {.id = "id-" + name,
          .name = name,
          .state = api::MemberState::alive,
          .linked = true,
          .equal_at = equal_at};
}

Verdict verdict_on(std::vector<Member> others, Scope scope = Scope::all) {
  Roster roster{{.cut = cut, .members = {self()}}};
  for (auto& member : others) roster.members.push_back(std::move(member));
  return judge(roster, cut, scope);
}

}

TEST_CASE("a member is equal if its root matched at the requested cut or later") {
  CHECK(verdict_on({other("edge-b", cut)}).is_equal());
  CHECK_FALSE(verdict_on({other("edge-b", cut - 1)}).is_equal());
  CHECK_FALSE(verdict_on({other("edge-b", std::nullopt)}).is_equal());
}

TEST_CASE("a member that differs now is equal only with a proof for the requested cut") {
  auto member = other("edge-b", cut + 1);
  member.differs = true;
  CHECK(verdict_on({member}).is_equal());
  member.equal_at = cut - 1;
  const auto verdict = verdict_on({member});
  CHECK_FALSE(verdict.is_equal());
  CHECK(verdict.doubts.at(0).why.contains("differs"));
  CHECK(verdict.doubts.at(0).next == "starling diff edge-b");
  member.linked = false;
  CHECK(verdict_on({member}).doubts.at(0).next == "starling doctor");
  member.distant = true;
  CHECK(verdict_on({member}).doubts.at(0).next == "starling diff edge-b");
}

TEST_CASE("frozen members come first, and those that have not answered last") {
  std::vector members{other("slow", cut - 1), other("odd", cut - 1), other("cold", cut - 1)};
  members[1].differs = members[2].differs = members[2].frozen = true;
  std::string names;
  for (const auto& doubt : verdict_on(members).doubts) names += doubt.name + " ";
  CHECK(names == "cold odd slow ");
}

TEST_CASE("an unreachable member is reported with --all, and ignored without it") {
  auto gone = other("edge-c", cut + 5);
  gone.state = api::MemberState::dead;
  gone.heard_ago_ms = 9'000;
  const auto all = verdict_on({other("edge-b", cut), gone}, Scope::all);
  CHECK(all.members == 3);
  CHECK(all.equal == 2);
  CHECK(all.doubts.at(0).name == "edge-c");
  CHECK(all.doubts.at(0).why == "dead: last seen 9.0 s ago");
  const auto reachable = verdict_on({other("edge-b", cut), gone}, Scope::alive);
  CHECK(reachable.is_equal());
  CHECK(reachable.members == 2);
  CHECK(reachable.ignored.at(0).name == "edge-c");
}

TEST_CASE("--skip-offline skips a member only if nothing suggests that it is running") {
  Roster roster{{.members = {self(), other("open", cut), other("closed", std::nullopt)}}};
  auto& me = roster.members[0];
  auto& open = roster.members[1];
  auto& closed = roster.members[2];
  closed.state = api::MemberState::dead;
  const auto is_skipped = [&](Milliseconds uptime = Milliseconds{60'000}) {
    const auto verdict = judge(roster, cut, Scope::not_offline, uptime);
    CHECK(verdict.is_equal() == !verdict.ignored.empty());
    return std::ranges::contains(verdict.ignored, "closed", &Verdict::Doubt::name);
  };
  REQUIRE(is_skipped());
  SUBCASE("it is only suspected") {
    closed.state = api::MemberState::suspect;
    CHECK_FALSE(is_skipped());
  }
  SUBCASE("it is refused") {
    roster.refused_peers = {{.name = "closed"}};
    CHECK_FALSE(is_skipped());
  }
  SUBCASE("this node has just started") {
    CHECK_FALSE(is_skipped(Milliseconds{1'000}));
    closed.state = api::MemberState::left;
    CHECK(is_skipped(Milliseconds{1'000}));
  }
  SUBCASE("this node reaches nobody, like an office at night") {
    open.state = api::MemberState::left;
    CHECK(is_skipped());
  }
  SUBCASE("this node is a spoke") {
    me.role = open.role = api::MemberRole::spoke;
    CHECK_FALSE(is_skipped());
    open.role = api::MemberRole::hub;
    CHECK(is_skipped());
  }
  SUBCASE("this node only stands in for a hub") {
    me.role = api::MemberRole::temporary_hub;
    CHECK_FALSE(is_skipped());
  }
  SUBCASE("a running member differs") {
    open.equal_at = cut - 1;
    CHECK(judge(roster, cut, Scope::not_offline).doubts.at(0).name == "open");
  }
}

TEST_CASE("nobody is told to start the old id of a host that has rejoined") {
  auto former = other("edge-a", std::nullopt);
  former.state = api::MemberState::left;
  const auto verdict = verdict_on({former});
  CHECK(verdict.doubts.at(0).why.contains("id-edge-a"));
  CHECK(verdict.doubts.at(0).next == "starling doctor");
}

TEST_CASE("a stopped member counts like a dead one, and a single node is equal") {
  auto gone = other("edge-b", std::nullopt);
  gone.state = api::MemberState::left;
  CHECK(verdict_on({gone}, Scope::all).doubts.at(0).why.starts_with("stopped: "));
  CHECK(verdict_on({gone}, Scope::alive).ignored.at(0).name == "edge-b");
  CHECK(verdict_on({}).members == 1);
}

TEST_CASE("the cut of a verdict is the oldest at which a member was last equal") {
  CHECK(verdict_on({other("edge-b", cut + 3), other("edge-c", cut + 1)}).cut == cut + 1);
}

TEST_CASE("the reason for a difference mentions that the member is frozen") {
  auto member = other("edge-b", std::nullopt);
  member.frozen = true;
  CHECK(verdict_on({member}).doubts.at(0).why.contains("frozen"));
}

TEST_CASE("the cut after an instant contains every record stamped at that instant") {
  CHECK(cut_after(999) == 1);
  CHECK(cut_after(1'000) == 2);
}

TEST_CASE("a roster is parsed from the node's reply, and malformed replies are refused") {
  const auto roster = parse_roster(
      R"({"type":"members","cut":7,"members":[)"
      R"({"id":"aa","name":"edge-a","address":"127.0.0.101:7381","state":"alive","self":true},)"
      R"({"id":"bb","name":"edge-b","address":"127.0.0.102:7381","state":"alive","self":false,)"
      R"("linked":true,"frozen":true,"differs":false,"heard_ago_ms":5,"equal_at":null,)"
      R"("offset_ms":-3}]})");
  REQUIRE(roster.has_value());
  CHECK(roster->cut == 7);
  CHECK(roster->self()->name == "edge-a");
  CHECK(roster->find("127.0.0.102:7381")->name == "edge-b");
  CHECK(roster->find("bb")->offset_ms == -3);
  CHECK_FALSE(roster->find("bb")->equal_at.has_value());
  CHECK(roster->find("edge-z") == nullptr);
  for (const auto* wrong : {"", "[]", "{}", R"({"members":1})", "{\"members\":["}) {
    CAPTURE(wrong);
    CHECK_FALSE(parse_roster(wrong).has_value());
  }
}

TEST_CASE("the reason for a difference names the worst disk problem on each side") {
  Roster roster{{.cut = cut, .members = {self(), other("edge-b", std::nullopt)}}};
  using enum api::MemberProblem;
  roster.members[0].problems = {disk_low};
  roster.members[1].problems = {refuses_writes, disk_low, disk_full};
  CHECK(judge(roster, cut, Scope::all).doubts.at(0).why ==
        "not compared yet; it has a full disk; this node is low on disk space");
}

}
