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
      records.collection(session).put(crdt::Type::hash, {"user", "ann"});
      records.amend(session, static_cast<std::uint64_t>(records.node_time().after(ttl / 1ms)));
    });
    fleet.run_for(500ms);
  }
  // Zero if the session is gone.
  core::Duration session_ttl(std::size_t host) {
    core::Duration ttl{};
    fleet.call(host, session, [&](node::RecordAccess& records) {
      const auto state = records.describe(session);
      if (state.type != crdt::Type::hash) return;
      ttl = 1ms * records.node_time().until(static_cast<std::int64_t>(state.expiry_ms));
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
  // Boots these hosts with a clock that is off by `error`. NTP answers at correct().
  void boot(std::initializer_list<std::size_t> some, core::Duration error,
            core::Duration night = 0s) {
    for (const auto host : some) fleet.lose_power(host);
    if (night > 0s) skip(night);
    for (const auto host : some) {
      step(host, error);
      fleet.start(host);
    }
    fleet.run_for(1s);
  }
  void correct(std::size_t host) {
    fleet.host(host).step_clock(fleet.host(host).true_date().ms - fleet.host(host).wall().ms);
  }
  void remove_ntp() {
    for (const auto host : hosts()) fleet.host(host).set_has_ntp(false);
    skip(days{8});
    fleet.run_for(1min);
  }
  // Without a skip, which nodes take for a suspend.
  void run_quickly(core::Duration time) {
    for (; time > 0s; time -= 5min) {
      skip(std::min<core::Duration>(time, 5min) - 10s);
      fleet.run_for(10s);
    }
  }
  bool is_ready(std::size_t host) { return fleet.host(host).status()->is_ready(); }
  void check_ttl_keeps_length(std::size_t host) {
    renew_session(host, 60s);
    CHECK(std::chrono::abs(session_ttl(host) - 59'500ms) < 200ms);
    fleet.run_for(57s);
    CHECK(session_ttl(host) > 0s);
    fleet.run_for(3s);
    CHECK(session_ttl(host) == 0s);
    fleet.forget_key(session);
  }
  void check_all_right() {
    check_all_well();
    for (const auto host : hosts()) CHECK(is_off_by(host, 0s));
    CHECK(fleet.run_until(
        [this] {
          return std::ranges::all_of(hosts(), [this](auto host) { return is_ready(host); });
        },
        5s));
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
    REQUIRE_FALSE((view(0, 2).clock_gap || view(2, 0).clock_gap));
  }
  check_all_well();
}

TEST_CASE("without NTP, shops that boot hours behind follow the office after a minute") {
  Shops shops;
  shops.remove_ntp();
  shops.boot({1, 2}, -9h, 9h);
  shops.write_everywhere(50s);
  CHECK(shops.error_of(1) < -8h);
  shops.write_everywhere(40s);
  shops.check_all_right();
}

TEST_CASE_FIXTURE(Shops, "a shop without a clock or NTP catches up after eight days") {
  fleet.host(2).set_has_ntp(false);
  boot({2}, -days{8}, days{8});
  write_everywhere(5s);
  check_all_right();
}

TEST_CASE_FIXTURE(Shops, "a paused office that still reports NTP catches up with its shops") {
  fleet.host(0).pause(40s);
  for (int part = 0; part < 36; ++part) {
    for (const std::size_t shop : {1U, 2U}) fleet.host(shop).skip(5min);
    fleet.run_for(1s);
  }
  fleet.run_for(1min);
  CHECK(is_off_by(0, 3h));  // Its idea of the true time has stood still, too.
  write_everywhere(10s);
  check_all_well();
}

TEST_CASE("nobody follows a clock that is 20 s ahead, unless no host has a source") {
  for (const bool has_ntp : {true, false}) {
    Shops shops{2};
    if (!has_ntp) shops.remove_ntp();
    shops.boot({1}, 20s);
    shops.write_everywhere(10s);
    CHECK(shops.is_off_by(0, has_ntp ? 0s : 20s));
    shops.correct(1);
    has_ntp ? shops.fleet.run_for(30s) : shops.run_quickly(6h);
    shops.check_all_right();
    CHECK(shops.fleet.rewinds == 0);
  }
}

TEST_CASE_FIXTURE(Shops, "a shop that is five minutes fast frees no lock, and goes back") {
  fleet.lose_power(2);
  renew_session(0, 60s);
  fleet.host(2).set_has_ntp(false);
  boot({2}, 5min);
  fleet.run_for(50s);
  for (const auto host : hosts()) CHECK(session_ttl(host) > 5s);
  write_everywhere(5s);
  check_all_right();
  CHECK(view(0, 2).offset_ms.value() > 299'000);
  // It remembers the error.
  reboot(2);
  CHECK(is_off_by(2, 0s));
  CHECK(fleet.rewinds == 1);
}

TEST_CASE_FIXTURE(Shops, "a running host ignores a step of its clock that NTP has not made") {
  renew_session(2, 1h);
  fleet.split(2);
  step(2, days{1});
  fleet.run_for(10min);
  CHECK(session_ttl(2) > 49min);
  fleet.split(0);
  write_everywhere(5s);
  check_all_right();
}

TEST_CASE("nobody follows a host that boots years ahead, even the office or one of two") {
  for (const auto& [hosts, wild] : {std::pair{3U, 2U}, {3U, 0U}, {2U, 0U}, {12U, 11U}, {12U, 0U}}) {
    for (const bool has_ntp : {true, false}) {
      INFO(hosts, " hosts, ", wild, " is ahead, NTP: ", has_ntp);
      Shops shops{hosts};
      if (!has_ntp) shops.remove_ntp();
      shops.renew_session(1, 1h);
      shops.fleet.run_for(40s);
      shops.boot({wild}, days{1'000});
      shops.fleet.run_for(1min);
      shops.reboot(1);
      shops.fleet.run_for(2min);
      for (const auto host : shops.hosts()) {
        if (host == wild) continue;
        CHECK(shops.is_off_by(host, 0s));
        CHECK(shops.session_ttl(host) > 50min);
      }
      CHECK((shops.is_ready(0) && shops.is_ready(1) && shops.is_ready(wild)) == has_ntp);
      shops.correct(wild);
      shops.fleet.run_for(40s);
      shops.check_all_right();
      CHECK(shops.session_ttl(wild) > 50min);
    }
  }
}

TEST_CASE("two tills that boot hours or days ahead go back, and nothing expires elsewhere") {
  for (const core::Duration error : {2h + 0ms, days{3} + 0ms}) {
    for (const bool is_online : {true, false}) {
      Shops shops{4, 0};
      shops.renew_session(0, 1h);
      if (!is_online) shops.fleet.split(2);
      shops.boot({2, 3}, error);
      shops.fleet.run_for(20s);
      for (const std::size_t till : {2U, 3U}) shops.correct(till);
      shops.fleet.run_for(1s);
      shops.write_everywhere(10s);
      shops.fleet.split(0);
      shops.reboot(0);
      shops.check_all_right();
      for (const auto host : shops.hosts()) CHECK(shops.session_ttl(host) > 55min);
    }
  }
}

TEST_CASE_FIXTURE(Shops, "an hour ahead at each boot delays only the writes of the first morning") {
  for (int day = 0; day < 3; ++day) {
    CAPTURE(day);
    fleet.split(2);
    boot({2}, 1h, days{1});
    write_everywhere(20s);
    correct(2);
    write_everywhere(20s);
    fleet.split(0);
    if (day == 0) {
      run_quickly(75min);
      CHECK_FALSE(is_ready(2));
      CHECK(is_ready(0));
      CHECK(view(0, 2).clock_gap.value().text("n2").ends_with("in sync again in 5 min"));
      run_quickly(5min);
    }
    check_all_right();
  }
  CHECK(fleet.rewinds == 0);
}

TEST_CASE_FIXTURE(Shops, "a shop that was hours ahead once trusts its clock at the next boot") {
  boot({2}, 8h, days{1});
  fleet.run_for(20s);
  correct(2);
  check_all_right();
  fleet.split(2);
  boot({2}, 0s, days{1});
  renew_session(2, 4h);
  fleet.split(0);
  check_all_right();
  CHECK(session_ttl(0) > 230min);
}

TEST_CASE_FIXTURE(Shops, "an office that waits for its lead to end forwards the shops' writes") {
  fleet.split(1);
  boot({0}, 8h);
  fleet.write(0, 1);
  correct(0);
  fleet.split(0);
  fleet.run_for(1min);
  REQUIRE_FALSE(is_ready(0));
  renew_session(1, 1h);
  fleet.run_for(5s);
  CHECK(session_ttl(2) > 59min);
}

TEST_CASE("a till without a real-time clock does not follow a neighbour that has booted ahead") {
  Shops shops{3, 0};
  shops.boot({2}, -9h, 9h);
  shops.fleet.run_for(20s);
  shops.correct(2);
  shops.check_all_right();

  shops.fleet.split(1);
  for (const std::size_t till : {1U, 2U}) shops.fleet.lose_power(till);
  shops.skip(9h);
  shops.boot({1}, 8h);
  shops.boot({2}, -9h);
  shops.fleet.run_for(90s);
  CHECK(shops.error_of(2) < 0s);
  for (const std::size_t till : {1U, 2U}) shops.correct(till);
  shops.fleet.split(0);
  shops.fleet.run_for(20s);
  shops.check_all_right();
}

TEST_CASE(
    "the writes of a host that was a day ahead arrive within 4/3 of that, also after reboots") {
  Shops shops{2};
  shops.fleet.split(1);
  shops.boot({1}, days{1});
  shops.write_everywhere(10s);
  shops.fleet.run_for(10min);
  shops.correct(1);
  shops.fleet.run_for(1s);
  shops.write_everywhere(10s);
  shops.fleet.split(0);
  shops.run_quickly(16h);
  shops.reboot(1);
  shops.check_ttl_keeps_length(1);
  shops.run_quickly(16h);
  shops.check_all_right();
  CHECK(shops.fleet.rewinds == 0);
}

TEST_CASE("two tills that have confirmed their lead stay in step while it wears off") {
  Shops shops{4, 0};
  shops.fleet.split(2);
  shops.boot({2, 3}, 2h);
  shops.write_everywhere(90s);
  shops.fleet.split(0);
  shops.fleet.run_for(1min);
  CHECK((shops.is_ready(0) && !shops.is_ready(2) && shops.is_off_by(0, 0s)));
  shops.renew_session(2, 1h);
  CHECK(shops.session_ttl(3) > 59min);
  shops.run_quickly(160min);
  shops.check_all_right();
}

TEST_CASE("a spoke that has written while three days ahead goes back under a new id") {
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
                 {FaultKind::clocks_ahead, 15s, 10s, {2}, days{3} / 1ms}};
  SUBCASE("while it runs") {}
  SUBCASE("after a restart") { plan.faults.push_back({FaultKind::kill, 20s, 10s, {2}}); }
  const auto outcome = World{plan, false}.run();
  INFO(outcome.text());
  CHECK(outcome.violations.empty());
  CHECK(outcome.stats.ids_changed == 1);
  CHECK(outcome.stats.clock_commands == 0);
  CHECK(outcome.tally.of(Exemption::rescue_list) > 0);
}

TEST_CASE("hosts that were all hours ahead carry on, and a returning member waits for them") {
  for (const std::size_t hosts : {1U, 3U}) {
    Shops shops{hosts};
    if (hosts > 1) shops.fleet.lose_power(2);
    for (const auto step : {2h, -2h}) {
      for (const auto host : shops.hosts()) {
        if (host != 2) shops.fleet.host(host).step_time_server(step / 1ms);
      }
      shops.write_everywhere(30s);
    }
    if (hosts > 1) shops.fleet.start(2);
    shops.check_ttl_keeps_length(0);
    if (hosts > 1) CHECK(shops.is_off_by(2, 0s));
    shops.run_quickly(160min);
    shops.check_all_right();
    CHECK(shops.fleet.rewinds == 0);
  }
}

TEST_CASE_FIXTURE(Shops, "a time server that is minutes off does not split the cluster") {
  for (const auto step : {-3min, 6min}) {
    fleet.host(1).step_time_server(step / 1ms);
    run_quickly(2h);
    write_everywhere(5s);
    check_all_well();
  }
  fleet.host(1).step_time_server(-3min / 1ms);
  run_quickly(90min);
  check_all_right();
}

TEST_CASE("a clock that gains 50 ppm is followed only if no host has a source") {
  for (const bool has_ntp : {true, false}) {
    Shops shops;
    shops.fleet.host(0).set_has_ntp(false);  // The source passes through the office.
    if (!has_ntp) shops.remove_ntp();
    shops.fleet.host(2).set_drift(50);
    shops.run_quickly(24h);
    shops.write_everywhere(5s);
    for (const auto host : shops.hosts()) CHECK(shops.is_off_by(host, has_ntp ? 0ms : 4'320ms));
    CHECK(shops.view(0, 2).offset_ms.value() > 4'000);
    CHECK(std::abs(shops.view(0, 1).offset_ms.value()) < 100);
    shops.check_all_well();
  }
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

TEST_CASE_FIXTURE(Shops, "hosts that wait for NTP do not follow one that has booted ahead") {
  SUBCASE("with the guard") {}
  SUBCASE("without it") { core::left_out = core::Guard::ahead_alone; }
  for (const auto host : hosts()) fleet.host(host).set_has_ntp(false);
  skip(9h);
  boot({2}, 2h);
  write_everywhere(90s);
  CHECK(is_off_by(0, 0s) == core::holds(core::Guard::ahead_alone));
}

TEST_CASE_FIXTURE(Shops, "hosts do not set aside what they have shared, but follow a command") {
  SUBCASE("with the guard") {}
  SUBCASE("without it") { core::left_out = core::Guard::ahead_together; }
  for (const auto by : {days{3}, -days{3}}) {
    for (const std::size_t host : {0U, 1U}) fleet.host(host).step_time_server(by / 1ms);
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
  fleet.host(2).step_time_server(60'000);
  write_everywhere(20s);
  CHECK(is_off_by(0, 0s) == core::holds(core::Guard::forgotten_unheard));
}

}
}
