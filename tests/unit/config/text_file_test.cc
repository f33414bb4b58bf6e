#include "config/text_file.h"

#include <doctest/doctest.h>

#include "unit/config/temporary_file.h"

namespace starling::config::text_file_test {

TEST_CASE("a file up to the limit is read completely, and a larger one is refused") {
  const testing::TemporaryFile file{"12345"};
  CHECK(*read_file(file.path(), 5, Privacy::any) == "12345");
  const auto refused = read_file(file.path(), 4, Privacy::any);
  REQUIRE_FALSE(refused);
  CHECK(refused.error().detail == file.path() + " is larger than 4 bytes");
}

TEST_CASE("only files that must be private are refused when everybody may read them") {
  const testing::TemporaryFile open{"x", 0644};
  CHECK(read_file(open.path(), 10, Privacy::any));
  CHECK_FALSE(read_file(open.path(), 10, Privacy::closed_to_others));
}

}
