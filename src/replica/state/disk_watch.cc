#include "replica/state/disk_watch.h"

#include <algorithm>
#include <limits>
#include <string>
#include <utility>

#include "replica/limits.h"

namespace starling::replica {

DiskWatch::Bounds DiskWatch::bounds_for(const DiskMeasured& measured) const {
  const auto percent = measured.total_bytes / 100;
  const auto needed = std::min(measured.needed_bytes, limits::disk_full_bytes_max);
  return {.full = bounds_.full > 0 ? bounds_.full
                                   : std::min(percent * limits::disk_full_percent, needed),
          .low = bounds_.low > 0 ? bounds_.low
                                 : std::min(percent * limits::disk_low_percent, 2 * needed)};
}

bool DiskWatch::on_measured(const DiskMeasured& measured) {
  free_ = std::min(measured.free_bytes, measured.total_bytes);
  total_ = measured.total_bytes;
  // The store frees space in rounds, but only while the disk is low on space.
  const bool has_round_ended =
      std::exchange(times_freed_, measured.times_freed) != measured.times_freed ||
      !is_low_on_space();
  if (lent_ > 0 && has_round_ended && --loan_rounds_left_ == 0) lent_ = 0;
  const auto bounds = bounds_for(measured);
  const auto is_below = [](std::uint64_t free, std::uint64_t bound, bool was_below) {
    return free < (was_below ? bound / 4 * 5 : bound);
  };
  auto state = State::normal;
  if (is_below(free_, bounds.low, is_low_on_space())) state = State::low;
  // The reserve is there for compactions, so one that uses it must not make the node refuse writes.
  const auto borrowed = lent_ + (is_full() ? 0 : measured.transient_bytes);
  if (measured.is_out_of_space || is_below(free_ + borrowed, bounds.full, is_full()))
    state = State::full;
  reserve_ = bounds.full;
  is_out_of_space_ = measured.is_out_of_space;
  const bool has_changed = state != state_ || measured.is_out_of_inodes != is_out_of_inodes_;
  state_ = state;
  is_out_of_inodes_ = measured.is_out_of_inodes;
  return has_changed;
}

void DiskWatch::lend_reserve(std::uint64_t bytes) {
  lent_ = bytes;
  loan_rounds_left_ = limits::loan_rounds;
}

// The store writes each value twice, to the log and to a table, and may be behind with the latter.
// A delete takes about five times the bytes that are counted for it.
std::uint64_t DiskWatch::allowance() const {
  if (total_ == 0) return std::numeric_limits<std::uint64_t>::max();
  if (!is_full()) return std::max(free_ - std::min(free_, reserve_), reserve_ / 2) / 4;
  return has_space_for_peers() ? free_ / 16 : free_ / 64;
}

// Rounded up, but a disk with at least 1 % free is never at 100.
std::uint64_t DiskWatch::used_percent() const {
  return total_ < 100 ? 0 : 100 - std::min<std::uint64_t>(free_ / (total_ / 100), 100);
}

core::Notice DiskWatch::notice() const {
  if (is_out_of_inodes_) {
    return {core::Severity::alarm, "disk",
            "the disk has no free inodes: writes and deletes are refused until other files are "
            "removed; reads still work. Check df -i"};
  }
  const auto used = "the disk is " + std::to_string(used_percent()) + " % full: ";
  if (is_full()) {
    return {core::Severity::alarm, "disk",
            used + "writes are refused until space is freed; reads and deletes still work"};
  }
  if (is_low_on_space())
    return {core::Severity::warning, "disk", used + "repair fetches only the records that fit"};
  return {core::Severity::info, "disk", used + "all data is accepted again"};
}

}
