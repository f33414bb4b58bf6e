#include "node/api/conflict_watch.h"

#include <doctest/doctest.h>

namespace starling::node::conflict_watch_test {
namespace {

using namespace std::chrono_literals;

const core::Instant start{1h};

}

TEST_CASE("conflicts of the last hour are counted to the minute") {
  ConflictWatch watch{0};
  watch.look(0, start);
  watch.look(5, start + 30s);
  CHECK(watch.last_hour() == 5);
  watch.look(7, start + 10min);
  CHECK(watch.last_hour() == 7);
  watch.look(7, start + 59min);
  CHECK(watch.last_hour() == 7);
  watch.look(7, start + 62min);
  CHECK(watch.last_hour() == 2);
  watch.look(8, start + 72min);
  CHECK(watch.last_hour() == 1);
  watch.look(9, start + 30h);  // The process was stopped for long.
  CHECK(watch.last_hour() == 1);
  CHECK_FALSE(watch.take_due(start + 30h));
}

TEST_CASE("the operator is told when the threshold is reached, then once an hour") {
  ConflictWatch watch{3};
  watch.look(2, start);
  CHECK_FALSE(watch.take_due(start));
  watch.look(3, start + 1s);
  CHECK(watch.take_due(start + 1s));
  watch.look(9, start + 2s);
  CHECK_FALSE(watch.take_due(start + 2s));
  watch.look(13, start + 59min);
  watch.look(13, start + 61min);
  CHECK(watch.take_due(start + 61min));
}

}
