#pragma once
// Formats bytes as hexadecimal text. For numbers, see core/ids.h.

#include <string>
#include <string_view>

#include "core/bytes.h"

namespace starling::core {

// Two lower-case digits for each byte.
inline std::string to_hex(BytesView bytes) {
  constexpr std::string_view digits = "0123456789abcdef";
  std::string text;
  for (const char byte : bytes) {
    const auto value = static_cast<unsigned char>(byte);
    text += digits[value >> 4];
    text += digits[value & 15];
  }
  return text;
}

}
