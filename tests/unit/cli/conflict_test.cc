#include "tools/starling/format/conflict.h"

#include <doctest/doctest.h>

#include <nlohmann/json.hpp>

namespace starling::cli::conflict_test {
namespace {

using Json = nlohmann::json;
using Row = std::vector<std::string>;

Json side(const char* origin, std::uint64_t bytes) {
  return {{"hlc", "1800000000120+0"}, {"origin", origin}, {"age_ms", 9800}, {"bytes", bytes}};
}

Json entry() {
  return {{"type", "conflict"},
          {"key", "k"},
          {"lost", side("edge-a", 2048)},
          {"won", side("edge-b", 0)},
          {"found_age_ms", 1000}};
}

api::Conflict conflict_of(const Json& object) {
  return std::get<api::Conflict>(parse_conflict_item(object.dump()).value());
}

}

TEST_CASE("a row shows what was lost, when and by whom, and who won") {
  const auto conflict = conflict_of(entry());
  CHECK(row_of(conflict) == Row{"k", "2.0 KiB", "08:00:00.120 UTC by edge-a",
                                "08:00:00.120 UTC by edge-b", "1.0 s ago"});
  CHECK(plain_row(conflict) ==
        Row{"k", "1800000000120+0", "edge-a", "2048", "1800000000120+0", "edge-b", ""});
  auto deleted = entry();
  deleted["lost"]["tombstone"] = true;
  CHECK(row_of(conflict_of(deleted))[1] == "a delete");
}

TEST_CASE("values of any bytes are read, and other replies are refused") {
  auto with_value = entry();
  with_value["value_b64"] = "/w==";
  CHECK(conflict_of(with_value).value.value() == "\xFF");
  const auto totals = parse_conflict_item(R"({"type":"summary","more":true,"restored":false})");
  REQUIRE(totals);
  CHECK(std::get<api::ConflictSummary>(*totals).more);
  for (const auto* text : {"", "[]", "{}", R"({"type":"conflict","key":"k"})"}) {
    CHECK_FALSE(parse_conflict_item(text));
  }
}

}
