#include "policy/enforcer.h"

#include <doctest/doctest.h>

#include <chrono>

#include "policy/member_report.h"

namespace starling::policy::enforcer_test {
namespace {

using namespace std::chrono_literals;

constexpr std::int64_t noon_ms = 1'800'000'000'000;

Specification specification(std::uint64_t version = 1, std::int64_t clock_ms = 250) {
  return {.id = "EDGE",
          .version = version,
          .threshold = 800,
          .is_dry_run = false,
          .rules = {{Check::staleness, 30'000, 3, Correction::exchange},
                    {Check::clock, clock_ms, 1, Correction::refuse_writes},
                    {Check::disk, 15, 2, Correction::slow_repair},
                    {Check::corruption, 0, 2, Correction::verify}}};
}

// A node with one healthy peer, and its enforcer.
struct Kept {
  node::Status status;
  Enforcer enforcer;
  std::uint64_t damage = 0;
  core::Instant now{1h};

  Kept() {
    status.roster_members = 2;
    status.disk_free_bytes = 60;
    status.disk_total_bytes = 100;
    status.members.resize(2);
    status.members[0].is_self = true;
    auto& peer = status.members[1];
    peer.id = {2};
    peer.name = "edge-b";
    peer.is_linked = peer.is_in_roster = true;
    peer.equal_at = core::Cut{noon_ms / 1000 - 2};
    peer.offset_ms = 3;
    enforcer.set_specifications({specification()});
  }
  std::vector<CorrectionEntry> cycle() {
    now += policy::cycle;
    return enforcer.on_cycle({.node = status, .now = {noon_ms}, .damage_last_hour = damage}, now);
  }
  std::uint64_t score() const { return *enforcer.standings().at("EDGE").compliance.score; }
};

}

TEST_CASE("a healthy node follows its document, and corrects nothing in a day") {
  Kept kept;
  for (int i = 0; i < 24 * 360; ++i) REQUIRE(kept.cycle().empty());
  CHECK(kept.score() == 1000);
  CHECK(kept.enforcer.standings().at("EDGE").hour == 1000);
  CHECK(kept.enforcer.journal().empty());
}

TEST_CASE("each damage lowers the score in one cycle, is corrected once, and the score returns") {
  struct Damage {
    void (*plant)(Kept&);
    void (*mend)(Kept&);
    Correction expected;
  };
  const Damage all[] = {
      {[](Kept& kept) {
         kept.status.members[1].differs = true;
         kept.status.members[1].equal_at = core::Cut{noon_ms / 1000 - 60};
       },
       [](Kept& kept) { kept.status.members[1].differs = false; }, Correction::exchange},
      {[](Kept& kept) { kept.damage = 1; }, [](Kept& kept) { kept.damage = 0; },
       Correction::verify},
      {[](Kept& kept) { kept.status.disk_free_bytes = 9; },
       [](Kept& kept) { kept.status.disk_free_bytes = 50; }, Correction::slow_repair}};
  for (const auto& [plant, mend, expected] : all) {
    Kept kept;
    kept.cycle();
    plant(kept);
    const auto acts = kept.cycle();
    CHECK(kept.score() < 800);
    REQUIRE(acts.size() == 1);
    CHECK(acts[0].correction == expected);
    REQUIRE(kept.enforcer.violations().size() == 1);
    CHECK_FALSE(kept.enforcer.violations()[0].until.has_value());
    CHECK(kept.cycle().empty());
    CHECK_FALSE(kept.enforcer.journal().back().after.empty());
    mend(kept);
    CHECK(kept.cycle().empty());
    CHECK(kept.score() == 1000);
    CHECK_FALSE(kept.enforcer.must_slow_repair());
    REQUIRE(kept.enforcer.violations().size() == 1);
    CHECK(kept.enforcer.violations()[0].until.has_value());
  }
}

TEST_CASE("staleness counts from the first unequal comparison, unless comparisons had stopped") {
  for (const auto& [equal_ago, is_stale] : {std::pair{40U, false}, {600U, true}}) {
    Kept kept;
    kept.cycle();
    auto& peer = kept.status.members[1];
    peer.differs = true;
    peer.differs_since = {noon_ms / 1000 - 20};
    peer.equal_at = core::Cut{std::uint64_t{noon_ms} / 1000 - equal_ago};
    CHECK(kept.cycle().empty() != is_stale);
  }
}

TEST_CASE("staleness counts until the last unequal comparison, unless the next one is overdue") {
  for (const auto& [first_ago, is_stale] : {std::pair{40U, false}, {60U, true}}) {
    Kept kept;
    kept.cycle();
    auto& peer = kept.status.members[1];
    peer.differs = true;
    peer.differs_since = {std::uint64_t{noon_ms} / 1000 - first_ago};
    peer.differs_until = {peer.differs_since.second + 25};
    peer.equal_at = core::Cut{peer.differs_since.second - 1};
    CHECK(kept.cycle().empty() != is_stale);
  }
}

TEST_CASE("rules that are removed bind no more") {
  Kept kept;
  auto strict = specification();
  strict.rules[2].correction = Correction::refuse_writes;
  kept.enforcer.set_specifications({strict});
  kept.cycle();
  kept.status.disk_free_bytes = 9;
  kept.cycle();
  CHECK(kept.enforcer.must_refuse_writes());
  kept.enforcer.set_specifications({});
  kept.cycle();
  CHECK_FALSE(kept.enforcer.must_refuse_writes());
  CHECK(kept.enforcer.violations().back().until.has_value());
}

TEST_CASE("a correction is repeated after a minute, but one that lasts is written down once") {
  Kept kept;
  kept.cycle();
  kept.damage = 1;
  std::size_t verified = 0;
  for (int i = 0; i < 12; ++i) verified += kept.cycle().size();
  CHECK(verified == 2);

  Kept full;
  full.cycle();
  full.status.disk_free_bytes = 5;
  std::size_t slowed = 0;
  for (int i = 0; i < 30; ++i) {
    slowed += full.cycle().size();
    CHECK(full.enforcer.must_slow_repair());
  }
  CHECK(slowed == 1);
}

TEST_CASE("a document that the node would not meet is kept out, and the old one stays in force") {
  Kept kept;
  kept.cycle();
  kept.status.members[1].offset_ms = 90;
  kept.status.disk_free_bytes = 40;
  auto strict = specification(2, 50);
  strict.rules[2].bound = 45;
  kept.enforcer.set_specifications({strict});
  CHECK(kept.cycle().empty());
  CHECK(kept.enforcer.standings().at("EDGE").specification.version == 1);
  const auto& refusal = kept.enforcer.refusals().at("EDGE");
  CHECK(refusal.specification.version == 2);
  CHECK(refusal.compliance.findings[1].evidence == "90 ms to edge-b; at most 50 ms");
  CHECK_FALSE(kept.enforcer.must_refuse_writes());

  const auto told = state_of(kept.enforcer, "1.0");
  CHECK(told.followed.at(0).version == 1);
  CHECK(told.refused.at(0).failing == std::vector<std::string>{"clock", "disk"});
  CHECK(decode_member_report(encode(told)).value() == told);

  kept.status.members[1].offset_ms = 3;
  kept.status.disk_free_bytes = 60;
  kept.cycle();
  CHECK(kept.enforcer.standings().at("EDGE").specification.version == 2);
  CHECK(kept.enforcer.refusals().empty());
}

TEST_CASE("a document that loosens is followed, however the node stands") {
  Kept kept;
  auto strict = specification();
  strict.rules[2].correction = Correction::refuse_writes;
  kept.enforcer.set_specifications({strict});
  kept.cycle();
  kept.status.disk_free_bytes = 9;
  kept.status.members[1].offset_ms = 300;
  kept.cycle();
  REQUIRE(kept.enforcer.must_refuse_writes());
  auto newer = strict;
  newer.version = 2;
  const auto follows_newer = [&] {
    const auto trial = judge(newer, {.node = kept.status});
    const bool would_follow = kept.enforcer.would_follow(newer, trial, {.node = kept.status});
    kept.enforcer.set_specifications({newer});
    kept.cycle();
    const bool does_follow = kept.enforcer.standings().at("EDGE").specification == newer;
    CHECK(would_follow == does_follow);
    return does_follow;
  };
  SUBCASE("without the corrections") {
    for (auto& rule : newer.rules) rule.correction = Correction::none;
    CHECK(follows_newer());
    CHECK_FALSE(kept.enforcer.must_refuse_writes());
  }
  SUBCASE("with a milder correction, although it demands more than the node can meet") {
    newer.rules = {{Check::disk, 50, 1, Correction::slow_repair}};
    CHECK(follows_newer());
    CHECK_FALSE(kept.enforcer.must_refuse_writes());
    CHECK(kept.enforcer.must_slow_repair());
    SUBCASE("but not back to the worse one") {
      newer.version = 3;
      newer.rules[0].correction = Correction::refuse_writes;
      CHECK_FALSE(follows_newer());
      CHECK_FALSE(kept.enforcer.must_refuse_writes());
    }
    SUBCASE("what slow repair leads to is not held against the next version") {
      kept.status.members[1].differs = true;
      kept.status.members[1].equal_at = core::Cut{noon_ms / 1000 - 600};
      newer.version = 3;
      newer.rules = {{Check::staleness, 30'000, 1, Correction::refuse_writes}};
      CHECK(follows_newer());
      CHECK_FALSE(kept.enforcer.must_slow_repair());
    }
  }
  SUBCASE("with a threshold that the node meets") {
    newer.threshold = 100;
    CHECK(follows_newer());
    CHECK_FALSE(kept.enforcer.must_refuse_writes());
  }
  SUBCASE("with checks that are never known") {
    newer.rules = {{Check::pairs, 0, 1, Correction::refuse_writes}};
    CHECK(follows_newer());
    CHECK_FALSE(kept.enforcer.must_refuse_writes());
  }
}

TEST_CASE("what is not known is neither passed nor failed, and may leave the score open") {
  Kept kept;
  kept.status.members[1].equal_at.reset();
  kept.status.members[1].offset_ms.reset();
  kept.status.disk_total_bytes = 0;
  CHECK(kept.cycle().empty());
  CHECK(kept.enforcer.standings().empty());  // It cannot say whether it would comply.
  kept.status.disk_total_bytes = 100;
  kept.cycle();
  CHECK(kept.score() == 1000);
  const auto& standing = kept.enforcer.standings().at("EDGE");
  CHECK(standing.compliance.proven == 500);
  CHECK(standing.hour == 500);
  CHECK(state_of(kept.enforcer, "").followed.at(0).result == Result::unknown);
}

TEST_CASE(
    "a dry run writes into the journal only; a document that is removed is followed no more") {
  Kept kept;
  auto dry = specification(2);
  dry.is_dry_run = true;
  kept.enforcer.set_specifications({dry});
  kept.cycle();
  kept.status.disk_free_bytes = 5;
  const auto acts = kept.cycle();
  REQUIRE(acts.size() == 1);
  CHECK(acts[0].is_dry_run);
  CHECK_FALSE(kept.enforcer.must_slow_repair());
  kept.enforcer.set_specifications({});
  CHECK(kept.cycle().empty());
  CHECK(kept.enforcer.standings().empty());
}

TEST_CASE("the state of a member from elsewhere is read with care") {
  CHECK_FALSE(decode_member_report("no line end"));
  CHECK_FALSE(decode_member_report("follows A x complies\n"));
  CHECK(decode_member_report("news of a later version\nprogram 2\n")->program == "2");
  CHECK_FALSE(decode_member_report(core::Bytes(5000, '\n')));
}

}
