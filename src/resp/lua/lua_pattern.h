#pragma once
// Lua 5.1 pattern matching for the string functions in scripts. Lua's own matcher cannot be
// interrupted and takes hours on some patterns, so this implementation enforces a step limit.

#include <cstddef>
#include <cstdint>
#include <expected>
#include <optional>
#include <string_view>
#include <vector>

#include "core/bytes.h"

namespace starling::resp {

struct LuaCapture {
  std::size_t begin = 0;
  std::size_t size = 0;
  bool is_position = false;  // "()": the capture is the offset, not a text.
};

struct LuaMatch {
  std::size_t begin = 0;
  std::size_t end = 0;
  std::vector<LuaCapture> captures;
};

class LuaPattern {
 public:
  // `text` and `pattern` outlive this. `steps_left` is counted down; one step takes about ten
  // nanoseconds.
  LuaPattern(core::BytesView text, core::BytesView pattern, std::uint64_t& steps_left);

  // The first match that begins at `from` or behind it; with a leading '^', only there. An error
  // text: the pattern is malformed, or it has taken too many steps.
  std::expected<std::optional<LuaMatch>, std::string_view> find(std::size_t from);
  // A match that begins at `at`. Here, '^' stands for itself.
  std::expected<std::optional<LuaMatch>, std::string_view> match_at(std::size_t at);
  bool is_anchored() const { return pattern_.starts_with('^'); }

  // Whether a pattern can be searched for as it is.
  static bool is_plain(core::BytesView pattern);

 private:
  // Offsets in `text_` and `pattern_`. `none`: no match.
  using Offset = std::size_t;
  static constexpr Offset none = static_cast<Offset>(-1);
  static constexpr std::size_t open_capture = static_cast<std::size_t>(-1);

  std::expected<std::optional<LuaMatch>, std::string_view> match_from(Offset at, Offset item);
  Offset match(Offset at, Offset item);
  Offset match_items(Offset at, Offset item);  // As match(), but does not count the depth.
  Offset match_repeated(Offset at, Offset item, Offset behind, bool is_greedy, std::size_t least);
  Offset match_balanced(Offset at, Offset item);
  Offset match_frontier(Offset at, Offset item);
  Offset match_again(Offset at, Offset item);
  Offset begin_capture(Offset at, Offset item, bool is_position);
  Offset end_capture(Offset at, Offset item);
  // Where the single-character class that begins at `item` ends.
  Offset end_of_class(Offset item);
  bool is_one_of(unsigned char byte, Offset item, Offset behind) const;
  bool is_in_set(unsigned char byte, Offset item, Offset last) const;
  bool spend(std::uint64_t count = 1);
  Offset fail(std::string_view why);

  core::BytesView text_;
  core::BytesView pattern_;
  std::uint64_t& steps_left_;
  std::vector<LuaCapture> captures_;  // `size` open_capture: not closed yet.
  std::size_t depth_ = 0;
  std::string_view error_;
};

}
