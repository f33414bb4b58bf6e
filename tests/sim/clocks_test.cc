// Wrong clocks, one situation at a time. Each test also demands that no write is refused or lost
// and that no node takes a new id, unless it says otherwise.

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>
#include <ranges>
#include <vector>

#include "core/key.h"
#include "sim/fleet.h"
#include "sim/world.h"
#include "support/guards.h"

namespace starling::sim::clocks_test {
namespace {

using namespace std::chrono_literals;
using std::chrono::days;

const auto session = core::encode_key("session");

// Host 0 is the office, and the only host that can be dialled. With no office, all hosts can be.
struct Shops {
  explicit Shops(std::size_t hosts = 3, std::size_t offices = 1)
      : fleet{{.hosts = hosts, .offices = offices}} {
    fleet.found(hosts);
    fleet.run_for(40s);
  }
  ~Shops() { core::left_out = core::Guard::none; }

  auto hosts() const { return std::views::iota(std::size_t{0}, fleet.size()); }
  void step(std::size_t host, core::Duration by) { fleet.host(host).step_clock(by / 1ms); }
  void skip(core::Duration time) {
    for (const auto host : hosts()) fleet.host(host).skip(time);
  }
  void reboot(std::size_t host, core::Duration clock_step = {}) {
    fleet.lose_power(host);
    step(host, clock_step);
    fleet.start(host);
    fleet.run_for(1s);
  }
  void write_everywhere(core::Duration time) {
    for (; time > 0s; time -= 1s) {
      for (const auto host : hosts()) {
        if (fleet.host(host).is_up()) fleet.write(host, 100 + fleet.writes.size());
      }
      fleet.run_for(1s);
    }
  }
  // HSET and EXPIRE.
  void renew_session(std::size_t host, core::Duration ttl) {
    fleet.call(host, session, [ttl](node::RecordAccess& records) {
      records.collection(session).put(types::Type::hash, {"user", "ann"});
      records.amend(session, records.now_ms() + static_cast<std::uint64_t>(ttl / 1ms));
    });
    fleet.run_for(500ms);
  }
  // Zero if the session is gone.
  core::Duration session_ttl(std::size_t host) {
    core::Duration ttl{};
    fleet.call(host, session, [&](node::RecordAccess& records) {
      const auto state = records.describe(session);
      if (state.type == types::Type::hash) ttl = 1ms * (state.expiry_ms - records.now_ms());
    });
    fleet.run_for(100ms);
    return ttl;
  }
  // Node time minus true time.
  core::Duration error_of(std::size_t host) {
    return 1ms * (static_cast<std::int64_t>(fleet.host(host).node_time().ms()) -
                  fleet.host(host).true_date().ms);
  }
  bool is_off_by(std::size_t host, core::Duration error) {
    return std::chrono::abs(error_of(host) - error) < 1s;
  }
  node::MemberStatus view(std::size_t host, std::size_t of) {
    const auto members = fleet.host(host).status()->members;
    return *std::ranges::find(members, fleet.host(of).id(), &node::MemberStatus::id);
  }
  void check_all_well() {
    CHECK(fleet.run_until([this] { return fleet.is_equal(); }, 2min));
    for (const auto& broken : fleet.audit()) FAIL_CHECK(broken);
    for (const auto host : hosts()) CHECK(fleet.host(host).set_aside().empty());
  }

