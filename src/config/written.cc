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
  if (wanted == Shape::list) return {Shape::list, {}, items_of(words)};
  const bool fits = (wanted == Shape::number && is_whole_number(words)) ||
                    (wanted == Shape::boolean && (words == "true" || words == "false"));
  return {fits ? wanted : Shape::text, std::string{words}, {}};
}

std::string to_toml(const Written& value) {
  if (value.shape == Shape::text) return text::in_quotes(value.text);
  if (value.shape != Shape::list) return value.text;
  return "[" + text::join(value.items | std::views::transform(text::in_quotes)) + "]";
}

}
