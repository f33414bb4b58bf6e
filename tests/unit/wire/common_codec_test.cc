#include <doctest/doctest.h>

#include "core/limits.h"
#include "golden/messages.h"
#include "wire/codec.h"

namespace starling::wire::common_codec_test {
namespace {

using core::Errc;

std::optional<Errc> refusal_of(ports::KeyedRecord record) {
  const node::Frame frame{{1}, gossip::Rumours{1, {std::move(record)}}};
  const auto decoded = decode_link_frame(encode_frame(frame));
  if (decoded) return {};
  return decoded.error().code;
}

std::optional<Errc> refusal_of(core::Range range) {
  const reconcile::Descend descend{.session = {}, .basis = {}, .divisions = {}, .to_list = {range}};
  const node::Frame frame{{1}, reconcile::Message{descend}};
  const auto decoded = decode_link_frame(encode_frame(frame));
  if (decoded) return {};
  return decoded.error().code;
}

template <typename Change>
ports::KeyedRecord record_with(Change change) {
  auto record = golden::records().front();
  change(record);
  return record;
}

}

TEST_CASE("a key must be an encoded key in the key space of users") {
  for (const auto* key : {"", "u", "ukey", "skey", "key"}) {
    CAPTURE(key);
    CHECK(refusal_of(record_with([&](auto& record) { record.key = key; })) == Errc::malformed);
  }
}

TEST_CASE("a key of zeros, which escaping doubles, may have the full key length") {
  const auto key_of = [](std::size_t length) {
    return record_with(
        [&](auto& record) { record.key = core::encode_key(core::Bytes(length, '\0')); });
  };
  CHECK_FALSE(refusal_of(key_of(core::limits::key_bytes_max)));
  CHECK(refusal_of(key_of(core::limits::key_bytes_max + 1)).has_value());
  CHECK(refusal_of(key_of(core::limits::encoded_key_bytes_max / 2)) == Errc::over_limit);
}

TEST_CASE("a key without escaped bytes is refused above its own limit") {
  const auto long_key = core::encode_key(core::Bytes(core::limits::key_bytes_max + 1, 'k'));
  CHECK(refusal_of(record_with([&](auto& record) { record.key = long_key; })).has_value());
}

TEST_CASE("a record that the record codec would not write is malformed") {
  CHECK(refusal_of(record_with([](auto& record) { record.record.head.tombstone = true; })) ==
        Errc::malformed);  // A tombstone with a value.
  CHECK(refusal_of(record_with([](auto& record) { record.record.is_bare = true; })) ==
        Errc::malformed);
  CHECK(refusal_of(record_with([](auto& record) { record.record.head.stamp.origin = {}; })) ==
        Errc::malformed);
}

TEST_CASE("an expiry beyond the range of the clock is malformed") {
  const auto expiring_at = [](std::uint64_t ms) {
    return record_with([&](auto& record) { record.record.head.expiry_ms = ms; });
  };
  CHECK_FALSE(refusal_of(expiring_at(core::limits::expiry_ms_max)));
  CHECK(refusal_of(expiring_at(core::limits::expiry_ms_max + 1)) == Errc::malformed);
}

TEST_CASE("a range must not be empty and must lie in known key spaces") {
  CHECK_FALSE(refusal_of(core::all_keys()));
  CHECK(refusal_of(core::Range{"ub", "ub"}) == Errc::malformed);
  CHECK(refusal_of(core::Range{"uc", "ub"}) == Errc::malformed);
  CHECK(refusal_of(core::Range{"t", "ub"}) == Errc::malformed);
  CHECK(refusal_of(core::Range{"ub", core::Bytes{core::keys_end} + "0"}) == Errc::malformed);
  CHECK(refusal_of(core::Range{"ub", ""}) == Errc::malformed);
}

TEST_CASE("the end of a range may be one byte longer than the longest key, not more") {
  const auto root = core::encode_key(core::Bytes(core::limits::key_bytes_max, '\0'));
  const core::Bytes name(core::limits::sub_key_bytes_max, '\0');
  const auto field = core::encode_element(root, core::Kind::field, name);
  const auto longest =
      core::encode_share(core::encode_field_ttl(field, {{1}, {7}}), {{{1}, {7}}, 1}, {7}, 1);
  CHECK_FALSE(refusal_of(core::Range{longest, longest + '\0'}));
  CHECK(refusal_of(core::Range{longest, longest + std::string(2, '\0')}) == Errc::over_limit);
}

}
