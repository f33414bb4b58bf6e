#include "text/numbers.h"

#include <doctest/doctest.h>

namespace starling::text::numbers_test {

TEST_CASE("a number must be the whole text, and fit its type") {
  CHECK(parse_number("007") == 7U);
  CHECK(parse_number("fF", 16) == 255U);
  for (const auto* const wrong : {"", "1 ", " 1", "+1", "-1", "65536"})
    CHECK_FALSE(parse_number<std::uint16_t>(wrong).has_value());
}

TEST_CASE("a leading number is 0 if it is missing or too large") {
  CHECK(leading_number("12 keys") == 12U);
  CHECK(leading_number("keys") == 0U);
  CHECK(leading_number<std::uint16_t>("65536") == 0U);
}

}
