#include "store/log_files.h"

#include <rocksdb/env.h>
#include <rocksdb/file_system.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/little_endian.h"

namespace starling::store {
namespace {

using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;
using rocksdb::Slice;

// A log consists of blocks. A record begins with a checksum, its length and its type, and does not
// cross the end of a block: there it is divided.
constexpr std::size_t block_bytes = 32 * 1024;
constexpr std::size_t header_bytes = 7;

constexpr std::size_t ahead_bytes = 2 * block_bytes;
constexpr std::array<char, ahead_bytes> zeros{};
// Larger syncs write more than the new size of the file costs.
constexpr std::uint64_t small_sync_bytes = 8 * 1024;

bool is_log(const std::string& name) { return name.ends_with(".log"); }

class LogFile final : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  explicit LogFile(std::unique_ptr<rocksdb::FSWritableFile> file)
      : FSWritableFileOwnerWrapper{std::move(file)} {}

  IOStatus Append(const Slice& data, const IOOptions& options, IODebugContext* context) override {
    write_ahead(data.size(), options, context);
    auto status = target()->Append(data, options, context);
    if (status.ok()) size_ += data.size();
    return status;
  }
  IOStatus Append(const Slice& data, const IOOptions& options, const rocksdb::DataVerificationInfo&,
                  IODebugContext* context) override {
    return Append(data, options, context);
  }
  IOStatus Sync(const IOOptions& options, IODebugContext* context) override {
    begin_sync();
    return target()->Sync(options, context);
  }
  IOStatus Fsync(const IOOptions& options, IODebugContext* context) override {
    begin_sync();
    return target()->Fsync(options, context);
  }
  IOStatus Truncate(std::uint64_t size, const IOOptions& options,
                    IODebugContext* context) override {
    size_ = end_ = size;
    return target()->Truncate(size, options, context);
  }
  IOStatus Close(const IOOptions& options, IODebugContext* context) override {
    // The zeros stay: a checkpoint may be copying the file. The base has counted them twice.
    if (end_ > 0) {
      const auto end = std::max(size_.load(), end_);
      target()->Truncate(end, options, context).PermitUncheckedError();
    }
    return target()->Close(options, context);
  }
  std::uint64_t GetFileSize(const IOOptions&, IODebugContext*) override { return size_; }

 private:
  // At most once between two syncs.
  void write_ahead(std::size_t bytes, const IOOptions& options, IODebugContext* context) {
    const auto end = size_ + bytes;
    const bool is_small = last_sync_bytes_ <= small_sync_bytes && end - synced_ <= small_sync_bytes;
    if (end <= end_ || !is_small) return;
    const auto new_end = (end / ahead_bytes + 1) * ahead_bytes;
    // If this fails, the log merely grows as usual.
    const Slice missing{zeros.data(), static_cast<std::size_t>(new_end - end)};
    if (target()->PositionedAppend(missing, end, options, context).ok()) end_ = new_end;
  }
  // Another thread may append meanwhile.
  void begin_sync() {
    const auto size = size_.load();
    last_sync_bytes_ = size - synced_.exchange(size);
  }

  std::atomic<std::uint64_t> size_ = 0;  // Of the records.
  std::uint64_t end_ = 0;                // Of the zeros that were written behind them.
  std::atomic<std::uint64_t> synced_ = 0;
  std::atomic<std::uint64_t> last_sync_bytes_ = 0;
};

// The offset of the first zeros where a record should begin; none: there are none.
IOStatus find_zeros(rocksdb::FSSequentialFile& file, std::optional<std::uint64_t>& offset) {
  std::vector<char> memory(block_bytes);
  for (std::uint64_t begin = 0;; begin += block_bytes) {
    Slice block;
    auto status = file.Read(block_bytes, {}, &block, memory.data(), nullptr);
    if (!status.ok()) return status;
    const auto byte = [&](std::size_t at) { return static_cast<unsigned char>(block[at]); };
    std::size_t at = 0;
    while (at + header_bytes <= block.size()) {
      const std::size_t length = byte(at + 4) + 256U * byte(at + 5);
      const auto type = byte(at + 6);
      if (length == 0 && type == 0) {
        offset = begin + at;
        return status;
      }
      at += header_bytes + length;
    }
    if (block.size() == block_bytes) continue;
    // Too few zeros for a header. RocksDB would take them for the begin of a lost record, and would
    // not open a store that has a later log.
    const auto rest =
        std::string_view{block.data(), block.size()}.substr(std::min(at, block.size()));
    if (rest.find_first_not_of('\0') == rest.npos) offset = begin + at;
    return status;
  }
}

// A log ends for its reader where the zeros begin.
class LogReader final : public rocksdb::FSSequentialFileOwnerWrapper {
 public:
  LogReader(std::unique_ptr<rocksdb::FSSequentialFile> file, std::uint64_t end)
      : FSSequentialFileOwnerWrapper{std::move(file)}, left_{end} {}

