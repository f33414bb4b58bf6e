#include "pacing/refusal_backoff.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>
#include <string>

namespace starling::pacing::refusal_backoff_test {
namespace {

using namespace std::chrono_literals;

struct Caller {
  RefusalBackoff backoff{10min};
  core::Instant now{core::Duration{12h}};
  RefusalBackoff::Refusal refusal{.cause = "stranger"};
  core::Duration pause{};

  // Tries each address whenever it may, but at most every 5 s. Returns the number of attempts.
  int call_for(core::Duration time, int addresses = 1) {
    int attempts = 0;
    for (const auto end = now + time; now < end; now += 5s) {
      for (int i = 0; i < addresses; ++i) {
        if (now < backoff.retry_at(std::to_string(i))) continue;
        pause = backoff.on_refused(std::to_string(i), refusal, now);
        ++attempts;
      }
    }
    return attempts;
  }
};

TEST_CASE("a refusal delays nothing for a minute, and reaches the longest pause within 30") {
  Caller caller;
  CHECK(caller.call_for(1min) == 12);
  CHECK(caller.call_for(29min) < 25);
  CHECK(caller.pause == 10min);
  CHECK(caller.call_for(100h) == 600);
}

TEST_CASE("a refusal that should end by itself has short pauses for longer") {
  Caller caller;
  caller.refusal.is_temporary = true;
  caller.call_for(15min);
  CHECK(caller.pause < 1min);
  caller.call_for(2h);
  CHECK(caller.pause == 10min);
}

TEST_CASE("many addresses cost no more than one, and neither do many callers") {
  Caller caller;
  caller.call_for(24h, 8);
  CHECK(caller.call_for(24h, 8) <= 6 * 24);
  Caller one_of_six;
  one_of_six.refusal.shares = 6;
  one_of_six.call_for(24h);
  CHECK(one_of_six.pause == 1h);
}

TEST_CASE("a new cause starts again with short pauses, but one that has been seen does not") {
  Caller caller;
  caller.call_for(1h);
  CHECK(caller.backoff.on_refused("0", {.cause = "forgotten"}, caller.now) == 0s);
  caller.call_for(1h);
  CHECK(caller.backoff.on_refused("0", {.cause = "forgotten"}, caller.now) == 10min);
  for (int i = 0; i < 100; ++i) {
    caller.refusal.cause = std::to_string(i);
    caller.call_for(10min);
  }
  CHECK(caller.pause == 10min);
}

TEST_CASE("an attempt can be forced, and the long pauses continue after it") {
  Caller caller;
  caller.call_for(1h);
  caller.backoff.end_pause("0");
  CHECK(caller.call_for(5min) == 1);
  caller.backoff.suspend(caller.now + 1min);
  CHECK(caller.call_for(5min) == 13);
  caller.backoff.on_accepted("0");
  CHECK(caller.call_for(1min) == 12);
}

TEST_CASE("the time in which an address is not tried does not count as refused") {
  Caller caller;
  caller.call_for(10s);
  caller.now += 4h;
  caller.call_for(5s);
  CHECK(caller.pause < 1s);
}

}
}
