#pragma once
// An in-memory disk for RocksDB that can be made to fail. It records every operation, so that a
// test can simulate a power loss after any of them.
//
//   FaultDisk    the disk for RocksDB; fails appends, syncs and reads on demand, and keeps a Diary
//   Diary        all operations in order
//   CrashedDisk  what may be left after a power loss: the synced part of each file and some of the
//                rest, and a prefix of the unsynced changes of file names

#include <rocksdb/env.h>
#include <rocksdb/file_system.h>

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "core/prng.h"

namespace starling::testing {

struct DiskStep {
  enum class Kind { create, append, fill, truncate, sync, rename, remove, sync_names };
  Kind kind;
  std::size_t file = 0;  // Files are numbered in the order of their creation.
  std::string name{};    // For create, rename (the new name) and remove.
  std::string from{};    // For rename: the old name.
  std::string bytes{};   // For append.
  std::size_t size = 0;  // For truncate, and for fill: where the zeros behind the data end.
};

class Diary {
 public:
  std::size_t steps() const {
    const std::scoped_lock lock{mutex_};
    return steps_.size();
  }
  const DiskStep& operator[](std::size_t step) const { return steps_[step]; }

  // Does the step and records it under one lock, so the diary has the order of the disk.
  rocksdb::IOStatus write(DiskStep step, const std::function<rocksdb::IOStatus()>& act) {
    const std::scoped_lock lock{mutex_};
    auto status = act();
    if (status.ok()) steps_.push_back(std::move(step));
    return status;
  }
  std::size_t next_file() { return files_++; }

 private:
  mutable std::mutex mutex_;
  std::vector<DiskStep> steps_;
  std::atomic<std::size_t> files_ = 0;
};

// Decides which operations fail. The rule is called for every append, sync and read of a file; the
// test may replace it at any time.
struct DiskOrders {
  enum class Act { append, sync, read };
  using Rule = std::function<rocksdb::IOStatus(Act act, const std::string& name)>;

  rocksdb::IOStatus ask(Act act, const std::string& name) {
    const std::scoped_lock lock{mutex};
    if (!rule) return rocksdb::IOStatus::OK();
    auto status = rule(act, name);
    if (!status.ok()) ++refused;
    return status;
  }
  void set(Rule next) {
    const std::scoped_lock lock{mutex};
    rule = std::move(next);
  }

  std::mutex mutex;
  Rule rule;
  std::atomic<std::size_t> refused = 0;
  std::atomic<bool> is_out_of_inodes = false;  // No file can be created.
};

class FaultFile final : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  FaultFile(std::unique_ptr<rocksdb::FSWritableFile> file, std::string name, std::size_t number,
            Diary& diary, DiskOrders& orders)
      : FSWritableFileOwnerWrapper{std::move(file)},
        name_{std::move(name)},
        number_{number},
        diary_{diary},
        orders_{orders} {}

  rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options,
                           rocksdb::IODebugContext* context) override {
    const auto status = orders_.ask(DiskOrders::Act::append, name_);
    // An append that fails writes half of its data.
    const auto whole = status.ok() ? data : rocksdb::Slice{data.data(), data.size() / 2};
    auto written = write(whole, options, context);
    return status.ok() ? written : status;
  }
  rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options,
                           const rocksdb::DataVerificationInfo&,
                           rocksdb::IODebugContext* context) override {
    return Append(data, options, context);
  }
  // Only zeros behind the data are written so. The memory need not hold them.
  rocksdb::IOStatus PositionedAppend(const rocksdb::Slice& zeros, uint64_t offset,
                                     const rocksdb::IOOptions&, rocksdb::IODebugContext*) override {
    if (auto status = orders_.ask(DiskOrders::Act::append, name_); !status.ok()) return status;
    DiskStep step{.kind = DiskStep::Kind::fill, .file = number_};
    step.size = offset + zeros.size();
    return diary_.write(std::move(step), [] { return rocksdb::IOStatus::OK(); });
  }
  rocksdb::IOStatus Truncate(uint64_t size, const rocksdb::IOOptions& options,
                             rocksdb::IODebugContext* context) override {
    DiskStep step{.kind = DiskStep::Kind::truncate, .file = number_};
    step.size = size;
    return diary_.write(std::move(step),
                        [&] { return target()->Truncate(size, options, context); });
  }
  rocksdb::IOStatus Sync(const rocksdb::IOOptions& options,
                         rocksdb::IODebugContext* context) override {
    if (auto status = orders_.ask(DiskOrders::Act::sync, name_); !status.ok()) return status;
    return diary_.write({.kind = DiskStep::Kind::sync, .file = number_},
                        [&] { return target()->Sync(options, context); });
  }
  rocksdb::IOStatus Fsync(const rocksdb::IOOptions& options,
                          rocksdb::IODebugContext* context) override {
    return Sync(options, context);
  }
  // Only a hint for the disk; it guarantees nothing.
  rocksdb::IOStatus RangeSync(uint64_t, uint64_t, const rocksdb::IOOptions&,
                              rocksdb::IODebugContext*) override {
    return rocksdb::IOStatus::OK();
  }
  bool IsSyncThreadSafe() const override { return true; }

 private:
  rocksdb::IOStatus write(const rocksdb::Slice& data, const rocksdb::IOOptions& options,
                          rocksdb::IODebugContext* context) {
    DiskStep step{.kind = DiskStep::Kind::append, .file = number_};
    step.bytes = data.ToString();
    return diary_.write(std::move(step), [&] { return target()->Append(data, options, context); });
  }

  std::string name_;
  std::size_t number_;
  Diary& diary_;
  DiskOrders& orders_;
};

