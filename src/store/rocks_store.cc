#include "store/rocks_store.h"

#include <rocksdb/advanced_cache.h>
#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/listener.h>
#include <rocksdb/utilities/checkpoint.h>
#include <rocksdb/write_batch.h>
#include <rocksdb/write_buffer_manager.h>
#include <sys/resource.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <limits>
#include <mutex>
#include <optional>
#include <set>
#include <thread>
#include <utility>
#include <vector>

#include "core/assert.h"
#include "core/key.h"
#include "store/cached_reads.h"
#include "store/durable_files.h"
#include "store/encoding/conflict_row.h"
#include "store/encoding/history_row.h"
#include "store/encoding/key_layout.h"
#include "store/encoding/stored_record.h"
#include "store/format.h"
#include "store/limits.h"
#include "store/log_files.h"
#include "store/reclaim.h"
#include "store/rocks_history.h"
#include "store/rocks_options.h"
#include "store/rocks_reader.h"

namespace starling::store {

using namespace std::chrono_literals;

namespace {

constexpr auto space_check_interval = 200ms;  // Between two checks for free space.
constexpr std::uint64_t free_bytes_to_resume = 1024 * 1024;
constexpr std::uint64_t smallest_flush_bytes = 64 * 1024;  // A few tables, and the next log.
// free_space() rewrites the records when one of this many is stale. If it is urgent, it also does
// when that would add this part to the free space. Less would hardly help to accept writes again.
constexpr std::uint64_t stale_share = 64;
// free_space() also merges the records once level 0 is as large as this many full files.
constexpr std::uint64_t unmerged_files_max = 4;
// To spare flash cards, free_space() copies at most this many bytes of large values per byte freed.
constexpr std::uint64_t rewrite_cost_max = 8;
constexpr std::uint64_t urgent_rewrite_cost_max = 256;

// The free space below which the store is short of it.
std::uint64_t short_below(std::uint64_t needed_bytes, std::uint64_t disk_bytes) {
  return 2 * std::min(needed_bytes, disk_bytes / 8);
}

bool replaces_unreadable(const ports::Batch& batch) {
  return std::ranges::any_of(batch.records.writes(), &ports::Change::is_before_unreadable);
}

// What one round of the Reclaimer works on.
struct Round {
  bool has_values;
  bool has_records;
  bool has_rescued;
  std::uint64_t cost_max;  // See Reclaimer::rewrite.
};

// See Reclaimer::has_left_garbage and has_left_some.
enum class RoundEnd : std::uint8_t { done, garbage_left, steps_left };

// RocksDB does not touch a log again after an append or a sync has failed. This status says only
// that; the call that failed reports the cause.
bool is_after_failure(const rocksdb::Status& status) {
  return status.IsIOError() && status.ToString().contains("Writer has previous error");
}

// Records whether a write failed because the disk is full. Turns off RocksDB's own recovery, which
// would interfere with await_space.
class NoSpaceListener final : public rocksdb::EventListener {
 public:
  void OnBackgroundError(rocksdb::BackgroundErrorReason, rocksdb::Status* status) override {
    // RocksDB takes two errors for fatal, although nothing is lost: that it cannot create the next
    // log, and that a sync has come just after a failed append. It could then never resume. If that
    // append has failed for another reason than a full disk, its own error is still fatal.
    // An exceeded quota is always fatal to RocksDB, but leaves the same state as a full disk.
    constexpr auto resumable = rocksdb::Status::Severity::kHardError;
    if (is_after_failure(*status)) {
      *status = rocksdb::Status{rocksdb::Status::NoSpace(), resumable};
    } else if (note(*status) && status->severity() > resumable) {
      *status = rocksdb::Status{*status, resumable};
    }
  }
  void OnErrorRecoveryBegin(rocksdb::BackgroundErrorReason, rocksdb::Status,
                            bool* recovers_itself) override {
    *recovers_itself = false;
  }
  // True if `status` says that the disk is full.
  bool note(const rocksdb::Status& status) {
    if (!is_no_space(status)) return false;
    is_there = true;
    ++times;
    return true;
  }

  std::atomic<bool> is_there{false};
  std::atomic<std::uint64_t> times{0};  // How often it was noted.
};

// Compactions leave most of the processor to clients and flushes.
class ModestCompactions final : public rocksdb::EventListener {
 public:
  void OnCompactionBegin(rocksdb::DB*, const rocksdb::CompactionJobInfo& job) override {
    // Clients may wait for the space that free_space() gives back.
    if (job.compaction_reason == rocksdb::CompactionReason::kManualCompaction) return;
    constexpr int niceness = 10;
    setpriority(PRIO_PROCESS, 0, niceness);  // On Linux this applies to the calling thread.
  }
};

}

struct RocksStore::Impl {
  std::string path;
  rocksdb::Env* env;
  Ballast ballast{path};
  Memory memory;
  // Shared with RocksDB, which keeps its listeners.
  std::shared_ptr<NoSpaceListener> want = std::make_shared<NoSpaceListener>();
  std::mutex space_mutex;  // For threads that wait for space; one of them checks for it.
  std::condition_variable space_changed;
  std::atomic<bool> is_ending = false;
  // Held by whichever thread writes. The loop does not wait for it.
  std::mutex writing;
  // What was deleted or replaced since free_space() last gave it back.
  std::atomic<std::uint64_t> stale_values = 0;  // Those that lie apart.
  std::atomic<std::uint64_t> stale_records = 0;
  std::atomic<std::uint64_t> stale_bytes = 0;  // Of those records. An estimate, rather too high.
  std::atomic<std::uint64_t> stale_rescued = 0;
  std::atomic<bool> has_left_some = false;      // The last call of free_space() could not finish.
  std::atomic<bool> has_spared_values = false;  // An urgent call would free more of them.
  bool is_short = false;         // RocksDB does not compact by itself: see update_compaction_mode.
  std::uint64_t file_bytes = 0;  // See file_bytes_on().
  std::atomic<bool> is_nearly_full = false;  // An append to the log may fail.
  const core::Duration resume_timeout;
  const std::uint64_t history_bytes;
  const std::uint64_t free_bytes_min;
  std::atomic<std::chrono::steady_clock::time_point> resumes_since{};  // Zero: it does not.
  // These two are null if a test has given its own files.
  const std::unique_ptr<rocksdb::Env> env_of_reads =
      env == rocksdb::Env::Default() ? with_cached_reads(*env) : nullptr;
  const std::unique_ptr<rocksdb::Env> env_of_writes =
      env_of_reads ? with_ballast(*env_of_reads, ballast) : nullptr;
  const std::unique_ptr<rocksdb::Env> env_of_db =
      with_logs_ahead(env_of_writes ? *env_of_writes : *env);
  std::size_t cached_reads_left = 0;  // In this turn of the loop.
  std::unique_ptr<rocksdb::DB> db;
  std::vector<rocksdb::ColumnFamilyHandle*> families;  // By Family.
  std::optional<RocksReader> reader;                   // Set while the database is open.
  std::optional<RocksHistory> history;                 // Likewise.

