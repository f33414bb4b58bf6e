#pragma once
// The RocksDB implementation of the store. One process owns the directory, and README.md lists the
// RocksDB features in use. Functions called from the event loop never wait for the disk: a read
// that needs it returns not_in_memory, and a write that would stall is rejected as a whole.
//
// Every write reaches the operating system before the call returns, so SIGKILL loses nothing. A
// power failure can lose unsynced writes, but only from the end of the log, never leaving holes.
//
//   writing ──disk full──▶ waiting ──space available, all flushed──▶ writing
//      └────────any other failure of the disk───────▶ failed (permanent)

#include <cstddef>
#include <memory>
#include <optional>
#include <string>

#include "core/bytes.h"
#include "core/limits.h"
#include "core/result.h"
#include "core/time.h"
#include "ports/store.h"
#include "store/ballast.h"

namespace rocksdb {
class Env;
}

namespace starling::store {

struct RocksOptions {
  std::string path;  // A directory used only by the store. Created if missing; its parent exists.
  // RocksDB's memory budget; up to half of it for memtables. Below 8 MiB writes stall early.
  std::size_t memory_bytes = std::size_t{48} * 1024 * 1024;
  rocksdb::Env* env = nullptr;  // For tests that simulate a failing disk. Outlives the store.
  std::size_t files_max = core::limits::store_files_max;
  // How long to wait for RocksDB to resume once space is available. See DiskUse::is_stuck.
  core::Duration resume_timeout = std::chrono::seconds{10};
  // The size of the history. With 0, open() drops the history that the store has.
  std::uint64_t history_bytes = std::uint64_t{256} * 1024 * 1024;
  // The history is trimmed before free space falls below this, or below what the store needs.
  std::uint64_t free_bytes_min = 0;
};

// Whether RocksDB was compiled with assertions and test hooks, as Debian's package is. Then each
// write needs a third more processor time.
bool is_rocksdb_debug_build();

// Blocks. Whether the disk has the blocks and inodes to open the store at `path`, unless that needs
// a repair. Ask before trying again after `no_space`: each failed attempt may leave files behind,
// which RocksDB deletes only once it has opened the store.
bool has_space_to_open(const std::string& path);

// RocksDB's current memory use, within the limits that follow from `memory_bytes`.
struct MemoryUse {
  std::size_t cache_bytes = 0;  // Blocks, filters, indexes, blobs; memtables are charged to it.
  std::size_t cache_bytes_max = 0;
  std::size_t memtable_bytes = 0;
  std::size_t memtable_bytes_max = 0;
};

class RocksStore final : public ports::Store {
 public:
  // `locked` if another process holds the store. `format_unknown` if an unknown version has written
  // it or it is not a Starling store. In both cases no byte has changed.
  static core::Result<std::unique_ptr<RocksStore>> open(const RocksOptions& options);
  ~RocksStore() override;

  ports::ReadResult read(core::BytesView key, ports::Want want) const override;
  std::optional<ports::Listing> list_in_memory(const core::Range& range,
                                               ports::ListOptions options) const override;
  core::Result<ports::WriteOutcome> write(const ports::Batch& batch) override;
  core::Result<void> write_blocking(const ports::Batch& batch) override;
  core::Result<void> sync() override;
  core::Result<ports::ReadResult> fetch(core::BytesView key, ports::Want want) const override;
  std::unique_ptr<ports::Snapshot> snapshot() const override;
  core::Result<std::optional<core::Bytes>> read_meta(ports::Meta key) const override;
  core::Result<ports::RescueCount> count_rescued() const override;
  core::Result<std::vector<ports::SavedLeaf>> read_leaves() const override;
  core::Result<ports::PurgeCount> count_purgeable(core::Hlc horizon,
                                                  std::size_t keys_max) const override;

  // Until the next call, read() and list_in_memory() may take this many blocks from the kernel's
  // page cache. At first none.
  void allow_cached_reads(std::size_t blocks);

  // Blocks. Copies the current store into a new directory. Files that no longer change are
  // hard-linked if possible.
  core::Result<void> checkpoint(const std::string& folder) const;

  // Blocks. Also creates or regrows the ballast file; call it regularly.
  DiskUse measure_disk();
  // May block for a long time. Reclaims the space of deleted and replaced records. Call it
  // repeatedly while DiskUse::is_short is set, because automatic compaction is off then. Small
  // records wait until enough have accumulated, or fewer if `is_urgent`. Also call it when
  // DiskUse::is_out_of_space is set, to wait for space and resume writing. Errors are fatal.
  core::Result<void> free_space(bool is_urgent);
  // May block for a long time. Rewrites the files that still hold removed records, however few.
  // False: some may be left, so call it again later. Errors are fatal.
  core::Result<bool> compact_removed();
  // Blocks. Enforces the history's size and age limits, and shrinks it if the disk is nearly full.
  // Call it regularly; it only writes if there is something to drop or merge. Errors are fatal.
  // `is_undoing` suspends the size limit, so that an undo cannot evict the rows that it is reading.
  core::Result<void> trim_history(core::WallTime now, bool is_undoing = false);
  // Blocks. Removes from the disk the rows that have ended up to this time, their values, and the
  // lost writes that were made by then. Meta::history stays, and listings report the rows as
  // dropped. Waits while the disk is full. An error is final.
  core::Result<void> drop_history_and_journal(core::Hlc up_to);
  MemoryUse memory_use() const;
  // Current and future waits for disk space end with an error, and free_space() ends soon. For the
  // end of the process.
  void stop_waiting();

  struct Impl;
  explicit RocksStore(std::unique_ptr<Impl> impl);

 private:
  std::unique_ptr<Impl> impl_;
};

}
