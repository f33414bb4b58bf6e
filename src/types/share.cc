#include "types/share.h"

#include <bit>
#include <utility>

#include "core/little_endian.h"

namespace starling::types {
namespace {

constexpr std::size_t sum_bytes = 24;  // With its reading.
constexpr std::size_t expiry_bytes = 16;

double score_of(Decimal sum) {
  return std::bit_cast<double>(static_cast<std::uint64_t>(sum.bits()));
}

void put_sum(core::Bytes& out, Decimal sum, core::Hlc at) {
  core::append_little_endian(out, static_cast<std::uint64_t>(sum.bits()), 8);
  core::append_little_endian(out, static_cast<std::uint64_t>(sum.bits() >> 64), 8);
  core::append_little_endian(out, at.value, 8);
}

}

double Share::gain_of_score() const { return score_of(sum) - score_of(taken); }

void Share::add_to_score(double amount) {
  sum = Decimal::from_bits(std::bit_cast<std::uint64_t>(score_of(sum) + amount));
}

// Parts at the end that were never set are left out.
core::Bytes Share::encode() const {
  core::Bytes out;
  out.reserve(2 * sum_bytes + expiry_bytes);
  put_sum(out, sum, added_at);
  const bool has_expiry = expiry_set_at != core::Hlc{};
  if (taken_at != core::Hlc{} || has_expiry) put_sum(out, taken, taken_at);
  if (has_expiry) {
    core::append_little_endian(out, expiry_ms, 8);
    core::append_little_endian(out, expiry_set_at.value, 8);
  }
  return out;
}

std::optional<Share> Share::decode(core::BytesView payload) {
  const auto size = payload.size();
  if (size != sum_bytes && size != 2 * sum_bytes && size != 2 * sum_bytes + expiry_bytes) {
    return std::nullopt;
  }
  const auto word = [&](std::size_t at) {
    return 8 * at < size ? core::little_endian_at(payload, 8 * at) : 0;
  };
  const auto sum_at = [&](std::size_t at) {
    return Decimal::from_bits(Decimal::Bits{word(at + 1)} << 64 | word(at));
  };
  return Share{sum_at(0), {word(2)}, sum_at(3), {word(5)}, word(6), {word(7)}};
}

// The numbers decide only between two copies of a store that have issued the same reading.
Share join(Share a, const Share& b) {
  if (std::pair{b.added_at, b.sum.bits()} > std::pair{a.added_at, a.sum.bits()}) {
    a.sum = b.sum;
    a.added_at = b.added_at;
  }
  if (std::pair{b.taken_at, b.taken.bits()} > std::pair{a.taken_at, a.taken.bits()}) {
    a.taken = b.taken;
    a.taken_at = b.taken_at;
  }
  if (std::pair{b.expiry_set_at, b.expiry_ms} > std::pair{a.expiry_set_at, a.expiry_ms}) {
    a.expiry_ms = b.expiry_ms;
    a.expiry_set_at = b.expiry_set_at;
  }
  return a;
}

}
