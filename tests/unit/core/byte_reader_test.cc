#include "core/byte_reader.h"

#include <doctest/doctest.h>

#include <cstdint>

namespace starling::core::byte_reader_test {

TEST_CASE("a byte reader returns the fields in order, and numbers lowest byte first") {
  ByteReader in{"\x01\xFF\x03xyzrest"};
  CHECK(in.number(2) == 0xFF01);
  CHECK(in.length_prefixed(1) == "xyz");
  CHECK(in.rest() == "rest");
  CHECK_FALSE(in.is_at_end());

  CHECK(in.bytes(4) == "rest");
  CHECK(in.bytes(0).empty());
  CHECK(in.is_at_end());
  CHECK_FALSE(in.is_truncated());
}

TEST_CASE("a byte reader reads ids, timestamps, cuts and stamps as numbers of eight bytes") {
  Bytes bytes;
  for (std::uint64_t number = 1; number <= 5; ++number) bytes += little_endian(number);
  ByteReader in{bytes};
  CHECK(in.node_id().value == 1);
  CHECK(in.timestamp().value == 2);
  CHECK(in.cut().second == 3);
  const auto stamp = in.stamp();
  CHECK(stamp.hlc.value == 4);
  CHECK(stamp.origin.value == 5);
  CHECK(in.is_at_end());
  CHECK_FALSE(in.is_truncated());
}

TEST_CASE("a field that is cut short has the bytes that were left, and later fields have none") {
  ByteReader in{"\x01\x02\x03"};
  CHECK(in.number(4) == 0x030201);
  CHECK(in.is_truncated());
  CHECK(in.is_at_end());

  CHECK(in.number() == 0);
  CHECK(in.bytes(1).empty());
  CHECK(in.bytes(0).empty());
  CHECK(in.is_truncated());
}

TEST_CASE("a forged length does not lead a byte reader past the end") {
  const auto bytes = little_endian(UINT64_MAX) + "ab";
  ByteReader in{bytes};
  CHECK(in.length_prefixed(8) == "ab");
  CHECK(in.is_truncated());
}

}
