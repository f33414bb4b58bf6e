#include "replica/state/heard_writes.h"

#include <algorithm>

#include "core/little_endian.h"
#include "replica/limits.h"

namespace starling::replica {

// The stored form is a row of numbers: the id of this node, then each writer and its bound.
HeardWrites::HeardWrites(core::NodeId self, const stability::Stability& stability,
                         core::BytesView saved)
    : self_{self}, stability_{stability} {
  // Under another id, the store may have heard a copy of that writer.
  if (saved.size() < 8 || core::little_endian_at(saved) != self.value) return;
  for (std::size_t at = 8; at + 16 <= saved.size(); at += 16) {
    writers_[{core::little_endian_at(saved, at)}].saved = {core::little_endian_at(saved, at + 8)};
  }
}

void HeardWrites::on_rumours_taken(core::NodeId peer, core::Hlc newest, core::Hlc now) {
  auto& stream = streams_.try_emplace(peer, Stream{now}).first->second;
  stream.newest = std::max(stream.newest, newest);
}

void HeardWrites::on_rumours_missed(core::NodeId peer, core::Hlc now) {
  streams_.insert_or_assign(peer, Stream{now});
}

void HeardWrites::on_forwarded(core::NodeId origin, core::Hlc follows, core::Hlc newest) {
  if (!stability_.frontier_of(origin)) return;
  auto& stream = streams_[origin];
  if (follows > stream.newest) stream.gap_at = std::max(stream.gap_at, follows);
  stream.newest = std::max(stream.newest, newest);
}

void HeardWrites::on_element(std::uint64_t key_hash, const core::Stamp& stamp) {
  if (stamp.origin == self_ || !stability_.frontier_of(stamp.origin)) return;
  auto& writer = writers_[stamp.origin];
  writer.newest_element = std::max(writer.newest_element, stamp.hlc);
  if (dots_.size() < limits::heard_dots_max) dots_.emplace(key_hash, stamp);
}

core::Hlc HeardWrites::up_to(core::NodeId origin) const {
  const auto frontier = stability_.frontier_of(origin);
  if (!frontier || origin == self_) return {~std::uint64_t{0}};
  auto held = std::max(core::end_of(*frontier), stability_.proven_completeness());
  if (const auto writer = writers_.find(origin); writer != writers_.end()) {
    held = std::max(held, writer->second.saved);
  }
  const auto stream = streams_.find(origin);
  if (stream == streams_.end() || held < stream->second.gap_at) return held;
  auto taken = stream->second.newest;
  if (const auto open = merging_.lower_bound({origin, {}});
      open != merging_.end() && open->first == origin) {
    taken = std::min(taken, {open->second.value - 1});
  }
  return std::max(held, taken);
}

std::vector<core::Stamp> HeardWrites::dots_of(std::uint64_t key_hash) const {
  std::vector<core::Stamp> found;
  for (auto at = dots_.lower_bound({key_hash, {}}); at != dots_.end() && at->first == key_hash;
       ++at) {
    found.push_back(at->second);
  }
  return found;
}

std::optional<core::Bytes> HeardWrites::settle() {
  std::erase_if(writers_, [this](const auto& one) { return !stability_.frontier_of(one.first); });
  bool has_risen = false;
  for (auto& [id, writer] : writers_) {
    const auto bound = std::min(up_to(id), writer.newest_element);
    has_risen |= bound > writer.saved;
    writer.saved = std::max(writer.saved, bound);
  }
  std::erase_if(dots_,
                [this](const auto& dot) { return dot.second.hlc <= up_to(dot.second.origin); });
  if (!has_risen) return std::nullopt;
  auto bytes = core::little_endian(self_.value);
  for (const auto& [id, writer] : writers_) {
    bytes += core::little_endian(id.value) + core::little_endian(writer.saved.value);
  }
  return bytes;
}

}
