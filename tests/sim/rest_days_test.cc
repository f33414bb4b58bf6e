// Purges progress in a fleet whose hosts are all off at night, and never all up together.

#include <doctest/doctest.h>

#include <chrono>

#include "sim/fleet.h"

namespace starling::sim::rest_days_test {
namespace {

using namespace std::chrono_literals;

// Host 0 is the office. Each day, another one of the first three shops stays off.
void check_purge_despite_rest_days(const FleetOptions& options) {
  Fleet fleet{options};
  fleet.found(options.hosts);
  fleet.run_for(1min);
  fleet.write(0, 0);
  fleet.run_for(10s);
  std::size_t resting = 1;
  fleet.lose_power(resting);
  fleet.erase(0, 0);
  fleet.run_for(10s);
  const auto has_tombstone = [](Host& host) { return host.status()->tombstones > 0; };
  REQUIRE(fleet.count(has_tombstone) == options.hosts - 1);

  for (int day = 0; day < 9; ++day) {
    for (std::size_t host = 0; host < options.hosts; ++host) {
      if (host != resting) fleet.lose_power(host);
    }
    fleet.run_for(12h);
    resting = resting % 3 + 1;
    for (std::size_t host = 0; host < options.hosts; ++host) {
      if (host != resting) fleet.start(host);
    }
    fleet.run_for(5min);
  }
  CHECK(fleet.count(has_tombstone) == 0);
  CHECK(fleet.audit().empty());
}

TEST_CASE("a delete is purged although all hosts lose power at night and one rests each day") {
  SUBCASE("in a small star") { check_purge_despite_rest_days({.hosts = 4, .offices = 1}); }
  SUBCASE("in a large star with metered links") {
    check_purge_despite_rest_days({.hosts = 11, .offices = 1, .is_metered = true});
  }
}

}
}
