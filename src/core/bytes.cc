#include "core/bytes.h"

#include <algorithm>

namespace starling::core {

Bytes end_of_prefix(BytesView prefix) {
  Bytes end{prefix};
  while (!end.empty() && static_cast<unsigned char>(end.back()) == 0xFF) end.pop_back();
  if (!end.empty()) end.back() = static_cast<char>(static_cast<unsigned char>(end.back()) + 1);
  return end;
}

BytesView trimmed(BytesView text) {
  constexpr auto white_space = " \t\r\n";
  const auto begin = text.find_first_not_of(white_space);
  if (begin == text.npos) return {};
  return text.substr(begin, text.find_last_not_of(white_space) - begin + 1);
}

bool equals_ignoring_case(BytesView text, std::string_view lower_case) {
  return std::ranges::equal(text, lower_case, {}, text::to_lower);
}

}
