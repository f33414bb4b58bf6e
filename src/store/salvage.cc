#include "store/salvage.h"

#include <fmt/core.h>
#include <rocksdb/comparator.h>
#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/sst_file_reader.h>
#include <rocksdb/utilities/types_util.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <functional>
#include <memory>
#include <set>
#include <string_view>
#include <utility>

#include "core/key.h"
#include "crdt/stub.h"
#include "store/durable_files.h"
#include "store/encoding/conflict_row.h"
#include "store/encoding/key_layout.h"
#include "store/encoding/stored_record.h"
#include "store/format.h"
#include "store/log_files.h"
#include "store/rocks_options.h"
#include "store/takeover.h"

namespace starling::store {
namespace {

namespace fs = std::filesystem;

constexpr std::string_view manifest_prefix = "MANIFEST-";
constexpr std::size_t batch_records = 1024;
constexpr std::size_t batch_bytes = 1024 * 1024;

std::unexpected<core::Error> no_space(const std::string& path) {
  return core::fail(
      core::Errc::no_space,
      "the store at " + path +
          " is damaged, and there is no space to repair it. A repair needs at least as much "
          "free space as the store occupies. Free up disk space without deleting any "
          "of the store's files");
}

std::unexpected<core::Error> failure(const std::string& path, const rocksdb::Status& status) {
  if (is_no_space(status)) return no_space(path);
  // Missing files are damage. Other errors of the disk may pass, and nothing must be thrown away.
  if (status.IsIOError() && !status.IsPathNotFound()) {
    return core::fail(core::Errc::io,
                      fmt::format("the store at {} is damaged, and its disk reported an error: {}",
                                  path, status.ToString()));
  }
  return core::fail(core::Errc::corrupt,
                    fmt::format("the store at {} is damaged and cannot be repaired ({})", path,
                                status.ToString()));
}

// ---- one table file ----------------------------------------------------------------------------

// The entries of one table file in order, newest first for each key. Unreadable entries are left
// out.
class Run {
 public:
  Run(const rocksdb::Options& options, const std::string& path) : reader_{options} {
    is_damaged_ = !reader_.Open(path).ok();
    if (is_damaged_) return;
    is_damaged_ = !reader_.VerifyChecksum().ok();
    cursor_ = reader_.NewTableIterator();
    cursor_->SeekToFirst();
    settle();
  }

  bool is_valid() const { return cursor_ && cursor_->Valid(); }
  bool is_damaged() const { return is_damaged_; }
  const rocksdb::ParsedEntryInfo& entry() const { return entry_; }
  rocksdb::Slice value() const { return cursor_->value(); }
  void next() {
    cursor_->Next();
    settle();
  }

 private:
  // Moves on to the next entry that can be decoded, or to the end.
  void settle() {
    for (;;) {
      if (cursor_->Valid()) {
        last_ = cursor_->key().ToString();
        const auto* order = rocksdb::BytewiseComparator();
        if (rocksdb::ParseEntry(cursor_->key(), order, &entry_).ok()) return;
        is_damaged_ = true;
        cursor_->Next();
      } else if (cursor_->status().ok() || std::exchange(has_jumped_, true)) {
        return;
      } else {
        is_damaged_ = true;
        jump();
      }
    }
  }

  // Skips the damage: continues at the first entry that can be reached from the end of the file.
  void jump() {
    std::string tail;
    const auto backward = reader_.NewTableIterator();
    for (backward->SeekToLast(); backward->Valid(); backward->Prev()) {
      if (backward->key() == last_) break;
      tail = backward->key().ToString();
    }
    cursor_ = reader_.NewTableIterator();
    if (tail.empty()) return;  // Not valid: the end.
    cursor_->Seek(tail);
  }

