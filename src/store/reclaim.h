#pragma once
// Gives the space of deleted and replaced records back to a disk that is nearly full. RocksDB alone
// would do that much later: a deleted value stays until a compaction meets both its entry and the
// delete, and a blob file until such compactions have emptied it, or half of it.
//
//   merge:    each level into the next one, a few files at a time. Drops what was deleted or
//             replaced, and removes blob files that are empty now
//   rewrite:  the oldest blob files with garbage, as many at a time as there is room for
//
// CompactRange would do the same, but it also flushes, which begins a new log (rocks_store.cc).

#include <atomic>
#include <cstdint>
#include <functional>

namespace rocksdb {
class ColumnFamilyHandle;
class DB;
class Status;
}

namespace starling::store {

class Reclaimer {
 public:
  struct Options {
    std::uint64_t file_bytes;                   // The size of a new table file.
    std::function<std::uint64_t()> free_bytes;  // The disk space available to this process.
    const std::atomic<bool>& is_cancelled;
  };

  // All arguments outlive this.
  Reclaimer(rocksdb::DB& db, Options options);

  // Both functions block, and skip steps for which the disk has no room.
  rocksdb::Status merge(rocksdb::ColumnFamilyHandle* family);
  // `family` has blob files.
  rocksdb::Status rewrite(rocksdb::ColumnFamilyHandle* family);
  // True if a step was skipped for lack of room, or because another compaction was running.
  bool has_left_some() const { return has_left_some_; }

 private:
  struct Compaction;

  rocksdb::Status merge_newest(rocksdb::ColumnFamilyHandle* family);
  rocksdb::Status split(rocksdb::ColumnFamilyHandle* family, int level);
  rocksdb::Status merge_down(rocksdb::ColumnFamilyHandle* family, int level);
  std::uint64_t room_for_step() const;
  bool has_room_for(std::uint64_t bytes) const;
  rocksdb::Status take(rocksdb::ColumnFamilyHandle* family, const Compaction& step);
  rocksdb::Status rewrite_oldest(rocksdb::ColumnFamilyHandle* family, double share);

  rocksdb::DB& db_;
  Options options_;
  bool has_left_some_ = false;
};

}
