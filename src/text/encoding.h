#pragma once
// UTF-8 (RFC 3629), base64 (RFC 4648, section 4), hexadecimal digits, and the escapes of URLs and
// JSON.

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

namespace starling::text {

struct Character {
  std::size_t length = 0;  // In bytes; 0 if they are not valid UTF-8.
  char32_t value = 0;
};

// Decodes the UTF-8 character at the start of `bytes`, which must not be empty.
Character first_character(std::string_view bytes);
// Whether this is the second or a later byte of a UTF-8 character.
bool is_continuation(char byte);
bool is_utf8(std::string_view bytes);

// With padding.
std::string to_base64(std::string_view bytes);
// None if `text` is not padded base64.
std::optional<std::string> from_base64(std::string_view text);

// Two lower-case digits for each byte.
std::string to_hex(std::string_view bytes);
// None unless `digits` consists of pairs of hexadecimal digits, in either case.
std::optional<std::string> from_hex(std::string_view digits);

// Replaces each %XX by its byte. Any other percent sign stays.
std::string percent_decoded(std::string_view text);

// In double quotes, with the escapes that JSON, TOML and logfmt share. The result is one line.
std::string in_quotes(std::string_view text);

}
