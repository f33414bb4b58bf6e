#include "text/encoding.h"

#include <doctest/doctest.h>

#include <string>

namespace starling::text::encoding_test {

using namespace std::string_literals;

TEST_CASE("UTF-8 ends at the last code point") {
  CHECK(is_utf8("\xf4\x8f\xbf\xbf"));
  CHECK_FALSE(is_utf8("\xf4\x90\x80\x80"));
  CHECK_FALSE(is_utf8("\xf5\x80\x80\x80"));
  CHECK(is_utf8(""));
}

TEST_CASE("base64 decodes to the original bytes for every length of the last group") {
  for (const auto& bytes : {""s, "\0"s, "ab"s, "abc"s, "\xff\xfe\xfd\xfc"s}) {
    CHECK(from_base64(to_base64(bytes)) == bytes);
  }
  CHECK(to_base64("\xff\xfe"s) == "//4=");
  CHECK_FALSE(from_base64("//4").has_value());
  CHECK_FALSE(from_base64("/*4=").has_value());
}

TEST_CASE("hexadecimal digits are written in lower case, and read in pairs of either case") {
  CHECK(to_hex("\0\xff"s) == "00ff");
  CHECK(from_hex("00fF") == "\0\xff"s);
  CHECK(from_hex("") == "");
  for (const auto* const wrong : {"0", "0g", "-1", "+1"}) CHECK_FALSE(from_hex(wrong).has_value());
}

TEST_CASE("a percent sign stays unless two hexadecimal digits follow it") {
  CHECK(percent_decoded("a%40b%2f") == "a@b/");
  CHECK(percent_decoded("%zz%4") == "%zz%4");
}

TEST_CASE("a quoted text is one line") {
  CHECK(in_quotes("a\"\\\n\x7fé") == "\"a\\\"\\\\\\u000a\\u007fé\"");
}

}
