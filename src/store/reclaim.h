#pragma once
// Reclaims the space used by deleted and replaced records when the disk is nearly full. RocksDB
// would do this much later: it keeps a deleted value until one compaction covers both the value and
// the delete, and keeps a blob file until at least half of it is garbage.
//
//   merge:    each level into the next one, a few files at a time. Drops what was deleted or
//             replaced, and removes blob files that are empty now
//   combine:  the small files that these rounds flush, so that reads need not search them all
//   rewrite:  the blob files up to those with garbage, as many at a time as free space allows
//
// CompactRange would do the same, but it also flushes, which starts a new log (rocks_store.cc).

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>

namespace rocksdb {
class ColumnFamilyHandle;
class DB;
class Snapshot;
class SstPartitionerFactory;
class Status;
}

namespace starling::store {

// Blocks. The disk space of the files that flushes and compactions are still writing, or have
// replaced and not deleted yet. About as much will be free again when they are done.
std::uint64_t transient_bytes(rocksdb::DB& db);

// The size of the files in level 0.
std::uint64_t unmerged_bytes(rocksdb::DB& db, rocksdb::ColumnFamilyHandle* family);

// For the options of each family that a Reclaimer works on. RocksDB's own compactions ignore it.
std::shared_ptr<rocksdb::SstPartitionerFactory> make_partitioner();

class Reclaimer {
 public:
  struct Options {
    std::uint64_t file_bytes;                   // The size of a new table file.
    std::function<std::uint64_t()> free_bytes;  // The disk space available to this process.
    const std::atomic<bool>& is_cancelled;
  };

  // All arguments outlive this. What has been written so far must be flushed before the first step.
  Reclaimer(rocksdb::DB& db, Options options);
  ~Reclaimer();
  Reclaimer(const Reclaimer&) = delete;
  Reclaimer& operator=(const Reclaimer&) = delete;

  // These functions block, and skip steps for which the disk has no space.
  rocksdb::Status merge(rocksdb::ColumnFamilyHandle* family);
  rocksdb::Status combine(rocksdb::ColumnFamilyHandle* family);
  // `family` has blob files. Copies at most `cost_max` bytes, which is not zero, for each that it
  // expects to free.
  rocksdb::Status rewrite(rocksdb::ColumnFamilyHandle* family, std::uint64_t cost_max);
  // True if a step was skipped for lack of space, or because another compaction was running.
  bool has_left_some() const { return has_left_some_; }
  // True if rewrite() did not reach all the garbage that was worth it.
  bool has_left_garbage() const { return has_left_garbage_; }

 private:
  struct Compaction;

  rocksdb::Status merge_levels(rocksdb::ColumnFamilyHandle* family);
  rocksdb::Status merge_newest(rocksdb::ColumnFamilyHandle* family);
  rocksdb::Status split(rocksdb::ColumnFamilyHandle* family, int level);
  rocksdb::Status merge_down(rocksdb::ColumnFamilyHandle* family, int level);
  std::uint64_t space_for_step() const;
  bool has_space_for(rocksdb::ColumnFamilyHandle* family, const Compaction& step) const;
  bool has_older_snapshot() const;
  rocksdb::Status compact_step(rocksdb::ColumnFamilyHandle* family, const Compaction& step);
  rocksdb::Status rewrite_oldest(rocksdb::ColumnFamilyHandle* family, double share);
  rocksdb::Status with_blobs_kept(rocksdb::ColumnFamilyHandle* family,
                                  const std::function<rocksdb::Status()>& work);
  rocksdb::Status with_blobs_rewritten(rocksdb::ColumnFamilyHandle* family, double share,
                                       const std::function<rocksdb::Status()>& work);

  rocksdb::DB& db_;
  Options options_;
  const rocksdb::Snapshot* const flushed_;  // All that it sees is in table files.
  bool has_left_some_ = false;
  bool has_left_garbage_ = false;
};

}
