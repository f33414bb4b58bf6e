#pragma once
// Lets the event loop read blocks that miss RocksDB's small cache but are in the kernel's page
// cache. Such a read takes a few microseconds, whereas handing it to a worker costs several times
// the CPU time and forces the command to run again. RWF_NOWAIT makes the kernel reject any read
// that would wait for the disk. On file systems that do not support it, all of these reads fail.

#include <cstddef>
#include <memory>

#include "core/bytes.h"

namespace rocksdb {
class Env;
struct ReadOptions;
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

  // With no reads left, these keep RocksDB to its own cache. That also holds for an Env that does
  // not come from with_cached_reads().
  rocksdb::ReadOptions options() const;
  bool has_refused() const;
  // Whether the caller may keep a value that it has read. A small block may be a large value,
  // compressed. Such a value is for a worker, whose callers account for it, and uses up all reads.
  bool admit(core::BytesView value) const;

 private:
  std::size_t& reads_left_;
  const std::size_t reads_allowed_;
};

}
