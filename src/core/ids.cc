#include "core/ids.h"

#include "text/numbers.h"

namespace starling::core {

std::string to_hex(std::uint64_t value) {
  constexpr std::string_view digits = "0123456789abcdef";
  std::string text(16, '0');
  for (auto digit = text.rbegin(); digit != text.rend(); ++digit, value >>= 4) {
    *digit = digits[value & 15];
  }
  return text;
}

std::optional<std::uint64_t> from_hex(std::string_view text) {
  return text.size() > 16 ? std::nullopt : text::parse_number(text, 16);
}

}
