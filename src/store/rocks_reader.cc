#include "store/rocks_reader.h"

#include <rocksdb/db.h>
#include <rocksdb/snapshot.h>

#include <utility>

#include "store/encoding/conflict_row.h"
#include "store/encoding/history_row.h"
#include "store/encoding/key_layout.h"
#include "store/encoding/stored_record.h"
#include "store/rocks_history.h"

namespace starling::store {
namespace {

// Overwritten and removed records that a listing on the loop may pass: some hundred microseconds.
constexpr std::uint64_t skipped_in_memory_max = 1024;

}

class RocksReader::Snapshot final : public ports::Snapshot {
 public:
  explicit Snapshot(const RocksReader& reader) : reader_{reader}, held_{&reader.db_} {
    options_.snapshot = held_.snapshot();
    options_.fill_cache = false;
  }

  core::Result<ports::Listing> list(const core::Range& range,
                                    ports::ListOptions list_options) const override {
    return reader_.list(records, range, list_options, options_);
  }

  core::Result<ports::KeptListing> list_kept(ports::KeptList which, const core::Range& range,
                                             ports::ListOptions list_options) const override {
    if (which == ports::KeptList::rescue) {
      auto listing = STARLING_TRY(reader_.list(rescue, range, list_options, options_));
      return ports::KeptListing::of(std::move(listing), range);
    }
    ConflictListingBuilder listing{list_options};
    STARLING_TRY(walk(conflicts, range.begin,
                      [&](auto key, auto value) { return listing.add(key, value); }));
    return listing.take();
  }

  core::Result<ports::PurgeListing> list_purgeable(const core::PurgePoint& after, core::Hlc up_to,
                                                   std::size_t entries_max) const override {
    PurgeListingBuilder listing{after, up_to, entries_max};
    const auto last = end_of_purge_keys();
    const auto end = slice(last);
    auto options = options_;
    options.iterate_upper_bound = &end;
    const std::unique_ptr<rocksdb::Iterator> cursor{
        reader_.db_.NewIterator(options, reader_.families_[records])};
    for (cursor->Seek(slice(purge_keys_after(listing.covered()))); cursor->Valid();
         cursor->Next()) {
      auto entry = decode_purge_key(view(cursor->key()));
      if (!entry) continue;
      if (!listing.has_capacity(*entry)) return listing.take(false);
      listing.add(*std::move(entry), decode_purge_value(view(cursor->value())));
    }
    if (!cursor->status().ok()) return failure(cursor->status(), reader_.path_);
    return listing.take(true);
  }

  core::Result<ports::RowListing> list_rows(const core::Range& positions, core::Hlc ends_after,
                                            ports::ListOptions list_options) const override {
    auto listing = reader_.history_.list(positions, ends_after, list_options, options_.snapshot);
    if (list_options.want == ports::Want::heads) return listing;
    for (auto& row : listing.rows) {
      if (!shares_value(row)) continue;
      const StoredRecord stored{
          {row.record.head, false, row.record.context}, row.value_bytes, true, {}};
      auto whole = reader_.look_apart(row.key, stored, options_);
      if (whole && whole->presence == ports::Presence::found) row.record = std::move(whole->record);
    }
    return listing;
  }

  core::Result<void> walk(ports::Table table, core::BytesView from, Visit visit) const override {
    return walk(family_of(table), from, visit);
  }

 private:
  core::Result<void> walk(Family family, core::BytesView from, Visit visit) const {
    const std::unique_ptr<rocksdb::Iterator> cursor{
        reader_.db_.NewIterator(options_, reader_.families_[family])};
    cursor->Seek(slice(from));
    while (cursor->Valid() && visit(view(cursor->key()), view(cursor->value()))) cursor->Next();
    return result_of(cursor->status(), reader_.path_);
  }

