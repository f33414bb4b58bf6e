// Frozen bytes of the stored record, format version 2. If they change, the format version must
// change too: existing data directories hold these bytes.

#include "core/record.h"

#include <doctest/doctest.h>

#include "core/key.h"
#include "store/encoding/history_row.h"

namespace starling::core::record_test {
namespace {

using namespace std::string_view_literals;

constexpr Stamp stamp{{0x0102030405060708}, {0x1112131415161718}};

void check_form(const Record& record, BytesView bytes) {
  CHECK(encode_record(record) == bytes);
  CHECK(decode_record(bytes).value() == record);
}

}

TEST_CASE("a value, version 2") {
  check_form({{stamp, 0x2122232425262728, false}, "value", false},
             "\x02\x00"
             "\x08\x07\x06\x05\x04\x03\x02\x01"
             "\x18\x17\x16\x15\x14\x13\x12\x11"
             "\x28\x27\x26\x25\x24\x23\x22\x21"
             "value"sv);
}

TEST_CASE("a tombstone, version 2") {
  check_form({{stamp, 0, true}, "", false},
             "\x02\x01"
             "\x08\x07\x06\x05\x04\x03\x02\x01"
             "\x18\x17\x16\x15\x14\x13\x12\x11"
             "\x00\x00\x00\x00\x00\x00\x00\x00"sv);
}

TEST_CASE("an expiring value, version 2") {
  check_form(
      {{stamp, 0x2122232425262728, false, ChangeKind::write, 0x313233343536}, "value", false},
      "\x02\x02"
      "\x08\x07\x06\x05\x04\x03\x02\x01"
      "\x18\x17\x16\x15\x14\x13\x12\x11"
      "\x28\x27\x26\x25\x24\x23\x22\x21"
      "\x36\x35\x34\x33\x32\x31\x00\x00"
      "value"sv);
}

TEST_CASE("an amended value, and a bare one, version 2") {
  const Stamp amended{{0x4142434445464748}, {0x5152535455565758}};
  const RecordHead head{stamp,  0x2122232425262728, false, ChangeKind::ttl_change, 0x313233343536,
                        amended};
  check_form({head, "value", false},
             "\x02\x2A"
             "\x08\x07\x06\x05\x04\x03\x02\x01"
             "\x18\x17\x16\x15\x14\x13\x12\x11"
             "\x28\x27\x26\x25\x24\x23\x22\x21"
             "\x36\x35\x34\x33\x32\x31\x00\x00"
             "\x48\x47\x46\x45\x44\x43\x42\x41"
             "\x58\x57\x56\x55\x54\x53\x52\x51"
             "value"sv);
  check_form({{stamp, 0x2122232425262728, false, ChangeKind::write, 0x313233343536}, "", true},
             "\x02\x06"
             "\x08\x07\x06\x05\x04\x03\x02\x01"
             "\x18\x17\x16\x15\x14\x13\x12\x11"
             "\x28\x27\x26\x25\x24\x23\x22\x21"
             "\x36\x35\x34\x33\x32\x31\x00\x00"sv);
}

TEST_CASE("the kind of change is in the top three bits of the flags") {
  using enum ChangeKind;
  Bytes flags;
  for (const auto kind :
       {write, ttl_change, ttl_limit, ttl_copy, creation, increment, reset, replacement}) {
    flags += encode_record({{.stamp = stamp, .kind = kind}})[1];
  }
  CHECK(flags == "\x00\x20\x40\x60\x80\xA0\xC0\xE0"sv);
}

TEST_CASE("a row of the history") {
  const Stamp next{{0x4142434445464748}, {0x5152535455565758}};
  const ports::Row row{encode_element(encode_key("k"), Kind::field, "f"),
                       {{stamp}, "value"},
                       5,
                       ports::Ending::with_key,
                       {next, 0, true},
                       next.hlc};
  const auto position =
      "uk\0\1shf\0\1"
      "\x00\x00\x00\x00\x00\x00\x00\x00"
      "\x41\x42\x43\x44\x45\x46\x47\x48"
      "\x1C\x14\x14\x14\x1C\x14\x14\x24"sv;
  const auto value = Bytes{"\x01\x05\x00\x00\x00\x1A"sv} + encode_record({row.successor}) +
                     encode_record(row.record);
  CHECK(ports::position_of(row) == position);
  CHECK(store::row_value(row) == value);
  CHECK(store::decode_row(row.family, position, value) == row);
}

TEST_CASE("an encoded key") {
  CHECK(encode_key("pkg/a\0b"sv) ==
        "upkg/a\0\xFF"
        "b\0\1s"sv);
}

}
