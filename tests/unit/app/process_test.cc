#include "app/runtime/process.h"

#include <doctest/doctest.h>

#include <cstddef>

#include "core/limits.h"

namespace starling::app::process_test {

TEST_CASE("store and peers get their descriptors first, and clients what is left") {
  for (const std::size_t limit : {64, 128, 1024, 65'536}) {
    CAPTURE(limit);
    const auto split = split_descriptors(limit);
    CHECK(split.store >= 32);
    CHECK(split.clients >= 1);
    if (limit >= 128) CHECK(split.store + split.peers + split.clients < limit);
  }
  CHECK(split_descriptors(128).clients >= 50);
  CHECK(split_descriptors(65'536).clients > 49'000);
  CHECK(split_descriptors(65'536).satellites > 5'000);
  CHECK(split_descriptors(65'536).peers > core::limits::roster_members_max);
}

}
