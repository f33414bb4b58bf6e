#pragma once
// Reads single records, or consistent ranges of records, from an open database.

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "core/range.h"
#include "ports/store.h"
#include "store/listing.h"
#include "store/rocks_options.h"

namespace rocksdb {
class ColumnFamilyHandle;
class DB;
struct ReadOptions;
}

namespace starling::store {

class RocksHistory;

class RocksReader {
 public:
  // All arguments outlive this object. `families` is indexed by Family.
  RocksReader(const std::string& path, rocksdb::DB& db,
              const std::vector<rocksdb::ColumnFamilyHandle*>& families, RocksHistory& history)
      : path_{path}, db_{db}, families_{families}, history_{history} {}

  core::Result<ports::ReadResult> look(core::BytesView key, ports::Want want,
                                       rocksdb::ReadOptions options) const;
  // None after any error or damage, and if the range has many overwritten or removed records.
  std::optional<ports::Listing> list_briefly(const core::Range& range,
                                             ports::ListOptions list_options,
                                             rocksdb::ReadOptions options) const;
  // Blocks. Visits every entry of the range without filling the cache.
  using Visit = std::function<void(core::BytesView key, core::BytesView value)>;
  core::Result<void> walk(Family family, const core::Range& range, const Visit& visit) const;
  // This object must outlive the snapshot.
  std::unique_ptr<ports::Snapshot> snapshot() const;

 private:
  class Snapshot;

  // `family` is `records` or `rescue`.
  core::Result<ports::Listing> list(Family family, const core::Range& range,
                                    ports::ListOptions list_options,
                                    rocksdb::ReadOptions options) const;
  core::Result<ports::ReadResult> look_apart(core::BytesView key, const StoredRecord& stored,
                                             const rocksdb::ReadOptions& options) const;
  core::Result<ports::ReadResult> without_bytes(const rocksdb::Status& status,
                                                core::Record bare) const;

  const std::string& path_;
  rocksdb::DB& db_;
  const std::vector<rocksdb::ColumnFamilyHandle*>& families_;
  RocksHistory& history_;
};

}
