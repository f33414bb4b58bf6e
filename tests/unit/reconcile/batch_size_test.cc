#include "reconcile/initiator/batch_size.h"

#include <doctest/doctest.h>

#include "core/limits.h"
#include "reconcile/limits.h"

namespace starling::reconcile::batch_size_test {
namespace {

using namespace std::chrono_literals;

TEST_CASE("a batch has what the link carries in a second") {
  BatchSize size;
  core::Instant now{1h};
  for (int i = 0; i < 20; ++i) {
    size.on_begun(now);
    now += std::chrono::nanoseconds{size.bytes() * 1'000'000'000 / 8000};  // 64 kbit/s.
    size.on_done(size.bytes(), 0s, now);
  }
  CHECK(size.bytes() >= 7000);
  CHECK(size.bytes() <= 8100);
  for (int i = 0; i < 20; ++i) {
    size.on_begun(now);
    size.on_done(size.bytes(), 0s, now += 1ms);
  }
  CHECK(size.bytes() == core::limits::batch_bytes_max);
  for (int i = 0; i < 20; ++i) {
    size.on_begun(now);
    size.on_done(size.bytes(), 0s, now += 1min);
  }
  CHECK(size.bytes() == reconcile::limits::batch_bytes_least);
}

TEST_CASE("the round trip does not count as transfer time") {
  for (const core::Duration round_trip : {50ms, 600ms, 1'200ms, 2'500ms}) {
    BatchSize size;
    core::Instant now{1h};
    for (int i = 0; i < 30; ++i) {
      size.on_begun(now);
      now += round_trip + std::chrono::microseconds{size.bytes() * 10};  // 100 kB/s.
      size.on_done(size.bytes(), round_trip, now);
    }
    CHECK(size.bytes() >= 95'000);
    CHECK(size.bytes() <= 100'000);
  }
}

}
}