  explicit Impl(const RocksOptions& options)
      : path{options.path},
        env{options.env != nullptr ? options.env : rocksdb::Env::Default()},
        memory{divide(options.memory_bytes, ballast.measure().total_bytes)},
        resume_timeout{options.resume_timeout},
        history_bytes{options.history_bytes},
        free_bytes_min{options.free_bytes_min} {}
  ~Impl() {
    for (auto* family : families) db->DestroyColumnFamilyHandle(family);
    if (db) db->Close();
  }

  void count_stale(core::BytesView key, std::optional<std::size_t> value_bytes);
  void compose_removals(rocksdb::WriteBatch& out, const ports::Batch& batch);
  rocksdb::WriteBatch compose(const ports::Batch& batch, const std::vector<core::Bytes>& outdated);
  core::Result<std::vector<core::Bytes>> find_outdated(const ports::Batch& batch) const;
  void compose_write(rocksdb::WriteBatch& out, const ports::Change& change);
  void compose_value(rocksdb::WriteBatch& out, const ports::Change& change);
  bool may_be_stored(core::BytesView stored_key) const;
  void delete_value(rocksdb::WriteBatch& out, core::BytesView key, const core::Stamp& stamp);
  void retire_value(rocksdb::WriteBatch& out, core::BytesView key, const core::Stamp& stamp);
  core::Result<void> write_for_history(const Database::Compose& fill, bool is_synced);
  RocksHistory::Bounds history_bounds() const;
  core::Result<void> flush_logs();
  core::Result<void> clear_history();
  core::Result<void> open_history();
  bool may_resume() const;
  std::uint64_t free_bytes() const;
  std::uint64_t log_bytes() const;
  rocksdb::Status resume();
  bool is_stuck(const DiskUse& use) const;
  std::uint64_t needed_bytes() const;
  bool is_much_stale() const;
  bool is_much_unmerged() const;
  bool is_exhausted() const;
  void update_compaction_mode(const DiskUse& use);
  core::Result<void> flush();
  core::Result<void> flush_all();
  core::Result<void> flush_between_writes();
  core::Result<RoundEnd> reclaim(const Round& round);
  core::Result<void> await_space();
  core::Result<void> end_log();
  // True if the next write would begin a new log. The old log must be durable before the new one
  // can reach the disk. Otherwise power loss could leave a hole: RocksDB takes a log that was cut
  // between two writes for a complete one.
  bool is_log_full() const { return memory.memtables->ShouldFlush(); }
};

namespace {

using Impl = RocksStore::Impl;

// Accepts a database without any write: a first start was interrupted before it wrote the format.
core::Result<void> check_never_written(const Impl& impl) {
  if (impl.db->GetLatestSequenceNumber() == 0) return {};
  return core::fail(
      core::Errc::format_unknown,
      "the directory " + impl.path +
          " contains a RocksDB database that Starling did not create; choose an empty directory");
}

// Opens read-only, because opening for writing replays the WAL into new files.
core::Result<void> check_format(const RocksOptions& options) {
  Impl impl{options};
  const auto& path = impl.path;
  if (impl.env->FileExists(path + "/CURRENT").IsNotFound()) return {};
  rocksdb::DBOptions as_it_is;
  as_it_is.env = impl.env_of_db.get();
  std::vector<std::string> names;
  STARLING_TRY(result_of(rocksdb::DB::ListColumnFamilies(as_it_is, path, &names), path));
  std::vector<rocksdb::ColumnFamilyDescriptor> wanted{{family_names[unused], {}}};
  if (std::ranges::contains(names, family_names[meta])) wanted.push_back({family_names[meta], {}});

  rocksdb::DB* db = nullptr;
  auto status = rocksdb::DB::OpenForReadOnly(as_it_is, path, wanted, &impl.families, &db);
  if (!status.ok()) return failure(status, path);
  impl.db.reset(db);
  if (wanted.size() == 1) return check_never_written(impl);
  std::string found;
  status = db->Get({}, impl.families.back(), slice(format_key), &found);
  if (status.IsNotFound()) return check_never_written(impl);
  if (!status.ok()) return failure(status, path);
  return check_format_version(path, found);
}

// A full disk must not prevent a start for this. The next start tries again.
void save_format_file(const std::string& directory) {
  const auto path = std::filesystem::path{directory} / format_file;
  if (first_line_of(path) != format_version && write_file(path, std::string{format_version} + "\n"))
    static_cast<void>(make_durable(directory));
}

// Holds the store's lock meanwhile, so that no other process writes.
core::Result<void> check_alone(const RocksOptions& options) {
  const auto& path = options.path;
  auto* env = options.env != nullptr ? options.env : rocksdb::Env::Default();
  STARLING_TRY(result_of(env->CreateDirIfMissing(path), path));
  rocksdb::FileLock* lock = nullptr;
  STARLING_TRY(result_of(env->LockFile(path + "/LOCK", &lock), path));
  const auto checked = check_format(options);
  STARLING_TRY(result_of(env->UnlockFile(lock), path));
  return checked;
}

}

// ---- reading ------------------------------------------------------------------------------------

ports::ReadResult RocksStore::read(core::BytesView key, ports::Want want) const {
  const OnlyCachedReads reads{impl_->cached_reads_left};
  auto found = impl_->reader->look(key, want, reads.options());
  // Errors are reported by fetch, which can return them. After a refusal, RocksDB may have done
  // without a filter. Then a worker must load it for the next reads.
  if (!found || reads.has_refused() || !reads.admit(found->record.value))
    return {ports::Presence::not_in_memory, {}};
  return *std::move(found);
}

void RocksStore::allow_cached_reads(std::size_t blocks) {
  if (impl_->env_of_reads) impl_->cached_reads_left = blocks;
}

std::optional<ports::Listing> RocksStore::list_in_memory(const core::Range& range,
                                                         ports::ListOptions options) const {
  const OnlyCachedReads reads{impl_->cached_reads_left};
  // A refused read fails the listing. has_refused() would also count a harmless read-ahead.
  auto listing = impl_->reader->list_briefly(range, options, reads.options());
  const auto is_admitted = [&](const auto& one) { return reads.admit(one.record.value); };
  if (listing && !std::ranges::all_of(listing->records, is_admitted)) return std::nullopt;
  return listing;
}

core::Result<ports::ReadResult> RocksStore::fetch(core::BytesView key, ports::Want want) const {
  return impl_->reader->look(key, want, {});
}

std::unique_ptr<ports::Snapshot> RocksStore::snapshot() const { return impl_->reader->snapshot(); }

core::Result<std::optional<core::Bytes>> RocksStore::read_meta(ports::Meta key) const {
  core::Bytes value;
  const auto status = impl_->db->Get({}, impl_->families[meta], slice(name_of(key)), &value);
  if (status.IsNotFound()) return std::nullopt;
  if (!status.ok()) return failure(status, impl_->path);
  return value;
}

core::Result<ports::RescueCount> RocksStore::count_rescued() const {
  ports::RescueCount count;
  STARLING_TRY(impl_->reader->walk(rescue, core::all_keys(),
                                   [&](auto list_key, auto) { count.add(list_key); }));
  return count;
}

core::Result<std::vector<ports::SavedLeaf>> RocksStore::read_leaves() const {
  std::vector<ports::SavedLeaf> found;
  STARLING_TRY(impl_->reader->walk(leaves, core::all_keys(), [&](auto key, auto value) {
    found.push_back({core::Bytes{key}, core::Bytes{value}});
  }));
  return found;
}

core::Result<ports::PurgeCount> RocksStore::count_purgeable(core::Hlc horizon,
                                                            std::size_t keys_max) const {
  PurgeCounter counter{horizon, keys_max};
  const core::Range all{purge_keys_after({}), end_of_purge_keys()};
  STARLING_TRY(impl_->reader->walk(records, all, [&](auto key, auto value) {
    if (auto entry = decode_purge_key(key)) {
      counter.add(*std::move(entry), decode_purge_value(value));
    }
  }));
  return counter.take();
}

// ---- writing ------------------------------------------------------------------------------------

// Blocks. The purge entries of the unreadable records that the batch replaces. A purge would take
// such an entry for the new record and remove that.
core::Result<std::vector<core::Bytes>> Impl::find_outdated(const ports::Batch& batch) const {
  std::vector<core::Bytes> outdated;
  if (!replaces_unreadable(batch)) return outdated;
  std::set<core::BytesView> keys;
  for (const auto& change : batch.records.writes()) {
    if (change.is_before_unreadable) keys.insert(change.key);
  }
  const core::Range all{purge_keys_after({}), end_of_purge_keys()};
  STARLING_TRY(reader->walk(records, all, [&](auto key, auto) {
    const auto entry = decode_purge_key(key);
    if (entry && keys.contains(entry->key)) outdated.emplace_back(key);
  }));
  return outdated;
}

// `value_bytes`: none if the length of the old value is unknown.
void Impl::count_stale(core::BytesView key, std::optional<std::size_t> value_bytes) {
  constexpr std::size_t head_bytes = 64;
  constexpr std::size_t inline_bytes_max = value_apart_bytes_min;
  const auto inline_bytes = std::min(value_bytes.value_or(inline_bytes_max), inline_bytes_max);
  ++stale_records;
  stale_bytes += 2 * (key.size() + head_bytes) + inline_bytes;  // With its purge entry.
}

// `outdated`: from find_outdated().
rocksdb::WriteBatch Impl::compose(const ports::Batch& batch,
                                  const std::vector<core::Bytes>& outdated) {
  // A WriteBatch without size limit and protection bytes cannot fail here.
  rocksdb::WriteBatch out{batch.bytes};
  core::Bytes encoded;
  for (const auto& entry : outdated) out.Delete(families[records], entry);
  history->compose(out, batch);
  compose_removals(out, batch);
  for (const auto& change : batch.records.writes()) compose_write(out, change);
  for (const auto& change : batch.records.derived()) {
    STARLING_ASSERT(core::is_derived(change.key));
    if (change.kind == ports::Change::Kind::derived_write) {
      encode_derived(change.value, encoded);
      out.Put(families[records], slice(change.key), encoded);
    } else {
      out.Delete(families[records], slice(change.key));
    }
    count_stale(change.key, change.value.size());
  }
  stale_rescued += batch.rescues_dropped.size();
  for (const auto& list_key : batch.rescues_dropped) out.Delete(families[rescue], slice(list_key));
  for (const auto& [key, record, mark] : batch.rescues) {
    out.Put(families[rescue], ports::rescue_key(key, record.head, mark),
            core::encode_record(record));
  }
  for (const auto& conflict : batch.conflicts_dropped)
    out.Delete(families[conflicts], conflict_key(conflict));
  for (const auto& conflict : batch.conflicts) {
    out.Put(families[conflicts], conflict_key(conflict), conflict_value(conflict));
  }
  for (const auto& [name, value] : batch.meta) {
    out.Put(families[meta], slice(name_of(name)), slice(value));
  }
  for (const auto& [table, key, value] : batch.tables) {
    auto* const family = families[family_of(table)];
    value ? out.Put(family, slice(key), slice(*value)) : out.Delete(family, slice(key));
  }
  if (batch.drops_all_leaves) {
    out.DeleteRange(families[leaves], slice(core::keys_begin), slice(core::keys_end));
  }
  for (const auto& [begin, bytes] : batch.leaves) {
    out.Put(families[leaves], slice(begin), slice(bytes));
  }
  for (const auto& begin : batch.leaves_dropped) out.Delete(families[leaves], slice(begin));
  return out;
}

void Impl::compose_write(rocksdb::WriteBatch& out, const ports::Change& change) {
  const auto key = change.key;
  STARLING_ASSERT(core::is_in_a_space(key));
  if (change.before) count_stale(key, change.before_bytes);
  const auto old_entry = change.before ? purgeable_from(*change.before) : std::nullopt;
  const auto new_entry = purgeable_from(change.after);
  if (old_entry && old_entry != new_entry)
    out.Delete(families[records], purge_key(*old_entry, key));
  if (new_entry)
    out.Put(families[records], purge_key(*new_entry, key),
            purge_value({change.after, change.value.size()}));
  if (lies_apart(change.value)) {
    out.Put(families[records], slice(key), encode_apart(change));
  } else if (!change.is_overwritten) {
    out.Put(families[records], slice(key), slice(change.encoded));
  }
  compose_value(out, change);
}

// Retires the large value that the change replaces, and stores its own one.
void Impl::compose_value(rocksdb::WriteBatch& out, const ports::Change& change) {
  const auto key = change.key;
  const auto& before = change.before;
  const auto before_bytes = change.before_bytes;
  const bool is_amendment = before && before_bytes == change.value.size() &&
                            before->stamp == change.after.stamp &&
                            before->value_hash == change.after.value_hash;
  if (is_amendment) return;
  const bool may_leave_a_value =
      before && !before->tombstone && (!before_bytes || *before_bytes >= value_apart_bytes_min);
  if (change.is_before_unreadable) {
    const auto all = core::range_beginning(begin_of_values(key));
    out.DeleteRange(families[values], all.begin, all.end);
    ++stale_values;
  } else if (may_leave_a_value) {
    retire_value(out, key, before->stamp);
  }
  if (lies_apart(change.value)) {
    out.Put(families[values], value_key(key, change.after.stamp), slice(change.value));
  }
}

void Impl::compose_removals(rocksdb::WriteBatch& out, const ports::Batch& batch) {
  const auto& purged = batch.purged;
  if (purged) {
    out.DeleteRange(families[records], purge_keys_after(purged->after),
                    purge_keys_after(purged->up_to));
  }
  for (const auto& [key, before] : batch.removals) {
    STARLING_ASSERT(core::is_in_a_space(key));
    const auto entry = purgeable_from(before);
    const bool has_entry = entry && !(purged && purged->contains(key, before));
    if (has_entry) out.Delete(families[records], purge_key(*entry, key));
    out.Delete(families[records], slice(key));
    count_stale(key, before.tombstone ? std::optional<std::size_t>{0} : std::nullopt);
    // A tombstone has no value: the write that made it has deleted it.
    if (before.tombstone) continue;
    if (may_be_stored(value_key(key, before.stamp))) retire_value(out, key, before.stamp);
  }
}

// Uses only memory and filters. Also true if only the disk could tell: an unnecessary delete
// costs a few bytes, but a forgotten value would stay forever.
bool Impl::may_be_stored(core::BytesView stored_key) const {
  rocksdb::ReadOptions options;
  options.read_tier = rocksdb::kBlockCacheTier;
  rocksdb::PinnableSlice value;
  return !db->Get(options, families[values], slice(stored_key), &value).IsNotFound();
}

// Deletes a large value, unless the history needs it.
void Impl::retire_value(rocksdb::WriteBatch& out, core::BytesView key, const core::Stamp& stamp) {
  if (!history->kept_values().keep(out, value_key(key, stamp))) delete_value(out, key, stamp);
}

void Impl::delete_value(rocksdb::WriteBatch& out, core::BytesView key, const core::Stamp& stamp) {
  out.Delete(families[values], value_key(key, stamp));
  ++stale_values;
}

// RocksDB 9.10 may forget a flush that it has scheduled when a write, a flush or a compaction
// fails. Then Resume() waits for it for ever. That is rarer if no job is running, and if there is
// some space.
bool Impl::may_resume() const {
  using Properties = rocksdb::DB::Properties;
  for (const auto& running : {Properties::kNumRunningFlushes, Properties::kNumRunningCompactions}) {
    std::uint64_t jobs = 0;
    if (db->GetIntProperty(running, &jobs) && jobs > 0) return false;
  }
  return free_bytes() >= free_bytes_to_resume && !ballast.is_out_of_inodes();
}

// With the ballast. More than enough if the file system does not tell.
std::uint64_t Impl::free_bytes() const {
  std::uint64_t bytes = 0;
  if (!env->GetFreeSpace(path, &bytes).ok()) return std::numeric_limits<std::uint64_t>::max();
  // For root, RocksDB also counts the reserved blocks, some of which ext4 gives to nobody.
  if (const auto disk = ballast.measure(); disk.total_bytes != 0)
    bytes = std::min(bytes, disk.free_bytes);
  return bytes + ballast.bytes();
}

std::uint64_t Impl::log_bytes() const {
  std::unique_ptr<rocksdb::WalFile> log;
  return db->GetCurrentWalFile(&log).ok() ? log->SizeFileBytes() : 0;
}

rocksdb::Status Impl::resume() {
  resumes_since = std::chrono::steady_clock::now();
  auto status = db->Resume();
  resumes_since = std::chrono::steady_clock::time_point{};
  return status;
}

// A start replays the log into memtables and writes these to the disk, so it needs space for them.
bool Impl::is_stuck(const DiskUse& use) const {
  const auto needed = memory.memtables->memory_usage() + free_bytes_to_resume;
  const bool has_free_space = use.total_bytes == 0 || use.free_bytes + ballast.bytes() >= needed;
  if (!has_free_space || use.is_out_of_inodes) return false;
  const auto since = resumes_since.load();
  return since != std::chrono::steady_clock::time_point{} &&
         std::chrono::steady_clock::now() - since > resume_timeout;
}

// Flushes write as much as the memtables hold, and the log takes as much again until then. No
// compaction writes more than the store has.
std::uint64_t Impl::needed_bytes() const {
  const auto size_of = [this](const std::string& property) {
    std::uint64_t bytes = 0;
    db->GetAggregatedIntProperty(property, &bytes);
    return bytes;
  };
  std::uint64_t blob_bytes = 0;
  db->GetIntProperty(families[values], rocksdb::DB::Properties::kTotalBlobFileSize, &blob_bytes);
  return 2 * memory.memtable_bytes_max + limits::disk_to_delete_bytes +
         std::min(size_of(rocksdb::DB::Properties::kTotalSstFilesSize),
                  compaction_bytes(file_bytes)) +
         std::min(blob_bytes, 2 * blob_file_bytes(file_bytes));
}

// Blocks while the disk is full. After a failed append the log is unusable, so all memtables are
// flushed before the next write; that also makes them durable.
core::Result<void> Impl::await_space() {
  std::unique_lock lock{space_mutex};
  while (want->is_there) {
    if (is_ending) return core::fail(core::Errc::no_space, "the disk is full: " + path);
    ballast.drop();
    const auto status = may_resume() ? resume() : rocksdb::Status::NoSpace();
    if (status.ok()) {
      want->is_there = false;
    } else if (!is_no_space(status)) {
      return failure(status, path);
    } else {
      space_changed.wait_for(lock, space_check_interval);
    }
  }
  return {};
}

// Blocks. No other thread may write meanwhile.
core::Result<void> Impl::end_log() {
  if (want->is_there || !is_log_full()) return {};  // See flush_between_writes.
  STARLING_TRY(result_of(db->SyncWAL(), path));
  // A writer that is faster than the flushes waits here. So does one who may find the disk full: if
  // his write fails just after it has scheduled a flush, RocksDB forgets that flush, and resume()
  // waits for it for ever.
  if (memory.memtables->memory_usage() > memory.memtables->buffer_size() ||
      free_bytes() < needed_bytes()) {
    return flush();
  }
  return {};
}

// Blocks. A full disk is no error, but is noted in `want`.
core::Result<void> Impl::flush() {
  rocksdb::FlushOptions immediately;
  // Otherwise it would first wait for a compaction of level 0, for ever if that has no space.
  immediately.allow_write_stall = true;
  const auto status = db->Flush(immediately, families);
  if (!status.ok() && !want->note(status)) return failure(status, path);
  return {};
}

bool Impl::is_much_stale() const {
  std::uint64_t entries = 0;
  db->GetIntProperty(families[records], rocksdb::DB::Properties::kEstimateNumKeys, &entries);
  return stale_records > entries / stale_share;
}

// Counts bytes, because free_space() itself flushes many small files.
bool Impl::is_much_unmerged() const {
  const auto full_size = std::max<std::uint64_t>(file_bytes, memory.memtables->buffer_size());
  return unmerged_bytes(*db, families[records]) >= unmerged_files_max * full_size;
}

// Deletes that cannot be merged only take space. They must leave half of the ballast for the node's
// own state and for restarts.
bool Impl::is_exhausted() const {
  return has_left_some && free_bytes() < (ballast.bytes() + ballast.lent_bytes()) / 2;
}

// A compaction of RocksDB may need more space than there is. It would use up the disk, fail, and
// begin again. So free_space() does all of them while space is short, and then first ends its work:
// RocksDB would begin with the same files, and take much space for them.
void Impl::update_compaction_mode(const DiskUse& use) {
  if (use.total_bytes == 0) return;
  const auto bound = short_below(use.needed_bytes, use.total_bytes);
  const auto enough = is_much_stale() ? 2 * bound : bound / 4 * 5;
  const bool must_be_short = use.free_bytes < (is_short ? enough : bound);
  if (must_be_short == is_short) return;
  is_short = must_be_short;
  for (auto* family : {families[records], families[values]}) {
    // If this fails, compactions may fail, too, which does no other harm.
    if (is_short) {
      static_cast<void>(db->SetOptions(family, {{"disable_auto_compactions", "true"}}));
    } else {
      static_cast<void>(db->EnableAutoCompaction({family}));
    }
  }
}

core::Result<void> Impl::flush_all() {
  const std::scoped_lock lock{writing};
  return flush_between_writes();
}

// Blocks. The caller holds `writing`. The log ends with this, so it must be durable: see
// is_log_full.
core::Result<void> Impl::flush_between_writes() {
  if (want->is_there) return {};  // See RocksStore::sync. The recovery flushes everything.
  STARLING_TRY(result_of(db->SyncWAL(), path));
  return flush();
}

// Blocks.
core::Result<RoundEnd> Impl::reclaim(const Round& round) {
  // A flush that fails stops all writes, and listings wait behind them. The present log has
  // allocated its space in advance, so it can still take the node's own state.
  if (!ballast.has_space_for(smallest_flush_bytes)) return RoundEnd::steps_left;
  std::unique_lock lock{writing};  // A batch is counted as stale before it is written.
  STARLING_TRY(flush_between_writes());
  if (want->is_there) return RoundEnd::steps_left;
  Reclaimer reclaimer{*db, {file_bytes, [this] { return free_bytes(); }, is_ending}};
  lock.unlock();
  rocksdb::Status status;
  if (round.has_values) status = reclaimer.merge(families[values]);
  if (round.has_values && status.ok()) status = reclaimer.rewrite(families[values], round.cost_max);
  if (round.has_records && status.ok()) status = reclaimer.merge(families[records]);
  if (round.has_rescued && status.ok()) status = reclaimer.merge(families[rescue]);
  for (const auto family : {records, values}) {
    if (status.ok()) status = reclaimer.combine(families[family]);
  }
  if (!status.ok() && !is_ending && !want->note(status)) return failure(status, path);
  if (!status.ok() || reclaimer.has_left_some()) return RoundEnd::steps_left;
  return reclaimer.has_left_garbage() ? RoundEnd::garbage_left : RoundEnd::done;
}

core::Result<void> RocksStore::free_space(bool is_urgent) {
  // If a flush or a compaction has found the disk full, no writer may be waiting.
  if (auto awaited = impl_->await_space(); !awaited) {
    return impl_->is_ending ? core::Result<void>{} : awaited;
  }
  // Values are large, and merging their entries costs little.
  const bool has_values = impl_->stale_values > 0 || (is_urgent && impl_->has_spared_values);
  // Even one delete can span the whole store, because its purge entry lies far from its key.
  const bool would_help = is_urgent && impl_->stale_bytes > impl_->free_bytes() / stale_share;
  const bool has_records = would_help || impl_->is_much_stale() || impl_->is_much_unmerged();
  // Even the log of an idle node grows, and only a flush gives its space back to the ballast.
  const bool has_long_log =
      impl_->ballast.lent_bytes() > 0 && impl_->log_bytes() >= free_bytes_to_resume;
  const auto stale_rescued = impl_->stale_rescued.exchange(0);
  if (!has_values && !has_records && !has_long_log && stale_rescued == 0) {
    impl_->has_left_some = false;
    return {};
  }
  const auto stale_values = impl_->stale_values.exchange(0);
  const auto stale_records = has_records ? impl_->stale_records.exchange(0) : 0;
  const auto stale_bytes = has_records ? impl_->stale_bytes.exchange(0) : 0;
  const Round round{.has_values = has_values,
                    .has_records = has_records,
                    .has_rescued = stale_rescued > 0,
                    .cost_max = is_urgent ? urgent_rewrite_cost_max : rewrite_cost_max};
  const auto end = STARLING_TRY(impl_->reclaim(round));
  // Garbage alone does not count: further deletes may empty its blob files, so they must go on.
  impl_->has_left_some = end == RoundEnd::steps_left;
  if (has_values) impl_->has_spared_values = !is_urgent || end == RoundEnd::steps_left;
  if (impl_->has_left_some) {
    impl_->stale_values += stale_values;
    impl_->stale_records += stale_records;
    impl_->stale_bytes += stale_bytes;
    impl_->stale_rescued += stale_rescued;
  }
  return {};
}

core::Result<bool> RocksStore::compact_removed() {
  const Round round{
      .has_values = true, .has_records = true, .has_rescued = false, .cost_max = UINT64_MAX};
  const auto end = STARLING_TRY(impl_->reclaim(round));
  return end == RoundEnd::done;
}

core::Result<ports::WriteOutcome> RocksStore::write(const ports::Batch& batch) {
  const std::unique_lock lock{impl_->writing, std::try_to_lock};
  const bool must_wait = !lock || impl_->want->is_there || impl_->is_log_full();
  if (must_wait || replaces_unreadable(batch) || drops_history(batch))
    return ports::WriteOutcome::refused;
  auto composed = impl_->compose(batch, {});
  rocksdb::WriteOptions options;
  options.no_slowdown = true;
  const auto status = impl_->db->Write(options, &composed);
  if (status.IsIncomplete() || impl_->want->note(status)) return ports::WriteOutcome::refused;
  if (!status.ok()) return failure(status, impl_->path);
  impl_->history->kept_values().on_written();
  return ports::WriteOutcome::written;
}

core::Result<void> RocksStore::write_blocking(const ports::Batch& batch) {
  const auto outdated = STARLING_TRY(impl_->find_outdated(batch));
  for (;;) {
    STARLING_TRY(impl_->await_space());
    const std::scoped_lock lock{impl_->writing};
    STARLING_TRY(impl_->end_log());
    if (impl_->want->is_there) continue;
    auto composed = impl_->compose(batch, outdated);
    const auto status = impl_->db->Write({}, &composed);
    if (impl_->want->note(status)) continue;
    if (!status.ok()) return failure(status, impl_->path);
    impl_->history->kept_values().on_written();
    break;
  }
  return drops_history(batch) ? impl_->clear_history() : core::Result<void>{};
}

core::Result<void> RocksStore::sync() {
  for (;;) {
    STARLING_TRY(impl_->await_space());
    // RocksDB cannot sync a log after a failed append, so none may fail between here and the sync.
    std::unique_lock lock{impl_->writing, std::defer_lock};
    if (impl_->is_nearly_full) lock.lock();
    const auto times_full = impl_->want->times.load();
    if (impl_->want->is_there) continue;
    const auto status = impl_->db->SyncWAL();
    if (is_after_failure(status)) {
      // The disk may have filled since it was measured. The writer knows, once it has returned.
      if (!lock) lock.lock();
      if (impl_->want->times != times_full) continue;
    }
    // A failed sync is final, whatever the reason: the kernel may have marked the lost pages clean,
    // and a second call would falsely succeed.
    return result_of(status, impl_->path);
  }
}

core::Result<void> RocksStore::checkpoint(const std::string& folder) const {
  rocksdb::Checkpoint* made = nullptr;
  auto status = rocksdb::Checkpoint::Create(impl_->db.get(), &made);
  const std::unique_ptr<rocksdb::Checkpoint> checkpoint{made};
  // Copies the log as it is. A flush would end it before it is synced.
  constexpr auto never_flushed = std::numeric_limits<std::uint64_t>::max();
  if (status.ok()) status = checkpoint->CreateCheckpoint(folder, never_flushed);
  return result_of(status, folder);
}

DiskUse RocksStore::measure_disk() {
  auto use = impl_->ballast.measure();
  use.is_out_of_inodes = impl_->ballast.is_out_of_inodes();
  use.is_out_of_space = impl_->want->is_there || impl_->is_exhausted() || use.is_out_of_inodes;
  use.is_stuck = impl_->is_stuck(use);
  use.needed_bytes = impl_->needed_bytes();
  impl_->is_nearly_full = use.total_bytes != 0 && use.free_bytes < use.needed_bytes;
  impl_->update_compaction_mode(use);
  use.is_short = impl_->is_short;
  if (use.is_short) {
    use.transient_bytes = transient_bytes(*impl_->db);
    // Some of these files may have been deleted since the disk was measured.
    use.free_bytes = std::max(use.free_bytes, impl_->ballast.measure().free_bytes);
  }
  use.history = impl_->history->usage();
  use.stale = impl_->stale_values + impl_->stale_records;
  // A deleted file keeps its blocks until it is closed, so the ballast may have missed them.
  if (!impl_->want->is_there) impl_->ballast.allocate();
  return use;
}

MemoryUse RocksStore::memory_use() const {
  const auto& [cache, memtables, memtable_bytes_max] = impl_->memory;
  return {.cache_bytes = cache->GetUsage(),
          .cache_bytes_max = cache->GetCapacity(),
          .memtable_bytes = memtables->memory_usage(),
          .memtable_bytes_max = memtable_bytes_max};
}

void RocksStore::stop_waiting() {
  {
    const std::scoped_lock lock{impl_->space_mutex};
    impl_->is_ending = true;
  }
  impl_->space_changed.notify_all();
}

// ---- the history --------------------------------------------------------------------------------

// See Database::write. Unlike a batch of the node, this write does not wait for space.
core::Result<void> Impl::write_for_history(const Database::Compose& fill, bool is_synced) {
  const std::scoped_lock lock{writing};
  const auto has_free_space = [this] {
    return !want->is_there && free_bytes() >= free_bytes_to_resume;
  };
  if (has_free_space()) {
    STARLING_TRY(end_log());
  }
  if (!has_free_space() || is_ending) return failure(rocksdb::Status::NoSpace(), path);
  rocksdb::WriteBatch out;
  fill(out);
  auto status = db->Write({}, &out);
  want->note(status);
  if (!status.ok()) return failure(status, path);
  if (is_synced) status = db->SyncWAL();
  // A failed sync is final, even on a full disk.
  if (!status.ok()) return core::fail(core::Errc::io, failure(status, path).error().detail);
  return {};
}

RocksHistory::Bounds Impl::history_bounds() const {
  const auto disk = ballast.measure();
  if (disk.total_bytes == 0) return {history_bytes, history_bytes, 0, history_bytes};
  const auto most = disk.total_bytes / 100 * limits::history_disk_percent;
  const auto bytes = std::min(history_bytes, most);
  // A disk counts as low on space until a quarter more than the bound is free.
  const auto wanted =
      std::max(free_bytes_min, short_below(needed_bytes(), disk.total_bytes)) / 4 * 5;
  const auto there = std::min(wanted, disk.free_bytes);
  return {.bytes = bytes,
          .recent_bytes = std::min(limits::recent_factor * bytes, most),
          .missing_bytes = wanted - there,
          .spare_bytes = ballast.is_out_of_inodes() ? 0 : disk.free_bytes - there};
}

core::Result<void> RocksStore::trim_history(core::WallTime now, bool is_undoing) {
  const auto ms = static_cast<std::uint64_t>(std::max<std::int64_t>(now.ms, 0));
  while (impl_->history_bytes > 0 && !impl_->is_ending && !impl_->want->is_there) {
    auto bounds = impl_->history_bounds();
    bounds.is_held = is_undoing;
    const auto has_merged = impl_->history->trim(bounds, core::Hlc::from_ms(ms));
    if (!has_merged && has_merged.error().code != core::Errc::no_space)
      return std::unexpected(has_merged.error());
    if (!has_merged.value_or(false)) break;
  }
  return {};
}

// Blocks. Removes the logs, which hold the newest rows.
core::Result<void> Impl::flush_logs() {
  STARLING_TRY(flush_all());
  if (want->is_there) return failure(rocksdb::Status::NoSpace(), path);
  return {};
}

core::Result<void> RocksStore::drop_history_and_journal(core::Hlc up_to) {
  for (;;) {
    STARLING_TRY(impl_->await_space());
    auto done = impl_->flush_logs();
    if (done) done = impl_->history->erase(up_to);
    if (done || impl_->is_ending) return done;
    const auto code = done.error().code;
    if (code != core::Errc::no_space && code != core::Errc::unavailable) return done;
    std::this_thread::sleep_for(space_check_interval);
  }
}

// Blocks. Meta::history is empty until this is done, so a start repeats it after a crash.
core::Result<void> Impl::clear_history() {
  STARLING_TRY(flush_logs());
  STARLING_TRY(history->drop_all());
  return history->forget();
}

core::Result<void> Impl::open_history() {
  history.emplace(Database{path, *db, families, std::bind_front(&Impl::write_for_history, this),
                           std::bind_front(&Impl::delete_value, this)});
  STARLING_TRY(history->load());
  const auto name = slice(name_of(ports::Meta::history));
  core::Bytes ledger;
  const auto status = db->Get({}, families[meta], name, &ledger);
  if (status.IsNotFound()) return {};
  if (!status.ok()) return failure(status, path);
  if (history_bytes > 0 && !ledger.empty()) return {};
  const auto empty = [&](rocksdb::WriteBatch& out) { out.Put(families[meta], name, ""); };
  STARLING_TRY(write_for_history(empty, false));
  return clear_history();
}

// ---- opening and closing ------------------------------------------------------------------------

bool is_rocksdb_debug_build() {
#ifdef STARLING_ROCKSDB_IS_DEBUG_BUILD
  return true;
#else
  return false;
#endif
}

bool has_space_to_open(const std::string& path) {
  // A start copies the logs into tables, in which small entries are larger, and the manifest.
  std::uint64_t copied_bytes = 0;
  std::error_code error;
  for (const auto& file : std::filesystem::directory_iterator{path, error}) {
    const auto name = file.path().filename().string();
    if (!name.ends_with(".log") && !name.starts_with("MANIFEST-")) continue;
    if (const auto bytes = file.file_size(error); !error) copied_bytes += bytes;
  }
  return Ballast{path}.has_space_for(2 * copied_bytes + free_bytes_to_resume);
}

core::Result<std::unique_ptr<RocksStore>> RocksStore::open(const RocksOptions& options) {
  STARLING_TRY(check_alone(options));
  auto impl = std::make_unique<Impl>(options);
  auto disk = impl->ballast.measure();
  const auto disk_bytes = disk.total_bytes;
  impl->file_bytes = file_bytes_on(disk_bytes);
  // RocksDB begins to compact as it opens, before we can tell how much space the store needs.
  impl->is_short = disk.free_bytes < short_below(disk_bytes, disk_bytes);
  std::vector<rocksdb::ColumnFamilyDescriptor> wanted;
  for (const auto family : {records, values, meta, leaves, rescue, conflicts, history_seconds,
                            history_hours, history_days, audit, anchored, unused}) {
    wanted.emplace_back(family_names[family],
                        family_options(family, impl->memory, impl->file_bytes));
  }
  for (const auto family : {records, values})
    wanted[family].options.disable_auto_compactions = impl->is_short;
  auto chosen = database_options(impl->memory, impl->env_of_db.get());
  chosen.max_open_files = static_cast<int>(options.files_max);
  limit_own_files(chosen, disk_bytes);
  chosen.listeners.push_back(impl->want);
  chosen.listeners.push_back(std::make_shared<ModestCompactions>());
  rocksdb::DB* db = nullptr;
  auto status = rocksdb::DB::Open(chosen, options.path, wanted, &impl->families, &db);
  // Opening replays the log into new files, which needs space: delete the ballast and try again.
  if (is_no_space(status) && impl->ballast.drop()) {
    impl->want->is_there = false;
    status = rocksdb::DB::Open(chosen, options.path, wanted, &impl->families, &db);
  }
  if (!status.ok()) return failure(status, options.path);
  impl->db.reset(db);
  std::string found;
  status = db->Get({}, impl->families[meta], slice(format_key), &found);
  if (status.IsNotFound() || found == previous_format_version) {
    rocksdb::WriteOptions durably;
    durably.sync = true;
    status = db->Put(durably, impl->families[meta], slice(format_key), slice(format_version));
  }
  if (!status.ok()) return failure(status, options.path);
  save_format_file(options.path);
  disk.needed_bytes = impl->needed_bytes();
  impl->update_compaction_mode(disk);
  // The last process may have deleted any amount.
  impl->stale_values = impl->stale_records = impl->stale_rescued = 1;
  impl->stale_bytes = std::numeric_limits<std::uint64_t>::max() / 2;
  STARLING_TRY(impl->open_history());
  impl->reader.emplace(impl->path, *db, impl->families, *impl->history);
  return std::make_unique<RocksStore>(std::move(impl));
}

RocksStore::RocksStore(std::unique_ptr<Impl> impl) : impl_{std::move(impl)} {}
RocksStore::~RocksStore() = default;

}
