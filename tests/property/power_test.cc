// Simulates a power loss at random steps of a store's work on its disk, then opens what is left.
// All synced batches must be there, followed by a prefix of the others without gaps; no batch may
// be partial. The index rebuilt from the store must equal the one kept during the run, with and
// without the help of saved leaves.
//
// STARLING_POWER_WORKLOADS: the number of stores; if set, progress is printed after each.
// STARLING_POWER_CUTS: the total number of power losses, or "all" to try every step.
// STARLING_POWER_SEED: the seed of both.

#include <doctest/doctest.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "core/little_endian.h"
#include "merkle/index.h"
#include "node/api/options.h"
#include "store/rocks_store.h"
#include "support/fault_disk.h"
#include "support/heads.h"
#include "support/records.h"

namespace starling::store::power_test {
namespace {

using testing::CrashedDisk;
using testing::FaultDisk;

constexpr auto path = "/store";
constexpr std::size_t memory_bytes = 1024 * 1024;  // Small memtables cause flushes and compactions.
constexpr std::uint64_t keys = 60;
constexpr std::size_t batches = 150;
constexpr auto workloads_default = "4";
constexpr auto cuts_default = "400";
constexpr std::size_t unbounded = 1 << 30;

using Records = std::map<core::Bytes, core::Record>;

std::string from_environment(const char* name, const std::string& otherwise) {
  const char* value = std::getenv(name);
  return value != nullptr ? value : otherwise;
}

std::vector<merkle::KeyHead> heads_in(const Records& records, const core::Range& range) {
  std::vector<merkle::KeyHead> heads;
  for (const auto& [key, record] : records) {
    if (range.contains(key)) heads.push_back({key, record.head});
  }
  return heads;
}

// Runs a store and remembers what it must contain after each batch.
class Workload {
 public:
  explicit Workload(core::Prng prng) : prng_{prng} {
    index_.finish_loading();
    note();
    auto opened = RocksStore::open({path, memory_bytes, disk.env()});
    REQUIRE(opened.has_value());
    store_ = *std::move(opened);
    for (std::uint64_t i = 1; i <= batches; ++i) {
      write(i);
      if (prng_.chance(1, 6)) sync(i);
      if (prng_.chance(1, 10)) REQUIRE(store_->free_space(true).has_value());
    }
    store_.reset();
  }

  // The least and the largest number of batches that may be left when power is lost after `step`
  // steps.
  std::pair<std::size_t, std::size_t> bounds(std::size_t step) const {
    std::size_t least = 0;
    for (const auto& [synced_at, count] : synced_) {
      if (synced_at <= step) least = count;
    }
    const auto begun = std::ranges::lower_bound(begun_, step) - begun_.begin();
    return {least, static_cast<std::size_t>(begun)};
  }

  FaultDisk disk;
  std::vector<Records> states;             // [i]: after i batches.
  std::vector<merkle::Summary> summaries;  // The same, computed by the index.

 private:
  core::Record draw(std::uint64_t ms) {
    switch (prng_.below(6)) {
      case 0:
        return testing::make_tombstone(ms);
      case 1:
        return testing::make_value(ms, testing::make_noise(4096 + prng_.below(3000), ms));
      case 2:
        return testing::make_value(ms, "expires", ms + 1000);
      default:
        return testing::make_value(ms, testing::make_noise(prng_.below(1500), ms));
    }
  }

  void write(std::uint64_t number) {
    ports::Batch batch;
    if (prng_.chance(1, 3)) save_leaves(batch);
    std::set<std::uint64_t> drawn;
    for (std::uint64_t i = prng_.below(6) + 1; i > 0; --i) drawn.insert(prng_.below(keys));
    for (const auto key_number : drawn) {
      const auto key = core::encode_key("key " + std::to_string(key_number));
      const auto held = records_.find(key);
      index_.on_touch(key);
      if (held != records_.end() && prng_.chance(1, 8)) {
        batch.removals.push_back({key, held->second.head});
        index_.on_removed(key, held->second.head);
        records_.erase(held);
        continue;
      }
      std::optional<core::RecordHead> before;
      if (held != records_.end()) before = held->second.head;
      auto record = draw(number * 100 + key_number);
      index_.on_change(key, before, record.head);
      batch.records.add_write(key, before, record);
      records_[key] = std::move(record);
    }
    batch.leaves_dropped = index_.take_outdated();
    batch.meta.emplace_back(ports::Meta::clock_lease, core::little_endian(number));
    begun_.push_back(disk.diary().steps());
    REQUIRE(store_->write_blocking(batch).has_value());
    for (const auto& request : index_.take_split_requests()) {
      index_.on_split_listed(request.id, heads_in(records_, request.range));
    }
    note();
  }

  void save_leaves(ports::Batch& batch) {
    const auto always = [](const core::Range&) { return true; };
    for (const auto& leaf : index_.take_unsaved(core::keys_begin, keys, always).leaves) {
      batch.leaves.push_back({leaf.begin, merkle::encode_saved(leaf)});
    }
  }

