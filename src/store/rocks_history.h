#pragma once
// The history's three column families: writes and lists rows, and keeps them within their size.
// RocksDB neither merges nor drops these files by itself. README.md has the rules.
//
//   raise `dropped` ──▶ sync it ──▶ delete the oldest files and the values that end up to there

#include <mutex>

#include "store/kept_values.h"

namespace rocksdb {
class Snapshot;
}

namespace starling::store {

class RowListingBuilder;

// Makes each table file of a family note the largest end of its rows.
void note_ends(rocksdb::ColumnFamilyOptions& options);

class RocksHistory {
 public:
  struct Bounds {
    std::uint64_t bytes = 0;
    std::uint64_t recent_bytes = 0;   // Recent rows may exceed `bytes` up to this size.
    std::uint64_t missing_bytes = 0;  // The disk needs this much more free space.
    std::uint64_t spare_bytes = 0;    // Merges may use this much of the disk.
  };

  explicit RocksHistory(Database database) : database_{std::move(database)} {}

  // For the thread that writes. Does not block.
  void compose(rocksdb::WriteBatch& out, const ports::Batch& batch);
  KeptValues& kept_values() { return kept_; }

  ports::HistoryUsage usage() const;

  // The others block. load() is the first call.
  core::Result<void> load();
  // See ports::Snapshot. Shared values are left out.
  ports::RowListing list(const core::Range& positions, core::Hlc ends_after,
                         ports::ListOptions options, const rocksdb::Snapshot* instant);
  // Returns whether it has merged files. Then there may be more to merge.
  core::Result<bool> trim(const Bounds& bounds, core::Hlc now);
  // Drops all rows that have been flushed, and all values.
  core::Result<void> drop_all();
  // After drop_all(): removes the ledger, and forgets that rows were dropped.
  core::Result<void> forget();

 private:
  struct File {
    std::string name;
    std::uint64_t bytes;
    core::Hlc end;
  };

  rocksdb::ColumnFamilyHandle* handle(std::size_t family) const;
  ports::Dropped dropped() const;
  std::uint64_t bytes_of(std::size_t family) const;
  core::Hlc latest_end() const;
  std::optional<std::size_t> read(RowListingBuilder& listing, const core::Range& positions,
                                  core::Hlc ends_after, const rocksdb::Snapshot* instant,
                                  const std::array<int, ports::families>& failures) const;
  // These require `mutex_`.
  void find_files(std::size_t family);
  bool check(std::size_t family, const File& file);
  core::Result<void> drop(std::size_t family, core::Hlc up_to);
  core::Result<bool> drop_oldest(std::size_t family, std::uint64_t value_bytes, core::Hlc up_to);
  core::Result<void> shrink(std::uint64_t bytes_max, std::optional<core::Hlc> spares_recent_at);
  core::Result<void> give_way(std::uint64_t bytes);
  bool merge(std::size_t family, const Bounds& bounds);

  Database database_;
  KeptValues kept_{database_};
  std::array<std::atomic<core::Hlc>, ports::families> dropped_{};
  std::atomic<core::Hlc> written_end_{};  // The largest since the store was opened.
  std::mutex mutex_;                      // Held while files are merged, checked or dropped.
  std::array<std::vector<File>, ports::families> files_;  // The oldest first.
  ports::Dropped synced_{};
};

}
