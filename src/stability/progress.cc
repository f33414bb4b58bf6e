#include "stability/progress.h"

#include "core/byte_reader.h"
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
  core::ByteReader in{bytes};
  Progress progress{
      .spread = in.cut(),
      .spreads_until = in.cut(),
      .roster_hash = in.number(),
      .rests_on = in.cut(),
      .settling = {
          .settled = in.timestamp(), .pending = in.timestamp(), .known_at = in.timestamp()}};
  while (!in.is_at_end())
    progress.members.push_back({.frontier = in.cut(), .acknowledged = in.cut()});
  if (in.is_truncated()) return std::nullopt;
  return progress;
}

}
