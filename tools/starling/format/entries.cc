#include "tools/starling/format/entries.h"

#include <algorithm>
#include <iterator>

#include "text/numbers.h"

namespace starling::cli {
namespace {

std::string quoted_if_needed(const std::string& word) {
  if (!word.empty() && word.find_first_of(" =\"") == std::string::npos) return word;
  std::string text = "\"";
  for (const char byte : word) text.append(byte == '"' ? 2 : 1, byte);
  return text + '"';
}

}

void add_word(Element& entry, std::string_view word) {
  entry.value.append(std::to_string(word.size())).append(":").append(word).append(",");
}

std::vector<std::string> words_of_entry(const Element& entry) {
  std::vector<std::string> words;
  for (std::string_view rest = entry.value; rest.contains(':');) {
    const auto size = text::leading_number<std::size_t>(rest);
    rest.remove_prefix(rest.find(':') + 1);
    if (size >= rest.size()) break;
    words.emplace_back(rest.substr(0, size));
    rest.remove_prefix(size + 1);
  }
  return words;
}

std::string fields_text(const Element& entry) {
  std::string text;
  const auto words = words_of_entry(entry);
  for (std::size_t at = 0; at < words.size(); ++at) {
    text.append(at == 0 ? "" : at % 2 == 0 ? " " : "=").append(quoted_if_needed(words[at]));
  }
  return text;
}

std::vector<std::string> stream_command(const std::string& key, const Element& element) {
  if (is_marker(element)) return {"XADD", key, "MAXLEN", "0", "*", "", ""};
  if (is_group(element)) {
    return {"XGROUP",      "CREATE",  key, element.name.substr(group_prefix.size()),
            element.value, "MKSTREAM"};
  }
  std::vector<std::string> words{"XADD", key, "*"};
  std::ranges::move(words_of_entry(element), std::back_inserter(words));
  return words;
}

std::optional<Element> stream_element(const std::string& key, std::span<const std::string> words) {
  if (words.size() < 5) return std::nullopt;
  Element element{stream_marker};
  if (words[0] == "XGROUP") {
    element = {std::string{group_prefix} + words[3], words[4] == "0" ? "0" : "$"};
  } else if (words[2] == "*" && words.size() % 2 == 1) {
    element.name.clear();
    for (const auto& word : words.subspan(3)) add_word(element, word);
  }
  if (!std::ranges::equal(words, stream_command(key, element))) return std::nullopt;
  return element;
}

}
