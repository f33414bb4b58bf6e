#include "replica/merge/merge_decision.h"

#include <doctest/doctest.h>

#include <string_view>

namespace starling::replica::merge_decision_test {
namespace {

using core::Record;
using ports::Presence;

constexpr core::NodeId us{1};
constexpr core::NodeId peer{2};
constexpr core::Hlc horizon{100};
constexpr core::Stamp rule_mark{{1}, {}};

Record written(core::NodeId by, std::uint64_t at, core::Context seen = {}) {
  return {.head = {.stamp = {{at}, by}, .value_hash = at}, .value = "v", .context = seen};
}

template <typename Change>
Record but(Record record, Change change) {
  change(record);
  return record;
}

struct Row {
  std::string_view what;
  Record incoming;
  ports::ReadResult stored;
  MergeDecision expected;
  bool has_loser_passed = false;
};

TEST_CASE("the mark of a new member does not prove that it has seen a write from before its join") {
  stability::MembershipHistory members;
  members.add({.id = us});
  members.add({.id = peer, .since = {120}});
  stability::Stability stability{us, horizon, horizon};
  stability.set_membership_history(members);
  const ports::ReadResult held{Presence::found, written(us, 50, {rule_mark})};
  const auto& ours = held.record.head.stamp;
  for (const bool is_named : {false, true}) {
    auto winner = written(peer, 300, {{horizon, {}}});
    if (is_named) winner.context.push_back(ours);
    const auto decision = decide_merge({.incoming = winner,
                                        .stored = held,
                                        .siblings = {},
                                        .stability = stability,
                                        .has_passed = [](const auto&) { return false; },
                                        .now_ms = 1000});
    CHECK(decision.journals_loser == !is_named);
    CHECK(may_be_unseen(stability, winner, ours) == !is_named);
  }
}

TEST_CASE("what happens to two records of one key") {
  const auto ours = written(us, 200);
  const ports::ReadResult held{Presence::found, ours};
  const ports::ReadResult ruled{Presence::found, written(us, 200, {rule_mark})};
  const auto newer = written(peer, 300);
  const auto older = written(peer, 150);
  const auto amended = but(ours, [](Record& record) {
    record.head.amend(core::ChangeKind::ttl_change, {{300}, peer});
    record.is_bare = true;
  });
  const auto equal_value = but(newer, [](Record& record) { record.head.value_hash = 200; });
  const auto expired = but(older, [](Record& record) { record.head.expiry_ms = 1; });
  // Expected: wins, journals the loser, keeps the loser, needs the stored value.
  const Row rows[] = {
      {"a new key", newer, {}, {true, false, false, false}},
      {"the same record", ours, held, {}},
      {"an overwrite", written(peer, 300, {{{200}, us}}), held, {true, false, false, false}},
      {"a newer concurrent write", newer, held, {true, true, false, true}},
      {"an older concurrent write", older, held, {false, true, false, true}},
      {"a large winner", older, {Presence::found, ours, 1 << 24}, {false, true, false, false}},
      {"equal values", equal_value, held, {true, false, false, false}},
      {"an expired loser", expired, held, {}},
      {"a loser that the horizon has passed", older, ruled, {}, true},
      {"an amendment without its value", amended, held, {true, false, false, true}},
      {"a corrupt loser", newer, {Presence::corrupt, ours}, {true, true, false, true}},
      {"a corrupt winner", older, {Presence::corrupt, ours}, {}},
      {"a rule, newer", written(peer, 300, {rule_mark}), held, {true, true, true, true}},
      {"a rule, older", older, ruled, {false, true, true, true}},
      {"a rule, below the horizon", written(peer, 50), ruled, {}},
  };
  stability::MembershipHistory members;
  for (const auto id : {us, peer}) members.add({.id = id});
  stability::Stability stability{us, horizon, horizon};
  stability.set_membership_history(members);
  for (const auto& row : rows) {
    CAPTURE(row.what);
    CHECK(decide_merge({.incoming = row.incoming,
                        .stored = row.stored,
                        .siblings = {},
                        .stability = stability,
                        .has_passed = [&](const auto&) { return row.has_loser_passed; },
                        .now_ms = 1000}) == row.expected);
  }
}

}
}
