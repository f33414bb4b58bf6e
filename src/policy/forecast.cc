#include "policy/forecast.h"

#include <algorithm>
#include <array>

namespace starling::policy {
namespace {

std::optional<std::int64_t> change_in(const HourlySeries& series, std::int64_t begin) {
  if (!series.contains(begin) || !series.contains(begin + 1)) return std::nullopt;
  return series.at(begin + 1) - series.at(begin);
}

std::optional<std::int64_t> usual_change_in(const HourlySeries& series, std::int64_t begin) {
  std::array<std::int64_t, 3> changes{};
  for (auto& change : changes) {
    begin -= 24;
    const auto known = change_in(series, begin);
    if (!known) return std::nullopt;
    change = *known;
  }
  std::ranges::sort(changes);
  return changes[1];
}

}

Forecast forecast(const HourlySeries& series, std::int64_t present, core::WallTime now) {
  Forecast found{present, present};
  std::int64_t error = 0;
  std::int64_t error_of_no_change = 0;
  for (std::int64_t ago = 0; ago < days_scored_min * 24; ++ago) {
    const auto begin = now.ms / hour_ms - 1 - ago;
    const auto came = change_in(series, begin);
    const auto expected = usual_change_in(series, begin);
    if (!came || !expected) continue;
    error += std::max(*came - *expected, *expected - *came);
    error_of_no_change += std::max(*came, -*came);
    found.days_scored = ago / 24 + 1;
  }
  if (found.days_scored < days_scored_min) return found;
  found.error = error_of_no_change == 0 ? 1000 : error * 1000 / error_of_no_change;
  if (error >= error_of_no_change) return found;
  const auto nearest = (now.ms + hour_ms / 2) / hour_ms;
  found.in_an_hour =
      std::max<std::int64_t>(present + usual_change_in(series, nearest).value_or(0), 0);
  return found;
}

std::optional<std::int64_t> daily_change(const HourlySeries& series, std::int64_t present,
                                         core::WallTime now, std::int64_t days) {
  auto then = series.upper_bound(now.ms / hour_ms - days * 24);
  if (then == series.begin()) return std::nullopt;
  --then;
  const auto hours = now.ms / hour_ms - then->first;
  if (hours >= (days + 1) * 24) return std::nullopt;
  return (present - then->second) * 24 / hours;
}

std::optional<HoursLeft> hours_until(const HourlySeries& series, std::int64_t present,
                                     core::WallTime now, std::int64_t limit) {
  const auto [slow, fast] = std::minmax({daily_change(series, present, now, 3).value_or(0),
                                         daily_change(series, present, now, 7).value_or(0)});
  if (fast <= 0) return std::nullopt;
  const auto headroom = std::max<std::int64_t>(limit - present, 0);
  return HoursLeft{headroom * 24 / fast,
                   slow > 0 ? std::optional{headroom * 24 / slow} : std::nullopt};
}

}
