#include "replica/jobs/prefix_waits.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"
#include "core/key.h"
#include "replica/limits.h"

namespace starling::replica {

bool PrefixWaits::is_full() const { return waits_.size() >= limits::prefix_waits_max; }

void PrefixWaits::add(Request request) {
  STARLING_ASSERT(!is_full());
  const auto& keys = request.keys;
  std::vector unlisted{core::siblings_of(keys), core::elements_of(keys), keys};
  waits_.emplace(++arrivals_, Wait{std::move(request), std::move(unlisted)});
}

void PrefixWaits::cancel(std::uint64_t client) {
  std::erase_if(waits_, [client](const auto& one) { return one.second.client == client; });
}

void PrefixWaits::on_stored(core::BytesView key, const core::RecordHead& head) {
  if (waits_.empty()) return;
  const auto base = core::key_for_users(key);
  for (auto& [number, wait] : waits_) {
    if (wait.keys.contains(base)) note(wait, key, head);
  }
}

void PrefixWaits::note(Wait& wait, core::BytesView key, const core::RecordHead& head) const {
  for (const auto& stamp : {head.stamp, head.made()}) {
    if (heard_.holds_up_to(stamp)) continue;
    // So many writers include one that has no bound, and the wait cannot succeed anyway.
    if (wait.awaited.size() > limits::heard_writers_max) return;
    auto& awaited = wait.awaited[stamp.origin];
    awaited = std::max(awaited, stamp.hlc);
    if (stamp < wait.example || heard_.holds_up_to(wait.example)) {
      wait.example = stamp;
      wait.example_key = core::key_for_users(key);
    }
  }
}

std::optional<core::NodeId> PrefixWaits::awaited_writer(const Wait& wait) const {
  for (const auto& [origin, hlc] : wait.awaited) {
    if (!heard_.holds_up_to({hlc, origin})) return origin;
  }
  return std::nullopt;
}

void PrefixWaits::end_turn() {
  if (waits_.empty()) return;
  const bool may_have_early = !writer_.knows_stored_writers() || heard_.has_gaps();
  for (auto next = waits_.begin(); next != waits_.end();) {
    auto& wait = next->second;
    if (is_paused_ || (may_have_early && (!wait.unlisted.empty() || awaited_writer(wait)))) {
      ++next;
      continue;
    }
    // After a restart without a network, the same call must succeed again.
    writer_.save_heard();
    storage_.outbox.after_written([done = std::move(wait.done)]() mutable { done(std::nullopt); });
    next = waits_.erase(next);
  }
  if (!is_listing_) list_next();
}

// The waits take turns, so that a large prefix does not delay a small one.
void PrefixWaits::list_next() {
  const auto needs_listing = [](const auto& one) { return !one.second.unlisted.empty(); };
  auto next = std::find_if(waits_.upper_bound(listed_last_), waits_.end(), needs_listing);
  if (next == waits_.end()) next = std::ranges::find_if(waits_, needs_listing);
  if (next == waits_.end()) return;
  is_listing_ = true;
  listed_last_ = next->first;
  constexpr ports::ListOptions page{ports::Want::heads, 1024, 256 * 1024};
  storage_.list(next->second.unlisted.back(), page, [this](ports::Listing listing) {
    is_listing_ = false;
    const auto found = waits_.find(listed_last_);
    if (found == waits_.end()) return;
    auto& wait = found->second;
    for (const auto& one : listing.records) note(wait, one.key, one.record.head);
    wait.unlisted.back().begin = std::move(listing.covered.end);
    if (wait.unlisted.back().is_empty()) wait.unlisted.pop_back();
  });
}

void PrefixWaits::on_time() {
  for (auto next = waits_.begin(); next != waits_.end();) {
    auto& wait = next->second;
    if (!wait.deadline || clock_.instant() < *wait.deadline) {
      ++next;
      continue;
    }
    wait.done(heard_.holds_up_to(wait.example)
                  ? Timeout{awaited_writer(wait).value_or(core::NodeId{})}
                  : Timeout{wait.example.origin, wait.example_key});
    next = waits_.erase(next);
  }
}

std::optional<core::Instant> PrefixWaits::next_deadline() const {
  std::optional<core::Instant> earliest;
  for (const auto& [number, wait] : waits_) core::keep_earlier(earliest, wait.deadline);
  return earliest;
}

}
