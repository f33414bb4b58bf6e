#include "store/ballast.h"

#include <fcntl.h>
#include <rocksdb/env.h>
#include <rocksdb/file_system.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdarg>
#include <cstddef>
#include <filesystem>
#include <limits>
#include <mutex>
#include <system_error>

#include "store/durable_files.h"
#include "store/rocks_options.h"

namespace starling::store {
namespace {

namespace fs = std::filesystem;

constexpr std::uint64_t ballast_bytes_max = std::uint64_t{16} * 1024 * 1024;
constexpr std::uint64_t share_of_disk = 16;     // At most this part of a small disk.
constexpr std::uint64_t free_space_factor = 4;  // Multiple of its size that must be free.
// A table for each family, blob files, a log, and RocksDB's own files, with some to spare.
constexpr std::uint64_t inodes_min = 32;

std::mutex ballast_resizing;  // Several objects may stand for one file.

fs::path file_in(const std::string& directory) { return fs::path{directory} / "ballast"; }
fs::path trial_in(const std::string& directory) { return fs::path{directory} / "ballast.trial"; }
// Holds empty files, numbered from 1. The highest is lent first, and comes back last.
fs::path inodes_in(const std::string& directory) { return fs::path{directory} / "ballast.inodes"; }

// Does nothing if `folder` does not exist.
void reserve_inodes(const fs::path& folder) {
  if (::access((folder / std::to_string(inodes_min)).c_str(), F_OK) == 0) return;
  for (std::uint64_t number = 1; number <= inodes_min; ++number) {
    const auto path = folder / std::to_string(number);
    const int file = ::open(path.c_str(), O_RDONLY | O_CREAT | O_CLOEXEC, 0600);
    if (file < 0) return;
    ::close(file);
  }
}

constexpr std::uint64_t disk_block_bytes = 4 * 1024;
// A log has many small appends, and each allocation is a system call.
constexpr std::uint64_t log_allocation_bytes = 256 * 1024;

std::uint64_t rounded_up_to(std::uint64_t bytes, std::uint64_t step) {
  return (bytes + step - 1) / step * step;
}

// Returns the descriptor of a new file that is gone once it is closed, or -1 with errno set.
int create_unlinked(const fs::path& path) {
  const int file = ::open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
  if (file >= 0) ::unlink(path.c_str());
  return file;
}

bool try_create(const fs::path& path) {
  const int file = create_unlinked(path);
  if (file >= 0) ::close(file);
  return file >= 0;
}

// Allocates the bytes in a file that is gone afterwards. Returns the error number, or zero.
int try_allocate(const fs::path& path, std::uint64_t bytes) {
  const int file = create_unlinked(path);
  if (file < 0) return errno;
  const int failure = ::posix_fallocate(file, 0, static_cast<off_t>(bytes));
  ::close(file);
  return failure;
}

// Allocates the space before each append, because an append that has failed cannot be repeated.
class BorrowingFile final : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  BorrowingFile(std::unique_ptr<rocksdb::FSWritableFile> file, const Ballast& ballast,
                std::uint64_t step)
      : FSWritableFileOwnerWrapper{std::move(file)}, ballast_{ballast}, step_{step} {}

  rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options,
                           rocksdb::IODebugContext* context) override {
    size_ += data.size();
    if (size_ > allocated_) {
      const auto more = rounded_up_to(size_, step_) - allocated_;
      // If that fails for good, so does the append.
      while (ballast_.note(target()->Allocate(allocated_, more, options, context))) {
        if (!ballast_.lend(more)) break;
      }
      allocated_ += more;
    }
    auto status = target()->Append(data, options, context);
    ballast_.note(status);  // Some file systems cannot allocate in advance.
    return status;
  }
  rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options,
                           const rocksdb::DataVerificationInfo&,
                           rocksdb::IODebugContext* context) override {
    return Append(data, options, context);
  }

 private:
  const Ballast& ballast_;
  const std::uint64_t step_;
  std::uint64_t size_ = 0;
  std::uint64_t allocated_ = 0;
};

