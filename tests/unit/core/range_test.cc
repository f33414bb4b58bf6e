#include "core/range.h"

#include <doctest/doctest.h>

namespace starling::core::range_test {

TEST_CASE("a range contains its begin and not its end") {
  const Range range{"b", "d"};
  CHECK(range.contains("b"));
  CHECK(range.contains("c\xFF"));
  CHECK_FALSE(range.contains("d"));
  CHECK_FALSE(range.contains("a"));
  CHECK(Range{"b", "b"}.is_empty());
}

TEST_CASE("the range of a prefix contains exactly the keys that start with it") {
  const auto range = range_of_prefix("user:");
  CHECK(range.contains(encode_key("user:")));
  CHECK(range.contains(encode_key("user:1")));
  CHECK(range.contains(encode_key("user:\xFF\xFF")));
  CHECK_FALSE(range.contains(encode_key("user")));
  CHECK_FALSE(range.contains(encode_key("user;")));
}

TEST_CASE("the empty prefix and a prefix of 0xFF bytes stay within their database") {
  CHECK(range_of_prefix("") == Range{"u", "v"});
  CHECK(range_of_prefix("\xFF").end == "v");
  CHECK(range_of_prefix("", 2).begin == range_of_prefix("\xFF", 1).end);
  CHECK(range_of_prefix("", elements).end == keys_end);
  CHECK(range_of_prefix("\xFF").contains(encode_key("\xFF\xFF")));
}

}
