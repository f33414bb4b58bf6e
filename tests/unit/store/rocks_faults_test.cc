// A store whose disk is full or fails, simulated by FaultDisk.

#include <doctest/doctest.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstring>
#include <latch>
#include <map>
#include <thread>
#include <utility>

#include "store/rocks_store.h"
#include "support/fault_disk.h"
#include "support/records.h"
#include "support/writes.h"

namespace starling::store::rocks_faults_test {
namespace {

using rocksdb::IOStatus;
using testing::DiskOrders;
using testing::make_noise;
using testing::make_value;
using Act = testing::DiskOrders::Act;

constexpr auto path = "/store";
constexpr std::size_t memory_bytes = 1024 * 1024;

class Faulty {
 public:
  explicit Faulty(std::size_t bytes = memory_bytes) : memory_bytes_{bytes} { open(); }

  void open() {
    store.reset();
    auto opened = RocksStore::open({path, memory_bytes_, disk.env()});
    REQUIRE_MESSAGE(opened.has_value(), (opened ? "" : opened.error().detail));
    store = *std::move(opened);
  }
  static ports::Batch batch(std::uint64_t number, std::size_t bytes = 100) {
    ports::Batch made;
    testing::add_write(made.records,
                       testing::make_change(std::to_string(number),
                                            make_value(number, make_noise(bytes, number))));
    return made;
  }
  bool has(std::uint64_t number) {
    const auto found = store->fetch(core::encode_key(std::to_string(number)), ports::Want::values);
    return found && found->presence == ports::Presence::found;
  }
  // Writes to files of this kind find the disk full.
  void fill(const std::string& extension = "") {
    disk.orders().set([extension](Act act, const std::string& name) {
      const bool is_meant = act == Act::append && name.ends_with(extension);
      return is_meant ? IOStatus::NoSpace("no room") : IOStatus::OK();
    });
  }
  void heal() { disk.orders().set({}); }

  testing::FaultDisk disk;
  std::unique_ptr<RocksStore> store;

