#include "fuzz/input.h"

#include <algorithm>
#include <bit>
#include <cstdlib>

#include "core/little_endian.h"
#include "fuzz/fuzzers.h"
#include "resp/protocol/numbers.h"
#include "resp/protocol/reply.h"
#include "resp/protocol/resp_parser.h"

namespace starling::fuzz {
namespace {

// The short forms of one input make at most this much, so that runs stay fast.
struct Expansion {
  std::size_t bytes_left = 300'000;
  std::size_t words_left = 1200;

  void add(const std::string& word, std::vector<std::string>& words) {
    const auto mark = word.find_last_of("*#");
    const auto count = resp::parse_unsigned(word.substr(mark + 1));
    const bool is_short_form = mark != std::string::npos && mark > 0 && count;
    if (!is_short_form || *count > (word[mark] == '#' ? words_left : bytes_left / mark)) {
      return words.push_back(word);
    }
    auto stem = word.substr(0, mark);
    if (word[mark] == '#') {
      words_left -= *count;
      for (std::size_t i = 0; i < *count; ++i) words.push_back(stem + std::to_string(i));
    } else {
      bytes_left -= *count * mark;
      while (stem.size() < *count * mark) stem += stem;
      words.push_back(stem.substr(0, *count * mark));
    }
  }
};

bool skip_reply(std::string_view& output) {
  const auto end = output.find("\r\n");
  if (end == std::string_view::npos || end == 0) return false;
  const char type = output[0];
  const auto rest = output.substr(1, end - 1);
  output.remove_prefix(end + 2);
  const auto is_one_of = [type](std::string_view types) { return types.contains(type); };
  if (is_one_of("+-,_#")) return !rest.contains('\r') && !rest.contains('\n');
  const auto number = resp::parse_integer(rest);
  if (!number || !is_one_of(":$=*~>%")) return false;
  if (type == ':' || *number == -1) return true;
  const auto size = static_cast<std::size_t>(*number);
  if (size > output.size()) return false;
  if (is_one_of("$=")) {
    if (output.substr(size, 2) != "\r\n") return false;
    output.remove_prefix(size + 2);
    return true;
  }
  for (auto left = type == '%' ? 2 * size : size; left > 0; --left) {
    if (!skip_reply(output)) return false;
  }
  return true;
}

}

std::uint64_t number_in(std::string_view word) {
  return std::strtoull(std::string{word}.c_str(), nullptr, 10);
}

std::string Line::joined(std::size_t from, std::string_view separator) const {
  std::string text;
  for (; from < words.size(); ++from) text.append(words[from]).append(separator);
  return text;
}

std::string Line::patch(std::string bytes, std::size_t from) const {
  for (; from + 1 < words.size(); from += 2) {
    const auto offset = number(from) % (bytes.size() + 1);
    auto change = words[from + 1];
    if (const auto value = number_in(change); value != 0 || change == "0") {
      change = core::little_endian(value).substr(0, (std::bit_width(value | 1) + 7) / 8);
    }
    change == "cut" ? bytes.erase(offset) : bytes.replace(offset, change.size(), change);
  }
  return bytes;
}

std::string Line::as_command() const {
  resp::Reply command{resp::Protocol::resp2};
  command.array(words.size());
  for (const auto& word : words) command.bulk(word);
  return command.take();
}

std::vector<Line> lines_of(std::string_view input) {
  std::vector<Line> lines;
  Expansion expansion;
  for (const auto text : core::split(input, '\n')) {
    resp::Arguments words;
    if (!resp::split_inline(text, words)) continue;
    Line line;
    for (const auto& word : words) expansion.add(word, line.words);
    if (!line.words.empty()) lines.push_back(std::move(line));
  }
  return lines;
}

std::size_t count_replies(std::string_view output) {
  std::size_t count = 0;
  for (; !output.empty(); ++count) {
    const auto reply = output;
    expect(skip_reply(output), "every reply is valid RESP", reply);
  }
  return count;
}

}
