#include "tools/starling/format/report_file.h"

#include <doctest/doctest.h>

#include "api/json.h"

namespace starling::cli::report_file_test {
namespace {

constexpr std::uint64_t noon_ms = 1'800'000'000'000;

SignedReport report() {
  api::Json json{{"type", "report"}, {"begin_ms", noon_ms - 3'600'000}, {"end_ms", noon_ms}};
  json["node"] = {{"name", "edge-a"}, {"id", "0f"}, {"started_ms", noon_ms - 7'200'000}};
  json["violations"] = {{{"specification", "EDGE"},
                         {"check", "clock"},
                         {"from_ms", noon_ms - 60'000},
                         {"until_ms", api::Json()},
                         {"evidence", "400 ms <b>to</b> edge-d"}}};
  json["hours"] = {
      {{"from_ms", noon_ms - 3'600'000}, {"until_ms", noon_ms - 2'340'000}, {"rules_score", 750}},
      {{"from_ms", noon_ms - 2'040'000}, {"until_ms", noon_ms}, {"rules_score", 1000}}};
  return {json.dump(), ""};
}

bool has(const std::string& file, const char* text) {
  if (file.contains(text)) return true;
  MESSAGE(file);
  return false;
}

}

TEST_CASE("a report names violations, the worst of each hour, and its gaps") {
  const auto text = report_file(report(), ReportFormat::text);
  CHECK(has(text, "Report for edge-a, 2027-01-15 07:00:00 to 2027-01-15 08:00:00 UTC"));
  CHECK(has(text, "ongoing"));
  CHECK(has(text, "75.0 %"));
  CHECK(has(text, "2027-01-15 07:21:00  2027-01-15 07:26:00  metrics: the daemon was not running"));
  const auto page = report_file(report(), ReportFormat::html);
  CHECK(has(page, "&lt;b>to&lt;/b>"));
  CHECK(page.starts_with("<!doctype html>"));
}

TEST_CASE("a negative time or metric is shown as zero, and a missing metric as unknown") {
  const std::string data =
      R"({"type":"report","begin_ms":-5,"hours":[{"from_ms":-5,"members_alive":-1}]})";
  const std::string zeros =
      R"({"type":"report","begin_ms":0,"hours":[{"from_ms":0,"members_alive":0}]})";
  const auto text_of = [](const std::string& line) {
    const auto file = report_file({line, ""}, ReportFormat::text);
    return file.substr(0, file.find(line));
  };
  CHECK(text_of(data) == text_of(zeros));
  CHECK(has(text_of(data), "?"));
}

TEST_CASE("the data is found in every format, and survives it") {
  for (const auto format : {ReportFormat::text, ReportFormat::json, ReportFormat::html}) {
    const auto found = find_report(report_file(report(), format));
    REQUIRE(found.has_value());
    CHECK(found->data == report().data);
  }
  CHECK_FALSE(find_report("").has_value());
  CHECK_FALSE(find_report("\n\nno report").has_value());
}

TEST_CASE("deeply nested JSON in a file is refused") {
  const auto nested = std::string(200'000, '[') + std::string(200'000, ']');
  const auto signature = R"({"type":"signature","a":)" + nested + R"(,"b":1,"c":2,"d":3})";
  CHECK_FALSE(verify_report(report().data + "\n" + signature).has_value());
}

TEST_CASE("an object with more names than any report has is refused, but a long list is not") {
  std::string names = R"({"a":1)";
  std::string list = "[1";
  for (int i = 0; i < 9000; ++i) {
    names += R"(,"a":1)";
    list += R"(,{"a":1})";
  }
  CHECK(api::parse_json(names + "}").is_discarded());
  CHECK(api::parse_json(list + "]").size() == 9001);
}

TEST_CASE("what nobody has signed is refused, and no data can break the formatting") {
  CHECK(verify_report(report_file(report(), ReportFormat::json)).error().what.contains("missing"));
  for (const auto* const rest :
       {"", "}", R"("hours":7})", R"("hours":[null,{"from_ms":-1,"rules_score":{}}]})",
        R"("hours":[{"record_lag_p99":18446744073709551615}]})",
        R"("specifications":[1,{"versions":[{}]}],"members":[null]})"}) {
    const auto data = std::string{R"({"type":"report",)"} + rest;
    CHECK(report_file({data, ""}, ReportFormat::text).contains("Report for"));
    const auto forged = data + "\n" + R"({"type":"signature","public_key":"AAAA","signature":7})";
    CHECK_FALSE(verify_report(forged).has_value());
  }
}

}
