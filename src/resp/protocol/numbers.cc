#include "resp/protocol/numbers.h"

#include <array>
#include <charconv>
#include <cmath>
#include <system_error>

#include "resp/protocol/texts.h"
#include "text/numbers.h"

namespace starling::resp {
namespace {

template <typename Number>
std::optional<Number> parse(core::BytesView text, core::BytesView digits) {
  const bool is_canonical = !digits.empty() && (digits[0] != '0' || text == "0");
  if (!is_canonical || digits[0] < '0' || digits[0] > '9') return std::nullopt;
  return text::parse_number<Number>(text);
}

}

std::optional<std::int64_t> parse_integer(core::BytesView text) {
  return parse<std::int64_t>(text, text.starts_with('-') ? text.substr(1) : text);
}

std::optional<std::uint64_t> parse_unsigned(core::BytesView text) {
  return parse<std::uint64_t>(text, text);
}

std::optional<double> parse_double(core::BytesView text) {
  if (text.starts_with('+') && !text.starts_with("+-")) text.remove_prefix(1);
  double number = 0;
  const auto [stop, error] = std::from_chars(text.begin(), text.end(), number);
  if (error != std::errc{} || stop != text.end() || std::isnan(number)) return std::nullopt;
  return number;
}

std::string format_double(double number) {
  if (std::isnan(number)) return "nan";
  if (std::isinf(number)) return number < 0 ? "-inf" : "inf";
  if (std::abs(number) <= 0x1p62 && number == std::trunc(number)) {
    return std::to_string(static_cast<std::int64_t>(number));
  }
  std::array<char, 32> buffer;
  const auto written =
      std::to_chars(buffer.begin(), buffer.end(), number, std::chars_format::scientific);
  const std::string_view text{buffer.begin(), written.ptr};  // As in "-1.25e+07".
  const auto e = text.find('e');
  const int magnitude = text::leading_number<int>(text.substr(e + 2));
  const int exponent = text[e + 1] == '-' ? -magnitude : magnitude;
  std::string digits{text.substr(0, e)};
  std::erase_if(digits, [](char digit) { return digit < '0'; });
  const int places = static_cast<int>(digits.size()) - 1 - exponent;  // Behind the point.
  if (places < -7 || (places >= 7 && magnitude >= 4)) {
    return std::string{text.substr(0, e + 2)} + std::to_string(magnitude);
  }
  if (places <= 0) {
    digits.append(static_cast<std::size_t>(-places), '0');
  } else if (exponent >= 0) {
    digits.insert(static_cast<std::size_t>(exponent) + 1, ".");
  } else {
    digits = "0." + std::string(static_cast<std::size_t>(magnitude) - 1, '0') + digits;
  }
  return number < 0 ? "-" + digits : digits;
}

std::expected<core::Space, std::string_view> parse_database(core::BytesView text) {
  const auto number = parse_integer(text);
  if (!number) return std::unexpected(texts::not_an_integer);
  if (*number < 0 || *number >= core::databases) return std::unexpected(texts::no_database);
  return static_cast<core::Space>(*number);
}

}
