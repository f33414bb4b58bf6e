#include "stability/progress.h"

#include <cstddef>
#include <utility>

#include "core/little_endian.h"

namespace starling::stability {

core::Bytes Progress::encode() const {
  core::Bytes bytes;
  const auto put = [&](auto... numbers) { (core::append_little_endian(bytes, numbers, 8), ...); };
  put(spread.second, spreads_until.second, roster_hash, rests_on.second);
  put(settling.settled.value, settling.pending.value, settling.known_at.value);
  for (const auto& member : members) put(member.frontier.second, member.acknowledged.second);
  return bytes;
}

std::optional<Progress> Progress::decode(core::BytesView bytes) {
  constexpr std::size_t header_bytes = 56;
  constexpr std::size_t member_bytes = 16;
  if (bytes.size() < header_bytes || (bytes.size() - header_bytes) % member_bytes != 0)
    return std::nullopt;
  std::size_t at = 0;
  const auto next = [&] { return core::little_endian_at(bytes, std::exchange(at, at + 8)); };
  Progress progress{.spread = {next()},
                    .spreads_until = {next()},
                    .roster_hash = next(),
                    .rests_on = {next()},
                    .settling = {.settled = {next()}, .pending = {next()}, .known_at = {next()}}};
  while (at < bytes.size()) progress.members.push_back({{next()}, {next()}});
  return progress;
}

}
