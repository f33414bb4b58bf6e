// Properties of the hybrid logical clock when the wall clock jumps, peers send wrong readings and
// the process is killed at any moment: no reading that left the node is ever issued again.

#include <doctest/doctest.h>
#include <rapidcheck.h>

#include <algorithm>
#include <vector>

#include "core/common_clock.h"
#include "core/hybrid_clock.h"

namespace starling::core::clock_test {
namespace {

constexpr ClockOptions options{.ahead_ms_max = 500, .lease_ms = 250};
constexpr std::int64_t noon_ms = 1'700'000'000'000;

enum class Act { issue, hear, tick, step, persist, crash };

// A node that uses the clock as its contract requires: a reading leaves only after a sync, which
// also makes the lease of the same batch durable.
struct ClockUser {
  HybridClock clock{options, {}};
  WallTime wall{noon_ms};
  Hlc synced;  // The lease that survives a crash.
  Hlc left;    // The largest reading that has left this node.
  Hlc issued;  // The newest write since the last start.
  Hlc newest;  // The largest reading since the last start.
  std::int64_t latest_wall = noon_ms;

  Hlc bound_of_wall() const {
    return Hlc::from_ms(static_cast<std::uint64_t>(latest_wall) + options.ahead_ms_max);
  }

  void issue(Hlc floor) {
    const bool is_too_far = clock.is_too_far_ahead(wall, floor);
    const auto reading = clock.issue(wall, floor);
    RC_ASSERT(reading.has_value() != is_too_far);
    if (!reading) return;
    RC_ASSERT(*reading > floor);
    RC_ASSERT(*reading > newest);
    RC_ASSERT(*reading > left);
    newest = *reading;
    issued = *reading;
    clock.lease_to_persist(wall);
    RC_ASSERT(clock.lease() > issued);
  }

  void hear(Hlc heard) {
    const auto before = clock.newest();
    const bool is_taken = clock.observe(wall, heard);
    RC_ASSERT(is_taken !=
              (heard.ms() > static_cast<std::uint64_t>(wall.ms) + 500 && heard > before));
    RC_ASSERT(clock.newest() == (is_taken ? std::max(before, heard) : before));
  }

  void persist() {
    synced = clock.lease();
    left = std::max(left, issued);
  }

  void crash() {
    clock = HybridClock{options, synced};
    newest = issued = {};
  }
};

}

TEST_CASE("no reading that left the node is issued again") {
  const auto unique = [] {
    ClockUser user;
    const auto acts = *rc::gen::container<std::vector<std::pair<Act, std::int64_t>>>(
        rc::gen::pair(rc::gen::element(Act::issue, Act::issue, Act::hear, Act::tick, Act::step,
                                       Act::persist, Act::crash),
                      rc::gen::inRange<std::int64_t>(-2'000, 2'000)));
    std::size_t restarts = 0;
    for (const auto& [act, ms] : acts) {
      const auto near = Hlc::from_ms(static_cast<std::uint64_t>(user.wall.ms + ms));
      switch (act) {
        case Act::issue:
          user.issue(near);
          break;
        case Act::hear:
          user.hear(near);
          break;
        case Act::tick:
          user.wall.ms += std::abs(ms) / 20;
          break;
        case Act::step:
          user.wall.ms += ms;
          break;
        case Act::persist:
          user.persist();
          break;
        case Act::crash:
          user.crash();
          ++restarts;
          break;
      }
      user.latest_wall = std::max(user.latest_wall, user.wall.ms);
      const auto read = user.clock.read(user.wall);
      RC_ASSERT(read == user.clock.newest());
      user.newest = std::max(user.newest, read);
      // Only the wall clock drives the clock: a peer adds at most its bound, a restart at most a
      // lease.
      const auto lease = Hlc::from_ms(options.lease_ms).value;
      RC_ASSERT(read.value <= user.bound_of_wall().value + restarts * lease + acts.size());
    }
  };
  CHECK(rc::check("readings are unique and monotone", unique));
}

TEST_CASE("at any instant of its 48 bits the clock reads, issues and leases without overflow") {
  const auto extreme = [](std::int64_t ms, std::uint64_t lease, std::uint64_t floor) {
    HybridClock clock{options, {lease}};
    const auto before = clock.newest();
    RC_ASSERT(clock.read({ms}) >= before);
    if (const auto reading = clock.issue({ms}, {floor})) RC_ASSERT(*reading > Hlc{floor});
    if (const auto bound = clock.lease_to_persist({ms})) {
      RC_ASSERT(*bound >= clock.newest() || clock.newest().ms() == Hlc::ms_max);
    }
  };
  CHECK(rc::check("extremes", extreme));
}

// The clocks of all members were ahead, and each is set right some time within five minutes.
// Those that still are ahead run faster than the others. Each member hears one other every second.
TEST_CASE("common clocks stay together, in whatever order the wall clocks are set right") {
  struct Member {
    std::int64_t ahead_ms;
    std::int64_t right_at_s;
    CommonClock clock{};
  };
  const auto together = [] {
    const auto ahead_ms = *rc::gen::inRange<std::int64_t>(20'000, 100'000'000);
    const auto count = *rc::gen::inRange<std::size_t>(2, 6);
    std::vector<Member> members;
    for (std::size_t i = 0; i < count; ++i) {
      members.push_back({ahead_ms, *rc::gen::inRange<std::int64_t>(1, 300)});
    }
    auto lead = ahead_ms;
    for (std::int64_t second = 0; second < 600; ++second) {
      const auto now = [&](const Member& member) {
        return Now{Instant{std::chrono::seconds{second}},
                   {noon_ms + second * 1'000 + member.ahead_ms}};
      };
      const auto right = noon_ms + second * 1'000;
      for (auto& member : members) {
        if (member.right_at_s == second) member.ahead_ms = 0;
        member.clock.read(now(member));
        if (member.right_at_s != second) continue;
        member.clock.go_on_from(member.clock.undisturbed(now(member)), now(member));
      }
      std::int64_t least = ahead_ms;
      std::int64_t most = 0;
      for (std::size_t i = 0; i < count; ++i) {
        auto& other = members[(i + 1) % count];
        members[i].clock.keep_up_with(other.clock.read(now(other)), now(members[i]));
      }
      for (auto& member : members) {
        const auto leads_by = member.clock.read(now(member)).ms - right;
        least = std::min(least, leads_by);
        most = std::max(most, leads_by);
      }
      RC_ASSERT(most - least <= static_cast<std::int64_t>(options.ahead_ms_max));
      RC_ASSERT(most <= lead);
      lead = most;
    }
    RC_ASSERT(lead < ahead_ms);
  };
  CHECK(rc::check("together", together));
}

}
