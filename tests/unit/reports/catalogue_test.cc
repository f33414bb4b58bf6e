#include "reports/catalogue.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>
#include <set>

namespace starling::reports::catalogue_test {
namespace {

using namespace std::chrono_literals;

const Metric& metric(std::string_view path) {
  const auto found = std::ranges::find_if(
      catalogue(), [path](const Metric& other) { return other.path() == path; });
  REQUIRE(found != catalogue().end());
  return *found;
}

}

TEST_CASE("every metric has a path of its own, and every family one help text") {
  std::set<std::string> paths;
  std::set<std::string> metrics;
  std::string family;
  for (const auto& row : catalogue()) {
    const auto path = row.path();
    CAPTURE(path);
    CHECK(paths.insert(path).second);
    // A row without a help text continues the family of the row above it.
    if (row.help.empty()) {
      CHECK(row.family_name() == family);
    } else {
      family = row.family_name();
      CHECK(metrics.insert(family).second);
      CHECK(row.help.ends_with('.'));
    }
    CHECK(row.family.empty() == row.label.empty());
  }
}

TEST_CASE("the names of metrics follow the conventions of Prometheus") {
  CHECK(metric("uptime_ms").family_name() == "starling_uptime_seconds");
  CHECK(metric("cut").family_name() == "starling_cut_timestamp_seconds");
  CHECK(metric("counters.purged").family_name() == "starling_purged_total");
  CHECK(metric("counters.rumours_sent").family_name() == "starling_rumours_total");
  for (const auto& row : catalogue()) {
    const auto name = row.family_name();
    CAPTURE(name);
    CHECK(name.ends_with("_total") == row.is_counter);
    CHECK(std::ranges::all_of(name, [](char byte) {
      return (byte >= 'a' && byte <= 'z') || (byte >= '0' && byte <= '9') || byte == '_';
    }));
  }
}

TEST_CASE("metrics are read from the measurements") {
  Measurements from;
  CHECK(metric("horizon_age_ms").text(from).empty());
  CHECK(metric("disk_free_ratio").text(from).empty());
  from.node.horizon_age = 90s;
  from.node.is_frozen = true;
  from.node.counters.purged = 12;
  from.node.members = {
      {.id = {1}, .name = "a", .address = {}, .is_self = true},
      {.id = {2}, .name = "b", .address = {}, .equal_at = core::Cut{7}, .offset_ms = -30},
      {.id = {3}, .name = "c", .address = {}, .equal_at = core::Cut{7}, .differs = true}};
  from.daemon.client_bytes = {3, 4};
  CHECK(metric("horizon_age_ms").text(from) == "90000");
  CHECK(metric("frozen").text(from) == "1");
  CHECK(metric("counters.purged").text(from) == "12");
  CHECK(metric("members_alive").text(from) == "3");
  CHECK(metric("members_equal").text(from) == "1");
  CHECK(metric("clock_offset_max_ms").text(from) == "30");
  CHECK(metric("counters.client_bytes_out").text(from) == "4");
}

}
