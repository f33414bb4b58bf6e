#pragma once
// Reads the options of a command from left to right, and remembers the first error.
//
// After an error the reader behaves as if no arguments were left: no option matches, and values are
// empty or zero. So a parser needs to check only once, before it acts on what it has read:
//
//   ArgumentReader in{request.arguments, 2};
//   while (in.has_more()) {
//     if (in.accept_flag("force", is_forced)) continue;
//     in.require(in.accept("count"));
//     count = in.number(1, count_max);
//   }
//   if (in.has_failed()) return reply.error(in.error());

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "core/bytes.h"
#include "resp/protocol/texts.h"

namespace starling::resp {

class ArgumentReader {
 public:
  // Starts at the index `first`, which may be the end. The arguments must outlive the reader.
  ArgumentReader(std::span<const core::Bytes> arguments, std::size_t first)
      : arguments_{arguments}, position_{first} {}

  std::size_t position() const { return position_; }  // The index of the next argument.
  std::size_t remaining() const { return arguments_.size() - position_; }
  bool has_more() const { return remaining() > 0; }

  // Consumes the next argument if it is `word` and at least `values` arguments follow it. `word`
  // must be in lower case; the argument may be in any case.
  bool accept(std::string_view word, std::size_t values = 0);
  // The same, but exactly `values` arguments must follow.
  bool accept_last(std::string_view word, std::size_t values = 0) {
    return remaining() == values + 1 && accept(word);
  }
  // Like accept(), and sets `flag` if the word is there.
  bool accept_flag(std::string_view word, bool& flag) { return accept(word) && (flag = true); }

  // Each of these consumes one argument. If there is none, that is a syntax error.
  const core::Bytes& next();
  core::BytesView key();  // A key or prefix, no longer than a key may be.
  std::int64_t integer(std::string_view error = texts::not_an_integer);
  std::uint64_t number(std::uint64_t least = 0, std::uint64_t most = UINT64_MAX,
                       std::string_view error = texts::not_an_integer);
  double real(std::string_view error = texts::not_a_float);

  void fail(std::string_view error = texts::syntax);
  void require(bool condition, std::string_view error = texts::syntax) {
    if (!condition) fail(error);
  }
  // Fails with a syntax error if arguments are left. False: there has been an error.
  bool finish();
  bool has_failed() const { return !error_.empty(); }
  const std::string& error() const { return error_; }

 private:
  std::span<const core::Bytes> arguments_;
  std::size_t position_;
  std::string error_;
};

}
