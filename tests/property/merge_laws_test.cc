// Properties of the merge: replicas that received the same records are equal, whatever the order
// and however often each arrived.

#include <doctest/doctest.h>
#include <rapidcheck.h>

#include <array>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "core/prng.h"
#include "core/record.h"
#include "generators.h"

namespace starling::core::merge_laws_test {

TEST_CASE("the merge of records is a join") {
  const auto commutative = [](const Record& a, const Record& b) {
    RC_ASSERT(merge(a, b) == merge(b, a));
  };
  CHECK(rc::check("merge is commutative", commutative));

  const auto associative = [](const Record& a, const Record& b, const Record& c) {
    RC_ASSERT(merge(merge(a, b), c) == merge(a, merge(b, c)));
  };
  CHECK(rc::check("merge is associative", associative));

  const auto idempotent = [](const Record& a, const Record& b) {
    RC_ASSERT(merge(a, a) == a);
    RC_ASSERT(merge(merge(a, b), b) == merge(a, b));
  };
  CHECK(rc::check("merge is idempotent", idempotent));
}

TEST_CASE("the order that decides a merge is total") {
  const auto total = [](const Record& a, const Record& b) {
    RC_ASSERT(wins_over(a, b) + wins_over(b, a) + (a == b) == 1);
    RC_CLASSIFY(a.head.stamp == b.head.stamp, "equal stamps");
    RC_CLASSIFY(a.head == b.head && a != b, "equal heads");
  };
  CHECK(rc::check("exactly one of two different records wins", total));

  const auto transitive = [](const Record& a, const Record& b, const Record& c) {
    if (wins_over(a, b) && wins_over(b, c)) RC_ASSERT(wins_over(a, c));
  };
  CHECK(rc::check("winning is transitive", transitive));

  const auto by_stamp = [](const Record& a, const Record& b) {
    if (a.head.stamp > b.head.stamp) RC_ASSERT(wins_over(a, b));
  };
  CHECK(rc::check("the larger stamp wins", by_stamp));
}

TEST_CASE("replicas that received the same records hold the same one") {
  const auto convergent = [](const std::vector<Record>& records) {
    RC_PRE(!records.empty());
    const auto fold = [](const std::vector<Record>& heard) {
      auto held = heard.front();
      for (const auto& record : heard) held = merge(held, record);
      return held;
    };
    auto shuffled = records;
    Prng prng{*rc::gen::arbitrary<std::uint64_t>()};
    for (auto i = shuffled.size(); i > 1; --i) std::swap(shuffled[i - 1], shuffled[prng.below(i)]);
    RC_ASSERT(fold(records) == fold(shuffled));
  };
  CHECK(rc::check("any order gives the same record", convergent));
}

// Three nodes with one key write, delete, change the TTL, and hear of each other or not.
TEST_CASE("a change of TTL takes back no write or delete, seen or not") {
  const auto law = [](std::uint64_t seed) {
    Prng prng{seed};
    std::array<Record, 3> nodes;
    Stamp newest_write;
    std::map<Stamp, Record> newest_amendment;  // By the stamp of the value.
    for (std::uint64_t clock = 1; clock < 30; ++clock) {
      const auto at = prng.below(3);
      auto& held = nodes.at(at);
      const Stamp stamp{{clock}, {at + 1}};
      switch (prng.below(4)) {
        case 0:
          held = {.head = {.stamp = stamp, .tombstone = prng.chance(1, 3)}};
          newest_write = stamp;
          break;
        case 1:
          if (held.head.tombstone || !held.head.stamp.origin) break;
          held.head.amend(core::ChangeKind::ttl_change, stamp);
          held.head.expiry_ms = prng.below(3);
          newest_amendment[held.head.stamp] = held;
          break;
        default:
          held = merge(held, nodes.at(prng.below(3)));
      }
    }
    const auto end = merge(merge(nodes[0], nodes[1]), nodes[2]);
    RC_ASSERT(end.head.stamp == newest_write);
    const auto amended = newest_amendment.find(end.head.stamp);
    if (amended != newest_amendment.end()) RC_ASSERT(end == amended->second);
  };
  CHECK(rc::check("the newest write wins, with its newest TTL", law));
}

// Four nodes write one key and hear of each other or not. What each write had seen is kept in full
// beside the records: what it replaced, and the writer's own last write, each with all it had seen.
TEST_CASE("a record tells exactly which writes its writer had seen") {
  struct Node {
    Record held;
    Stamp written;       // Its own last write,
    Context of_written;  // and the context of that, once another node's record has replaced it.
  };
  const auto law = [](std::uint64_t seed) {
    Prng prng{seed};
    std::array<Node, 4> nodes;
    std::map<Stamp, Record> writes;
    std::map<Stamp, std::set<Stamp>> seen;
    for (std::uint64_t clock = 1; clock < 40; ++clock) {
      const auto at = prng.below(nodes.size());
      const NodeId id{at + 1};
      auto& [held, written, of_written] = nodes.at(at);
      if (prng.chance(1, 2)) {
        const auto& other = nodes.at(prng.below(nodes.size())).held;
        if (!wins_over(other, held)) continue;
        if (held.head.stamp.origin == id) of_written = held.context;
        held = other;
        continue;
      }
      const Stamp stamp{{clock}, id};
      for (const auto& before : {held.head.stamp, written}) {
        if (!before.origin) continue;
        seen[stamp].insert(before);
        seen[stamp].insert(seen[before].begin(), seen[before].end());
      }
      auto context = std::exchange(of_written, {});
      if (held.head.stamp.origin) context = join(held, std::move(context));
      shorten(context, id, [](const Stamp&) { return false; });
      held = {.head = {.stamp = stamp}, .context = std::move(context)};
      written = stamp;
      writes.emplace(stamp, held);
    }
    for (const auto& [stamp, record] : writes) {
      for (const auto& [other, _] : writes) {
        if (other < stamp) RC_ASSERT(has_seen(record, other) == seen[stamp].contains(other));
      }
    }
  };
  CHECK(rc::check("what a record says equals what was seen", law));
}

}
