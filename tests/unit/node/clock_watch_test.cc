#include "node/clock/clock_watch.h"

#include <doctest/doctest.h>

namespace starling::node::clock_watch_test {
namespace {

using namespace std::chrono_literals;

const core::Instant noon{12h};

// A clock that was right at noon and has been off by `offset` since.
core::Hlc clock_at(core::Instant now, core::Duration offset = {}) {
  const auto ms = std::chrono::duration_cast<std::chrono::milliseconds>(now - noon + offset);
  return core::Hlc::from_ms(static_cast<std::uint64_t>(1'000'000'000 + ms.count()));
}

void hear(ClockWatch& watch, std::uint64_t peer, std::int64_t offset_ms, core::Instant now) {
  watch.on_heard({peer}, clock_at(now, std::chrono::milliseconds{offset_ms}), {}, now);
}

// The reading that was just heard has answered a probe.
void answer(ClockWatch& watch, std::uint64_t peer, core::Instant now, core::Duration round_trip,
            std::vector<core::NodeId> witnesses = {}) {
  const auto sent_at_ms = static_cast<std::uint64_t>((now - round_trip).time_since_epoch() / 1ms);
  watch.on_answer({peer}, {sent_at_ms, true, true, std::move(witnesses)}, now);
}

std::size_t probes(ClockWatch& watch, core::Instant now) {
  return watch.take_probes(clock_at(now), now, [](core::NodeId) { return true; }).size();
}

bool is_off(ClockWatch& watch, core::Hlc ours, core::Instant now) {
  watch.judge(ours, {now, {static_cast<std::int64_t>(ours.ms())}});
  return watch.off_by_ms().has_value();
}
bool is_off(ClockWatch& watch, core::Instant now) { return is_off(watch, clock_at(now), now); }

TEST_CASE("a median needs three peers") {
  ClockWatch watch{500};
  hear(watch, 1, 10'000, noon);
  hear(watch, 2, 10'000, noon);
  CHECK_FALSE(is_off(watch, noon));
  hear(watch, 3, 10'000, noon);
  CHECK(is_off(watch, noon));
}

TEST_CASE("one peer with a wrong clock does not make ours count as off") {
  ClockWatch watch{500};
  hear(watch, 1, {}, noon);
  hear(watch, 2, 3, noon);
  hear(watch, 3, -3'600'000, noon);
  CHECK_FALSE(is_off(watch, noon));
  CHECK(watch.median_ms(clock_at(noon), noon) == 0);
}

TEST_CASE("a clock is off above the limit, and right again within half of it") {
  ClockWatch watch{500};
  for (const std::uint64_t peer : {1, 2, 3}) hear(watch, peer, 500, noon);
  CHECK_FALSE(is_off(watch, noon));
  for (const std::uint64_t peer : {1, 2, 3}) hear(watch, peer, 501, noon);
  CHECK(is_off(watch, noon));
  CHECK(is_off(watch, clock_at(noon, 250ms), noon));
  CHECK_FALSE(is_off(watch, clock_at(noon, 251ms), noon));
  for (const std::uint64_t peer : {1, 2, 3}) answer(watch, peer, noon, 0s);
  CHECK(is_off(watch, clock_at(noon, 1'002ms), noon));
}

TEST_CASE("delayed packets do not make our clock count as off") {
  ClockWatch watch{500};
  for (auto now = noon; now < noon + 60s; now += 250ms) {
    // Every eight seconds one packet is not delayed.
    const bool is_late = (now - noon) % 8s != 0s;
    for (const std::uint64_t peer : {1, 2, 3}) hear(watch, peer, is_late ? -3'000 : -5, now);
    CHECK_FALSE(is_off(watch, now));
    CHECK(watch.median_ms(clock_at(now), now) == 0);
  }
}

TEST_CASE("peers that seem behind are probed, and only the round trip decides") {
  ClockWatch watch{500};
  for (const std::uint64_t peer : {1, 2, 3}) hear(watch, peer, -2'000, noon);
  hear(watch, 4, -3, noon);
  CHECK_FALSE(is_off(watch, noon));
  CHECK(probes(watch, noon) == 3);
  CHECK(probes(watch, noon + 1s) == 0);
  for (const std::uint64_t peer : {1, 2, 3}) answer(watch, peer, noon, 1'500ms);
  CHECK_FALSE(is_off(watch, noon));
  for (const std::uint64_t peer : {1, 2, 3}) answer(watch, peer, noon, 1'499ms);
  CHECK(is_off(watch, noon));
}

TEST_CASE("witnesses count by id, each once") {
  ClockWatch watch{500};
  hear(watch, 1, 9'000, noon);
  REQUIRE(probes(watch, noon) == 1);
  answer(watch, 1, noon, 0s, {{7}, {7}, {1}});
  CHECK_FALSE(is_off(watch, noon + 5s));
  answer(watch, 1, noon, 0s, {{7}, {8}});
  CHECK(is_off(watch, noon + 5s));
}

TEST_CASE("the clock of a peer that gives way to others counts at once") {
  ClockWatch watch{500};
  const auto tell = [&](std::uint64_t lead_ms, core::Instant now) {
    watch.on_heard({1}, clock_at(now, std::chrono::milliseconds{lead_ms}), {lead_ms, true}, now);
  };
  tell(3'600'000, noon);
  tell(3'590'000, noon + 1s);
  CHECK(watch.offset_ms({1}, clock_at(noon + 1s), noon + 1s) == 3'590'000);
  tell(3'589'990, noon + 2s);  // It only waits for real time.
  CHECK(watch.offset_ms({1}, clock_at(noon + 2s), noon + 2s) == 3'590'000);
}

TEST_CASE("a step of our own clock is noticed before the next packet") {
  ClockWatch watch{500};
  for (const std::uint64_t peer : {1, 2, 3}) hear(watch, peer, {}, noon);
  CHECK(probes(watch, noon) == 0);
  CHECK_FALSE(is_off(watch, noon + 1s));
  CHECK(is_off(watch, clock_at(noon + 1s, 600ms), noon + 1s));
  CHECK(is_off(watch, clock_at(noon + 1s, -600ms), noon + 1s));
}

TEST_CASE("after two periods the readings from before a clock was set back do not count") {
  ClockWatch watch{500};
  for (const std::uint64_t peer : {1, 2, 3}) hear(watch, peer, {}, noon);
  for (auto now = noon + 1s; now <= noon + 22s; now += 1s) {
    for (const std::uint64_t peer : {1, 2, 3}) hear(watch, peer, -2'000, now);
    CHECK((watch.offset_ms({1}, clock_at(now), now) == 0) == (now < noon + 22s));
  }
}

TEST_CASE("after a start, one peer that has run for longer is enough to doubt the clock") {
  ClockWatch watch{500};
  CHECK_FALSE(watch.has_met_peer());
  watch.on_heard({2}, clock_at(noon, 45s), {}, noon);
  watch.on_introduced({2}, false);
  CHECK(watch.has_met_peer());
  CHECK_FALSE(is_off(watch, noon));  // It has started later than this node.
  watch.on_heard({3}, clock_at(noon, 45s), {}, noon);
  watch.on_introduced({3}, true);
  CHECK(is_off(watch, noon));
  CHECK(watch.off_by_ms() == 45'000);

  SUBCASE("another one that has run for longer confirms the clock for good") {
    for (const std::uint64_t right : {4, 6, 7, 8, 9}) hear(watch, right, 100, noon);
    watch.on_introduced({4}, true);
    CHECK_FALSE(is_off(watch, noon));
    watch.on_heard({5}, clock_at(noon, 45s), {}, noon);
    watch.on_introduced({5}, true);
    CHECK_FALSE(is_off(watch, noon));
  }
  SUBCASE("our clock is set right") { CHECK_FALSE(is_off(watch, clock_at(noon, 45s), noon)); }
}

TEST_CASE("old readings do not count") {
  ClockWatch watch{500};
  for (const std::uint64_t peer : {1, 2, 3}) hear(watch, peer, 9'000, noon);
  CHECK(is_off(watch, noon + 10s));
  CHECK_FALSE(is_off(watch, noon + 11s));
  CHECK(watch.offset_ms({1}, clock_at(noon), noon) == 9'000);
  CHECK_FALSE(watch.offset_ms({4}, clock_at(noon), noon).has_value());
}

// ---- whose clock was wrong ----------------------------------------------------------------------

using Kind = stability::ClockVerdict::Kind;

// Our stamps are an hour ahead of our clock, which is right.
Kind vote(ClockWatch& watch, core::Instant now, core::Duration stamped = 1h) {
  const auto common = clock_at(now);
  return watch
      .vote({.common = common, .stamped = clock_at(now, stamped), .has_others = true},
            {now, {static_cast<std::int64_t>(common.ms())}})
      .kind;
}

TEST_CASE("a member that hears nobody waits some seconds, then goes on, on trial for a minute") {
  ClockWatch watch{500};
  CHECK(vote(watch, noon) == Kind::soon);
  CHECK(vote(watch, noon + 4s) == Kind::soon);
  CHECK_FALSE(watch.is_on_trial(noon + 4s));
  CHECK(vote(watch, noon + 5s) == Kind::go_on);
  CHECK(watch.is_on_trial(noon + 64s));
  CHECK_FALSE(watch.is_on_trial(noon + 65s));
}

TEST_CASE("the trial ends when another member reads the same") {
  ClockWatch watch{500};
  vote(watch, noon);
  REQUIRE(vote(watch, noon + 5s) == Kind::go_on);
  const auto vote_ahead = [&](core::Instant now) {
    const auto wall = static_cast<std::int64_t>(clock_at(now).ms());
    const auto common = clock_at(now, 1h);
    return watch.vote({common, common, true, false, 3'600'000}, {now, {wall}}).kind;
  };
  CHECK(vote_ahead(noon + 6s) == Kind::agreed);
  CHECK(watch.is_on_trial(noon + 6s));
  watch.on_heard({2}, clock_at(noon + 7s, 1h), {3'600'000, false}, noon + 7s);
  CHECK(vote_ahead(noon + 7s) == Kind::agreed);
  CHECK_FALSE(watch.is_on_trial(noon + 7s));
}

TEST_CASE("a member that fell silent before our clock was set right does not count") {
  ClockWatch watch{500};
  hear(watch, 2, 0, noon);
  CHECK(vote(watch, noon + 1s) == Kind::soon);
  CHECK(vote(watch, noon + 6s) == Kind::go_on);
}

TEST_CASE("a node without other members goes on at once") {
  ClockWatch watch{500};
  const auto verdict = watch.vote({.common = clock_at(noon), .stamped = clock_at(noon, 1h)},
                                  {noon, {static_cast<std::int64_t>(clock_at(noon).ms())}});
  CHECK(verdict == stability::ClockVerdict{Kind::go_on, 3'600'000});
  CHECK_FALSE(watch.is_on_trial(noon));
}

TEST_CASE("with others that were ahead too, a member goes on at once; alone it is set aside") {
  ClockWatch watch{500};
  CHECK(vote(watch, noon, 0s) == Kind::agreed);
  hear(watch, 2, 3'600'000, noon);
  hear(watch, 3, 3'600'000, noon);
  CHECK(vote(watch, noon) == Kind::go_on);
  watch.keep_only([](core::NodeId) { return false; });
  CHECK(vote(watch, noon, 0s) == Kind::agreed);
  hear(watch, 4, {}, noon);
  CHECK(vote(watch, noon) == Kind::soon);  // Others may be heard within seconds.
  CHECK(vote(watch, noon + 5s) == Kind::set_aside);
}

TEST_CASE("stamps agree and wall clocks do not: after ten minutes our clock counts as off") {
  ClockWatch watch{500};
  const auto judge = [&](core::Instant now) {
    for (const std::uint64_t peer : {1, 2})
      watch.on_heard({peer}, clock_at(now), {3'600'000, true}, now);
    probes(watch, now);
    watch.judge(clock_at(now), {now, {static_cast<std::int64_t>(clock_at(now).ms())}});
    return watch.off_by_ms();
  };
  CHECK_FALSE(judge(noon).has_value());
  CHECK_FALSE(judge(noon + 10min).has_value());
  CHECK(judge(noon + 601s) > 3'599'900);
}

}
}
