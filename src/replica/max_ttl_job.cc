#include "replica/max_ttl_job.h"

#include <algorithm>
#include <charconv>
#include <chrono>
#include <string>
#include <utility>

#include "core/key.h"
#include "core/limits.h"
#include "replica/limits.h"
#include "replica/replica.h"

namespace starling::replica {
namespace {

constexpr core::BytesView max_ttl_prefix = "life/";

struct Declared {
  core::Space database = 0;
  std::uint64_t seconds = 0;
};

// The inverse of max_ttl_document().
std::optional<Declared> declared_by(core::BytesView key) {
  const auto name = core::decode_key(key);
  if (!name || !name->starts_with(max_ttl_prefix)) return std::nullopt;
  Declared declared;
  const auto* const end = name->data() + name->size();
  const auto* const slash =
      std::from_chars(name->data() + max_ttl_prefix.size(), end, declared.database).ptr;
  if (slash != end) std::from_chars(slash + 1, end, declared.seconds);
  const bool is_valid = declared.database < core::databases && declared.seconds > 0 &&
                        declared.seconds <= core::limits::max_ttl_seconds_max &&
                        key == max_ttl_document(declared.database, declared.seconds);
  return is_valid ? std::optional{declared} : std::nullopt;
}

core::Space database_of(core::BytesView key) { return core::space_of(core::key_for_users(key)); }

}

core::Bytes max_ttl_document(core::Space database, std::uint64_t seconds) {
  return core::encode_key(
      core::Bytes{max_ttl_prefix} + std::to_string(database) + "/" + std::to_string(seconds),
      core::documents);
}

MaxTtlJob::MaxTtlJob(Replica& replica, const core::BySpace& walked)
    : replica_{replica},
      must_read_documents_{replica.records.live_records()[core::documents] > 0 ||
                           walked != core::BySpace{}},
      walked_{walked} {
  for (core::Space space = 0; space < core::databases; ++space) {
    if (walked[space] > 0) databases_.emplace(space, Database{{walked[space]}});
  }
}

const MaxTtlJob::Database* MaxTtlJob::find(core::BytesView key) const {
  const auto found = databases_.find(database_of(key));
  return found == databases_.end() ? nullptr : &found->second;
}

bool MaxTtlJob::admits(core::BytesView key, const core::RecordHead& head) const {
  const auto* const database = databases_.empty() ? nullptr : find(key);
  if (database == nullptr) return true;
  return !core::is_element(key) && database->ttl.allows(head) &&
         core::purgeable_from(head) > database->bound;
}

core::BySpace MaxTtlJob::seconds() const {
  core::BySpace seconds{};
  for (const auto& [space, database] : databases_) seconds[space] = database.ttl.seconds;
  return seconds;
}

void MaxTtlJob::end_turn() {
  if (databases_.empty() && !must_read_documents_ && walked_ == core::BySpace{}) return;
  lead_seconds_ = (replica_.lead_ms() + 999) / 1000;
  bool has_risen = false;
  for (auto& [space, database] : databases_) {
    const auto bound = bound_now(database);
    has_risen |= std::exchange(database.bound, bound) < bound;
    database.removed = std::min(database.removed, core::PurgePoint::end_of(bound));
  }
  if (is_busy_ || replica_.is_renewing()) return;
  if (must_read_documents_) return read_documents();
  // A listing would miss what the batch of this turn has taken under the former bound.
  const bool may_list = !has_risen && replica_.may_list_purgeable();
  if (must_wait()) return;
  for (const auto& [space, database] : databases_) {
    if (!has_aged_records(database, database.bound)) continue;
    if (!may_list) return;
    is_busy_ = true;
    return replica_.list_purgeable(std::max(database.removed, replica_.index.passed()),
                                   database.bound, limits::horizon_part_entries,
                                   [this, space, up_to = database.bound](auto listing) {
                                     on_aged_listed(space, up_to, std::move(listing));
                                   });
  }
  if (!to_walk_.empty()) return walk_on();
  if (walked_ != seconds() && replica_.is_loaded()) begin_walk();
}

std::optional<core::Instant> MaxTtlJob::next_deadline() const {
  // If nothing may be listed, an answer of the store comes first and ends a turn.
  if (is_busy_ || replica_.is_renewing() || !replica_.may_list_purgeable()) return std::nullopt;
  if (!must_read_documents_ && !is_stepping() && to_walk_.empty()) {
    if (databases_.empty() || walked_ == seconds()) return std::nullopt;
  }
  return replica_.next_turn() + std::chrono::milliseconds{must_wait() ? 10 : 0};
}

// As in the purger: clients go first, and on a full disk removals take space, too.
bool MaxTtlJob::must_wait() const {
  return replica_.outbox.is_congested(replica_.present().instant) || replica_.is_disk_used_up(2);
}

// ---- documents ----------------------------------------------------------------------------------

bool MaxTtlJob::add_to(Databases& databases, core::BytesView key, const core::RecordHead& head) {
  const auto declared = declared_by(key);
  if (!declared || head.tombstone) return false;
  const Database added{{declared->seconds}, head.stamp.hlc};
  auto& database = databases.try_emplace(declared->database, added).first->second;
  if (declared->seconds < database.ttl.seconds) database = added;
  return true;
}

void MaxTtlJob::on_document(core::BytesView key, const core::RecordHead& head) {
  // A listing that is on its way may lack this document.
  must_read_documents_ |= add_to(databases_, key, head);
}

void MaxTtlJob::on_document_removed() {
  replica_.outbox.after_written([this] { must_read_documents_ = true; });
}

void MaxTtlJob::read_documents() {
  must_read_documents_ = false;
  is_busy_ = true;
  replica_.list(core::range_of_prefix(max_ttl_prefix, core::documents),
                {ports::Want::heads, core::limits::scan_records_max, SIZE_MAX},
                [this](const ports::Listing& listing) { on_documents_listed(listing); });
}

void MaxTtlJob::on_documents_listed(const ports::Listing& listing) {
  is_busy_ = false;
  if (must_read_documents_) return;
  databases_.clear();
  for (const auto& listed : listing.records) add_to(databases_, listed.key, listed.record.head);
  // The key says all, so a corrupt document counts.
  for (const auto& key : listing.corrupt) add_to(databases_, key, {});
  // While a limit is not in force, records that break it may be stored.
  for (core::Space space = 0; space < core::databases; ++space) {
    if (databases_.contains(space)) continue;
    walking_[space] = 0;
    if (std::exchange(walked_[space], 0) == 0) continue;
    replica_.records.write_meta(ports::Meta::max_ttl, core::encode_by_space(walked_));
  }
}

// ---- records whose writers did not know the limit -----------------------------------------------

void MaxTtlJob::begin_walk() {
  walking_ = seconds();
  for (const auto& [space, database] : databases_) {
    if (walked_[space] == walking_[space]) continue;
    const auto bases = core::range_of_prefix({}, space);
    to_walk_.insert(to_walk_.end(), {bases, core::siblings_of(bases), core::elements_of(bases)});
  }
  // The listings must have all that was written before the limit was known. And a shortened record
  // may leave this node at once, so its value must be durable.
  is_busy_ = true;
  replica_.outbox.after_synced([this] { is_busy_ = false; });
}

void MaxTtlJob::walk_on() {
  is_busy_ = true;
  replica_.list(to_walk_.back(), {ports::Want::heads, limits::purge_batch_records_max, SIZE_MAX},
                [this](const ports::Listing& listing) { on_walked(listing); });
}

void MaxTtlJob::on_walked(const ports::Listing& listing) {
  auto& rest = to_walk_.back();
  rest.begin = listing.covered.end;
  std::vector<core::Bytes> keys;
  std::size_t bytes = 0;
  for (const auto& [key, record, value_bytes] : listing.records) {
    const auto ttl = of(key);
    if (!ttl || (ttl->allows(record.head) && !core::is_element(key))) continue;
    if (bytes > core::limits::listing_bytes_max) {
      rest.begin = key;
      break;
    }
    keys.push_back(key);
    bytes += key.size() + value_bytes;
  }
  if (rest.is_empty()) to_walk_.pop_back();
  replica_.when_readable(keys, ports::Want::values, bytes, [this, keys] {
    for (const auto& key : keys) bring_within_limit(key);
    replica_.outbox.after_written([this] {
      is_busy_ = false;
      if (to_walk_.empty()) end_walk();
    });
  });
}

void MaxTtlJob::bring_within_limit(const core::Bytes& key) {
  auto& records = replica_.records;
  const auto* const database = find(key);
  const auto& stored = records.pinned(key);
  if (database == nullptr || stored.presence != ports::Presence::found) return;
  if (database->ttl.allows(stored.record.head) && !core::is_element(key)) return;
  auto record = stored.record;
  // The node that declared the limit saw an empty database, so nobody meant it for older values.
  const bool is_older =
      record.head.stamp.hlc < database->declared && core::space_of(key) != core::siblings;
  if (record.head.is_live(replica_.expiry_now().ms()) && (is_older || core::is_element(key))) {
    ++set_aside_;
    ++replica_.counters.rescued;
    records.rescue(key, record);
  }
  if (core::is_element(key)) {
    records.remove_pinned(key);
    return replica_.request_recount(core::key_for_users(key));
  }
  record.head = database->ttl.shortened(record.head);
  records.merge_in(key, std::move(record));
}

void MaxTtlJob::end_walk() {
  walked_ = walking_;
  replica_.records.write_meta(ports::Meta::max_ttl, core::encode_by_space(walked_));
  // A shortened record may have aged long ago.
  for (auto& [space, database] : databases_) database.removed = {};
  if (set_aside_ == 0) return;
  replica_.notice(core::Severity::warning, "life_max",
                  std::to_string(std::exchange(set_aside_, 0)) +
                      " records were in a database that has got a life_max. They are older than "
                      "that, or no strings. Copies are kept: starling rescue list");
}

// ---- records that have aged ---------------------------------------------------------------------

// TTLs follow the wall clock, so the lead of the common clock does not count.
core::Hlc MaxTtlJob::bound_now(const Database& database) const {
  if (!replica_.is_clock_trusted()) return database.bound;
  const auto cut = replica_.index.newest_cut().second;
  return database.ttl.aged_at(database.ttl.step_below({cut - std::min(cut, lead_seconds_)}));
}

bool MaxTtlJob::has_aged_records(const Database& database, core::Hlc bound) const {
  return database.removed < core::PurgePoint::end_of(bound) &&
         replica_.index.passed().hlc < bound && replica_.purger().has_purgeable_at(bound);
}

bool MaxTtlJob::is_stepping() const {
  return std::ranges::any_of(databases_, [this](const auto& one) {
    return has_aged_records(one.second, bound_now(one.second));
  });
}

void MaxTtlJob::on_aged_listed(core::Space space, core::Hlc up_to, ports::PurgeListing listing) {
  auto& records = replica_.records;
  const auto touched = records.end_watch();
  // The clock may have been set back meanwhile.
  if (!touched || databases_.at(space).bound < up_to) {
    is_busy_ = false;
    return;
  }
  bool has_all = true;
  const auto purged_before = replica_.counters.purged;
  for (const auto& [key, head] : listing.records) {
    if (database_of(key) != space) continue;
    if (touched->contains(key) || replica_.is_waited_for(key) || !records.remove(key, head)) {
      has_all = false;
      continue;
    }
    ++replica_.counters.purged;
    if (!head.tombstone) ++replica_.counters.expired;
    const auto base = core::key_for_users(key);
    if (records.metadata_filter().may_have(base)) replica_.sweeper.visit(base);
  }
  const bool has_removed = replica_.counters.purged > purged_before;
  auto reached = listing.is_complete ? core::PurgePoint::end_of(up_to) : std::move(listing.covered);
  replica_.outbox.after_written([this, space, has_all, has_removed, reached = std::move(reached)] {
    is_busy_ = false;
    if (has_all) databases_.at(space).removed = reached;
    // No cut before this moment can be compared. A peer may not have taken the step yet. And an
    // aged record that was overwritten just before its removal is still in the cuts before that
    // write.
    auto& index = replica_.index;
    if (has_removed || index.changes_above(index.oldest_cut()) > 0) {
      index.prepare_passing(replica_.hlc());
    }
  });
}

}
