#include "gossip/catch_up.h"

#include <doctest/doctest.h>

#include "gossip/limits.h"

namespace starling::gossip::catch_up_test {
namespace {

using namespace std::chrono_literals;

constexpr core::Instant noon{12h};

using gossip::limits::catch_up_max;
using gossip::limits::catch_up_quiet;

TEST_CASE("a sign of late rumours counts until no other came for long enough") {
  CatchUp catch_up;
  CHECK_FALSE(catch_up.is_on(noon));
  catch_up.on_sign(noon);
  CHECK(catch_up.is_on(noon + catch_up_quiet - 1ns));
  CHECK_FALSE(catch_up.is_on(noon + catch_up_quiet));
}

TEST_CASE("endless signs count only for a while, and again after a pause") {
  CatchUp catch_up;
  auto now = noon;
  for (; now < noon + 60s; now += 1s) {
    catch_up.on_sign(now);
    CHECK(catch_up.is_on(now) == (now < noon + catch_up_max));
  }
  now += 3s;
  catch_up.on_sign(now);
  CHECK(catch_up.is_on(now));
}

}
}
