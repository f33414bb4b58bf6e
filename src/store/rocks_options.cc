#include "store/rocks_options.h"

#include <fmt/core.h>
#include <rocksdb/cache.h>
#include <rocksdb/filter_policy.h>
#include <rocksdb/flush_block_policy.h>
#include <rocksdb/memtablerep.h>
#include <rocksdb/options.h>
#include <rocksdb/table.h>
#include <rocksdb/table_properties.h>
#include <rocksdb/write_buffer_manager.h>

#include <algorithm>
#include <bit>
#include <cerrno>
#include <cstdint>
#include <limits>
#include <memory>
#include <system_error>

#include "core/little_endian.h"
#include "store/ballast.h"
#include "store/encoding/history_row.h"
#include "store/encoding/stored_record.h"
#include "store/limits.h"
#include "store/reclaim.h"

namespace starling::store {

MemoryBudget budget_of(std::size_t memory_bytes) {
  const auto cache = memory_bytes / 4 * 3;
  return {.cache = cache, .memtables = memory_bytes / 2, .buffers = memory_bytes - cache};
}

Memory divide(std::size_t bytes, std::uint64_t disk_bytes) {
  // The log takes as much again. Together that is less than what stays free (DiskWatch).
  constexpr std::uint64_t memtable_share = 32;
  auto budget = budget_of(bytes);
  if (disk_bytes > 0) budget.memtables = std::min(budget.memtables, disk_bytes / memtable_share);
  rocksdb::LRUCacheOptions cache;
  cache.capacity = budget.cache;
  cache.num_shard_bits = 0;  // The largest value must fit into one shard.
  Memory memory;
  memory.cache = cache.MakeSharedCache();
  memory.memtable_bytes_max = budget.memtables;
  // One half is filled while the other is flushed.
  memory.memtables =
      std::make_shared<rocksdb::WriteBufferManager>(budget.memtables / 2, memory.cache);
  return memory;
}

rocksdb::DBOptions database_options(const Memory& memory, rocksdb::Env* env) {
  rocksdb::DBOptions options;
  options.env = env;
  options.create_if_missing = true;
  options.create_missing_column_families = true;
  options.paranoid_checks = true;
  // Nothing reads that file, and the error would hide that the disk is merely full.
  options.fail_if_options_file_error = false;
  options.wal_recovery_mode = rocksdb::WALRecoveryMode::kPointInTimeRecovery;
  options.max_bgerror_resume_count = 0;  // A disk failure is final: no retry by RocksDB.
  // The only limit that ends a memtable, and with it a log: see is_log_full.
  options.write_buffer_manager = memory.memtables;
  options.max_total_wal_size = std::numeric_limits<std::uint64_t>::max();
  options.max_background_jobs = 2;
  options.table_cache_numshardbits = 2;
  options.writable_file_max_buffer_size = 256 * 1024;  // One buffer per file being written.
  options.compaction_readahead_size = 256 * 1024;      // One buffer per file being compacted.
  options.bytes_per_sync = 1024 * 1024;  // Limits what a flush leaves to the next WAL sync.
  options.avoid_unnecessary_blocking_io = true;
  options.stats_dump_period_sec = 0;
  options.stats_persist_period_sec = 0;
  options.info_log_level = rocksdb::InfoLogLevel::WARN_LEVEL;
  options.max_log_file_size = 1024 * 1024;
  options.keep_log_file_num = 3;
  options.max_manifest_file_size = 4 * 1024 * 1024;
  // A start on a full disk begins a new one.
  options.manifest_preallocation_size = 64 * 1024;
  return options;
}

namespace {

// The order of RocksDB's memtables, for its default comparator: by key, then by falling sequence
// number. An entry begins with the length of both as a varint; the number is in the upper seven of
// the eight bytes behind the key. An insert compares some 25 entries, and RocksDB needs three calls
// for each.
class EntryOrder final : public rocksdb::MemTableRep::KeyComparator {
 public:
  int operator()(const char* a, const char* b) const override { return (*this)(a, key_at(b)); }
  int operator()(const char* entry, const rocksdb::Slice& b) const override {
    const auto a = key_at(entry);
    const auto shorter = std::min(a.size(), b.size()) - word_bytes;
    // The last word may reach into the sequence number.
    for (std::size_t at = 0; at < shorter; at += word_bytes) {
      const auto ours = word_at(a, at);
      const auto theirs = word_at(b, at);
      if (ours == theirs) continue;
      if (at + static_cast<std::size_t>(std::countr_zero(ours ^ theirs)) / 8 >= shorter) break;
      return std::byteswap(ours) < std::byteswap(theirs) ? -1 : 1;
    }
    if (a.size() != b.size()) return a.size() < b.size() ? -1 : 1;
    const auto ours = word_at(a, shorter) >> 8;
    const auto theirs = word_at(b, shorter) >> 8;
    return ours > theirs ? -1 : ours < theirs;
  }

