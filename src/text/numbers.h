#pragma once
// Parses integers. Leading zeros are accepted; spaces, a plus sign and a prefix like 0x are not.

#include <charconv>
#include <cstdint>
#include <optional>
#include <string_view>

namespace starling::text {

// None unless all of `digits` is a number that the type can hold.
template <typename Number = std::uint64_t>
std::optional<Number> parse_number(std::string_view digits, int base = 10) {
  Number number{};
  const auto [end, error] = std::from_chars(digits.begin(), digits.end(), number, base);
  if (error != std::errc{} || end != digits.end()) return std::nullopt;
  return number;
}

// The decimal number with which `text` begins; 0 if there is none that the type can hold.
template <typename Number = std::uint64_t>
Number leading_number(std::string_view text) {
  Number number{};
  std::from_chars(text.begin(), text.end(), number);
  return number;
}

}
