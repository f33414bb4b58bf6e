// Each check in agreement.h must be able to fail.

#include "sim/agreement.h"

#include <doctest/doctest.h>

#include <functional>

#include "core/key.h"

namespace starling::sim::agreement_test {
namespace {

const core::Bytes key = core::encode_key("key");

node::Status calm(std::string name) {
  node::Status status;
  status.name = std::move(name);
  status.readiness = node::Readiness::ready;
  status.root = merkle::Summary{};
  status.roster_members = 2;
  node::MemberStatus self;
  self.name = status.name;
  self.is_self = true;
  node::MemberStatus other;
  other.name = "other";
  other.is_linked = true;
  status.members = {self, other};
  return status;
}

std::vector<HostState> two() { return {{calm("a"), {}}, {calm("b"), {}}}; }

core::Record record_at(std::uint64_t ms, bool is_tombstone) {
  return {{{core::Hlc::from_ms(ms), {1}}, 0, is_tombstone}, {}, false};
}

TEST_CASE("two hosts with the same state agree") { CHECK_FALSE(what_differs(two(), 2)); }

TEST_CASE("a difference in any compared property is found") {
  using Change = std::function<void(node::Status&)>;
  const std::pair<const char*, Change> changes[] = {
      {"b has no root yet", [](auto& status) { status.readiness = node::Readiness::starting; }},
      {"b has no root yet", [](auto& status) { status.root.reset(); }},
      {"b has another roster", [](auto& status) { status.roster_hash = 1; }},
      {"b knows 3 members, not 2", [](auto& status) { status.roster_members = 3; }},
      {"b has another horizon", [](auto& status) { status.horizon = {1}; }},
      {"b is behind", [](auto& status) { status.is_current = false; }},
      {"b is at another cut", [](auto& status) { status.cut = {1}; }},
      {"b has another root", [](auto& status) { status.root->count = 1; }},
      {"b does not see other", [](auto& status) { status.members.back().is_linked = false; }},
      {"b does not see other",
       [](auto& status) { status.members.back().state = membership::MemberState::dead; }},
  };
  for (const auto& [what, change] : changes) {
    auto all = two();
    change(all[1].status);
    CHECK(what_differs(all, 2) == what);
  }
  CHECK(what_differs(two(), 3) == "2 of 3 hosts are up");
}

TEST_CASE("hosts that cannot dial each other need no link, but know that both are alive") {
  const Apart apart{{"b", "other"}};
  auto all = two();
  all[1].status.members.back().is_linked = false;
  CHECK_FALSE(what_differs(all, 2, apart));
  all[1].status.members.back().state = membership::MemberState::suspect;
  CHECK(what_differs(all, 2, apart) == "b does not see other");
}

TEST_CASE("different records are found, except those that the horizon has passed") {
  auto all = two();
  all[1].contents = {{key, record_at(5, true)}};
  CHECK(what_differs(all, 2) == "b holds different records");
  for (auto& one : all) one.status.horizon = core::Hlc::from_ms(5);
  CHECK_FALSE(what_differs(all, 2));
  all[1].contents = {{key, record_at(5, false)}};
  CHECK(what_differs(all, 2) == "b holds different records");
}

TEST_CASE("pending calls and unsynced data are found") {
  auto status = calm("a");
  CHECK(check_rest(status).empty());
  status.pending_calls = 1;
  CHECK_FALSE(check_rest(status).empty());
  status.pending_calls = 0;
  status.unsynced_bytes = 1;
  CHECK_FALSE(check_rest(status).empty());
}

TEST_CASE("a comparison that is missing, has failed or finds differences is found") {
  diff::Summary summary;
  CHECK(check_comparison(summary).empty());
  CHECK_FALSE(check_comparison(std::nullopt).empty());
  summary.groups = {{.kinds = {1}}};
  CHECK_FALSE(check_comparison(summary).empty());
  summary = {};
  summary.failure = "no link";
  CHECK_FALSE(check_comparison(summary).empty());
}

TEST_CASE("a roster that shrinks over a restart is found") {
  CHECK(check_roster(0, 3, 3).empty());
  CHECK(check_roster(0, 3, 4).empty());
  CHECK_FALSE(check_roster(0, 3, 2).empty());
}

TEST_CASE("a message that does not decode is found") {
  CHECK(check_wire("a frame", "").empty());
  CHECK_FALSE(check_wire("a frame", "malformed").empty());
}

}
}
