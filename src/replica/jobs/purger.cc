#include "replica/jobs/purger.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"
#include "replica/limits.h"

namespace starling::replica {
namespace {

using namespace std::chrono_literals;

constexpr core::Duration pass_interval = 1s;
// Purging waits this long while the disk is behind with the writes of clients.
constexpr core::Duration look_again = 10ms;

}

Purger::Purger(Storage& storage, Clock& clock, Sweeper& sweeper, const ExpiryWatch& expiry_watch)
    : storage_{storage},
      clock_{clock},
      sweeper_{sweeper},
      expiry_watch_{expiry_watch},
      stepped_{horizon()} {
  storage_.index.start_after(core::PurgePoint::end_of(stepped_));
}

core::Hlc Purger::horizon() const { return storage_.stability.horizon(); }

void Purger::set_purge_bound(core::Hlc purge_bound) {
  STARLING_ASSERT(purge_bound <= horizon());
  if (purge_bound == purge_bound_) return;
  purge_bound_ = purge_bound;
  // Start over: an earlier walk may have skipped records, and others may have arrived late.
  purge_after_ = {};
  is_purged_ = false;
}

bool Purger::has_purgeable_at(core::Hlc horizon) const {
  const auto oldest = storage_.records.oldest_waiting();
  return oldest && *oldest <= horizon;
}

void Purger::look_for_late_ones() {
  const auto passed = storage_.records.passed_records();
  if (is_purged_ && !is_stepping() && passed > passed_left_) is_purged_ = false;
  passed_left_ = std::min(passed_left_, passed);
}

void Purger::end_turn() {
  if (!storage_.may_list_purgeable()) return;
  look_for_late_ones();
  if (is_stepping()) {
    if (!sweeper_.is_busy() && storage_.index.prepare_passing(horizon())) ask_for_step();
  } else if (!is_purged_) {
    renew_quota();
    if (quota_ > 0 && !must_wait()) ask_for_purge();
  }
}

std::optional<core::Instant> Purger::next_deadline() const {
  // If nothing may be asked, an answer of the store comes first and ends a turn.
  if (!storage_.may_list_purgeable()) return std::nullopt;
  const auto now = clock_.instant();
  if (is_stepping()) return sweeper_.is_busy() ? now + look_again : now;
  if (is_purged_) return std::nullopt;
  if (quota_ == 0) return std::max(now, next_pass_);
  return must_wait() ? now + look_again : now;
}

// On a full disk removals take space, too, until the store has been compacted.
bool Purger::must_wait() const {
  return storage_.outbox.is_congested(clock_.instant()) || storage_.is_disk_used_up_for_cleanup() ||
         sweeper_.is_busy() || (expiry_watch_.is_behind() && !storage_.disk.is_low_on_space());
}

// ---- the tree -----------------------------------------------------------------------------------

void Purger::ask_for_step() {
  storage_.list_purgeable(storage_.index.passed(), horizon(), limits::horizon_part_entries,
                          [this, up_to = horizon()](ports::PurgeListing listing) {
                            on_step_listed(up_to, std::move(listing));
                          });
}

void Purger::on_step_listed(core::Hlc up_to, ports::PurgeListing listing) {
  const auto point = listing.is_complete ? core::PurgePoint::end_of(up_to) : listing.covered;
  for (const auto& [key, head, value_bytes] : listing.records) {
    const auto base = core::key_for_users(key);
    if (head.expiry_ms != 0 && storage_.records.metadata_filter().may_have(base)) {
      sweeper_.visit(base, true);
    }
  }
  const bool is_taken = storage_.records.pass(point, std::move(listing.records));
  if (!is_taken || !listing.is_complete) return;  // end_turn() requests the next part.
  storage_.records.finish_passing(listing.next);
  stepped_ = up_to;
}

// ---- the store ----------------------------------------------------------------------------------

void Purger::renew_quota() {
  const auto now = clock_.instant();
  if (quota_ > 0 || next_pass_ > now) return;
  quota_ = std::max(limits::purge_pass_records_min, storage_.records.size() / 100);
  // Everything, if the disk needs the space.
  if (storage_.disk.is_low_on_space()) quota_ = std::max(quota_, storage_.records.size());
  next_pass_ = now + pass_interval;
}

void Purger::ask_for_purge() {
  const auto entries = std::min<std::uint64_t>(quota_, limits::purge_batch_records_max);
  storage_.list_purgeable(
      purge_after_, purge_bound_, entries,
      [this, after = purge_after_, up_to = purge_bound_](ports::PurgeListing listing) {
        on_purge_listed(after, up_to, std::move(listing));
      });
}

void Purger::on_purge_listed(core::PurgePoint after, core::Hlc up_to, ports::PurgeListing listing) {
  const auto touched = storage_.records.end_watch();
  if (!touched) return;  // end_turn() requests the list again.
  storage_.shorten_to_fit(listing);
  // The bound may have fallen since the list was requested.
  const auto bound = core::PurgePoint::end_of(std::min(purge_bound_, stepped_));
  std::size_t removed = 0;
  for (const auto& [key, head, value_bytes] : listing.records) {
    if (!bound.has_passed(key, head)) continue;
    const auto base = core::key_for_users(key);
    const bool has_metadata = storage_.records.metadata_filter().may_have(base);
    // A TTL leaves the store after all that it ends.
    const bool is_needed = has_metadata && !head.tombstone && sweeper_.is_behind_with(base);
    const bool is_free =
        !is_needed && !touched->contains(key) && !storage_.pending_reads().is_waited_for(key);
    if (is_free && storage_.records.remove(key, head, value_bytes)) {
      ++removed;
      if (head.expiry_ms != 0 && !core::is_element(key)) ++storage_.counters.expired;
      // The key may no longer need its metadata.
      if (has_metadata) sweeper_.visit(base);
    } else {
      has_left_some_ = true;
    }
  }
  storage_.counters.purged += removed;
  // A record that came after the listing, or is on its way to the store, may lie between the listed
  // ones. So may a corrupt one, which has left the index.
  const core::PurgeSpan span{std::move(after), listing.covered};
  const auto is_late = [&](const auto& change) {
    return change.second ? span.contains(change.first, *change.second)
                         : storage_.records.is_missing(change.first);
  };
  const bool has_all = removed > 0 && removed == listing.records.size() &&
                       !storage_.records.is_any_on_its_way(span) &&
                       std::ranges::none_of(*touched, is_late);
  if (has_all) storage_.records.note_purged(span);
  quota_ -= std::min<std::uint64_t>(quota_, listing.records.size());
  if (up_to != purge_bound_) return;  // set_purge_bound() has restarted the walk.
  purge_after_ = std::move(listing.covered);
  if (!listing.is_complete) return;
  purge_after_ = {};
  const auto passed = storage_.records.passed_records();
  // A record that was stored during this walk may be missing from its listings.
  if (passed > passed_left_) has_left_some_ = true;
  is_purged_ = !std::exchange(has_left_some_, false);
  passed_left_ = passed;
  quota_ = 0;  // Skipped records are tried again in the next pass, a second later.
}

}
