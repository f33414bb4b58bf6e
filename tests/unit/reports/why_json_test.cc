#include <doctest/doctest.h>

#include <nlohmann/json.hpp>

#include "core/key.h"
#include "reports/json.h"

namespace starling::reports::why_json_test {
namespace {

using Contact = node::WhyRow::Contact;
using Json = nlohmann::json;
using node::Holding;

constexpr std::uint64_t noon_ms = 1'800'000'000'000;

core::RecordHead head(std::uint64_t ms, std::uint64_t origin, std::uint64_t value_hash = 5) {
  return {.stamp = {core::Hlc::from_ms(ms), {origin}}, .value_hash = value_hash};
}
core::RecordHead grave(std::uint64_t ms, std::uint64_t origin) {
  return {.stamp = {core::Hlc::from_ms(ms), {origin}}, .tombstone = true};
}

node::WhyRow row(std::uint64_t id, Holding holding, std::optional<core::RecordHead> head = {}) {
  return {.id = {id},
          .name = "n" + std::to_string(id),
          .contact = Contact::answered,
          .finding = {.holding = holding, .head = head}};
}
node::WhyRow found(std::uint64_t id, const core::RecordHead& head) {
  return row(id, Holding::found, head);
}
node::WhyRow lost(std::uint64_t id, Contact contact) {
  return {.id = {id}, .name = "n" + std::to_string(id), .contact = contact};
}

Json json_of(std::vector<node::WhyRow> rows, core::Hlc horizon = {}) {
  const node::WhyReport report{core::encode_key("k"), horizon, std::move(rows)};
  return Json::parse(
      why_json(report, {{{1}, "edge-a"}}, core::Hlc::from_ms(noon_ms), Values::shown));
}

// The verdicts of all rows, such as "wins loses/hlc missing".
std::string verdicts(const Json& json) {
  std::string words;
  for (const auto& one : json["members"]) {
    if (!words.empty()) words += ' ';
    words += one["verdict"].get<std::string>();
    if (one.contains("because")) words += "/" + one["because"].get<std::string>();
  }
  return words;
}

}

TEST_CASE("the larger stamp wins; ties are broken by origin, value hash and flags, in this order") {
  const auto rule = [](const core::RecordHead& winner, const core::RecordHead& loser) {
    const auto json = json_of({found(1, loser), found(2, winner)});
    CHECK(json["equal"] == false);
    CHECK(verdicts(json) == "loses/" + json["rule"].get<std::string>() + " wins");
    return json["rule"].get<std::string>();
  };
  CHECK(rule(head(2, 1), head(1, 9)) == "hlc");
  CHECK(rule(head(1, 9), head(1, 2)) == "origin");
  CHECK(rule(head(1, 1, 6), head(1, 1, 5)) == "value_hash");
  auto expiring = head(1, 1);
  expiring.expiry_ms = 7;
  CHECK(rule(expiring, head(1, 1)) == "flags");
}

TEST_CASE("the rule is the one between the winner and the second largest record") {
  const auto json = json_of({found(1, head(5, 9)), found(2, head(5, 2)), found(3, head(1, 3))});
  CHECK(json["rule"] == "origin");
  CHECK(verdicts(json) == "wins loses/origin loses/hlc");
}

TEST_CASE("members are equal if all hold the same record, or none of them any") {
  CHECK(json_of({found(1, head(1, 1)), found(2, head(1, 1))})["equal"] == true);
  CHECK(json_of({found(1, head(1, 1)), found(2, head(1, 1))})["rule"] == "only");
  const auto nothing = json_of({row(1, Holding::absent), row(2, Holding::absent)});
  CHECK(nothing["equal"] == true);
  CHECK(nothing["rule"] == "no_record");
}

TEST_CASE("a member without the record differs, unless the record may have been purged") {
  const auto missing = [](const core::RecordHead& held, std::uint64_t horizon_ms) {
    return verdicts(
        json_of({found(1, held), row(2, Holding::absent)}, core::Hlc::from_ms(horizon_ms)));
  };
  CHECK(missing(head(5, 1), 9) == "wins missing");
  CHECK(missing(grave(5, 1), 4) == "wins missing");
  CHECK(missing(grave(5, 1), 5) == "wins agrees");
  auto expiring = head(5, 1);
  expiring.expiry_ms = 8;
  CHECK(missing(expiring, 7) == "wins missing");
  CHECK(missing(expiring, 8) == "wins agrees");
}

TEST_CASE("members that could not answer are shown as unknown, and the result is not equal") {
  const auto json = json_of({found(1, head(1, 1)), lost(2, Contact::unlinked),
                             lost(3, Contact::silent), row(4, Holding::loading),
                             row(5, Holding::busy), row(6, Holding::corrupt, head(9, 1))});
  CHECK(verdicts(json) == "wins unknown unknown unknown unknown corrupt");
  CHECK(json["equal"] == false);
  std::string answers;
  for (const auto& one : json["members"]) answers += one["answer"].get<std::string>() + " ";
  CHECK(answers == "found unlinked silent loading busy corrupt ");
  CHECK(json["members"][1].contains("hlc") == false);
}

TEST_CASE("a row shows the record and the state of its node") {
  auto one = found(1, head(noon_ms - 1500, 1, 0xabc));
  one.is_self = true;
  one.finding.head->expiry_ms = noon_ms;
  one.finding.value_bytes = 42;
  one.finding.is_rescued = one.finding.is_frozen = true;
  one.finding.is_current = false;
  const auto json = json_of({one}, core::Hlc::from_ms(noon_ms));
  CHECK(json["below_horizon"] == true);
  CHECK(json["horizon"] == "1800000000000+0");
  CHECK(json["members"][0] == Json({{"name", "n1"},
                                    {"id", "0000000000000001"},
                                    {"self", true},
                                    {"answer", "found"},
                                    {"verdict", "wins"},
                                    {"hlc", "1799999998500+0"},
                                    {"origin", "edge-a"},
                                    {"age_ms", 1500},
                                    {"bytes", 42},
                                    {"tombstone", false},
                                    {"expiry", noon_ms},
                                    {"hash", "0000000000000abc"},
                                    {"expired", true},
                                    {"rescued", true},
                                    {"frozen", true},
                                    {"behind", true}}));
}

TEST_CASE("the size of an expired string that arrived without its value is unknown") {
  auto expired = head(noon_ms - 9, 1);
  expired.expiry_ms = noon_ms - 1;
  auto writer = found(1, expired);
  writer.finding.value_bytes = 100;
  const auto json = json_of({writer, found(2, expired)});
  CHECK(json["members"][0]["bytes"] == 100);
  CHECK(json["members"][1]["bytes"].is_null());
}

}