  IOStatus Read(std::size_t bytes, const IOOptions& options, Slice* result, char* memory,
                IODebugContext* context) override {
    auto status = target()->Read(std::min(bytes, left_), options, result, memory, context);
    if (status.ok()) left_ -= result->size();
    return status;
  }
  IOStatus Skip(std::uint64_t bytes) override {
    left_ -= std::min(bytes, left_);
    return target()->Skip(bytes);
  }

 private:
  std::uint64_t left_;
};

class LogFileSystem final : public rocksdb::FileSystemWrapper {
 public:
  using FileSystemWrapper::FileSystemWrapper;
  const char* Name() const override { return "LogFileSystem"; }

  IOStatus NewWritableFile(const std::string& name, const rocksdb::FileOptions& options,
                           std::unique_ptr<rocksdb::FSWritableFile>* result,
                           IODebugContext* context) override {
    auto status = target()->NewWritableFile(name, options, result, context);
    if (status.ok() && is_log(name)) *result = std::make_unique<LogFile>(std::move(*result));
    return status;
  }
  IOStatus NewSequentialFile(const std::string& name, const rocksdb::FileOptions& options,
                             std::unique_ptr<rocksdb::FSSequentialFile>* result,
                             IODebugContext* context) override {
    auto status = target()->NewSequentialFile(name, options, result, context);
    if (!status.ok() || !is_log(name)) return status;
    std::optional<std::uint64_t> end;
    status = find_zeros(**result, end);
    if (status.ok()) status = target()->NewSequentialFile(name, options, result, context);
    if (status.ok() && end) *result = std::make_unique<LogReader>(std::move(*result), *end);
    return status;
  }
  // A checkpoint fails if it can read fewer bytes of a log than this reports.
  IOStatus GetFileSize(const std::string& name, const IOOptions& options, std::uint64_t* bytes,
                       IODebugContext* context) override {
    auto status = target()->GetFileSize(name, options, bytes, context);
    if (!status.ok() || !is_log(name)) return status;
    std::unique_ptr<rocksdb::FSSequentialFile> file;
    std::optional<std::uint64_t> end;
    status = target()->NewSequentialFile(name, {}, &file, context);
    if (status.ok()) status = find_zeros(*file, end);
    if (end) *bytes = std::min(*bytes, *end);
    return status;
  }
};

}

std::unique_ptr<rocksdb::Env> with_logs_ahead(rocksdb::Env& env) {
  return rocksdb::NewCompositeEnv(std::make_shared<LogFileSystem>(env.GetFileSystem()));
}

// RocksDB chooses its code for CRC-32C when it is compiled. A build for all amd64 processors uses
// tables, and spends five instructions on each byte of the log. So the linker sends its calls here
// (tools/cmake/settings.cmake), where the processor's instruction is used if there is one.
#ifdef STARLING_ROCKSDB_CRC
using ExtendCrc = std::uint32_t(std::uint32_t crc, const char* data, std::size_t bytes);
ExtendCrc extend_crc_by_tables asm("__real_" STARLING_ROCKSDB_CRC);
ExtendCrc extend_crc asm("__wrap_" STARLING_ROCKSDB_CRC);

[[gnu::target("crc32")]] std::uint32_t extend_crc(std::uint32_t crc, const char* data,
                                                  std::size_t bytes) {
  if (__builtin_cpu_supports("sse4.2")) {
    std::uint64_t state = ~crc;
    for (; bytes >= sizeof state; data += sizeof state, bytes -= sizeof state) {
      state = __builtin_ia32_crc32di(state, core::little_endian_at({data, sizeof state}));
    }
    crc = ~static_cast<std::uint32_t>(state);
  }
  return extend_crc_by_tables(crc, data, bytes);
}
#endif

}
