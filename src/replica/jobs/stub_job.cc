#include "replica/jobs/stub_job.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "core/limits.h"
#include "crdt/key_metadata.h"
#include "crdt/stub.h"
#include "replica/limits.h"
#include "replica/write/collection.h"

namespace starling::replica {

void StubJob::Cursor::note_value(std::optional<core::Hlc> expired) {
  core::keep_earlier(next, expired);
  if (expired && *expired <= after.hlc) core::keep_earlier(missed, expired);
}

// A repair brings values in key order, so each of its batches would start the walk again.
void StubJob::Cursor::rewind(core::Instant now) {
  if (!missed || !has_caught_up || now < next_rewind) return;
  next = std::exchange(missed, std::nullopt);
  after = {*next, {}};
  next_rewind = now + limits::stub_rewind_pause;
}

void StubJob::end_turn() {
  storage_.records.dead().set_has_element_stubs(storage_.are_all_upgraded);
  if (!is_busy_) collect_candidates();
  // A clock that is far ahead would drop live values.
  if (!is_needed() || !clock_.is_trusted()) return;
  clock_.commit_to(core::Hlc::from_ms(present_ms()));
  if (storage_.are_all_upgraded) sweeper_.stub_up_to(element_bound().ms());
  if (is_busy_ || must_wait()) return;
  strings_.rewind(clock_.instant());
  if (const auto up_to = string_bound(); strings_.has_work(up_to)) return list(strings_, up_to);
  if (!storage_.are_all_upgraded || must_yield()) return;
  elements_.rewind(clock_.instant());
  if (const auto up_to = element_bound(); elements_.has_work(up_to)) list(elements_, up_to);
}

void StubJob::on_write() {
  const auto now = clock_.instant();
  yields_until_ = std::max(yields_until_, now) + limits::stub_yield_per_write;
  yields_until_ = std::min(yields_until_, now + limits::stub_yield_max);
}

// A listing lacks the changes of the open batch, so candidates count from the next turn on.
void StubJob::collect_candidates() {
  const auto written = std::exchange(unwritten_, storage_.records.dead().take_stub_candidates());
  strings_.note_value(written.string);
  elements_.note_value(written.element);
  // Whatever arrives behind the cursor has its key swept anyway.
  core::keep_earlier(elements_.next, written.ttl_record);
}

bool StubJob::is_needed() const {
  return storage_.records.dead().bytes().total() > storage_.options.window.bytes_max ||
         storage_.disk.is_low_on_space();
}

bool StubJob::has_ample_space() const {
  if (storage_.disk.is_low_on_space()) return false;
  const auto dead_bytes = storage_.records.dead().bytes().total();
  return dead_bytes < storage_.disk.free_bytes() / limits::stub_yield_space_factor;
}

bool StubJob::must_yield() const {
  if (!has_ample_space()) return false;
  return clock_.instant() < yields_until_ || sweeper_.pending() >= limits::stub_yield_part_entries;
}

bool StubJob::must_wait() const {
  if (storage_.lifecycle() != Lifecycle::serving || !storage_.is_loaded()) return true;
  // Stubs take space, too, until the store has been compacted.
  if (storage_.is_disk_used_up_for_cleanup()) return true;
  return storage_.outbox.is_congested(clock_.instant()) ||
         sweeper_.pending() >= limits::expiry_part_entries;
}

// A host that hears no member may have booted with a date that is ahead, and may hold the only copy
// of its values. But the certain time starts again at each boot, so a host that is offline for
// months would fill its disk. It then relies on its date, except for the last day: to refuse writes
// is better than to lose them.
std::uint64_t StubJob::present_ms() const {
  return (storage_.disk.is_low_on_space() ? clock_.probable_time() : clock_.certain_time()).ms();
}

core::Hlc StubJob::string_bound() const {
  const auto now_ms = present_ms();
  const bool is_urgent = storage_.disk.is_low_on_space() ||
                         storage_.records.dead().bytes().total() > limits::stub_delay_bytes_max;
  const auto delay_ms = is_urgent ? 0 : limits::stub_delay_ms;
  return core::end_of({(now_ms - std::min(now_ms, delay_ms)) / 1000});
}

core::Hlc StubJob::element_bound() const {
  const auto now_ms = present_ms();
  const auto bound_ms = now_ms - std::min(now_ms, crdt::element_stub_delay_ms);
  return core::Hlc::from_ms(bound_ms - bound_ms % limits::element_stub_step_ms);
}

void StubJob::list(Cursor& cursor, core::Hlc up_to) {
  is_busy_ = true;
  const bool may_yield = &cursor == &elements_ && has_ample_space();
  const auto entries = may_yield ? limits::stub_yield_part_entries : limits::stub_part_entries;
  storage_.outbox.before_batch(ListPurgeable{cursor.after, up_to, entries,
                                             [this, &cursor, up_to](ports::PurgeListing listing) {
                                               storage_.shorten_to_fit(listing);
                                               on_listed(cursor, up_to, listing);
                                             }});
}

void StubJob::on_listed(Cursor& cursor, core::Hlc up_to, const ports::PurgeListing& listing) {
  cursor.after = std::max(cursor.after,
                          listing.is_complete ? core::PurgePoint::end_of(up_to) : listing.covered);
  cursor.has_caught_up = listing.is_complete;
  if (listing.is_complete) cursor.next = listing.next;

  const bool wants_elements = &cursor == &elements_;
  std::vector<core::Bytes> keys;
  std::size_t bytes = 0;
  for (const auto& [key, head, value_bytes] : listing.records) {
    if (head.is_dead_when_made() || core::is_element(key) != wants_elements) continue;
    // The purge is about to remove it.
    if (storage_.index.has_passed(key, head) && storage_.stability.is_current()) continue;
    if (crdt::has_droppable_value(key, head, value_bytes)) {
      keys.push_back(key);
      bytes += wants_elements ? value_bytes : 0;
    } else if (core::is_ttl_record(key)) {
      keys.push_back(core::metadata_key(core::key_for_users(key)));
    }
    // The values of elements are read, so their part may have to end early.
    if (bytes < core::limits::batch_bytes_max) continue;
    cursor.after = {*core::purgeable_from(head), key};
    cursor.next = cursor.after.hlc;
    cursor.has_caught_up = false;
    break;
  }
  std::ranges::sort(keys);
  keys.erase(std::ranges::unique(keys).begin(), keys.end());
  const auto want = wants_elements ? ports::Want::values : ports::Want::heads;
  storage_.when_readable(keys, want, bytes, [this, keys, up_to] {
    if (storage_.is_renewing()) {
      is_busy_ = false;
      return;
    }
    std::vector<core::Bytes> elements;
    for (const auto& key : keys) {
      if (core::is_derived(key)) {
        sweep_if_needed(key, up_to.ms());
      } else if (core::is_element(key)) {
        elements.push_back(key);
      } else {
        stub_string(key, up_to.ms());
      }
    }
    stub_elements(std::move(elements), up_to.ms(), {});
  });
}

// The record may have changed since it was listed.
void StubJob::stub_string(const core::Bytes& key, std::uint64_t expired_by_ms) {
  auto& records = storage_.records;
  const auto& stored = records.pinned(key);
  const auto& head = stored.record.head;
  if (stored.presence != ports::Presence::found || !head.is_expired(expired_by_ms)) return;
  if (crdt::has_droppable_value(key, head, stored.value_bytes()))
    records.write_stub(records.pin_of(key), {});
}

// Key metadata accounts for the size of each element, so this needs the transaction of its key.
void StubJob::stub_elements(std::vector<core::Bytes> keys, std::uint64_t expired_by_ms,
                            WorkingSet working_set) {
  if (storage_.is_renewing()) keys.clear();
  CacheMisses misses;
  std::vector<core::Bytes> left;
  for (auto& key : keys) {
    transaction_.begin(Transaction::Role::upkeep);
    transaction_.collection(core::key_for_users(key)).stub_if_expired(key, expired_by_ms);
    if (transaction_.finish()) {
      transaction_.commit();
      continue;
    }
    transaction_.drop(&misses);
    left.push_back(std::move(key));
  }
  is_busy_ = !left.empty();
  if (!is_busy_) return;
  auto needs = working_set.extend(std::move(misses));
  needs.keys.insert(needs.keys.end(), left.begin(), left.end());
  sweeper_.when_available(std::move(needs), [this, left, expired_by_ms, working_set] {
    stub_elements(left, expired_by_ms, working_set);
  });
}

void StubJob::sweep_if_needed(const core::Bytes& metadata_key, std::uint64_t expired_by_ms) {
  const auto& stored = storage_.records.pinned(metadata_key);
  if (stored.presence != ports::Presence::found) return;
  // If no sweep has noticed the end yet, the one that ExpiryCounter starts will make the stubs.
  if (crdt::KeyMetadata::decode(stored.record.value).needs_stubs(expired_by_ms))
    sweeper_.visit(core::base_of_derived(metadata_key));
}

}
