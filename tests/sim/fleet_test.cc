// Large clusters: the scenes with their bars, and what commands do without a link to every member.

#include "sim/fleet.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>
#include <ranges>
#include <variant>

#include "core/key.h"
#include "core/limits.h"
#include "node/limits.h"
#include "sim/scenes.h"

namespace starling::sim::fleet_test {
namespace {

using namespace std::chrono_literals;

void play(std::string_view name, SceneOptions options) {
  const auto report = scene_called(name)->play(options);
  INFO("tools/dev sim --scene ", name, " --nodes ", options.hosts, "\n", report.text());
  CHECK(report.has_passed());
}

TEST_CASE("a call sets a number with a TTL and increments it, although no read finds a cache") {
  Fleet fleet{{.hosts = 1, .misses_per_1000 = 1'000}};
  fleet.found(1);
  fleet.run_for(5s);
  const auto key = core::encode_key("quota");
  const auto expiry_ms = fleet.host(0).node_time().ms() + 60'000;
  fleet.call(0, key, [&](node::RecordAccess& records) {
    records.put(key, "1", expiry_ms);
    records.collection(key).add(crdt::Decimal::from_integer(1));
  });
  CHECK(fleet.run_until([&] { return fleet.host(0).status()->keys[0] == 1; }, 1s));
}

TEST_CASE("scenes meet their bars with 100 nodes") {
  for (const auto* name : {"idle", "writes", "deaths", "region", "deletes", "away", "join",
                           "restart", "nat", "decision"}) {
    play(name, {{.hosts = 100}, {}, 500});
  }
  play("writes", {{.hosts = 100, .loss_per_1000 = 100}});
  play("writes", {{.hosts = 100, .hosts_per_site = 5}});
  play("deaths", {{.hosts = 100, .loss_per_1000 = 50}});
}

TEST_CASE("halves that unite move each record once, and share the work" *
          doctest::test_suite("long")) {
  for (std::uint64_t seed = 1; seed <= 2; ++seed) play("halves", {{.hosts = 100, .seed = seed}});
}

TEST_CASE("writes reach 1,250 nodes once each" * doctest::test_suite("long")) {
  play("writes", {{.hosts = 1'250}, 4s});
}

struct Founded {
  explicit Founded(FleetOptions options = {.hosts = 40}) : fleet{options} {
    fleet.found(options.hosts);
    fleet.run_for(3s);
    REQUIRE(fleet.run_until([this] { return fleet.knows_who_is_alive(); }, 5min));
    fleet.run_for(10s);
  }
  // As the first host sees it.
  node::MemberStatus member(std::size_t host) {
    const auto members = fleet.host(0).status()->members;
    return *std::ranges::find(members, fleet.host(host).id(), &node::MemberStatus::id);
  }
  std::size_t some_distant() {
    std::size_t host = 1;
    while (!member(host).is_distant) ++host;
    return host;
  }
  void freeze(std::size_t host) {
    fleet.deliver(host, node::LocalAdmin{fleet.reply_to(host), node::LocalAdmin::Act::freeze});
  }

  Fleet fleet;
};

TEST_CASE_FIXTURE(Founded,
                  "a survey finds the one member that differs, and it says so itself later") {
  const auto odd = some_distant();
  freeze(odd);
  fleet.write(0, 1);
  fleet.run_for(5s);
  CHECK(member(odd).is_frozen);
  CHECK_FALSE(member(odd).differs);
  CHECK_FALSE(member(odd).is_equal());
  fleet.deliver(0, node::AwaitEquality{});
  fleet.run_for(2s);
  for (std::size_t host = 1; host < fleet.size(); ++host) {
    CHECK(member(host).differs == (host == odd));
    if (host != odd) CHECK(member(host).equal_at.has_value());
  }
  fleet.run_for(70s);
  CHECK(member(odd).condition == (membership::condition::frozen | membership::condition::differs));
}

TEST_CASE_FIXTURE(Founded, "nothing is forwarded over links that neither side has wanted") {
  for (std::size_t host = 1; host < fleet.size(); ++host) {
    for (std::size_t other = 1; other < host; ++other) fleet.link_by_accident(host, other);
  }
  fleet.run_for(3s);
  REQUIRE(fleet.host(1).node().neighbours().size() >= fleet.size() - 2);
  fleet.write(0, 1);
  fleet.run_for(1s);
  CHECK(fleet.writes.front().holders == fleet.size());
  CHECK(fleet.writes.front().received <= 6 * fleet.size());
}

TEST_CASE_FIXTURE(Founded, "why asks every member, also while another why is open") {
  const auto odd = some_distant();
  const auto dead = odd + 1;
  fleet.write(0, 1);
  fleet.run_for(2s);
  freeze(odd);
  fleet.lose_power(dead);
  fleet.run_for(30s);
  fleet.write(0, 1);
  fleet.run_for(20s);
  fleet.replies.clear();
  for (int times = 0; times < 2; ++times) {
    fleet.deliver(0, node::LocalWhy{fleet.reply_to(0), core::encode_key("key:00000001")});
  }
  // Nobody waits for a member that is known to be dead.
  REQUIRE(fleet.run_until([&] { return fleet.replies.size() == 2; }, 2900ms));
  CHECK(std::get<node::WhyReport>(fleet.replies.front()) ==
        std::get<node::WhyReport>(fleet.replies.back()));
  const auto& rows = std::get<node::WhyReport>(fleet.replies.back()).rows;
  REQUIRE(rows.size() == fleet.size());
  for (const auto& row : rows) {
    CAPTURE(row.name);
    const bool is_dead = row.id == fleet.host(dead).id();
    CHECK((row.contact == node::WhyRow::Contact::answered) == !is_dead);
    if (is_dead) continue;
    const bool is_odd = row.id == fleet.host(odd).id();
    CHECK(row.finding.is_frozen == is_odd);
    CHECK((row.finding.head.value() < rows.front().finding.head.value()) == is_odd);
  }
}

TEST_CASE_FIXTURE(Founded,
                  "why shows the newest of many versions, also if all members ask at once") {
  for (std::size_t host = 0; host < fleet.size(); ++host) freeze(host);
  for (std::size_t host = 0; host < fleet.size(); ++host) {
    fleet.run_for(100ms);
    fleet.write(host, 1);
  }
  fleet.run_for(1s);
  fleet.replies.clear();
  for (std::size_t host = 0; host < fleet.size(); ++host) {
    fleet.deliver(host, node::LocalSurvey{{.answer = [](auto) {}}});
    fleet.deliver(host, node::LocalWhy{fleet.reply_to(host), core::encode_key("key:00000001")});
  }
  REQUIRE(fleet.run_until([&] { return fleet.replies.size() == fleet.size(); }, 2s));
  using enum node::WhyRow::Contact;
  for (const auto& reply : fleet.replies) {
    for (const auto& row : std::get<node::WhyReport>(reply).rows) {
      const bool is_new =
          std::stoul(row.name.substr(1)) + core::limits::survey_versions_max >= fleet.size();
      CHECK(row.contact == (is_new ? answered : omitted));
    }
  }
}

TEST_CASE("a survey brings the figures of each member that answers in time, once") {
  for (const std::size_t hosts : {3U, 40U}) {
    Founded cluster{{.hosts = hosts}};
    auto& fleet = cluster.fleet;
    cluster.freeze(1);
    fleet.write(0, 1);
    fleet.run_for(20s);
    fleet.lose_power(2);
    fleet.replies.clear();
    for (int times = 0; times < 2; ++times) fleet.deliver(0, node::LocalSurvey{fleet.reply_to(0)});
    REQUIRE(fleet.run_until([&] { return fleet.replies.size() == 2; }, 4s));
    const auto& [members, answers] = std::get<node::MetricsReport>(fleet.replies.back());
    CHECK(members.size() == hosts);
    CHECK(answers.size() == hosts - 1);
    for (const auto& one : answers) {
      CHECK(members.at(one.roster_index) != fleet.host(2).id());
      CHECK(one.keys == (members.at(one.roster_index) == fleet.host(1).id() ? 0 : 1));
    }
  }
}

TEST_CASE_FIXTURE(Founded, "writes find a way around frozen members") {
  fleet.write(0, 0);
  fleet.run_for(2s);
  for (std::size_t host = 1; host <= 8; ++host) freeze(host);
  for (std::size_t key = 1; key <= 3; ++key) {
    fleet.write(0, key);
    fleet.run_for(12s);
  }
  CHECK(fleet.writes.back().holders == fleet.size() - 8);
  CHECK(fleet.writes.back().last_at - fleet.writes.back().at < 1s);
}

TEST_CASE_FIXTURE(Founded,
                  "a publication reaches each subscriber once and in order, also after a death") {
  for (std::size_t host = 1; host < 30; ++host)
    fleet.deliver(host, node::Listen{.to_publications = true});
  for (const auto* text : {"1", "2", "3", "4"}) {
    fleet.deliver(0, node::Publish{"news", text});
    fleet.run_for(10ms);
    if (*text != '2') continue;
    fleet.run_for(1s);
    for (std::size_t host = 30; host < fleet.size(); ++host) fleet.lose_power(host);
    fleet.run_for(30s);
  }
  fleet.run_for(2s);
  std::map<std::size_t, std::string> heard;
  for (const auto& [host, text] : fleet.published) heard[host] += text;
  CHECK(std::ranges::count(std::views::values(heard), "1234") == 29);
}

TEST_CASE("a comparison opens a link, also to a host behind a router, and closes it later") {
  for (const std::size_t behind_nat : {0U, 50U}) {
    Founded cluster{{.hosts = 20, .behind_nat_per_100 = behind_nat}};
    auto& fleet = cluster.fleet;
    fleet.run_for(3min);
    std::vector<std::size_t> distant;
    for (std::size_t host = 1; host < fleet.size(); ++host) {
      if (!cluster.member(host).is_distant) continue;
      distant.push_back(host);
      fleet.deliver(0, node::LocalCompare{fleet.reply_to(0), cluster.member(host).name});
      fleet.run_for(7s);
      CHECK(std::get<diff::Page>(fleet.replies.at(distant.size() - 1)).summary->failure == "");
    }
    REQUIRE(distant.size() > 3);
    fleet.run_for(130s);
    for (const auto host : distant) CHECK(cluster.member(host).is_distant);
  }
}

TEST_CASE_FIXTURE(Founded,
                  "a member that restarts at once is not suspected by a node that it has visited") {
  const auto other = some_distant();
  fleet.deliver(other, node::LocalCompare{fleet.reply_to(other), "n0"});
  fleet.run_for(10s);
  REQUIRE(member(other).is_linked);
  fleet.lose_power(other);
  fleet.start(other);
  fleet.run_for(3s);
  const auto incarnation = [&] {
    return fleet.host(0).node().members().find(fleet.host(other).id())->incarnation;
  };
  const auto before = incarnation();
  fleet.run_for(30s);
  CHECK(incarnation() == before);  // It had no suspicion to refute.
}

TEST_CASE("hosts that reach only their head office stay connected") {
  Founded cluster{{.hosts = 60, .behind_nat_per_100 = 100}};
  auto& fleet = cluster.fleet;
  for (std::size_t key = 0; key < 6; ++key) {
    fleet.run_for(5min);
    fleet.write(1 + key, key);
    fleet.run_for(1s);
    CHECK(fleet.writes.back().holders == fleet.size());
  }
  CHECK(fleet.false_deaths.empty());
}

TEST_CASE("a new host finds its inviter at once, also if no other member can be dialled") {
  Fleet fleet{{.hosts = 65, .behind_nat_per_100 = 100}};
  fleet.found(60);
  fleet.run_for(10s);
  bool is_cut_off = false;
  SUBCASE("on a working network") {}
  SUBCASE("after half a minute without network") { is_cut_off = true; }
  if (is_cut_off) fleet.split(60);
  for (std::size_t host = 60; host < fleet.size(); ++host) fleet.invite(host);
  if (is_cut_off) {
    fleet.run_for(30s);
    fleet.split(0);
  }
  fleet.run_for(9s);  // Then a node would start a roster of its own.
  for (std::size_t host = 60; host < fleet.size(); ++host) {
    CHECK(fleet.host(host).status()->roster_members > 60);
  }
}

TEST_CASE("deletes are purged as soon as usual, also if only a head office can be dialled") {
  Founded cluster{{.hosts = 100, .behind_nat_per_100 = 100}};
  auto& fleet = cluster.fleet;
  fleet.write(1, 0);
  fleet.run_for(1s);
  fleet.erase(1, 0);
  const auto has_purged = [](Host& host) {
    return host.status(node::Node::Members::none)->counters.purged > 0;
  };
  CHECK(fleet.run_until([&] { return fleet.count(has_purged) == fleet.size(); }, 4min));
}

TEST_CASE("a head office that tells a wrong address is found again after each restart") {
  Founded cluster{{.hosts = 14, .behind_nat_per_100 = 100, .first_tells_wrong_address = true}};
  auto& fleet = cluster.fleet;
  for (std::size_t key = 0; key < 4; ++key) {
    fleet.run_for(4min);
    fleet.lose_power(0);
    fleet.run_for(2min);
    fleet.start(0);
    fleet.write(1, key);
    CHECK(fleet.run_until([&] { return fleet.writes.back().holders == fleet.size(); }, 1min));
  }
}

TEST_CASE_FIXTURE(Founded, "a node without links takes no member for alive or equal") {
  fleet.deliver(0, node::AwaitEquality{});
  fleet.run_for(2s);
  fleet.split(1);
  fleet.run_for(1min);
  const auto members = fleet.host(0).status()->members;
  CHECK(std::ranges::count(members, membership::MemberState::alive, &node::MemberStatus::state) ==
        1);
  CHECK(std::ranges::none_of(members, &node::MemberStatus::is_equal));
  fleet.split(0);
  CHECK(fleet.run_until([&] { return fleet.knows_who_is_alive(); }, 1min));
}

TEST_CASE("a host that dies just before the cluster becomes large is found dead") {
  for (std::uint64_t seed = 1; seed <= 6; ++seed) {
    Fleet fleet{{.hosts = 10, .seed = seed}};
    fleet.found(9);
    fleet.run_for(20s);
    fleet.lose_power(5, true);
    fleet.invite(9);
    fleet.run_for(30s);
    CHECK(fleet.knows_who_is_alive());
  }
}

// The restarted neighbours learn from a bystander that the dead member is alive.
TEST_CASE("a member that dies while its neighbours restart is found dead") {
  constexpr std::size_t hosts = node::limits::small_cluster_members_max + 1;
  constexpr std::size_t dead = hosts - 1;
  Fleet fleet{{.hosts = hosts}};
  fleet.found(hosts);
  fleet.run_for(node::limits::link_unwanted_for + 30s);
  REQUIRE(fleet.knows_who_is_alive());
  const auto dead_id = fleet.host(dead).id();

  std::size_t bystander = 0;
  while (std::ranges::contains(fleet.host(bystander).node().neighbours(), dead_id)) ++bystander;
  REQUIRE(bystander != dead);

  // All other hosts lose power, and all but one of them come back.
  for (std::size_t host = 0; host < hosts; ++host) {
    if (host != bystander) fleet.lose_power(host);
  }
  fleet.run_for(1s);
  for (std::size_t host = 0; host < hosts; ++host) {
    if (host != bystander && host != dead) fleet.start(host);
  }
  fleet.run_for(2min);
  CHECK(fleet.knows_who_is_alive());

  fleet.deliver(bystander, node::LocalForget{fleet.reply_to(bystander), core::to_text(dead_id)});
  REQUIRE(fleet.run_until([&] { return !fleet.replies.empty(); }, 5s));
  const auto* const result = std::get_if<node::AdminResult>(&fleet.replies.front());
  REQUIRE(result != nullptr);
  CHECK(result->is_done);
}

TEST_CASE_FIXTURE(Founded, "a publication follows the writes around frozen members") {
  for (std::size_t host = 9; host < fleet.size(); ++host)
    fleet.deliver(host, node::Listen{.to_publications = true});
  fleet.write(0, 0);
  fleet.run_for(2s);
  for (std::size_t host = 1; host <= 8; ++host) freeze(host);
  fleet.run_for(2s);
  fleet.write(0, 1);
  fleet.deliver(0, node::Publish{"news", "1"});
  for (int step = 0; step < 1'000; ++step) {
    fleet.run_for(1ms);
    // A record is stored a moment after it can be read.
    if (fleet.published.size() == fleet.size() - 9) break;
  }
  REQUIRE(fleet.published.size() == fleet.size() - 9);
  fleet.run_for(50ms);
  CHECK(fleet.writes.back().holders == fleet.size() - 8);
}

TEST_CASE_FIXTURE(Founded, "messages and checks of a node count after its clock was ahead") {
  const auto listener = some_distant();
  fleet.deliver(listener, node::Listen{.to_publications = true});
  for (const std::int64_t step_ms : {300'000, -300'000}) {
    fleet.lose_power(0);
    fleet.host(0).step_clock(step_ms);
    fleet.start(0);
    fleet.run_for(20s);
    fleet.published.clear();
    fleet.deliver(0, node::Publish{"news", "1"});
    fleet.deliver(0, node::AwaitEquality{});
    fleet.run_for(2s);
  }
  CHECK(fleet.published.size() == 1);
  CHECK(member(listener).equal_at.has_value());
}

TEST_CASE_FIXTURE(Founded, "halves find each other after an hour") {
  fleet.split(20);
  fleet.run_for(1h);
  fleet.write(0, 0);
  fleet.write(20, 1);
  fleet.run_for(1s);
  fleet.split(0);
  CHECK(fleet.run_until([&] { return fleet.is_equal() && fleet.knows_who_is_alive(); }, 1min));
  CHECK(fleet.audit().empty());
}

TEST_CASE_FIXTURE(Founded, "a delete waits for a member that is away and is no neighbour") {
  fleet.write(0, 0);
  fleet.run_for(2s);
  const auto away = some_distant();
  fleet.lose_power(away);
  fleet.erase(0, 0);
  const auto purged = [&] {
    return fleet.count([](Host& host) { return host.status()->counters.purged > 0; });
  };
  fleet.run_for(15min);
  CHECK(purged() == 0);
  CHECK(fleet.host(0).status()->held_by.value().id == fleet.host(away).id());
  fleet.start(away);
  CHECK(fleet.run_until([&] { return purged() == fleet.size(); }, 4min));
  CHECK(fleet.audit().empty());
}

}
}