class FaultReader final : public rocksdb::FSRandomAccessFileOwnerWrapper {
 public:
  FaultReader(std::unique_ptr<rocksdb::FSRandomAccessFile> file, std::string name,
              DiskOrders& orders)
      : FSRandomAccessFileOwnerWrapper{std::move(file)}, name_{std::move(name)}, orders_{orders} {}

  rocksdb::IOStatus Read(uint64_t offset, size_t count, const rocksdb::IOOptions& options,
                         rocksdb::Slice* result, char* scratch,
                         rocksdb::IODebugContext* context) const override {
    if (auto status = orders_.ask(DiskOrders::Act::read, name_); !status.ok()) return status;
    return target()->Read(offset, count, options, result, scratch, context);
  }

 private:
  std::string name_;
  DiskOrders& orders_;
};

class FaultDirectory final : public rocksdb::FSDirectoryWrapper {
 public:
  FaultDirectory(std::unique_ptr<rocksdb::FSDirectory> directory, Diary& diary)
      : FSDirectoryWrapper{std::move(directory)}, diary_{diary} {}

  rocksdb::IOStatus Fsync(const rocksdb::IOOptions& options,
                          rocksdb::IODebugContext* context) override {
    return diary_.write({.kind = DiskStep::Kind::sync_names},
                        [&] { return FSDirectoryWrapper::Fsync(options, context); });
  }
  rocksdb::IOStatus FsyncWithDirOptions(const rocksdb::IOOptions& options,
                                        rocksdb::IODebugContext* context,
                                        const rocksdb::DirFsyncOptions&) override {
    return Fsync(options, context);
  }

 private:
  Diary& diary_;
};

class FaultFileSystem final : public rocksdb::FileSystemWrapper {
 public:
  explicit FaultFileSystem(std::shared_ptr<rocksdb::FileSystem> base)
      : FileSystemWrapper{std::move(base)} {}
  const char* Name() const override { return "FaultFileSystem"; }

  rocksdb::IOStatus NewWritableFile(const std::string& name, const rocksdb::FileOptions& options,
                                    std::unique_ptr<rocksdb::FSWritableFile>* result,
                                    rocksdb::IODebugContext* context) override {
    if (orders.is_out_of_inodes) return rocksdb::IOStatus::NoSpace("no inodes");
    const auto number = diary.next_file();
    std::unique_ptr<rocksdb::FSWritableFile> file;
    auto status = diary.write({.kind = DiskStep::Kind::create, .file = number, .name = name}, [&] {
      return target()->NewWritableFile(name, options, &file, context);
    });
    if (status.ok()) {
      *result = std::make_unique<FaultFile>(std::move(file), name, number, diary, orders);
    }
    return status;
  }
  rocksdb::IOStatus NewRandomAccessFile(const std::string& name,
                                        const rocksdb::FileOptions& options,
                                        std::unique_ptr<rocksdb::FSRandomAccessFile>* result,
                                        rocksdb::IODebugContext* context) override {
    std::unique_ptr<rocksdb::FSRandomAccessFile> file;
    auto status = target()->NewRandomAccessFile(name, options, &file, context);
    if (status.ok()) *result = std::make_unique<FaultReader>(std::move(file), name, orders);
    return status;
  }
  rocksdb::IOStatus NewDirectory(const std::string& name, const rocksdb::IOOptions& options,
                                 std::unique_ptr<rocksdb::FSDirectory>* result,
                                 rocksdb::IODebugContext* context) override {
    std::unique_ptr<rocksdb::FSDirectory> directory;
    auto status = target()->NewDirectory(name, options, &directory, context);
    if (status.ok()) *result = std::make_unique<FaultDirectory>(std::move(directory), diary);
    return status;
  }
  rocksdb::IOStatus RenameFile(const std::string& from, const std::string& to,
                               const rocksdb::IOOptions& options,
                               rocksdb::IODebugContext* context) override {
    return diary.write({.kind = DiskStep::Kind::rename, .name = to, .from = from},
                       [&] { return target()->RenameFile(from, to, options, context); });
  }
  rocksdb::IOStatus DeleteFile(const std::string& name, const rocksdb::IOOptions& options,
                               rocksdb::IODebugContext* context) override {
    return diary.write({.kind = DiskStep::Kind::remove, .name = name},
                       [&] { return target()->DeleteFile(name, options, context); });
  }

