#include "policy/precedent.h"

#include <doctest/doctest.h>

namespace starling::policy::precedent_test {
namespace {

using Kind = core::ConflictRule::Kind;

Precedent precedent(const char* prefix, Kind kind, std::uint64_t written) {
  return {.prefix = prefix, .rule = {kind, {}}, .written = {{written}, {1}}};
}

}

TEST_CASE("the latest precedent for a prefix decides, as long as it is in force") {
  Precedents all{{"a", precedent("x", Kind::max, 2)}, {"b", precedent("x", Kind::min, 1)}};
  const auto kind_at = [&](std::uint64_t now_ms) {
    const auto rules = rules_of(all, {}, now_ms);
    const auto* rule = rules.rule_for(core::encode_key("x1"));
    return rule == nullptr ? Kind::latest : rule->kind;
  };
  CHECK(kind_at(5) == Kind::max);
  all["a"].until_ms = 10;
  CHECK(next_end(all, 5) == 10);
  CHECK(kind_at(9) == Kind::max);
  CHECK(kind_at(10) == Kind::min);
  CHECK_FALSE(next_end(all, 10));
  all["b"].revoked_ms = 1;
  CHECK(kind_at(10) == Kind::latest);
}

TEST_CASE("a precedent that is in force already is found, if it is the one that decides") {
  Precedents all{{"a", precedent("x", Kind::max, 2)}, {"b", precedent("x", Kind::min, 1)}};
  CHECK(same_in_force(all, precedent("x", Kind::max, 0), 5) == "a");
  CHECK_FALSE(same_in_force(all, precedent("x", Kind::min, 0), 5));
  CHECK_FALSE(same_in_force(all, precedent("y", Kind::max, 0), 5));
  all["a"].revoked_ms = 1;
  CHECK(same_in_force(all, precedent("x", Kind::min, 0), 5) == "b");
  all["b"].until_ms = 10;
  CHECK_FALSE(same_in_force(all, precedent("x", Kind::min, 0), 5));
}

TEST_CASE("the precedent that ended first makes room; none does while all are in force") {
  Precedents all{{"a", precedent("x", Kind::max, 2)}, {"b", precedent("y", Kind::min, 1)}};
  CHECK_FALSE(first_ended(all, 100));
  all["a"].until_ms = 50;
  CHECK(first_ended(all, 100) == "a");
  all["b"].revoked_ms = 49;
  CHECK(first_ended(all, 100) == "b");
}

TEST_CASE("advice needs many decisions, and is silent where there is a rule") {
  std::vector<Verdict> decisions(decisions_least - 1, {0, "cart:1", {"union", "max"}});
  CHECK(advise(decisions, {}, 0).empty());
  decisions.push_back({0, "cart:2", {"max"}});
  decisions.push_back({0, "cart:3", {}});
  decisions.push_back({1, "cart:3", {"min"}});
  const auto advice = advise(decisions, {}, 0);
  REQUIRE(advice.size() == 1);
  CHECK(advice[0].prefix == "cart:");
  CHECK(advice[0].rule == "max");
  CHECK(advice[0].hits == decisions_least);
  CHECK(advice[0].decisions == decisions_least + 1);
  CHECK(advise(decisions, {{"a", precedent("cart:", Kind::min, 1)}}, 0).empty());
}

}
