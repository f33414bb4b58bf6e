#include "replica/jobs/expiry_counter.h"

#include <algorithm>

#include "crdt/generations.h"
#include "replica/limits.h"

namespace starling::replica {
namespace {

// Records that expired by this time should have been swept. A disk that is low on space cannot
// wait.
core::Hlc backlog_bound(const Storage& storage, const Clock& clock) {
  const auto now_ms = clock.hlc().ms();
  const auto age_ms = storage.disk.is_low_on_space() ? 0 : limits::sweep_backlog_age_ms;
  return core::Hlc::from_ms(now_ms - std::min(now_ms, age_ms));
}

}

bool ExpiryCounter::is_recounting() const {
  constexpr std::chrono::seconds timeout{10};
  return is_recounting_ && (!started_at_ || clock_.instant() < *started_at_ + timeout);
}

void ExpiryCounter::end_turn() {
  if (!started_at_) started_at_ = clock_.instant();
  const auto up_to = core::end_of({clock_.hlc().ms() / 1000});
  sweep_from_ms_ = crdt::earlier_end(sweep_from_ms_, up_to.ms());
  auto& dead = storage_.records.dead();
  // Other sweeps may keep the next listing waiting.
  has_backlog_ |= dead.needs_listing(backlog_bound(storage_, clock_));
  if (!dead.needs_listing(up_to) || sweeper_.pending() >= limits::expiry_part_entries) return;
  dead.begin_listing(up_to, storage_.records.open_changes());
  storage_.outbox.before_batch(
      ListPurgeable{dead.position(), up_to, limits::expiry_part_entries,
                    [this](const ports::PurgeListing& listing) { on_listed(listing); }});
}

void ExpiryCounter::on_listed(const ports::PurgeListing& listing) {
  storage_.records.dead().end_listing(listing);
  if (listing.is_complete) is_recounting_ = false;
  has_backlog_ = !listing.is_complete && listing.covered.hlc <= backlog_bound(storage_, clock_);
  for (const auto& [key, head, value_bytes] : listing.records) {
    if (head.is_dead_when_made()) continue;
    writer_.on_expired(core::Hlc::from_ms(head.expiry_ms));
    if (head.expiry_ms < sweep_from_ms_) continue;
    const auto base = core::key_for_users(key);
    if (storage_.records.metadata_filter().may_have(base)) sweeper_.visit(base);
  }
}

}