  Fleet fleet;
};

TEST_CASE("after an offline boot with an old date, deletes hold and EXPIRE deletes nothing") {
  for (const core::Duration lag : {9h + 0ms, days{90} + 0ms, 1ms * wall_begin_ms}) {
    Shops shops;
    auto& fleet = shops.fleet;
    fleet.write(0, 1);
    shops.renew_session(0, days{30});
    // This TTL takes the horizon past the last stamp.
    const auto brief = core::encode_key("brief");
    fleet.call(0, brief, [&](auto& records) { records.put(brief, "", records.now_ms() + 60'000); });
    const auto last_write = fleet.host(2).node_time();
    fleet.run_for(5min);
    REQUIRE(fleet.host(2).status()->horizon.ms() > last_write.ms() + 30'000);

    fleet.split(2);
    shops.reboot(2, -lag);
    fleet.erase(2, 1);
    shops.renew_session(2, days{30});
    shops.write_everywhere(20s);
    fleet.split(0);
    shops.check_all_well();
    for (const auto host : shops.hosts()) CHECK(shops.session_ttl(host) > days{29});
  }
}

TEST_CASE("shops that boot hours behind follow the office, even if there is only one") {
  bool does_office_boot = false;
  SUBCASE("that has stayed on") {}
  SUBCASE("that boots too, and has NTP") { does_office_boot = true; }
  for (const std::size_t hosts : {2U, 4U}) {
    Shops shops{hosts};
    for (std::size_t shop = 1; shop < hosts; ++shop) shops.fleet.lose_power(shop);
    shops.skip(9h);
    if (does_office_boot) shops.reboot(0);
    for (std::size_t shop = 1; shop < hosts; ++shop) {
      shops.step(shop, -9h);
      shops.fleet.start(shop);
    }
    shops.fleet.run_for(1s);
    shops.write_everywhere(20s);
    for (const auto host : shops.hosts()) CHECK(shops.is_off_by(host, 0s));
    shops.check_all_well();
  }
}

TEST_CASE_FIXTURE(Shops, "neither a suspend nor a slow link looks like a wrong clock") {
  SUBCASE("a host wakes without a network") {
    fleet.split(2);
    skip(9h);
    write_everywhere(20s);
    fleet.split(0);
  }
  SUBCASE("packets wait 2 s") { fleet.network().set_queue(2, true, 2s); }
  for (int second = 0; second < 60; ++second) {
    write_everywhere(1s);
    REQUIRE_FALSE((view(0, 2).apart_ms || view(2, 0).apart_ms));
  }
  check_all_well();
}

TEST_CASE("a lead of 20 s ends within six hours of its correction") {
  Shops shops{2};
  shops.step(1, 20s);
  shops.write_everywhere(10s);
  shops.step(1, -20s);
  shops.write_everywhere(10s);
  CHECK(shops.is_off_by(0, 20s));
  shops.fleet.run_for(6h);
  for (const auto host : shops.hosts()) CHECK(shops.error_of(host) < 50ms);
  shops.check_all_well();
}

TEST_CASE("nobody follows a host that is years ahead, even the office or one of two") {
  for (const auto& [hosts, wild] : {std::pair{3U, 2U}, {3U, 0U}, {2U, 0U}, {12U, 11U}, {12U, 0U}}) {
    Shops shops{hosts};
    shops.renew_session(1, 1h);
    shops.fleet.run_for(40s);
    shops.step(wild, days{1'000});
    shops.write_everywhere(1min);
    shops.reboot(1);
    shops.write_everywhere(2min);
    for (const auto host : shops.hosts()) {
      if (host == wild) continue;
      CHECK(shops.is_off_by(host, 0s));
      CHECK(shops.session_ttl(host) > 50min);
    }
    CHECK(shops.view(0, hosts - 1).apart_ms.has_value());
    CHECK(shops.view(hosts - 1, 0).apart_ms.has_value());
    for (const auto& broken : shops.fleet.audit()) {
      INFO(hosts, " hosts, ", wild, " is ahead: ", broken);
      CHECK(broken.contains("lacks the newest"));
    }
  }
}

TEST_CASE("running hosts with NTP do not follow two tills that boot days ahead and write") {
  Shops shops{4, 0};
  auto& fleet = shops.fleet;
  // Rumours go out in the order of the ids. So each till first encodes them for the other till, the
  // only member with which it has kept time.
  std::vector<std::size_t> by_id{0, 1, 2, 3};
  std::ranges::sort(by_id, {}, [&](std::size_t host) { return fleet.host(host).id(); });
  const std::vector<std::size_t> tills{by_id[0], by_id[1]};
  const std::vector<std::size_t> running{by_id[2], by_id[3]};
  shops.renew_session(running.front(), days{1});

  for (const auto till : tills) fleet.kill(till);
  for (const auto till : tills) {
    shops.step(till, days{3});
    fleet.start(till);
  }
  fleet.run_for(10s);
  for (const auto till : tills) REQUIRE(fleet.host(till).status()->is_clock_confirmed);
  shops.write_everywhere(10s);

  for (const auto host : running) {
    CHECK(shops.is_off_by(host, 0s));
    CHECK(shops.session_ttl(host) > 23h);
  }
}

TEST_CASE("a spoke that was a day ahead while offline goes back under a new id") {
  Plan plan;
  plan.profile = Profile::accident;
  plan.fault_period = 90s;
  plan.changes_keys = false;
  plan.shut = {{0, 2}, {1, 2}, {2, 1}};
  plan.knobs = {.delay_min = 5ms,
                .link_queue_bytes_max = 1 << 20,
                .work_spread = 1ms,
                .think_time = 500ms,
                .clients_per_host = 1,
                .keys = 200};
  plan.faults = {{FaultKind::isolation, 10s, 30s, {2}},
                 {FaultKind::clocks_ahead, 15s, 10s, {2}, days{1} / 1ms}};
  SUBCASE("because it saw the correction") {}
  SUBCASE("because its clock is synchronised") {
    plan.faults.push_back({FaultKind::kill, 20s, 10s, {2}});
  }
  const auto outcome = World{plan, false}.run();
  INFO(outcome.text());
  CHECK(outcome.violations.empty());
  CHECK(outcome.stats.ids_changed == 1);
  CHECK(outcome.stats.clock_commands == 0);
  CHECK(outcome.tally.of(Exemption::rescue_list) > 0);
}

TEST_CASE("hosts that were all hours ahead carry on, and a returning member follows them") {
  for (const std::size_t hosts : {1U, 3U}) {
    Shops shops{hosts};
    if (hosts > 1) shops.fleet.lose_power(2);
    for (const auto step : {2h, -2h}) {
      for (const auto host : shops.hosts()) shops.step(host, step);
      shops.write_everywhere(30s);
    }
    if (hosts > 1) shops.fleet.start(2);
    shops.renew_session(0, 60s);
    shops.fleet.run_for(58s);
    for (const auto host : shops.hosts()) CHECK(shops.session_ttl(host) > 0s);
    shops.fleet.run_for(2s);
    for (const auto host : shops.hosts()) {
      CHECK(shops.session_ttl(host) == 0s);
      CHECK(shops.is_off_by(host, 2h));
    }
    shops.check_all_well();
  }
}

TEST_CASE_FIXTURE(Shops, "all follow a clock that gains 50 ppm, and its offset shows") {
  fleet.host(2).set_drift(50);
  for (int hour = 0; hour < 24; ++hour) {
    skip(1h);
    write_everywhere(5s);
  }
  for (const auto host : hosts()) CHECK(is_off_by(host, 4'320ms));
  CHECK(view(0, 2).offset_ms.value() > 4'000);
  CHECK(std::abs(view(0, 1).offset_ms.value()) < 100);
  check_all_well();
}

TEST_CASE_FIXTURE(Shops, "a host that is behind never shortens a sliding TTL") {
  renew_session(0, 10h);
  fleet.run_for(10s);
  fleet.lose_power(2);
  fleet.split(2);
  skip(9h);
  renew_session(0, 10h);
  step(2, -9h);
  fleet.start(2);
  fleet.run_for(1s);
  renew_session(2, 10h);
  fleet.split(0);
  check_all_well();
  for (const auto host : hosts()) CHECK(session_ttl(host) > 10h - 3min);
  renew_session(2, 10h);
  for (const auto host : hosts()) CHECK(session_ttl(host) > 10h - 2s);
}

// ---- each of these also runs without its guard --------------------------------------------------

TEST_CASE_FIXTURE(Shops, "a starting host does not follow a clock that nobody has confirmed") {
  SUBCASE("with the guard") {}
  SUBCASE("without it") { core::left_out = core::Guard::ahead_alone; }
  step(0, 2h);
  reboot(1);
  write_everywhere(20s);
  CHECK(is_off_by(1, 0s) == core::holds(core::Guard::ahead_alone));
}

TEST_CASE_FIXTURE(Shops, "hosts do not go back below a time that they have shared") {
  SUBCASE("with the guard") {}
  SUBCASE("without it") { core::left_out = core::Guard::ahead_together; }
  for (const auto by : {2h, -2h}) {
    for (const std::size_t host : {0U, 1U}) step(host, by);
    fleet.run_for(30s);
  }
  CHECK(fleet.audit().empty() == core::holds(core::Guard::ahead_together));
  if (!core::holds(core::Guard::ahead_together)) return;
  write_everywhere(5s);
  fleet.deliver(2, node::LocalFollowClock{fleet.reply_to(2), "n0"});
  check_all_well();
}

TEST_CASE_FIXTURE(Shops, "nobody follows the clock of a forgotten member") {
  SUBCASE("with the guard") {}
  SUBCASE("without it") { core::left_out = core::Guard::forgotten_unheard; }
  fleet.deliver(0, node::LocalForget{fleet.reply_to(0), "n2", true});
  fleet.run_for(500ms);
  step(2, 1min);
  write_everywhere(20s);
  CHECK(is_off_by(0, 0s) == core::holds(core::Guard::forgotten_unheard));
}

}
}