 private:
  static constexpr std::size_t word_bytes = 8;

  static std::uint64_t word_at(const rocksdb::Slice& key, std::size_t at) {
    return core::little_endian_at(view(key), at);
  }
  static rocksdb::Slice key_at(const char* entry) {
    std::size_t length = static_cast<unsigned char>(*entry++);
    // The high bit of a byte says that another follows. The XOR with 1 clears it.
    for (int shift = 7; length >> shift != 0; shift += 7) {
      length ^= (std::size_t{static_cast<unsigned char>(*entry++)} ^ 1) << shift;
    }
    return {entry, length};
  }
};

// RocksDB's own skip list, with that order.
class SkipLists final : public rocksdb::SkipListFactory {
 public:
  using SkipListFactory::CreateMemTableRep;
  rocksdb::MemTableRep* CreateMemTableRep(const rocksdb::MemTableRep::KeyComparator&,
                                          rocksdb::Allocator* allocator,
                                          const rocksdb::SliceTransform* prefixes,
                                          rocksdb::Logger* logger) override {
    return SkipListFactory::CreateMemTableRep(order_, allocator, prefixes, logger);
  }

 private:
  EntryOrder order_;
};

// Gives long keys larger blocks. The elements of a collection differ only behind its name, so the
// index has that name for each block, and with long names the pinned top level of the index has it
// as often. In blocks of 4 KiB, a name of 4 KiB would cost that much memory for each element.
class BlockSizes final : public rocksdb::FlushBlockBySizePolicyFactory {
 public:
  rocksdb::FlushBlockPolicy* NewFlushBlockPolicy(
      const rocksdb::BlockBasedTableOptions& table,
      const rocksdb::BlockBuilder& block) const override {
    using BySize = FlushBlockBySizePolicyFactory;
    auto policy = std::make_unique<Policy>();
    policy->usual.reset(BySize::NewFlushBlockPolicy(table, block));
    policy->large.reset(BySize::NewFlushBlockPolicy(large_block_bytes, 0, block));
    return policy.release();
  }

 private:
  static constexpr std::size_t long_key_bytes = 512;
  static constexpr std::size_t large_block_bytes = 64 * 1024;

  struct Policy final : rocksdb::FlushBlockPolicy {
    bool Update(const rocksdb::Slice& key, const rocksdb::Slice& value) override {
      return (key.size() < long_key_bytes ? usual : large)->Update(key, value);
    }
    std::unique_ptr<rocksdb::FlushBlockPolicy> usual;
    std::unique_ptr<rocksdb::FlushBlockPolicy> large;
  };
};

constexpr auto end_property = "starling.end";

// Records in each table file of the history the latest end of its rows.
class EndCollector final : public rocksdb::TablePropertiesCollector {
 public:
  const char* Name() const override { return end_property; }
  rocksdb::Status AddUserKey(const rocksdb::Slice& key, const rocksdb::Slice&, rocksdb::EntryType,
                             rocksdb::SequenceNumber, std::uint64_t) override {
    end_ = std::max(end_, end_at(view(key)));
    return rocksdb::Status::OK();
  }
  rocksdb::Status Finish(rocksdb::UserCollectedProperties* properties) override {
    properties->emplace(end_property, core::little_endian(end_.value));
    return rocksdb::Status::OK();
  }
  rocksdb::UserCollectedProperties GetReadableProperties() const override { return {}; }

