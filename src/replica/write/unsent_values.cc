#include "replica/write/unsent_values.h"

#include <algorithm>
#include <ranges>

#include "core/assert.h"
#include "core/limits.h"
#include "replica/limits.h"

namespace starling::replica {

void UnsentValues::on_write(core::Hlc made, std::size_t bytes) {
  recent_.push_back({.made = made, .group = {.first = made, .offset = bytes_}});
  bytes_ += bytes;
  while (!recent_.empty() &&
         bytes_ - recent_.front().group.offset > core::limits::rumour_group_bytes_max) {
    recent_.pop_front();
  }
}

bool UnsentValues::can_group(core::Hlc value, core::Hlc now, std::size_t call_bytes) const {
  // A peer needs the last version of each cut, or its root at that cut would differ from ours.
  if (core::cut_of(value) != core::cut_of(now)) return false;
  const auto write = std::ranges::lower_bound(recent_, value, {}, &Write::made);
  if (write == recent_.end() || write->made != value) return false;
  if (write->group.first.ms() + limits::rumour_group_ms_max < now.ms()) return false;
  return bytes_ - write->group.offset + call_bytes <= core::limits::rumour_group_bytes_max;
}

void UnsentValues::withhold(core::Hlc value, core::Hlc successor) {
  withheld_.emplace(successor, value);
  const auto first = std::ranges::lower_bound(recent_, value, {}, &Write::made);
  for (auto later = first; later != recent_.end(); ++later) later->group = first->group;
}

core::Hlc UnsentValues::take_withheld(core::Hlc successor) {
  const auto found = withheld_.extract(successor);
  return found ? found.mapped() : core::Hlc{};
}

void UnsentValues::on_durable(core::Hlc below, core::Instant now) {
  on_time(now);
  for (auto at = expected_.lower_bound(below); at != expected_.begin();) {
    auto& deadline = (--at)->second;
    if (deadline) break;  // So have all older ones.
    deadline = now + limits::ttl_wait;
  }
}

void UnsentValues::on_time(core::Instant now) {
  while (next_deadline() && *next_deadline() <= now) expected_.erase(expected_.begin());
}

std::optional<core::Instant> UnsentValues::next_deadline() const {
  return expected_.empty() ? std::nullopt : expected_.begin()->second;
}

core::Hlc UnsentValues::send_bound() const {
  auto bound = expected_.empty() ? core::Hlc{~std::uint64_t{0}} : expected_.begin()->first;
  for (const auto value : withheld_ | std::views::values) bound = std::min(bound, value);
  return bound;
}

void UnsentValues::on_sent(core::Hlc up_to) { sent_up_to_ = std::max(sent_up_to_, up_to); }

void UnsentValues::end_read() {
  STARLING_ASSERT(reads_ > 0);
  --reads_;
}

}
