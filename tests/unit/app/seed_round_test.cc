#include "app/peers/seed_round.h"

#include <doctest/doctest.h>

namespace starling::app::seed_round_test {

using membership::SeedReport;

TEST_CASE("the report of a seed survives encoding, and an invalid one is refused") {
  SeedReport report{SeedReport::Stage::open,          7,   "a", {"a", "b"}, {1}, {2}, true,
                    stability::RemovalReason::absent, true};
  const auto bytes = encode_report(report);
  CHECK(decode_report(bytes).value() == report);
  for (std::size_t size = 0; size < bytes.size(); ++size)
    CHECK(decode_report(bytes.substr(0, size)).value_or(SeedReport{}) != report);

  SUBCASE("stage") { report.stage = SeedReport::Stage{5}; }
  SUBCASE("reason") { report.removal = stability::RemovalReason{9}; }
  SUBCASE("name") { report.name = "\x1b[2J"; }
  SUBCASE("founders") {
    for (std::size_t i = 0; i < membership::founders_max; ++i)
      report.founders.insert(std::to_string(i));
  }
  CHECK_FALSE(decode_report(encode_report(report)));
}

}
