#include "core/key.h"

#include <doctest/doctest.h>

#include "core/limits.h"
#include "core/range.h"

namespace starling::core::key_test {
namespace {

Bytes bytes(BytesView text) { return Bytes{text}; }

}

using namespace std::string_literals;
using namespace std::string_view_literals;

TEST_CASE("an encoded key is its space, its escaped bytes, a terminator and its kind") {
  CHECK(encode_key("ab") == bytes("uab\0\1s"sv));
  CHECK(encode_key("") == bytes("u\0\1s"sv));
  CHECK(encode_key("a\0b"sv) == bytes("ua\0\xFF"
                                      "b\0\1s"sv));
}

TEST_CASE("databases and documents are spaces of their own, one after the other") {
  Bytes before;
  for (Space space = 0; space < siblings; ++space) {
    const auto key = encode_key("k", space);
    CHECK(space_of(key) == space);
    CHECK(decode_key(key).value() == "k");
    CHECK(before < begin_of_user_keys("", space));
    CHECK(all_keys().contains(key));
    CHECK(all_databases().contains(key) == (space != documents));
    CHECK(range_of_prefix("", space).contains(key));
    before = encode_key(Bytes(100, '\xFF'), space);
  }
  CHECK(before < keys_end);
  CHECK_FALSE(is_encoded_key(Bytes{keys_end} + "k\0\1s"s));
}

TEST_CASE("a sibling is known by the key of its record") {
  const auto key = encode_key("k", 3);
  const auto sibling = encode_sibling(key, {7});
  CHECK(space_of(sibling) == siblings);
  CHECK(record_of_sibling(sibling) == key);
  CHECK(key_for_users(sibling) == key);
  CHECK(key_for_users(key) == key);
  CHECK(decode_key(sibling).value() == "k");
  CHECK(all_keys().contains(sibling));
  CHECK_FALSE(all_databases().contains(sibling));
  CHECK(siblings_of(range_of_prefix("k", 3)).contains(sibling));
  CHECK_FALSE(siblings_of(range_of_prefix("k", 2)).contains(sibling));
  for (const auto& bad : {sibling + "x", encode_sibling(sibling, {7}), sibling.substr(0, 9),
                          encode_sibling("", {7})}) {
    CHECK_FALSE(is_encoded_key(bad));
  }
}

TEST_CASE("a key that is a prefix of another sorts first, with or without zero bytes") {
  CHECK(encode_key("a") < encode_key("a\0"sv));
  CHECK(encode_key("a\0"sv) < encode_key("a\0\0"sv));
  CHECK(encode_key("a\0"sv) < encode_key("a\1"sv));
  CHECK(encode_key("a\xFF"sv) < encode_key("b"));
}

TEST_CASE("bytes that encode_key cannot have made are refused") {
  for (const auto bad : {""sv, "u"sv, "uab"sv, "sab\0\1s"sv, "uab\0"sv, "uab\0\1"sv, "uab\0\1x"sv,
                         "uab\0\1s!"sv, "ua\0\2b\0\1s"sv, "uab\0\xFF"sv}) {
    CAPTURE(bad);
    const auto decoded = decode_key(bad);
    REQUIRE_FALSE(decoded.has_value());
    CHECK(decoded.error().code == Errc::malformed);
    CHECK_FALSE(is_encoded_key(bad));
  }
}

TEST_CASE("a user key of 4 KiB is accepted, one more byte is refused") {
  const auto longest = encode_key(Bytes(core::limits::key_bytes_max, '\0'));
  CHECK(is_encoded_key(longest));
  CHECK(is_encoded_key(encode_sibling(longest, {7})));
  const auto field =
      encode_element(longest, Kind::field, Bytes(core::limits::sub_key_bytes_max, '\0'));
  const auto share = encode_share(encode_field_ttl(field, {{1}, {7}}), {{{1}, {7}}, 1}, {7}, 1);
  CHECK(share.size() == core::limits::encoded_key_bytes_max);
  CHECK(is_encoded_key(share));
  const auto decoded = decode_key(encode_key(Bytes(core::limits::key_bytes_max + 1, 'x')));
  REQUIRE_FALSE(decoded.has_value());
  CHECK(decoded.error().code == Errc::over_limit);
}

TEST_CASE("a range of user keys begins at its smallest encoded key") {
  CHECK(begin_of_user_keys("ab") <= encode_key("ab"));
  CHECK(begin_of_user_keys("ab") > encode_key("aa\xFF"));
  CHECK(begin_of_user_keys("") == keys_begin);
}

}
