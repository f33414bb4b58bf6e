#include "tools/starling/format/rescued.h"

#include <doctest/doctest.h>

#include <nlohmann/json.hpp>

namespace starling::cli::rescued_test {
namespace {

using Json = nlohmann::json;
using Row = std::vector<std::string>;

Json side(std::uint64_t bytes) {
  return {{"hlc", "1800000000120+0"}, {"origin", "edge-z"}, {"age_ms", 9800}, {"bytes", bytes}};
}

api::Rescued rescued(const char* outcome, Json present = nullptr) {
  const Json object{{"type", "rescued"},
                    {"key", "k"},
                    {"outcome", outcome},
                    {"rescued", side(7)},
                    {"present", present}};
  const auto item = parse_rescue_item(object.dump());
  REQUIRE(item);
  return std::get<api::Rescued>(*item);
}

}

TEST_CASE("a row shows the rescued record and the one that the node holds now") {
  CHECK(row_of(rescued("waits")) == Row{"k", "08:00:00.120 UTC", "edge-z", "7", "nothing", "–"});
  CHECK(row_of(rescued("waits", side(2048)))[4] == "older: 2.0 KiB, 9.8 s ago by edge-z");
  CHECK(row_of(rescued("newer_here", side(1)))[4].starts_with("newer: "));
  CHECK(row_of(rescued("ahead", side(1)))[4].starts_with("stamped in the future: "));
  auto grave = side(0);
  grave["tombstone"] = true;
  CHECK(row_of(rescued("newer_here", grave))[4] == "newer: deleted, 9.8 s ago by edge-z");
  CHECK(row_of(rescued("written", side(1)))[4] == "applied");
  CHECK(row_of(rescued("discarded"))[4] == "discarded");
  CHECK(plain_row(rescued("waits", side(1))) ==
        Row{"k", "waits", "1800000000120+0", "edge-z", "7", "1800000000120+0", "edge-z", ""});
}

TEST_CASE("a key that is not on the list and a corrupt record are shown as such") {
  const auto item =
      parse_rescue_item(R"({"type":"rescued","key_b64":"/w==","outcome":"not_listed"})");
  REQUIRE(item);
  CHECK(row_of(std::get<api::Rescued>(*item)) ==
        Row{"\\xff", "–", "–", "–", "not on the list", "–"});
  const auto corrupt =
      parse_rescue_item(R"({"type":"rescued","key":"k","outcome":"corrupt","rescued":null})");
  REQUIRE(corrupt);
  CHECK(row_of(std::get<api::Rescued>(*corrupt))[4] == "the rescued record is corrupt");
}

TEST_CASE("the totals say what was done, and how many records are left") {
  const auto item = parse_rescue_item(
      R"({"type":"summary","shown":5,"written":3120,"newer_here":4,"kept":1,"left":5,)"
      R"("next":"z","failure":""})");
  REQUIRE(item);
  const auto& totals = std::get<api::RescueSummary>(*item);
  CHECK(totals.next.value() == "z");
  CHECK(totals_text(totals) ==
        "3,120 applied, 4 kept, because this node holds a newer record, "
        "1 kept, because they could not be written; 5 left on the list");
  CHECK(totals_text({}) == "nothing to do; 0 left on the list");
}

TEST_CASE("a malformed reply is an error") {
  for (const auto* text : {"", "[]", "{}", R"({"type":"rescued"})"}) {
    CHECK_FALSE(parse_rescue_item(text));
  }
}

TEST_CASE("a TTL that stays on the list is not blamed on a newer write") {
  auto one = rescued("newer_here");
  CHECK(row_of(one)[4] == "a newer write to the key");
  one.listing.rescued->ttl_only = true;
  CHECK(row_of(one)[4] == "the data, without this TTL");
}

}
