#include "types/share.h"

#include <array>
#include <bit>
#include <tuple>
#include <utility>

#include "core/little_endian.h"

namespace starling::types {
namespace {

constexpr std::size_t sum_bytes = 24;  // With its reading.

double score_of(Decimal sum) {
  return std::bit_cast<double>(static_cast<std::uint64_t>(sum.bits()));
}

char* put_sum(char* out, Decimal sum, core::Hlc at) {
  out = core::put_little_endian(out, static_cast<std::uint64_t>(sum.bits()));
  out = core::put_little_endian(out, static_cast<std::uint64_t>(sum.bits() >> 64));
  return core::put_little_endian(out, at.value);
}

}

double Share::gain_of_score() const { return score_of(sum) - score_of(taken); }

void Share::add_to_score(double amount) {
  sum = Decimal::from_bits(std::bit_cast<std::uint64_t>(score_of(sum) + amount));
}

void Share::take_up_to(const Earlier& earlier) {
  if (earlier.added_at <= taken_at) return;
  taken = earlier.sum;
  taken_at = earlier.added_at;
}

void Share::note_heard(core::FunctionRef<bool(core::Hlc)> is_heard) {
  const Earlier last{sum, added_at};
  if (is_heard(added_at)) {
    heard = last;
    sent = {};
  } else if (sent == Earlier{}) {
    sent = last;
  } else if (is_heard(sent.added_at)) {
    heard = std::exchange(sent, last);
  }
}

// The sum, then `taken`, `heard` and `sent` as far as they are set. If one of the last two is, a
// byte at the end has a bit for each of the three.
core::Bytes Share::encode() const {
  std::array<char, 4 * sum_bytes + 1> out;
  char* end = put_sum(out.data(), sum, added_at);
  int mask = 0;
  int bit = 1;
  for (const auto& part : {Earlier{taken, taken_at}, heard, sent}) {
    if (part.added_at != core::Hlc{}) {
      end = put_sum(end, part.sum, part.added_at);
      mask |= bit;
    }
    bit *= 2;
  }
  if (mask > 1) *end++ = static_cast<char>(mask);
  return {out.data(), end};
}

std::optional<Share> Share::decode(core::BytesView payload) {
  const bool has_mask = payload.size() % sum_bytes == 1;
  const unsigned mask =
      has_mask ? static_cast<unsigned char>(payload.back()) : payload.size() > sum_bytes;
  if (mask > 7 || payload.size() != (1 + std::popcount(mask)) * sum_bytes + (mask > 1))
    return std::nullopt;
  const auto next = [&](bool is_there) -> Earlier {
    if (!is_there) return {};
    const auto part = std::exchange(payload, payload.substr(sum_bytes));
    const auto bits =
        Decimal::Bits{core::little_endian_at(part, 8)} << 64 | core::little_endian_at(part);
    return {Decimal::from_bits(bits), {core::little_endian_at(part, 16)}};
  };
  const auto added = next(true);
  const auto replaced = next((mask & 1) != 0);
  return Share{added.sum,         added.added_at,        replaced.sum,
               replaced.added_at, next((mask & 2) != 0), next((mask & 4) != 0)};
}

// The numbers decide only between two copies of a store that have issued the same reading.
Share join(Share a, const Share& b) {
  const auto own_parts = [](const Share& one) {
    return std::tuple{one.added_at,         one.sum.bits(),    one.heard.added_at,
                      one.heard.sum.bits(), one.sent.added_at, one.sent.sum.bits()};
  };
  if (own_parts(b) > own_parts(a)) {
    a.heard = b.heard;
    a.sent = b.sent;
    a.sum = b.sum;
    a.added_at = b.added_at;
  }
  if (std::pair{b.taken_at, b.taken.bits()} > std::pair{a.taken_at, a.taken.bits()}) {
    a.taken = b.taken;
    a.taken_at = b.taken_at;
  }
  return a;
}

}
