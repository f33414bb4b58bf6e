#include "wire/intake.h"

#include <doctest/doctest.h>

#include <string>
#include <vector>

namespace starling::wire::intake_test {
namespace {

using core::Errc;
using Numbers = std::vector<std::uint64_t>;

Numbers read_numbers(const Numbers& list, std::size_t max, Intake& intake) {
  return read_list<std::uint64_t>(list, max, "numbers", intake,
                                  [](auto& taken, auto number) { taken = number; });
}

}

TEST_CASE("a list is taken completely or not at all") {
  const Numbers list{1, 2, 3};
  Intake generous{1000};
  CHECK(read_numbers(list, 3, generous) == list);
  CHECK_FALSE(generous.refusal());
  CHECK(read_numbers(list, 2, generous).empty());
  CHECK(generous.refusal() == core::Error{Errc::over_limit, "too many numbers"});
}

TEST_CASE("after a refusal all values are empty") {
  Intake intake{1000};
  intake.refuse(Errc::foreign, "a stranger");
  CHECK(intake.bytes("abc", 10, "bytes").empty());
  CHECK(intake.admit(1, 10, 1, "things") == 0);
  CHECK(intake.refusal()->detail == "a stranger");
}

TEST_CASE("a list stops at the element that is refused") {
  Intake intake{1000};
  int taken = 0;
  const auto take = [&](auto&, std::uint64_t number) {
    ++taken;
    intake.require(number != 2, "a two");
  };
  static_cast<void>(read_list<std::uint64_t>(Numbers{1, 2, 3}, 10, "numbers", intake, take));
  CHECK(taken == 2);
}

TEST_CASE("at most three times the message size plus a small allowance is allocated") {
  Intake intake{1000};  // Allows 4,024 bytes.
  CHECK(intake.admit(400, 1000, 10, "things") == 400);
  CHECK(intake.admit(2, 1000, 10, "things") == 2);
  CHECK(intake.admit(1, 1000, 10, "things") == 0);
  CHECK(intake.refusal()->code == Errc::over_limit);
}

TEST_CASE("strings that need no allocation are not counted") {
  Intake intake{0};
  for (int i = 0; i < 1000; ++i) CHECK(intake.bytes("fifteen letters", 20, "bytes").size() == 15);
  CHECK(intake.bytes(std::string(1023, 'x'), 2000, "bytes").size() == 1023);
  CHECK(intake.bytes("sixteen letters.", 20, "bytes").empty());
}

}
