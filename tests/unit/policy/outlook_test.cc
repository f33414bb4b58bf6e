#include "policy/outlook.h"

#include <doctest/doctest.h>

#include "core/hybrid_clock.h"
#include "core/prng.h"

namespace starling::policy::outlook_test {
namespace {

constexpr std::int64_t noon = 20'000 * 24 + 12;  // In hours.
constexpr core::WallTime now{noon * hour_ms};

HourlySeries series_of(std::int64_t days, core::FunctionRef<std::int64_t(std::int64_t)> change) {
  HourlySeries series{{noon - days * 24, 1'000'000}};
  for (auto at = noon - days * 24; at < noon; ++at) series[at + 1] = series[at] + change(at);
  return series;
}

const auto shop_hours = [](std::int64_t at) {
  return at % 24 >= 8 && at % 24 < 18 ? 500 + at % 7 : 0;
};

}

TEST_CASE("a daily pattern is forecast, but only after seven scored days") {
  const auto young = forecast(series_of(9, shop_hours), 70, now);
  CHECK(young.days_scored == 6);
  CHECK_FALSE(young.error.has_value());
  CHECK(young.in_an_hour == 70);

  auto series = series_of(10, shop_hours);
  std::erase_if(series, [](const auto& one) { return one.first % 24 < 6; });  // Off at night.
  const auto scored = forecast(series, 70, now);
  CHECK(scored.error.value() < 10);
  CHECK(std::abs(scored.in_an_hour - 573) <= 3);
}

TEST_CASE("chance is not forecast") {
  core::Prng dice{1};
  const auto found = forecast(
      series_of(10, [&](auto) { return static_cast<std::int64_t>(dice.below(201)) - 100; }), 5000,
      now);
  CHECK(found.error.value() > 1000);
  CHECK(found.in_an_hour == 5000);
}

TEST_CASE("the time until a limit lies between those of two slopes") {
  const auto series = series_of(8, [](auto at) { return at >= noon - 72 ? 70 : 0; });
  const auto left = hours_until(series, series.at(noon), now, series.at(noon) + 2100).value();
  CHECK(left.least == 30);
  CHECK(left.most == 70);
  CHECK_FALSE(hours_until(series, 0, now, 100).has_value());
  CHECK_FALSE(hours_until(series_of(2, shop_hours), 2'000'000, now, 3'000'000).has_value());
}

TEST_CASE(
    "in an hour the disk is forecast, a held horizon is older, and a recent violation counts") {
  node::Status status;
  status.roster_members = 1;
  status.disk_total_bytes = 100;
  status.disk_free_bytes = 20;
  status.held_by = {{2}, "edge-d", {}, std::chrono::minutes{30}};
  const Facts facts{.node = status, .now = now};
  const Specification rules{.id = "E",
                            .rules = {{Check::disk, 15},
                                      {Check::horizon, hour_ms},
                                      {Check::clock, 250},
                                      {Check::conflicts, 0}}};
  const Enforcer::FollowedDocument standing{rules, judge(rules, facts)};
  Observations recent;
  recent.add(
      entry_of({"E", Check::clock, {1}, core::WallTime{now.ms - hour_ms + 1}, "", 400}, now));
  recent.add(entry_of({"E", Check::conflicts, {1}, core::WallTime{now.ms - hour_ms}, "", 9}, now));
  CHECK(standing.compliance.proven == 1000);
  CHECK(judge_in_an_hour(standing, facts, {80, 85}, recent).proven == 500);
  CHECK(judge_in_an_hour(standing, facts, {80, 86}, recent).proven == 250);
}

TEST_CASE("a short history is enough only while it reaches back to the first start") {
  node::Status status;
  status.hlc = core::hlc_of(now);
  status.history.reach.back() = {(noon - 1) * 3600};
  CHECK_FALSE(measure_history(status, now).is_enough);
  status.history.is_on = true;
  CHECK(measure_history(status, {now.ms - hour_ms}).is_enough);
  CHECK_FALSE(measure_history(status, {now.ms - 2 * hour_ms}).is_enough);
  const auto whole_ms = measure_history(status, now).value.value();
  status.history.unreadable_seconds = 3000;
  CHECK(measure_history(status, now).value == whole_ms - 3'000'000);
  CHECK_FALSE(measure_history(status, {now.ms - hour_ms}).is_enough);
  status.history.has_erased_prefix = true;
  CHECK(measure_history(status, now).about == "(excluding gaps, except for erased prefixes)");
}

}
