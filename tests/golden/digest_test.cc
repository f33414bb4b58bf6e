// Frozen values of digest version 3. If one changes, the digest version must change too: nodes with
// different values would find that every record differs.

#include <doctest/doctest.h>

#include <array>
#include <string>
#include <utility>
#include <vector>

#include "core/key.h"
#include "core/limits.h"
#include "merkle/boundary.h"
#include "merkle/hash.h"

namespace starling::merkle::digest_test {
namespace {

const DigestKey key{"golden secret"};
const core::Stamp stamp{{0x0102030405060708}, {0x1112131415161718}};

}

TEST_CASE("item digests, version 3") {
  REQUIRE(digest_version == 3);
  const auto name = core::encode_key("pkg/0ad");
  CHECK(key.item(name, {stamp, value_hash("value"), false}) ==
        Digest{0x8AF6B8DBB617AB67, 0x4B2B5DD7A6BF8703});
  CHECK(key.item(name, {stamp, 0, true}) == Digest{0x61F64EDF0C552D99, 0xE178FD585BE406D2});
  CHECK(key.item(name, {stamp, value_hash("value"), false, core::ChangeKind::write,
                        0x313233343536}) == Digest{0x64548E898C567906, 0xA8D9D3758A5F65AB});
  CHECK(key.item(core::encode_key(""), {}) == Digest{0x62B61F05B6F6F038, 0xAADAA37C8B7B256C});
  const core::RecordHead amended{stamp, value_hash("value"),
                                 false, core::ChangeKind::ttl_change,
                                 7,     {{0x0102030405060709}, {9}}};
  CHECK(key.item(name, amended) == Digest{0xBA5514BE76E78CAC, 0x4D1AF96FF2939DAA});
  CHECK(rest_hash(amended) == 0xC09FC325);
  // Long enough to leave xxHash's special cases for short inputs.
  CHECK(key.item(core::encode_key(core::Bytes(1000, 'k')), {stamp, 1, false}) ==
        Digest{0xEDF76EC5AD8A3EE9, 0xF53C03F29C00799A});
}

TEST_CASE("value, key, rest and cluster hashes, version 3") {
  CHECK(value_hash("value") == 0x87D57E269B9DF0F0);
  CHECK(key.key_hash(core::encode_key("pkg/0ad")) == 0x847B766C842CE40D);
  CHECK(key.key_hash(core::encode_key(core::Bytes(1000, 'k'))) == 0xAC6094964855D943);
  CHECK(rest_hash({stamp, value_hash("value"), false, core::ChangeKind::write, 7}) == 0x8A2E6D9D);
  CHECK(key.cluster_id().value == 0xD9E06924395C90B9);
}

TEST_CASE("fingerprints, version 3") {
  CHECK(fingerprint({3, {0x0102030405060708, 0x1112131415161718}}, 42) == 0x46B7D5353631E3CF);
}

TEST_CASE("the thresholds of boundaries, version 3") {
  REQUIRE(core::limits::tree_levels == 6);
  constexpr std::array<std::uint64_t, 6> thresholds{0x0555555555555555, 0x002AAAAAAAAAAAAA,
                                                    0x0001555555555555, 0x00000AAAAAAAAAAA,
                                                    0x0000005555555555, 0x00000002AAAAAAAA};
  for (int level = 0; level < core::limits::tree_levels; ++level) {
    const auto threshold = thresholds.at(static_cast<std::size_t>(level));
    CHECK(boundary_level(threshold) == level - 1);
    CHECK(boundary_level(threshold - 1) == level);
  }
}

TEST_CASE("the boundaries among numbered keys, version 3") {
  std::vector<std::pair<int, int>> found;
  for (int number = 0; number < 300; ++number) {
    const auto hash = key.key_hash(core::encode_key("pkg/" + std::to_string(number)));
    if (const auto level = boundary_level(hash); level != no_boundary) {
      found.emplace_back(number, level);
    }
  }
  CHECK(found == std::vector<std::pair<int, int>>{{28, 0}, {30, 0}, {221, 0}});
}

}
