#include "membership/member_table.h"

#include <doctest/doctest.h>

#include "core/limits.h"
#include "unit/membership/group.h"

namespace starling::membership::member_table_test {
namespace {

using namespace testing;

TEST_CASE("within one incarnation only a worse state overrules the known one") {
  using enum MemberState;
  const std::vector order{alive, suspect, dead, left};
  for (const auto said : order) {
    for (const auto believed : order) {
      MemberTable table;
      REQUIRE(table.put(claim_of(1, believed), noon));
      CHECK(overrules(claim_of(1, said), *table.find(id_of(1))) == (said > believed));
      CHECK(overrules(claim_of(1, said, 2), *table.find(id_of(1))));
      CHECK_FALSE(overrules(claim_of(1, said, 0), *table.find(id_of(1))));
    }
  }
}

TEST_CASE("incarnations are compared modulo 2^64") {
  const auto largest = ~std::uint64_t{0};
  CHECK(is_newer(1, 0));
  CHECK_FALSE(is_newer(0, 1));
  CHECK_FALSE(is_newer(5, 5));
  CHECK(is_newer(0, largest));
  CHECK_FALSE(is_newer(largest, 0));
}

TEST_CASE("the time of a state changes with the state, not with the incarnation") {
  MemberTable table;
  REQUIRE(table.put(claim_of(1), noon));
  REQUIRE(table.put(claim_of(1, MemberState::alive, 2), noon + 5s));
  CHECK(table.find(id_of(1))->since == noon);
  REQUIRE(table.put(claim_of(1, MemberState::suspect, 2), noon + 6s));
  CHECK(table.find(id_of(1))->since == noon + 6s);
}

TEST_CASE("dead and left members do not count as alive") {
  MemberTable table;
  REQUIRE(table.put(claim_of(1), noon));
  REQUIRE(table.put(claim_of(2, MemberState::dead), noon));
  REQUIRE(table.put(claim_of(3, MemberState::left), noon));
  CHECK(table.alive() == std::vector{id_of(1)});
  CHECK(table.alive_count() == 1);
}

TEST_CASE("a full table drops the member that has been gone longest, never a living one") {
  MemberTable table;
  for (std::size_t i = 0; i < core::limits::roster_members_max; ++i) {
    const bool is_gone = i == 7 || i == 9;
    REQUIRE(table.put(claim_of(i, is_gone ? MemberState::dead : MemberState::alive),
                      noon + (i == 9 ? 0s : 1s)));
  }
  CHECK(table.put(claim_of(core::limits::roster_members_max), noon));
  CHECK(table.find(id_of(9)) == nullptr);
  CHECK(table.put(claim_of(core::limits::roster_members_max + 1), noon));
  CHECK(table.find(id_of(7)) == nullptr);
  CHECK_FALSE(table.put(claim_of(core::limits::roster_members_max + 2), noon));
  CHECK(table.rows().size() == core::limits::roster_members_max);
}

TEST_CASE("round trips are smoothed") {
  MemberTable table;
  REQUIRE(table.put(claim_of(1), noon));
  CHECK_FALSE(table.find(id_of(1))->rtt.has_value());
  table.measured(id_of(1), 80ms);
  table.measured(id_of(1), 160ms);
  CHECK(table.find(id_of(1))->rtt == core::Duration{90ms});
  table.measured(id_of(2), 1ms);  // An unknown member is ignored.
}

}
}
