#include "replica/state/request.h"

#include <doctest/doctest.h>

#include "support/fake_store.h"

namespace starling::replica::request_test {

TEST_CASE("the listing of a leaf leaves out thousands of tombstones that have left the tree") {
  testing::FakeStore store;
  for (std::uint64_t at = 1; at <= 3000; ++at) {
    store.records[core::encode_key(std::to_string(at))] = {
        {.stamp = {{at}, {1}}, .tombstone = at % 1000 != 1}};
  }
  const ListRange request{core::all_keys(), {ports::Want::heads, SIZE_MAX, SIZE_MAX}, {}, {3000}};
  CHECK(request.read(testing::FakeSnapshot{store})->records.size() == 3 + 1);
}

}
