// The size, the files and the large values of the history in RocksStore.

#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>
#include <sstream>
#include <thread>

#include "contract/store_homes.h"
#include "store/encoding/history_row.h"
#include "store/limits.h"
#include "store/salvage.h"
#include "store/takeover.h"
#include "support/fault_disk.h"
#include "support/rows.h"
#include "support/writes.h"

namespace starling::store::rocks_history_test {
namespace {

namespace fs = std::filesystem;
using namespace testing;
using core::encode_key;
using enum ports::Family;

constexpr std::uint64_t day_ms = 86'400'000;
constexpr std::size_t size = 1'000'000;

struct History {
  explicit History(FaultDisk* disk = nullptr) {
    if (disk != nullptr) options = {.path = "/store", .env = disk->env(), .history_bytes = size};
    open();
  }
  void open() {
    store.reset();
    store = open_or_salvage(options, [](std::uint64_t) {}).value().store;
    if (is_marked_damaged(options.path)) REQUIRE(unmark_damaged(options.path).has_value());
  }
  void write(ports::Batch batch) {
    batch.meta.emplace_back(ports::Meta::history, "a ledger");
    REQUIRE(store->write_blocking(batch).has_value());
  }
  // Each file has one row, which ends a millisecond after the one before it.
  void add_files(int count, ports::Family family = seconds, std::size_t bytes = 95'000) {
    while (count-- > 0) {
      ports::Batch batch;
      ++now_ms;
      batch.rows = {
          make_row(encode_key("k"), make_value(1, make_noise(bytes, now_ms)), now_ms, family)};
      // With a stale record, free_space() flushes.
      batch.removals = {{encode_key("stale"), make_tombstone(1).head}};
      batch.meta.emplace_back(ports::Meta::clock_lease,
                              core::little_endian(batch.rows[0].end.value));
      write(batch);
      REQUIRE(store->free_space(true).has_value());
    }
  }
  void add_value(const std::string& key, ports::Family family = seconds) {
    ports::Batch batch;
    batch.records = testing::change_list({make_change(key, large)});
    delete_sharing(batch, key, large, ++now_ms, family);
    write(batch);
  }
  void trim(std::uint64_t later_ms = 0) {
    now_ms += later_ms;
    REQUIRE(store->trim_history({static_cast<std::int64_t>(now_ms)}).has_value());
  }
  ports::RowListing list() const { return all_rows(*store->snapshot()); }
  auto count(ports::Family family) const {
    return std::ranges::count(list().rows, family, &ports::Row::family);
  }
  std::uint64_t bytes() { return store->measure_disk().history.bytes; }
  // Those of the history, the oldest first.
  std::vector<fs::path> files() {
    store.reset();
    std::vector<fs::path> found;
    for (const auto& entry : fs::directory_iterator{options.path}) {
      if (entry.path().extension() != ".sst") continue;
      std::stringstream text;
      text << std::ifstream{entry.path()}.rdbuf();
      if (text.view().contains("starling.end")) found.push_back(entry.path());
    }
    std::ranges::sort(found);
    open();
    return found;
  }
  std::size_t stored_values() {
    store.reset();
    // RawStore would compact the files of the history.
    const TemporaryDirectory other;
    fs::copy(options.path, other.file("copy"));
    open();
    return RawStore{other.file("copy")}.keys("values").size();
  }

