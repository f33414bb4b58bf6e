#pragma once
// Redis-compatible number parsing and formatting.

#include <cstdint>
#include <expected>
#include <optional>
#include <string>
#include <string_view>

#include "core/bytes.h"
#include "core/key.h"

namespace starling::resp {

// No plus sign, no leading zero, no space, within 64 bits.
std::optional<std::int64_t> parse_integer(core::BytesView text);
std::optional<std::uint64_t> parse_unsigned(core::BytesView text);
// Also "inf", "+inf" and "-inf", but not NaN, and nothing that is too large for a double.
std::optional<double> parse_double(core::BytesView text);
// The fewest digits that parse to the same number. Only very large and very small numbers get an
// exponent.
std::string format_double(double number);
// The number of a database, or the text of the error.
std::expected<core::Space, std::string_view> parse_database(core::BytesView text);

}
