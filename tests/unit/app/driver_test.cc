#include "app/runtime/driver.h"

#include <doctest/doctest.h>

#include <atomic>
#include <cstddef>
#include <functional>
#include <latch>
#include <thread>
#include <utility>
#include <vector>

#include "core/key.h"
#include "support/memory_store.h"
#include "support/run_immediately.h"
#include "unit/net/until.h"

namespace starling::app::driver_test {

namespace {

node::NodeOptions lonely() {
  node::NodeOptions options;
  options.id = {7};
  options.name = "edge-a";
  options.address = "127.0.0.1:7381";
  options.cluster_secret = "secret";
  return options;
}

// Remembers which thread has written the newest batch with records. The loop may write a small
// batch without any right after it.
struct WatchedStore : store::MemoryStore {
  using MemoryStore::MemoryStore;
  core::Result<ports::WriteOutcome> write(const ports::Batch& batch) override {
    if (batch.records.write_count() > 0) writer = std::this_thread::get_id();
    return MemoryStore::write(batch);
  }
  std::atomic<std::thread::id> writer;
};

struct DriverRig {
  ~DriverRig() { loop.on_turn_end({}); }

  store::Disk disk{core::Prng{1}};
  WatchedStore store{disk};
  net::EventLoop loop;
  net::WorkerPool workers{loop, {.threads = 1, .jobs_max = 100}};
  node::Node node{lonely(), {}, store, core::Prng{2}};
};

// Writes one record of this size. The answer must leave before the node brings its index up to
// date. Returns whether the thread of the event loop has written it.
bool is_written_by_loop(std::size_t bytes) {
  DriverRig rig;
  auto& [disk, store, loop, workers, node] = rig;
  const auto key = core::encode_key("k");
  // An answer that shows the record may leave only when the node knows that the store has it.
  const auto can_read = [&] {
    const auto ran = starling::testing::run_immediately(
        node, {}, {}, [&](auto& records) { records.get(key); }, loop.now());
    return ran && ran->turn == 0;
  };
  std::vector<bool> when_answered;
  std::thread::id writer;
  net::AtTurnEnd answer{loop, [&] {
                          when_answered.push_back(can_read());
                          writer = store.writer;
                        }};
  std::uint64_t turn = 0;
  Outlets outlets;
  outlets.notice = [](const auto&) {};
  outlets.answers_due = [&](const node::AnswersDue& due) {
    if (turn != 0 && due.turn == turn) answer.request();
  };
  Driver driver{loop, workers, store, node, std::move(outlets)};
  driver.start();
  // Refused until the node is ready.
  std::function<void()> write = [&] {
    const auto ran = starling::testing::run_immediately(
        node, {&key, 1}, {.is_write = true},
        [&](node::RecordAccess& records) { records.put(key, core::Bytes(bytes, 'v'), 0); },
        loop.now());
    ran ? void(turn = ran->turn) : loop.post(write);
  };
  loop.post(write);
  REQUIRE(net::testing::run_until(loop, [&] { return !when_answered.empty(); }));
  CHECK_FALSE(when_answered.front());
  CHECK(can_read());
  return writer == std::this_thread::get_id();
}

}

TEST_CASE("the answer to a write leaves before the node brings its index up to date") {
  CHECK(is_written_by_loop(1));
}

TEST_CASE("a large batch is written on another thread") {
  CHECK_FALSE(is_written_by_loop(100'000));
}

TEST_CASE("a job that the disk does not finish grows old") {
  DriverRig rig;
  auto& [disk, store, loop, workers, node] = rig;
  Outlets outlets;
  outlets.notice = [](const auto&) {};
  outlets.answers_due = [](const auto&) {};
  Driver driver{loop, workers, store, node, std::move(outlets)};
  CHECK_FALSE(driver.oldest_job());

  std::latch hung_disk{1};
  REQUIRE(workers.submit([&] { hung_disk.wait(); }, [] {}));
  const auto start = loop.now().instant;
  driver.start();  // The node persists facts about itself and wants them synced.
  REQUIRE(net::testing::run_until(loop, [&] { return driver.oldest_job().has_value(); }));
  const auto oldest = *driver.oldest_job();
  CHECK(oldest >= start);
  loop.run_turn();
  CHECK(driver.oldest_job() == oldest);

  hung_disk.count_down();
  CHECK(net::testing::run_until(loop, [&] { return driver.oldest_job() != oldest; }));
}

}
