#include "membership/tokens.h"

#include <doctest/doctest.h>

#include <vector>

#include "support/rosters.h"

namespace starling::membership::tokens_test {
namespace {

using starling::testing::make_roster;
using Ids = std::vector<std::uint64_t>;

TokenEntry token(std::uint64_t id) { return {id, core::Bytes(32, 'k'), core::Bytes(32, 'a')}; }

Roster adding(Roster roster, std::uint64_t id) {
  auto tokens = roster.tokens();
  REQUIRE(tokens.add(token(id)));
  roster.set_tokens(tokens);
  return roster;
}

Roster revoking(Roster roster, std::uint64_t id) {
  auto tokens = roster.tokens();
  REQUIRE(tokens.revoke(id));
  roster.set_tokens(tokens);
  return roster;
}

Roster removing(Roster roster, core::NodeId id,
                stability::RemovalReason reason = stability::RemovalReason::expelled) {
  auto history = roster.membership_history();
  history.forget(id, {5}, reason);
  REQUIRE(roster.follow(history));
  return roster;
}

Roster marking(Roster roster, std::uint64_t mark, core::NodeId by = {1}) {
  roster.add_expulsion({{3}, by, mark});
  return roster;
}

// Three members, and the token 10.
Roster cluster() { return adding(make_roster({{{1}}, {{2}}, {{3}}}), 10); }

Ids valid_after_merge(const Roster& a, const Roster& b) {
  CHECK(a.with(b).tokens() == b.with(a).tokens());
  return a.with(b).tokens().valid();
}

TEST_CASE("tokens unite, and a revocation wins") {
  CHECK(valid_after_merge(adding(cluster(), 11), adding(cluster(), 12)) == Ids{10, 11, 12});
  CHECK(valid_after_merge(adding(cluster(), 11), revoking(cluster(), 10)) == Ids{11});
}

TEST_CASE("a change of a token is noticed, sent in its part, and stored") {
  const auto ours = cluster();
  for (const auto& theirs : {adding(ours, 11), revoking(ours, 10), marking(ours, 77)}) {
    CHECK(theirs.hash() == ours.hash());
    CHECK(theirs.hash_of_keys() != ours.hash_of_keys());
    const auto parts = parts_that_differ(ours.parts(), theirs.parts());
    CHECK(ours.rebuild(theirs.contents(parts), parts, theirs.parts()).value() == theirs);
    CHECK(Roster::decode(theirs.encode()).value() == theirs);
  }
  CHECK_FALSE(TokenTable::from(std::vector{token(1), token(1)}));
  CHECK_FALSE(TokenTable::from(std::vector{token(0)}));
  CHECK_FALSE(TokenTable::from(std::vector{TokenEntry{1, "short", "short"}}));
}

TEST_CASE("only an expulsion revokes all tokens, also that of a forgotten host") {
  const auto forgotten = removing(cluster(), {3}, stability::RemovalReason::forgotten);
  CHECK(forgotten.tokens().valid() == Ids{10});
  CHECK(removing(adding(forgotten, 11), {3}).tokens().valid().empty());
}

TEST_CASE("a token survives an expulsion only if it was added with knowledge of it") {
  const auto aware = adding(removing(cluster(), {3}), 11);
  CHECK(valid_after_merge(aware, adding(cluster(), 12)) == Ids{11});
  CHECK(valid_after_merge(aware, adding(cluster(), 11)) == Ids{11});
  CHECK(valid_after_merge(aware, adding(removing(cluster(), {2}), 12)).empty());
}

TEST_CASE("to repeat an expulsion is not to have heard of it") {
  const auto first = marking(removing(cluster(), {3}), 77);
  const auto second = marking(removing(cluster(), {3}), 88);
  CHECK(valid_after_merge(first, adding(first, 11)) == Ids{11});
  CHECK(valid_after_merge(first, adding(second, 12)).empty());
  CHECK(valid_after_merge(adding(first.with(second), 11), adding(second, 12)) == Ids{11});
  CHECK(valid_after_merge(adding(first, 11), adding(second, 11)) == Ids{11});
}

TEST_CASE("an answer key that was withheld spreads later") {
  auto withheld = cluster();
  withheld.set_tokens(*TokenTable::from(std::vector{TokenEntry{10, token(10).key}}));
  CHECK(Roster::decode(withheld.encode()).value() == withheld);
  CHECK(withheld.hash_of_keys() != cluster().hash_of_keys());
  CHECK(withheld.with(cluster()) == cluster());
  CHECK(cluster().with(withheld) == cluster());
}

TEST_CASE("a returning node brings its revocations, and none of its valid tokens") {
  const auto returning = adding(revoking(cluster(), 10), 11);
  CHECK(valid_after_merge(adding(cluster(), 12), Roster::of_forgotten(returning)) == Ids{12});
}

TEST_CASE("a full table still merges, and a token that it drops never returns") {
  TokenTable full;
  for (std::uint64_t id = 1; id <= limits::tokens_max; ++id) REQUIRE(full.add(token(id + 1)));
  const auto stale = full;
  constexpr auto largest = limits::tokens_max + 1;
  REQUIRE(full.revoke(largest));
  full.merge(*TokenTable::from(std::vector{token(1)}));
  full.merge(stale);
  CHECK(full.entries().size() == limits::tokens_max);
  CHECK(full.find(largest) == nullptr);
  CHECK_FALSE(full.add(token(largest)));
}

}
}
