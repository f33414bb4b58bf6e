#include "store/discard.h"

#include <doctest/doctest.h>

#include "support/memory_store.h"
#include "support/records.h"
#include "support/writes.h"

namespace starling::store::discard_test {
namespace {

using testing::make_change;
using testing::make_value;

TEST_CASE("a discard takes dead keys with their elements, and leaves a key that is live") {
  Disk disk{core::Prng{1}};
  MemoryStore store{disk};
  ports::Batch batch;
  batch.records = testing::change_list({make_change("deleted", testing::make_tombstone(5)),
                                        make_change("expired", make_value(1, "x", 10)),
                                        make_change("live", make_value(1, "x", 11))});
  batch.records.add_write(core::encode_element(core::encode_key("deleted"), core::Kind::field, "f"),
                          std::nullopt, make_value(1, "x"));
  core::BySpace counts{};
  counts[core::elements] = 1;
  batch.meta.emplace_back(ports::Meta::live_records, core::encode_by_space(counts));
  batch.leaves = {{core::Bytes{core::keys_begin}, "a leaf"}};
  REQUIRE(store.write(batch).has_value());
  CHECK(has_live_keys(store, core::Hlc::from_ms(10)).value());
  CHECK_FALSE(has_live_keys(store, core::Hlc::from_ms(11)).value());

  REQUIRE(discard_dead_keys(store, core::Hlc::from_ms(10)).has_value());
  const auto left = store.snapshot()->list(core::all_keys(), {ports::Want::heads, 9, 999}).value();
  REQUIRE(left.records.size() == 1);
  CHECK(left.records[0].key == core::encode_key("live"));
  CHECK(store.read_meta(ports::Meta::live_records).value() == core::encode_by_space({}));
  CHECK(store.read_leaves().value().empty());
  CHECK(store.count_purgeable({}, 1).value().dead.total() == 0);
}

}
}
