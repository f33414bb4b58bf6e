#include "config/specification.h"

#include <doctest/doctest.h>

#include <fstream>
#include <iterator>

namespace starling::config::specification_test {
namespace {

using policy::Check;
using policy::Correction;

std::string mistake(std::string_view text) {
  const auto parsed = parse_specification(text, "f");
  return parsed ? "" : parsed.error().detail;
}

}

TEST_CASE("a document states only what it wants, and the rest has standard bounds") {
  const auto parsed = parse_specification(
      "id = \"EDGE\"\nversion = 3\nthreshold = 0.95\n[check.clock]\n[check.disk]\nmin = \"20%\"\n"
      "weight = 2\ncorrect = \"slow-repair\"\n[check.scrub]\nmax = \"7d\"\n[correct]\ndry_run = "
      "true",
      "f");
  REQUIRE(parsed);
  CHECK(parsed->id == "EDGE");
  CHECK(parsed->version == 3);
  CHECK(parsed->threshold == 950);
  CHECK(parsed->is_dry_run);
  REQUIRE(parsed->rules.size() == 3);
  CHECK(parsed->rules[0] == policy::Rule{Check::clock, 250, 1, Correction::none});
  CHECK(parsed->rules[1] == policy::Rule{Check::disk, 20, 2, Correction::slow_repair});
  CHECK(parsed->rules[2].bound == 7 * 24 * 3'600'000);
}

TEST_CASE("a mistake is named with its line and with what is allowed") {
  CHECK(mistake("version = 1") == "f: id is missing");
  CHECK(mistake("id = \"A\"").contains("no checks are defined"));
  const std::string head = "id = \"A\"\n";
  CHECK(mistake(head + "[check.clok]\n")
            .starts_with("f:2: [check.clok]: no such check; did you mean clock?"));
  CHECK(mistake(head + "[check.clock]\nmax = \"fast\"") ==
        "f:3: [check.clock] max: it must be a duration, such as \"250ms\", \"30s\", \"10m\", "
        "\"12h\" or "
        "\"14d\"");
  CHECK(mistake(head + "[check.clock]\nmin = \"1s\"").contains("no such entry; did you mean max?"));
  CHECK(mistake(head + "[check.disk]\nmin = 15").contains("a percentage"));
  CHECK(mistake(head + "[check.clock]\ncorrect = \"panic\"").contains("exchange"));
  CHECK(mistake(head + "threshold = 1.5").contains("at most 1"));
  CHECK(mistake(head + "approval = \"all\"").contains("or \"vote\""));
  CHECK(mistake("id = \"a b\"").contains("letters"));
  CHECK(mistake(head + "[resp]\nack = 1").contains("no such section"));
  CHECK(mistake(std::string(70'000, '#')).contains("64 KiB"));
}

}
