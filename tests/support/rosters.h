#pragma once
// Short ways to make rosters for tests.

#include <doctest/doctest.h>

#include <initializer_list>

#include "membership/roster.h"

namespace starling::testing {

// A roster of members who were there from the start, in order of ids.
inline membership::Roster make_roster(std::initializer_list<membership::Contact> members) {
  membership::RosterContents contents;
  for (const auto& [id, name, address, key, inviter, key_changes, invitation, standing, image,
                    host] : members) {
    contents.entries.push_back(
        {{.id = id}, name, address, key, inviter, key_changes, invitation, standing, image, host});
  }
  auto roster = membership::Roster::from(contents);
  REQUIRE(roster.has_value());
  return *std::move(roster);
}

}
