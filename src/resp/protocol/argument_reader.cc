#include "resp/protocol/argument_reader.h"

#include "core/limits.h"
#include "resp/protocol/numbers.h"

namespace starling::resp {

bool ArgumentReader::accept(std::string_view word, std::size_t values) {
  if (remaining() <= values || !core::equals_ignoring_case(arguments_[position_], word))
    return false;
  ++position_;
  return true;
}

const core::Bytes& ArgumentReader::next() {
  static const core::Bytes missing;
  require(has_more());
  return has_more() ? arguments_[position_++] : missing;
}

core::BytesView ArgumentReader::key() {
  const core::BytesView bytes = next();
  require(bytes.size() <= core::limits::key_bytes_max, texts::key_too_large);
  return has_failed() ? core::BytesView{} : bytes;
}

std::int64_t ArgumentReader::integer(std::string_view error) {
  const auto value = parse_integer(next());
  require(value.has_value(), error);
  return value.value_or(0);
}

std::uint64_t ArgumentReader::number(std::uint64_t least, std::uint64_t most,
                                     std::string_view error) {
  const auto value = parse_unsigned(next());
  require(value && *value >= least && *value <= most, error);
  return has_failed() ? 0 : *value;
}

double ArgumentReader::real(std::string_view error) {
  const auto value = parse_double(next());
  require(value.has_value(), error);
  return value.value_or(0);
}

void ArgumentReader::fail(std::string_view error) {
  if (!has_failed()) error_ = error;
  position_ = arguments_.size();
}

bool ArgumentReader::finish() {
  require(!has_more());
  return !has_failed();
}

}
