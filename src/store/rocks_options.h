#pragma once
// RocksDB's options, explained in README.md, and conversions between its types and ours.

#include <array>
#include <cstddef>
#include <cstdint>
#include <expected>
#include <memory>
#include <optional>
#include <string>

#include "core/bytes.h"
#include "core/result.h"
#include "core/stamp.h"
#include "ports/store.h"

namespace rocksdb {
class Cache;
struct ColumnFamilyOptions;
struct DBOptions;
class Env;
class Slice;
class Status;
struct TableProperties;
class WriteBufferManager;
}

namespace starling::store {

enum Family : std::size_t {
  records,
  values,
  meta,
  leaves,
  rescue,
  conflicts,
  history_seconds,
  history_hours,
  history_days,
  audit,
  anchored,
  unused
};
// `unused` is the default family, which every RocksDB database has.
inline constexpr std::array family_names{
    "records",         "values",        "meta",         "leaves", "rescue",   "conflicts",
    "history_seconds", "history_hours", "history_days", "audit",  "anchored", "default"};
constexpr Family family_of(ports::Table table) {
  return table == ports::Table::audit ? audit : anchored;
}

// The size of one compaction and of one blob file, given the size of a table file.
constexpr std::uint64_t compaction_bytes(std::uint64_t file_bytes) { return 12 * file_bytes; }
constexpr std::uint64_t blob_file_bytes(std::uint64_t file_bytes) { return 4 * file_bytes; }

// How RocksOptions::memory_bytes is divided.
struct MemoryBudget {
  std::size_t cache = 0;
  std::size_t memtables = 0;  // Charged to the cache: both together stay within its capacity.
  std::size_t buffers = 0;    // Memory that is not charged to the cache (README.md).
};
MemoryBudget budget_of(std::size_t memory_bytes);

struct Memory {
  std::shared_ptr<rocksdb::Cache> cache;  // Shared by all families, which RocksDB requires.
  std::shared_ptr<rocksdb::WriteBufferManager> memtables;
  std::size_t memtable_bytes_max;
};

// On a small disk memtables are smaller, because even a full disk must have space to flush them.
// `disk_bytes` is 0 if the size is unknown.
Memory divide(std::size_t bytes, std::uint64_t disk_bytes);

rocksdb::DBOptions database_options(const Memory& memory, rocksdb::Env* env);
// The size of table files on a disk of this size. The space for one compaction and for one
// rewritten blob file follows from it, so that a small disk needs little space for them.
std::uint64_t file_bytes_on(std::uint64_t disk_bytes);
// Keeps RocksDB's manifest and text logs from using up the reserve of a small disk. 0: the size of
// the disk is unknown.
void limit_own_files(rocksdb::DBOptions& options, std::uint64_t disk_bytes);
rocksdb::ColumnFamilyOptions family_options(Family family, const Memory& memory,
                                            std::uint64_t file_bytes);
// The latest end of the rows in a table file of the history, if the file records it.
std::optional<core::Hlc> end_in(const rocksdb::TableProperties& table);

rocksdb::Slice slice(core::BytesView bytes);
core::BytesView view(const rocksdb::Slice& bytes);
// Whether the operation has failed because a disk quota is used up.
bool is_over_quota(const rocksdb::Status& status);
// Whether the operation has failed because the disk is full, or a quota is used up.
bool is_no_space(const rocksdb::Status& status);
// The only place that converts RocksDB's errors into ours. Callers first handle statuses that are
// no errors to them (absent, not in memory, refused).
std::unexpected<core::Error> failure(const rocksdb::Status& status, const std::string& path);
// Succeeds if the status is OK, and is otherwise its failure().
core::Result<void> result_of(const rocksdb::Status& status, const std::string& path);

}
