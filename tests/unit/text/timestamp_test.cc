#include "text/timestamp.h"

#include <doctest/doctest.h>

namespace starling::text::timestamp_test {

TEST_CASE("a timestamp is in UTC and has milliseconds") {
  CHECK(utc_timestamp(1'800'000'000'020) == "2027-01-15T08:00:00.020Z");
  CHECK(utc_timestamp(-1) == "1969-12-31T23:59:59.999Z");
  CHECK(utc_timestamp(253'402'300'800'000) == "10000-01-01T00:00:00.000Z");
}

}
