#include "resp/data/arguments.h"

#include "resp/protocol/numbers.h"

namespace starling::resp {

std::optional<std::int64_t> integer_at(DataCall& call, std::size_t index, std::string_view error) {
  const auto number = parse_integer(call.argument(index));
  return number ? number : reply_error(call, error);
}

std::optional<std::uint64_t> count_at(DataCall& call, std::size_t index, std::int64_t least,
                                      std::string_view error) {
  const auto number = parse_integer(call.argument(index));
  if (!number || *number < least) return reply_error(call, error);
  return static_cast<std::uint64_t>(*number);
}

std::optional<double> double_at(DataCall& call, std::size_t index, std::string_view error) {
  const auto number = parse_double(call.argument(index));
  return number ? number : reply_error(call, error);
}

}
