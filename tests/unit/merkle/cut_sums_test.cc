#include "merkle/cut_sums.h"

#include <doctest/doctest.h>

#include <string>

#include "core/limits.h"
#include "support/heads.h"

namespace starling::merkle::cut_sums_test {
namespace {

using testing::digests;
using testing::head_at;

constexpr std::size_t ample_bytes = 1 << 20;
const core::Bytes key = "ukey";

Summary summary_of(const core::RecordHead& head, core::BytesView name = key) {
  Summary summary;
  summary += digests.item(name, head);
  return summary;
}

core::RecordHead tombstone_at(std::uint64_t ms) {
  auto head = head_at(ms);
  head.tombstone = true;
  return head;
}

// At cut 10. The cuts from 3 on are kept.
class AtCut10 {
 public:
  explicit AtCut10(std::size_t bytes_max = ample_bytes) : settling{tree, digests, bytes_max} {
    settling.advance({10});
  }

  // A record that is older than all kept cuts.
  void load(const core::RecordHead& head) { tree.add(key, summary_of(head)); }
  void change(const std::optional<core::RecordHead>& before, const core::RecordHead& after,
              core::BytesView name = key) {
    auto delta = summary_of(after, name);
    if (before) delta -= summary_of(*before, name);
    settling.on_change(name, before, after, delta);
  }

  Summary at(std::uint64_t cut) const { return tree.total() - settling.newer_than({cut}); }

