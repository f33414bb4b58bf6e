#include "reconcile/common/pairing.h"

#include <doctest/doctest.h>

#include "merkle/hash.h"

namespace starling::reconcile::pairing_test {
namespace {

OurRecord ours(std::uint32_t hash, std::uint64_t hlc, std::uint64_t origin = 1) {
  return {.key = "ukey", .head = {.stamp = {{hlc}, {origin}}}, .hash = hash};
}
Item theirs(std::uint32_t hash, std::uint64_t hlc, std::uint64_t origin = 1) {
  return {hash, {hlc}, merkle::rest_hash(ours(hash, hlc, origin).head)};
}

using Keys = std::vector<std::uint32_t>;

TEST_CASE("records that may not be taken are not asked for, but counted") {
  Pairing pairing{{theirs(1, 10), theirs(2, 11), theirs(3, 10), theirs(4, 9)}};
  CHECK(pairing.compare({ours(3, 10), ours(4, 10)}).size() == 1);
  const stability::RepairTerms behind{.horizon = {10}};
  CHECK(pairing.theirs_differing(behind) == std::vector<std::uint32_t>{2});
  CHECK(pairing.theirs_kept_back(behind) == 1);
  const stability::RepairTerms current{.horizon = {10}, .is_peer_current = true};
  CHECK(pairing.theirs_differing(current) == std::vector<std::uint32_t>{1, 2});
  CHECK(pairing.theirs_kept_back(current) == 0);
}

TEST_CASE("a stored record that left the tree differs only from an older version") {
  Pairing pairing{{theirs(1, 10), theirs(2, 12), theirs(3, 11, 2)}};
  std::vector<OurRecord> records{ours(1, 11), ours(2, 11), ours(3, 11), ours(4, 11)};
  for (auto& record : records) record.is_left_out = true;
  const auto differing = pairing.compare(std::move(records));
  REQUIRE(differing.size() == 2);
  CHECK(differing[0].ours.hash == 1);
  CHECK(differing[0].ahead == Ahead::ours);
  CHECK(differing[1].ours.hash == 3);
  CHECK(differing[1].ahead == Ahead::both);
  CHECK(pairing.theirs_differing({}) == std::vector<std::uint32_t>{2, 3});
}

TEST_CASE("the side with the newer or the only version of a key is ahead") {
  Pairing pairing{{theirs(1, 10), theirs(2, 10), theirs(3, 10), theirs(4, 10), theirs(6, 10)}};
  const auto differing =
      pairing.compare({ours(1, 10), ours(2, 11), ours(3, 9), ours(4, 10, 2), ours(5, 10)});
  REQUIRE(differing.size() == 4);
  CHECK(differing[0].ahead == Ahead::ours);
  CHECK(differing[1].ahead == Ahead::theirs);
  CHECK(differing[2].ahead == Ahead::both);
  CHECK(differing[3].ahead == Ahead::only_ours);
  CHECK(pairing.theirs_differing({}) == Keys{3, 4, 6});
  CHECK(pairing.only_theirs() == 1);
}

TEST_CASE("comparing in chunks gives the same result as comparing at once") {
  Pairing pairing{{theirs(9, 1), theirs(1, 1), theirs(5, 1)}};
  CHECK(pairing.compare({ours(9, 1)}).empty());
  CHECK(pairing.compare({}).empty());
  CHECK(pairing.compare({ours(5, 1)}).empty());
  CHECK(pairing.theirs_differing({}) == Keys{1});
}

TEST_CASE("records whose hashes collide are never considered equal") {
  SUBCASE("two of theirs") {
    Pairing pairing{{theirs(1, 10), theirs(1, 20)}};
    CHECK(pairing.compare({ours(1, 10)}).at(0).ahead == Ahead::ambiguous);
    CHECK(pairing.theirs_differing({}) == Keys{1, 1});
  }
  SUBCASE("two of ours") {
    Pairing pairing{{theirs(1, 10)}};
    const auto differing = pairing.compare({ours(1, 10), ours(1, 20)});
    REQUIRE(differing.size() == 1);
    CHECK(differing[0].ahead == Ahead::ambiguous);
    CHECK(pairing.theirs_differing({}) == Keys{1});
  }
}

TEST_CASE("after an empty list all records exist only on our side") {
  Pairing pairing{{}};
  CHECK(pairing.compare({ours(1, 1), ours(2, 2)}).size() == 2);
  CHECK(pairing.theirs_differing({}).empty());
}

}
}