  void sync(std::size_t count) {
    REQUIRE(store_->sync().has_value());
    synced_.emplace_back(disk.diary().steps(), count);
  }

  void note() {
    states.push_back(records_);
    summaries.push_back(index_.newest());
  }

  core::Prng prng_;
  Records records_;
  merkle::Index index_{testing::digests, 64 * 1024 * 1024};
  std::unique_ptr<RocksStore> store_;
  std::vector<std::size_t> begun_;                           // Steps before each batch.
  std::vector<std::pair<std::size_t, std::size_t>> synced_;  // Steps, batches.
};

void check_purge_index(const ports::Snapshot& snapshot, const Records& records) {
  const auto listed = snapshot.list_purgeable({}, {~std::uint64_t{0}}, unbounded);
  REQUIRE(listed.has_value());
  const auto expected = std::ranges::count_if(
      records, [](const auto& entry) { return purgeable_from(entry.second.head).has_value(); });
  CHECK(listed->records.size() == static_cast<std::size_t>(expected));
}

// Rebuilds the tree from the saved leaves and counts the records of the others. Returns the number
// of saved leaves that were used.
std::size_t check_restored(const RocksStore& store, const Records& records,
                           const merkle::Summary& expected) {
  const auto stored = store.read_leaves();
  REQUIRE(stored.has_value());
  std::vector<merkle::SavedLeaf> leaves;
  for (const auto& [begin, bytes] : *stored) {
    leaves.push_back(merkle::decode_saved(begin, bytes).value());
  }
  merkle::Index index{testing::digests, 1 << 20};
  REQUIRE(index.restore(leaves, core::Hlc::from_ms(1'000'000'000)));
  while (const auto range = index.take_count_request()) {
    index.on_counted(range->end, heads_in(records, *range));
  }
  CHECK(index.newest() == expected);
  return leaves.size();
}

std::size_t check_left(const Workload& workload, std::size_t step, rocksdb::Env* env) {
  const auto opened = RocksStore::open({path, memory_bytes, env});
  REQUIRE_MESSAGE(opened.has_value(), (opened ? "" : opened.error().detail));
  const auto number = (*opened)->read_meta(ports::Meta::clock_lease);
  REQUIRE(number.has_value());
  const auto left = *number ? node::decode_meta_number(**number) : 0;
  const auto [least, most] = workload.bounds(step);
  CHECK(least <= left);
  CHECK(left <= most);
  REQUIRE(left < workload.states.size());

  const auto snapshot = (*opened)->snapshot();
  auto listing = snapshot->list(core::all_keys(), {ports::Want::values, unbounded, unbounded});
  REQUIRE(listing.has_value());
  CHECK(listing->corrupt.empty());
  Records found;
  merkle::Index index{testing::digests, 1 << 20};
  for (auto& [key, record, bytes] : listing->records) {
    index.load({key, record.head});
    found.emplace(std::move(key), std::move(record));
  }
  index.finish_loading();
  CHECK(found == workload.states[left]);
  CHECK(index.newest() == workload.summaries[left]);
  check_purge_index(*snapshot, found);
  return check_restored(**opened, found, workload.summaries[left]);
}

TEST_CASE("after a power loss all synced batches are there, followed by a prefix of the others") {
  const auto told = from_environment("STARLING_POWER_WORKLOADS", "");
  const auto workloads = std::stoull(told.empty() ? workloads_default : told);
  const auto wanted = from_environment("STARLING_POWER_CUTS", cuts_default);
  const auto seed = std::stoull(from_environment("STARLING_POWER_SEED", "1"));
  std::size_t cuts = 0;
  std::size_t leaves = 0;
  for (unsigned long long number = 0; number < workloads; ++number) {
    const core::Prng prng{seed + number};
    Workload workload{prng.fork("workload")};
    const auto& diary = workload.disk.diary();
    auto dice = prng.fork("cuts");
    std::vector<std::size_t> steps;
    if (wanted == "all") {
      for (std::size_t step = 0; step <= diary.steps(); ++step) steps.push_back(step);
    } else {
      for (auto i = std::stoull(wanted) / workloads; i > 0; --i) {
        steps.push_back(dice.below(diary.steps() + 1));
      }
      std::ranges::sort(steps);
    }
    CrashedDisk disk{diary, path};
    for (const auto step : steps) {
      INFO("seed ", seed + number, ", cut after step ", step, " of ", diary.steps());
      disk.go_to(step);
      auto left = disk.image(dice);
      leaves += check_left(workload, step, left.env());
      ++cuts;
    }
    if (told.empty()) continue;
    std::printf("%llu of %llu workloads, %zu cuts\n", number + 1, workloads, cuts);
    std::fflush(stdout);
  }
  MESSAGE(cuts, " cuts, ", leaves, " saved leaves found");
  // The default workloads must reach the saved leaves. A single fresh one may save none.
  if (told.empty()) CHECK(leaves > cuts / 2);
}

}
}
