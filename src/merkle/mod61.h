#pragma once
// Arithmetic modulo the Mersenne prime 2^61 - 1, which supports division and reduces with a shift.

#include <compare>
#include <cstdint>

namespace starling::merkle {

struct Mod61 {
  static constexpr std::uint64_t prime = (std::uint64_t{1} << 61) - 1;

  std::uint64_t value = 0;  // Below the prime.

  static constexpr Mod61 of(std::uint64_t number) {
    return {subtract_once((number & prime) + (number >> 61))};
  }

  friend constexpr auto operator<=>(Mod61, Mod61) = default;

  friend constexpr Mod61 operator+(Mod61 a, Mod61 b) { return {subtract_once(a.value + b.value)}; }
  friend constexpr Mod61 operator-(Mod61 a, Mod61 b) {
    return {subtract_once(a.value + (prime - b.value))};
  }
  friend constexpr Mod61 operator*(Mod61 a, Mod61 b) {
    const auto product = static_cast<unsigned __int128>(a.value) * b.value;
    const auto low = static_cast<std::uint64_t>(product) & prime;
    return {subtract_once(low + static_cast<std::uint64_t>(product >> 61))};
  }
  // `b` must not be zero. Its inverse is b^(prime - 2), by Fermat's little theorem.
  friend constexpr Mod61 operator/(Mod61 a, Mod61 b) {
    for (auto power = prime - 2; power > 0; power >>= 1) {
      if (power & 1) a = a * b;
      b = b * b;
    }
    return a;
  }

 private:
  static constexpr std::uint64_t subtract_once(std::uint64_t number) {
    const auto less = number - prime;  // The number is below twice the prime.
    return static_cast<std::int64_t>(less) < 0 ? number : less;
  }
};

}