  rocksdb::SstFileReader reader_;
  std::unique_ptr<rocksdb::Iterator> cursor_;
  rocksdb::ParsedEntryInfo entry_;
  std::string last_;
  bool is_damaged_ = false;
  bool has_jumped_ = false;
};

// True if `a` comes after `b`: ordered by key, newest entry of a key first.
bool comes_after(const Run* a, const Run* b) {
  const int order = a->entry().user_key.compare(b->entry().user_key);
  return order != 0 ? order > 0 : a->entry().sequence < b->entry().sequence;
}

// Visits the newest entry of each key, unless it is a deletion.
using Visit = std::function<core::Result<void>(core::BytesView key, core::BytesView value)>;
core::Result<void> merge(const std::vector<std::unique_ptr<Run>>& runs, const Visit& visit) {
  std::vector<Run*> heap;
  for (const auto& run : runs) {
    if (run->is_valid()) heap.push_back(run.get());
  }
  std::ranges::make_heap(heap, comes_after);
  std::optional<std::string> seen;
  while (!heap.empty()) {
    std::ranges::pop_heap(heap, comes_after);
    auto* newest = heap.back();
    const auto key = newest->entry().user_key;
    if (!seen || key != *seen) {
      seen = key.ToString();
      if (newest->entry().type == rocksdb::kEntryPut) {
        STARLING_TRY(visit(*seen, view(newest->value())));
      }
    }
    newest->next();
    if (newest->is_valid()) {
      std::ranges::push_heap(heap, comes_after);
    } else {
      heap.pop_back();
    }
  }
  return {};
}

// ---- the damaged store -------------------------------------------------------------------------

// Reads the format version without changing any file. None if the damage prevents that.
std::optional<std::string> peek_format(const rocksdb::Options& options, const std::string& path) {
  const std::vector<rocksdb::ColumnFamilyDescriptor> families{{family_names[unused], options},
                                                              {family_names[meta], options}};
  std::vector<rocksdb::ColumnFamilyHandle*> handles;
  rocksdb::DB* opened = nullptr;
  if (!rocksdb::DB::OpenForReadOnly(options, path, families, &handles, &opened).ok())
    return std::nullopt;
  const std::unique_ptr<rocksdb::DB> db{opened};
  std::string found;
  const auto status = db->Get({}, handles.back(), slice(format_key), &found);
  for (auto* handle : handles) db->DestroyColumnFamilyHandle(handle);
  if (!status.ok()) return std::nullopt;
  return found;
}

core::Result<void> check_format_of_damaged(const rocksdb::Options& options,
                                           const std::string& path) {
  const auto copy = fs::path{path} / format_file;
  const auto found = peek_format(options, path).value_or(first_line_of(copy));
  if (!found.empty()) return check_format_version(path, found);
  return core::fail(
      core::Errc::format_unknown,
      fmt::format(
          "the store at {} is damaged and its format is unknown, so it was left unchanged. Start "
          "the version that wrote it. If this version wrote it, run `echo {} > {}` and restart",
          path, format_version, copy.string()));
}

// The damaged store, opened without checks. Opening writes its log into table files; nothing is
// compacted.
class DamagedStore {
 public:
  static core::Result<std::unique_ptr<DamagedStore>> open(const RocksOptions& options) {
    auto damaged_store = std::make_unique<DamagedStore>();
    damaged_store->path_ = options.path;
    auto& chosen = damaged_store->options_;
    damaged_store->env_ =
        with_logs_ahead(options.env != nullptr ? *options.env : *rocksdb::Env::Default());
    chosen.env = damaged_store->env_.get();
    chosen.paranoid_checks = false;
    chosen.disable_auto_compactions = true;
    chosen.verify_sst_unique_id_in_manifest = false;
    chosen.min_blob_size = value_apart_bytes_min;
    std::vector<std::string> names;
    auto status = rocksdb::DB::ListColumnFamilies(chosen, options.path, &names);
    if (!status.ok()) return failure(options.path, status);
    const bool is_ours =
        std::ranges::contains(names, "records") && std::ranges::contains(names, "meta");
    const auto no_families =
        rocksdb::Status::Corruption("its manifest does not list any Starling data");
    if (!is_ours) return failure(options.path, no_families);
    STARLING_TRY(check_format_of_damaged(chosen, options.path));
    std::vector<rocksdb::ColumnFamilyDescriptor> families;
    for (const auto& name : names) {
      // walk() reads only table files, so it would miss entries that the log has put into blobs.
      families.emplace_back(name, chosen).options.enable_blob_files = name == family_names[values];
    }
    rocksdb::DB* db = nullptr;
    status = rocksdb::DB::Open(chosen, options.path, families, &damaged_store->handles_, &db);
    if (!status.ok()) return failure(options.path, status);
    damaged_store->db_.reset(db);
    return damaged_store;
  }
  ~DamagedStore() {
    for (auto* handle : handles_) db_->DestroyColumnFamilyHandle(handle);
    if (db_) db_->Close();
  }

  // Calls `before_file` before it opens a file, which reads the whole file.
  core::Result<void> walk(const std::string& family, const Visit& visit,
                          const std::function<void()>& before_file) {
    std::vector<rocksdb::LiveFileMetaData> files;
    db_->GetLiveFilesMetaData(&files);
    std::vector<std::unique_ptr<Run>> runs;
    std::vector<std::string> names;
    for (const auto& file : files) {
      if (file.column_family_name != family) continue;
      before_file();
      runs.push_back(std::make_unique<Run>(options_, file.db_path + file.name));
      names.push_back(file.relative_filename);
    }
    auto merged = merge(runs, visit);
    for (std::size_t i = 0; i < runs.size(); ++i) {
      if (runs[i]->is_damaged()) damaged_.insert(names[i]);
    }
    return merged;
  }

