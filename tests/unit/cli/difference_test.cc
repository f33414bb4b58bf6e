#include <doctest/doctest.h>

#include "tools/starling/format/key_difference.h"
#include "tools/starling/format/text.h"

namespace starling::cli::difference_test {
namespace {

const SideNames names{"edge-a", "edge-d"};

}

TEST_CASE("keys are escaped, padded and never cut") {
  const std::string long_key(100, 'k');
  const auto shown = lines_of({{.key = "a", .kind = DiffKind::only_a},
                               {.key = "\x1b[2J", .winner = DiffWinner::b, .age_ms = 11'000},
                               {.database = 3, .key = long_key, .kind = DiffKind::ttl}},
                              names, false);
  CHECK(shown.at(0) == " <  a         only on edge-a");
  CHECK(shown.at(1) == " *  \\x1b[2J   value differs    edge-d wins, changed 11 s ago");
  CHECK(shown.at(2) == " t  db3 " + long_key + "   TTL differs");
}

TEST_CASE("long values are shown where they begin to differ") {
  const auto state = [](const char* end) {
    return KeyState{.type = "string", .bytes = 203, .value = std::string(200, 'x') + end};
  };
  const auto shown = lines_of({{.key = "k", .a = state("one"), .b = state("two")}}, names, true);
  CHECK(shown.at(1).ends_with("xone\" (203 B)"));
  CHECK(shown.at(2).ends_with("xtwo\" (203 B)"));
}

TEST_CASE("a row names its database and both sides") {
  const KeyDifference only{.database = 3,
                           .key = "\xff\xfe",
                           .kind = DiffKind::only_a,
                           .a = {.type = "string"},
                           .winner = DiffWinner::a};
  CHECK(plain_row(only, names, false) == std::vector<std::string>{"<", "\\xff\\xfe", "only_a", "3",
                                                                  "edge-a", "edge-d", "string",
                                                                  "none", "a", "0", ""});
  CHECK(to_json(only, names).contains(R"("db":3,"key_b64":"//4=","kind":"only_a")"));
  CHECK(to_json(only, names).contains(R"("b":{"type":"none","name":"edge-d"})"));
}

TEST_CASE("a filter admits keys, and groups them below its prefixes") {
  const KeyFilter filter{3, {"a:", "b"}, {"a:x"}};
  CHECK(filter.admits(3, "a:y"));
  CHECK_FALSE(filter.admits(0, "a:y"));
  CHECK_FALSE(filter.admits(3, "a:x1"));
  CHECK_FALSE(filter.admits(3, "c"));
  CHECK(filter.group_of("a:y/1") == "a:y/");
  CHECK(filter.group_of("a:y").empty());
}

TEST_CASE("JSON has no character that steers a terminal") {
  CHECK(escaped_json("\"é\xc2\x9b\xe2\x80\xae\"") == "\"é\\u009b\\u202e\"");
}

}
