#include "tools/starling/format/key_report.h"

#include <doctest/doctest.h>

#include <nlohmann/json.hpp>

namespace starling::cli::key_report_test {
namespace {

using Json = nlohmann::json;
using Row = std::vector<std::string>;

Json row(const char* name, const char* verdict) {
  Json one{{"name", name},
           {"id", name},
           {"self", std::string{name} == "edge-a"},
           {"answer", "found"},
           {"verdict", verdict},
           {"hlc", "1800000000120+3"},
           {"origin", "edge-b"},
           {"age_ms", 9800},
           {"bytes", 1234},
           {"hash", "00112233445566ff"}};
  if (std::string{verdict} == "loses") one["because"] = "hlc";
  return one;
}
Json silent(const char* name) {
  return {{"name", name}, {"answer", "silent"}, {"verdict", "unknown"}};
}
Json absent(const char* name, const char* verdict) {
  return {{"name", name}, {"answer", "absent"}, {"verdict", verdict}};
}

KeyReport key_report_of(Json members, bool is_equal, const char* rule) {
  const Json object{{"type", "why"},     {"key", "k"},       {"equal", is_equal},
                    {"rule", rule},      {"horizon", "0+0"}, {"below_horizon", true},
                    {"members", members}};
  const auto parsed = parse_key_report(object.dump());
  REQUIRE(parsed);
  return *parsed;
}

std::string all_of(const std::vector<std::string>& lines) {
  std::string text;
  for (const auto& line : lines) text += line + "\n";
  return text;
}

}

TEST_CASE("a row shows stamp, origin, bytes, hash and verdict") {
  const auto key_report =
      key_report_of({row("edge-a", "loses"), row("edge-b", "wins")}, false, "hlc");
  CHECK(row_of(key_report.members[0]) ==
        Row{"edge-a", "08:00:00.120 UTC", "edge-b", "1,234", "00112233…", "loses (older)"});
  CHECK(row_of(key_report.members[1])[5] == "wins");
  CHECK(plain_row(key_report.members[0]) == Row{"edge-a", "found", "loses", "hlc",
                                                "1800000000120+3", "edge-b", "1234",
                                                "00112233445566ff", "", ""});
}

TEST_CASE("rows of a member without a record, of a deleted key, and of a silent member") {
  auto grave = row("edge-b", "wins");
  grave["tombstone"] = true;
  grave["rescued"] = grave["behind"] = grave["frozen"] = true;
  const auto key_report =
      key_report_of({absent("edge-a", "missing"), grave, silent("edge-c")}, false, "only");
  CHECK(row_of(key_report.members[0]) == Row{"edge-a", "–", "–", "–", "–", "missing"});
  const auto shown = row_of(key_report.members[1]);
  CHECK(shown[3] == "deleted");
  CHECK(shown[4] == "–");
  CHECK(shown[5] == "wins, frozen, behind, another version rescued");
  CHECK(row_of(key_report.members[2])[5] == "?  did not respond in time");
}

TEST_CASE(
    "the verdict names the rule, the members that get the winning record, and the next command") {
  const auto key_report =
      key_report_of({row("edge-a", "loses"), row("edge-b", "wins")}, false, "hlc");
  CHECK(all_of(verdict_lines(key_report)) ==
        "rule: the later write wins. edge-a will receive it in the next repair.\n");
  CHECK(next_step(key_report) == "starling check --all --within 30s");
  const auto both = key_report_of(
      {row("edge-a", "wins"), absent("edge-b", "missing"), row("edge-c", "loses")}, false, "hlc");
  CHECK(all_of(verdict_lines(both))
            .ends_with("edge-b and edge-c will receive it in the next repair.\n"));
  CHECK(next_step(both).ends_with("starling diff edge-b"));
}

TEST_CASE("when all members agree, the verdict says who wrote the record and suggests no command") {
  const auto key_report =
      key_report_of({row("edge-a", "wins"), row("edge-b", "wins")}, true, "only");
  CHECK(all_of(verdict_lines(key_report)) == "All members agree; written 9.8 s ago by edge-b.\n");
  CHECK(next_step(key_report).empty());
  const auto nobody = key_report_of(Json::array({absent("edge-a", "agrees")}), true, "no_record");
  CHECK(all_of(verdict_lines(nobody)) == "rule: no member holds this key.\n");
}

TEST_CASE("a key does not count as absent unless all members have answered") {
  const auto headline = [](const Json& first) {
    return verdict_lines(key_report_of({first, silent("edge-b")}, false, "unknown")).front();
  };
  CHECK(headline(silent("edge-a")) == "unknown: no member responded.");
  CHECK(headline(absent("edge-a", "agrees")) ==
        "unknown: only members that did not respond might hold this key.");
  CHECK(headline(absent("edge-a", "corrupt")).contains("corrupt"));
}

TEST_CASE("members that are frozen, silent, or have rescued another version are named") {
  auto frozen = row("edge-b", "loses");
  frozen["frozen"] = true;
  auto key_report = key_report_of({row("edge-a", "wins"), frozen, silent("edge-c")}, false, "hlc");
  CHECK(all_of(verdict_lines(key_report)) ==
        "rule: the later write wins.\n"
        "edge-b is frozen and receives no records until you run `starling node thaw`.\n"
        "edge-c could not be checked: did not respond in time.\n");
  key_report.members[0].state.rescued = true;
  CHECK(all_of(verdict_lines(key_report))
            .ends_with("Another version is on the rescue list of edge-a.\n"));
  CHECK(next_step(key_report) == "starling conflicts rescue list");
  const auto unlinked = key_report_of({row("edge-a", "wins"), silent("edge-c")}, false, "only");
  CHECK(next_step(unlinked) == "starling members");
}

TEST_CASE("a record below the horizon is not sent by members that are behind") {
  auto behind = row("edge-b", "wins");
  behind["behind"] = true;
  const auto key_report = key_report_of({row("edge-a", "loses"), behind}, false, "hlc");
  CHECK(all_of(verdict_lines(key_report)) ==
        "rule: the later write wins.\n"
        "This record is not replicated, because it is older than the horizon and every member that "
        "holds it is behind.\n");
  const auto current =
      key_report_of({row("edge-a", "loses"), behind, row("edge-c", "wins")}, false, "hlc");
  CHECK(all_of(verdict_lines(current)).ends_with("edge-a will receive it in the next repair.\n"));
}

TEST_CASE("two different records with one stamp are called corruption") {
  auto other = row("edge-b", "loses");
  other["because"] = "value_hash";
  const auto key_report = key_report_of({row("edge-a", "wins"), other}, false, "value_hash");
  CHECK(
      verdict_lines(key_report)
          .front()
          .starts_with("rule: different records have the same stamp, which indicates corruption."));
  CHECK(row_of(key_report.members[1])[5] == "loses (same stamp, different bytes: corruption)");
}

TEST_CASE("a malformed reply is an error, and bytes from a node cannot control the terminal") {
  for (const auto* text : {"", "[]", "{}", R"({"type":"why"})", R"({"type":"why","members":[]})",
                           R"({"type":"why","members":[],"key_b64":"?"})"}) {
    CHECK_FALSE(parse_key_report(text));
  }
  auto evil = row("\x1b[2J", "wins");
  evil["origin"] = evil["hlc"] = evil["hash"] = evil["answer"] = "\x1b[2J";
  const auto key_report = key_report_of(Json::array({evil}), false, "only");
  for (const auto& cells : {row_of(key_report.members[0]), plain_row(key_report.members[0]),
                            verdict_lines(key_report)}) {
    for (const auto& cell : cells) CHECK(cell.find('\x1b') == std::string::npos);
  }
}

TEST_CASE("an unknown size is not shown as zero") {
  auto stub = row("edge-a", "wins");
  stub["bytes"] = nullptr;
  const auto holder = key_report_of(Json::array({stub}), true, "only").members[0];
  CHECK(row_of(holder)[3] == "–");
  CHECK(plain_row(holder)[6].empty());
}

TEST_CASE("no repair is promised to a full disk, or from a frozen member") {
  auto full = key_report_of({row("edge-a", "wins"), row("edge-b", "loses")}, false, "hlc");
  auto frozen = full;
  full.disk_problems["edge-b"] = "has a full disk";
  frozen.members[0].state.frozen = true;
  CHECK(all_of(verdict_lines(full)).contains("edge-b has a full disk"));
  CHECK(all_of(verdict_lines(frozen)).contains("edge-a is frozen and cannot send it"));
  for (const auto& blocked : {full, frozen}) {
    CHECK_FALSE(all_of(verdict_lines(blocked)).contains("will receive"));
    CHECK(next_step(blocked) == "starling doctor");
  }
}

TEST_CASE("the verdict on a counter explains the sum and names a frozen member") {
  auto counter =
      key_report_of({absent("edge-a", "agrees"), absent("edge-b", "agrees")}, false, "no_record");
  counter.members[1].state.frozen = true;
  counter.elements_equal = false;
  counter.members[0].sum = "7";
  CHECK(verdict_lines(counter).at(0).starts_with("rule: a counter is the sum"));
  CHECK(verdict_lines(counter).at(1).starts_with("edge-b is frozen"));
  CHECK(next_step(counter).ends_with("starling doctor"));
}

}
