#include "store/set_aside.h"

#include <doctest/doctest.h>

#include "core/by_space.h"
#include "core/limits.h"
#include "core/range.h"
#include "support/memory_store.h"
#include "support/records.h"
#include "support/writes.h"

namespace starling::store::set_aside_test {
namespace {

using core::Hlc;
using testing::make_amended;
using testing::make_change;
using testing::make_tombstone;
using testing::make_value;

constexpr std::size_t plenty = 1'000'000'000;
constexpr ports::ListOptions all_values{ports::Want::values, plenty, plenty};
constexpr std::uint64_t right = 1'000;
constexpr std::uint64_t ahead = 9'000;

std::vector<core::Bytes> keys_of(const auto& listing) {
  std::vector<core::Bytes> keys;
  for (const auto& listed : listing.records) keys.push_back(core::decode_key(listed.key).value());
  return keys;
}

TEST_CASE("what was stamped above the bound goes to the rescue list, all else stays") {
  Disk disk{core::Prng{1}};
  MemoryStore store{disk};
  ports::Batch batch;
  batch.records = testing::change_list(
      {make_change("amended ahead", make_amended(make_value(right, "x"), ahead, 0)),
       make_change("at the bound", make_value(right, "x")),
       make_change("deleted ahead", make_tombstone(ahead)),
       make_change("written ahead", make_value(ahead, "x", ahead + 5))});
  batch.records.add_write(core::encode_key("elsewhere", 3), std::nullopt, make_value(ahead, "y"));
  batch.records.add_write(core::encode_key("stays", 3), std::nullopt, make_value(right, "y"));
  core::BySpace live{};
  live[3] = 2;
  batch.meta.emplace_back(ports::Meta::live_records, core::encode_by_space(live));
  batch.leaves = {{core::Bytes{core::keys_begin}, "a leaf"}};
  REQUIRE(store.write(batch).has_value());

  CHECK(set_aside_above(store, Hlc::from_ms(right)).value() == 4);
  const auto left = store.snapshot()->list(core::all_keys(), all_values).value();
  CHECK(keys_of(left) == std::vector<core::Bytes>{"at the bound", "stays"});
  const auto rescued =
      store.snapshot()->list_kept(ports::KeptList::rescue, core::all_keys(), all_values).value();
  CHECK(keys_of(rescued) ==
        std::vector<core::Bytes>{"amended ahead", "deleted ahead", "written ahead", "elsewhere"});
  CHECK(rescued.records[2].record == make_value(ahead, "x", ahead + 5));
  live[3] = 1;
  CHECK(store.read_meta(ports::Meta::live_records).value() == core::encode_by_space(live));
  CHECK(store.read_leaves().value().empty());
  const auto purgeable = store.count_purgeable({}, 1).value();
  CHECK(purgeable.tombstones == 0);
  CHECK(purgeable.expiring == core::BySpace{});
  CHECK(set_aside_above(store, Hlc::from_ms(right)).value() == 0);
}

TEST_CASE("a stub is readable, and leaves the store if it would be live at the earlier time") {
  Disk disk{core::Prng{1}};
  MemoryStore store{disk};
  ports::Batch batch;
  for (const auto& [key, expiry_ms] : {std::pair{"expired", right}, std::pair{"live", ahead}})
    batch.records.add_write(core::encode_key(key), std::nullopt,
                            core::Record{make_value(right - 1, "x", expiry_ms).head});
  REQUIRE(store.write(batch).has_value());
  CHECK(set_aside_above(store, Hlc::from_ms(right)).value() == 1);
  CHECK(keys_of(store.snapshot()->list(core::all_keys(), all_values).value()) ==
        std::vector<core::Bytes>{"expired"});
  CHECK(store.count_rescued()->unmarked == 1);
}

TEST_CASE("large values are moved in several batches") {
  Disk disk{core::Prng{1}};
  MemoryStore store{disk};
  const core::Bytes value(core::limits::batch_bytes_max / 2, 'x');
  for (const auto* key : {"a", "b", "c", "d", "e"}) {
    ports::Batch batch;
    batch.records = testing::change_list({make_change(key, make_value(ahead, value))});
    REQUIRE(store.write(batch).has_value());
  }
  const auto before = disk.written();
  CHECK(set_aside_above(store, Hlc::from_ms(right)).value() == 5);
  CHECK(disk.written() - before == 4);  // The last batch sets the clock back.
  CHECK(store.count_rescued()->unsent == 5);
}

}
}
