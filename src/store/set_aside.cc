#include "store/set_aside.h"

#include <algorithm>
#include <utility>

#include "core/by_space.h"
#include "core/limits.h"
#include "core/little_endian.h"
#include "core/range.h"
#include "crdt/key_metadata.h"
#include "crdt/stub.h"
#include "stability/date.h"
#include "store/encoding/history_row.h"

namespace starling::store {
namespace {

constexpr std::size_t part_records = 4096;

core::Result<stability::SavedClock> read_clock(const ports::Store& store) {
  const auto lease = STARLING_TRY(store.read_meta(ports::Meta::clock_lease));
  const auto saved = STARLING_TRY(store.read_meta(ports::Meta::clock));
  return stability::SavedClock::decode(saved.value_or(core::Bytes{}),
                                       {core::from_little_endian(lease.value_or(core::Bytes{}))});
}

class SetAside {
 public:
  SetAside(ports::Store& store, core::Hlc bound) : store_{store}, bound_{bound} {}

  core::Result<std::uint64_t> run() {
    const auto live = STARLING_TRY(store_.read_meta(ports::Meta::live_records));
    live_ = core::decode_by_space(live.value_or(core::Bytes{}));
    STARLING_TRY(clear_history());
    const auto snapshot = store_.snapshot();
    for (auto rest = core::all_keys(); !rest.is_empty();) {
      auto part = STARLING_TRY(snapshot->list(
          rest, {ports::Want::heads, part_records, core::limits::listing_bytes_max}));
      for (const auto& [key, record, bytes] : part.records) {
        const bool would_revive =
            crdt::is_string_stub(record.head, bytes) && record.head.is_live(bound_.ms());
        const bool stays = record.head.made().hlc <= bound_ && !would_revive;
        STARLING_TRY(stays ? recount_if_stub(key, record.head) : move(key, record.head));
      }
      rest.begin = std::move(part.covered.end);
    }
    STARLING_TRY(recount_what_is_hidden());
    STARLING_TRY(write());
    STARLING_TRY(set_clock_back());
    return moved_;
  }

 private:
  core::Result<void> set_clock_back() {
    auto clock = STARLING_TRY(read_clock(store_));
    clock.floor = bound_;
    clock.confirmed_at = std::min(clock.confirmed_at, bound_);
    clock.date_ms = std::min(clock.date_ms, bound_.signed_ms());
    ports::Batch batch;
    batch.meta = {{ports::Meta::clock_lease, core::little_endian(bound_.value)},
                  {ports::Meta::clock, clock.encode()}};
    // Node time would resume above the first two, and others would wait for the third.
    for (const auto name :
         {ports::Meta::acknowledged, ports::Meta::completeness, ports::Meta::last_placeholder}) {
      const auto stored = STARLING_TRY(store_.read_meta(name));
      const auto time = core::from_little_endian(stored.value_or(core::Bytes{}));
      batch.meta.emplace_back(name, core::little_endian(std::min(time, bound_.value)));
    }
    return store_.write_blocking(batch);
  }

  // A collection that has expired only by the later time would stay hidden from SCAN.
  core::Result<void> recount_what_is_hidden() {
    const auto snapshot = store_.snapshot();
    for (auto rest = core::metadata_of(core::all_databases()); !rest.is_empty();) {
      auto part = STARLING_TRY(snapshot->list(
          rest, {ports::Want::values, part_records, core::limits::listing_bytes_max}));
      for (const auto& [key, record, bytes] : part.records) {
        if (crdt::KeyMetadata::decode(record.value).hidden_since_ms <= bound_.ms()) continue;
        STARLING_TRY(doubt_entry_of(core::base_of_derived(key)));
      }
      STARLING_TRY(write());
      rest.begin = std::move(part.covered.end);
    }
    return {};
  }

  // The records leave without rows, and rows that end far ahead would never grow old.
  core::Result<void> clear_history() {
    const auto ledger = STARLING_TRY(store_.read_meta(ports::Meta::history));
    if (!ledger) return {};
    ports::Batch batch;
    drop_history(batch);
    return store_.write_blocking(batch);
  }

  core::Result<void> move(const core::Bytes& key, const core::RecordHead& head) {
    auto stored = STARLING_TRY(store_.fetch(key, ports::Want::values));
    batch_.removals.push_back({key, head});
    const auto space = core::space_of(key);
    if (space != 0 && !head.tombstone) --live_[space];
    ++moved_;
    STARLING_TRY(doubt_entry_of(key));
    if (stored.presence != ports::Presence::found) return {};
    batch_.bytes += key.size() + stored.record.value.size();
    if (!core::is_element(key) && crdt::is_stub(key, stored.record)) {
      batch_.rescues.push_back(
          {core::Bytes{core::key_for_users(key)}, std::move(stored.record), ports::Mark::none});
    } else if (space == core::siblings) {
      // A sibling has lost to a newer write, so only the journal can restore it.
      const auto bytes = stored.record.value.size();
      batch_.conflicts.push_back({core::Bytes{core::key_for_users(key)},
                                  std::move(stored.record),
                                  {head, {}, true},
                                  head.stamp.hlc,
                                  bytes});
    } else {
      batch_.rescues.push_back({key, std::move(stored.record)});
    }
    const bool is_full =
        batch_.removals.size() >= part_records || batch_.bytes >= core::limits::batch_bytes_max;
    return is_full ? write() : core::Result<void>{};
  }

  // The stub of an element may be live at the earlier time. A count then makes it a tombstone.
  core::Result<void> recount_if_stub(const core::Bytes& key, const core::RecordHead& head) {
    if (!core::is_element(key) || !head.is_live(bound_.ms())) return {};
    if (core::key_for_users(key) == recounted_) return {};
    const auto stored = STARLING_TRY(store_.fetch(key, ports::Want::values));
    if (!crdt::is_stub(key, stored.record)) return {};
    recounted_ = core::key_for_users(key);
    STARLING_TRY(doubt_entry_of(key));
    return batch_.records.all().size() >= part_records ? write() : core::Result<void>{};
  }

  // An empty entry of the directory has the key counted again. A stream keeps its ids: its readers
  // would skip lower ones.
  core::Result<void> doubt_entry_of(core::BytesView key) {
    auto metadata_key = core::metadata_key(core::key_for_users(key));
    const auto entry = STARLING_TRY(store_.fetch(metadata_key, ports::Want::values));
    if (entry.presence != ports::Presence::absent) {
      auto doubted = crdt::KeyMetadata::in_doubt(entry.record.value);
      doubted.writers.clear();
      batch_.records.add_derived(metadata_key, doubted.stream.added > 0 ? doubted.encode() : "");
    }
    return {};
  }

  core::Result<void> write() {
    if (batch_.is_empty()) return {};
    batch_.drops_all_leaves = true;
    batch_.meta.emplace_back(ports::Meta::live_records, core::encode_by_space(live_));
    return store_.write_blocking(std::exchange(batch_, {}));
  }

  ports::Store& store_;
  core::Hlc bound_;
  core::BySpace live_{};  // As Meta::live_records.
  ports::Batch batch_;
  std::uint64_t moved_ = 0;
  core::Bytes recounted_;  // The last key in which a stub was found.
};

}

core::Result<std::uint64_t> set_aside_above(ports::Store& store, core::Hlc bound) {
  return SetAside{store, bound}.run();
}

core::Result<std::uint64_t> rewind_to(ports::Store& store, core::Hlc bound) {
  const auto clock = STARLING_TRY(read_clock(store));
  return set_aside_above(store, std::max(bound, clock.floor));
}

}
