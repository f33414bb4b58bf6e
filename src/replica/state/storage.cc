#include "replica/state/storage.h"

#include <algorithm>
#include <iterator>
#include <limits>

#include "core/assert.h"
#include "core/limits.h"
#include "replica/limits.h"

namespace starling::replica {
namespace {

// Freed space returns to the store's ballast first, so none may be free for a while. One record in
// each round would free less than the round costs, so a little more is taken from the ballast.
std::uint64_t cleanup_allowance(const DiskWatch& disk) {
  constexpr std::uint64_t share_of_reserve = 1024;
  constexpr std::uint64_t borrowed_bytes_max = 4 * 1024;
  const auto borrowed = std::min(disk.reserve_bytes() / share_of_reserve, borrowed_bytes_max);
  return std::max(disk.allowance(), borrowed);
}

}

Storage::Storage(const Options& options_, const Persisted& persisted, const ports::StoreView& store,
                 const Clock& clock, Outbox::Emit emit, OnRecountNeeded on_recount_needed)
    : options{options_},
      index{options.digest_key.empty() ? merkle::DigestKey{options.cluster_secret}
                                       : merkle::DigestKey::from_stored(options.digest_key),
            options.cut_sums_bytes_max,
            {.cells = options.sketch_cells}},
      records{store, index, persisted, options},
      outbox{std::move(emit), options.sync_delay},
      stability{options.id, persisted.horizon, persisted.completeness,
                options.horizon_step_seconds},
      max_ttl{persisted.max_ttl_seconds, records.live_records()[core::documents] > 0},
      disk{options.disk},
      last_placeholder_at{persisted.last_placeholder_at},
      removed_origin{persisted.removed_origin},
      clock_{clock},
      on_recount_needed_{std::move(on_recount_needed)} {
  stability.recall_acknowledged(persisted.acknowledged);
}

void Storage::update_loaded() {
  const bool is_counted = index.is_counted();
  if (is_counted == is_loaded_) return;
  is_loaded_ = is_counted;
  if (is_counted) first_sendable_ = core::cut_of(index.largest_hlc());
}

core::BySpace Storage::keys() const {
  auto keys = records.dead().without_expired(records.live_records());
  std::ranges::transform(keys, records.metadata_filter().keys(), keys.begin(), std::plus{});
  return keys;
}

void Storage::journal(ports::Kept conflict, bool is_combined) {
  if (options.is_satellite) return;
  records.journal(std::move(conflict));
  ++(is_combined ? counters.conflicts_combined : counters.conflicts);
}

bool Storage::may_be_visible(core::BytesView key) const {
  const auto& stored = records.pinned(key);
  if (stored.presence != ports::Presence::found) return false;
  if (!stored.record.head.is_live(clock_.hlc().ms())) return false;
  if (!core::is_element(key)) return true;
  const auto& metadata = records.pinned(core::metadata_key(core::key_for_users(key)));
  if (metadata.presence != ports::Presence::found || metadata.bytes_left_out > 0) return true;
  const auto entry = crdt::KeyMetadata::decode(metadata.record.value);
  return !entry.is_empty() || !entry.sweep.has_exact_counts();
}

void Storage::discard(const core::Bytes& key) {
  STARLING_ASSERT(options.is_satellite);
  const auto& stored = records.pinned(key);
  if (stored.presence == ports::Presence::absent) return;
  const auto head = stored.record.head;
  if (may_be_visible(key)) records.client_watches().on_write(key);
  records.remove_pinned(key);
  // Like a purge, this changes no count. Streams and queues lose many such tombstones.
  const auto base = core::key_for_users(key);
  const bool is_uncounted = core::is_element(key) && head.tombstone && !core::is_ttl_record(key);
  if (!is_uncounted) return request_recount(base);
  if (records.metadata_filter().may_have(base)) on_recount_needed_(base);
}

void Storage::list(const core::Range& range, ports::ListOptions list_options, OnListed done,
                   core::Hlc passed_below) {
  auto on_listed = [this, passed_below, epoch = records.stored_keys().epoch(),
                    done = std::move(done)](ports::Listing listing) mutable {
    if (passed_below == core::Hlc{}) records.stored_keys().on_listed(listing, epoch);
    for (const auto& key : listing.corrupt) {
      // look_again() may answer after the caller has run. The caller must not combine the old key
      // metadata and indexes with rows that lack this element.
      if (core::is_element(key) && !records.is_missing(key))
        request_recount(core::key_for_users(key));
      look_again(key);
    }
    // A key that counts as missing must not be listed as present, or no peer would send its copy.
    std::erase_if(listing.records, [&](const ports::Listed& listed) {
      if (!records.is_missing(listed.key)) return false;
      listing.corrupt.push_back(listed.key);
      listing.corrupt_heads.push_back({listed.key, {listed.record.head}});
      return true;
    });
    done(std::move(listing));
  };
  outbox.before_batch(ListRange{range, list_options, std::move(on_listed), passed_below});
}

void Storage::list_heads(const core::Range& range, std::size_t records_max, OnHeads done,
                         core::Hlc passed_below) {
  constexpr auto unbounded = std::numeric_limits<std::size_t>::max();
  list(
      range, {ports::Want::heads, records_max, unbounded},
      [this, corrupt_before = counters.corrupt_records, missing = records.missing_from_index(range),
       done = std::move(done)](ports::Listing listing) mutable {
        // The index may have held such a record when it asked for the listing, and would split its
        // leaf wrongly without it.
        const bool has_found_more = counters.corrupt_records != corrupt_before;
        for (const auto& key : listing.corrupt) {
          if (has_found_more || !records.is_missing(key)) index.recount(key);
        }
        std::vector<merkle::KeyHead> heads;
        heads.reserve(listing.records.size());
        for (auto& listed : listing.records) {
          // The index adds a replacement that has come meanwhile, and must not count both.
          if (missing.contains(listed.key)) continue;
          heads.push_back({std::move(listed.key), listed.record.head});
        }
        done(listing.covered.end, std::move(heads));
      },
      passed_below);
}

void Storage::list_purgeable(const core::PurgePoint& after, core::Hlc up_to,
                             std::size_t entries_max, OnPurgeable done) {
  STARLING_ASSERT(may_list_purgeable());
  is_listing_purgeable_ = true;
  records.begin_watch();
  outbox.before_batch(
      ListPurgeable{after, up_to, entries_max,
                    [this, done = std::move(done)](ports::PurgeListing listing) mutable {
                      is_listing_purgeable_ = false;
                      done(std::move(listing));
                    }});
}

void Storage::when_readable(std::vector<core::Bytes> keys, ports::Want want, std::size_t bytes,
                            PendingReads::Operation done) {
  fetch(pending_reads_.admit(std::move(keys), want, bytes, std::move(done)), want);
}

void Storage::fetch(std::vector<core::Bytes> keys, ports::Want want) {
  if (keys.empty()) return;
  counters.misses += keys.size();
  auto on_found = [this](FetchRecords::Found found) {
    std::vector<core::Bytes> to_fetch;
    for (auto& [key, result] : found) {
      std::ranges::move(pending_reads_.on_fetched(key, std::move(result)),
                        std::back_inserter(to_fetch));
    }
    // A fetch has a limit, which the values of other operations must not use up.
    for (auto& group : pending_reads_.by_operation(std::move(to_fetch)))
      fetch(std::move(group), ports::Want::values);
  };
  outbox.immediately(FetchRecords{std::move(keys), want, on_found});
}

void Storage::read(std::vector<core::Bytes> keys, decltype(FetchRecords::done) done) {
  outbox.immediately(
      FetchRecords{std::move(keys), ports::Want::values,
                   [this, done = std::move(done)](FetchRecords::Found found) mutable {
                     for (auto& [key, result] : found) {
                       if (result.presence == ports::Presence::corrupt) look_again(key);
                       if (records.is_missing(key)) result = {};
                     }
                     done(std::move(found));
                   }});
}

void Storage::prefetch(core::BytesView base, crdt::Type type, core::BytesView name) {
  // The key of a share depends on the key metadata.
  key_buffer_.clear();
  if (type != crdt::Type::string && name.size() <= core::limits::short_name_bytes_max)
    core::encode_element(base, crdt::kind_of(type), name, key_buffer_);
  records.prefetch(base, key_buffer_);
}

void Storage::look_again(const core::Bytes& key) {
  records.forget(key);  // The cache may hold a copy from before the bytes went bad.
  when_readable({key}, ports::Want::values, key.size(), [this, key] {
    const auto& stored = records.pinned(key);
    if (stored.presence != ports::Presence::corrupt) return;
    note_corrupt(key, stored.record.head);
    // If the members have purged its key, nothing would ever replace a mirrored record.
    if (options.is_satellite && !core::is_derived(key) && !own_keys.contains(key)) discard(key);
  });
}

void Storage::note_corrupt(const core::Bytes& key, const core::RecordHead& head) {
  if (core::is_derived(key)) {
    if (records.on_corrupt(key, {})) request_recount(core::base_of_derived(key));
    return;
  }
  if (!records.on_corrupt(key, head)) return;
  if (core::is_encoded_key(key)) request_recount(core::key_for_users(key));
  note_dropped(key);
  ++counters.corrupt_records;
  has_lost_ = true;
  const auto user_key = core::decode_key(key);
  notice(core::Severity::alarm, "corrupt",
         "the stored record for key " + (user_key ? *user_key : key) +
             " is corrupt; treating the key as missing until a peer sends its copy");
}

void Storage::request_recount(core::BytesView base, bool may_need_entry) {
  if (!may_need_entry && !records.metadata_filter().may_have(base)) return;
  const auto key = core::metadata_key(base);
  auto invalidate = [this, key, may_need_entry] {
    const auto pin = records.pin_of(key);
    if (!may_need_entry && pin.stored().presence == ports::Presence::absent) return;
    const auto entry = crdt::KeyMetadata::in_doubt(pin.stored().record.value);
    records.write_derived(pin, {ports::Presence::found, {{}, entry.encode()}});
    on_recount_needed_(core::base_of_derived(key));
  };
  // when_readable() would queue behind the operations that already wait for this entry. They would
  // combine the old counts with the changed records, and so would a restart in between.
  if (records.is_at_hand(key, ports::Want::values)) return invalidate();
  when_readable({key}, ports::Want::values, key.size(), std::move(invalidate));
}

bool Storage::on_disk_measured(const DiskMeasured& measured) {
  const bool has_changed = disk.on_measured(measured);
  const bool was_freed = std::exchange(times_freed_, measured.times_freed) != measured.times_freed;
  if (has_changed || was_freed || !disk.is_full()) {
    bytes_before_allowance_ = records.bytes_stored();
  }
  if (!disk.is_almost_full()) margin_used_bytes_ = 0;
  const auto step = disk.is_low_on_space() ? std::min(options.horizon_step_seconds,
                                                      limits::horizon_step_seconds_if_disk_low)
                                           : options.horizon_step_seconds;
  stability.set_step(step);
  return has_changed;
}

bool Storage::is_disk_used_up() const { return disk_usage().unmeasured_bytes > disk.allowance(); }

bool Storage::is_disk_used_up_for_cleanup() const {
  if (disk.is_out_of_space()) return true;
  return disk_usage().unmeasured_bytes / limits::cleanup_allowances > cleanup_allowance(disk);
}

void Storage::shorten_to_fit(ports::PurgeListing& listing) const {
  auto& listed = listing.records;
  auto bytes = disk_usage().unmeasured_bytes;
  for (std::size_t kept = 1; kept < listed.size(); ++kept) {
    const auto& last = listed[kept - 1];
    bytes += core::footprint(last.key, 0);
    if (bytes / limits::cleanup_allowances <= cleanup_allowance(disk)) continue;
    listing.covered = {*core::purgeable_from(last.head), last.key};
    listing.is_complete = false;
    return listed.resize(kept);
  }
}

DiskUsage Storage::disk_usage() const {
  const auto written = records.bytes_written() - bytes_before_allowance_;
  return {.measured = disk,
          .unmeasured_bytes = written + records.batch_bytes() + records.recorder().open_bytes(),
          .margin_used_bytes = margin_used_bytes_};
}

void Storage::on_clients_hold(std::size_t bytes) {
  clients_bytes_ = bytes;
  limit_cache();
}

void Storage::on_large_call(std::size_t bytes) {
  if (bytes < large_call_bytes_ / 2) return;
  large_call_bytes_ = std::max(large_call_bytes_, bytes);
  large_call_at_ = clock_.instant();
  limit_cache();
}

// The record cache gives up memory for two reasons: a large tree, and large calls of clients.
void Storage::limit_cache() {
  const auto bytes = options.recent_records_bytes;
  // The tree counts one and a half times, because evicted records leave gaps that it cannot use.
  const auto tree_bytes = index.tree_bytes() / 2 * 3;
  const auto for_tree = tree_bytes - std::min(tree_bytes, bytes / 3);

  if (clock_.instant() > large_call_at_ + limits::large_call_remembered) large_call_bytes_ = 0;
  // A reply is in memory about four times while its call runs: in the store, as records, in its
  // buffer, and in the buffers that it has outgrown. The changes of a call are there twice: here
  // and in the store.
  const auto wanted = std::max(4 * clients_bytes_, 2 * large_call_bytes_);
  // The log of cuts gives first: it drops old cuts, and has memory that it does not use.
  const auto cuts_max = options.cut_sums_bytes_max;
  const auto lent = std::min(wanted, cuts_max / 2);
  index.lend(lent);
  const auto from_cuts = std::min(lent, cuts_max - std::min(cuts_max, index.settling_bytes()));
  const auto for_calls = std::min(wanted - from_cuts, bytes / 5 * 4);
  records.limit_cache(bytes - std::min(bytes, for_tree + for_calls));
}

void Storage::notice(core::Severity severity, std::string topic, std::string text) {
  outbox.after_written(
      [this, told = core::Notice{severity, std::move(topic), std::move(text)}]() mutable {
        outbox.immediately(std::move(told));
      });
}

}
