#include "resp/dispatch/reservation.h"

#include <doctest/doctest.h>

namespace starling::resp::reservation_test {
namespace {

struct Fixture {
  static bool ask(Reservation& reservation, std::size_t bytes) {
    reservation.ask(bytes, 100, 10);
    return reservation.may_read();
  }

  Reservation::Queue queue;
  Reservation first{queue}, second{queue}, third{queue};
};

TEST_CASE_FIXTURE(Fixture, "a small long command does not overtake a large one") {
  CHECK(ask(first, 2));
  CHECK_FALSE(ask(second, 50));
  CHECK_FALSE(ask(third, 2));
  first.leave();
  CHECK_FALSE(ask(third, 2));
  CHECK(ask(second, 50));
  second.leave();
  CHECK(ask(third, 2));
  CHECK(queue.bytes == 2);
}

TEST_CASE_FIXTURE(Fixture, "commands wait for a slow node, but not for slow clients") {
  CHECK(ask(first, 10));
  CHECK_FALSE(ask(second, 10));
  CHECK_FALSE(ask(third, 10));
  const auto tick = [&](bool is_running) {
    for (auto* reservation : {&first, &second, &third}) reservation->on_tick(is_running);
  };
  for (int i = 0; i < 10; ++i) tick(true);
  CHECK_FALSE(ask(second, 10));
  tick(false);
  tick(false);
  CHECK(first.may_read());
  CHECK(ask(second, 10));
  CHECK_FALSE(third.may_read());
  tick(false);
  CHECK(third.may_read());
}

}
}
