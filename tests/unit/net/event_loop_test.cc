#include "net/event_loop.h"

#include <doctest/doctest.h>

#include <memory>
#include <optional>
#include <string>
#include <thread>

#include "unit/net/until.h"

namespace starling::net::event_loop_test {
namespace {

using testing::run_until;
using namespace std::chrono_literals;

TEST_CASE("the turn-end hook runs after the callbacks of its turn and before AtTurnEnd requests") {
  EventLoop loop;
  std::string story;
  AtTurnEnd flush{loop, [&] { story += "flush "; }};
  loop.on_turn_end([&] {
    story += "hook ";
    return false;
  });
  loop.post([&] {
    story += "task ";
    flush.request();
    flush.request();
  });
  loop.run_turn();
  CHECK(story == "task hook flush ");
  loop.on_turn_end({});
}

TEST_CASE("requests made by the turn-end hook still run in the same turn") {
  EventLoop loop;
  int flushed = 0;
  AtTurnEnd flush{loop, [&] { ++flushed; }};
  loop.on_turn_end([&] {
    flush.request();
    return false;
  });
  loop.post([] {});
  loop.run_turn();
  CHECK(flushed == 1);
}

TEST_CASE("a hook that has more to do is called again after the AtTurnEnd requests") {
  EventLoop loop;
  std::string story;
  AtTurnEnd flush{loop, [&] { story += "flush "; }};
  loop.on_turn_end([&] {
    story += "hook ";
    flush.request();
    return story == "hook ";
  });
  loop.post([] {});
  loop.run_turn();
  CHECK(story == "hook flush hook flush ");
  loop.on_turn_end({});
}

TEST_CASE("a request made outside a turn runs without waiting for an event") {
  EventLoop loop;
  bool flushed = false;
  AtTurnEnd flush{loop, [&] { flushed = true; }};
  flush.request();
  loop.run_turn();
  CHECK(flushed);

  int hooks = 0;
  loop.on_turn_end([&] {
    ++hooks;
    loop.stop();
    return false;
  });
  loop.run();
  CHECK(hooks == 1);
  loop.on_turn_end({});
}

TEST_CASE("destroying an AtTurnEnd cancels its request") {
  EventLoop loop;
  bool called = false;
  auto flush = std::make_unique<AtTurnEnd>(loop, [&] { called = true; });
  loop.post([&] {
    flush->request();
    flush.reset();
  });
  loop.run_turn();
  CHECK_FALSE(called);
}

TEST_CASE("the clocks are read once per turn") {
  EventLoop loop;
  core::Now first;
  core::Now later;
  loop.post([&] {
    first = loop.now();
    const auto spun_from = std::chrono::steady_clock::now();
    while (std::chrono::steady_clock::now() - spun_from < 2ms) {
    }
    later = loop.now();
  });
  loop.run_turn();
  CHECK(first.instant == later.instant);
  CHECK(first.wall == later.wall);
  CHECK(loop.now().instant >= first.instant + 2ms);
  CHECK(first.wall.ms > 1'600'000'000'000);
}

TEST_CASE("after a stall, the rest of the turn can have the present time") {
  EventLoop loop;
  loop.post([&] {
    const auto first = loop.now();
    std::this_thread::sleep_for(1ms);
    const auto later = loop.fresh_now();
    CHECK(later.instant >= first.instant + 1ms);
    CHECK(loop.now().instant == later.instant);
  });
  loop.run_turn();
}

TEST_CASE("the longest turn includes work but not waiting") {
  EventLoop loop;
  // A busy machine may stop the process within a turn, but not in each of many.
  const auto is_waiting_left_out = [&] {
    bool rang = false;
    Timer timer{loop, [&] { rang = true; }};
    timer.arm(loop.now().instant + 300ms);
    REQUIRE(run_until(loop, [&] { return rang; }));
    return loop.take_longest_turn() < 200ms;
  };
  for (int tries = 1; !is_waiting_left_out(); ++tries) REQUIRE(tries < 20);

  loop.post([] {
    const auto spun_from = std::chrono::steady_clock::now();
    while (std::chrono::steady_clock::now() - spun_from < 25ms) {
    }
  });
  loop.run_turn();
  CHECK(loop.take_longest_turn() >= 25ms);
  CHECK(loop.take_longest_turn() == 0ms);
}

TEST_CASE("run continues until stop, which another thread can request through post") {
  EventLoop loop;
  std::thread other{[&] { loop.post([&] { loop.stop(); }); }};
  loop.run();
  other.join();
  bool again = false;
  loop.post([&] {
    again = true;
    loop.stop();
  });
  loop.run();
  CHECK(again);
}

TEST_CASE("a task posted by a task runs in a later turn") {
  EventLoop loop;
  int tasks = 0;
  std::function<void()> again = [&] {
    ++tasks;
    if (tasks < 3) loop.post(again);
  };
  loop.post(again);
  loop.run_turn();
  CHECK(tasks == 1);
  REQUIRE(run_until(loop, [&] { return tasks == 3; }));
}

}
}