 private:
  core::Hlc end_;
};

class EndCollectors final : public rocksdb::TablePropertiesCollectorFactory {
 public:
  const char* Name() const override { return end_property; }
  rocksdb::TablePropertiesCollector* CreateTablePropertiesCollector(Context) override {
    return std::make_unique<EndCollector>().release();
  }
};

rocksdb::CacheEntryRoleOptions charged() {
  return {.charged = rocksdb::CacheEntryRoleOptions::Decision::kEnabled};
}

}

std::uint64_t file_bytes_on(std::uint64_t disk_bytes) {
  constexpr std::uint64_t mebibyte = 1024 * 1024;
  // The ballast, a sixteenth of a very small disk, must have space for a merge of several files.
  if (disk_bytes > 0 && disk_bytes < 128 * mebibyte) return mebibyte;
  return std::clamp(disk_bytes / 1024, 2 * mebibyte, 16 * mebibyte);
}

// Both grow with each compaction, the manifest quickly if keys are long.
void limit_own_files(rocksdb::DBOptions& options, std::uint64_t disk_bytes) {
  if (disk_bytes == 0) return;
  const auto within = [](std::uint64_t wanted, std::uint64_t usual) {
    return std::clamp(wanted, usual / 16, usual);
  };
  options.max_manifest_file_size = within(disk_bytes / 64, options.max_manifest_file_size);
  options.max_log_file_size = within(disk_bytes / 1024, options.max_log_file_size);
}

rocksdb::ColumnFamilyOptions family_options(Family family, const Memory& memory,
                                            std::uint64_t file_bytes) {
  rocksdb::BlockBasedTableOptions table;
  table.block_cache = memory.cache;
  table.flush_block_policy_factory = std::make_shared<BlockSizes>();
  table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(10));
  table.cache_index_and_filter_blocks = true;  // Otherwise their memory is not bounded.
  // Filters and indexes of 7 million records exceed the usual cache. Whole ones would then be read
  // again and again, some 100 KiB for one key. A partition has 4 KiB.
  const bool has_rows = history_seconds <= family && family <= history_days;
  if (family == records || has_rows)
    table.index_type = rocksdb::BlockBasedTableOptions::kTwoLevelIndexSearch;
  table.partition_filters = family == records;
  table.cache_usage_options.options_overrides = {
      {rocksdb::CacheEntryRole::kBlockBasedTableReader, charged()},
      {rocksdb::CacheEntryRole::kFilterConstruction, charged()},
      {rocksdb::CacheEntryRole::kFileMetadata, charged()}};
  table.prepopulate_block_cache =
      rocksdb::BlockBasedTableOptions::PrepopulateBlockCache::kFlushOnly;
  if (has_rows) {
    // Only workers read rows, in ranges, and seldom.
    table.filter_policy = nullptr;
    table.prepopulate_block_cache =
        rocksdb::BlockBasedTableOptions::PrepopulateBlockCache::kDisable;
    table.block_size = limits::history_block_bytes;
    table.index_block_restart_interval = 16;
  }
  rocksdb::ColumnFamilyOptions options;
  options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
  // The two upper levels are small and rewritten all the time: compressing them took a third of the
  // time of all flushes and compactions.
  options.compression = rocksdb::kLZ4Compression;
  options.compression_per_level = {rocksdb::kNoCompression, rocksdb::kNoCompression,
                                   rocksdb::kLZ4Compression};
  options.memtable_factory = std::make_shared<SkipLists>();
  options.force_consistency_checks = true;
  options.write_buffer_size = 4 * memory.memtable_bytes_max;  // Never reached.
  options.arena_block_size = 64 * 1024;                       // Each family has at least one.
  options.max_write_buffer_number = 4;
  options.target_file_size_base = file_bytes;
  options.max_bytes_for_level_base = 4 * file_bytes;
  options.max_compaction_bytes = compaction_bytes(file_bytes);
  options.ttl = 0;
  options.periodic_compaction_seconds = 0;
  if (family == records || family == values || family == rescue)
    options.sst_partitioner_factory = make_partitioner();
  if (family == records) {
    // The blocks of a compacted file leave the cache with it. Otherwise the flushes of a few busy
    // keys fill the cache with blocks that nobody can read. RocksDB suggests this number.
    options.uncache_aggressiveness = 300;
    // In a small store the last level is also the first below level 0. RocksDB adds a level when
    // the files exceed the base size. If only that made it compress them, they would shrink below
    // the bound again, and the whole store would be rewritten in each form in turn.
    options.bottommost_compression = rocksdb::kLZ4Compression;
    // The last level gets no filters. They would be nine tenths of all, and in a large store they
    // would evict the indexes. In return, looking for an absent key there costs a block.
    options.optimize_filters_for_hits = true;
    // Most keys that are looked up are not in the memtable. A Bloom filter of 1/32 of its size, 25
    // bits for a small record, saves searching it.
    options.memtable_whole_key_filtering = true;
    options.memtable_prefix_bloom_size_ratio = 1.0 / (2 * 4 * 32);
  }
  if (family == values) {
    options.enable_blob_files = true;
    options.min_blob_size = value_apart_bytes_min;
    options.blob_compression_type = rocksdb::kLZ4Compression;
    options.blob_file_size = blob_file_bytes(file_bytes);
    options.blob_cache = memory.cache;  // Without it the loop would miss every blob.
    options.enable_blob_garbage_collection = true;
    options.blob_garbage_collection_force_threshold = 0.5;
  }
  if (family == conflicts) {
    // Drops whole files, the oldest first.
    options.compaction_style = rocksdb::kCompactionStyleFIFO;
    options.compaction_options_fifo.max_table_files_size = limits::conflicts_bytes_max;
    options.compaction_options_fifo.allow_compaction = true;
  }
  if (has_rows) {
    // RocksHistory merges and drops the files.
    options.compaction_style = rocksdb::kCompactionStyleFIFO;
    options.compaction_options_fifo.max_table_files_size =
        std::numeric_limits<std::uint64_t>::max();
    options.disable_auto_compactions = true;
    options.compression_per_level.clear();
    options.table_properties_collector_factories.push_back(std::make_shared<EndCollectors>());
  }
  return options;
}

