#pragma once
// Splits, joins and compares words.

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace starling::text {

// The parts of "a/b" are "a" and "b", and also those of "a/b/". An empty text has none.
std::vector<std::string_view> split(std::string_view text, char separator);

// Puts the separator between the items. The result never begins with it: empty items at the start
// are left out.
template <typename Items>
std::string join(const Items& items, std::string_view separator = ", ") {
  std::string list;
  for (const auto& item : items) {
    if (!list.empty()) list += separator;
    list += item;
  }
  return list;
}

// These change ASCII letters only.
constexpr char to_lower(char byte) {
  return byte >= 'A' && byte <= 'Z' ? static_cast<char>(byte + ('a' - 'A')) : byte;
}
std::string lower_case(std::string_view text);
std::string upper_case(std::string_view text);

// The fewest insertions, deletions, replacements and swaps of neighbours that turn `a` into `b`.
std::size_t edit_distance(std::string_view a, std::string_view b);

}