 private:
  std::size_t memory_bytes_;
};

TEST_CASE("a failed sync is final, whatever the disk does afterwards") {
  Faulty faulty;
  REQUIRE(faulty.store->write(Faulty::batch(1)).has_value());
  REQUIRE(faulty.store->sync().has_value());
  REQUIRE(faulty.store->write(Faulty::batch(2)).has_value());
  faulty.disk.orders().set([](Act act, const std::string& name) {
    const bool is_meant = act == Act::sync && name.ends_with(".log");
    return is_meant ? IOStatus::IOError("it is broken") : IOStatus::OK();
  });
  CHECK_FALSE(faulty.store->sync().has_value());
  CHECK(faulty.disk.orders().refused == 1);
  faulty.heal();
  CHECK_FALSE(faulty.store->sync().has_value());
  CHECK_FALSE(faulty.store->write(Faulty::batch(3)).has_value());
  faulty.open();
  CHECK(faulty.has(1));
  CHECK_FALSE(faulty.has(3));
}

// Unsynced bytes of older logs at the moment a new log began, and the number of logs.
std::pair<std::size_t, int> left_behind(const testing::Diary& diary) {
  using Kind = testing::DiskStep::Kind;
  std::map<std::size_t, std::size_t> unsynced;  // Per log file.
  std::size_t left = 0;
  for (std::size_t i = 0; i < diary.steps(); ++i) {
    const auto& step = diary[i];
    if (step.kind == Kind::create && step.name.ends_with(".log")) {
      for (const auto& [file, bytes] : unsynced) left += bytes;
      unsynced[step.file] = 0;
    }
    const auto log = unsynced.find(step.file);
    if (log == unsynced.end()) continue;
    if (step.kind == Kind::append) log->second += step.bytes.size();
    if (step.kind == Kind::sync) log->second = 0;
  }
  return {left, static_cast<int>(unsynced.size())};
}

TEST_CASE("a new log begins only when the previous one is synced") {
  Faulty faulty{8 * memory_bytes};
  int refused = 0;
  for (std::uint64_t number = 1; number <= 5000; ++number) {
    const auto batch = Faulty::batch(number, 1000);
    const auto outcome = faulty.store->write(batch);
    REQUIRE(outcome.has_value());
    if (*outcome == ports::WriteOutcome::written) continue;
    ++refused;
    REQUIRE(faulty.store->write_blocking(batch).has_value());
  }
  const auto [left, logs] = left_behind(faulty.disk.diary());
  CHECK(left == 0);
  CHECK(logs > 3);
  CHECK(refused > 0);
  CHECK(refused < 100);  // Most writes must take the loop's path.
}

// How many syncs of logs also had to write a new size of the file.
int syncs_of_grown_logs(const testing::Diary& diary) {
  using Kind = testing::DiskStep::Kind;
  struct Log {
    std::size_t size = 0;
    std::size_t filled = 0;
    std::size_t synced_end = 0;
  };
  std::map<std::size_t, Log> logs;
  int count = 0;
  for (std::size_t i = 0; i < diary.steps(); ++i) {
    const auto& step = diary[i];
    if (step.kind == Kind::create && step.name.ends_with(".log")) logs[step.file] = {};
    const auto log = logs.find(step.file);
    if (log == logs.end()) continue;
    auto& [size, filled, synced_end] = log->second;
    if (step.kind == Kind::append) size += step.bytes.size();
    if (step.kind == Kind::fill) filled = step.size;
    const auto end = std::max(size, filled);
    if (step.kind == Kind::sync && std::exchange(synced_end, end) != end) ++count;
  }
  return count;
}

TEST_CASE("a small write that is synced seldom changes the size of the log") {
  Faulty faulty;
  for (std::uint64_t number = 1; number <= 300; ++number) {
    REQUIRE(*faulty.store->write(Faulty::batch(number)) == ports::WriteOutcome::written);
    REQUIRE(faulty.store->sync().has_value());
  }
  CHECK(syncs_of_grown_logs(faulty.disk.diary()) < 5);
}

TEST_CASE("on a full disk a write is refused, a patient write waits, and nothing is lost") {
  Faulty faulty;
  REQUIRE(faulty.store->write(Faulty::batch(1)).has_value());
  faulty.fill();
  const auto refused = faulty.store->write(Faulty::batch(2));
  REQUIRE(refused.has_value());
  CHECK(*refused == ports::WriteOutcome::refused);
  CHECK(faulty.store->measure_disk().is_out_of_space);
  CHECK(faulty.has(1));
  CHECK_FALSE(faulty.has(2));

  std::atomic<bool> is_done = false;
  std::jthread patient{[&] {
    is_done = faulty.store->write_blocking(Faulty::batch(2)).has_value() &&
              faulty.store->sync().has_value();
  }};
  while (faulty.disk.orders().refused < 3) std::this_thread::yield();  // It has checked for space.
  CHECK_FALSE(is_done);
  faulty.heal();
  patient.join();
  CHECK(is_done);
  CHECK_FALSE(faulty.store->measure_disk().is_out_of_space);
  CHECK(*faulty.store->write(Faulty::batch(3)) == ports::WriteOutcome::written);
  REQUIRE(faulty.store->sync().has_value());

  testing::CrashedDisk crashed{faulty.disk.diary(), path};
  const auto steps = faulty.disk.diary().steps();
  faulty.store.reset();
  crashed.go_to(steps);
  core::Prng prng{1};
  auto left = crashed.image(prng);
  const auto survivor = RocksStore::open({path, memory_bytes, left.env()});
  REQUIRE(survivor.has_value());
  for (const auto* name : {"1", "2", "3"}) {
    CHECK((*survivor)->fetch(core::encode_key(name), ports::Want::values)->presence ==
          ports::Presence::found);
  }
}

TEST_CASE("an exceeded disk quota counts as a full disk") {
  Faulty faulty;
  REQUIRE(faulty.store->write(Faulty::batch(1)).has_value());
  faulty.disk.orders().set([](Act act, const std::string& name) {
    if (act != Act::append) return IOStatus::OK();
    return IOStatus::IOError("While appending to file: " + name, std::strerror(EDQUOT));
  });
  const auto refused = faulty.store->write(Faulty::batch(2));
  REQUIRE(refused.has_value());
  CHECK(*refused == ports::WriteOutcome::refused);
  CHECK(faulty.store->measure_disk().is_out_of_space);

  std::atomic<bool> is_written = false;
  std::jthread patient{
      [&] { is_written = faulty.store->write_blocking(Faulty::batch(2)).has_value(); }};
  while (faulty.disk.orders().refused < 3) std::this_thread::yield();  // It has checked for space.
  faulty.heal();
  patient.join();
  CHECK(is_written);
  faulty.open();
  CHECK((faulty.has(1) && faulty.has(2)));
}

TEST_CASE("the store goes on after it could not create a new log") {
  Faulty faulty;
  faulty.disk.orders().is_out_of_inodes = true;
  std::uint64_t next = 1;
  while (faulty.store->write(Faulty::batch(next, 2000)).value() == ports::WriteOutcome::written)
    ++next;

  std::atomic<bool> is_written = false;
  std::jthread patient{
      [&] { is_written = faulty.store->write_blocking(Faulty::batch(next)).has_value(); }};
  while (!faulty.store->measure_disk().is_out_of_space) std::this_thread::yield();
  CHECK(faulty.has(1));
  faulty.disk.orders().is_out_of_inodes = false;
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::minutes{1};
  while (!is_written && std::chrono::steady_clock::now() < deadline) std::this_thread::yield();
  faulty.store->stop_waiting();
  patient.join();

  REQUIRE(is_written);
  faulty.open();
  for (std::uint64_t number = 1; number <= next; ++number) CHECK(faulty.has(number));
}

TEST_CASE("a sync that has begun when an append finds the disk full waits for space") {
  Faulty faulty;
  REQUIRE(faulty.store->write(Faulty::batch(1)).has_value());
  auto& orders = faulty.disk.orders();
  std::atomic<bool> is_syncing = false;
  std::latch may_finish{1};
  orders.set([&](Act act, const std::string&) {
    if (act == Act::append) return IOStatus::NoSpace("no room");
    if (act != Act::sync || is_syncing.exchange(true)) return IOStatus::OK();
    orders.mutex.unlock();  // Lets the append come in between.
    may_finish.wait();
    orders.mutex.lock();
    return IOStatus::OK();
  });
  std::jthread first{[&] { CHECK(faulty.store->sync().has_value()); }};
  while (!is_syncing) std::this_thread::yield();
  std::jthread second{[&] { CHECK(faulty.store->sync().has_value()); }};
  // Nothing outside RocksDB can see that the second sync waits for the first.
  std::this_thread::sleep_for(std::chrono::milliseconds{200});
  CHECK(*faulty.store->write(Faulty::batch(2)) == ports::WriteOutcome::refused);
  may_finish.count_down();
  first.join();
  faulty.heal();
  second.join();

  REQUIRE(faulty.store->write_blocking(Faulty::batch(2)).has_value());
  faulty.open();
  CHECK((faulty.has(1) && faulty.has(2)));
}

TEST_CASE("a flush on a full disk stops writes, which continue when there is space") {
  Faulty faulty;
  faulty.fill(".sst");
  std::uint64_t written = 0;
  for (std::uint64_t i = 1; i < 2000; ++i) {
    const auto outcome = faulty.store->write(Faulty::batch(i, 2000));
    REQUIRE(outcome.has_value());
    if (*outcome == ports::WriteOutcome::refused) break;
    written = i;
  }
  CHECK(written > 10);
  faulty.heal();
  REQUIRE(faulty.store->write_blocking(Faulty::batch(written + 1)).has_value());
  faulty.open();
  for (std::uint64_t i = 1; i <= written + 1; ++i) CHECK(faulty.has(i));
}

TEST_CASE("a write that waits for a compaction goes on after that has found the disk full") {
  constexpr int files_that_stop_writes = 36;  // In level 0.
  Faulty faulty;
  std::latch may_compact{1};  // Keeps the only thread for compactions busy.
  faulty.disk.env()->Schedule([](void* latch) { static_cast<std::latch*>(latch)->wait(); },
                              &may_compact, rocksdb::Env::LOW);
  for (int files = 0; files < files_that_stop_writes; ++files) {
    for (const std::uint64_t number : {1, 3})
      CHECK(faulty.store->write_blocking(Faulty::batch(number)).has_value());
    faulty.open();
  }
  core::Result<void> outcome;
  std::atomic<bool> is_done = false;
  std::jthread writer{[&] {
    outcome = faulty.store->write_blocking(Faulty::batch(2));
    is_done = true;
  }};
  // Nothing outside RocksDB can see that it has stopped the write.
  std::this_thread::sleep_for(std::chrono::milliseconds{200});
  CHECK_FALSE(faulty.has(2));
  faulty.fill(".sst");
  may_compact.count_down();
  while (faulty.disk.orders().refused == 0 && !is_done) std::this_thread::yield();
  faulty.heal();
  writer.join();
  CHECK(faulty.disk.orders().refused > 0);
  REQUIRE_MESSAGE(outcome.has_value(), (outcome ? "" : outcome.error().detail));
  CHECK(faulty.has(2));
}

TEST_CASE("after background work has found the disk full, the store goes on without a write") {
  Faulty faulty;
  auto replacing = Faulty::batch(1);
  auto writes = testing::writes_of(replacing);
  writes.front().before = make_value(0, "old").head;
  replacing.records = testing::change_list(writes);
  REQUIRE(faulty.store->write(replacing).has_value());
  faulty.fill(".sst");
  REQUIRE(faulty.store->free_space(true).has_value());
  REQUIRE(faulty.store->measure_disk().is_out_of_space);

  SUBCASE("when there is space again") {
    faulty.heal();
    REQUIRE(faulty.store->free_space(true).has_value());
    CHECK_FALSE(faulty.store->measure_disk().is_out_of_space);
    CHECK(*faulty.store->write(Faulty::batch(2)) == ports::WriteOutcome::written);
  }
  SUBCASE("and the end of the process is no error") {
    faulty.store->stop_waiting();
    CHECK(faulty.store->free_space(true).has_value());
  }
  CHECK(faulty.has(1));
}

TEST_CASE("the store goes on if the disk fills at any step of freeing space") {
  constexpr std::size_t large = 20'000;  // Such values lie in blob files, which are rewritten.
  for (int appends_allowed = 0;; ++appends_allowed) {
    CAPTURE(appends_allowed);
    Faulty faulty;
    for (std::uint64_t number = 1; number <= 3; ++number)
      REQUIRE(faulty.store->write_blocking(Faulty::batch(number, large)).has_value());
    faulty.open();
    ports::Batch removal;
    removal.removals.push_back({core::encode_key("2"), make_value(2, make_noise(large, 2)).head});
    REQUIRE(faulty.store->write_blocking(removal).has_value());

    faulty.disk.orders().set([left = appends_allowed](Act act, const std::string&) mutable {
      return act == Act::append && --left < 0 ? IOStatus::NoSpace("no room") : IOStatus::OK();
    });
    const auto freed = faulty.store->free_space(true);
    REQUIRE_MESSAGE(freed.has_value(), (freed ? "" : freed.error().detail));
    if (faulty.disk.orders().refused == 0) break;
    faulty.heal();
    REQUIRE(faulty.store->write_blocking(Faulty::batch(4)).has_value());
    REQUIRE(faulty.store->sync().has_value());
    CHECK((faulty.has(1) && !faulty.has(2) && faulty.has(3) && faulty.has(4)));
  }
}

TEST_CASE("large values that were spared are still freed if the first urgent attempt fails") {
  constexpr std::size_t large = 5'000;
  Faulty faulty{8 * memory_bytes};
  for (std::uint64_t number = 1; number <= 20; ++number)
    REQUIRE(faulty.store->write_blocking(Faulty::batch(number, large)).has_value());
  faulty.open();
  ports::Batch removal;
  removal.removals.push_back({core::encode_key("2"), make_value(2, make_noise(large, 2)).head});
  REQUIRE(faulty.store->write_blocking(removal).has_value());
  REQUIRE(faulty.store->free_space(false).has_value());
  faulty.fill(".blob");
  REQUIRE(faulty.store->free_space(true).has_value());
  REQUIRE(faulty.disk.orders().refused > 0);

  std::atomic<bool> has_copied = false;
  faulty.disk.orders().set([&](Act act, const std::string& name) {
    if (act == Act::append && name.ends_with(".blob")) has_copied = true;
    return IOStatus::OK();
  });
  CHECK(faulty.store->free_space(true).has_value());
  faulty.heal();
  CHECK(has_copied);
}

TEST_CASE("if RocksDB does not go on although the disk has space, the store says so") {
  Faulty faulty;
  faulty.store.reset();
  auto opened = RocksStore::open({.path = path,
                                  .memory_bytes = memory_bytes,
                                  .env = faulty.disk.env(),
                                  .resume_timeout = core::Duration{1}});
  REQUIRE(opened.has_value());
  auto& store = **opened;
  faulty.fill();
  REQUIRE(*store.write(Faulty::batch(1)) == ports::WriteOutcome::refused);
  CHECK_FALSE(store.measure_disk().is_stuck);
  std::latch hung{1};
  faulty.disk.orders().set([&](Act, const std::string& name) {
    if (name.ends_with(".log")) hung.wait();
    return IOStatus::OK();
  });
  std::jthread patient{[&] { CHECK(store.write_blocking(Faulty::batch(1)).has_value()); }};
  while (!store.measure_disk().is_stuck) std::this_thread::yield();
  hung.count_down();
  patient.join();
  CHECK_FALSE(store.measure_disk().is_stuck);
}

TEST_CASE("a write that waits for disk space does not keep the process from ending") {
  Faulty faulty;
  faulty.fill();
  CHECK(*faulty.store->write(Faulty::batch(1)) == ports::WriteOutcome::refused);
  std::jthread patient{[&] {
    CHECK(faulty.store->write_blocking(Faulty::batch(1)).error().code == core::Errc::no_space);
  }};
  faulty.store->stop_waiting();
  patient.join();
  faulty.heal();
}

}
}