// Stands in for a text log that cannot be created. It grows, so that RocksDB tries again later.
class DiscardingLogger final : public rocksdb::Logger {
 public:
  using Logger::Logv;
  void Logv(const char*, va_list) override { bytes_ += line_bytes; }
  std::size_t GetLogFileSize() const override { return bytes_; }

 private:
  static constexpr std::size_t line_bytes = 100;
  std::atomic<std::size_t> bytes_ = 0;
};

class BorrowingFileSystem final : public rocksdb::FileSystemWrapper {
 public:
  BorrowingFileSystem(const std::shared_ptr<rocksdb::FileSystem>& base, const Ballast& ballast)
      : FileSystemWrapper{base}, ballast_{ballast} {}
  const char* Name() const override { return "BorrowingFileSystem"; }

  rocksdb::IOStatus NewWritableFile(const std::string& name, const rocksdb::FileOptions& options,
                                    std::unique_ptr<rocksdb::FSWritableFile>* result,
                                    rocksdb::IODebugContext* context) override {
    auto status = target()->NewWritableFile(name, options, result, context);
    if (!ballast_.is_beside(name)) return status;
    while (ballast_.note(status) && ballast_.lend_for_new_file())
      status = target()->NewWritableFile(name, options, result, context);
    if (!status.ok()) return status;
    const auto step = name.ends_with(".log") ? log_allocation_bytes : disk_block_bytes;
    *result = std::make_unique<BorrowingFile>(std::move(*result), ballast_, step);
    return status;
  }
  // RocksDB 9.10 crashes if this fails while it rotates its text log: it goes on with the old one,
  // which it has closed.
  rocksdb::IOStatus NewLogger(const std::string& name, const rocksdb::IOOptions& options,
                              std::shared_ptr<rocksdb::Logger>* result,
                              rocksdb::IODebugContext* context) override {
    if (!target()->NewLogger(name, options, result, context).ok())
      *result = std::make_shared<DiscardingLogger>();
    return rocksdb::IOStatus::OK();
  }
  rocksdb::IOStatus DeleteFile(const std::string& name, const rocksdb::IOOptions& options,
                               rocksdb::IODebugContext* context) override {
    auto status = target()->DeleteFile(name, options, context);
    ballast_.regrow();
    return status;
  }

 private:
  const Ballast& ballast_;
};

}

Ballast::Ballast(const std::string& directory) : directory_{directory} {}

DiskUse Ballast::measure() const {
  std::error_code error;
  const auto space = fs::space(directory_, error);
  if (error) return {};
  // The file system does not subtract a user's or group's quota, so only an attempt tells whether
  // the quota still leaves no space.
  constexpr std::uint64_t trial_bytes = 1024 * 1024;
  if (is_over_quota_ && try_allocate(trial_in(directory_), trial_bytes) != EDQUOT)
    is_over_quota_ = false;
  return {.free_bytes = is_over_quota_ ? 0 : space.available, .total_bytes = space.capacity};
}

bool Ballast::note(const rocksdb::Status& status) const {
  if (is_over_quota(status)) is_over_quota_ = true;
  return is_no_space(status);
}

bool Ballast::is_out_of_inodes() const {
  struct statvfs disk{};
  return ::statvfs(directory_.c_str(), &disk) == 0 && is_out_of_inodes(disk);
}

bool Ballast::is_out_of_inodes(const struct statvfs& disk) const {
  constexpr std::uint64_t blocks_min = 256;  // XFS has no inodes because it has no space.
  // Some file systems have no fixed number of inodes.
  if (disk.f_files == 0) return false;
  if (disk.f_favail >= inodes_min || disk.f_bavail < blocks_min) return false;
  // Others, such as some releases of CephFS, count the files that exist, and report none as free.
  return disk.f_favail > 0 || !try_create(trial_in(directory_));
}

