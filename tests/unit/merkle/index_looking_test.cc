#include <doctest/doctest.h>

#include <vector>

#include "core/key.h"
#include "loaded_index.h"

namespace starling::merkle::index_looking_test {
namespace {

using testing::count_of;
using testing::digests;
using testing::head_at;
using testing::Loaded;
using testing::low;
using testing::newest;
using testing::plain;

TEST_CASE("a range is divided at boundaries, and the first piece begins where the range does") {
  const Loaded index;
  const auto pieces = index.cut_range(core::all_keys(), 0, newest, 100).value();
  REQUIRE(pieces.size() == 5);
  CHECK(pieces[0].range == core::Range{"u", low[0]});
  CHECK(pieces[0].boundary == 0);
  CHECK(pieces[1].range == core::Range{low[0], low[1]});
  CHECK(pieces[1].boundary == static_cast<std::uint32_t>(digests.key_hash(low[0])));
  CHECK(pieces[4].range.end == core::keys_end);
  CHECK(count_of(pieces) == 7);
  CHECK(index.cut_range(core::all_keys(), 1, newest, 100)->size() == 1);
}

TEST_CASE("the position of a key is the number of records in the leaves before it") {
  const Loaded index;
  const auto pieces = index.cut_range(core::all_keys(), 0, newest, 100).value();
  std::uint64_t before = 0;
  for (const auto& piece : pieces) {
    CHECK(index.records_before(piece.range.begin) == before);
    before += piece.summary.count;
  }
  CHECK(before == 7);
  CHECK(index.records_before("u") == 0);
}

TEST_CASE("there is no answer if it would have more pieces than allowed") {
  const Loaded index;
  CHECK(index.cut_range(core::all_keys(), 0, newest, 5).has_value());
  CHECK_FALSE(index.cut_range(core::all_keys(), 0, newest, 4).has_value());
  CHECK_FALSE(index.cut_range(core::all_keys(), 0, newest, 0).has_value());
}

TEST_CASE("a range that ends inside a leaf cannot be summed") {
  const Loaded index;
  auto inside = low[1] + "x";
  CHECK(index.cut_range({low[0], low[2]}, 0, newest, 100)->size() == 2);
  CHECK_FALSE(index.cut_range({inside, low[2]}, 0, newest, 100).has_value());
  CHECK_FALSE(index.cut_range({low[0], inside}, 0, newest, 100).has_value());
  CHECK_FALSE(index.cut_range({low[2], low[0]}, 0, newest, 100).has_value());
  CHECK(index.cut_range({"", "\xFF"}, 0, newest, 100)->size() == 5);
}

TEST_CASE("a range is divided at requested boundaries, and unknown ones are ignored") {
  const Loaded index;
  const auto hash_of = [](const core::Bytes& key) {
    return static_cast<std::uint32_t>(digests.key_hash(key));
  };
  const std::vector wanted{hash_of(low[0]), hash_of(plain[1]), hash_of(low[2])};
  const auto pieces = index.cut_range_at(core::all_keys(), wanted, newest).value();
  REQUIRE(pieces.size() == 3);
  CHECK(pieces[1].range == core::Range{low[0], low[2]});
  CHECK(count_of(pieces) == 7);
  // If the boundaries are out of key order, only the first one matches.
  const std::vector turned{hash_of(low[2]), hash_of(low[0])};
  CHECK(index.cut_range_at(core::all_keys(), turned, newest)->size() == 2);
  CHECK(index.cut_range_at(core::all_keys(), {}, newest)->size() == 1);
}

TEST_CASE("a listing of the newest records is converted to the set as of a cut") {
  Loaded index;
  const auto fresh = core::encode_key("zz");
  index.on_change(plain[0], head_at(1'000), head_at(99'000));
  index.on_change(fresh, std::nullopt, head_at(99'000));
  index.on_change(plain[1], head_at(1'000), head_at(97'500));
  const std::vector<KeyHead> listed{
      {plain[0], head_at(99'000)}, {plain[1], head_at(97'500)}, {fresh, head_at(99'000)}};
  CHECK(index.as_of(core::all_keys(), listed, newest) ==
        std::vector<KeyHead>{{plain[0], head_at(1'000)}, {plain[1], head_at(97'500)}});
}

TEST_CASE("a listing from before a later write still gives the set as of the cut") {
  Loaded index;
  const std::vector<KeyHead> listed{{plain[0], head_at(1'000)}};
  index.on_change(plain[0], head_at(1'000), head_at(97'500));
  index.on_change(plain[0], head_at(97'500), head_at(99'000));
  const core::Range range{plain[0], plain[0] + '\0'};
  CHECK(index.as_of(range, listed, newest) == std::vector<KeyHead>{{plain[0], head_at(97'500)}});
}

}
}
