// What the index adds to the cost of a write. The same writes go to three stores in turn: without
// reading; with the old version read first, as every merge needs it; and with tree, cuts, sketch
// and saved leaves updated too. Prints microseconds of this thread's processor time per record, the
// median of several rounds. Compaction differs between stores, so the last two are swapped
// half-way.
//
//     starling_bench_index_upkeep [RECORDS]

#include <algorithm>
#include <array>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/key.h"
#include "core/prng.h"
#include "measures.h"
#include "merkle/index.h"
#include "replica/limits.h"
#include "store/rocks_store.h"
#include "support/records.h"
#include "support/temporary_directory.h"
#include "support/writes.h"

namespace {

using namespace starling;
using bench::checked;
using bench::microseconds_on;

constexpr std::size_t rounds = 5;
constexpr std::size_t writes_per_round = 32 * 1024;
constexpr std::size_t value_bytes = 100;
constexpr std::size_t hot_keys = 50'000;
constexpr std::size_t load_batch = 256;
constexpr std::size_t sketch_cells = 65'536;
constexpr std::uint64_t start_ms = 1'700'000'000'000;
constexpr std::uint64_t writes_per_ms = 50;
// As in replica/jobs/leaf_saver.cc: one leaf is saved for this many bytes written.
constexpr std::size_t written_bytes_per_leaf = 5'000;

// 31 bytes, as in the other benchmarks; sorted by number.
core::Bytes key_of(std::size_t number) {
  char text[40];
  std::snprintf(text, sizeof text, "customer/%017llu/abcd",
                static_cast<unsigned long long>(number));
  return core::encode_key(text);
}

enum class Mode { blind, reading, indexed };
constexpr std::size_t modes = 3;

class Subject {
 public:
  Subject(Mode mode, std::size_t records) : mode_{mode} {
    for (std::size_t first = 0; first < records; first += load_batch) {
      ports::Batch batch;
      for (auto i = first; i < std::min(first + load_batch, records); ++i) {
        batch.records.add_write(key_of(i), std::nullopt, next_record());
      }
      checked(store_->write_blocking(batch));
    }
    become(mode);
  }

  void become(Mode mode) {
    mode_ = mode;
    index_.reset();
    if (mode != Mode::indexed) return;
    index_.emplace(merkle::DigestKey{"bench"}, replica::limits::cut_sums_bytes_max,
                   merkle::SketchOptions{.cells = sketch_cells});
    const auto everything = list(core::all_keys());
    for (const auto& record : everything) index_->load(record);
    index_->finish_loading();
    index_->advance(core::Hlc::from_ms(now_ms()));
    while (index_->take_sketch_request()) index_->on_sketch_listed(core::keys_end, everything);
  }

  // Microseconds per write of one round.
  template <typename Pick>
  double write(std::size_t batch_records, Pick pick) {
    const auto begin = microseconds_on(CLOCK_THREAD_CPUTIME_ID);
    for (std::size_t done = 0; done < writes_per_round; done += batch_records) {
      std::vector<std::size_t> numbers;
      for (std::size_t i = 0; i < batch_records; ++i) numbers.push_back(pick());
      std::ranges::sort(numbers);
      numbers.erase(std::ranges::unique(numbers).begin(), numbers.end());
      write_batch(numbers);
    }
    return (microseconds_on(CLOCK_THREAD_CPUTIME_ID) - begin) / writes_per_round;
  }

 private:
  std::uint64_t now_ms() const { return start_ms + changes_ / writes_per_ms; }

  core::Record next_record() {
    ++changes_;
    auto record = testing::make_value(now_ms(), value_);
    record.head.stamp.hlc.value += changes_ % writes_per_ms;
    return record;
  }

  std::vector<merkle::KeyHead> list(const core::Range& range) const {
    const auto listing = checked(
        store_->snapshot()->list(range, {ports::Want::heads, ~std::size_t{0}, ~std::size_t{0}}));
    std::vector<merkle::KeyHead> heads;
    heads.reserve(listing.records.size());
    for (const auto& one : listing.records) heads.push_back({one.key, one.record.head});
    return heads;
  }

  void write_batch(const std::vector<std::size_t>& numbers) {
    ports::Batch batch;
    if (mode_ == Mode::indexed) save_leaves(batch);
    for (const auto number : numbers) {
      testing::Write change{key_of(number), std::nullopt, next_record()};
      if (mode_ != Mode::blind) read_old(change);
      if (mode_ == Mode::indexed) index_->on_touch(change.key);
      testing::add_write(batch.records, std::move(change));
    }
    if (mode_ == Mode::indexed) batch.leaves_dropped = index_->take_outdated();
    if (checked(store_->write(batch)) == ports::WriteOutcome::refused) {
      checked(store_->write_blocking(batch));
    }
    if (mode_ != Mode::indexed) return;
    for (const auto& change : testing::writes_of(batch)) {
      index_->on_change(change.key, change.before, change.after.head);
    }
    index_->advance(core::Hlc::from_ms(now_ms()));
    for (const auto& request : index_->take_split_requests()) {
      index_->on_split_listed(request.id, list(request.range));
    }
  }

