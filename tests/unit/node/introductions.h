#pragma once
// Introductions of members and of unknown nodes to a host under test.

#include <string>
#include <utility>

#include "fake_host.h"

namespace starling::node::testing {

using membership::Introduction;

inline const auto moved = core::Hlc::from_ms(1'799'999'990'000);

inline membership::RosterEntry entry(std::uint64_t id, core::Hlc since = {}) {
  const auto name = std::to_string(id);
  return {{.id = {id}, .since = since}, "n" + name, "host-" + name + ":1"};
}

inline Introduction introduction(std::uint64_t id, membership::RosterContents roster,
                                 core::Hlc horizon = {}) {
  const auto name = std::to_string(id);
  return {.self = {{id}, membership::MemberState::alive, 1, "host-" + name + ":1", "n" + name, {}},
          .horizon = horizon,
          .reach = horizon,
          .roster = std::move(roster),
          .wants_answer = true};
}

// The state of a member of roster {1, 2} whose horizon has moved.
inline Persisted settled_past() {
  const auto roster = membership::Roster::from({{entry(1), entry(2)}});
  REQUIRE(roster.has_value());
  Persisted persisted;
  persisted.roster = roster->encode();
  persisted.horizon = persisted.completeness = moved;
  persisted.acknowledged = persisted.clock_lease = moved;
  return persisted;
}

inline void hear(FakeHost& host, const Introduction& theirs) {
  host.deliver(LinkUp{theirs.self.id, theirs.self.address, theirs.self.name});
  host.frames.clear();
  host.deliver(FrameReceived{theirs.self.id, {{}, theirs}});
}

inline const Introduction* last_word(const FakeHost& host) {
  for (auto at = host.frames.rbegin(); at != host.frames.rend(); ++at) {
    if (const auto* said = std::get_if<Introduction>(&at->frame.body)) return said;
  }
  return nullptr;
}

}
