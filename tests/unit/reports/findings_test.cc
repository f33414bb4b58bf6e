#include "reports/findings.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <bit>
#include <chrono>
#include <functional>
#include <memory>
#include <nlohmann/json.hpp>

#include "api/json.h"
#include "api/monitor.h"
#include "node/limits.h"
#include "node/overlay/refused_peers.h"
#include "policy/precedent.h"
#include "reports/pairs.h"

namespace starling::reports::findings_test {
namespace {

using namespace std::chrono_literals;
using membership::MemberState;

constexpr core::Now now{core::Instant{100h}, {1'800'000'000'000}};
constexpr core::Cut recent{1'800'000'000 - 2};

node::MemberStatus member(std::uint64_t id, const char* name) {
  return {.id = {id},
          .name = name,
          .address = std::string{name} + ":7381",
          .is_in_roster = true,
          .is_linked = true,
          .protection = {"X25519MLKEM768", "ML-DSA-65"},
          .heard_ago = 1s,
          .equal_at = recent,
          .offset_ms = 3};
}

// A node to which nothing needs to be said.
Measurements healthy() {
  Measurements from;
  auto& node = from.node;
  node.id = {1};
  node.name = "edge-a";
  node.readiness = node::Readiness::ready;
  node.disk_free_bytes = 60;
  node.disk_total_bytes = 100;
  node.conflict_alarm = 100;
  node.members = {member(1, "edge-a"), member(2, "edge-b"), member(3, "edge-c")};
  node.members[0].is_self = true;
  node.members[0].is_linked = false;
  node.members[0].equal_at.reset();
  from.daemon.memory_bytes = 96 << 20;
  from.daemon.resident_bytes = 80 << 20;
  return from;
}

Finding worst_of(const Measurements& from, std::string_view topic) {
  auto findings = findings_of(from, {}, now);
  std::erase_if(findings, [&](const Finding& finding) { return finding.topic != topic; });
  REQUIRE_FALSE(findings.empty());
  const auto severity = [](const Finding& finding) {
    return finding.level == Level::failure ? 2 : finding.level == Level::warning ? 1 : 0;
  };
  return *std::ranges::max_element(findings, {}, severity);
}

// The topics in which something is wrong. Those of a healthy node have none.
std::string changed_by(const std::function<void(Measurements&)>& plant) {
  auto from = healthy();
  plant(from);
  std::string topics;
  for (const auto& finding : findings_of(from, {}, now)) {
    if (finding.level == Level::ok) continue;
    topics += (topics.empty() ? "" : " ") + finding.topic;
    CHECK_FALSE(finding.fix.empty());
  }
  return topics;
}

}

TEST_CASE("nothing is wrong with a healthy node, also with one that is alone") {
  auto alone = healthy();
  alone.node.members.resize(1);
  for (const auto& from : {healthy(), alone}) {
    for (const auto& finding : findings_of(from, {}, now)) {
      CAPTURE(finding.text);
      CHECK(finding.level == Level::ok);
      CHECK(finding.fix.empty());
    }
  }
}

TEST_CASE("a clock that is minutes behind the cluster is not said to contradict NTP") {
  auto from = healthy();
  from.node.has_time_source = true;
  from.node.clock_lead_ms = 300'000;
  from.node.members[2].offset_ms = 300'000;
  const auto finding = worst_of(from, "clock");
  CHECK(finding.text == "the clock on this host is 5 min behind the cluster's time");
  CHECK(finding.fix.contains("another member's clock is ahead"));
}

TEST_CASE("a node without a source says that it subtracts an earlier error from its clock") {
  auto from = healthy();
  from.node.clock_lead_ms = -3'600'000;
  CHECK(worst_of(from, "clock").text.contains("assumes that the clock on this host is still"));
  CHECK(clock_problem_text(from.node) == worst_of(from, "clock").text);
}

TEST_CASE("each fault changes exactly its own lines, and each names what helps") {
  using M = Measurements;
  CHECK(changed_by([](M& m) { m.node.refuses_writes = "its disk is full"; }) == "node");
  CHECK(changed_by([](M& m) { m.node.readiness = node::Readiness::starting; }) == "node");
  CHECK(changed_by([](M& m) { m.node.members[2].state = MemberState::dead; }) == "member");
  CHECK(changed_by([](M& m) { m.node.members[1].is_tcp_blocked = true; }) == "network");
  CHECK(changed_by([](M& m) { m.node.members[1].differs = true; }) == "data");
  CHECK(changed_by([](M& m) {
          m.node.refused_peers = {{"edge-x", "10.0.0.9:7381", "it has another cluster name", 1s}};
        }) == "refused");
  CHECK(changed_by([](M& m) { m.node.members[2].offset_ms = -400; }) == "clock");
  CHECK(changed_by([](M& m) { m.node.members[2].clock_gap = {.ms = 3'600'000}; }) == "clock");
  CHECK(changed_by([](M& m) { m.node.is_disk_low = true; }) == "disk");
  CHECK(changed_by([](M& m) { m.node.is_disk_full = true; }) == "disk");
  CHECK(changed_by([](M& m) { m.daemon.resident_bytes = 300 << 20; }) == "memory");
  CHECK(changed_by([](M& m) { m.node.held_by = {{3}, "edge-c", recent, 9min}; }).empty());
  CHECK(changed_by([](M& m) { m.node.held_by = {{3}, "edge-c", recent, 11min}; }) == "horizon");
  CHECK(changed_by([](M& m) { m.daemon.certificate_ends = core::WallTime{now.wall.ms - 1}; }) ==
        "certificate");
  CHECK(changed_by([](M& m) { m.node.is_joiner = true; }) == "horizon");
  CHECK(changed_by([](M& m) { m.node.is_current = false; }) == "sync");
  CHECK(changed_by([](M& m) { m.node.is_frozen = true; }) == "replication");
  CHECK(changed_by([](M& m) { m.node.rescued_records = 4; }) == "rescue");
  CHECK(changed_by([](M& m) { m.node.conflicts_last_hour = 100; }) == "conflicts");
  CHECK(changed_by([](M& m) { m.node.counters.corrupt_records = 1; }) == "integrity");
  CHECK(changed_by([](M& m) { m.node.counters.lost_below_horizon = 1; }) == "integrity");
  CHECK(changed_by([](M& m) { m.node.counters.counter_rollbacks = 1; }) == "integrity");
  CHECK(changed_by([](M& m) { m.daemon.files_in_quarantine = 1; }) == "integrity");
  CHECK(changed_by([](M& m) { m.node.counters.same_stamp_conflicts = 1; }) == "identity");
  CHECK(changed_by([](M& m) { m.node.former_origin = {9}; }) == "identity");
  CHECK(changed_by([](M& m) { m.node.earlier_ids = 3; }) == "identity");
  CHECK(changed_by([](M& m) { m.node.members[2].name = "edge-b"; }) == "identity");
}

TEST_CASE("a restored node names the restore before the members that it cannot reach") {
  const auto topics = changed_by([](Measurements& from) {
    from.daemon.is_restored = true;
    from.node.members[2].state = MemberState::dead;
  });
  CHECK(topics.starts_with("identity member"));
}

TEST_CASE("a stopped member is reported unless it may just be restarting") {
  auto from = healthy();
  auto& stopped = from.node.members[2];
  stopped.state = MemberState::left;
  stopped.is_linked = false;
  CHECK(worst_of(from, "member").level == Level::ok);
  CHECK(worst_of(from, "member").text ==
        "2 of 3 members are alive; edge-c just shut down and may be restarting");
  stopped.heard_ago = 2min;
  CHECK(worst_of(from, "member").level == Level::warning);
  CHECK(worst_of(from, "member").text == "edge-c shut down and did not reconnect");
  stopped.name = "edge-b";
  CHECK(worst_of(from, "identity").text == "two members are called edge-b");
}

TEST_CASE("a check that has no evidence is omitted instead of passing") {
  auto from = healthy();
  const auto has = [&](std::string_view topic) {
    return std::ranges::contains(findings_of(from, {}, now), topic, &Finding::topic);
  };
  for (const auto* topic : {"network", "data", "clock", "disk"}) CHECK(has(topic));
  from.node.members[2].is_linked = false;
  CHECK_FALSE(has("network"));
  for (auto* member : {&from.node.members[1], &from.node.members[2]}) {
    member->state = MemberState::dead;
    member->is_linked = false;
  }
  from.node.disk_total_bytes = 0;
  for (const std::string topic : {"network", "data", "clock", "disk"}) {
    CAPTURE(topic);
    CHECK_FALSE(has(topic));
  }
}

TEST_CASE("advice for two hosts says where to run each command") {
  auto from = healthy();
  from.node.members[2].differs = from.node.members[2].is_frozen = true;
  CHECK(worst_of(from, "data").fix ==
        "on edge-c: starling node thaw; on edge-a, to list the keys: starling diff edge-c");
}

TEST_CASE("a node reports that it is isolated even if the others shut down cleanly") {
  auto from = healthy();
  from.node.members.resize(2);
  auto& office = from.node.members[1];
  office.state = MemberState::left;
  office.is_linked = false;
  CHECK(worst_of(from, "member").level == Level::warning);
  office.heard_ago = 2min;
  CHECK(worst_of(from, "member").level == Level::failure);
  CHECK_FALSE(worst_of(from, "member").fix.contains("starling join"));
  from.node.refused_peers = {{"", office.address, "its key is not in the roster", 1s, true}};
  CHECK(worst_of(from, "member").fix.contains("starling invite on one of your current members"));
}

TEST_CASE("an isolated hub is told that members behind NAT have to call it") {
  auto from = healthy();
  auto& members = from.node.members;
  members.resize(2);
  members[1].state = MemberState::dead;
  members[1].is_linked = false;
  members[0].role = membership::Role::hub;
  CHECK(worst_of(from, "member").level == Level::failure);
  CHECK(worst_of(from, "member").fix.contains("with this host's address"));
  members[0].role = membership::Role::spoke;
  CHECK_FALSE(worst_of(from, "member").fix.contains("with this host's address"));
}

TEST_CASE("a spoke blames a silent hub only if it reaches another one") {
  auto from = healthy();
  auto& members = from.node.members;
  members[0].role = members[2].role = membership::Role::spoke;
  members[1].role = membership::Role::hub;
  members[1].state = MemberState::dead;
  members[1].is_linked = false;
  const auto advice_about_hub = [&] {
    for (const auto& finding : findings_of(from, {}, now)) {
      if (finding.text.starts_with("edge-b at ")) return finding.fix;
    }
    return std::string{};
  };
  SUBCASE("it reaches nobody") {
    members[2].is_linked = false;
    members[2].is_distant = true;
    members[2].state = MemberState::suspect;
    CHECK(worst_of(from, "member").text == "no other member is reachable");
    CHECK(advice_about_hub().starts_with("this host may be the one that is cut off"));
  }
  SUBCASE("it reaches only a spoke at its own site") {
    CHECK(advice_about_hub().starts_with("this host may be the one that is cut off"));
  }
  SUBCASE("it reaches a second hub") {
    members[2].role = membership::Role::hub;
    CHECK(advice_about_hub().starts_with("start or reconnect the host"));
  }
}

TEST_CASE("refusing a removed host is not a failure, but being refused as one is") {
  for (const bool is_by_peer : {false, true}) {
    auto from = healthy();
    const node::PeerRefused event{"10.0.0.9:7381", {}, node::LinkRefusal::forgotten, is_by_peer};
    from.node.refused_peers = {
        {"", event.address, node::text_of(event, false), 1s, true, event.reason, is_by_peer}};
    CHECK(worst_of(from, "refused").level == (is_by_peer ? Level::failure : Level::warning));
  }
}

TEST_CASE("a difference that only a survey saw counts neither as a problem nor as in sync") {
  auto from = healthy();
  auto& shop = from.node.members[2];
  shop.is_linked = false;
  shop.differs = true;
  CHECK(worst_of(from, "data").text == "in sync with 1 of 2 live members; 1 not compared yet");
  SUBCASE("it lasts") { shop.unproven_for = node::limits::equality_counts_for + 1s; }
  SUBCASE("the member reports it") { shop.condition = membership::condition::differs; }
  SUBCASE("the member is frozen") { shop.is_frozen = true; }
  CHECK(worst_of(from, "data").level == Level::warning);
}

TEST_CASE("a command names a member by its id if its name cannot be pasted into a shell") {
  auto from = healthy();
  from.node.members[1].name = "x;id #$(reboot)";
  from.node.members[1].differs = true;
  const auto findings = findings_of(from, {}, now);
  const auto data = std::ranges::find(findings, "data", &Finding::topic);
  CHECK(data->fix == "starling diff 0000000000000002");
}

bool is_told_to_forget(const Measurements& from) {
  return std::ranges::any_of(findings_of(from, {}, now), [](const Finding& finding) {
    return finding.fix.contains("starling cluster forget edge-c");
  });
}

TEST_CASE("nobody is told to forget a member that was heard within the last days") {
  auto from = healthy();
  from.node.hlc = core::Hlc::from_ms(1'800'000'000'000);
  from.node.held_by = {{3}, "edge-c", recent, 2h};
  auto& member = from.node.members[2];
  CHECK_FALSE(is_told_to_forget(from));
  member.state = MemberState::suspect;
  member.heard_ago = 200h;
  CHECK_FALSE(is_told_to_forget(from));
  member.state = MemberState::dead;
  member.heard_ago = 95h;
  CHECK_FALSE(is_told_to_forget(from));
  member.heard_ago = 96h;
  CHECK(is_told_to_forget(from));
  // This node has started since. What the member has acknowledged shows how long it is away.
  member.heard_ago.reset();
  CHECK_FALSE(is_told_to_forget(from));
  from.node.held_by->acknowledged = core::Cut{recent.second - 96 * 3600};
  CHECK(is_told_to_forget(from));
  from.node.held_by->acknowledged = {};
  CHECK_FALSE(is_told_to_forget(from));
}

TEST_CASE("exactly one side of any partition is told to forget the other") {
  const auto is_told = [](unsigned side) {
    auto from = healthy();
    auto& members = from.node.members;
    members.push_back(member(4, "edge-d"));
    for (unsigned i = 0; i < members.size(); ++i) {
      members[i] = member(i + 1, "edge");
      members[i].is_self = static_cast<int>(i) == std::countr_zero(side);
      if ((side >> i & 1) != 0) continue;
      members[i].state = MemberState::dead;
      members[i].heard_ago = 200h;
    }
    return std::ranges::any_of(members,
                               [&](const auto& one) { return is_long_gone(one, from.node); });
  };
  for (unsigned side = 1; side < 15; ++side) CHECK(is_told(side) != is_told(15 - side));
}

TEST_CASE("hosts that join a minority do not make it advise forget") {
  auto status = healthy().node;
  for (const std::size_t away : {1U, 2U}) {
    status.members[away].state = MemberState::dead;
    status.members[away].heard_ago = 200h;
  }
  for (const unsigned id : {4U, 5U}) status.members.push_back(member(id, "new"));
  CHECK(is_long_gone(status.members[1], status));
  status.members[3].counts_for_majority = status.members[4].counts_for_majority = false;
  CHECK_FALSE(is_long_gone(status.members[1], status));
}

TEST_CASE("doctor warns before the list of forgotten ids is full") {
  const auto level = [](std::size_t ids) {
    auto from = healthy();
    from.node.forgotten_ids = ids;
    const auto findings = findings_of(from, {}, now);
    const auto found = std::ranges::find(findings, "roster", &Finding::topic);
    return found == findings.end() ? Level::ok : found->level;
  };
  CHECK(level(8'447) == Level::ok);
  CHECK(level(8'448) == Level::warning);
  CHECK(level(11'264) == Level::failure);
}

TEST_CASE("each cause that holds the purge back has its own remedy") {
  const auto advice = [](const std::function<void(Measurements&)>& plant) {
    auto from = healthy();
    from.node.held_by = {{3}, "edge-c", recent, 11min};
    plant(from);
    return advice_about_holder(from.node);
  };
  using M = Measurements;
  CHECK(advice([](M& m) { m.node.held_by->held_for = 9min; }).empty());
  CHECK(advice([](M& m) { m.node.members[2].is_frozen = true; }) ==
        "on edge-c: starling node thaw");
  CHECK(advice([](M& m) {
          m.node.members[2].state = MemberState::dead;
        }).contains("start or reconnect"));
  CHECK(advice([](M& m) { m.node.members[2].is_tcp_blocked = true; }).contains("TCP"));
  CHECK(advice([](M& m) { m.node.members[2].differs = true; }).contains("starling diff edge-c"));
  const auto own = [&](bool is_frozen, bool is_low_on_space) {
    return advice([&](M& m) {
      m.node.held_by->id = {1};
      m.node.is_frozen = is_frozen;
      m.node.is_disk_low = is_low_on_space;
    });
  };
  CHECK(own(true, true) == "starling node thaw");
  CHECK(own(false, true).contains("disk"));
  CHECK_FALSE(own(false, false).contains("thaw"));
}

TEST_CASE("blocked UDP is information, blocked TCP is a fault with a remedy") {
  auto from = healthy();
  const auto network = [&] {
    const auto findings = findings_of(from, {}, now);
    return *std::ranges::find(findings, "network", &Finding::topic);
  };
  from.node.members[1].is_udp_blocked = true;
  CHECK(network().level == Level::ok);
  CHECK(network().text.contains("UDP does not reach edge-b"));
  from.node.members[1].is_udp_blocked = false;
  from.node.members[2].is_distant = true;
  CHECK(network().text == "other members relay traffic between this node and edge-c");
  from.node.members[2].is_tcp_blocked = true;
  CHECK(network().level == Level::warning);
  CHECK(network().fix.contains("TCP port 7381"));
}

TEST_CASE("each reason to refuse writes has a remedy that concerns it") {
  const auto fix = [](replica::Refusal why) {
    auto from = healthy();
    from.node.refuses_writes = "any text";
    from.node.write_refusal = why;
    return findings_of(from, {}, now).front().fix;
  };
  CHECK(fix(replica::Refusal::disk_full).contains("disk"));
  CHECK(fix(replica::Refusal::rules) == "starling health --spec");
}

TEST_CASE("a disk that dead records have filled needs room for their purge, not more deletes") {
  auto from = healthy();
  from.node.is_disk_low = from.node.is_disk_full = true;
  from.node.live_records[0] = 1000;
  const auto fix = [&] {
    const auto findings = findings_of(from, {}, now);
    return std::ranges::find(findings, "disk", &Finding::topic)->fix;
  };
  CHECK(fix().contains("starling del"));

  // Other files have filled the disk.
  from.node.disk_reserve_bytes = 10'000'000;
  from.node.disk_free_bytes = 1'000'000;
  from.node.tombstones = 50'000;
  from.node.dead_bytes = 5'000'000;
  CHECK(fix().starts_with("delete other files"));

  from.node.disk_free_bytes = 9'000'000;
  CHECK(fix().contains("Not enough space to purge"));
}

TEST_CASE("if only a purge can make space, the other checks refer to the disk check") {
  auto from = healthy();
  from.node.is_disk_low = from.node.is_disk_full = true;
  from.node.disk_reserve_bytes = 10'000'000;
  from.node.disk_free_bytes = 9'000'000;
  from.node.stall.emplace().reason = node::SyncProblem::no_space;
  from.node.members[2].sync_problem = node::SyncProblem::no_space;
  CHECK(worst_of(from, "sync").fix.starts_with("delete other files"));

  from.node.dead_bytes = 5'000'000;
  CHECK(worst_of(from, "disk").fix.contains("start any offline members"));
  CHECK(worst_of(from, "sync").fix.starts_with("see the disk check"));
  from.node.held_by = {{1}, "edge-a", recent, 11min};
  CHECK(advice_about_holder(from.node).starts_with("see the disk check"));
  from.node.held_by = {{3}, "edge-c", recent, 11min};
  CHECK(advice_about_holder(from.node).starts_with("see the disk check"));
}

TEST_CASE("a member warns, but never fails, if all its satellites are away") {
  auto from = healthy();
  from.daemon.satellites = SatelliteMetrics{.away = 3};
  CHECK(worst_of(from, "satellites").level == Level::warning);
  CHECK(worst_of(from, "satellites").fix.contains("starling satellites list"));
  from.daemon.satellites->in_sync = 1;
  CHECK(worst_of(from, "satellites").level == Level::ok);
  from.daemon.satellites = SatelliteMetrics{.removed = 1};
  CHECK(worst_of(from, "satellites").level == Level::ok);
}

TEST_CASE("the advice for a satellite's full disk mentions its backlog, if it has one") {
  auto from = healthy();
  from.node.is_disk_low = from.node.is_disk_full = true;
  from.node.satellite = satellite::MirrorStatus{};
  from.daemon.upstream = satellite::ConnectionStatus{};
  from.node.uploads = satellite::UploadStatus{};
  CHECK_FALSE(worst_of(from, "disk").fix.contains("backlog"));
  from.node.uploads->backlog.entries = 1000;
  CHECK(worst_of(from, "disk").fix.contains("backlog"));
}

TEST_CASE("the advice about a purge that waits for a full disk names the host of that disk") {
  auto status = healthy().node;
  status.held_by = {{3}, "edge-c", recent, 11min};
  status.members[2].sync_problem = node::SyncProblem::no_space;
  CHECK(advice_about_holder(status).starts_with("free up space"));
  status.members[2].sync_problem = node::SyncProblem::no_space_there;
  CHECK(advice_about_holder(status).starts_with("on edge-c: free up space"));
}

TEST_CASE("a member that differs is named with its keys and for how long") {
  auto from = healthy();
  from.node.members[1].differs = true;
  from.node.members[1].equal_at = core::Cut{recent.second - 118};
  Sights sights;
  sights.differences[{2}].keys = 41;
  const auto findings = findings_of(from, sights, now);
  const auto data = std::ranges::find(findings, "data", &Finding::topic);
  CHECK(data->text == "edge-b differs in 41 keys, out of sync for 2 min");
  CHECK(data->fix == "starling diff edge-b");
}

TEST_CASE("hours of refused writes lower the check of pairs") {
  node::PairStatus status{.day = {.writes = 1000, .alone_ms = 6 * 3'600'000}};
  CHECK(coherence_check(status).value == 100);
  status.two_hosts.was_asked = true;
  CHECK(coherence_check(status).value == 75);
}

TEST_CASE("the monitor shows the members that need attention, and no more than a screen of them") {
  auto from = healthy();
  for (std::uint64_t id = 10; id < 1250; ++id) {
    from.node.members.push_back(member(id, ("host-" + std::to_string(id)).c_str()));
  }
  from.node.members[700].differs = true;
  from.node.members[900].state = MemberState::dead;
  const auto json = nlohmann::json::parse(monitor_json(from, {}, now));
  const auto& members = json["members"];
  CHECK(members["total"] == from.node.members.size());
  CHECK(members["equal"] == from.node.members.size() - 3);
  REQUIRE(members["worst"].size() == members_shown_max);
  CHECK(members["worst"][0]["state"] == "dead");
  CHECK(members["worst"][1]["verdict"] == "differs");
  CHECK(members["worst"][2]["verdict"] == "equal");
  CHECK(members["worst"][1]["difference"].is_null());
  CHECK(json["figures"]["record_lag_p50_ms"].is_null());
  CHECK(json["findings"].size() > 10);
}

TEST_CASE("the monitor sends every metric that the CLI reads") {
  const auto sent = api::parse_json(monitor_json(healthy(), {}, now));
  const auto read = api::encode(api::decode<api::Monitor>(sent).value());
  for (const auto* const group : {"figures", "counters"}) {
    for (const auto& metric : read.at(group).items()) {
      CAPTURE(metric.key());
      CHECK(sent.at(group).contains(metric.key()));
    }
  }
  CHECK(read.at("figures").contains("record_lag_p50_ms"));  // Omitted unless it was sent.
}

TEST_CASE("findings say why this node cannot catch up, and whose writes wait on a rescue list") {
  auto from = healthy();
  from.node.stall = {"edge-b", node::SyncProblem::no_space, 1200};
  from.node.disk_free_bytes = 51 << 20;
  from.node.disk_reserve_bytes = 41 << 20;
  from.node.members[2].condition = membership::condition::has_unsent_rescued;
  std::string text;
  for (const auto& finding : findings_of(from, {}, now)) text += finding.text + "\n";
  CHECK(
      text.contains("this node cannot catch up with edge-b: this node's disk is too full for its "
                    "records (51.0 MiB free, with a reserve of 41.0 MiB; at least 1200 records"));
  CHECK(text.contains("edge-c reported a problem: unsent writes on its rescue list"));
}

TEST_CASE("a node that waits to rejoin is not advised to forget its former id") {
  auto from = healthy();
  from.node.former_origin = {2};
  from.node.members[1].name = from.node.name;
  from.node.members[1].state = MemberState::dead;
  from.node.members[1].is_linked = false;
  CHECK(worst_of(from, "identity").fix.contains("cluster forget"));
  from.node.is_joiner = true;
  CHECK(worst_of(from, "identity").text.contains("waiting to rejoin"));
  CHECK(worst_of(from, "member").level == Level::ok);
  for (const auto& finding : findings_of(from, {}, now))
    CHECK_FALSE(finding.fix.contains("cluster forget"));
}

TEST_CASE("a prefer rule is stale unless its host has returned under a new id") {
  const core::ConflictRule rule{core::ConflictRule::Kind::prefer, {{9}}};
  const policy::Precedents precedents{{"id", {.prefix = "cfg:", .rule = rule}}};
  auto rules = std::make_shared<core::ConflictRules>(policy::rules_of(precedents, {}, 0));
  const auto with_rule = [&](Measurements& from) {
    from.daemon.precedents = &precedents;
    from.node.conflict_rules = rules;
  };
  CHECK(changed_by(with_rule) == "rules");
  rules->by_prefix.begin()->second.preferred = {{2}, {9}};
  CHECK(changed_by(with_rule).empty());
}

TEST_CASE("findings name the worst disk condition, the data directory and this node's freeze") {
  namespace condition = membership::condition;
  auto from = healthy();
  from.daemon.data_dir = "/srv/starling";
  from.node.is_frozen = from.node.is_disk_low = from.node.members[1].differs = true;
  from.node.members[1].condition = condition::disk_low;
  from.node.members[2].condition =
      condition::disk_low | condition::disk_full | condition::refuses_writes;
  std::string text;
  for (const auto& finding : findings_of(from, {}, now)) text += finding.text + "\n";
  CHECK(text.contains("edge-b reported a problem: low on disk space"));
  CHECK(text.contains("edge-c reported a problem: disk full"));
  CHECK_FALSE(text.contains("refuses writes"));
  CHECK(text.contains("(data_dir is /srv/starling)"));
  CHECK(text.contains("; this node is frozen"));
}

}
