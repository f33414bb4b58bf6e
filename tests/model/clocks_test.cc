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
  bool has_met_synchronised = false;
  std::array<bool, 3> agreed{};  // By host, since the last jump.

  friend auto operator<=>(const HostClock&, const HostClock&) = default;

  bool is_synchronised() const { return has_ntp && time == wall; }
  void restart() {
    is_confirmed = has_met_synchronised = false;
    agreed = {};
  }
  void set_date(Date date) {
    wall = date;
    advance_to(date);
  }
  void advance_to(Date date) {
    if (date > time) agreed = {};
    time = std::max(time, date);
  }
  void hear(const HostClock& other, std::size_t sender, std::size_t self) {
    if (!stability::follows({.reading = reading_at(time),
                             .wall = reading_at(wall),
                             .is_confirmed = is_confirmed,
                             .has_met_synchronised = has_met_synchronised,
                             .is_wall_synchronised = has_ntp},
                            {.reading = reading_at(other.time),
                             .wall = reading_at(other.wall),
                             .is_confirmed = other.is_confirmed,
                             .is_synchronised = other.is_synchronised(),
                             .has_kept_time = other.agreed[self]})) {
      return;
    }
    advance_to(other.time);
    agreed[sender] = true;
    is_confirmed = true;
    has_met_synchronised |= other.is_synchronised();
  }
};

using Clocks = std::array<HostClock, 3>;

// Host 1 gets the date `fault` at any moment, by a step or in a suspend.
struct Setting {
  Date fault = Date::ahead;
  bool is_corrected = false;  // NTP may correct that date later.
  bool is_confirmed = false;  // By a host outside the model, which has the same date.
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
      step(who, [](HostClock& host) { host.restart(); });
      for (std::size_t other = 0; other < state.size(); ++other) {
        if (other != who) step(who, [&](HostClock& host) { host.hear(state[other], other, who); });
      }
    }
    step(1, [&](HostClock& host) {
      host.set_date(setting.fault);
      host.has_ntp = false;
      host.is_confirmed = setting.is_confirmed;
    });
    if (!setting.is_corrected) continue;
    step(1, [](HostClock& host) {
      host.set_date(Date::right);
      host.has_ntp = true;
    });
  }
  return seen;
}

bool can_pull_office_ahead(const Setting& setting) {
  return std::ranges::any_of(reachable(setting),
                             [](const Clocks& clocks) { return clocks[0].time == Date::ahead; });
}

}

TEST_CASE("clocks: no host follows one that was ahead alone, with or without NTP") {
  for (const bool office : {false, true}) {
    for (const bool third : {false, true}) {
      CHECK_FALSE(can_pull_office_ahead(
          {.is_corrected = true, .office_has_ntp = office, .third_has_ntp = third}));
    }
  }
}

TEST_CASE("clocks: NTP refutes a wrong date that is confirmed") {
  CHECK_FALSE(can_pull_office_ahead({.is_confirmed = true}));
  CHECK(can_pull_office_ahead({.is_confirmed = true, .office_has_ntp = false}));
}

// A starting host cannot tell whether two members have that lead, or all of them.
TEST_CASE("clocks, a known limit: NTP does not refute a confirmed lead") {
  CHECK(can_pull_office_ahead({.is_corrected = true, .is_confirmed = true}));
  CHECK(can_pull_office_ahead({.is_confirmed = true, .third_has_ntp = false}));
}

TEST_CASE("clocks: hosts with an old date follow NTP, even if they have confirmed each other") {
  for (auto [office, shop, third] : reachable({.fault = Date::old, .third_has_ntp = false})) {
    shop.hear(office, 0, 1);
    CHECK(shop.time == Date::right);
  }
}

}
