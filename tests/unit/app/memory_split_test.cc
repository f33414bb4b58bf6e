#include "app/runtime/memory_split.h"

#include <doctest/doctest.h>

#include "store/rocks_options.h"
#include "store/rocks_store.h"
#include "support/temporary_directory.h"

namespace starling::app::memory_split_test {
namespace {

constexpr std::size_t mebibyte = 1024 * 1024;

TEST_CASE("the parts add up to the whole memory") {
  for (const auto bytes : {32 * mebibyte, 96 * mebibyte, 100 * mebibyte + 7, 4096 * mebibyte}) {
    const auto split = split_memory(bytes);
    CHECK(split.records + split.store + split.clients + split.rest == bytes);
    const auto store = store::budget_of(split.store);
    CHECK(store.cache + store.buffers == split.store);
    CHECK(store.memtables < store.cache);
    CHECK(split.settling < bytes / 2);
  }
}

TEST_CASE("the store uses the budget that the split gives it") {
  const auto split = split_memory(96 * mebibyte);
  const testing::TemporaryDirectory directory;
  const auto store =
      store::RocksStore::open({.path = directory.file("store"), .memory_bytes = split.store});
  REQUIRE(store.has_value());
  const auto use = (*store)->memory_use();
  const auto budget = store::budget_of(split.store);
  CHECK(use.cache_bytes_max == budget.cache);
  CHECK(use.memtable_bytes_max == budget.memtables);
}

}
}
