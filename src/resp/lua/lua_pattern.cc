#include "resp/lua/lua_pattern.h"

#include <algorithm>
#include <cctype>

namespace starling::resp {
namespace {

constexpr std::size_t captures_max = 32;
// A set such as "[a-z_]" may be long, and is looked through for each byte of the text.
constexpr std::size_t set_bytes_per_step = 8;
constexpr std::size_t compared_bytes_per_step = 64;
// Each item of a pattern may take a frame on the stack.
constexpr std::size_t depth_max = 200;

bool is_digit(char byte) { return byte >= '0' && byte <= '9'; }

// None if the letter, which is in lower case, names no class.
std::optional<bool> is_in_named_class(unsigned char byte, int letter) {
  switch (letter) {
    case 'a':
      return std::isalpha(byte) != 0;
    case 'c':
      return std::iscntrl(byte) != 0;
    case 'd':
      return std::isdigit(byte) != 0;
    case 'l':
      return std::islower(byte) != 0;
    case 'p':
      return std::ispunct(byte) != 0;
    case 's':
      return std::isspace(byte) != 0;
    case 'u':
      return std::isupper(byte) != 0;
    case 'w':
      return std::isalnum(byte) != 0;
    case 'x':
      return std::isxdigit(byte) != 0;
    case 'z':
      return byte == 0;
    default:
      return std::nullopt;
  }
}

// `name` follows a '%'. An upper-case letter stands for the complement of its class.
bool is_in_class(unsigned char byte, char name) {
  const auto letter = static_cast<unsigned char>(name);
  const auto is_in = is_in_named_class(byte, std::tolower(letter));
  return is_in ? *is_in != (std::isupper(letter) != 0) : letter == byte;
}

}

LuaPattern::LuaPattern(core::BytesView text, core::BytesView pattern, std::uint64_t& steps_left)
    : text_{text}, pattern_{pattern}, steps_left_{steps_left} {}

bool LuaPattern::is_plain(core::BytesView pattern) {
  return pattern.find_first_of("^$*+?.([%-") == core::BytesView::npos;
}

std::expected<std::optional<LuaMatch>, std::string_view> LuaPattern::find(std::size_t from) {
  for (auto begin = from; begin <= text_.size(); ++begin) {
    auto found = match_from(begin, is_anchored() ? 1 : 0);
    if (!found || *found || is_anchored()) return found;
  }
  return std::nullopt;
}

std::expected<std::optional<LuaMatch>, std::string_view> LuaPattern::match_at(std::size_t at) {
  return match_from(at, 0);
}

std::expected<std::optional<LuaMatch>, std::string_view> LuaPattern::match_from(Offset at,
                                                                                Offset item) {
  captures_.clear();
  const auto end = match(at, item);
  if (!error_.empty()) return std::unexpected(error_);
  if (end == none) return std::nullopt;
  if (std::ranges::contains(captures_, open_capture, &LuaCapture::size)) {
    return std::unexpected("unfinished capture");
  }
  return LuaMatch{at, end, captures_};
}

bool LuaPattern::spend(std::uint64_t count) {
  if (steps_left_ < count) {
    steps_left_ = 0;
    fail("too many steps");
    return false;
  }
  steps_left_ -= count;
  return true;
}

LuaPattern::Offset LuaPattern::fail(std::string_view why) {
  if (error_.empty()) error_ = why;
  return none;
}

// Matches the items of the pattern from `item` on. Returns where the match ends.
LuaPattern::Offset LuaPattern::match(Offset at, Offset item) {
  if (depth_ == depth_max) return fail("pattern too complex");
  ++depth_;
  const auto end = match_items(at, item);
  --depth_;
  return end;
}

LuaPattern::Offset LuaPattern::match_items(Offset at, Offset item) {
  while (error_.empty() && spend()) {
    if (item == pattern_.size()) return at;
    const char first = pattern_[item];
    const char second = item + 1 < pattern_.size() ? pattern_[item + 1] : '\0';
    if (first == '(') return begin_capture(at, item, second == ')');
    if (first == ')') return end_capture(at, item);
    if (first == '$' && item + 1 == pattern_.size()) return at == text_.size() ? at : none;
    if (first == '%' && (second == 'b' || second == 'f' || is_digit(second))) {
      if (second == 'b') {
        at = match_balanced(at, item + 2);
        item += 4;
      } else if (second == 'f') {
        const auto behind = item + 2 < pattern_.size() && pattern_[item + 2] == '['
                                ? end_of_class(item + 2)
                                : fail("missing '[' after '%f' in pattern");
        if (behind == none || !spend((behind - item) / set_bytes_per_step)) return none;
        at = match_frontier(at, item + 2);
        item = behind;
      } else {
        at = match_again(at, item + 1);
        item += 2;
      }
      if (at == none) return none;
      continue;
    }
    const auto behind = end_of_class(item);
    if (behind == none || !spend((behind - item) / set_bytes_per_step)) return none;
    const char repeats = behind < pattern_.size() ? pattern_[behind] : '\0';
    if (repeats == '*' || repeats == '+' || repeats == '-') {
      return match_repeated(at, item, behind, repeats != '-', repeats == '+' ? 1 : 0);
    }
    const bool is_match =
        at < text_.size() && is_one_of(static_cast<unsigned char>(text_[at]), item, behind);
    if (repeats == '?') {
      const auto end = is_match ? match(at + 1, behind + 1) : none;
      if (end != none) return end;
      item = behind + 1;
      continue;
    }
    if (!is_match) return none;
    ++at;
    item = behind;
  }
  return none;
}

LuaPattern::Offset LuaPattern::match_repeated(Offset at, Offset item, Offset behind, bool is_greedy,
                                              std::size_t least) {
  const auto matches = [&](std::size_t count) {
    return at + count < text_.size() && spend(1 + (behind - item) / set_bytes_per_step) &&
           is_one_of(static_cast<unsigned char>(text_[at + count]), item, behind);
  };
  std::size_t count = 0;
  while ((is_greedy || count < least) && matches(count)) ++count;
  if (count < least) return none;
  while (error_.empty()) {
    const auto end = match(at + count, behind + 1);
    if (end != none) return end;
    if (is_greedy) {
      if (count == least) break;
      --count;
    } else {
      if (!matches(count)) break;
      ++count;
    }
  }
  return none;
}

// "%bxy": from an x to the y that belongs to it. `item`: the offset of x.
LuaPattern::Offset LuaPattern::match_balanced(Offset at, Offset item) {
  if (item + 1 >= pattern_.size()) return fail("unbalanced pattern");
  const char opens = pattern_[item];
  const char closes = pattern_[item + 1];
  if (at >= text_.size() || text_[at] != opens) return none;
  std::size_t open = 1;
  for (auto end = at + 1; end < text_.size() && spend(); ++end) {
    if (text_[end] == closes) {
      if (--open == 0) return end + 1;
    } else if (text_[end] == opens) {
      ++open;
    }
  }
  return none;
}

// "%f[set]": between a byte outside of the set and one inside.
LuaPattern::Offset LuaPattern::match_frontier(Offset at, Offset item) {
  const auto last = end_of_class(item) - 1;
  const auto byte_at = [&](Offset offset) {
    return static_cast<unsigned char>(offset < text_.size() ? text_[offset] : '\0');
  };
  const auto before = byte_at(at == 0 ? none : at - 1);
  return !is_in_set(before, item, last) && is_in_set(byte_at(at), item, last) ? at : none;
}

// "%1": the text of an earlier capture. `item`: the offset of the digit.
LuaPattern::Offset LuaPattern::match_again(Offset at, Offset item) {
  const auto index = static_cast<std::size_t>(pattern_[item] - '1');
  if (index >= captures_.size() || captures_[index].size == open_capture) {
    return fail("invalid capture index");
  }
  const auto& [begin, size, is_position] = captures_[index];
  if (is_position || size > text_.size() - at || !spend(size / compared_bytes_per_step))
    return none;
  return text_.substr(at, size) == text_.substr(begin, size) ? at + size : none;
}

LuaPattern::Offset LuaPattern::begin_capture(Offset at, Offset item, bool is_position) {
  if (captures_.size() == captures_max) return fail("too many captures");
  const auto count = captures_.size();
  captures_.push_back({at, is_position ? 0 : open_capture, is_position});
  const auto end = match(at, item + (is_position ? 2 : 1));
  if (end == none) captures_.resize(count);
  return end;
}

LuaPattern::Offset LuaPattern::end_capture(Offset at, Offset item) {
  auto open = captures_.size();
  while (open > 0 && captures_[open - 1].size != open_capture) --open;
  if (open == 0) return fail("invalid pattern capture");
  captures_[open - 1].size = at - captures_[open - 1].begin;
  const auto end = match(at, item + 1);
  if (end == none) captures_[open - 1].size = open_capture;
  return end;
}

LuaPattern::Offset LuaPattern::end_of_class(Offset item) {
  const char first = pattern_[item++];
  if (first == '%') {
    return item < pattern_.size() ? item + 1 : fail("malformed pattern (ends with '%')");
  }
  if (first != '[') return item;
  if (item < pattern_.size() && pattern_[item] == '^') ++item;
  // The first byte of a set counts even if it is a bracket.
  for (auto at = item; at < pattern_.size(); ++at) {
    if (pattern_[at] == ']' && at > item) return at + 1;
    if (pattern_[at] == '%') ++at;
  }
  return fail("malformed pattern (missing ']')");
}

bool LuaPattern::is_one_of(unsigned char byte, Offset item, Offset behind) const {
  switch (pattern_[item]) {
    case '.':
      return true;
    case '%':
      return is_in_class(byte, pattern_[item + 1]);
    case '[':
      return is_in_set(byte, item, behind - 1);
    default:
      return static_cast<unsigned char>(pattern_[item]) == byte;
  }
}

// `item`: the offset of '['; `last`: that of ']'.
bool LuaPattern::is_in_set(unsigned char byte, Offset item, Offset last) const {
  ++item;
  const bool is_inverted = pattern_[item] == '^';
  if (is_inverted) ++item;
  for (; item < last; ++item) {
    if (pattern_[item] == '%') {
      if (is_in_class(byte, pattern_[++item])) return !is_inverted;
    } else if (item + 2 < last && pattern_[item + 1] == '-') {
      const auto from = static_cast<unsigned char>(pattern_[item]);
      const auto to = static_cast<unsigned char>(pattern_[item + 2]);
      if (from <= byte && byte <= to) return !is_inverted;
      item += 2;
    } else if (static_cast<unsigned char>(pattern_[item]) == byte) {
      return !is_inverted;
    }
  }
  return is_inverted;
}

}