  LeafIndex tree;
  CutSums settling;
};

}

TEST_CASE("a cut shows the largest version at or below it") {
  AtCut10 set;
  set.load(head_at(1'000));
  set.change(head_at(1'000), head_at(8'000));
  set.change(head_at(8'000), head_at(10'001));
  CHECK(set.at(7) == summary_of(head_at(1'000)));
  CHECK(set.at(8) == summary_of(head_at(8'000)));
  CHECK(set.at(10) == summary_of(head_at(8'000)));
  CHECK(set.at(11) == summary_of(head_at(10'001)));
}

TEST_CASE("changes_above() counts the changes that a cut does not contain yet") {
  AtCut10 set;
  set.change(head_at(1'000), head_at(8'000));
  set.change(head_at(8'000), head_at(10'001));
  CHECK(set.settling.changes_above({7}) == 2);
  CHECK(set.settling.changes_above({8}) == 1);
  CHECK(set.settling.changes_above({10}) == 1);
  CHECK(set.settling.changes_above({11}) == 0);
}

TEST_CASE("a new key counts from its cut on and not before") {
  AtCut10 set;
  set.change(std::nullopt, head_at(9'500));
  CHECK(set.at(9) == Summary{});
  CHECK(set.at(10) == summary_of(head_at(9'500)));
}

TEST_CASE("of two versions in one cut, only the larger is kept") {
  AtCut10 set;
  set.change(std::nullopt, head_at(9'100));
  set.change(head_at(9'100), head_at(9'900));
  set.settling.on_loser(key, head_at(9'900), head_at(9'500));
  CHECK(set.settling.changes() == 1);
  CHECK(set.at(9) == Summary{});
  CHECK(set.at(10) == summary_of(head_at(9'900)));
}

TEST_CASE("a merge loser enters an earlier cut if it is the largest version there") {
  AtCut10 set;
  set.load(head_at(1'000));
  set.change(head_at(1'000), head_at(9'500));
  set.settling.on_loser(key, head_at(9'500), head_at(6'500));
  CHECK(set.at(6) == summary_of(head_at(1'000)));
  CHECK(set.at(7) == summary_of(head_at(6'500)));
  CHECK(set.at(9) == summary_of(head_at(6'500)));
  CHECK(set.at(10) == summary_of(head_at(9'500)));
}

TEST_CASE("a merge loser is shown until the cut in which a newer version replaces it") {
  AtCut10 set;
  set.change(std::nullopt, head_at(5'500));
  set.change(head_at(5'500), head_at(8'500));
  set.change(head_at(8'500), head_at(9'500));
  set.settling.on_loser(key, head_at(9'500), head_at(6'500));
  set.settling.on_loser(key, head_at(9'500), head_at(5'200));  // Hidden by the version of 5.5 s.
  CHECK(set.at(5) == Summary{});
  CHECK(set.at(6) == summary_of(head_at(5'500)));
  CHECK(set.at(7) == summary_of(head_at(6'500)));
  CHECK(set.at(8) == summary_of(head_at(6'500)));
  CHECK(set.at(9) == summary_of(head_at(8'500)));
  CHECK(set.at(10) == summary_of(head_at(9'500)));
}

TEST_CASE("a merge loser from before the oldest cut is shown there if it is the newest") {
  AtCut10 set;
  set.load(head_at(1'000));
  set.change(head_at(1'000), head_at(9'500));
  set.settling.on_loser(key, head_at(9'500), head_at(2'000));
  CHECK(set.at(3) == summary_of(head_at(2'000)));
  set.settling.on_loser(key, head_at(9'500), head_at(1'500));
  CHECK(set.at(3) == summary_of(head_at(2'000)));
  set.settling.on_loser(key, head_at(9'500), head_at(3'000));  // The last moment of the oldest cut.
  CHECK(set.at(3) == summary_of(head_at(3'000)));
  CHECK(set.at(10) == summary_of(head_at(9'500)));
}

TEST_CASE("a change from before the oldest cut takes no memory") {
  AtCut10 set;
  set.change(std::nullopt, head_at(3'000));
  CHECK(set.settling.bytes() == 0);
  CHECK(set.at(3) == summary_of(head_at(3'000)));
}

TEST_CASE("the changes of removed keys leave their chain, so that no removal walks them again") {
  AtCut10 set;
  const auto name = [](int number) { return key + std::to_string(number); };
  for (int i = 0; i < 100; ++i) set.change(std::nullopt, head_at(9'000), name(i));
  for (int i = 1; i < 100; ++i) {
    set.tree.add(name(i), Summary{} - summary_of(head_at(9'000), name(i)));
    set.settling.on_removed(name(i), head_at(9'000));
  }
  std::vector<core::Bytes> walked;
  set.tree.visit_changes_beside(key,
                                [&](const Change& change) { walked.emplace_back(change.key); });
  CHECK(walked == std::vector{name(99), name(0)});
  CHECK(set.at(8) == Summary{});
  CHECK(set.at(9) == summary_of(head_at(9'000), name(0)));
}

TEST_CASE("a removed key is in no cut") {
  AtCut10 set;
  set.change(std::nullopt, head_at(8'000));
  set.change(head_at(8'000), head_at(9'500));
  set.tree.add(key, Summary{} - summary_of(head_at(9'500)));
  set.settling.on_removed(key, head_at(9'500));
  for (std::uint64_t cut = 3; cut <= 10; ++cut) CHECK(set.at(cut) == Summary{});
  CHECK(set.settling.changes_above({3}) == 0);
  // The key may be written again.
  set.change(std::nullopt, head_at(9'600));
  CHECK(set.at(9) == Summary{});
  CHECK(set.at(10) == summary_of(head_at(9'600)));
}

TEST_CASE("changes and their memory are freed once every kept cut contains them") {
  AtCut10 set;
  set.change(head_at(1'000), head_at(8'000));
  set.change(head_at(8'000), head_at(12'500));
  set.settling.advance({15});
  CHECK(set.settling.oldest_cut() == core::Cut{8});
  CHECK(set.settling.changes() == 1);
  set.settling.advance({20});
  CHECK(set.settling.changes() == 0);
  CHECK(set.settling.bytes() == 0);
}

TEST_CASE("a change stamped ahead of time delays others only until its cut has passed") {
  AtCut10 set;
  set.change(std::nullopt, head_at(12'000), "uahead");
  set.change(std::nullopt, head_at(9'000));
  set.settling.advance({18});
  CHECK(set.settling.changes() == 2);
  CHECK(set.at(11) == summary_of(head_at(9'000)));
  set.settling.advance({19});
  CHECK(set.settling.changes() == 0);
}

TEST_CASE("the newest cut never goes back") {
  AtCut10 set;
  set.settling.advance({9});
  CHECK(set.settling.newest_cut() == core::Cut{10});
}

TEST_CASE("the number of kept cuts is core::limits::cuts_kept") {
  const AtCut10 set;
  const auto kept = set.settling.newest_cut().second - set.settling.oldest_cut().second + 1;
  CHECK(kept == core::limits::cuts_kept);
}

TEST_CASE("old cuts are dropped when memory is short; is_full() is true only when none is left") {
  constexpr std::size_t bytes_max = 40 * 200;
  AtCut10 set{bytes_max};
  for (std::uint64_t i = 0; i < 1'600 && !set.settling.is_full(); ++i) {
    const auto ms = 3'001 + i * 5;  // From the oldest cut to beyond the newest.
    set.change(std::nullopt, head_at(ms), "u" + std::to_string(i));
    CHECK(set.settling.bytes() <= bytes_max + 200);
  }
  CHECK(set.settling.is_full());
  CHECK(set.settling.oldest_cut() == set.settling.newest_cut());

  set.settling.advance({12});
  CHECK_FALSE(set.settling.is_full());
}

TEST_CASE("memory that is lent costs old cuts, and makes the rest tight but not full") {
  constexpr std::size_t bytes_max = 1'000'000;
  AtCut10 set{bytes_max};
  for (std::uint64_t i = 0; i < 1'600; ++i) {
    set.change(std::nullopt, head_at(3'001 + i * 5), "u" + std::to_string(i));
  }
  const auto before = set.settling.bytes();
  set.settling.lend(bytes_max - before / 2);
  CHECK(set.settling.bytes() <= before / 2);
  CHECK_FALSE(set.settling.is_low_on_memory());

  set.settling.lend(bytes_max - 1);
  CHECK(set.settling.is_low_on_memory());
  CHECK_FALSE(set.settling.is_full());
  set.settling.lend(0);
  CHECK_FALSE(set.settling.is_low_on_memory());
}

TEST_CASE("a busy key has one change for each cut") {
  AtCut10 set;
  auto before = head_at(8'000);
  set.change(std::nullopt, before);
  for (std::uint64_t ms = 8'001; ms <= 10'000; ++ms) {
    set.change(before, head_at(ms));
    before = head_at(ms);
  }
  CHECK(set.settling.changes() == 3);
  CHECK(set.at(9) == summary_of(head_at(9'000)));
}

TEST_CASE("a passed version is shown in no cut, and still hides older versions") {
  AtCut10 set;
  set.load(tombstone_at(1'000));
  set.change(tombstone_at(1'000), head_at(8'000));
  CHECK(set.at(7) == summary_of(tombstone_at(1'000)));
  set.settling.pass(core::PurgePoint::end_of(core::Hlc::from_ms(1'000)));
  CHECK(set.at(7) == Summary{});
  set.settling.on_loser(key, head_at(8'000), head_at(500));
  CHECK(set.at(7) == Summary{});
  CHECK(set.at(8) == summary_of(head_at(8'000)));
}

TEST_CASE("a passed version between two others is shown in no cut") {
  AtCut10 set;
  set.load(head_at(1'000));
  set.change(head_at(1'000), tombstone_at(5'000));
  set.change(tombstone_at(5'000), head_at(8'000));
  set.settling.pass(core::PurgePoint::end_of(core::Hlc::from_ms(5'000)));
  CHECK(set.at(4) == summary_of(head_at(1'000)));
  CHECK(set.at(5) == Summary{});
  CHECK(set.at(8) == summary_of(head_at(8'000)));
}

TEST_CASE("a version that already left the tree leaves the cuts at the end of the horizon's step") {
  AtCut10 set;
  set.load(tombstone_at(1'000));
  set.tree.add(key, Summary{} - summary_of(tombstone_at(1'000)));  // The horizon has passed it.
  set.settling.on_change(key, tombstone_at(1'000), head_at(8'000), summary_of(head_at(8'000)));
  set.settling.pass(core::PurgePoint::end_of(core::Hlc::from_ms(1'000)));
  CHECK(set.at(7) == Summary{});
  CHECK(set.at(8) == summary_of(head_at(8'000)));
}

TEST_CASE("removals cost no old cuts, however many changes their leaf has") {
  std::size_t ended = 0;
  SUBCASE("a short chain") { ended = 100; }
  SUBCASE("a long chain") { ended = 5'000; }
  AtCut10 sums{16 * ample_bytes};
  const auto head = head_at(7'500);
  const auto name = [](std::size_t number) { return key + std::to_string(number); };
  const auto count = ended + 600;
  for (std::size_t number = 0; number < count; ++number) sums.change({}, head, name(number));
  for (std::size_t number = 0; number < count; ++number) {
    const auto delta = Summary{} - summary_of(head, name(number));
    if (number < ended) {
      sums.settling.on_ended(name(number), head, {11}, delta);
    } else {
      sums.tree.add(name(number), delta);
      sums.settling.on_removed(name(number), head);
    }
  }
  CHECK(sums.settling.oldest_cut() == core::Cut{3});
  CHECK(sums.at(7) == Summary{});
  Summary left;
  for (std::size_t number = 0; number < ended; ++number) left += summary_of(head, name(number));
  CHECK(sums.at(10) == left);
  CHECK(sums.at(11) == Summary{});
}

TEST_CASE("drop_old_changes() continues until only needed changes are left") {
  AtCut10 set;
  for (int i = 0; i < 3'000; ++i) {
    set.change(std::nullopt, head_at(9'000), "u" + std::to_string(i));
  }
  set.settling.keep_from({10});
  int calls = 0;
  while (set.settling.drop_old_changes()) ++calls;
  CHECK(calls > 0);
  CHECK(set.settling.changes() == 0);
}

}
