#include "stability/date.h"

#include <doctest/doctest.h>

#include "core/little_endian.h"

namespace starling::stability::date_test {
namespace {

using namespace std::chrono_literals;

constexpr std::int64_t noon_ms = 1'700'000'000'000;

// A host whose wall clock is off by `error`.
struct Host {
  explicit Host(core::Duration error_at_boot = {}) : error{error_at_boot} { pass(0s); }

  void pass(core::Duration time) {
    do {
      const auto part = std::min<core::Duration>(time, 5min);
      time -= part;
      suspend(part);
    } while (time > 0s);
  }
  void suspend(core::Duration time) {
    passed += time;
    tracker.advance({core::Instant{passed - booted_at}, {noon_ms + (passed + error) / 1ms}});
  }
  void set_error(core::Duration next) {
    error = next;
    pass(0s);
  }
  void correct() {
    set_error(0s);
    tracker.set_synchronised(true);
  }
  void restart(core::Duration off_for, core::Duration error_at_boot) {
    SavedClock saved;
    tracker.save_to(saved);
    tracker = DateTracker{SavedClock::decode(saved.encode(), {})};
    passed += off_for;
    set_error(error_at_boot);
  }
  // The date of a member that has NTP.
  Date date_ahead_by(core::Duration offset) const {
    const auto ms = noon_ms + (passed + offset) / 1ms;
    return {ms, ms, 1};
  }
  core::Duration date_error() const { return 1ms * (tracker.date().ms - noon_ms) - passed; }

  DateTracker tracker{{}};
  core::Duration passed{};
  core::Duration booted_at{};
  core::Duration error;
};

}

TEST_CASE("without a source, the date follows the wall clock forward, and runs slowly above it") {
  Host host;
  host.set_error(20s);
  CHECK(host.date_error() == 20s);
  host.set_error(0s);
  host.pass(5h);
  CHECK(host.date_error() == 2s);
  host.pass(1h);
  CHECK(host.date_error() == 0s);
}

TEST_CASE("NTP takes the date back, and a large jump begins a new epoch") {
  Host host{1h};
  host.pass(20s);
  CHECK(host.tracker.date().age_ms() == 20'000);
  host.correct();
  CHECK(host.date_error() == 0s);
  CHECK(host.tracker.date().age_ms() == 0);
  CHECK(host.tracker.date().has_source());
}

TEST_CASE(
    "a date with a source ignores a step of the wall clock, even after the source has ended") {
  Host host;
  host.correct();
  host.set_error(24h);
  host.pass(59min);
  CHECK(host.tracker.date().has_source());
  host.pass(2h);
  CHECK_FALSE(host.tracker.date().has_source());
  CHECK(host.date_error() == 0s);
}

TEST_CASE("a long suspend ends the source") {
  Host host;
  host.correct();
  host.suspend(11min);
  CHECK_FALSE(host.tracker.date().has_source());
  CHECK(host.tracker.expects_source());
  host.suspend(7 * 24h);
  CHECK_FALSE(host.tracker.expects_source());
}

TEST_CASE("the later date of another time server holds for an hour, or until our NTP steps") {
  Host host;
  host.correct();
  host.tracker.adopt(host.date_ahead_by(3min));
  host.pass(59min);
  host.tracker.set_synchronised(true);
  CHECK(host.date_error() == 3min);
  SUBCASE("an hour") { host.pass(1min); }
  SUBCASE("a step") {
    host.set_error(1min);
    host.correct();
  }
  CHECK(host.date_error() == 0s);
}

TEST_CASE("a clock that was fast at one boot is expected to be fast at the next") {
  Host host{1h};
  host.correct();
  SUBCASE("after a night") {}
  SUBCASE("and after a restart of the daemon in between") {
    host.restart(1s, 0s);
    CHECK(host.date_error() == 0s);
    host.correct();
  }
  host.restart(10h, 1h);
  CHECK(host.date_error() == 0s);
  host.correct();

  // The operator has set the hardware clock right. One boot is behind.
  host.restart(10h, 0s);
  CHECK(host.date_error() == -1h);
  host.correct();
  host.restart(10h, 0s);
  CHECK(host.date_error() == 0s);
}

TEST_CASE("an error of hours is expected again only after two boots in a row") {
  Host host{8h};
  // A rewind restarts the process, which is not a second boot.
  host.tracker.adopt(host.date_ahead_by(0s));
  host.restart(1s, 8h);
  host.correct();
  SUBCASE("NTP has corrected the hardware clock") {
    host.restart(24h, 0s);
    CHECK(host.date_error() == 0s);
  }
  SUBCASE("something sets it wrong again") {
    host.restart(24h, 8h);
    CHECK(host.date_error() == 8h);
    host.correct();
    host.restart(1s, 0s);
    host.correct();
    host.restart(24h, 8h);
    CHECK(host.date_error() == 0s);
  }
}

TEST_CASE("a quick reboot with the correct time ends the expectation of an error") {
  Host host{1h};
  host.correct();
  host.pass(1h);
  host.booted_at = host.passed + 1min;
  host.restart(2min, 0s);
  host.correct();
  host.restart(10h, 0s);
  CHECK(host.date_error() == 0s);
}

TEST_CASE("an error of over a day is remembered only while it lasts") {
  Host host{72h};
  host.tracker.adopt(host.date_ahead_by(0s));
  host.restart(1s, 72h);
  CHECK(host.date_error() == 0s);
  host.correct();
  host.restart(100h, 0s);
  CHECK(host.date_error() == 0s);
}

TEST_CASE("the floor and date of a store of release 0.4 are its lease") {
  const auto lease = core::Hlc::from_ms(900);
  CHECK(SavedClock::decode(core::little_endian(7), lease) == SavedClock{{7}, lease, 900});
  CHECK(SavedClock::decode({}, lease) == SavedClock{{}, lease, 900});
}

TEST_CASE("a TTL keeps its length during a lead") {
  const NodeTime time{.ms = 3'000, .date_ms = 0};
  CHECK(time.after(1) == 3'001);
  CHECK(time.after(0) == 3'000);
  for (const auto& [ttl, deadline] : {std::pair{400, 3'100}, {4'000, 4'000}, {9'000, 9'000}}) {
    CHECK(time.after(ttl) == deadline);
    CHECK(time.until(deadline) == ttl);
  }
}

}
