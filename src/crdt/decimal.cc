#include "crdt/decimal.h"

#include <algorithm>
#include <string>

#include "text/numbers.h"

namespace starling::crdt {
namespace {

using Bits = Decimal::Bits;

constexpr int places = 17;
constexpr Bits largest = ~Bits{0} >> 1;
constexpr std::size_t number_bytes_max = 5 * 1024;  // As in Redis.

bool is_all_digits(core::BytesView text) {
  return std::ranges::all_of(text, [](char digit) { return '0' <= digit && digit <= '9'; });
}

// Removes a sign from the front. True: it was a minus.
bool take_sign(core::BytesView& text) {
  const bool is_negative = text.starts_with('-');
  if (is_negative || text.starts_with('+')) text.remove_prefix(1);
  return is_negative;
}

std::optional<int> parse_exponent(core::BytesView text) {
  const bool is_negative = take_sign(text);
  const auto exponent = text::parse_number<std::uint16_t>(text);
  if (!exponent) return std::nullopt;
  return is_negative ? -*exponent : *exponent;
}

// The number that the first `count` digits make, with zeros behind them if there are fewer. The
// next digit rounds it.
std::optional<Bits> leading_number(core::BytesView digits, std::int64_t count) {
  const auto digit_at = [&](std::int64_t at) {
    const auto index = static_cast<std::size_t>(at);
    return at >= 0 && index < digits.size() ? static_cast<unsigned>(digits[index] - '0') : 0;
  };
  Bits number = 0;
  for (std::int64_t at = 0; at < count; ++at) {
    if (number >= largest / 10) return std::nullopt;
    number = number * 10 + digit_at(at);
  }
  return number + (digit_at(count) >= 5 ? 1 : 0);
}

}

Decimal Decimal::from_integer(std::int64_t number) {
  return Decimal{static_cast<Bits>(static_cast<__int128>(number)) * units_of_one};
}

std::optional<Decimal> Decimal::parse(core::BytesView text) {
  if (text.size() > number_bytes_max) return std::nullopt;
  const bool is_negative = take_sign(text);
  const auto e = text.find_first_of("eE");
  const auto exponent = e == text.npos ? 0 : parse_exponent(text.substr(e + 1));
  text = text.substr(0, e);
  const auto whole = text.substr(0, text.find('.'));
  const auto digits =
      core::Bytes{whole}.append(text.substr(std::min(whole.size() + 1, text.size())));
  if (!exponent || digits.empty() || !is_all_digits(digits)) return std::nullopt;
  const auto units = leading_number(digits, std::ssize(whole) + *exponent + places);
  if (!units) return std::nullopt;
  return Decimal{is_negative ? -*units : *units};
}

core::Bytes Decimal::text() const {
  const bool is_negative = bits_ > largest;
  const auto units = is_negative ? -bits_ : bits_;
  const auto padded = [](Bits number) {
    return std::to_string(static_cast<std::uint64_t>(number) + units_of_one).substr(1);
  };
  const auto whole = units / units_of_one;
  core::Bytes text{is_negative ? "-" : ""};
  if (whole < units_of_one) {
    text += std::to_string(static_cast<std::uint64_t>(whole));
  } else {
    text += std::to_string(static_cast<std::uint64_t>(whole / units_of_one)) +
            padded(whole % units_of_one);
  }
  if (units == whole * units_of_one) return text;
  text += '.' + padded(units % units_of_one);
  text.resize(text.find_last_not_of('0') + 1);
  return text;
}

std::optional<Decimal> Decimal::checked_sum(Decimal other) const {
  __int128 sum = 0;
  const bool is_out_of_range = __builtin_add_overflow(static_cast<__int128>(bits_),
                                                      static_cast<__int128>(other.bits_), &sum);
  if (is_out_of_range) return std::nullopt;
  return Decimal{static_cast<Bits>(sum)};
}

}
