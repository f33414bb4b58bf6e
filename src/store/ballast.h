#pragma once
// A file that reserves disk space, so that a write, a flush or startup can complete on a full disk.
// Another program may consume any space that is freed, so the store borrows only what its next
// write needs, and returns the space from deleted files to the ballast. Empty files reserve inodes
// in the same way.

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>

#include "ports/history.h"

struct statvfs;

namespace rocksdb {
class Env;
class Status;
}

namespace starling::store {

struct DiskUse {
  std::uint64_t free_bytes = 0;   // For us, without the superuser's reserve.
  std::uint64_t total_bytes = 0;  // 0: unknown.
  // The disk has refused a write, a flush or a compaction, or has too little space left to merge
  // further deletes, or is out of inodes.
  bool is_out_of_space = false;
  bool is_out_of_inodes = false;  // See Ballast::is_out_of_inodes.
  // Space is available again, but RocksDB has not resumed. The process must be restarted.
  bool is_stuck = false;
  // The free space that the store needs to flush, compact and delete.
  std::uint64_t needed_bytes = 0;
  bool is_short = false;    // So little is free that RocksStore::free_space() must be called.
  std::uint64_t stale = 0;  // Records deleted or replaced since it last gave their space back.
  // Used by running flushes and compactions (reclaim.h). Only measured while `is_short`.
  std::uint64_t transient_bytes = 0;
  ports::HistoryUsage history{};
};

class Ballast {
 public:
  // On the disk that holds `directory`. Creates no file yet.
  explicit Ballast(const std::string& directory);

  // Blocks. Sets only `free_bytes` and `total_bytes`. Nothing is free while a quota is used up.
  DiskUse measure() const;
  // True if `status` says that space is missing. Tells measure() if the cause is a quota.
  bool note(const rocksdb::Status& status) const;
  // Blocks. Whether the disk has free space, but too few inodes for the files of a flush or a
  // start. `disk` is what its file system reports.
  bool is_out_of_inodes() const;
  bool is_out_of_inodes(const struct statvfs& disk) const;
  // Blocks. Whether the disk would take new files of this total size, with the ballast's help. Only
  // an attempt tells: on an ext4 disk that root has filled, lent space goes to root's reserve.
  bool has_space_for(std::uint64_t bytes) const;
  // Blocks. Creates the file if the disk has several times its size free, or else regrows it.
  // Also reserves the inodes.
  void allocate() const;
  // Blocks. Frees all its space; false if there was no file. The file is deleted, and so does not
  // regrow, if nothing has borrowed from it: some file systems do not allocate in advance.
  bool drop() const;
  // Blocks. Shrinks the file by up to `bytes`; false if nothing is left.
  bool lend(std::uint64_t bytes) const;
  // Blocks. Frees an inode and a little space; false if nothing is left of either.
  bool lend_for_new_file() const;
  // Blocks. Takes back lent space and inodes as far as the disk allows.
  void regrow() const;
  // The present size of the file, and the part of its full size that it has lent.
  std::uint64_t bytes() const;
  std::uint64_t lent_bytes() const;
  // Whether that file is in the same directory, and so on the same disk.
  bool is_beside(const std::string& file) const;

 private:
  std::uint64_t full_bytes() const;
  int grow_to(std::uint64_t size) const;

  std::string directory_;
  mutable std::atomic<bool> has_lent_ = false;
  mutable std::atomic<bool> is_over_quota_ = false;
};

// Wraps `env` so that the files beside `ballast` borrow from it. Both must outlive the result.
std::unique_ptr<rocksdb::Env> with_ballast(rocksdb::Env& env, const Ballast& ballast);

}
