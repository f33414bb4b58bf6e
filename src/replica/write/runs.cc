#include "replica/write/runs.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "core/byte_reader.h"
#include "core/little_endian.h"
#include "core/prng.h"
#include "replica/limits.h"

namespace starling::replica {

// The stored form is the node id, then the two timestamps of each gap, 8 bytes each.
Runs::Runs(core::NodeId id, std::uint64_t seed, core::Hlc lease, core::BytesView saved)
    : id_{id}, seed_{seed}, unused_from_{lease} {
  core::ByteReader in{saved};
  if (in.node_id() != id) return;
  while (in.rest().size() >= 2 * 8) {
    const Gap gap{.begin = in.timestamp(), .end = in.timestamp()};
    // A salvaged store may have lost its lease, and can then issue these timestamps.
    if (gap.end <= lease && gaps_.size() < limits::run_gaps_max) gaps_.push_back(gap);
  }
}

bool Runs::is_interrupted_at(core::Now now) {
  const auto before = std::exchange(last_event_, now);
  if (!before) return true;
  const std::chrono::milliseconds by_wall{now.wall.ms - before->wall.ms};
  return now.instant - before->instant > limits::resume_after ||
         std::chrono::abs(by_wall) > limits::resume_after;
}

void Runs::begin(core::Hlc timestamp) {
  if (!is_gap_open()) gaps_.push_back({unused_from_, unused_from_});
  if (gaps_.size() > limits::run_gaps_max) gaps_.erase(gaps_.begin());
  gaps_.back().end = unused_from_ = std::max(unused_from_, timestamp);
  current_ = {timestamp, static_cast<std::uint16_t>(random_at(timestamp))};
  is_saved_ = false;
}

std::uint64_t Runs::random_at(core::Hlc timestamp) const {
  return core::mix(seed_ + timestamp.value);
}

bool Runs::may_have_issued(core::Hlc stamp) const {
  const auto has_stamp = [&](const Gap& gap) { return gap.begin <= stamp && stamp < gap.end; };
  return stamp < unused_from_ && std::ranges::none_of(gaps_, has_stamp);
}

std::optional<core::Bytes> Runs::take_unsaved() {
  if (std::exchange(is_saved_, true)) return std::nullopt;
  auto bytes = core::little_endian(id_.value);
  for (const auto& [begin, end] : gaps_) {
    core::append_little_endian(bytes, begin.value, 8);
    core::append_little_endian(bytes, end.value, 8);
  }
  return bytes;
}

}
