#include "store/cached_reads.h"

#include <fcntl.h>
#include <rocksdb/env.h>
#include <rocksdb/file_system.h>
#include <rocksdb/options.h>
#include <sys/uio.h>
#include <unistd.h>

#include <cerrno>
#include <cstdint>
#include <string>
#include <system_error>
#include <utility>

#include "core/assert.h"
#include "store/limits.h"

namespace starling::store {
namespace {

using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;
using rocksdb::Slice;

// RocksDB passes nothing of ours from a Get to the reads that it makes.
thread_local struct {
  std::size_t* reads_left = nullptr;  // Null: this thread may wait.
  bool has_refused = false;
} restriction;

IOStatus refuse_to_wait() {
  restriction.has_refused = true;
  return IOStatus::IOError();
}

// RocksDB's own class does not tell its descriptor, and a second one would double their number.
class ReadableFile final : public rocksdb::FSRandomAccessFile {
 public:
  ReadableFile(std::string name, int descriptor)
      : name_{std::move(name)}, descriptor_{descriptor} {}
  ~ReadableFile() override { close(descriptor_); }

  IOStatus Read(std::uint64_t offset, std::size_t bytes, const IOOptions&, Slice* result,
                char* memory, IODebugContext*) const override {
    *result = {memory, 0};
    if (restriction.reads_left == nullptr) return read_patiently(offset, {memory, bytes}, *result);
    if (!read_cached(offset, {memory, bytes})) return refuse_to_wait();
    *result = {memory, bytes};
    return IOStatus::OK();
  }
  IOStatus Prefetch(std::uint64_t offset, std::size_t bytes, const IOOptions&,
                    IODebugContext*) override {
    if (restriction.reads_left != nullptr) return refuse_to_wait();
    readahead(descriptor_, static_cast<off_t>(offset), bytes);  // Only a hint.
    return IOStatus::OK();
  }
  void Hint(AccessPattern pattern) override {
    if (pattern == kRandom) posix_fadvise(descriptor_, 0, 0, POSIX_FADV_RANDOM);
  }

 private:
  bool read_cached(std::uint64_t offset, iovec into) const {
    auto& left = *restriction.reads_left;
    if (left == 0 || into.iov_len > limits::cached_read_bytes_max) return false;
    --left;
    const auto size = preadv2(descriptor_, &into, 1, static_cast<off_t>(offset), RWF_NOWAIT);
    return std::cmp_equal(size, into.iov_len);
  }

  // Reads less only at the end of the file.
  IOStatus read_patiently(std::uint64_t offset, iovec into, Slice& result) const {
    auto* const memory = static_cast<char*>(into.iov_base);
    std::size_t done = 0;
    while (done < into.iov_len) {
      const auto size =
          pread(descriptor_, memory + done, into.iov_len - done, static_cast<off_t>(offset + done));
      if (size == 0) break;
      if (size > 0) {
        done += static_cast<std::size_t>(size);
      } else if (const int error = errno; error != EINTR) {
        return IOStatus::IOError("cannot read " + name_, std::generic_category().message(error));
      }
    }
    result = {memory, done};
    return IOStatus::OK();
  }

  const std::string name_;
  const int descriptor_;
};

class CachedFileSystem final : public rocksdb::FileSystemWrapper {
 public:
  using FileSystemWrapper::FileSystemWrapper;
  const char* Name() const override { return "CachedFileSystem"; }

  IOStatus NewRandomAccessFile(const std::string& name, const rocksdb::FileOptions&,
                               std::unique_ptr<rocksdb::FSRandomAccessFile>* result,
                               IODebugContext*) override {
    if (restriction.reads_left != nullptr) return refuse_to_wait();
    const auto descriptor = TEMP_FAILURE_RETRY(open(name.c_str(), O_RDONLY | O_CLOEXEC));
    if (descriptor >= 0) {
      *result = std::make_unique<ReadableFile>(name, static_cast<int>(descriptor));
      return IOStatus::OK();
    }
    const int error = errno;
    const auto what = "cannot open " + name;
    const auto why = std::generic_category().message(error);
    return error == ENOENT ? IOStatus::PathNotFound(what, why) : IOStatus::IOError(what, why);
  }
  // The reader of a blob file asks for this first.
  IOStatus GetFileSize(const std::string& name, const IOOptions& options, std::uint64_t* bytes,
                       IODebugContext* context) override {
    if (restriction.reads_left != nullptr) return refuse_to_wait();
    return target()->GetFileSize(name, options, bytes, context);
  }
  // Reads in the background would need RocksDB's own class.
  void SupportedOps(std::int64_t& operations) override { operations = 0; }
};

}

std::unique_ptr<rocksdb::Env> with_cached_reads(rocksdb::Env& env) {
  return rocksdb::NewCompositeEnv(std::make_shared<CachedFileSystem>(env.GetFileSystem()));
}

OnlyCachedReads::OnlyCachedReads(std::size_t& reads_left)
    : reads_left_{reads_left}, reads_allowed_{reads_left} {
  STARLING_ASSERT(restriction.reads_left == nullptr);
  restriction = {&reads_left, false};
}

OnlyCachedReads::~OnlyCachedReads() { restriction = {}; }

rocksdb::ReadOptions OnlyCachedReads::options() const {
  rocksdb::ReadOptions options;
  if (reads_left_ == 0) options.read_tier = rocksdb::kBlockCacheTier;
  return options;
}

bool OnlyCachedReads::has_refused() const { return restriction.has_refused; }

bool OnlyCachedReads::admit(core::BytesView value) const {
  if (reads_left_ == reads_allowed_ || value.size() <= limits::cached_read_bytes_max) return true;
  reads_left_ = 0;
  return false;
}

}
