#include "stability/window.h"

#include <algorithm>
#include <ranges>

#include "core/guards.h"

namespace starling::stability {

core::Hlc passable(const Window& window, const core::AgeHistogram& dead, core::Hlc horizon,
                   core::Hlc acknowledged) {
  if (window.keep_ms == 0 || !core::holds(core::Guard::tombstone_window)) return acknowledged;
  const auto by_age =
      core::Hlc::from_ms(acknowledged.ms() - std::min(acknowledged.ms(), window.keep_ms));
  if (dead.total() <= window.bytes_max) return by_age;

  core::Hlc by_size;
  std::uint64_t kept = 0;
  for (const auto& bucket : dead.buckets() | std::views::reverse) {
    const auto end = core::end_of(bucket.last);
    if (end <= horizon) break;
    if (end > acknowledged) continue;
    if (kept <= window.bytes_max / 4 * 3) by_size = end;
    kept += bucket.bytes;
    if (kept > window.bytes_max) return std::max(by_age, by_size);
  }
  return by_age;
}

}
