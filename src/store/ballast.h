#pragma once
// A file that reserves some disk space. Deleting it lets a flush or a start finish when the disk is
// full.

#include <cstdint>
#include <string>

#include "ports/history.h"

namespace starling::store {

struct DiskUse {
  std::uint64_t free_bytes = 0;   // For us, without the superuser's reserve.
  std::uint64_t total_bytes = 0;  // 0: unknown.
  bool is_out_of_room = false;    // The disk has refused a write, a flush or a compaction.
  // There is space again, but RocksDB does not go on. Only a restart of the process helps.
  bool is_stuck = false;
  // The free space that the store needs to flush, compact and delete.
  std::uint64_t needed_bytes = 0;
  bool is_short = false;    // So little is free that RocksStore::free_space() must be called.
  std::uint64_t stale = 0;  // Records deleted or replaced since it last gave their space back.
  ports::HistoryUsage history{};
};

class Ballast {
 public:
  // On the disk that holds `directory`. Creates no file yet.
  explicit Ballast(const std::string& directory);

  // Leaves `is_out_of_room` unset, which only the store knows.
  DiskUse measure() const;
  // Blocks. Creates the file if it is missing and the disk has several times its size free.
  void take() const;
  // Blocks. Deletes the file; false if there was none.
  bool drop() const;

 private:
  std::string directory_;
};

}
