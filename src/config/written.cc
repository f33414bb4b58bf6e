#include "config/written.h"

#include <algorithm>
#include <cctype>
#include <ranges>

#include "core/bytes.h"
#include "text/encoding.h"
#include "text/words.h"

namespace starling::config {
namespace {

bool is_whole_number(std::string_view words) {
  if (words.starts_with('-')) words.remove_prefix(1);
  return !words.empty() &&
         std::ranges::all_of(words, [](unsigned char byte) { return std::isdigit(byte) != 0; });
}

std::vector<std::string> items_of(std::string_view words) {
  std::vector<std::string> items;
  while (!core::trimmed(words).empty()) {
    const auto comma = std::min(words.find(','), words.size());
    items.emplace_back(core::trimmed(words.substr(0, comma)));
    words.remove_prefix(std::min(comma + 1, words.size()));
  }
  return items;
}

}

Written from_words(Shape wanted, std::string_view words) {
  switch (wanted) {
    case Shape::list:
      return {Shape::list, {}, items_of(words)};
    case Shape::number:
      if (is_whole_number(words)) return {Shape::number, std::string{words}, {}};
      break;
    case Shape::boolean:
      if (words == "true" || words == "false") return {Shape::boolean, std::string{words}, {}};
      break;
    default:
      break;
  }
  return {Shape::text, std::string{words}, {}};
}

std::string to_toml(const Written& value) {
  if (value.shape == Shape::text) return text::in_quotes(value.text);
  if (value.shape != Shape::list) return value.text;
  return "[" + text::join(value.items | std::views::transform(text::in_quotes)) + "]";
}

}