  void read_old(testing::Write& change) const {
    auto old = store_->read(change.key, ports::Want::values);
    if (old.presence == ports::Presence::not_in_memory)
      old = checked(store_->fetch(change.key, ports::Want::values));
    if (old.presence != ports::Presence::found) return;
    change.before = old.record.head;
    change.before_bytes = old.record.value.size();
  }

  void save_leaves(ports::Batch& batch) {
    if (index_->newest_cut() <= saved_at_) return;
    saved_at_ = index_->newest_cut();
    const auto written = (changes_ - std::exchange(saved_changes_, changes_)) * value_bytes;
    auto unsaved = index_->take_unsaved(from_, written / written_bytes_per_leaf,
                                        [](const core::Range&) { return true; });
    from_ = unsaved.rest < core::keys_end ? unsaved.rest : core::Bytes{core::keys_begin};
    for (const auto& leaf : unsaved.leaves) {
      batch.leaves.push_back({leaf.begin, merkle::encode_saved(leaf)});
    }
  }

  Mode mode_;
  const testing::TemporaryDirectory directory_;
  std::unique_ptr<store::RocksStore> store_ =
      checked(store::RocksStore::open({directory_.file("store")}));
  std::optional<merkle::Index> index_;
  const core::Bytes value_ = testing::make_noise(value_bytes, 1);
  std::uint64_t changes_ = 0;
  core::Cut saved_at_;
  core::Bytes from_{core::keys_begin};
  std::uint64_t saved_changes_ = 0;
};

double median(std::array<double, rounds> values) {
  std::ranges::sort(values);
  return values[rounds / 2];
}

// One kind of writes, and its times in each mode.
struct Line {
  const char* what;
  std::size_t batch_records;
  std::function<std::size_t(core::Prng&)> pick;
  std::array<double, modes> taken{};
};

struct Bench {
  explicit Bench(std::size_t records)
      : size{records},
        stores{std::make_unique<Subject>(Mode::blind, records),
               std::make_unique<Subject>(Mode::reading, records),
               std::make_unique<Subject>(Mode::indexed, records)} {}

  // All three modes use the same keys.
  void run(Line& line) {
    std::array<std::array<double, rounds>, modes> taken{};
    for (std::size_t round = 0; round < rounds; ++round) {
      ++seed;
      const auto before = inserted;
      for (std::size_t i = 0; i < modes; ++i) {
        inserted = before;
        core::Prng dice{seed};
        taken[i][round] = stores[i]->write(line.batch_records, [&] { return line.pick(dice); });
      }
    }
    for (std::size_t i = 0; i < modes; ++i) line.taken[i] += median(taken[i]);
  }

  void change_places() {
    std::swap(stores[1], stores[2]);
    stores[1]->become(Mode::reading);
    stores[2]->become(Mode::indexed);
  }

  const std::size_t size;
  std::size_t inserted = 0;
  std::uint64_t seed = 0;
  std::array<std::unique_ptr<Subject>, modes> stores;
};

}

int main(int count, char** words) {
  const std::size_t records = count > 1 ? std::strtoull(words[1], nullptr, 10) : 1'000'000;
  Bench bench{records};
  std::vector<Line> lines;
  for (const std::size_t batch_records : {1, 32, 256}) {
    const auto any_key = [&](core::Prng& dice) { return dice.below(bench.size); };
    const auto hot_key = [&](core::Prng& dice) {
      return dice.below(std::min(bench.size, hot_keys));
    };
    const auto new_key = [&](core::Prng&) { return bench.size + bench.inserted++; };
    lines.push_back({"overwrite, any key", batch_records, any_key});
    lines.push_back({"overwrite, hot keys", batch_records, hot_key});
    lines.push_back({"insert", batch_records, new_key});
  }
  for (auto& line : lines) bench.run(line);
  bench.change_places();
  for (auto& line : lines) bench.run(line);

  std::printf("%zu records of %zu bytes          blind   + old read     + index   upkeep\n",
              records, value_bytes);
  for (const auto& [what, batch_records, pick, taken] : lines) {
    std::printf("  %-22s by %3zu %8.2f us %10.2f us %10.2f us %8.2f x\n", what, batch_records,
                taken[0] / 2, taken[1] / 2, taken[2] / 2, taken[2] / taken[1]);
  }
}
