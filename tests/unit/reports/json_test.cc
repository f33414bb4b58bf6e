#include "reports/json.h"

#include <doctest/doctest.h>

#include <algorithm>

#include "api/json.h"
#include "api/members.h"
#include "api/status.h"
#include "reports/findings.h"

namespace starling::reports::json_test {

TEST_CASE("the metric catalogue has every metric that the CLI reads from a status") {
  const auto sent = api::parse_json(status_json(Measurements{}));
  const auto check_fields = [](const api::Json& expected, const api::Json& object) {
    for (const auto& field : expected.items()) {
      CAPTURE(field.key());
      REQUIRE(object.contains(field.key()));
      const auto& value = object[field.key()];
      CHECK(value.is_boolean() == field.value().is_boolean());
      CHECK(!value.is_number_float());
    }
  };
  check_fields(api::encode(api::StatusGauges{}), sent);
  check_fields(api::encode(api::StatusCounters{}), sent.at("counters"));
}

TEST_CASE("a status is read with its state, gauges and counters") {
  Measurements from;
  from.node.name = "edge-a";
  from.node.tombstones = 3;
  from.node.counters.exchanged_in = 7;
  const auto status = api::parse<api::Status>(status_json(from)).value();
  CHECK(status.name == "edge-a");
  CHECK(status.tombstones == 3);
  CHECK(status.counters.exchanged_in == 7);
}

TEST_CASE("every code of a problem belongs to a condition") {
  CHECK(std::size(problem_codes) == spellings(api::MemberProblem{}).size());
}

TEST_CASE("a survey has no metrics for a member that has not answered") {
  node::MetricsReport report;
  report.members = {{1}, {2}};
  report.answers.push_back({.roster_index = 1, .keys = 5});
  const auto json = api::parse_json(survey_json(report, {}));
  CHECK(json.at("members").at(0).size() == 3);
  const auto member = api::decode<api::Survey>(json).value().members.at(1);
  CHECK(member.answer.keys.value() == 5);
  CHECK(!member.answer.record_lag_p99_ms);
}

}
