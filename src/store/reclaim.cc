#include "store/reclaim.h"

#include <rocksdb/db.h>
#include <rocksdb/iterator.h>
#include <rocksdb/metadata.h>
#include <rocksdb/options.h>
#include <rocksdb/snapshot.h>
#include <rocksdb/sst_partitioner.h>
#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <limits>
#include <mutex>
#include <optional>
#include <ranges>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/assert.h"
#include "store/rocks_options.h"

namespace starling::store {
namespace {

using Files = std::vector<rocksdb::SstFileMetaData>;

rocksdb::ColumnFamilyMetaData describe(rocksdb::DB& db, rocksdb::ColumnFamilyHandle* family) {
  rocksdb::ColumnFamilyMetaData found;
  db.GetColumnFamilyMetaData(family, &found);
  std::ranges::sort(found.blob_files, {}, &rocksdb::BlobMetaData::blob_file_number);
  return found;
}

// Merges may use this part of what is free, so that deletes can go on meanwhile.
constexpr std::uint64_t free_space_share = 2;
constexpr std::uint64_t split_file_bytes_min = 16 * 1024;
constexpr std::size_t combined_files_min = 4;

const Files& files_at(const rocksdb::ColumnFamilyMetaData& found, int level) {
  return found.levels[static_cast<std::size_t>(level)].files;
}

// The level into which files of `level` are merged: the next one with files. The first merge of a
// small store goes to the last level, as RocksDB's own would.
std::optional<int> level_below(const rocksdb::ColumnFamilyMetaData& found, int level) {
  for (const auto& one : found.levels) {
    if (one.level > level && !one.files.empty()) return one.level;
  }
  if (level == 0) return static_cast<int>(found.levels.size()) - 1;
  return std::nullopt;
}

std::uint64_t bytes_of(const Files& files) {
  std::uint64_t bytes = 0;
  for (const auto& file : files) bytes += file.size;
  return bytes;
}

bool do_overlap(const rocksdb::SstFileMetaData& a, const rocksdb::SstFileMetaData& b) {
  return a.smallestkey <= b.largestkey && b.smallestkey <= a.largestkey;
}

std::uint64_t bytes_of_overlap(const rocksdb::SstFileMetaData& file, const Files& others) {
  std::uint64_t bytes = 0;
  for (const auto& other : others) {
    if (do_overlap(file, other)) bytes += other.size;
  }
  return bytes;
}

// The keys and the size of all these files together. There is at least one.
rocksdb::SstFileMetaData as_one(const Files& files) {
  auto all = files.front();
  all.size = bytes_of(files);
  for (const auto& file : files) {
    all.smallestkey = std::min(all.smallestkey, file.smallestkey);
    all.largestkey = std::max(all.largestkey, file.largestkey);
  }
  return all;
}

// Groups the files of a level below level 0. Where range deletes continue in the next file, both
// files have the same key at their ends, and RocksDB compacts them only together.
std::vector<Files> groups_at(const rocksdb::ColumnFamilyMetaData& found, int level) {
  std::vector<Files> groups;
  for (const auto& file : files_at(found, level)) {
    if (groups.empty() || !do_overlap(groups.back().back(), file)) groups.emplace_back();
    groups.back().push_back(file);
  }
  return groups;
}

// `files` of `level`, and those that RocksDB adds when it compacts them into `to_level`. The levels
// in between have none of their keys.
Files inputs_of(const rocksdb::ColumnFamilyMetaData& found, Files files, int level, int to_level) {
  if (to_level == level) return files;
  const auto span = as_one(files);
  for (const auto& group : groups_at(found, to_level)) {
    if (do_overlap(span, as_one(group))) files.insert(files.end(), group.begin(), group.end());
  }
  return files;
}

// Whether `snapshot` may see a record of `file` as deleted or replaced by a file that is not among
// the `inputs` of a compaction into `to_level`. That compaction would copy the record.
bool is_overlaid(const rocksdb::ColumnFamilyMetaData& found, const Files& inputs, int to_level,
                 const rocksdb::SstFileMetaData& file, const rocksdb::Snapshot& snapshot) {
  for (int level = 0; level <= to_level; ++level) {
    for (const auto& other : files_at(found, level)) {
      if (other.smallest_seqno > snapshot.GetSequenceNumber() || !do_overlap(file, other)) continue;
      if (!std::ranges::contains(inputs, other.file_number, &rocksdb::SstFileMetaData::file_number))
        return true;
    }
  }
  return false;
}

// Blocks. The size of the records that `snapshot` sees in the key range of `file`, up to its size.
std::uint64_t visible_bytes(rocksdb::DB& db, rocksdb::ColumnFamilyHandle* family,
                            const rocksdb::SstFileMetaData& file,
                            const rocksdb::Snapshot& snapshot) {
  constexpr std::uint64_t entry_overhead_bytes = 16;
  const auto end_key = file.largestkey + '\0';
  const rocksdb::Slice end{end_key};
  rocksdb::ReadOptions options;
  options.snapshot = &snapshot;
  options.iterate_upper_bound = &end;
  options.fill_cache = false;
  const std::unique_ptr<rocksdb::Iterator> cursor{db.NewIterator(options, family)};
  std::uint64_t bytes = 0;
  for (cursor->Seek(file.smallestkey); cursor->Valid() && bytes < file.size; cursor->Next())
    bytes += cursor->key().size() + cursor->value().size() + entry_overhead_bytes;
  return cursor->status().ok() ? std::min(bytes, file.size) : file.size;
}

// An estimate. RocksDB may not have counted the entries of a file yet.
std::uint64_t bytes_of_deletes(const rocksdb::SstFileMetaData& file) {
  return file.num_entries == 0 ? file.size : file.size * file.num_deletions / file.num_entries;
}

struct Overlap {
  int level;
  std::uint64_t bytes;
};

// The next level that may hold older versions of the file's records; none: there are none.
std::optional<Overlap> overlap_below(const rocksdb::ColumnFamilyMetaData& found, int level,
                                     const rocksdb::SstFileMetaData& file) {
  for (const auto& one : found.levels) {
    if (one.level <= level) continue;
    const auto bytes = bytes_of_overlap(file, one.files);
    if (bytes > 0) return Overlap{one.level, bytes};
  }
  return std::nullopt;
}

// The keys at which to divide `file`, so that each part overlaps at most `bytes` of `others`, or
// only one of them.
std::vector<std::string> boundaries_in(const rocksdb::SstFileMetaData& file, const Files& others,
                                       std::uint64_t bytes) {
  std::vector<std::string> boundaries;
  std::uint64_t overlap = 0;
  for (const auto& other : others) {
    if (!do_overlap(file, other)) continue;
    if (overlap > 0 && overlap + other.size > bytes) {
      boundaries.push_back(other.smallestkey);
      overlap = 0;
    }
    overlap += other.size;
  }
  return boundaries;
}

// Makes the Reclaimer's compactions begin a new file at each of some keys.
class PartitionerFactory final : public rocksdb::SstPartitionerFactory {
 public:
  const char* Name() const override { return "starling.boundaries"; }
  std::unique_ptr<rocksdb::SstPartitioner> CreatePartitioner(
      const rocksdb::SstPartitioner::Context& context) const override {
    if (!context.is_manual_compaction) return nullptr;
    const std::scoped_lock lock{mutex_};
    return std::make_unique<Partitioner>(boundaries_);
  }
  // The keys are sorted.
  void set(std::vector<std::string> boundaries) {
    const std::scoped_lock lock{mutex_};
    boundaries_ = std::move(boundaries);
  }

