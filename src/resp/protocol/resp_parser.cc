#include "resp/protocol/resp_parser.h"

#include <algorithm>
#include <optional>
#include <string_view>
#include <utility>

#include "core/assert.h"
#include "core/limits.h"
#include "resp/limits.h"
#include "resp/protocol/numbers.h"
#include "resp/protocol/texts.h"

namespace starling::resp {
namespace {

constexpr std::size_t crlf_bytes = 2;
constexpr std::size_t usual_arguments = 4;
// The largest argument of Redis. A larger one violates the protocol and ends the connection.
constexpr std::size_t skipped_bytes_max = 512 * 1024 * 1024;
constexpr std::string_view control_bytes =
    "control bytes in an inline command; is the client set up for TLS or the PROXY protocol?";

// A byte as Redis shows it in an error.
std::string shown(char byte) {
  return (byte >= ' ' && byte <= '~') ? std::string(1, byte) : std::string("?");
}

// Looks at the first line, which may be incomplete: a client of TLS would never complete it.
bool has_control_byte(core::BytesView input) {
  auto line = input.substr(0, input.find('\n'));
  if (line.ends_with('\r')) line.remove_suffix(1);
  return std::ranges::any_of(line, [](unsigned char byte) { return byte < ' ' || byte == 0x7F; });
}

// Why this whole line is no command; empty if it may be one. A web page can make a browser send any
// method, path and body to this port, but the first line always ends with the version of HTTP.
std::string_view foreign_protocol(core::BytesView line) {
  if (line.starts_with("PROXY ")) return "the PROXY protocol is not supported";
  const auto rest = line.substr(0, line.find_last_not_of("0123456789. ") + 1);
  if (rest.ends_with("HTTP/")) return "this port speaks the Redis protocol, not HTTP";
  return {};
}

// Reads the line `sign` number CRLF at `at`. Returns where the next line begins, and the number.
// Null: there is no such line, or the number has more than seven digits.
std::pair<const char*, std::size_t> pass_any_count(const char* at, const char* end, char sign) {
  constexpr std::size_t six_digits_max = 999'999;
  constexpr std::ptrdiff_t shortest = 4;
  if (end - at < shortest || *at != sign) return {};
  const bool has_leading_zero = at[1] == '0' && at[2] != '\r';
  const char* const first = ++at;
  std::size_t number = 0;
  for (; at < end && number <= six_digits_max; ++at) {
    const auto digit = static_cast<unsigned char>(*at - '0');
    if (digit > 9) break;
    number = 10 * number + digit;
  }
  const bool is_line = at > first && end - at >= 2 && at[0] == '\r' && at[1] == '\n';
  if (!is_line || has_leading_zero) return {};
  return {at + crlf_bytes, number};
}

// The same. Most numbers have one or two digits.
[[gnu::always_inline]] inline std::pair<const char*, std::size_t> pass_count(const char* at,
                                                                             const char* end,
                                                                             char sign) {
  if (end - at >= 5 && at[0] == sign) {
    const std::size_t first = static_cast<unsigned char>(at[1] - '1') + 1U;
    const std::size_t second = static_cast<unsigned char>(at[2] - '0');
    if (first <= 9 && at[2] == '\r' && at[3] == '\n') return {at + 4, first};
    if (first <= 9 && second <= 9 && at[3] == '\r' && at[4] == '\n') {
      return {at + 5, 10 * first + second};
    }
  }
  return pass_any_count(at, end, sign);
}

// Calls `take` with each argument of the command at the front of `input`, and moves past it. False,
// and `input` stays: the command is incomplete, has many or long arguments, or is malformed.
template <typename Take>
bool pass_whole(core::BytesView& input, Take take) {
  constexpr std::size_t arguments_max = 8;
  const char* const end = input.data() + input.size();
  auto [at, arguments] = pass_count(input.begin(), end, '*');
  if (arguments == 0 || arguments > arguments_max) return false;
  for (; arguments > 0; --arguments) {
    const auto [begin, bytes] = pass_count(at, end, '$');
    if (begin == nullptr || static_cast<std::size_t>(end - begin) < bytes + crlf_bytes) {
      return false;
    }
    take(core::BytesView{begin, bytes});
    at = begin + bytes + crlf_bytes;
  }
  input.remove_prefix(static_cast<std::size_t>(at - input.data()));
  return true;
}

}

RespParser::Outcome RespParser::next(core::BytesView& input, const ParserLimits& limits) {
  was_inline_ = false;
  if (parse_whole(input, limits)) return Outcome::command;
  while (state_ != State::broken) {
    if (state_ == State::payload) {
      if (!read_payload(input)) return Outcome::hungry;
      if (arguments_left_ == 0) {
        state_ = State::between;
        return std::exchange(is_too_large_, false) ? Outcome::too_large : Outcome::command;
      }
      state_ = State::bulk_header;
    }
    if (input.empty() || (!limits.accepts_long && is_long())) return Outcome::hungry;
    const auto step =
        state_ == State::between ? begin_command(input, limits) : begin_bulk(input, limits);
    if (step == Outcome::command || step == Outcome::broken) return step;
    if (input.empty() && state_ != State::payload) return Outcome::hungry;
  }
  return Outcome::broken;
}

// Most commands arrive whole and are small. The steps below read all others.
[[gnu::flatten]] bool RespParser::parse_whole(core::BytesView& input, const ParserLimits& limits) {
  if (state_ != State::between || !partial_line_.empty()) return false;
  auto rest = input;
  std::size_t taken = 0;
  const auto take = [&](core::BytesView argument) {
    if (taken == arguments_.size()) arguments_.emplace_back();
    auto& kept = arguments_[taken++];
    // The same argument of the command before usually has the same length.
    kept.size() == argument.size() ? void(argument.copy(kept.data(), kept.size()))
                                   : void(kept.assign(argument));
  };
  if (limits.is_trusted && pass_whole(rest, take) &&
      input.size() - rest.size() <= limits.command_bytes_max) {
    if (taken < arguments_.size()) arguments_.resize(taken);
    input = rest;
    return true;
  }
  arguments_.clear();
  return false;
}

// Returns `hungry` also when the next state can continue with the rest of `input`.
RespParser::Outcome RespParser::begin_command(core::BytesView& input, const ParserLimits& limits) {
  const char first = partial_line_.empty() ? input[0] : partial_line_[0];
  if (first == '\r' || first == '\n') {  // Empty lines between two commands are ignored.
    input.remove_prefix(1);
    return Outcome::hungry;
  }
  const bool is_multibulk = first == '*';
  const bool may_be_foreign = !is_multibulk && !limits.accepts_any_line;
  const bool has_lone_return = partial_line_.ends_with('\r') && input[0] != '\n';
  if (may_be_foreign && (has_lone_return || has_control_byte(input)))
    return fail(std::string{control_bytes});
  core::BytesView line;
  const char* too_long = is_multibulk ? "too big mbulk count string" : "too big inline request";
  if (!take_line(input, line, too_long)) {
    return state_ == State::broken ? Outcome::broken : Outcome::hungry;
  }
  if (!is_multibulk) {
    const auto foreign = may_be_foreign ? foreign_protocol(line) : "";
    if (!foreign.empty()) return fail(std::string{foreign});
    if (!split_inline(line, arguments_)) return fail("unbalanced quotes in request");
    if (!limits.is_trusted && arguments_.size() > limits::unproven_arguments_max)
      return fail("unauthenticated multibulk length");
    was_inline_ = !arguments_.empty();
    return was_inline_ ? Outcome::command : Outcome::hungry;
  }
  const auto count = parse_integer(line.substr(1));
  if (!count || *count > static_cast<std::int64_t>(limits.arguments_max)) {
    return fail("invalid multibulk length");
  }
  if (!limits.is_trusted && *count > static_cast<std::int64_t>(limits::unproven_arguments_max)) {
    return fail("unauthenticated multibulk length");
  }
  if (*count <= 0) return Outcome::hungry;  // Redis ignores an empty command.
  arguments_left_ = static_cast<std::size_t>(*count);
  arguments_.reserve(std::min(arguments_left_, usual_arguments));
  state_ = State::bulk_header;
  return Outcome::hungry;
}

RespParser::Outcome RespParser::begin_bulk(core::BytesView& input, const ParserLimits& limits) {
  const char first = partial_line_.empty() ? input[0] : partial_line_[0];
  core::BytesView line;
  if (first != '$') return fail("expected '$', got '" + shown(first) + "'");
  if (!take_line(input, line, "too big bulk count string")) {
    return state_ == State::broken ? Outcome::broken : Outcome::hungry;
  }
  const auto length = parse_integer(line.substr(1));
  if (!length || *length < 0) return fail("invalid bulk length");
  const auto bytes = static_cast<std::size_t>(*length);
  if (!limits.is_trusted && bytes > limits::unproven_bulk_bytes_max) {
    return fail("unauthenticated bulk length");
  }
  if (bytes > skipped_bytes_max) return fail("invalid bulk length");
  payload_left_ = bytes + crlf_bytes;
  state_ = State::payload;
  const auto memory = bytes_ + bytes + (arguments_.size() + 1) * sizeof(core::Bytes);
  const auto bytes_max = bytes <= core::limits::key_bytes_max
                             ? std::max(limits.command_bytes_max, limits.keys_bytes_max)
                             : limits.command_bytes_max;
  if (!is_too_large_ && (bytes_ + bytes > bytes_max || memory > limits.memory_bytes_max)) {
    is_too_large_ = true;
    if (bytes > limits.argument_bytes_max) {
      error_ = texts::value_too_large(limits.argument_bytes_max);
    } else if (bytes_ + bytes > bytes_max) {
      error_ = texts::command_too_large(bytes_max);
    } else {
      error_ = texts::too_many_arguments(arguments_.size());
    }
    arguments_.clear();
    bytes_ = 0;
  }
  if (is_too_large_) return Outcome::hungry;
  bytes_ += bytes;
  arguments_.emplace_back();
  // Reserve only for bytes that have arrived. Otherwise a client could take memory by announcing a
  // large argument.
  arguments_.back().reserve(std::min(bytes, input.size()));
  return Outcome::hungry;
}

// True when the payload and the two bytes after it have been consumed. Like Redis, it does not
// check that these are CRLF.
bool RespParser::read_payload(core::BytesView& input) {
  if (payload_left_ > crlf_bytes) {
    const auto part = std::min(payload_left_ - crlf_bytes, input.size());
    if (!is_too_large_) arguments_.back().append(input.substr(0, part));
    input.remove_prefix(part);
    payload_left_ -= part;
  }
  if (payload_left_ > crlf_bytes) return false;
  const auto end = std::min(payload_left_, input.size());
  input.remove_prefix(end);
  payload_left_ -= end;
  if (payload_left_ > 0) return false;
  --arguments_left_;
  return true;
}

// Consumes one line. `line` excludes the line end and is valid until the next call. False: the line
// is incomplete, or too long.
bool RespParser::take_line(core::BytesView& input, core::BytesView& line,
                           const char* when_too_long) {
  const auto end = input.find('\n');
  const auto length = partial_line_.size() + std::min(end, input.size());
  if (length > limits::command_line_bytes_max) {
    fail(when_too_long);
    return false;
  }
  if (end == core::BytesView::npos) {
    partial_line_ += input;
    input = {};
    return false;
  }
  if (partial_line_.empty()) {
    line = input.substr(0, end);
  } else {
    whole_line_ = std::exchange(partial_line_, {});
    whole_line_ += input.substr(0, end);
    line = whole_line_;
  }
  input.remove_prefix(end + 1);
  if (!line.empty() && line.back() == '\r') line.remove_suffix(1);
  return true;
}

RespParser::Outcome RespParser::fail(std::string what) {
  state_ = State::broken;
  error_ = "ERR Protocol error: " + std::move(what);
  arguments_.clear();
  return Outcome::broken;
}

Arguments RespParser::take_arguments() {
  STARLING_ASSERT(!arguments_.empty());
  bytes_ = 0;
  return std::exchange(arguments_, {});
}

[[gnu::flatten]] void RespParser::reuse(Arguments used) {
  constexpr std::size_t kept_bytes_max = 128;  // Of each.
  const auto is_small = [](const core::Bytes& one) { return one.capacity() <= kept_bytes_max; };
  if (used.size() <= usual_arguments && std::ranges::all_of(used, is_small)) {
    arguments_ = std::move(used);
  }
}

std::size_t RespParser::held_bytes() const {
  // Include the string objects: otherwise many empty arguments would count as nothing.
  const auto held = partial_line_.capacity() + whole_line_.capacity() +
                    arguments_.capacity() * sizeof(core::Bytes);
  const auto reserved =
      arguments_.empty() ? 0 : arguments_.back().capacity() - arguments_.back().size();
  return held + bytes_ - bytes_to_come() + reserved;
}

bool RespParser::is_long() const {
  return arguments_left_ > core::limits::few_keys && !arguments_.empty() &&
         held_bytes() > limits::client_free_bytes;
}

std::pair<std::size_t, std::size_t> RespParser::expected() const {
  const auto each = bytes_ / arguments_.size() + sizeof(core::Bytes);
  const auto arguments = arguments_.size() + arguments_left_;
  return {arguments, each * arguments};
}

std::size_t RespParser::bytes_to_come() const {
  const bool is_kept = !is_too_large_ && payload_left_ > crlf_bytes;
  return is_kept ? payload_left_ - crlf_bytes : 0;
}

[[gnu::flatten]] std::size_t pass_command(core::BytesView& input,
                                          std::span<core::BytesView> first) {
  auto rest = input;
  std::size_t count = 0;
  const auto note = [&](core::BytesView word) {
    if (count < first.size()) first[count++] = word;
  };
  if (!pass_whole(rest, note)) return 0;
  input = rest;
  return count;
}

namespace {

bool is_space(char byte) { return byte == ' ' || (byte >= '\t' && byte <= '\r'); }

std::optional<int> hex_digit(char byte) {
  if (byte >= '0' && byte <= '9') return byte - '0';
  if (byte >= 'a' && byte <= 'f') return byte - 'a' + 10;
  if (byte >= 'A' && byte <= 'F') return byte - 'A' + 10;
  return std::nullopt;
}

char escaped(char byte) {
  switch (byte) {
    case 'n':
      return '\n';
    case 'r':
      return '\r';
    case 't':
      return '\t';
    case 'b':
      return '\b';
    case 'a':
      return '\a';
    default:
      return byte;
  }
}

// Consumes a quoted word and its closing quote. `line` starts after the opening quote.
bool take_quoted(core::BytesView& line, char quote, core::Bytes& word) {
  while (!line.empty()) {
    const char byte = line[0];
    if (quote == '"' && byte == '\\' && line.size() >= 4 && line[1] == 'x' && hex_digit(line[2]) &&
        hex_digit(line[3])) {
      word.push_back(static_cast<char>(*hex_digit(line[2]) * 16 + *hex_digit(line[3])));
      line.remove_prefix(4);
    } else if (quote == '"' && byte == '\\' && line.size() >= 2) {
      word.push_back(escaped(line[1]));
      line.remove_prefix(2);
    } else if (quote == '\'' && line.starts_with("\\'")) {
      word.push_back('\'');
      line.remove_prefix(2);
    } else if (byte == quote) {
      line.remove_prefix(1);
      return line.empty() || is_space(line[0]);
    } else {
      word.push_back(byte);
      line.remove_prefix(1);
    }
  }
  return false;
}

}

bool split_inline(core::BytesView line, Arguments& arguments) {
  arguments.clear();
  while (true) {
    while (!line.empty() && is_space(line[0])) line.remove_prefix(1);
    if (line.empty()) return true;
    core::Bytes word;
    while (!line.empty() && !is_space(line[0])) {
      const char byte = line[0];
      line.remove_prefix(1);
      if (byte == '"' || byte == '\'') {
        if (!take_quoted(line, byte, word)) return false;
      } else {
        word.push_back(byte);
      }
    }
    arguments.push_back(std::move(word));
  }
}

}
