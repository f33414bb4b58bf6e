#include "reconcile/initiator/leaves.h"

#include <doctest/doctest.h>

#include "unit/reconcile/fixture.h"

namespace starling::reconcile::leaves_test {
namespace {

using testing::Filled;
using testing::numbered_key;
using testing::only;

constexpr auto whole = [] { return core::all_keys(); };

// Reads and compares the first chunk.
std::optional<Leaves::ComparedChunk> first_step(Leaves& leaves, const Filled& ours,
                                                std::size_t records_max = 10'000) {
  Effects effects;
  leaves.ask(effects, testing::no_next_step);
  for (const auto& list : only<List>(effects)) {
    auto listing = ours.side.list(list.range, {.records_max = records_max, .bytes_max = 1 << 20});
    testing::answer(list, listing);
  }
  return leaves.take_step();
}

void drop_all_cuts(Filled& ours) {
  REQUIRE(ours.side.index.prepare_passing(core::Hlc::from_ms(testing::loaded_until_ms + 60'000)));
}

TEST_CASE("a leaf yields the records that the peer lacks and those that we want from it") {
  const Filled ours{3};
  Leaves leaves{ours.index(), 0};
  auto newer = ours.item(numbered_key(1));
  newer.hlc.value += 1;
  const Item unknown{12345, {1}, 0};
  leaves.add({{whole(), {ours.item(numbered_key(0)), newer, unknown}}, ours.basis().cut, 2});
  const auto step = first_step(leaves, ours);
  REQUIRE(step.has_value());
  CHECK(step->has_difference);
  CHECK(step->only_theirs == 1);
  REQUIRE(step->differing.size() == 2);
  CHECK(step->differing[0].ahead == Ahead::theirs);
  CHECK(step->differing[1].ours.key == numbered_key(2));
  CHECK(step->differing[1].ours.value_bytes == 5);
  REQUIRE(step->wish.has_value());
  CHECK(step->wish->wanted.keys == std::vector<std::uint32_t>{newer.key, 12345});
  CHECK(step->wish->round == 2);
  CHECK(leaves.is_empty());
}

TEST_CASE("a long leaf is compared chunk by chunk, and asks for records only at its end") {
  const Filled ours{3};
  Leaves leaves{ours.index(), 0};
  leaves.add({{whole(), {}}, ours.basis().cut, 2});
  const auto first = first_step(leaves, ours, 2);
  CHECK(first->differing.size() == 2);
  CHECK_FALSE(first->wish.has_value());
  const auto last = first_step(leaves, ours, 2);
  CHECK(last->differing.size() == 1);
  CHECK(last->wish.has_value());
}

TEST_CASE("a leaf whose cut was dropped is compared at the newest cut") {
  Filled ours{3};
  Leaves leaves{ours.index(), 0};
  leaves.add({{whole(), {ours.item(numbered_key(0))}}, ours.basis().cut, 2});
  ours.side.put(numbered_key(9), testing::value_record(
                                     core::Hlc::from_ms(testing::loaded_until_ms).value, 1, "new"));
  ours.age();
  const auto step = first_step(leaves, ours);
  CHECK_FALSE(step->is_lost);
  REQUIRE(step->differing.size() == 3);
  CHECK(step->differing[2].ours.key == numbered_key(9));
  CHECK(leaves.is_empty());
}

TEST_CASE("while no cut is kept, a leaf must be listed again as a whole") {
  Filled ours{3};
  Leaves leaves{ours.index(), 0};
  leaves.add({{whole(), {}}, ours.basis().cut, 2});
  drop_all_cuts(ours);
  const auto step = first_step(leaves, ours, 2);
  CHECK(step->is_lost);
  CHECK(step->range == whole());
  CHECK(leaves.is_empty());
}

TEST_CASE("if all cuts are dropped in the middle of a leaf, only the rest is listed again") {
  Filled ours{3};
  Leaves leaves{ours.index(), 0};
  leaves.add({{whole(), {{12345, {1}, 0}}}, ours.basis().cut, 2});
  CHECK(first_step(leaves, ours, 2)->differing.size() == 2);
  drop_all_cuts(ours);
  const auto step = first_step(leaves, ours, 2);
  CHECK(step->is_lost);
  CHECK(step->range.begin > numbered_key(1));
  CHECK(step->range.begin <= numbered_key(2));
  CHECK(step->range.end == whole().end);
  REQUIRE(step->wish.has_value());
  CHECK(step->wish->wanted.range.end == step->range.begin);
  CHECK(step->wish->wanted.keys == std::vector<std::uint32_t>{12345});
  CHECK(leaves.is_empty());
}

TEST_CASE("records newer than the cut are ignored") {
  Filled ours{3};
  ours.side.put(numbered_key(9), testing::value_record(
                                     core::Hlc::from_ms(testing::loaded_until_ms).value, 1, "new"));
  Leaves leaves{ours.index(), 0};
  leaves.add({{whole(), {}}, ours.basis().cut, 2});
  CHECK(first_step(leaves, ours)->differing.size() == 3);
}

}
}
