#include "pacing/refusal_backoff.h"

#include <algorithm>
#include <chrono>
#include <ranges>

#include "core/limits.h"

namespace starling::pacing {
namespace {

using namespace std::chrono_literals;

// After this time, the pause is as long as the refusal has lasted.
constexpr std::chrono::seconds refusal_ramp = 15min;
constexpr std::chrono::seconds temporary_refusal_ramp = 4h;
// The caller's own delays may add this much to a pause. After that, it has stopped trying.
constexpr core::Duration retry_slack = 15min;
constexpr core::Duration refusal_remembered_for = 24h;
constexpr std::size_t refusal_causes_max = 8;
constexpr std::size_t refusing_addresses_max = core::limits::roster_members_max;

}

core::Duration RefusalBackoff::on_refused(const std::string& address, const Refusal& refusal,
                                          core::Instant now) {
  if (!entries_.contains(address)) drop_old_entries(now);
  auto& entry = entries_[address];
  if (now <= entry.due_at() + retry_slack) entry.refused_for += now - entry.refused_at;
  entry.refused_for = std::min(entry.refused_for, refusal_remembered_for);
  entry.refused_at = now;
  on_change(address, refusal.cause);

  const auto refusing = std::ranges::count_if(std::views::values(entries_), [now](const auto& one) {
    return now <= one.due_at() + retry_slack;
  });
  const auto longest = longest_ * refusing * static_cast<std::int64_t>(refusal.shares);
  const auto ramp = refusal.is_temporary ? temporary_refusal_ramp : refusal_ramp;
  const auto grown = entry.refused_for / ramp.count() * (entry.refused_for / 1s);
  entry.pause = now < suspended_until_ ? core::Duration{} : std::min(grown, longest);
  entry.is_paused = true;
  return entry.pause;
}

void RefusalBackoff::on_change(const std::string& address, const std::string& cause) {
  const auto found = entries_.find(address);
  if (found == entries_.end()) return;
  auto& entry = found->second;
  if (entry.causes.size() >= refusal_causes_max || !entry.causes.insert(cause).second) return;
  entry.refused_for = entry.pause = {};
}

void RefusalBackoff::end_pause(const std::string& address) {
  if (const auto found = entries_.find(address); found != entries_.end())
    found->second.is_paused = false;
}

void RefusalBackoff::suspend(core::Instant until) {
  suspended_until_ = std::max(suspended_until_, until);
  for (auto& entry : std::views::values(entries_)) entry.is_paused = false;
}

core::Instant RefusalBackoff::retry_at(const std::string& address) const {
  const auto found = entries_.find(address);
  if (found == entries_.end() || !found->second.is_paused) return {};
  return found->second.due_at();
}

void RefusalBackoff::drop_old_entries(core::Instant now) {
  std::erase_if(entries_, [now](const auto& one) {
    return now > one.second.due_at() + refusal_remembered_for;
  });
  if (entries_.size() < refusing_addresses_max) return;
  entries_.erase(
      std::ranges::min_element(entries_, {}, [](const auto& one) { return one.second.due_at(); }));
}

}
