#pragma once
// Parsers for individual arguments of data commands. On failure they write the error reply and
// return std::nullopt.

#include <cstdint>
#include <optional>
#include <string_view>

#include "resp/dispatch/command.h"
#include "resp/protocol/argument_reader.h"
#include "resp/protocol/texts.h"

namespace starling::resp {

// Ignores case. False if the command has no argument at `index`.
inline bool is_word_at(const DataCall& call, std::size_t index, std::string_view lower_case) {
  return index < call.arguments() && core::equals_ignoring_case(call.argument(index), lower_case);
}

// Writes the error, for a function that then returns none.
inline std::nullopt_t reply_error(DataCall& call, core::BytesView error) {
  return reply_error(call.reply, error);
}

// Returns what has been read from `in`, or else writes its error. No argument may be left.
template <typename Options>
std::optional<Options> options_or_error(DataCall& call, ArgumentReader& in, Options options) {
  if (!in.finish()) return reply_error(call, in.error());
  return options;
}

std::optional<std::int64_t> integer_at(DataCall& call, std::size_t index,
                                       std::string_view error = texts::not_an_integer);
// An integer that is at least `least`.
std::optional<std::uint64_t> count_at(DataCall& call, std::size_t index, std::int64_t least,
                                      std::string_view error);
std::optional<double> double_at(DataCall& call, std::size_t index,
                                std::string_view error = texts::not_a_float);

}