  const core::Record large = make_value(1, make_noise(50'000, 1));
  TemporaryDirectory directory;
  RocksOptions options{.path = directory.file("store"), .history_bytes = size};
  std::unique_ptr<RocksStore> store;
  std::uint64_t now_ms = 0;
};

TEST_CASE("a family borrows what the others leave free, and gives it back") {
  History history;
  history.add_files(12);
  history.trim(2 * day_ms);
  CHECK(history.count(seconds) == 10);
  history.add_files(2, days);
  history.trim(2 * day_ms);
  history.open();
  CHECK(history.count(seconds) == 8);
  CHECK(history.count(days) == 2);
  CHECK(history.list().dropped == ports::Dropped{core::Hlc::from_ms(4)});
  CHECK(history.bytes() <= size);
}

TEST_CASE("no row is dropped for the size while an undo runs") {
  History history;
  history.add_files(12, seconds, 390'000);
  REQUIRE(history.store->trim_history({2 * day_ms}, true).has_value());
  CHECK(history.count(seconds) == 12);
  history.trim(2 * day_ms);
  CHECK(history.count(seconds) == 2);
}

TEST_CASE("recent rows may exceed the size, up to a bound") {
  History history;
  history.add_files(10, days, 390'000);
  history.trim(day_ms - 1000);
  CHECK(history.count(days) == 10);
  history.add_files(1, days, 390'000);
  history.trim();
  CHECK(history.count(days) == 10);
  history.trim(2000);
  CHECK(history.count(days) == 2);
}

TEST_CASE("small files are merged, and the number of files is bounded") {
  History history;
  history.add_files(12, seconds, 10);
  history.trim();
  CHECK(history.files().size() < limits::history_merge_factor);
  history.add_files(limits::history_files_max + 2, seconds, 40'000);
  history.trim();
  CHECK(history.files().size() <= limits::history_files_max);
  CHECK(history.count(seconds) == 14 + limits::history_files_max);
  history.trim(day_ms);
  CHECK(history.bytes() <= size);
}

TEST_CASE("rows and their values go after 30 days") {
  History history;
  history.add_value("a", days);
  history.add_files(1, days);
  history.trim(30 * day_ms);
  CHECK(history.count(days) == 2);
  history.trim(1000 * day_ms);
  CHECK(history.list().dropped[2].ms() == 2);
  CHECK(history.files().empty());
  CHECK(history.stored_values() == 0);
}

TEST_CASE("large values count in the size, and the oldest go first") {
  History history;
  for (int i = 0; i < 30; ++i) history.add_value(std::to_string(i));
  CHECK(history.bytes() >= 30 * 50'000);
  history.open();
  CHECK(history.bytes() / 50'000 == 30);
  history.trim(day_ms);
  CHECK(history.stored_values() == 18);
  const auto listing = history.list();
  CHECK(listing.dropped[0].ms() == 12);
  for (const auto& row : listing.rows) CHECK(row.record.is_bare == (row.end <= listing.dropped[0]));
}

TEST_CASE("a value whose record has returned outlives its first row") {
  History history;
  history.add_value("live");
  history.add_value("twice");
  ports::Batch batch;
  batch.records = testing::change_list({make_change("live", history.large, make_tombstone(1))});
  history.write(batch);
  history.now_ms += 20 * day_ms;
  history.add_value("twice", days);
  history.trim(20 * day_ms);
  CHECK(history.list().dropped[0].ms() >= 2);
  CHECK(history.list().rows.back().record == history.large);
  history.trim(20 * day_ms);
  CHECK(history.stored_values() == 1);
  CHECK(history.store->fetch(encode_key("live"), ports::Want::values)->record == history.large);
}

TEST_CASE("the purge of an amended record keeps its value for the earlier row") {
  History history;
  const auto amended = make_amended(history.large, 2, 3);
  ports::Batch batch;
  delete_sharing(batch, "a", history.large, 2);
  batch.records = testing::change_list({make_change("a", amended)});
  history.write(batch);
  batch = {};
  batch.removals = {{encode_key("a"), amended.head}};
  batch.values_kept = {{encode_key("a"), amended.head.stamp, seconds, amended.head.amended.hlc}};
  history.write(batch);
  history.open();
  history.trim();
  CHECK(history.list().rows.at(0).record == history.large);
  CHECK(history.bytes() > 50'000);
  history.trim(31 * day_ms);
  CHECK(history.stored_values() == 0);
}

TEST_CASE("all rows and values can go at once") {
  History history;
  history.add_files(2, hours);
  history.add_value("a", days);
  bool keeps_ledger = false;
  SUBCASE("for a tight disk") {
    history.options.free_bytes_min = std::uint64_t{1} << 60;
    history.open();
    history.trim();
    keeps_ledger = true;
  }
  SUBCASE("with the journal") {
    ports::Batch batch;
    batch.conflicts = {{encode_key("a"), make_value(1, "lost"), make_value(2, "won")}};
    history.write(batch);
    REQUIRE(history.store->drop_history_and_journal(core::Hlc::from_ms(3)).has_value());
    CHECK(history.store->snapshot()
              ->list_kept(ports::KeptList::conflicts, {}, {ports::Want::heads, 1, 1})
              ->records.empty());
    keeps_ledger = true;
  }
  SUBCASE("at a start without history") { history.options.history_bytes = 0; }
  SUBCASE("in a salvage") { REQUIRE(mark_damaged(history.options.path, "a test").has_value()); }
  history.open();
  CHECK(history.bytes() == 0);
  CHECK(history.files().empty());
  CHECK(history.stored_values() == 0);
  CHECK(history.store->read_meta(ports::Meta::history)->has_value() == keeps_ledger);
  CHECK(history.list().dropped[2].ms() == (keeps_ledger ? 3 : 0));
}

TEST_CASE("an erasure spares later rows and lost writes, even in the same file") {
  History history;
  ports::Batch batch;
  for (const std::uint64_t ms : {2, 8}) {
    batch.rows.push_back(make_row(encode_key("k"), make_value(ms, "old"), ms + 1, seconds));
    batch.conflicts.push_back({encode_key("k"), make_value(ms, "lost"), make_value(9, "won")});
  }
  history.write(batch);
  {
    const auto before = history.store->snapshot();
    REQUIRE(history.store->drop_history_and_journal(core::Hlc::from_ms(5)).has_value());
    CHECK(all_rows(*before).dropped[0].ms() == 9);
  }
  history.open();
  CHECK(history.list().rows == std::vector{batch.rows[1]});
  CHECK(history.list().dropped[0].ms() == 5);
  const auto journal = history.store->snapshot()->list_kept(ports::KeptList::conflicts, {},
                                                            {ports::Want::heads, 9, size});
  REQUIRE(journal->records.size() == 1);
  CHECK(journal->records[0].record.head == batch.conflicts[1].record.head);
}

TEST_CASE("a checkpoint contains the history") {
  History history;
  history.add_files(1);
  history.add_value("a");
  const auto rows = history.list().rows;
  history.options.path = history.directory.file("backup");
  REQUIRE(history.store->checkpoint(history.options.path).has_value());
  history.open();
  CHECK(history.list().rows == rows);
}

TEST_CASE("a damaged file counts as dropped, and stops no write") {
  History history;
  history.add_files(4, seconds, 1000);
  history.add_files(1, days);
  std::fstream{history.files().at(1)}.seekp(500) << "damage";
  SUBCASE("a listing finds it, unless it skips the file") {
    CHECK(all_rows(*history.store->snapshot(), 2).dropped == ports::Dropped{});
    CHECK(history.list().rows.size() == 3);
  }
  SUBCASE("a merge finds it") { history.trim(); }
  history.trim();
  history.add_files(1);
  CHECK(history.files().size() == 4);
  CHECK(history.list().dropped == ports::Dropped{core::Hlc::from_ms(2)});
}

TEST_CASE("a store starts although a file of the history cannot be opened") {
  History history;
  history.add_value("a");
  history.add_files(1);
  const auto file = history.files().at(0);
  history.store.reset();
  fs::resize_file(file, 100);
  history.open();
  CHECK(history.list().rows.empty());
  CHECK(history.store->fetch(encode_key("a"), ports::Want::heads)->record.head.tombstone);
}

TEST_CASE("after a power loss in a trim, each row is there or counts as dropped") {
  FaultDisk disk;
  History history{&disk};
  history.add_files(4, seconds, 400'000);
  history.add_files(4, seconds, 10);
  const auto first = disk.diary().steps();
  history.trim(day_ms);
  REQUIRE(history.count(seconds) == 6);
  history.store.reset();
  CrashedDisk crashed{disk.diary(), "/store"};
  core::Prng prng{1};
  for (auto step = first; step <= disk.diary().steps(); ++step) {
    crashed.go_to(step);
    auto left = crashed.image(prng);
    const auto survivor = RocksStore::open({.path = "/store", .env = left.env()}).value();
    const auto listing = all_rows(*survivor->snapshot());
    CHECK(listing.rows.size() + listing.dropped[0].ms() == 8);
  }
}

TEST_CASE("a trim with nothing to do writes nothing") {
  FaultDisk disk;
  History history{&disk};
  history.add_value("a");
  history.add_files(2);
  disk.orders().set([own = std::this_thread::get_id()](DiskOrders::Act act, const std::string&) {
    const bool is_meant = act == DiskOrders::Act::append && own == std::this_thread::get_id();
    return is_meant ? rocksdb::IOStatus::IOError("a write") : rocksdb::IOStatus::OK();
  });
  history.trim(day_ms);
  CHECK(disk.orders().refused == 0);
  disk.orders().set({});
}

TEST_CASE("a row that is cut short is listed as damaged") {
  const auto row = make_row(encode_key("k"), make_tombstone(1), 2);
  for (auto value = row_value(row); !value.empty();) {
    value.pop_back();
    CHECK(decode_row(seconds, position_of(row), value) ==
          ports::Row{row.key, {}, 0, ports::Ending::damaged, {}, row.end});
  }
}

}
}
