#pragma once
// The large values that only the history still needs. They stay in `values`, and `meta` lists them:
//
//   "kept/" family  end  value key  →  length    by age; `end` is big-endian
//   "kept?" family  end  value key  →            the same, until a worker has measured the value
//   "kept=" value key               →  family and end of the value's latest entry
//
// A record can return to its place and leave it again. So a value is deleted only with its latest
// entry, and only if the present record does not use it.

#include <atomic>
#include <functional>
#include <map>

#include "ports/store.h"
#include "store/rocks_options.h"

namespace rocksdb {
class ColumnFamilyHandle;
class DB;
class WriteBatch;
}

namespace starling::store {

// The open store, as the parts of the history use it.
struct Database {
  using Compose = std::function<void(rocksdb::WriteBatch&)>;

  const std::string& path;
  rocksdb::DB& db;
  const std::vector<rocksdb::ColumnFamilyHandle*>& families;  // By Family.
  // Blocks. No other thread writes while the batch is composed. `unavailable`: the disk is full, or
  // the process is ending.
  std::function<core::Result<void>(const Compose&, bool is_synced)> write;
  // Adds the deletion of a large value to a batch.
  std::function<void(rocksdb::WriteBatch&, core::BytesView key, const core::Stamp&)> delete_value;
};

class KeptValues {
 public:
  explicit KeptValues(const Database& database) : database_{database} {}

  // For the thread that writes, in this order. They do not block.
  void begin_batch(const ports::Batch& batch);
  // The batch removes this value's record. Returns whether the value must stay.
  bool keep(rocksdb::WriteBatch& out, const core::Bytes& place);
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

}
