#include "app/peers/seed_service.h"

#include <doctest/doctest.h>

#include <chrono>

namespace starling::app::seed_service_test {
namespace {

using namespace std::chrono_literals;
using membership::Role;

// A shop that has been running for a day.
struct Shop {
  node::Status status;

  Shop() {
    status.uptime = 24h;
    status.readiness = node::Readiness::ready;
    add(Role::spoke).is_self = true;
  }
  node::MemberStatus& add(Role role) {
    ++status.roster_members;
    auto& member = status.members.emplace_back();
    member.is_in_roster = true;
    member.role = role;
    member.heard_ago = 1min;
    return member;
  }
  void add_linked(Role role) { add(role).is_linked = true; }
  void add_missing(Role role) { add(role).state = membership::MemberState::dead; }
};

TEST_CASE_FIXTURE(Shop, "seeds: two hosts behind one router look for a hub that went away late") {
  add_linked(Role::spoke);
  add_missing(Role::hub);
  CHECK(is_in_contact(status));  // They are a majority.
  CHECK(count_absentees(status) == 1);
}

TEST_CASE_FIXTURE(Shop, "seeds: a shop that has its hub does not ask while most shops are off") {
  for (int shop = 0; shop < 5; ++shop) add_missing(Role::spoke);
  auto& hub = add(Role::hub);
  CHECK_FALSE(is_in_contact(status));
  hub.is_linked = true;
  CHECK(is_in_contact(status));
  CHECK(count_absentees(status) == 0);

  status.members.front().role = Role::hub;  // An office still needs a majority.
  CHECK_FALSE(is_in_contact(status));
}

}
}
