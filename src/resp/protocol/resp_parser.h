#pragma once
// Parses client input into commands, sent either as RESP arrays of bulk strings or inline. Input is
// consumed incrementally, so a large value is copied only once.
//
//   between ─'*'─▶ bulk header ⇄ payload ──last one──▶ a command
//      └──any other first byte──▶ an inline command, or broken
//
// Error messages are identical to those in Redis, because clients match on them. The hiredis reader
// is unsuitable here: it accepts other types, nesting and any declared length, and its error
// messages differ.

#include <cstddef>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "core/bytes.h"

namespace starling::resp {

using Arguments = std::vector<core::Bytes>;

// May change between two commands.
struct ParserLimits {
  std::size_t arguments_max;
  std::size_t argument_bytes_max;
  std::size_t command_bytes_max;  // Sum over all arguments of one command.
  std::size_t memory_bytes_max;   // The same with the memory that each argument needs.
  bool is_trusted;                // False before AUTH: then much smaller limits hold.
  // False: the line may be of another protocol, and is refused if it looks like one.
  bool accepts_any_line;
  // Instead of `command_bytes_max`, if larger, as long as no argument is larger than a key may be.
  std::size_t keys_bytes_max = 0;
  // False: next() is `hungry` as soon as is_long(), and leaves the rest of the input.
  bool accepts_long = true;
};

class RespParser {
 public:
  enum class Outcome { hungry, command, too_large, broken };

  // Consumes `input` from the front until a command is complete or more input is needed (`hungry`).
  // In the other cases error() is the reply to send. `too_large`: the arguments of a command were
  // above their limit; it was read to its end and is gone. `broken`: the client has violated the
  // protocol, and the connection must be closed.
  Outcome next(core::BytesView& input, const ParserLimits& limits);

  // The command that next() announced; at least one argument.
  Arguments take_arguments();
  // That command was a plain line.
  bool was_inline() const { return was_inline_; }
  // Takes back the arguments of a command, whose memory the next one uses again. Call it between
  // take_arguments() and the following next().
  void reuse(Arguments used);
  const std::string& error() const { return error_; }
  // Memory that the unfinished command takes. Announced bytes that have not arrived do not count.
  std::size_t held_bytes() const;
  bool is_within_command() const { return state_ != State::between; }
  // The announced bytes of the present argument that have not arrived. Zero if the argument is
  // being skipped.
  std::size_t bytes_to_come() const;
  // The unfinished command has outgrown limits::client_free_bytes, and many arguments are to come.
  bool is_long() const;
  // The number of its arguments, and their memory as guessed from those so far. Requires is_long().
  std::pair<std::size_t, std::size_t> expected() const;
  // Takes the memory for the whole argument. From now on it counts as held.
  void reserve_argument() { arguments_.back().reserve(arguments_.back().size() + bytes_to_come()); }
  bool has_reserved_argument() const {
    return !arguments_.empty() &&
           arguments_.back().capacity() >= arguments_.back().size() + bytes_to_come();
  }

 private:
  enum class State { between, bulk_header, payload, broken };

  bool parse_whole(core::BytesView& input, const ParserLimits& limits);
  bool take_line(core::BytesView& input, core::BytesView& line, const char* when_too_long);
  Outcome begin_command(core::BytesView& input, const ParserLimits& limits);
  Outcome begin_bulk(core::BytesView& input, const ParserLimits& limits);
  bool read_payload(core::BytesView& input);
  Outcome fail(std::string what);

  State state_ = State::between;
  std::size_t arguments_left_ = 0;
  std::size_t payload_left_ = 0;  // With its CRLF.
  std::size_t bytes_ = 0;         // The size of the arguments so far.
  bool is_too_large_ = false;     // The rest of the command is skipped.
  bool was_inline_ = false;
  core::Bytes partial_line_;
  core::Bytes whole_line_;  // Owns the line that take_line returns when it arrived in pieces.
  Arguments arguments_;
  std::string error_;
};

// Looks at the command at the front of `input` without taking it: moves past it, and returns how
// many of `first` it has set to its words. Zero if it is incomplete, long or malformed.
std::size_t pass_command(core::BytesView& input, std::span<core::BytesView> first);

// Splits an inline command into words, with quotes and escapes as in redis-cli. False when a quote
// is not closed, or its closing quote is not followed by a space.
bool split_inline(core::BytesView line, Arguments& arguments);

}