  Diary diary;
  DiskOrders orders;
};

class FaultDisk {
 public:
  FaultDisk()
      : memory_{rocksdb::NewMemEnv(rocksdb::Env::Default())},
        files_{std::make_shared<FaultFileSystem>(memory_->GetFileSystem())},
        env_{rocksdb::NewCompositeEnv(files_)} {}

  rocksdb::Env* env() { return env_.get(); }
  Diary& diary() { return files_->diary; }
  DiskOrders& orders() { return files_->orders; }

 private:
  std::unique_ptr<rocksdb::Env> memory_;
  std::shared_ptr<FaultFileSystem> files_;  // Shared with `env_`.
  std::unique_ptr<rocksdb::Env> env_;
};

// Replays a diary step by step, and builds the disk that a power loss at that step would leave.
class CrashedDisk {
 public:
  CrashedDisk(const Diary& diary, std::string directory)
      : diary_{diary}, directory_{std::move(directory)} {}

  // Only forward.
  void go_to(std::size_t step) {
    for (; done_ < step; ++done_) follow(diary_[done_]);
  }

  // Returns a new, independent disk.
  FaultDisk image(core::Prng& prng) const {
    FaultDisk left;
    auto* env = left.env();
    env->CreateDirIfMissing(directory_).PermitUncheckedError();
    auto names = durable_names_;
    const auto survivors = prng.below(pending_names_.size() + 1);
    for (std::size_t i = 0; i < survivors; ++i) apply(*pending_names_[i], names);
    for (const auto& [name, number] : names) {
      const auto& file = files_.at(number);
      const auto rest = file.bytes.size() - file.synced;
      // Often only a few bytes, too few for the header of a record.
      const auto most = prng.chance(1, 4) ? std::min<std::size_t>(rest, 8) : rest;
      const auto kept = file.synced + prng.below(most + 1);
      auto bytes = file.bytes.substr(0, kept);
      // Blocks that were allocated for the log but never written. (RocksDB does not open a database
      // whose manifest ends with such blocks.)
      const bool is_log = name.ends_with(".log");
      if (is_log && kept < file.bytes.size() && prng.chance(1, 4)) {
        bytes.append(prng.below(5000), '\0');
      }
      if (file.filled > 0 && prng.chance(1, 2)) bytes = with_holes(file, prng);
      rocksdb::WriteStringToFile(env, bytes, name).PermitUncheckedError();
    }
    return left;
  }

 private:
  struct File {
    std::string bytes;
    std::size_t synced = 0;
    std::size_t filled = 0;
  };
  using Names = std::map<std::string, std::size_t>;

  // Data that replace zeros reach the disk block by block, in any order.
  static std::string with_holes(const File& file, core::Prng& prng) {
    constexpr std::size_t block_bytes = 4096;
    auto bytes = file.bytes;
    bytes.resize(std::max(bytes.size(), file.filled));
    for (auto begin = file.synced; begin < bytes.size();) {
      const auto end = std::min((begin / block_bytes + 1) * block_bytes, bytes.size());
      if (prng.chance(1, 3)) bytes.replace(begin, end - begin, end - begin, '\0');
      begin = end;
    }
    return bytes;
  }

  static void apply(const DiskStep& step, Names& names) {
    if (step.kind == DiskStep::Kind::create) {
      names[step.name] = step.file;
    } else if (step.kind == DiskStep::Kind::remove) {
      names.erase(step.name);
    } else if (const auto moved = names.extract(step.from)) {
      names[step.name] = moved.mapped();
    }
  }

  void follow(const DiskStep& step) {
    switch (step.kind) {
      case DiskStep::Kind::create:
        files_[step.file] = {};
        [[fallthrough]];
      case DiskStep::Kind::rename:
      case DiskStep::Kind::remove:
        pending_names_.push_back(&step);
        return;
      case DiskStep::Kind::append:
        files_[step.file].bytes += step.bytes;
        return;
      case DiskStep::Kind::fill:
        files_[step.file].filled = step.size;
        return;
      case DiskStep::Kind::truncate: {
        auto& file = files_[step.file];
        file.bytes.resize(step.size);
        file.synced = std::min(file.synced, step.size);
        return;
      }
      case DiskStep::Kind::sync:
        files_[step.file].synced = files_[step.file].bytes.size();
        return;
      case DiskStep::Kind::sync_names:
        for (const auto* pending : pending_names_) apply(*pending, durable_names_);
        pending_names_.clear();
        return;
    }
  }

  const Diary& diary_;
  std::string directory_;
  std::size_t done_ = 0;
  std::map<std::size_t, File> files_;
  Names durable_names_;
  std::vector<const DiskStep*> pending_names_;
};

}
