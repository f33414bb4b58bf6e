#pragma once
// The simulator's store and the disk below it. The disk outlives the store, as a real disk outlives
// a process: to kill the process, destroy the MemoryStore; to lose power, call Disk::crash; to
// restart, put a new MemoryStore on the same Disk. The disk holds the same bytes as RocksStore,
// under the same keys.
//
//   synced ──batch──▶ ──batch──▶ ──batch──▶ newest        crash: returns to one of these
//
// All random choices come from one seed.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>

#include "core/bytes.h"
#include "core/prng.h"
#include "ports/store.h"
#include "support/versioned_map.h"

namespace starling::store {

// How many of 1,000 calls fail. fetch, write_blocking and sync never fail; the simulator may only
// delay them.
struct DiskFaults {
  std::uint64_t misses = 0;    // read answers not_in_memory.
  std::uint64_t refusals = 0;  // write is refused.
};

class Disk {
 public:
  explicit Disk(core::Prng random);

  void set_faults(DiskFaults faults);

  // Batches written since the disk was created, without those lost in crashes. To simulate a slow
  // sync, remember this number when the sync starts and pass it to mark_synced when it ends.
  std::uint64_t written() const;
  std::uint64_t synced() const;
  void mark_synced(std::uint64_t batches);

  // Loses power: a prefix of the unsynced batches survives, of random length. Returns the number of
  // lost batches. The remaining content counts as synced. No store may be using the disk.
  std::uint64_t crash();

  // Replaces the content with that of `image`, all of it synced: for a restored, copied or (with an
  // unused image) emptied disk. The count of written batches continues. No store may be using the
  // disk.
  void become(const Disk& image);

  // Damages the newest stored bytes of `key`. The record reads as corrupt until it is overwritten
  // or a crash restores an older version. False if the key is absent.
  bool corrupt(core::BytesView key);

  // All stored records except the rescue list, as raw bytes (key_layout.h). For checks from outside
  // the store.
  VersionedMap contents() const;
  // The total size of all stored entries, except journal and history, which have their own limits.
  std::uint64_t bytes() const;

  // Above this size, the family that exceeds its share most loses the older half of its rows.
  void set_history_bytes(std::uint64_t bytes);
  ports::HistoryUsage history_usage() const;

 private:
  friend class MemoryStore;

  struct Version {
    VersionedMap records;
    VersionedMap rescued;
    VersionedMap conflicts;
    VersionedMap meta;  // By name.
    VersionedMap leaves;
    VersionedMap rows;  // By position and family. They hold copies of large values.
    ports::Dropped dropped{};
    VersionedMap tables{};  // By table and key.
  };

  bool happens(std::uint64_t per_1000);  // Requires mutex_.
  void apply(const ports::Batch& batch);

  mutable std::mutex mutex_;  // Workers may fetch and list while the loop reads and writes.
  core::Prng random_;
  DiskFaults faults_;
  std::uint64_t history_bytes_ = 256 * 1024 * 1024;
  std::uint64_t synced_ = 0;
  std::deque<Version> versions_;  // [i]: content after synced_ + i batches. Never empty.
};

class MemoryStore : public ports::Store {
 public:
  explicit MemoryStore(Disk& disk) : disk_{disk} {}

  ports::ReadResult read(core::BytesView key, ports::Want want) const override;
  std::optional<ports::Listing> list_in_memory(const core::Range& range,
                                               ports::ListOptions options) const override;
  core::Result<ports::WriteOutcome> write(const ports::Batch& batch) override;
  core::Result<void> write_blocking(const ports::Batch& batch) override;
  core::Result<void> sync() override;
  core::Result<ports::ReadResult> fetch(core::BytesView key, ports::Want want) const override;
  std::unique_ptr<ports::Snapshot> snapshot() const override;
  core::Result<std::optional<core::Bytes>> read_meta(ports::Meta key) const override;
  core::Result<ports::RescueCount> count_rescued() const override;
  core::Result<std::vector<ports::SavedLeaf>> read_leaves() const override;
  core::Result<ports::PurgeCount> count_purgeable(core::Hlc horizon,
                                                  std::size_t keys_max) const override;

  ports::HistoryUsage history_usage() const { return disk_.history_usage(); }

 private:
  Disk& disk_;
};

}