bool Ballast::has_space_for(std::uint64_t wanted) const {
  if (is_out_of_inodes()) return false;
  const auto trial = trial_in(directory_);
  int failure = try_allocate(trial, wanted);
  while (is_disk_full(failure) && lend(std::max(wanted, log_allocation_bytes)))
    failure = try_allocate(trial, wanted);
  regrow();
  return !is_disk_full(failure);
}

std::uint64_t Ballast::full_bytes() const {
  std::error_code error;
  const std::uint64_t disk_bytes = fs::space(directory_, error).capacity;
  return error ? 0 : std::min(disk_bytes / share_of_disk, ballast_bytes_max);
}

std::uint64_t Ballast::bytes() const {
  std::error_code error;
  const auto size = fs::file_size(file_in(directory_), error);
  return error ? 0 : size;
}

std::uint64_t Ballast::lent_bytes() const {
  std::error_code error;
  const auto size = fs::file_size(file_in(directory_), error);
  return error ? 0 : std::max<std::uint64_t>(full_bytes(), size) - size;
}

bool Ballast::is_beside(const std::string& file) const {
  return file_in(fs::path{file}.parent_path()) == file_in(directory_);
}

// Reserves blocks; a sparse file would not help. Returns the error number, or zero.
int Ballast::grow_to(std::uint64_t size) const {
  const int file = ::open(file_in(directory_).c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
  if (file < 0) return errno;
  const int failure = ::posix_fallocate(file, 0, static_cast<off_t>(size));
  ::close(file);
  return failure;
}

// If the file system cannot reserve, there is no ballast.
void Ballast::allocate() const {
  ::mkdir(inodes_in(directory_).c_str(), 0700);
  if (lent_bytes() > 0) return regrow();
  reserve_inodes(inodes_in(directory_));
  const std::scoped_lock lock{ballast_resizing};
  const auto full = full_bytes();
  if (bytes() >= full || measure().free_bytes < free_space_factor * full) return;
  std::error_code error;
  if (grow_to(full) != 0 && !has_lent_) fs::remove(file_in(directory_), error);
}

bool Ballast::lend(std::uint64_t wanted) const {
  const std::scoped_lock lock{ballast_resizing};
  const auto size = bytes();
  std::error_code error;
  fs::resize_file(file_in(directory_), size - std::min(size, wanted), error);
  if (!error) has_lent_ = true;
  return size > 0 && !error;
}

// On some file systems even an empty file needs space, and the error does not say what is missing.
bool Ballast::lend_for_new_file() const {
  const bool has_lent_space = lend(log_allocation_bytes);
  for (auto number = inodes_min; number > 0; --number) {
    if (::unlink((inodes_in(directory_) / std::to_string(number)).c_str()) == 0) return true;
  }
  return has_lent_space;
}

void Ballast::regrow() const {
  reserve_inodes(inodes_in(directory_));
  const std::scoped_lock lock{ballast_resizing};
  std::error_code error;
  const auto space = fs::space(directory_, error);
  if (error) return;
  // Once root has filled the disk, freed blocks go to its reserve and never become available. Only
  // an attempt tells whether we may use them. If it fails halfway, ext4 keeps the first part.
  for (const std::uint64_t limit : {space.available, space.free}) {
    const auto more = std::min(lent_bytes(), limit);
    if (more > 0 && grow_to(bytes() + more) == EDQUOT) is_over_quota_ = true;
  }
  // Nothing tells how much a quota leaves.
  while (is_over_quota_ && lent_bytes() > 0) {
    if (grow_to(bytes() + std::min(lent_bytes(), log_allocation_bytes)) != 0) break;
  }
}

bool Ballast::drop() const {
  if (has_lent_) {
    lend(std::numeric_limits<std::uint64_t>::max());
    return true;
  }
  std::error_code error;
  return fs::remove(file_in(directory_), error);
}

std::unique_ptr<rocksdb::Env> with_ballast(rocksdb::Env& env, const Ballast& ballast) {
  return rocksdb::NewCompositeEnv(
      std::make_shared<BorrowingFileSystem>(env.GetFileSystem(), ballast));
}

}
