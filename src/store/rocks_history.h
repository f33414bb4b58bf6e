#pragma once
// Manages the history's three column families: writes and lists rows, and enforces the size limit.
// RocksDB never compacts or drops these files automatically. See README.md for the rules.
//
//   raise `dropped` ──▶ sync it ──▶ delete the oldest files and the values that end up to there

#include <atomic>
#include <functional>
#include <map>
#include <mutex>

#include "ports/store.h"
#include "store/rocks_options.h"

namespace rocksdb {
class ColumnFamilyHandle;
class DB;
class Snapshot;
class WriteBatch;
}

namespace starling::store {

class RowListingBuilder;

// The open store, as the parts of the history use it.
struct Database {
  using Compose = std::function<void(rocksdb::WriteBatch&)>;

  const std::string& path;
  rocksdb::DB& db;
  const std::vector<rocksdb::ColumnFamilyHandle*>& families;  // By Family.
  // Blocks. No other thread writes while the batch is composed. `no_space`: the disk is full, or
  // the process is ending.
  std::function<core::Result<void>(const Compose&, bool is_synced)> write;
  // Adds the deletion of a large value to a batch.
  std::function<void(rocksdb::WriteBatch&, core::BytesView key, const core::Stamp&)> delete_value;
};

// The large values that only the history still needs. They stay in `values`, and `meta` lists them:
//
//   "kept/" family  end  value key  →  length    by age; `end` is big-endian
//   "kept?" family  end  value key  →            the same, until a worker has measured the value
//   "kept=" value key               →  family and end of the value's latest entry
//
// A replaced record can become current and then be replaced again. A value is therefore deleted
// only with its latest entry, and only if the current record does not use it.
class KeptValues {
 public:
  explicit KeptValues(const Database& database) : database_{database} {}

  // For the thread that writes, in this order. They do not block.
  void begin_batch(const ports::Batch& batch);
  // The batch removes this value's record. Returns whether the value must stay.
  bool keep(rocksdb::WriteBatch& out, const core::Bytes& stored_key);
  void on_written();

  std::uint64_t bytes(std::size_t family) const { return bytes_[family]; }

  // The others block, and one thread at a time calls them.
  core::Result<void> load();
  // Finds the lengths that the batches did not know.
  core::Result<void> measure();
  // The end up to which the family's oldest values have `wanted` bytes, or that of its newest
  // value.
  core::Result<std::optional<core::Hlc>> end_of_oldest(std::size_t family, std::uint64_t wanted);
  core::Result<void> release(std::size_t family, core::Hlc up_to);

 private:
  struct Claim {
    ports::Family family{};
    core::Hlc end{};
    std::uint64_t bytes = 0;  // 0: unknown.
  };
  struct Entry;

  core::Result<void> walk(const core::Bytes& prefix, const core::Bytes& from,
                          const std::function<bool(Entry)>& visit) const;
  core::Result<void> in_parts(const core::Bytes& prefix, core::Hlc up_to,
                              const std::function<core::Result<void>(std::vector<Entry>&)>& handle);
  void compose_release(rocksdb::WriteBatch& out, const Entry& entry) const;
  bool is_latest(const Entry& entry) const;
  bool is_in_use(const Entry& entry) const;

  const Database& database_;
  std::map<core::Bytes, Claim> claims_;  // Of the present batch, by value key.
  std::vector<Claim> added_;
  // An entry that is written twice counts twice, until the list is empty.
  std::array<std::atomic<std::uint64_t>, ports::families> bytes_{};
  std::atomic<bool> has_unmeasured_ = true;
};

class RocksHistory {
 public:
  struct Bounds {
    std::uint64_t bytes = 0;
    std::uint64_t recent_bytes = 0;   // Recent rows may exceed `bytes` up to this size.
    std::uint64_t missing_bytes = 0;  // The disk needs this much more free space.
    std::uint64_t spare_bytes = 0;    // Merges may use this much of the disk.
    bool is_held = false;             // Rows go only by their age, or for `missing_bytes`.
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
  // Deletes the files of the history and of the conflict journal, after writing their entries from
  // after `up_to` again. `no_space` or `unavailable`: call it again.
  core::Result<void> erase(core::Hlc up_to);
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
  // Snapshots before this sequence number lack the rows that erase() has written again.
  std::atomic<std::uint64_t> rewritten_at_{};
};

}
