#include "store/rocks_history.h"

#include <rocksdb/db.h>
#include <rocksdb/sst_file_reader.h>
#include <rocksdb/table.h>
#include <rocksdb/table_properties.h>
#include <rocksdb/write_batch.h>

#include <ranges>
#include <span>

#include "core/function_ref.h"
#include "store/encoding/conflict_row.h"
#include "store/encoding/history_row.h"
#include "store/encoding/key_layout.h"
#include "store/limits.h"

namespace starling::store {
namespace {

constexpr auto dropped_key = "history_dropped";
constexpr core::Hlc any_end{~std::uint64_t{0}};
constexpr auto row_families = std::views::iota(std::size_t{0}, ports::families);
// A listing tries a family again after it has looked for damaged files.
constexpr int listing_attempts = 2;

// To read a file beside the database, for which an error would be final.
rocksdb::Options options_beside(const rocksdb::DB& db) {
  rocksdb::BlockBasedTableOptions table;
  table.no_block_cache = true;
  rocksdb::Options options;
  options.env = db.GetEnv();
  options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
  return options;
}

// Other errors may pass, such as a lack of file descriptors.
bool is_damage(const rocksdb::Status& status) {
  if (!status.IsIOError()) return !status.ok();
  return status.IsPathNotFound() || status.ToString().contains("Input/output error");
}

// For a number that only one thread at a time changes.
void raise_to(std::atomic<core::Hlc>& number, core::Hlc end) {
  if (number.load() < end) number = end;
}

core::Hlc seconds_before(core::Hlc now, std::uint64_t seconds) {
  return core::Hlc::from_ms(now.ms() - std::min(now.ms(), seconds * 1000));
}

// Durably writes the entries that `stay` again, so that the files which hold them can be deleted.
// Returns whether it could read all entries.
core::Result<bool> write_again(const Database& database, rocksdb::ColumnFamilyHandle* family,
                               core::FunctionRef<bool(core::BytesView, core::BytesView)> stay) {
  constexpr std::size_t part_bytes = 256 * 1024;
  rocksdb::ReadOptions options;
  options.fill_cache = false;
  const std::unique_ptr<rocksdb::Iterator> cursor{database.db.NewIterator(options, family)};
  for (cursor->SeekToFirst(); cursor->Valid();) {
    std::vector<std::pair<core::Bytes, core::Bytes>> part;
    for (std::size_t bytes = 0; cursor->Valid() && bytes < part_bytes; cursor->Next()) {
      if (!stay(view(cursor->key()), view(cursor->value()))) continue;
      part.emplace_back(view(cursor->key()), view(cursor->value()));
      bytes += cursor->key().size() + cursor->value().size();
    }
    const auto put = [&](rocksdb::WriteBatch& out) {
      for (const auto& [key, value] : part) out.Put(family, key, value);
    };
    if (part.empty()) break;
    STARLING_TRY(database.write(put, true));
  }
  if (cursor->status().ok() || is_damage(cursor->status())) return cursor->status().ok();
  return failure(cursor->status(), database.path);
}

core::Result<void> erase_journal(const Database& database, core::Hlc up_to) {
  rocksdb::ColumnFamilyMetaData found;
  database.db.GetColumnFamilyMetaData(database.families[conflicts], &found);
  const auto is_newer = [up_to](core::BytesView key, core::BytesView value) {
    const auto entry = decode_conflict(key, value);
    return entry && entry->record.head.made().hlc > up_to;
  };
  STARLING_TRY(write_again(database, database.families[conflicts], is_newer));
  for (const auto& file : std::views::reverse(found.levels.front().files)) {
    const auto status = database.db.DeleteFile(file.name);
    if (!status.ok() && !status.IsInvalidArgument()) return failure(status, database.path);
  }
  // RocksDB does not delete a file that it is merging, and the result has the same entries.
  const auto old = std::move(found.levels.front().files);
  database.db.GetColumnFamilyMetaData(database.families[conflicts], &found);
  const auto& left = found.levels.front().files;  // The newest first.
  if (old.empty() || left.empty() || left.back().smallest_seqno > old.front().largest_seqno)
    return {};
  return core::fail(core::Errc::unavailable, "the conflict journal is being compacted");
}

}

rocksdb::ColumnFamilyHandle* RocksHistory::handle(std::size_t family) const {
  return database_.families[history_seconds + family];
}

ports::Dropped RocksHistory::dropped() const {
  return {dropped_[0].load(), dropped_[1].load(), dropped_[2].load()};
}

// For rows whose end cannot be read. The clock's lease also covers those of earlier runs.
core::Hlc RocksHistory::latest_end() const {
  core::Bytes lease;
  std::ignore = database_.db.Get({}, database_.families[meta],
                                 slice(name_of(ports::Meta::clock_lease)), &lease);
  return std::max(written_end_.load(), core::Hlc{core::from_little_endian(lease)});
}

core::Result<void> RocksHistory::load() {
  core::Bytes found;
  const auto status = database_.db.Get({}, database_.families[meta], dropped_key, &found);
  if (!status.ok() && !status.IsNotFound()) return failure(status, database_.path);
  found.resize(8 * ports::families);
  for (const auto family : row_families) {
    dropped_[family] = synced_[family] = {core::little_endian_at(found, 8 * family)};
    find_files(family);
  }
  return kept_.load();
}

void RocksHistory::compose(rocksdb::WriteBatch& out, const ports::Batch& batch) {
  kept_.begin_batch(batch);
  core::Hlc end;
  for (const auto& row : batch.rows) {
    out.Put(handle(std::to_underlying(row.family)), ports::position_of(row), row_value(row));
    end = std::max(end, row.end);
  }
  raise_to(written_end_, end);
}

ports::HistoryUsage RocksHistory::usage() const {
  using Properties = rocksdb::DB::Properties;
  ports::HistoryUsage found{dropped()};
  for (const auto family : row_families) {
    const auto number = [&](const std::string& property) {
      std::uint64_t value = 0;
      database_.db.GetIntProperty(handle(family), property, &value);
      return value;
    };
    found.bytes += kept_.bytes(family) + number(Properties::kLiveSstFilesSize);
    // These rows take about as much of the log.
    if (number(Properties::kNumEntriesActiveMemTable) > 0)
      found.bytes += number(Properties::kCurSizeActiveMemTable);
  }
  return found;
}

// ---- listing ------------------------------------------------------------------------------------

ports::RowListing RocksHistory::list(const core::Range& positions, core::Hlc ends_after,
                                     ports::ListOptions options, const rocksdb::Snapshot* instant) {
  for (std::array<int, ports::families> failures{};;) {
    RowListingBuilder builder{positions, ends_after, options};
    if (const auto failed = read(builder, positions, ends_after, instant, failures)) {
      if (++failures[*failed] == listing_attempts) continue;
      const std::scoped_lock lock{mutex_};
      find_files(*failed);
      for (const auto& file : files_[*failed]) check(*failed, file);
      continue;
    }
    auto listing = builder.take();
    listing.dropped = dropped();
    const bool is_outdated = instant != nullptr && instant->GetSequenceNumber() < rewritten_at_;
    for (const auto family : row_families) {
      if (failures[family] == listing_attempts || is_outdated)
        listing.dropped[family] = std::max(listing.dropped[family], latest_end());
    }
    return listing;
  }
}

// Returns the family that could not be read, if any.
std::optional<std::size_t> RocksHistory::read(
    RowListingBuilder& listing, const core::Range& positions, core::Hlc ends_after,
    const rocksdb::Snapshot* instant, const std::array<int, ports::families>& failures) const {
  const auto end = slice(positions.end);
  std::array<std::unique_ptr<rocksdb::Iterator>, ports::families> cursors;
  for (const auto family : row_families) {
    if (failures[family] == listing_attempts) continue;
    rocksdb::ReadOptions options;
    options.snapshot = instant;
    options.fill_cache = false;
    options.iterate_upper_bound = &end;
    const auto skipped = std::max(ends_after, dropped_[family].load());
    options.table_filter = [skipped](const rocksdb::TableProperties& table) {
      return end_in(table).value_or(any_end) > skipped;
    };
    cursors[family].reset(database_.db.NewIterator(options, handle(family)));
    cursors[family]->Seek(positions.begin);
  }
  for (;;) {
    rocksdb::Iterator* first = nullptr;
    ports::Family its_family{};
    for (const auto family : row_families) {
      const auto& cursor = cursors[family];
      if (!cursor) continue;
      if (!cursor->Valid()) {
        if (!cursor->status().ok()) return family;
      } else if (first == nullptr || cursor->key().compare(first->key()) < 0) {
        first = cursor.get();
        its_family = static_cast<ports::Family>(family);
      }
    }
    if (first == nullptr || !listing.add(its_family, view(first->key()), view(first->value())))
      return std::nullopt;
    first->Next();
  }
}

// ---- files --------------------------------------------------------------------------------------

void RocksHistory::find_files(std::size_t family) {
  rocksdb::ColumnFamilyMetaData found;
  database_.db.GetColumnFamilyMetaData(handle(family), &found);
  const auto known = std::exchange(files_[family], {});
  for (const auto& file : std::views::reverse(found.levels.front().files)) {
    if (const auto same = std::ranges::find(known, file.name, &File::name); same != known.end()) {
      files_[family].push_back(*same);
      continue;
    }
    rocksdb::SstFileReader reader{options_beside(database_.db)};
    const auto status = reader.Open(database_.path + file.name);
    const auto end = status.ok() ? end_in(*reader.GetTableProperties()) : std::nullopt;
    files_[family].push_back({file.name, file.size, end ? *end : latest_end()});
    if (is_damage(status)) raise_to(dropped_[family], files_[family].back().end);
  }
}

// Returns whether the whole file can be read. The rows of a damaged file count as dropped.
bool RocksHistory::check(std::size_t family, const File& file) {
  rocksdb::SstFileReader reader{options_beside(database_.db)};
  auto status = reader.Open(database_.path + file.name);
  if (status.ok()) status = reader.VerifyChecksum();
  if (!is_damage(status)) return status.ok();
  // Only the oldest file can be deleted, so the older ones must go, too.
  for (const auto& older : files_[family]) {
    raise_to(dropped_[family], older.end);
    if (older.name == file.name) break;
  }
  return false;
}

// Merges neighbours of similar size and of one day. If that leaves too many files, it merges the
// smallest neighbours. Returns whether it has merged some.
bool RocksHistory::merge(std::size_t family, const Bounds& bounds) {
  const std::span<const File> files{files_[family]};
  const auto day_of = [](const File& file) { return file.end.ms() / 86'400'000; };
  std::span<const File> chosen;
  auto chosen_bytes = bounds.spare_bytes;
  for (const bool is_forced : {false, true}) {
    if (is_forced && (!chosen.empty() || files.size() <= limits::history_files_max)) break;
    for (std::size_t first = 0; first < files.size(); ++first) {
      std::uint64_t sum = 0, largest = 0;
      for (auto last = first; last < files.size(); ++last) {
        const auto bytes = std::max(files[last].bytes, limits::history_block_bytes);
        sum += bytes;
        largest = std::max(largest, bytes);
        const auto run = files.subspan(first, last - first + 1);
        const bool is_good = is_forced ? run.size() == limits::history_merge_factor
                                       : sum >= limits::history_merge_factor * largest &&
                                             sum <= bounds.bytes / limits::history_parts &&
                                             day_of(run.front()) == day_of(run.back());
        if (is_good && sum < chosen_bytes) std::tie(chosen, chosen_bytes) = std::pair{run, sum};
      }
    }
  }
  if (chosen.empty()) return false;
  std::vector<std::string> names;
  for (const auto& file : chosen) {
    // RocksDB takes no more writes once a compaction has met damage.
    if (!check(family, file)) return false;
    names.push_back(file.name);
  }
  rocksdb::CompactionOptions options;
  options.compression = rocksdb::kLZ4Compression;
  // If the disk has failed, the next write reports it.
  return database_.db.CompactFiles(options, handle(family), names, 0).ok();
}

// ---- dropping -----------------------------------------------------------------------------------

std::uint64_t RocksHistory::bytes_of(std::size_t family) const {
  auto bytes = kept_.bytes(family);
  for (const auto& file : files_[family]) bytes += file.bytes;
  return bytes;
}

core::Result<void> RocksHistory::drop(std::size_t family, core::Hlc up_to) {
  raise_to(dropped_[family], up_to);
  if (const auto ends = dropped(); ends != synced_) {
    core::Bytes encoded;
    for (const auto end : ends) core::append_little_endian(encoded, end.value, 8);
    const auto put = [&](auto& out) { out.Put(database_.families[meta], dropped_key, encoded); };
    STARLING_TRY(database_.write(put, true));
    synced_ = ends;
  }
  auto& files = files_[family];
  while (!files.empty() && files.front().end <= synced_[family]) {
    STARLING_TRY(result_of(database_.db.DeleteFile(files.front().name), database_.path));
    files.erase(files.begin());
  }
  return kept_.release(family, synced_[family]);
}

// Drops the oldest file or the oldest `value_bytes` of values, whichever end first, unless they end
// after `up_to`. Returns whether it has.
core::Result<bool> RocksHistory::drop_oldest(std::size_t family, std::uint64_t value_bytes,
                                             core::Hlc up_to) {
  const auto of_values = STARLING_TRY(kept_.end_of_oldest(family, value_bytes));
  const auto& files = files_[family];
  const auto end = std::min(of_values.value_or(any_end), files.empty() ? any_end : files[0].end);
  if (end == any_end || end > up_to) return false;
  STARLING_TRY(drop(family, end));
  return true;
}

// A family may exceed its share as long as all together fit.
core::Result<void> RocksHistory::shrink(std::uint64_t bytes_max,
                                        std::optional<core::Hlc> spares_recent_at) {
  for (const auto family : row_families) {
    const auto share = bytes_max / (family == 0 ? 2 : 4);
    const auto up_to = spares_recent_at
                           ? seconds_before(*spares_recent_at, limits::recent_seconds[family])
                           : any_end;
    while (bytes_of(family) > share && bytes_of(0) + bytes_of(1) + bytes_of(2) > bytes_max) {
      const auto has_dropped =
          STARLING_TRY(drop_oldest(family, share / limits::history_parts, up_to));
      if (!has_dropped) break;
    }
  }
  return {};
}

// Drops `bytes`, or all there is, with one sync for each family.
core::Result<void> RocksHistory::give_way(std::uint64_t bytes) {
  for (const auto family : row_families) {
    if (bytes == 0) break;
    const auto of_values = STARLING_TRY(kept_.end_of_oldest(family, bytes));
    auto end = of_values.value_or(core::Hlc{});
    bytes -= std::min(bytes, kept_.bytes(family));
    for (const auto& file : files_[family]) {
      if (bytes == 0) break;
      end = std::max(end, file.end);
      bytes -= std::min(bytes, file.bytes);
    }
    STARLING_TRY(drop(family, end));
  }
  return {};
}

core::Result<bool> RocksHistory::trim(const Bounds& bounds, core::Hlc now) {
  const std::scoped_lock lock{mutex_};
  // In whole days, or each old value would cost a write of its own.
  const auto too_old = seconds_before(core::Hlc::from_ms(now.ms() / 86'400'000 * 86'400'000),
                                      limits::history_seconds_max);
  auto done = kept_.measure();
  for (const auto family : row_families) {
    find_files(family);
    const auto value = STARLING_TRY(kept_.end_of_oldest(family, 0));
    auto oldest = value.value_or(any_end);
    if (!files_[family].empty()) oldest = std::min(oldest, files_[family].front().end);
    if (!done || oldest > std::max(too_old, dropped_[family].load())) continue;
    // A clock that is far ahead must not declare future rows as dropped.
    done = drop(family, std::max(oldest, std::min(too_old, latest_end())));
  }
  if (done) done = give_way(bounds.missing_bytes);
  if (done && !bounds.is_held) done = shrink(bounds.bytes, now);
  if (done && !bounds.is_held) done = shrink(bounds.recent_bytes, std::nullopt);
  if (!done) return std::unexpected(done.error());
  return std::ranges::any_of(row_families, [&](auto family) { return merge(family, bounds); });
}

core::Result<void> RocksHistory::drop_all() {
  const std::scoped_lock lock{mutex_};
  STARLING_TRY(kept_.measure());
  for (const auto family : row_families) find_files(family);
  return give_way(~std::uint64_t{0});
}

core::Result<void> RocksHistory::erase(core::Hlc up_to) {
  const std::scoped_lock lock{mutex_};
  STARLING_TRY(kept_.measure());
  for (const auto family : row_families) {
    find_files(family);
    STARLING_TRY(drop(family, std::min(up_to, latest_end())));
    auto& files = files_[family];
    if (files.empty()) continue;
    const auto is_newer = [up_to](core::BytesView position, core::BytesView) {
      return end_at(position) > up_to;
    };
    const auto has_all = STARLING_TRY(write_again(database_, handle(family), is_newer));
    rewritten_at_ = database_.db.GetLatestSequenceNumber();
    // No row that is still needed depends on these files, unless one of them is damaged.
    for (auto& file : files) file.end = has_all ? core::Hlc{} : file.end;
    STARLING_TRY(drop(family, std::ranges::max(files, {}, &File::end).end));
  }
  return erase_journal(database_, up_to);
}

core::Result<void> RocksHistory::forget() {
  const std::scoped_lock lock{mutex_};
  for (const auto family : row_families) dropped_[family] = synced_[family] = {};
  const auto compose = [this](rocksdb::WriteBatch& out) {
    out.Delete(database_.families[meta], dropped_key);
    out.Delete(database_.families[meta], slice(name_of(ports::Meta::history)));
  };
  return database_.write(compose, true);
}

}
