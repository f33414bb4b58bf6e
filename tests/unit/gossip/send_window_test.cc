#include "gossip/send_window.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <deque>

namespace starling::gossip::send_window_test {
namespace {

using namespace std::chrono_literals;

// A sender that always has another message, on a link with an endless queue.
struct SaturatedLink {
  std::int64_t bytes_per_second;
  core::Duration round_trip;
  SendWindow window{};
  core::Instant now{1h};
  core::Instant busy_until{};
  std::deque<std::pair<core::Instant, RumourEcho>> answers{};

  // Returns the share of the link that was used, in percent.
  std::int64_t run(core::Duration time) {
    constexpr std::int64_t message_bytes = 2'000;
    const auto note = [&](std::optional<RumourEcho> echo) {
      if (echo) answers.emplace_back(std::max(busy_until, now) + round_trip, *echo);
    };
    std::int64_t sent = 0;
    for (const auto end = now + time; now < end; now += 5ms) {
      for (; !answers.empty() && answers.front().first <= now; answers.pop_front()) {
        window.on_answer(answers.front().second, now);
      }
      for (; window.has_capacity(now); sent += message_bytes) {
        busy_until =
            std::max(busy_until, now) + core::Duration{1s} * message_bytes / bytes_per_second;
        note(window.on_sent(message_bytes, now));
      }
      note(window.on_burst_ended(false, now));
      note(window.poll(now));
    }
    return 100 * sent / (time / 1s) / bytes_per_second;
  }
};

TEST_CASE("the send window fills slow and distant links, and keeps their queue short") {
  for (const std::int64_t rate : {8'000, 125'000, 1'250'000}) {
    for (const core::Duration round_trip : {10ms, 100ms, 600ms}) {
      CAPTURE(rate);
      SaturatedLink link{rate, round_trip};
      link.run(10s);
      CHECK(link.run(60s) >= 85);
      CHECK(link.busy_until - link.now < 2s);
      CHECK(link.window.is_coalescing(link.now));
    }
  }
}

TEST_CASE("the send window does not starve behind the queue of another program") {
  SaturatedLink link{125'000, 10ms};
  link.run(10s);
  link.round_trip = 2s;
  link.run(40s);
  CHECK(link.run(60s) >= 60);
}

TEST_CASE("the send window recovers from lost echoes") {
  SaturatedLink link{125'000, 100ms};
  link.run(5s);
  link.answers.clear();
  link.run(10s);
  CHECK(link.run(10s) >= 85);
}

TEST_CASE("a link that has been idle sends little into a line that has failed") {
  SaturatedLink link{1'250'000, 100ms};
  link.run(5s);
  for (const auto& [at, echo] : link.answers) link.window.on_answer(echo, at);
  const auto now = link.now + limits::send_window_idle_after;
  std::size_t sent = 0;
  for (; link.window.has_capacity(now); sent += 1024) link.window.on_sent(1024, now);
  CHECK(sent <= limits::send_window_idle);
  CHECK(sent >= limits::send_window_idle - limits::send_window_least);
}

TEST_CASE("a link skips versions only for a while after it was full") {
  SaturatedLink link{125'000, 10ms};
  CHECK_FALSE(link.window.is_coalescing(link.now));
  link.run(1s);
  CHECK(link.window.is_coalescing(link.now));
  CHECK_FALSE(link.window.is_coalescing(link.now + limits::coalescing_min));
}

}
}
