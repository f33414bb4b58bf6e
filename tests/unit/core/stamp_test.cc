#include "core/stamp.h"

#include <doctest/doctest.h>

namespace starling::core::stamp_test {

TEST_CASE("a reading keeps its milliseconds and its logical part apart") {
  const Hlc timestamp{Hlc::from_ms(1234).value + 7};
  CHECK(timestamp.ms() == 1234);
  CHECK(timestamp.logical() == 7);
}

TEST_CASE("a cut contains the reading at its end, but not the next one") {
  const auto end = end_of(Cut{5});
  CHECK(end == Hlc::from_ms(5000));
  CHECK(cut_of(end) == Cut{5});
  CHECK(cut_of(Hlc{end.value + 1}) == Cut{6});
  CHECK(cut_of(Hlc{end_of(Cut{4}).value + 1}) == Cut{5});
}

TEST_CASE("the first and the last reading belong to a cut") {
  CHECK(cut_of(Hlc{0}) == Cut{0});
  CHECK(cut_of(Hlc{1}) == Cut{1});
  CHECK(cut_of(Hlc{~std::uint64_t{0}}).second == Hlc::ms_max / 1000 + 1);
}

TEST_CASE("stamps order by reading, then by origin") {
  CHECK(Stamp{{1}, {9}} < Stamp{{2}, {1}});
  CHECK(Stamp{{2}, {1}} < Stamp{{2}, {2}});
}

}
