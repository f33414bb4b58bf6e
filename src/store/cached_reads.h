#pragma once
// Lets the loop read blocks that RocksDB's small cache lacks, but the kernel's page cache has. Such
// a read takes a few microseconds. Asking a worker for it takes several times as much processor
// time, and the command must run again. The kernel itself refuses a read that would wait for the
// disk (RWF_NOWAIT). Where a file system cannot do that, all these reads fail.

#include <cstddef>
#include <memory>

namespace rocksdb {
class Env;
}

namespace starling::store {

// Wraps `env`, which uses real files, so that reads obey OnlyCachedReads. `env` and the result must
// outlive the database.
std::unique_ptr<rocksdb::Env> with_cached_reads(rocksdb::Env& env);

// While this object exists, its thread opens no table or blob file, and reads only small blocks
// that the kernel has in memory. Anything else is refused with an I/O error.
class OnlyCachedReads {
 public:
  // Each read takes one of `reads_left`, which outlives this.
  explicit OnlyCachedReads(std::size_t& reads_left);
  ~OnlyCachedReads();
  OnlyCachedReads(const OnlyCachedReads&) = delete;
  OnlyCachedReads& operator=(const OnlyCachedReads&) = delete;

  bool has_refused() const;
};

}
