#include "store/encoding/key_layout.h"

#include <doctest/doctest.h>

#include <set>

#include "core/key.h"

namespace starling::store::key_layout_test {
namespace {

using core::Hlc;

TEST_CASE("purge keys are ordered by time, then by key, outside the key space of users") {
  const auto early = purge_key(Hlc{0xFF}, "z");
  const auto late = purge_key(Hlc{0x100}, "a");
  CHECK(early < late);
  CHECK(purge_key(Hlc{0x100}, "a") < purge_key(Hlc{0x100}, "b"));
  CHECK(purge_key(Hlc{~std::uint64_t{0}}, "\xFF\xFF") < core::keys_begin);
  CHECK(early == core::Bytes("sp\0\0\0\0\0\0\0\xFFz", 11));
}

TEST_CASE("a purge key decodes to its purge point, other keys do not decode") {
  const core::PurgePoint point{Hlc{0x0102030405060708}, core::encode_key("k")};
  CHECK(decode_purge_key(purge_key(point.hlc, point.key)) == point);
  CHECK(decode_purge_key(core::encode_key("k")) == std::nullopt);
  CHECK(decode_purge_key("sq12345678k") == std::nullopt);
  CHECK(decode_purge_key("sp12345678") == std::nullopt);
  CHECK(decode_purge_key("") == std::nullopt);
  const core::RecordHead head{.stamp = {{7}, {1}}, .value_hash = 5, .expiry_ms = 9};
  CHECK(decode_purge_value(purge_value({head})) == PurgeValue{head});
  CHECK(decode_purge_value(purge_value({head, 1 << 24})) == PurgeValue{head, 1 << 24});
  CHECK(decode_purge_value("t") == std::nullopt);

  CHECK(purge_keys_after(point) > purge_key(point.hlc, point.key));
  CHECK(purge_keys_after(point) < purge_key(point.hlc, point.key + "0"));
  CHECK(purge_key(Hlc{~std::uint64_t{0}}, "v") < end_of_purge_keys());
}

TEST_CASE("every fact about the node has a unique name, different from that of the format") {
  std::set<core::BytesView> names{"format"};
  for (int i = 0; i <= static_cast<int>(ports::Meta::history); ++i) {
    CHECK(names.insert(name_of(static_cast<ports::Meta>(i))).second);
  }
}

}
}