  std::optional<core::Bytes> value_of(core::BytesView key, const core::Stamp& stamp) {
    core::Bytes value;
    for (auto* handle : handles_) {
      if (handle->GetName() != "values") continue;
      if (db_->Get({}, handle, value_key(key, stamp), &value).ok()) return value;
    }
    return std::nullopt;
  }

  const std::string& path() const { return path_; }
  std::vector<std::string> damaged() const { return {damaged_.begin(), damaged_.end()}; }

 private:
  std::string path_;
  std::unique_ptr<rocksdb::Env> env_;
  rocksdb::Options options_;
  std::unique_ptr<rocksdb::DB> db_;
  std::vector<rocksdb::ColumnFamilyHandle*> handles_;
  std::set<std::string> damaged_;
};

// ---- copying -----------------------------------------------------------------------------------

class Copy {
 public:
  Copy(DamagedStore& from, RocksStore& to, const Progress& progress)
      : from_{from}, to_{to}, progress_{progress} {}

  core::Result<Salvage> run() {
    STARLING_TRY(walk("meta", std::bind_front(&Copy::add_fact, this)));
    STARLING_TRY(walk("records", std::bind_front(&Copy::add_record, this)));
    batch_.meta.emplace_back(ports::Meta::live_records, core::encode_by_space(live_));
    STARLING_TRY(walk("rescue", std::bind_front(&Copy::add_rescued, this)));
    STARLING_TRY(walk("conflicts", std::bind_front(&Copy::add_conflict, this)));
    for (const auto table : {ports::Table::audit, ports::Table::anchored}) {
      const auto entry = [&](auto key, auto value) { return add_entry(table, key, value); };
      STARLING_TRY(walk(family_names[family_of(table)], entry));
    }
    // The tree is recomputed; this only finds damaged files.
    const auto nothing = [](auto, auto) { return core::Result<void>{}; };
    STARLING_TRY(walk("leaves", nothing));
    STARLING_TRY(flush());
    STARLING_TRY(to_.sync());
    found_.damaged = from_.damaged();
    return std::move(found_);
  }

 private:
  core::Result<void> walk(const std::string& family, const Visit& visit) {
    return from_.walk(family, visit, [this] { progress_(found_.records); });
  }

  core::Result<void> add_fact(core::BytesView name, core::BytesView value) {
    // The damage may have hidden the format from peek_format().
    if (name == format_key) return check_format_version(from_.path(), value);
    // Lost records would make past cuts wrong, so the fresh store gets no history.
    const auto fact = meta_named(name);
    if (fact && fact != ports::Meta::history) batch_.meta.emplace_back(*fact, value);
    return {};
  }

  core::Result<void> add_record(core::BytesView key, core::BytesView bytes) {
    if (!core::is_in_a_space(key)) return {};  // Purge index and derived entries are made anew.
    if (core::is_element(key) && core::is_encoded_key(key)) {
      // An empty entry has the key counted again.
      auto entry = core::metadata_key(core::key_for_users(key));
      if (entry != last_entry_) batch_.records.add_derived(entry, "");
      last_entry_ = std::move(entry);
    }
    auto record = read(key, bytes);
    // The clock lease may be lost, and under an old date a stub would read as an empty value.
    // The count takes care of the stubs of elements.
    if (!record || (!core::is_element(key) && crdt::is_stub(key, *record))) return {};
    batch_.bytes += key.size() + record->value.size();
    batch_.records.add_write(key, std::nullopt, *record);
    ++found_.records;
    const auto space = core::space_of(key);
    if (space != 0 && !record->head.tombstone) ++live_[space];
    return flush_when_full();
  }

  core::Result<void> add_rescued(core::BytesView list_key, core::BytesView bytes) {
    const auto key = ports::key_at(list_key);
    auto record = read(key, bytes);
    if (!record) return {};
    batch_.bytes += key.size() + record->value.size();
    batch_.rescues.push_back({key, *std::move(record), ports::mark_at(list_key)});
    return flush_when_full();
  }

  core::Result<void> add_conflict(core::BytesView key, core::BytesView bytes) {
    auto conflict = decode_conflict(key, bytes);
    if (!conflict) return {};
    batch_.bytes += key.size() + bytes.size();
    batch_.conflicts.push_back(*std::move(conflict));
    return flush_when_full();
  }