 private:
  class Partitioner final : public rocksdb::SstPartitioner {
   public:
    explicit Partitioner(std::vector<std::string> boundaries)
        : boundaries_{std::move(boundaries)} {}
    const char* Name() const override { return "starling.boundaries"; }
    rocksdb::PartitionerResult ShouldPartition(const rocksdb::PartitionerRequest& at) override {
      return CanDoTrivialMove(*at.prev_user_key, *at.current_user_key) ? rocksdb::kNotRequired
                                                                       : rocksdb::kRequired;
    }
    bool CanDoTrivialMove(const rocksdb::Slice& first, const rocksdb::Slice& last) override {
      const auto next = std::ranges::upper_bound(boundaries_, view(first), std::less{});
      return next == boundaries_.end() || view(last) < *next;
    }

   private:
    std::vector<std::string> boundaries_;
  };

  mutable std::mutex mutex_;
  std::vector<std::string> boundaries_;
};

// Two numbers of blob files, counted from the oldest.
struct OldestFiles {
  std::size_t fitting;     // Their values fit into the space.
  std::size_t worthwhile;  // They hold enough garbage.
};

// RocksDB can only rewrite the oldest files, so clean files are copied, too, if the files after
// them hold enough garbage.
OldestFiles oldest_to_rewrite(const std::vector<rocksdb::BlobMetaData>& files, std::uint64_t space,
                              std::uint64_t newest, std::uint64_t cost_max) {
  std::size_t fitting = 0;
  std::size_t worthwhile = 0;
  std::uint64_t values = 0;
  std::uint64_t garbage = 0;
  for (std::size_t i = 0; i < files.size() && files[i].blob_file_number <= newest; ++i) {
    values += files[i].total_blob_bytes - files[i].garbage_blob_bytes;
    garbage += files[i].garbage_blob_bytes;
    if (values <= space) fitting = i + 1;
    if (files[i].garbage_blob_bytes > 0 && values / cost_max <= garbage) worthwhile = i + 1;
  }
  return {.fitting = fitting, .worthwhile = worthwhile};
}

// Another compaction has taken the file.
bool is_taken(const rocksdb::Status& status) {
  return status.IsAborted() || status.IsInvalidArgument() || status.IsIncomplete();
}

}

std::shared_ptr<rocksdb::SstPartitionerFactory> make_partitioner() {
  return std::make_shared<PartitionerFactory>();
}

std::uint64_t transient_bytes(rocksdb::DB& db) {
  namespace fs = std::filesystem;
  std::vector<rocksdb::ColumnFamilyMetaData> families;
  db.GetAllColumnFamilyMetaData(&families);
  std::set<fs::path> live;
  for (const auto& family : families) {
    for (const auto& level : family.levels) {
      for (const auto& file : level.files) live.insert(file.relative_filename);
    }
    for (const auto& file : family.blob_files)
      live.insert(fs::path{file.blob_file_name}.filename());
  }
  std::vector<std::string> names;
  if (!db.GetEnv()->GetChildren(db.GetName(), &names).ok()) return 0;
  std::uint64_t bytes = 0;
  for (const auto& name : names) {
    if ((!name.ends_with(".sst") && !name.ends_with(".blob")) || live.contains(name)) continue;
    // RocksDB allocates a file's blocks before it writes them, so its size would be too low.
    struct stat file{};
    if (::stat((fs::path{db.GetName()} / name).c_str(), &file) == 0)
      bytes += static_cast<std::uint64_t>(file.st_blocks) * S_BLKSIZE;
  }
  return bytes;
}

std::uint64_t unmerged_bytes(rocksdb::DB& db, rocksdb::ColumnFamilyHandle* family) {
  const auto found = describe(db, family);
  return bytes_of(files_at(found, 0));
}

struct Reclaimer::Compaction {
  Files files;  // The oldest or the newest ones of level 0, or a whole group of another level.
  int level;
  int to_level;
  std::uint64_t file_bytes;               // Of each new file.
  std::vector<std::string> boundaries{};  // A new file also begins at each of these keys.
};

Reclaimer::Reclaimer(rocksdb::DB& db, Options options)
    : db_{db}, options_{std::move(options)}, flushed_{db.GetSnapshot()} {}

Reclaimer::~Reclaimer() { db_.ReleaseSnapshot(flushed_); }

// Small steps, even if there is space for large ones: others write meanwhile.
std::uint64_t Reclaimer::space_for_step() const {
  return std::min(options_.free_bytes() / free_space_share, compaction_bytes(options_.file_bytes));
}

// The new files are written before the old ones are removed.
bool Reclaimer::has_space_for(rocksdb::ColumnFamilyHandle* family, const Compaction& step) const {
  const auto space = options_.free_bytes() / 4 * 3;
  const auto found = describe(db_, family);
  const auto inputs = inputs_of(found, step.files, step.level, step.to_level);
  if (bytes_of(inputs) <= space) return true;
  // A range delete cannot be divided, and may cover any number of files. But these are not copied.
  if (step.to_level == 0 || has_older_snapshot()) return false;
  const bool keeps_deletes = overlap_below(found, step.to_level, as_one(inputs)).has_value();
  std::uint64_t bytes = 0;
  for (const auto& file : inputs) {
    const bool is_unknown = file.largest_seqno > flushed_->GetSequenceNumber() ||
                            is_overlaid(found, inputs, step.to_level, file, *flushed_);
    auto copied = is_unknown ? file.size : visible_bytes(db_, family, file, *flushed_);
    if (keeps_deletes) copied += bytes_of_deletes(file);
    bytes += std::min(copied, file.size);
    if (bytes > space) return false;
  }
  return true;
}

// A compaction copies the deleted records that such a snapshot sees.
bool Reclaimer::has_older_snapshot() const {
  std::uint64_t oldest = 0;
  db_.GetIntProperty(rocksdb::DB::Properties::kOldestSnapshotSequence, &oldest);
  return oldest < flushed_->GetSequenceNumber();
}

rocksdb::Status Reclaimer::compact_step(rocksdb::ColumnFamilyHandle* family,
                                        const Compaction& step) {
  if (options_.is_cancelled || !has_space_for(family, step)) {
    has_left_some_ = true;
    return rocksdb::Status::OK();
  }
  std::vector<std::string> names;
  for (const auto& file : step.files) names.push_back(file.relative_filename);
  rocksdb::CompactionOptions chosen;
  chosen.output_file_size_limit = step.file_bytes;
  // By default the level decides, but RocksDB knows none above its base level.
  chosen.compression = rocksdb::kLZ4Compression;
  const auto partitioner = db_.GetOptions(family).sst_partitioner_factory;
  STARLING_ASSERT(partitioner != nullptr);
  static_cast<PartitionerFactory&>(*partitioner).set(step.boundaries);
  auto status = db_.CompactFiles(chosen, family, names, step.to_level);
  if (!is_taken(status)) return status;
  has_left_some_ = true;
  return rocksdb::Status::OK();
}

rocksdb::Status Reclaimer::merge(rocksdb::ColumnFamilyHandle* family) {
  return with_blobs_kept(family, [&] { return merge_levels(family); });
}

// The result stays in level 0: a merge would rewrite all files whose keys these few records span. A
// file is taken only together with half as many newer bytes, so a record is seldom copied.
rocksdb::Status Reclaimer::combine(rocksdb::ColumnFamilyHandle* family) {
  const auto found = describe(db_, family);
  Compaction step{{}, 0, 0, options_.file_bytes};
  std::uint64_t bytes = 0;
  for (const auto& file : files_at(found, 0)) {  // The newest first.
    if (bytes > 0 && file.size > 2 * bytes) break;
    bytes += file.size;
    if (bytes > options_.file_bytes) break;
    step.files.push_back(file);
  }
  if (step.files.size() < combined_files_min) return rocksdb::Status::OK();
  return with_blobs_kept(family, [&] { return compact_step(family, step); });
}

rocksdb::Status Reclaimer::merge_levels(rocksdb::ColumnFamilyHandle* family) {
  const auto levels = static_cast<int>(describe(db_, family).levels.size());
  for (int level = 0; level < levels; ++level) {
    auto status = level == 0 ? merge_newest(family) : split(family, level);
    if (status.ok() && level > 0) status = merge_down(family, level);
    if (!status.ok()) return status;
  }
  return rocksdb::Status::OK();
}

// Level 0, whose files overlap: the oldest first, as many at a time as there is space for. Newer
// ones must stay above them, so each part goes to a higher level than the one before.
rocksdb::Status Reclaimer::merge_newest(rocksdb::ColumnFamilyHandle* family) {
  for (std::size_t left = std::numeric_limits<std::size_t>::max();;) {
    const auto found = describe(db_, family);
    const auto& files = files_at(found, 0);  // The newest first.
    if (files.empty() || files.size() >= left) return rocksdb::Status::OK();
    left = files.size();
    Compaction step{{}, 0, *level_below(found, 0), options_.file_bytes};
    const auto space = space_for_step();
    std::uint64_t bytes = 0;
    for (const auto& file : std::views::reverse(files)) {
      // Left to the next round: what it replaces would be copied for our snapshot, and then stay.
      if (file.largest_seqno > flushed_->GetSequenceNumber()) break;
      if (!step.files.empty() && bytes + file.size > space) break;
      step.files.push_back(file);
      bytes += file.size;
    }
    if (step.files.empty()) return rocksdb::Status::OK();
    // There may be no space to rewrite a large level at once. Above it, files can be merged one by
    // one.
    const auto below = bytes_of(files_at(found, step.to_level));
    if (step.to_level > 1 && (below > bytes || !has_space_for(family, step))) --step.to_level;
    if (auto status = compact_step(family, step); !status.ok()) return status;
  }
}

// Divides files that overlap so much of a lower level that there is no space to merge them.
rocksdb::Status Reclaimer::split(rocksdb::ColumnFamilyHandle* family, int level) {
  const auto found = describe(db_, family);
  const auto space = space_for_step();
  for (const auto& group : groups_at(found, level)) {
    const auto file = as_one(group);
    const auto overlap = overlap_below(found, level, file);
    if (!overlap || file.size + overlap->bytes <= space) continue;
    if (group.size() == 1 && file.num_entries == 1) continue;
    // Dividing by size is not enough, because a few deletes can span the whole store.
    const Compaction step{group, level, level, std::max(space / 2, split_file_bytes_min),
                          boundaries_in(file, files_at(found, overlap->level), space / 2)};
    if (step.boundaries.empty() && file.size <= step.file_bytes) continue;
    if (auto status = compact_step(family, step); !status.ok()) return status;
  }
  return rocksdb::Status::OK();
}

// A file without anything to drop stays as it is: rewriting the whole store takes many seconds, and
// deletes wait meanwhile.
rocksdb::Status Reclaimer::merge_down(rocksdb::ColumnFamilyHandle* family, int level) {
  for (const auto& group : groups_at(describe(db_, family), level)) {
    const auto found = describe(db_, family);
    Compaction step{group, level, level, options_.file_bytes};
    const auto has_deletes = [](const auto& file) { return file.num_deletions > 0; };
    if (const auto overlap = overlap_below(found, level, as_one(group))) {
      step.to_level = overlap->level;
    } else if (level == 1) {
      // Level 0 cannot be divided, so its files may need the whole of level 1 rewritten.
      step.to_level = static_cast<int>(found.levels.size()) - 1;
    } else if (std::ranges::none_of(group, has_deletes)) {
      continue;
    }
    if (auto status = compact_step(family, step); !status.ok()) return status;
  }
  return rocksdb::Status::OK();
}

// Each pass turns the oldest files into new ones, so the passes reach every file.
rocksdb::Status Reclaimer::rewrite(rocksdb::ColumnFamilyHandle* family, std::uint64_t cost_max) {
  auto files = describe(db_, family).blob_files;
  const auto newest = files.empty() ? 0 : files.back().blob_file_number;
  while (!options_.is_cancelled) {
    const auto space = options_.free_bytes() / free_space_share;
    const auto [fitting, worthwhile] = oldest_to_rewrite(files, space, newest, cost_max);
    has_left_garbage_ = worthwhile > 0;
    const auto count = std::min(fitting, worthwhile);
    if (count == 0) break;
    const auto oldest = files.front().blob_file_number;
    // RocksDB multiplies this with the number of files and rounds down.
    const auto share = (static_cast<double>(count) + 0.5) / static_cast<double>(files.size());
    if (auto status = rewrite_oldest(family, std::min(share, 1.0)); !status.ok()) return status;
    files = describe(db_, family).blob_files;
    if (!files.empty() && files.front().blob_file_number == oldest) break;  // It is still read.
  }
  return rocksdb::Status::OK();
}

rocksdb::Status Reclaimer::rewrite_oldest(rocksdb::ColumnFamilyHandle* family, double share) {
  return with_blobs_rewritten(family, share, [&] {
    rocksdb::Status status;
    const auto found = describe(db_, family);
    for (int level = 1; level < static_cast<int>(found.levels.size()); ++level) {
      for (const auto& group : groups_at(found, level)) {
        if (status.ok()) status = compact_step(family, {group, level, level, options_.file_bytes});
      }
    }
    return status;
  });
}

// A step has space only for the table files, so it must not copy values.
rocksdb::Status Reclaimer::with_blobs_kept(rocksdb::ColumnFamilyHandle* family,
                                           const std::function<rocksdb::Status()>& work) {
  if (!db_.GetOptions(family).enable_blob_files) return work();
  return with_blobs_rewritten(family, 0, work);
}

// The compactions of `work` copy the values in this share of the blob files, the oldest ones.
rocksdb::Status Reclaimer::with_blobs_rewritten(rocksdb::ColumnFamilyHandle* family, double share,
                                                const std::function<rocksdb::Status()>& work) {
  const auto usual = db_.GetOptions(family).blob_garbage_collection_age_cutoff;
  const auto set = [&](double cutoff) {
    return db_.SetOptions(family, {{"blob_garbage_collection_age_cutoff", std::to_string(cutoff)}});
  };
  auto status = set(share);
  if (status.ok()) status = work();
  const auto back = set(usual);
  return status.ok() ? back : status;
}

}
