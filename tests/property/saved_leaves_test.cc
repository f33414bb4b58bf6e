// After a crash the tree is rebuilt from saved leaves and by counting the other records. It must
// equal a tree counted from all records, after any writes and any number of crashes.

#include <doctest/doctest.h>
#include <rapidcheck.h>

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "core/prng.h"
#include "merkle/boundary.h"
#include "merkle/index.h"
#include "support/heads.h"

namespace starling::merkle::saved_leaves_test {
namespace {

using core::RecordHead;
using testing::digests;

constexpr std::size_t ample_bytes = 64 * 1024 * 1024;

// Every third key is a boundary, so that few keys make many leaves.
const std::vector<core::Bytes>& all_keys() {
  static const auto keys = [] {
    std::vector<core::Bytes> made;
    for (const auto* prefix : {"a", "b", "c", "d"}) {
      for (const auto& [level, count] : {std::pair{no_boundary, 20}, {0, 9}, {1, 2}}) {
        const auto more = testing::keys_of_level(level, static_cast<std::size_t>(count), prefix);
        made.insert(made.end(), more.begin(), more.end());
      }
    }
    std::ranges::sort(made);
    return made;
  }();
  return keys;
}

// The state that survives a crash, and the clock, which never goes back.
struct Disk {
  std::uint64_t clock_ms = 1'000;
  std::map<core::Bytes, RecordHead> records;
  std::map<core::Bytes, core::Bytes> leaves;
};

class Process {
 public:
  Process(Disk disk, core::Prng& prng) : prng_{prng}, disks_{std::move(disk)} {
    std::vector<SavedLeaf> leaves;
    for (const auto& [begin, bytes] : disks_.back().leaves) {
      leaves.push_back(decode_saved(begin, bytes).value());
    }
    RC_ASSERT(index_->restore(leaves, core::Hlc::from_ms(1)));
  }

  void step() {
    switch (prng_.below(12)) {
      case 0:
        return start_listing();
      case 1:
        return answer_listing();
      case 2:
        return answer_splits();
      case 3:
        return write(true);
      default:
        return write(false);
    }
  }

  // Continues with the state of the disk after one of the batches.
  Disk crash() {
    auto left = disks_[prng_.below(disks_.size())];
    left.clock_ms = disks_.back().clock_ms;
    return left;
  }

  void check() {
    while (!index_->is_counted()) {
      start_listing();
      answer_listing();
    }
    while (index_->has_splits_pending()) answer_splits();
    Index scratch{digests, ample_bytes};
    for (const auto& [key, head] : disks_.back().records) scratch.load({key, head});
    scratch.finish_loading();
    RC_ASSERT(index_->newest() == scratch.newest());
    RC_ASSERT(index_->leaves() == scratch.leaves());
    const auto late = core::Hlc::from_ms(1'000'000);
    for (auto* index : {index_.get(), &scratch}) index->advance(late);
    const auto leaves_of = [](const Index& index) {
      return index.cut_range(core::all_keys(), 0, index.newest_cut(), 1 << 20).value();
    };
    const auto ours = leaves_of(*index_);
    RC_ASSERT(std::ranges::equal(ours, leaves_of(scratch), [](const Segment& a, const Segment& b) {
      return a.range == b.range && a.summary == b.summary;
    }));
  }

 private:
  void write(bool saves) {
    auto disk = disks_.back();
    if (saves && index_->is_counted()) {
      const auto& from = all_keys()[prng_.below(all_keys().size())];
      const auto may_save = [this](const core::Range&) { return !prng_.chance(1, 8); };
      for (const auto& leaf : index_->take_unsaved(from, prng_.below(20), may_save).leaves) {
        disk.leaves.insert_or_assign(leaf.begin, encode_saved(leaf));
      }
    }
    struct Move {
      core::Bytes key;
      std::optional<RecordHead> before;
      std::optional<RecordHead> after;
    };
    std::map<core::Bytes, Move> moves;
    for (auto i = prng_.below(4); i > 0; --i) {
      const auto& key = all_keys()[prng_.below(all_keys().size())];
      Move move{key, {}, {}};
      if (const auto at = disk.records.find(key); at != disk.records.end())
        move.before = at->second;
      if (!move.before || !prng_.chance(1, 3)) move.after = testing::head_at(++disk.clock_ms);
      moves.emplace(key, std::move(move));
    }
    for (const auto& [key, move] : moves) {
      index_->on_touch(key);
      if (move.after) {
        disk.records.insert_or_assign(key, *move.after);
      } else {
        disk.records.erase(key);
      }
    }
    for (const auto& begin : index_->take_outdated()) disk.leaves.erase(begin);
    disks_.push_back(std::move(disk));
    for (const auto& [key, move] : moves) {
      if (move.after) {
        index_->on_change(key, move.before, *move.after);
      } else {
        index_->on_removed(key, *move.before);
      }
    }
  }

  std::vector<KeyHead> list(const core::Range& range) const {
    std::vector<KeyHead> listed;
    for (const auto& [key, head] : disks_.back().records) {
      if (range.contains(key)) listed.push_back({key, head});
    }
    return listed;
  }

  void start_listing() {
    const auto range = index_->take_count_request();
    if (!range) return;
    listed_ = {list(*range), range->end};
    const auto records_max = 1 + prng_.below(30);
    if (listed_->first.size() <= records_max) return;
    listed_->first.resize(records_max);
    listed_->second = listed_->first.back().key + '\0';
  }

  void answer_listing() {
    if (!listed_) return;
    const auto [records, covered_end] = *std::exchange(listed_, std::nullopt);
    index_->on_counted(covered_end, records);
  }

  void answer_splits() {
    for (const auto& request : index_->take_split_requests()) {
      index_->on_split_listed(request.id, list(request.range));
    }
  }

  core::Prng& prng_;
  std::vector<Disk> disks_;  // After each batch.
  std::unique_ptr<Index> index_ = std::make_unique<Index>(digests, ample_bytes);
  std::optional<std::pair<std::vector<KeyHead>, core::Bytes>> listed_;
};

TEST_CASE("after any crash the restored tree equals that of the remaining records") {
  const auto law = [](std::uint64_t seed) {
    core::Prng prng{seed};
    Disk disk;
    for (int lives = 0; lives < 4; ++lives) {
      Process process{std::move(disk), prng};
      for (auto steps = prng.below(150); steps > 0; --steps) process.step();
      disk = process.crash();
      process.check();
    }
    Process{std::move(disk), prng}.check();
  };
  CHECK(rc::check("restored and counted, it is exact", law));
}

}
}
