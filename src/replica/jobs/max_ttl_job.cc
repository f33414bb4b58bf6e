#include "replica/jobs/max_ttl_job.h"

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>

#include "core/key.h"
#include "core/limits.h"
#include "crdt/element.h"
#include "crdt/stub.h"
#include "crdt/ttl_keys.h"
#include "replica/limits.h"

namespace starling::replica {
namespace {

// For the expired TTL records of one key. The data of further ones go on the rescue list.
constexpr std::size_t ended_ttls_bytes_max = 4 * 1024 * 1024;

}

MaxTtlJob::MaxTtlJob(Storage& storage, Clock& clock, const LocalWriter& writer,
                     Transaction& transaction, Sweeper& sweeper, const Purger& purger,
                     const core::BySpace& walked)
    : storage_{storage},
      clock_{clock},
      writer_{writer},
      transaction_{transaction},
      sweeper_{sweeper},
      purger_{purger},
      walked_{walked} {}

void MaxTtlJob::end_turn() {
  if (max_ttl_.databases().empty() && !max_ttl_.is_stale() && walked_ == core::BySpace{}) return;
  bool has_risen = false;
  for (auto& [space, database] : max_ttl_.databases()) {
    const auto bound = bound_now(database);
    has_risen |= std::exchange(database.bound, bound) < bound;
    database.removed = std::min(database.removed, core::PurgePoint::end_of(bound));
  }
  if (is_busy_ || storage_.is_renewing()) return;
  if (max_ttl_.is_stale()) return read_documents();
  // A listing would miss what the batch of this turn has taken under the former bound.
  const bool may_list = !has_risen && storage_.may_list_purgeable();
  if (must_wait()) return;
  const auto cut = storage_.index.newest_cut();
  if (std::exchange(duties_checked_at_, cut) != cut && begin_duty()) return;
  for (const auto& [space, database] : max_ttl_.databases()) {
    if (!has_aged_records(database, database.bound)) continue;
    // The first walk needs the TTL records, to tell which elements have expired.
    if (walked_[space] == 0 && max_ttl_.versions()[space] != 0) continue;
    if (!may_list) return;
    is_busy_ = true;
    return storage_.list_purgeable(std::max(database.removed, storage_.index.passed()),
                                   database.bound, limits::horizon_part_entries,
                                   [this, space, up_to = database.bound](auto listing) {
                                     on_aged_listed(space, up_to, std::move(listing));
                                   });
  }
  if (!to_walk_.empty()) return walk_on();
  if (walked_ != max_ttl_.versions() && storage_.is_loaded()) begin_walk();
}

std::optional<core::Instant> MaxTtlJob::next_deadline() const {
  // If nothing may be listed, an answer of the store comes first and ends a turn.
  if (is_busy_ || storage_.is_renewing() || !storage_.may_list_purgeable()) return std::nullopt;
  if (!max_ttl_.is_stale() && !is_stepping() && to_walk_.empty()) {
    if (max_ttl_.databases().empty() || walked_ == max_ttl_.versions()) return std::nullopt;
  }
  return clock_.next_turn() + std::chrono::milliseconds{must_wait() ? 10 : 0};
}

// As in the purger: clients go first, and on a full disk removals take space, too.
bool MaxTtlJob::must_wait() const {
  return storage_.outbox.is_congested(clock_.instant()) || storage_.is_disk_used_up_for_cleanup();
}

// ---- documents ----------------------------------------------------------------------------------

void MaxTtlJob::read_documents() {
  max_ttl_.set_stale(false);
  is_busy_ = true;
  storage_.list(max_ttl_documents(), {ports::Want::heads, limits::max_ttl_documents_max, SIZE_MAX},
                [this](const ports::Listing& listing) { on_documents_listed(listing); });
}

void MaxTtlJob::on_documents_listed(const ports::Listing& listing) {
  is_busy_ = false;
  if (max_ttl_.is_stale()) return;
  max_ttl_.load(listing);
  duties_checked_at_.reset();
  // While a limit is not in force, records that break it may be stored.
  for (core::Space space = 0; space < core::databases; ++space) {
    if (max_ttl_.databases().contains(space)) continue;
    walking_[space] = 0;
    if (std::exchange(walked_[space], 0) != 0) save_walked();
  }
}

void MaxTtlJob::save_walked() {
  storage_.records.write_meta(ports::Meta::max_ttl, core::encode_by_space(walked_));
  storage_.records.dead().set_max_ttls(walked_);
}

bool MaxTtlJob::may_write() const {
  return !writer_.refusal({.needs_space = false, .is_of_rules = true}) && !storage_.index.is_full();
}

// No listing of aged records runs now, so none is removed by a limit after its confirmation.
bool MaxTtlJob::begin_duty() {
  const auto& stability = storage_.stability;
  if (!may_write() || !stability.membership_history().contains(storage_.options.id)) return false;
  // An uncommitted roster may have more members, so no limit ends meanwhile.
  const auto members = stability.is_waiting_for_others() ? std::vector<core::NodeId>{}
                                                         : stability.membership_history().members();
  for (const auto& [space, database] : max_ttl_.databases()) {
    const auto duties = database.schedule.duties_of(storage_.options.id, members, clock_.hlc());
    if (duties.empty()) continue;
    const auto key = max_ttl_document(space, duties.front().document);
    is_busy_ = true;
    storage_.when_readable({key}, ports::Want::values, key.size(),
                           [this, key, mark = duties.front().mark] {
                             if (may_write()) write_document(key, mark);
                             storage_.outbox.after_written([this] { is_busy_ = false; });
                           });
    return true;
  }
  return false;
}

void MaxTtlJob::write_document(const core::Bytes& key, stability::TtlMark mark) {
  core::Record record{{.tombstone = mark == stability::TtlMark::deleted},
                      core::Bytes{value_of(mark)}};
  // The listing may have ended before this document.
  const auto& stored = storage_.records.pinned(key);
  if (stored.presence == ports::Presence::found && stored.record.value == record.value &&
      stored.record.head.tombstone == record.head.tombstone) {
    return;
  }
  transaction_.begin(Transaction::Role::upkeep);
  transaction_.write(key, std::move(record));
  transaction_.finish() ? void(transaction_.commit()) : transaction_.drop();
}

// ---- records whose writers did not know the limit -----------------------------------------------

void MaxTtlJob::begin_walk() {
  walking_ = max_ttl_.versions();
  for (const auto& [space, database] : max_ttl_.databases()) {
    if (walked_[space] == walking_[space]) continue;
    const auto bases = core::range_of_prefix({}, space);
    to_walk_.insert(to_walk_.end(), {bases, core::siblings_of(bases), core::elements_of(bases)});
  }
  // The listings must have all that was written before the limit was known. And a shortened record
  // may leave this node immediately, so its value must be durable.
  is_busy_ = true;
  storage_.outbox.after_synced([this] { is_busy_ = false; });
}

void MaxTtlJob::walk_on() {
  is_busy_ = true;
  storage_.list(to_walk_.back(), {ports::Want::heads, limits::purge_batch_records_max, SIZE_MAX},
                [this](const ports::Listing& listing) { on_walked(listing); });
}

void MaxTtlJob::on_walked(const ports::Listing& listing) {
  auto& rest = to_walk_.back();
  rest.begin = listing.covered.end;
  if (!listing.records.empty()) {
    const auto base = core::key_for_users(listing.records.front().key);
    ended_.erase(ended_.begin(), ended_.lower_bound(core::begin_of_elements(base)));
  }
  std::vector<core::Bytes> keys;
  std::size_t bytes = 0;
  for (const auto& [key, record, value_bytes] : listing.records) {
    note_if_ended(key, record.head);
    if (!max_ttl_.broken_by(key, record.head)) continue;
    if (bytes > core::limits::listing_bytes_max) {
      rest.begin = key;
      break;
    }
    keys.push_back(key);
    bytes += key.size() + value_bytes;
  }
  if (rest.is_empty()) to_walk_.pop_back();
  auto all = keys;  // Key metadata must be invalidated in the batch that removes an element.
  for (const auto& key : keys) {
    if (core::is_element(key)) all.push_back(core::metadata_key(core::key_for_users(key)));
  }
  storage_.when_readable(std::move(all), ports::Want::values, bytes, [this, keys] {
    for (const auto& key : keys) bring_within_limit(key);
    storage_.outbox.after_written([this] {
      is_busy_ = false;
      if (to_walk_.empty()) end_walk();
    });
  });
}

void MaxTtlJob::note_if_ended(const core::Bytes& key, const core::RecordHead& head) {
  constexpr std::size_t entry_bytes = 96;
  if (core::is_ttl_record(key) && head.is_expired(clock_.hlc().ms()) &&
      ended_.size() * (key.size() + entry_bytes) < ended_ttls_bytes_max)
    ended_[key] = head.expiry_ms;
}

// Whether this is an element or share that has expired with its key or field. One that was written
// after that end does not count, because its writer did not know of the TTL.
bool MaxTtlJob::has_expired(core::BytesView key, const core::Record& record) const {
  if (!core::is_element(key)) return false;
  if (crdt::is_stub(key, record)) return true;
  const auto is_ended_by = [&](const core::Bytes& ttl_record) {
    const auto end = ended_.find(ttl_record);
    return end != ended_.end() && record.head.made().hlc.ms() <= end->second;
  };
  return std::ranges::any_of(crdt::ttl_keys_of(key, record), is_ended_by);
}

void MaxTtlJob::bring_within_limit(const core::Bytes& key) {
  auto& records = storage_.records;
  const auto* const database = max_ttl_.find(key);
  const auto& stored = records.pinned(key);
  if (database == nullptr || stored.presence != ports::Presence::found) return;
  const auto ttl = max_ttl_.broken_by(key, stored.record.head);
  if (!ttl) return;
  auto record = stored.record;
  // The node that declared the limit saw an empty database, so nobody meant it for older values.
  const bool is_older = record.head.stamp.hlc < database->schedule.declared(*ttl) &&
                        core::space_of(key) != core::siblings;
  if (record.head.is_live(clock_.hlc().ms()) && (is_older || core::is_element(key)) &&
      !has_expired(key, record)) {
    ++set_aside_;
    records.rescue({key, record, ports::Mark::unsent});
  }
  if (core::is_element(key)) {
    records.remove_pinned(key);
    storage_.note_dropped(key);
    return storage_.request_recount(core::key_for_users(key));
  }
  record.head = ttl->shortened(record.head);
  records.merge_in(key, std::move(record));
}

void MaxTtlJob::end_walk() {
  ended_.clear();
  walked_ = walking_;
  save_walked();
  // A shortened record may have aged long ago.
  for (auto& [space, database] : max_ttl_.databases()) database.removed = {};
  if (set_aside_ == 0) return;
  storage_.notice(core::Severity::warning, "max_ttl",
                  std::to_string(std::exchange(set_aside_, 0)) +
                      " records were copied to the rescue list because they predate their "
                      "database's maximum TTL, or are elements written by a node that did not "
                      "know about it yet; to see them, run: "
                      "starling conflicts rescue list");
}

// ---- records that have aged ---------------------------------------------------------------------

core::Hlc MaxTtlJob::bound_now(const Database& database) const {
  const auto ttl = database.schedule.firm();
  if (!ttl) return {};
  const auto bound = ttl->aged_at(ttl->step_below(storage_.index.newest_cut()));
  if (!clock_.is_trusted()) return std::min(bound, database.bound);
  // A host that has booted ahead and hears nobody may hold the only copy of these records.
  const auto probable = ttl->aged_at(ttl->step_below(core::cut_of(clock_.probable_time())));
  return std::min(bound, std::max(probable, database.bound));
}

bool MaxTtlJob::has_aged_records(const Database& database, core::Hlc bound) const {
  return database.removed < core::PurgePoint::end_of(bound) &&
         storage_.index.passed().hlc < bound && purger_.has_purgeable_at(bound);
}

bool MaxTtlJob::is_stepping() const {
  return std::ranges::any_of(max_ttl_.databases(), [this](const auto& one) {
    return has_aged_records(one.second, bound_now(one.second));
  });
}

void MaxTtlJob::on_aged_listed(core::Space space, core::Hlc up_to, ports::PurgeListing listing) {
  auto& records = storage_.records;
  const auto touched = records.end_watch();
  // The limit may have been retired meanwhile.
  if (!touched || max_ttl_.databases().at(space).bound < up_to) {
    is_busy_ = false;
    return;
  }
  storage_.shorten_to_fit(listing);
  bool has_all = true;
  const auto purged_before = storage_.counters.purged;
  for (const auto& [key, head, value_bytes] : listing.records) {
    if (core::space_of(core::key_for_users(key)) != space) continue;
    if (touched->contains(key) || storage_.pending_reads().is_waited_for(key) ||
        !records.remove(key, head, value_bytes)) {
      has_all = false;
      continue;
    }
    ++storage_.counters.purged;
    if (!head.tombstone && !core::is_element(key)) ++storage_.counters.expired;
    const auto base = core::key_for_users(key);
    if (records.metadata_filter().may_have(base)) sweeper_.visit(base);
  }
  const bool has_removed = storage_.counters.purged > purged_before;
  auto reached = listing.is_complete ? core::PurgePoint::end_of(up_to) : std::move(listing.covered);
  storage_.outbox.after_written([this, space, has_all, has_removed, reached = std::move(reached)] {
    is_busy_ = false;
    if (has_all) max_ttl_.databases().at(space).removed = reached;
    // No cut before this moment can be compared. A peer may not have taken the step yet. And an
    // aged record that was overwritten just before its removal is still in the cuts before that
    // write.
    auto& index = storage_.index;
    if (has_removed || index.changes_above(index.oldest_cut()) > 0) {
      index.prepare_passing(clock_.hlc());
    }
  });
}

}
