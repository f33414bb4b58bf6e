#include "reports/satellites/own_state.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <chrono>
#include <memory>
#include <set>

#include "api/json.h"
#include "reports/findings.h"
#include "reports/json.h"
#include "reports/monitor_json.h"

namespace starling::reports::own_state_test {
namespace {

using namespace std::chrono_literals;
using satellite::ConnectionFailure;
using State = satellite::MirrorStatus::State;

Measurements in_sync() {
  Measurements from;
  from.node.name = "till";
  from.node.uptime = 1h;
  from.node.readiness = node::Readiness::ready;
  from.node.members = {{.id = {1}, .name = "till", .address = {}, .is_self = true}};
  from.node.satellite = {.state = State::in_sync,
                         .scope = std::make_shared<satellite::Scope>(satellite::Scope{
                             .name = "shops", .read = {"price:", "to:s17:"}, .local_databases = 2}),
                         .data_age = 3s,
                         .clock_ahead_ms = 20};
  from.daemon.upstream = {.state = satellite::ConnectionStatus::State::linked,
                          .name = "s17",
                          .upstream_name = "office",
                          .upstream_address = "10.0.0.1:7381"};
  from.daemon.memory_bytes = 96 << 20;
  return from;
}

Measurements offline(ConnectionFailure::Kind kind, satellite::Refusal refusal = {}) {
  auto from = in_sync();
  from.node.satellite->state = State::offline;
  from.daemon.upstream->state = satellite::ConnectionStatus::State::connecting;
  from.daemon.upstream->failure = {kind, refusal, "10.0.0.1:7381", "it does not answer"};
  return from;
}

Finding about(std::string_view topic, const Measurements& from) {
  const auto findings = findings_of(from, {}, {});
  const auto found = std::ranges::find(findings, topic, &Finding::topic);
  return found == findings.end() ? Finding{} : *found;
}

}

TEST_CASE("a healthy satellite has only good findings, and none about members") {
  std::set<std::string> topics;
  for (const auto& finding : findings_of(in_sync(), {}, {})) {
    CHECK_MESSAGE(finding.level == Level::ok, finding.text);
    topics.insert(finding.topic);
  }
  CHECK(topics == std::set<std::string>{"node", "upstream", "data", "scope", "memory",
                                        "certificate", "integrity"});
  CHECK(about("data", in_sync()).text == "in sync with office");
}

TEST_CASE("a satellite without a link warns at once, and fails within two minutes") {
  auto from = offline(ConnectionFailure::Kind::unreachable);
  CHECK(about("upstream", from).level == Level::warning);
  CHECK(about("data", from).topic.empty());
  from.node.satellite->data_age = 100s;
  CHECK(about("upstream", from).level == Level::failure);
  CHECK(about("upstream", from).text ==
        "there is no link to 10.0.0.1:7381: it does not answer; last in sync 100 s ago");
  from.node.uptime = 1s;
  CHECK(about("upstream", from).level == Level::warning);
}

TEST_CASE("a satellite that cannot catch up fails within two minutes") {
  auto from = in_sync();
  from.node.satellite->state = State::catching_up;
  CHECK(about("data", from).level == Level::ok);
  CHECK(about("data", from).text.starts_with("it is catching up with office"));
  from.node.satellite->data_age = 100s;
  CHECK(about("data", from).level == Level::failure);
  from.node.satellite->data_age.reset();
  CHECK(about("data", from).level == Level::failure);
}

TEST_CASE("a satellite that has taken back writes warns for three days, also without a link") {
  for (auto from : {in_sync(), offline(ConnectionFailure::Kind::unreachable)}) {
    from.node.satellite->taken_back_ago = 71h;
    CHECK(about("removals", from).level == Level::warning);
    from.node.satellite->taken_back_ago = 73h;
    CHECK(about("removals", from).topic.empty());
  }
}

TEST_CASE("a download names the member that it waits for, before it asks for an operator") {
  auto from = in_sync();
  from.node.satellite->state = State::catching_up;
  from.node.satellite->loading = {"price:", "stock:s17:"};
  from.node.uploads = satellite::UploadStatus{.loading = {"stock:s17:"}, .lagging = "depot"};
  const auto report = [&] { return satellite_status(from.node, *from.daemon.upstream); };
  CHECK(report().why_not_in_sync.starts_with("it is downloading from office"));

  from.node.satellite->loading = {"stock:s17:"};
  CHECK(report().why_not_in_sync.contains("the member depot"));
  // With this field, `starling join --yes` would continue without that member.
  CHECK_FALSE(report().uploads->lagging_member.has_value());

  from.node.uploads->problem = satellite::UploadStatus::Problem::member_lags;
  CHECK(report().uploads->lagging_member == "depot");
}

TEST_CASE("nobody is kept waiting for a download that a large value has stopped") {
  auto from = in_sync();
  from.node.satellite->state = State::catching_up;
  from.node.uploads = satellite::UploadStatus{.loading = {"stock:s17:"}};
  CHECK_FALSE(satellite_status(from.node, *from.daemon.upstream).needs_operator);
  from.node.uploads->problem = satellite::UploadStatus::Problem::unfit;
  CHECK(satellite_status(from.node, *from.daemon.upstream).needs_operator);
}

TEST_CASE("a refusal that cannot end by itself fails immediately") {
  using enum satellite::Refusal;
  for (const auto refusal : {removed, copied, name_taken, expired, revoked, spent, bad_name}) {
    const auto from = offline(ConnectionFailure::Kind::refused, refusal);
    CHECK(about("upstream", from).level == Level::failure);
    CHECK(about("upstream", from).fix.contains("starling join INVITATION"));
    CHECK(satellite_status(from.node, *from.daemon.upstream).needs_operator);
  }
  CHECK(about("upstream", offline(ConnectionFailure::Kind::refused, busy)).level == Level::warning);
}

TEST_CASE("a removed satellite is not told to wait, and one that has left is not in trouble") {
  auto from = offline(ConnectionFailure::Kind::refused, satellite::Refusal::removed);
  from.node.uploads = satellite::UploadStatus{.age = 5s};
  CHECK(about("uploads", from).fix.contains("upstream check"));

  from.node.uploads = satellite::UploadStatus{.problem = satellite::UploadStatus::Problem::left};
  from.node.leave.state = node::LeaveState::removed;
  CHECK(about("upstream", from).level == Level::warning);
  CHECK(about("upstream", from).text.starts_with("this satellite has left its cluster"));
  CHECK(about("uploads", from).topic.empty());
  from.node.satellite->data_age = 100s;
  CHECK(about("upstream", from).level == Level::failure);
}

TEST_CASE("each problem that the upstream cannot diagnose, and each shortfall, has its advice") {
  std::set<std::string> advice;
  using enum satellite::LinkProblem;
  for (const auto problem : {frozen, older_scope, own_keys}) {
    auto from = offline(ConnectionFailure::Kind::dropped);
    from.node.satellite->problem = problem;
    CHECK(advice.insert(about("upstream", from).fix).second);
  }
  using satellite::Shortfall;
  for (const auto shortfall : {Shortfall::disk_full, Shortfall::early_records, Shortfall::refused,
                               Shortfall::unconfirmed_deletes, Shortfall::clock_ahead}) {
    auto from = in_sync();
    from.node.satellite->state = State::incomplete;
    from.node.satellite->shortfall = shortfall;
    CHECK(about("data", from).level == Level::failure);
    CHECK(advice.insert(about("data", from).fix).second);
  }
  CHECK_FALSE(advice.contains(""));
}

TEST_CASE("a satellite whose upstream may have left the cluster is told how to use another") {
  auto from = offline(ConnectionFailure::Kind::dropped);
  from.node.satellite->problem = satellite::LinkProblem::not_ready;
  CHECK(about("upstream", from).fix.contains("[peers] upstream"));
}

TEST_CASE("the reports that anyone may read name no prefixes") {
  auto from = in_sync();
  from.node.satellite->loading = {"to:s17:"};
  CHECK(about("scope", from).level == Level::warning);
  CHECK(status_json(from).contains("to:s17:"));
  CHECK(monitor_json(from, {}, {}).contains("to:s17:"));
  CHECK_FALSE(status_json(from, /*is_public=*/true).contains("to:s17:"));
  CHECK_FALSE(monitor_json(from, {}, {}, KeyNames::hidden).contains("to:s17:"));
}

TEST_CASE("only the status of a satellite has fields about an upstream") {
  const auto status = api::parse<api::Status>(status_json(in_sync())).value();
  REQUIRE(status.satellite.has_value());
  CHECK(status.satellite->is_in_sync());
  CHECK(status.satellite->upstream == "office");
  CHECK(status.satellite->local_databases == std::vector<std::uint64_t>{1});
  CHECK(status_json(in_sync()).contains(R"("upstream_data_age_ms":3000)"));
  CHECK_FALSE(status_json({}).contains("upstream"));
}

TEST_CASE("a satellite without a link never claims to be in sync") {
  auto from = offline(ConnectionFailure::Kind::unreachable);
  from.node.root.emplace();
  CHECK_FALSE(api::parse<api::SyncCheck>(check_json(from.node))->equal);
  CHECK(health_json(from.node, true, false).contains("not in sync"));
  CHECK(sync_text(from.node, *from.daemon.upstream).starts_with("not in sync: there is no link"));
}

}
