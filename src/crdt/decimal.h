#pragma once
// The number type for counters: a 128-bit fixed-point decimal with 17 places. Sums are exact and
// identical on all processors. The range is ±1.7e21, which includes every 64-bit integer.

#include <cstdint>
#include <optional>

#include "core/bytes.h"

namespace starling::crdt {

class Decimal {
 public:
  using Bits = unsigned __int128;  // Two's complement, in units of 1e-17.
  static constexpr std::uint64_t units_of_one = 100'000'000'000'000'000;

  constexpr Decimal() = default;
  static constexpr Decimal from_bits(Bits bits) { return Decimal{bits}; }
  static Decimal from_integer(std::int64_t number);
  // Parses digits with an optional sign, point and exponent, rounding to 17 places. Returns none if
  // the text is not a valid number or is out of range.
  static std::optional<Decimal> parse(core::BytesView text);

  constexpr Bits bits() const { return bits_; }
  // Without an exponent, and without zeros at the end of a fraction.
  core::Bytes text() const;
  // None: the sum is out of range.
  std::optional<Decimal> checked_sum(Decimal other) const;

  // These wrap around. So the difference of two running sums is right, however large they are.
  friend constexpr Decimal operator+(Decimal a, Decimal b) { return Decimal{a.bits_ + b.bits_}; }
  friend constexpr Decimal operator-(Decimal a, Decimal b) { return Decimal{a.bits_ - b.bits_}; }
  friend constexpr bool operator==(Decimal, Decimal) = default;

 private:
  explicit constexpr Decimal(Bits bits) : bits_{bits} {}

  Bits bits_ = 0;
};

}
