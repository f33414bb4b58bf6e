#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>
#include <variant>

#include "fake_pair.h"

namespace starling::node::metered_links_test {
namespace {

using namespace std::chrono_literals;
using testing::FakeHost;
using testing::FakePair;

// Only `a` measures a long round trip.
struct MeteredPair : FakePair {
  MeteredPair() {
    start();
    measure({60ms});
    pass(30s);
  }
  void measure(LinkPath path) {
    a.deliver(LinkMeasured{{2}, path});
    carry();
  }
  bool is_b_alive() const {
    return a.node.members().find({2})->state == membership::MemberState::alive;
  }
};

TEST_CASE_FIXTURE(MeteredPair, "both ends meter a link until its round trip is short") {
  CHECK((a.is_metered && b.is_metered));
  measure({9ms});
  CHECK_FALSE((a.is_metered || b.is_metered));
  measure({.least_round_trip = 1ms, .is_tunnel = true});
  CHECK((a.is_metered && b.is_metered));
}

TEST_CASE_FIXTURE(MeteredPair, "a link that resumes over a short path is no longer metered") {
  pause();
  resume();
  CHECK_FALSE((a.is_metered || b.is_metered));
}

TEST_CASE("the setting of either end overrides measurements, and `all` overrides `none`") {
  const auto is_metered = [](std::optional<Metering> ours, Metering theirs, LinkPath path) {
    auto options = FakeHost::options_of(1);
    options.metering = ours;
    FakeHost host{options};
    host.start();
    host.deliver(LinkUp{.peer = {2}, .address = "host-2:1", .name = "n2", .path = path});
    host.deliver(FrameReceived{{2}, {{}, MeteringUpdate{theirs}}});
    return host.is_metered;
  };
  CHECK(is_metered({}, Metering::lan, {10ms}));
  CHECK_FALSE(is_metered({}, Metering::never, {60ms}));
  CHECK_FALSE(is_metered(Metering::never, Metering::wan, {60ms}));
  CHECK(is_metered(Metering::always, Metering::lan, {}));
  CHECK(is_metered(Metering::never, Metering::always, {}));
}

TEST_CASE("a hub meters its link to a spoke behind NAT, however short the round trip is") {
  using enum membership::Role;
  const auto is_metered = [](membership::Role ours, membership::Role theirs, const char* met_at) {
    auto options = FakeHost::options_of(1);
    options.role = ours;
    Persisted persisted;
    persisted.roster = testing::make_roster({{{1}, "n1", ""}, {{2}, "n2", "host-2:1"}}).encode();
    FakeHost host{options, persisted};
    host.start();
    host.deliver(LinkUp{.peer = {2}, .address = "host-2:1", .name = "n2", .met_at = met_at});
    const membership::MemberUpdate claim{
        .id = {2}, .address = "host-2:1", .name = "n2", .accuser = {}, .role = theirs};
    host.deliver(FrameReceived{{2}, {{}, membership::Claims{{claim}}}});
    host.pass(1s);
    return host.is_metered;
  };
  CHECK(is_metered(hub, spoke, "router:1"));
  CHECK_FALSE(is_metered(hub, spoke, "host-2:1"));
  CHECK_FALSE(is_metered(hub, hub, "router:1"));
  CHECK_FALSE(is_metered(spoke, spoke, "router:1"));
}

TEST_CASE_FIXTURE(MeteredPair, "a metered link is probed only to the partner of awaited writes") {
  bool is_partner = false;
  SUBCASE("ordinary writes") {}
  SUBCASE("writes for two hosts") { is_partner = true; }
  a.set("confirmed", "value", Ack::two_hosts);
  b.set("other", "value");
  pass(2s);
  hold();
  a.set("key", "value", is_partner ? Ack::two_hosts : Ack::fast);
  pass(8s);
  CHECK(is_b_alive() != is_partner);
}

TEST_CASE_FIXTURE(MeteredPair, "a clock that is apart is reported in seconds on a metered link") {
  b.now.wall.ms += 3'600'000;
  pass(15s);
  CHECK(a.has_noticed("until the wrong date is corrected"));
}

}
}
