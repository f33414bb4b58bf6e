#include "text/timestamp.h"

#include <fmt/core.h>

#include <chrono>

namespace starling::text {

std::string utc_timestamp(std::int64_t ms_since_epoch) {
  using std::chrono::milliseconds;
  const std::chrono::sys_time<milliseconds> time{milliseconds{ms_since_epoch}};
  const auto midnight = std::chrono::floor<std::chrono::days>(time);
  const std::chrono::year_month_day date{midnight};
  const std::chrono::hh_mm_ss clock{time - midnight};
  return fmt::format("{:04}-{:02}-{:02}T{:02}:{:02}:{:02}.{:03}Z", int{date.year()},
                     unsigned{date.month()}, unsigned{date.day()}, clock.hours().count(),
                     clock.minutes().count(), clock.seconds().count(), clock.subseconds().count());
}

}