  core::Result<void> add_entry(ports::Table table, core::BytesView key, core::BytesView value) {
    batch_.bytes += key.size() + value.size();
    batch_.tables.push_back({table, core::Bytes{key}, core::Bytes{value}});
    return flush_when_full();
  }

  // None, and counted, if the record fails its check. It is then missing, so that peers send their
  // copy.
  std::optional<core::Record> read(core::BytesView key, core::BytesView bytes) {
    const auto stored = decode_stored(bytes);
    if (stored) {
      const auto apart =
          stored->is_apart ? from_.value_of(key, stored->header.head.stamp) : std::nullopt;
      auto whole = read_result(*stored, apart ? core::BytesView{*apart} : stored->value);
      if (whole.presence == ports::Presence::found) return std::move(whole.record);
    }
    ++found_.lost_values;
    return std::nullopt;
  }

  core::Result<void> flush_when_full() {
    const auto count =
        batch_.records.write_count() + batch_.rescues.size() + batch_.conflicts.size();
    return count < batch_records && batch_.bytes < batch_bytes ? core::Result<void>{} : flush();
  }

  core::Result<void> flush() {
    if (batch_.is_empty()) return {};
    progress_(found_.records);
    return to_.write_blocking(std::exchange(batch_, {}));
  }

  DamagedStore& from_;
  RocksStore& to_;
  const Progress& progress_;
  ports::Batch batch_;
  core::Bytes last_entry_;  // The key of the last key metadata that was written.
  core::BySpace live_{};    // As Meta::live_records.
  Salvage found_;
};

// The file CURRENT names the manifest. A power cut may have emptied it. If there is only one
// manifest, that is meant.
core::Result<void> name_manifest(const fs::path& directory) {
  const auto current = directory / "CURRENT";
  std::ifstream file{current};
  std::string text;
  std::getline(file, text);
  if (!file.is_open() || text.starts_with(manifest_prefix)) return {};
  std::vector<std::string> manifests;
  std::error_code error;
  for (const auto& entry : fs::directory_iterator{directory, error}) {
    auto name = entry.path().filename().string();
    if (name.starts_with(manifest_prefix)) manifests.push_back(std::move(name));
  }
  if (manifests.size() != 1) return {};
  const auto draft = directory / "CURRENT.dbtmp";  // RocksDB deletes such files.
  STARLING_TRY(write_file(draft, manifests.front() + "\n"));
  fs::rename(draft, current, error);
  if (error) return file_error(current, error);
  return make_durable(directory);
}

// Takes the store's lock first, because another process may be repairing the store.
core::Result<void> take_over_alone(const std::string& path) {
  if (!is_being_taken_over(path)) return {};
  auto* env = rocksdb::Env::Default();
  rocksdb::FileLock* lock = nullptr;
  if (!env->LockFile(path + "/LOCK", &lock).ok()) {
    return core::fail(core::Errc::locked, "the store at " + path + " is locked by another process");
  }
  auto taken = take_over(path);
  env->UnlockFile(lock).PermitUncheckedError();
  return taken;
}

core::Result<Salvage> salvage(const RocksOptions& options, const Progress& progress) {
  auto damaged_store = STARLING_TRY(DamagedStore::open(options));
  auto beside = options;
  beside.path = mended_directory(options.path);
  const auto copy = [&]() -> core::Result<Salvage> {
    auto fresh = STARLING_TRY(RocksStore::open(beside));
    fresh->stop_waiting();  // On a full disk the repair fails. Nobody would see it wait.
    return Copy{*damaged_store, *fresh, progress}.run();
  };
  auto copied = copy();
  if (copied || copied.error().code != core::Errc::no_space) return copied;
  // The partial copy would keep the disk full while the daemon waits for space.
  std::error_code ignored;  // The next start removes it, too.
  fs::remove_all(beside.path, ignored);
  return no_space(options.path);
}

}

core::Result<Opened> open_or_salvage(const RocksOptions& options, const Progress& progress) {
  STARLING_TRY(take_over_alone(options.path));
  STARLING_TRY(name_manifest(options.path));
  if (!is_marked_damaged(options.path)) {
    auto opened = RocksStore::open(options);
    if (opened) return Opened{*std::move(opened), std::nullopt};
    if (opened.error().code != core::Errc::corrupt) return std::unexpected(opened.error());
  }
  auto saved = STARLING_TRY(salvage(options, progress));
  STARLING_TRY(mark_damaged(options.path, "repaired; the loss is not recorded yet"));
  STARLING_TRY(declare_whole(options.path, saved.damaged));
  STARLING_TRY(take_over_alone(options.path));
  auto repaired = STARLING_TRY(RocksStore::open(options));
  return Opened{std::move(repaired), std::move(saved)};
}

}
