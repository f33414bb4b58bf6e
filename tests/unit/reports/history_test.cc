#include "reports/history.h"

#include <doctest/doctest.h>

#include <chrono>
#include <nlohmann/json.hpp>

namespace starling::reports::history_test {
namespace {

using Json = nlohmann::json;

constexpr std::int64_t noon_ms = 1'800'000'000'000;

core::WallTime minute(std::int64_t number, std::int64_t ms = 0) {
  return {noon_ms + number * 60'000 + ms};
}

Measurements measured(std::uint64_t commands) {
  Measurements from;
  from.daemon.commands = commands;
  from.daemon.resident_bytes = 5'000'000;
  return from;
}

Json series(const History& history, const char* name) {
  return Json::parse(history.json())["series"][name];
}

}

TEST_CASE("each minute has one sample; counters are given per second, and gaps as null") {
  History history;
  history.sample(measured(100), minute(0));
  history.sample(measured(400), minute(0, 30'000));
  history.sample(measured(700), minute(1));
  history.sample(measured(1000), minute(4));
  history.sample(measured(1600), minute(5));
  CHECK(series(history, "commands") == Json{nullptr, 10, nullptr, nullptr, nullptr, 10});
  CHECK(series(history, "resident_bytes") ==
        Json{5'000'000, 5'000'000, nullptr, nullptr, 5'000'000, 5'000'000});
  CHECK(series(history, "record_lag_p50_ms")[0].is_null());
  CHECK(Json::parse(history.json())["end_s"] == minute(5).ms / 1000);
}

TEST_CASE("after a day the oldest samples go; a clock that is set back begins anew") {
  History history;
  const auto before = history.bytes();
  CHECK(before < 2 * 1024 * 1024);
  for (std::int64_t at = 0; at < 2000; ++at) history.sample(measured(60), minute(at));
  CHECK(series(history, "commands").size() == History::minutes);
  CHECK(history.bytes() == before);
  history.sample(measured(60), minute(100'000));  // Away for weeks.
  CHECK(series(history, "resident_bytes").size() == History::minutes);
  CHECK(series(history, "resident_bytes")[5].is_null());
  history.sample(measured(60), minute(-5));
  CHECK(series(history, "commands").size() == 1);
}

}
