#include "gossip/batching.h"

#include <doctest/doctest.h>

#include "core/limits.h"
#include "gossip/forward_log.h"
#include "gossip/limits.h"

namespace starling::gossip::batching_test {
namespace {

using namespace std::chrono_literals;
using core::Hlc;

constexpr core::Instant now{1h};

Rumours numbered(std::uint64_t sequence, std::size_t bytes = 1) {
  return {sequence, {{"k", {{}, core::Bytes(bytes, 'v')}}}};
}

TEST_CASE("the delays of several hops leave a second until the cut settles") {
  std::uint64_t ms = 7'001;
  for (int hop = 0; hop < 10; ++hop) {
    Batch batch{.previous_at = now};
    (hop == 0 ? batch.oldest_own : batch.oldest_forwarded) = Hlc::from_ms(7'001);
    ms += static_cast<std::uint64_t>((deadline_of(batch, Hlc::from_ms(ms), now) - now) / 1ms);
  }
  CHECK(ms > 8'000);
  CHECK(ms + 1'000 < 8'000 + core::limits::cut_settle_ms);
}

TEST_CASE("a stamp from the future delays a batch by at most a second") {
  const Batch batch{.previous_at = now, .oldest_forwarded = Hlc{~std::uint64_t{0}}};
  CHECK(deadline_of(batch, Hlc::from_ms(7'001), now) == now + 1s);
}

TEST_CASE("delayed acknowledgements are combined, and are due when the first one is") {
  DelayedAck delayed;
  delayed.add({1}, now);
  delayed.add({2}, now + 10s);
  CHECK_FALSE(delayed.is_due(now + limits::ack_delay_max - 1ms));
  CHECK(delayed.is_due(now + limits::ack_delay_max));
  CHECK(delayed.take() == RumourAck{2});
  CHECK_FALSE(delayed.take());
}

TEST_CASE("a refusal is reported without delay") {
  DelayedAck delayed;
  delayed.add({1, 1}, now);
  delayed.add({2}, now);
  CHECK(delayed.is_due(now));
  CHECK(delayed.take() == RumourAck{2, 1});
}

TEST_CASE("acknowledgements are not delayed up to an urgent or large message") {
  DelayedAck delayed;
  SUBCASE("urgent") { delayed.on_rumours(numbered(2), true); }
  SUBCASE("large") { delayed.on_rumours(numbered(2, limits::delayed_ack_bytes_max), false); }
  for (std::uint64_t through = 1; through <= 3; ++through) {
    delayed.add({through}, now);
    CHECK(delayed.is_due(now) == (through <= 2));
    delayed.take();
  }
}

TEST_CASE("the batches of a hub with many links are full before its log is") {
  std::vector<core::NodeId> shops;
  for (std::uint64_t id = 1; id <= 1'250; ++id) shops.push_back({id});
  ForwardLog log;
  while (!log.has_long_queue({1})) REQUIRE(log.add(numbered(1), shops) == 0);
  CHECK(log.newest() > 10);
}

}
}