  const RocksReader& reader_;
  rocksdb::ManagedSnapshot held_;
  rocksdb::ReadOptions options_;
};

core::Result<ports::ReadResult> RocksReader::look(core::BytesView key, ports::Want want,
                                                  rocksdb::ReadOptions options) const {
  rocksdb::PinnableSlice bytes;
  const auto status = db_.Get(options, families_[records], slice(key), &bytes);
  // The heads in a damaged block are unreadable, so the index cannot remove their records. The
  // roots would stay equal and no peer would send copies. This error gets the table salvaged.
  if (status.IsCorruption()) return failure(status, path_);
  if (!status.ok()) return without_bytes(status, {});
  const auto stored = decode_stored(view(bytes));
  if (!stored) return ports::ReadResult{ports::Presence::corrupt, {}};
  if (!stored->is_apart) return read_result(*stored, stored->value);
  if (want == ports::Want::heads) return head_result(*stored);
  if (options.snapshot != nullptr) return look_apart(key, *stored, options);
  // Read header and value from one instant. Otherwise an overwrite between the two reads would look
  // like damage.
  rocksdb::ManagedSnapshot instant{&db_};
  options.snapshot = instant.snapshot();
  return look(key, want, options);
}

core::Result<ports::ReadResult> RocksReader::look_apart(core::BytesView key,
                                                        const StoredRecord& stored,
                                                        const rocksdb::ReadOptions& options) const {
  rocksdb::PinnableSlice value;
  const auto status =
      db_.Get(options, families_[values], value_key(key, stored.header.head.stamp), &value);
  if (status.IsNotFound())
    return ports::ReadResult{ports::Presence::corrupt, stored.without_value()};
  if (!status.ok()) return without_bytes(status, stored.without_value());
  return read_result(stored, view(value));
}

core::Result<ports::ReadResult> RocksReader::without_bytes(const rocksdb::Status& status,
                                                           core::Record bare) const {
  if (status.IsNotFound()) return ports::ReadResult{ports::Presence::absent, {}};
  if (status.IsIncomplete()) return ports::ReadResult{ports::Presence::not_in_memory, {}};
  if (status.IsCorruption()) return ports::ReadResult{ports::Presence::corrupt, std::move(bare)};
  return failure(status, path_);
}

std::optional<ports::Listing> RocksReader::list_briefly(const core::Range& range,
                                                        ports::ListOptions list_options,
                                                        rocksdb::ReadOptions options) const {
  // Large values must be of the same instant as their heads.
  rocksdb::ManagedSnapshot instant{&db_};
  options.snapshot = instant.snapshot();
  options.max_skippable_internal_keys = skipped_in_memory_max;
  auto listing = list(records, range, list_options, options);
  if (!listing || !listing->corrupt.empty()) return std::nullopt;
  return *std::move(listing);
}

core::Result<ports::Listing> RocksReader::list(Family family, const core::Range& range,
                                               ports::ListOptions list_options,
                                               rocksdb::ReadOptions options) const {
  ListingBuilder listing{range, list_options};
  const auto begin = slice(listing.searched().begin);
  const auto end = slice(listing.searched().end);
  if (listing.is_backwards()) options.iterate_lower_bound = &begin;
  options.iterate_upper_bound = &end;
  options.fill_cache = list_options.fills_cache;
  const std::unique_ptr<rocksdb::Iterator> cursor{db_.NewIterator(options, families_[family])};
  listing.is_backwards() ? cursor->SeekToLast() : cursor->Seek(begin);
  for (; cursor->Valid(); listing.is_backwards() ? cursor->Prev() : cursor->Next()) {
    const auto key = view(cursor->key());
    const auto stored = decode_stored(view(cursor->value()));
    if (!listing.has_capacity(key, stored ? stored->value_bytes : 0)) return listing.take(false);
    if (!stored) {
      listing.add_corrupt(key);
    } else if (!listing.wants_values()) {
      listing.add_head(key, *stored);
    } else if (!stored->is_apart) {
      listing.add(key, *stored, read_result(*stored, stored->value));
    } else {
      auto whole = STARLING_TRY(look_apart(key, *stored, options));
      listing.add(key, *stored, std::move(whole));
    }
  }
  // A block that fails its checksum ends the listing, because its keys are unknown.
  STARLING_TRY(result_of(cursor->status(), path_));
  return listing.take(true);
}

core::Result<void> RocksReader::walk(Family family, const core::Range& range,
                                     const Visit& visit) const {
  const auto end = slice(range.end);
  rocksdb::ReadOptions options;
  options.fill_cache = false;
  options.iterate_upper_bound = &end;
  const std::unique_ptr<rocksdb::Iterator> cursor{db_.NewIterator(options, families_[family])};
  for (cursor->Seek(slice(range.begin)); cursor->Valid(); cursor->Next()) {
    visit(view(cursor->key()), view(cursor->value()));
  }
  return result_of(cursor->status(), path_);
}

std::unique_ptr<ports::Snapshot> RocksReader::snapshot() const {
  return std::make_unique<Snapshot>(*this);
}

}
