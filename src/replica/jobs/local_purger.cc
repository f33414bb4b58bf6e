#include "replica/jobs/local_purger.h"

#include <algorithm>
#include <utility>

#include "core/key.h"
#include "replica/limits.h"

namespace starling::replica {

void LocalPurger::end_turn() {
  if (storage_.own_keys.is_empty() || storage_.lifecycle() != Lifecycle::serving) return;
  if (phase_ == Phase::idle && clock_.instant() >= next_step_at_) begin_step();
  if (phase_ == Phase::idle || !storage_.may_list_purgeable() || must_wait()) return;
  storage_.list_purgeable(after_, storage_.local_horizon, limits::purge_batch_records_max,
                          [this](ports::PurgeListing listing) { on_listed(std::move(listing)); });
}

// An idle job needs no timer, because a node runs at least one turn per second.
std::optional<core::Instant> LocalPurger::next_deadline() const {
  if (phase_ == Phase::idle || storage_.lifecycle() != Lifecycle::serving) return std::nullopt;
  if (!storage_.may_list_purgeable()) return std::nullopt;
  return must_wait() ? clock_.instant() + limits::local_purge_pause : clock_.next_turn();
}

void LocalPurger::begin_step() {
  const auto now_ms = clock_.hlc().ms();
  auto bound = core::Hlc::from_ms(now_ms - std::min(now_ms, limits::local_purge_delay_ms));
  // The clock may yet go back to the newest stamp. A purged key would then look deleted, and the
  // members would delete it, too.
  if (!storage_.own_keys.prefixes.empty() && !clock_.is_confirmed())
    bound = std::min(bound, storage_.index.largest_hlc());
  storage_.local_horizon = std::max(storage_.local_horizon, bound);
  next_step_at_ = core::Instant::max();
  // After a suspend, the open batch may hold a TTL below the bound. Both phases must list it.
  storage_.outbox.after_written([this] {
    next_step_at_ = clock_.instant() + limits::local_purge_interval;
    phase_ = Phase::sweeping;
    after_ = removed_;
    has_left_some_ = false;
  });
}

bool LocalPurger::must_wait() const {
  // A TTL leaves the store after all that it ends.
  if (phase_ == Phase::removing && sweeper_.is_behind()) return true;
  return storage_.outbox.is_congested(clock_.instant()) || storage_.is_disk_used_up_for_cleanup() ||
         sweeper_.is_busy();
}

void LocalPurger::on_listed(ports::PurgeListing listing) {
  const auto touched = storage_.records.end_watch();
  if (!touched) return;  // end_turn() requests the list again.
  if (phase_ == Phase::sweeping) {
    sweep(listing);
  } else {
    storage_.shorten_to_fit(listing);
    has_left_some_ |= !remove(listing, *touched);
  }
  after_ = listing.is_complete ? core::PurgePoint::end_of(storage_.local_horizon) : listing.covered;
  if (phase_ == Phase::removing && !has_left_some_) removed_ = after_;
  if (!listing.is_complete) return;
  phase_ = phase_ == Phase::sweeping ? Phase::removing : Phase::idle;
  after_ = removed_;
}

void LocalPurger::sweep(const ports::PurgeListing& listing) {
  for (const auto& [key, head, value_bytes] : listing.records) {
    const auto base = core::key_for_users(key);
    if (storage_.own_keys.contains(key) && storage_.records.metadata_filter().may_have(base))
      sweeper_.visit(base, true);
  }
}

bool LocalPurger::remove(const ports::PurgeListing& listing,
                         const merkle::Watch::Changes& touched) {
  bool has_all = true;
  std::vector<core::BytesView> to_visit;
  for (const auto& [key, head, value_bytes] : listing.records) {
    if (!storage_.own_keys.contains(key)) continue;
    const auto base = core::key_for_users(key);
    const bool has_metadata = storage_.records.metadata_filter().may_have(base);
    const bool is_in_use = touched.contains(key) || storage_.pending_reads().is_waited_for(key) ||
                           (has_metadata && sweeper_.is_behind_with(base));
    if (is_in_use || !storage_.records.remove(key, head, value_bytes)) {
      has_all = false;
      continue;
    }
    ++storage_.counters.purged;
    if (head.expiry_ms != 0 && !core::is_element(key)) ++storage_.counters.expired;
    if (has_metadata) to_visit.push_back(base);
  }
  // These keys may no longer need their metadata.
  for (const auto base : to_visit) sweeper_.visit(base);
  return has_all;
}

}
