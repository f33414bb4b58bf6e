#include "node/api/options.h"

#include <doctest/doctest.h>

#include "core/little_endian.h"

namespace starling::node::options_test {
namespace {

TEST_CASE("a stored number is read back, and anything else reads as zero") {
  for (const std::uint64_t number : {std::uint64_t{0}, std::uint64_t{1}, ~std::uint64_t{0}}) {
    CHECK(decode_meta_number(core::little_endian(number)) == number);
  }
  CHECK(core::little_endian(0x0102) == core::Bytes("\x02\x01\0\0\0\0\0\0", 8));
  CHECK(decode_meta_number("short") == 0);
  CHECK(decode_meta_number("nine bytes") == 0);
}

}
}
