#include "reconcile/initiator/descent.h"

#include <doctest/doctest.h>

#include "unit/reconcile/fixture.h"

namespace starling::reconcile::descent_test {
namespace {

using testing::Filled;
using testing::numbered_key;
using testing::numbered_records;

// One key of 70,000 is newer on the other side; the first question has been asked.
struct Asked {
  Asked() {
    auto records = numbered_records(70'000);
    records[numbered_key(31'234)].head.stamp.hlc.value += 1;
    theirs.emplace(records);
    REQUIRE(descent.on_opening_division({*opening_division(theirs->index(), theirs->basis())},
                                        ours.basis()));
    question = *descent.take_question(ours.basis(), 1, true);
    leaf = differing(theirs->index(), question.divisions.at(0), 0, theirs->basis(), Width::whole)
               .at(0)
               .range;
  }

  DescendReply reply() const {
    return {.request = 1, .lists = {{.range = leaf, .items = std::vector<Item>(3)}}};
  }

  Filled ours{70'000};
  std::optional<Filled> theirs;
  Descent descent{ours.index()};
  Descend question;
  core::Range leaf;
};

TEST_CASE("a descent asks about ranges that differ, and ends with a list") {
  Asked one;
  CHECK(one.question.divisions.size() == 1);
  CHECK(one.question.to_list.empty());
  CHECK_FALSE(one.descent.take_question(one.ours.basis(), 2, true).has_value());

  const auto leaves = one.descent.on_reply(one.reply());
  REQUIRE(leaves.has_value());
  REQUIRE(leaves->size() == 1);
  CHECK(leaves->at(0).theirs.range.contains(numbered_key(31'234)));
  CHECK(leaves->at(0).cut == one.ours.basis().cut);
  CHECK(one.descent.is_done());
  CHECK(one.descent.rounds() == 2);
}

TEST_CASE("an outline of a whole range is refused, because the walk would not end") {
  Filled ours{0};
  Descent descent{ours.index()};
  REQUIRE(descent.on_opening_division({}, ours.basis()));
  REQUIRE(descent.take_question(ours.basis(), 1, true));
  CHECK_FALSE(descent.on_reply({.request = 1, .lists = {{core::all_keys()}}, .outlines = 1}));
  const auto leaves = descent.on_reply({.request = 1, .lists = {{{"u", "um"}}}, .outlines = 1});
  REQUIRE(leaves);
  CHECK(leaves->at(0).is_outline);
  CHECK(descent.has_pieces());
}

TEST_CASE("a restricted descent lists from the first needed key of a piece to the last") {
  Filled ours{0};
  Descent descent{ours.index()};
  descent.list_again({"ua", "uc"}, 1);
  descent.list_again({"uc", "uk"}, 1);
  descent.list_again({"uk", "uz"}, 1);
  descent.restrict_to({{"u", "ua"}, {"ud", "ue"}, {"ug", "um"}});
  CHECK(descent.take_question(ours.basis(), 1, true).value().to_list ==
        std::vector<core::Range>{{"ud", "uk"}, {"uk", "um"}});
}

TEST_CASE("a descent with short lists divides nothing while a question's worth of them waits") {
  Asked one;
  one.descent.put_back(1);
  one.descent.list_again({"ua", "ub"}, 1);
  one.descent.list_again({"ub", "uc"}, 1);
  const auto first = one.descent.take_question(one.ours.basis(), 2, true, SIZE_MAX, 2).value();
  CHECK(first.to_list.size() == 2);
  REQUIRE(first.divisions.empty());
  const auto second = one.descent.take_question(one.ours.basis(), 3, true, SIZE_MAX, 2).value();
  CHECK(second.divisions.size() == 1);
}

TEST_CASE("an empty answer means that the ranges are equal") {
  Asked one;
  CHECK(one.descent.on_reply({.request = 1}).has_value());
  CHECK(one.descent.is_done());
}

TEST_CASE("malformed and unrequested answers are refused and change nothing") {
  Asked one;
  auto reply = one.reply();
  SUBCASE("an unknown question") { reply.request = 2; }
  SUBCASE("another range") { reply.lists[0].range = {"u", one.question.divisions[0].range.begin}; }
  SUBCASE("more than was asked for") { reply.lists[0].range = core::all_keys(); }
  SUBCASE("beyond the end of what was asked for") { reply.lists[0].range.end = "v"; }
  SUBCASE("an empty range") { reply.lists[0].range.end = reply.lists[0].range.begin; }
  SUBCASE("the same twice") { reply.lists.push_back(reply.lists[0]); }
  SUBCASE("a division no deeper than the question") {
    reply.lists.clear();
    reply.divisions = {one.question.divisions[0]};
  }
  SUBCASE("a division with too few boundaries") {
    reply.divisions = {{.range = reply.lists[0].range, .boundaries = {1}, .fingerprints = {1}}};
    reply.lists.clear();
  }
  CHECK_FALSE(one.descent.on_reply(reply).has_value());
  CHECK(one.descent.in_flight() == 1);
  CHECK(one.descent.on_reply(one.reply()).has_value());
}

TEST_CASE("a piece that the peer named but did not cut is listed if it cannot be cut further") {
  Asked one;
  const DescendReply named{.request = 1, .divisions = {{.range = one.leaf, .fingerprints = {0}}}};
  REQUIRE(one.descent.on_reply(named).has_value());
  const auto next = one.descent.take_question(one.ours.basis(), 2, true);
  REQUIRE(next.has_value());
  CHECK(next->to_list == std::vector<core::Range>{one.leaf});
}

TEST_CASE("after a list that ends early, the rest is asked for") {
  Filled ours{0};
  Descent descent{ours.index()};
  REQUIRE(descent.on_opening_division({}, ours.basis()).has_value());
  CHECK_FALSE(descent.take_question(ours.basis(), 1, false).has_value());
  REQUIRE(descent.take_question(ours.basis(), 1, true)->to_list.at(0) == core::all_keys());

  CHECK_FALSE(
      descent.on_reply({.request = 1, .lists = {{.range = {"uk", core::Bytes{core::keys_end}}}}})
          .has_value());
  CHECK_FALSE(descent.on_reply({.request = 1}).has_value());
  REQUIRE(
      descent.on_reply({.request = 1, .lists = {{.range = {"u", "uk"}}, {.range = {"uk", "um"}}}})
          .has_value());
  const auto rest = descent.take_question(ours.basis(), 2, true);
  CHECK(rest->to_list == std::vector<core::Range>{{"um", core::Bytes{core::keys_end}}});
  REQUIRE(
      descent.on_reply({.request = 2, .lists = {{.range = {"um", core::Bytes{core::keys_end}}}}})
          .has_value());
  CHECK(descent.is_done());
  CHECK(descent.rounds() == 3);
}

TEST_CASE("a question whose cut was dropped is asked again, at the cost of one round trip") {
  Asked one;
  one.descent.put_back(1);
  CHECK(one.descent.in_flight() == 0);
  const auto again = one.descent.take_question(one.ours.basis(99), 2, true);
  REQUIRE(again.has_value());
  CHECK(again->divisions[0].range == one.question.divisions[0].range);
  CHECK(again->divisions[0].fingerprints != one.question.divisions[0].fingerprints);
  auto reply = one.reply();
  reply.request = 2;
  REQUIRE(one.descent.on_reply(reply).has_value());
  CHECK(one.descent.rounds() == 3);
}

TEST_CASE("an opening division that does not cover the whole key space is refused") {
  const Filled ours{100};
  Descent descent{ours.index()};
  CHECK_FALSE(
      descent.on_opening_division({{.range = {"u", "uz"}, .fingerprints = {1}}}, ours.basis())
          .has_value());
  CHECK(descent.is_done());
}

}
}
