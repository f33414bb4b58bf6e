#include "telemetry/metrics_page.h"

#include <doctest/doctest.h>

#include <chrono>
#include <string>

namespace starling::telemetry::metrics_page_test {
namespace {

using namespace std::chrono_literals;

// Whether the page has this line.
bool has(const reports::Measurements& from, const std::string& line) {
  return ("\n" + metrics_page(from)).contains("\n" + line + "\n");
}

std::size_t count(const std::string& text, const std::string& part) {
  std::size_t found = 0;
  for (auto at = text.find(part); at != std::string::npos; at = text.find(part, at + 1)) ++found;
  return found;
}

}

TEST_CASE("a metric has one help line, one type, and a line for each value") {
  reports::Measurements from;
  from.node.counters.heartbeats_sent = 4;
  from.node.counters.heartbeats_received = 3;
  CHECK(
      metrics_page(from).contains("# HELP starling_heartbeats_total Heartbeats sent and received.\n"
                                  "# TYPE starling_heartbeats_total counter\n"
                                  "starling_heartbeats_total{direction=\"out\"} 4\n"
                                  "starling_heartbeats_total{direction=\"in\"} 3\n"));
}

TEST_CASE("the page shows the horizon and what waits for it") {
  reports::Measurements from;
  CHECK(has(from, "starling_current 1"));
  CHECK_FALSE(metrics_page(from).contains("starling_horizon_held"));
  from.node.horizon_age = 90s;
  from.node.held_by = node::HorizonHolder{{2}, "edge-e", {1000}, 9s};
  from.node.is_joiner = true;
  CHECK(has(from, "starling_horizon_age_seconds 90"));
  CHECK(has(from, "starling_horizon_held_seconds 9"));
  CHECK(has(from, "starling_rejoining 1"));
  CHECK(has(from, "starling_horizon_held_by_info{peer=\"edge-e\"} 1"));
}

TEST_CASE("labels that are known only at run time") {
  reports::Measurements from;
  from.daemon.version = "1.2.3";
  from.daemon.memory_parts = {{"clients", 4096}};
  from.daemon.rejected = {{"protocol", 7}};
  CHECK(metrics_page(from).contains("version=\"1.2.3\""));
  CHECK(has(from, "starling_memory_budget_bytes{part=\"clients\"} 4096"));
  CHECK(has(from, "starling_resp_rejected_total{reason=\"protocol\"} 7"));
}

TEST_CASE("only the busiest links have series of their own, and metered ones come first") {
  reports::Measurements from;
  for (std::uint64_t id = 1; id <= 100; ++id) {
    auto& member = from.node.members.emplace_back();
    member.id = {id};
    member.name = std::to_string(id);
    from.daemon.link_costs[{id}] = {.traffic = {id, 0}, .is_metered = id <= 2, .monthly_bytes = id};
  }
  const auto page = metrics_page(from);
  CHECK(count(page, "starling_link_bytes_total{") == 2 * peers_labelled_max);
  CHECK(page.contains("starling_link_monthly_bytes{peer=\"1\""));
  CHECK(page.contains("starling_link_monthly_bytes{peer=\"100\""));
  CHECK_FALSE(page.contains("{peer=\"3\""));
  CHECK(has(from, "starling_metered_monthly_bytes 3"));
}

TEST_CASE("the peers whose clocks differ most have a series of their own, with an escaped name") {
  reports::Measurements from;
  for (int i = 0; i < 40; ++i) {
    node::MemberStatus member;
    member.name = std::to_string(i);
    member.offset_ms = -i;
    from.node.members.push_back(member);
  }
  from.node.members.back().name = "a\"b\\c\nd";
  const auto page = metrics_page(from);
  CHECK(count(page, "starling_clock_skew_seconds{peer=") == peers_labelled_max);
  CHECK(page.contains("{peer=\"a\\\"b\\\\c\\nd\"} -0.039\n"));
  CHECK_FALSE(page.contains("{peer=\"0\"}"));
}

}