std::optional<core::Hlc> end_in(const rocksdb::TableProperties& table) {
  const auto found = table.user_collected_properties.find(end_property);
  if (found == table.user_collected_properties.end()) return std::nullopt;
  return core::Hlc{core::from_little_endian(found->second)};
}

rocksdb::Slice slice(core::BytesView bytes) { return {bytes.data(), bytes.size()}; }
core::BytesView view(const rocksdb::Slice& bytes) { return {bytes.data(), bytes.size()}; }

// RocksDB has no code for this error.
bool is_over_quota(const rocksdb::Status& status) {
  if (!status.IsIOError() && !status.IsIncomplete()) return false;
  return status.ToString().contains(std::generic_category().message(EDQUOT));
}

// A write that was waiting for a compaction gets only the text of that compaction's error.
bool is_no_space(const rocksdb::Status& status) {
  if (is_over_quota(status)) return true;
  if (!status.IsIncomplete()) return status.IsNoSpace();
  return status.ToString().contains(rocksdb::Status::NoSpace().ToString());
}

std::unexpected<core::Error> failure(const rocksdb::Status& status, const std::string& path) {
  const auto text = status.ToString();
  const bool is_lock = text.contains("While lock file") || text.contains("lock hold by current");
  if (is_lock) {
    return core::fail(core::Errc::locked, "the store at " + path + " is locked by another process");
  }
  // The kernel reports this as a full disk, too.
  if (is_no_space(status) && Ballast{path}.is_out_of_inodes()) {
    return core::fail(core::Errc::no_space,
                      fmt::format("the disk has no free inodes, so the store at {} cannot "
                                  "continue; check df -i, and remove files. {}",
                                  path, text));
  }
  if (is_no_space(status)) {
    return core::fail(
        core::Errc::no_space,
        fmt::format("the disk is full, so the store at {} cannot continue; free up disk space. {}",
                    path, text));
  }
  const auto code = status.IsCorruption() ? core::Errc::corrupt : core::Errc::io;
  return core::fail(code, fmt::format("the store at {} reported an error: {}", path, text));
}

core::Result<void> result_of(const rocksdb::Status& status, const std::string& path) {
  if (status.ok()) return {};
  return failure(status, path);
}

}
