// Whom a node follows: all reachable states of three clocks, with the real stability::follows().
// The true time stands still. Host 0 is the office, whose date is always right.

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <set>
#include <vector>

#include "stability/clock_rules.h"

namespace starling::model::clocks_test {
namespace {

enum class Date : std::uint8_t { old, right, ahead };  // An hour apart.

core::Hlc reading_at(Date date) {
  return core::Hlc::from_ms(static_cast<std::uint64_t>(date) * 3'600'000);
}

struct HostClock {
  Date time = Date::old;  // Node time.
  Date wall = Date::old;
  bool has_ntp = false;
  bool is_confirmed = false;

  friend auto operator<=>(const HostClock&, const HostClock&) = default;

  void set_date(Date date) {
    wall = date;
    time = std::max(time, date);
  }
  void hear(const HostClock& other) {
    if (!stability::follows({.reading = reading_at(time),
                             .wall = reading_at(wall),
                             .is_confirmed = is_confirmed,
                             .is_wall_synchronised = has_ntp},
                            {.reading = reading_at(other.time),
                             .wall = reading_at(other.wall),
                             .is_confirmed = other.is_confirmed,
                             .is_synchronised = other.has_ntp && other.time == other.wall})) {
      return;
    }
    time = std::max(time, other.time);
    is_confirmed = true;
  }
};

using Clocks = std::array<HostClock, 3>;

// Host 1 gets the date `fault` at any moment. It stays confirmed if that happens in a suspend.
struct Setting {
  Date fault = Date::ahead;
  bool suspends = true;
  bool office_has_ntp = true;
  bool third_has_ntp = true;
};

std::set<Clocks> reachable(const Setting& setting) {
  const Clocks first{
      HostClock{Date::right, Date::right, setting.office_has_ntp}, HostClock{},
      setting.third_has_ntp ? HostClock{Date::right, Date::right, true} : HostClock{}};
  std::set<Clocks> seen{first};
  for (std::vector<Clocks> open{first}; !open.empty();) {
    const auto state = open.back();
    open.pop_back();
    const auto step = [&](std::size_t who, const auto& change) {
      auto next = state;
      change(next[who]);
      if (seen.insert(next).second) open.push_back(next);
    };
    for (std::size_t who = 0; who < state.size(); ++who) {
      step(who, [](HostClock& restarted) { restarted.is_confirmed = false; });
      for (std::size_t other = 0; other < state.size(); ++other) {
        if (other != who) step(who, [&](HostClock& host) { host.hear(state[other]); });
      }
    }
    step(1, [&](HostClock& host) {
      host.set_date(setting.fault);
      host.is_confirmed &= setting.suspends;
    });
  }
  return seen;
}

bool can_pull_office_ahead(const Setting& setting) {
  return std::ranges::any_of(reachable(setting),
                             [](const Clocks& clocks) { return clocks[0].time == Date::ahead; });
}

}

TEST_CASE("clocks: no host follows a date that jumps ahead, even without NTP") {
  CHECK_FALSE(
      can_pull_office_ahead({.suspends = false, .office_has_ntp = false, .third_has_ntp = false}));
}

TEST_CASE("clocks: NTP refutes a host that resumes with a wrong date and is still confirmed") {
  CHECK_FALSE(can_pull_office_ahead({}));
  CHECK(can_pull_office_ahead({.office_has_ntp = false}));
}

TEST_CASE("clocks, a known limit: a host without NTP passes such a date on as a confirmed lead") {
  CHECK(can_pull_office_ahead({.third_has_ntp = false}));
}

TEST_CASE("clocks: a host with an old date follows NTP, unless only the old date is confirmed") {
  for (auto [office, shop, third] : reachable({.fault = Date::old, .third_has_ntp = false})) {
    const bool stays = shop.time == Date::old && shop.is_confirmed && !office.is_confirmed;
    shop.hear(office);
    CHECK(shop.time == (stays ? Date::old : Date::right));
  }
}

}
