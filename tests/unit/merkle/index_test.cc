#include "merkle/index.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <vector>

#include "loaded_index.h"

namespace starling::merkle::index_test {
namespace {

using testing::ample_bytes;
using testing::count_of;
using testing::digests;
using testing::head_at;
using testing::keys_of_level;
using testing::Loaded;
using testing::low;
using testing::newest;
using testing::now_ms;
using testing::plain;

std::optional<core::RecordHead> version_at(const Index& index, const core::Bytes& key,
                                           std::optional<core::RecordHead> stored, core::Cut cut) {
  std::vector<KeyHead> listed;
  if (stored) listed.push_back({key, *stored});
  listed = index.as_of({key, key + '\0'}, listed, cut);
  return listed.empty() ? std::nullopt : std::optional{listed.front().head};
}

}

TEST_CASE("a cut is applied a second and a half after its second ended") {
  Index index{digests, ample_bytes};
  index.advance(core::Hlc::from_ms(1'499));
  CHECK(index.newest_cut() == core::Cut{0});
  index.advance(core::Hlc{core::Hlc::from_ms(101'500).value - 1});
  CHECK(index.newest_cut() == core::Cut{99});
  index.advance(core::Hlc::from_ms(101'500));
  CHECK(index.newest_cut() == core::Cut{100});
}

TEST_CASE("loaded records are in every cut that can be queried") {
  const Loaded index;
  CHECK(index.newest_cut() == newest);
  CHECK(index.root(newest).count == 7);
  CHECK(index.root(newest) == index.newest());
  CHECK(index.leaves() == 5);
  CHECK(index.largest_hlc() == head_at(1'000).stamp.hlc);
}

TEST_CASE("no cut below a loaded stamp can be queried") {
  Index index{digests, ample_bytes};
  index.load({plain[0], head_at(99'500)});
  index.finish_loading();
  index.advance(core::Hlc::from_ms(now_ms));
  CHECK_FALSE(index.is_kept(newest));
  index.advance(core::Hlc::from_ms(101'500));
  CHECK(index.is_kept({100}));
  CHECK_FALSE(index.is_kept({99}));
}

TEST_CASE("a write enters the root when its cut is applied") {
  Loaded index;
  const auto before = index.root(newest);
  index.on_change(plain[0], head_at(1'000), head_at(98'500));
  CHECK(index.root(newest) == before);
  CHECK(index.newest() != before);
  index.advance(core::Hlc::from_ms(100'500));
  CHECK(index.root(newest) == before);
  CHECK(index.root({99}) == index.newest());
}

TEST_CASE("a version that beats an amended older one is shown from its own cut on") {
  Loaded index;
  const auto old = head_at(1'000);
  auto amended = old;
  amended.amend(core::ChangeKind::ttl_change, head_at(98'500).stamp);
  const auto late = head_at(97'500);
  index.on_change(plain[0], old, amended);
  index.on_change(plain[0], amended, late);
  index.advance(core::Hlc::from_ms(101'500));
  CHECK(version_at(index, plain[0], late, {97}) == old);
  CHECK(version_at(index, plain[0], late, {98}) == late);
  CHECK(index.root({98}) == index.root({100}));
  CHECK(index.root({98}) == index.newest());
  CHECK(index.root({97}) != index.newest());
}

TEST_CASE("removing a boundary joins its leaf to the one before, in every cut") {
  Loaded index;
  index.on_removed(low[1], head_at(1'000));
  CHECK(index.leaves() == 4);
  CHECK(index.root(newest).count == 6);
  CHECK(count_of(*index.cut_range(core::all_keys(), 0, newest, 100)) == 6);
}

TEST_CASE("a removed record is in no cut, also while its old change waits behind a newer one") {
  Loaded index;
  const auto key = testing::keys_of_level(no_boundary, 4).back();
  index.on_change(plain[0], head_at(1'000), head_at(99'500));
  const auto late = head_at(93'000);
  index.on_change(key, std::nullopt, late);
  index.advance(core::Hlc::from_ms(now_ms + 3'000));
  REQUIRE(index.oldest_cut() == core::Cut{94});
  index.on_removed(key, late);
  const auto before = index.root({94});
  CHECK_FALSE(version_at(index, key, std::nullopt, {94}));
  CHECK(index.as_of({key, key + '\0'}, {}, {94}).empty());
  index.on_change(key, std::nullopt, head_at(100'000));
  index.on_loser(key, head_at(100'000), head_at(97'000));
  CHECK(index.root({94}) == before);
}

TEST_CASE("summaries stay exact while a split is pending, and the tree gets its shape later") {
  Index index{digests, ample_bytes};
  index.finish_loading();
  index.advance(core::Hlc::from_ms(now_ms));
  // Older than what the changes of kept cuts tell.
  index.on_change(plain[0], std::nullopt, head_at(1'000));
  index.on_change(low[0], std::nullopt, head_at(97'000));
  CHECK(index.has_splits_pending());
  CHECK(index.leaves() == 1);
  CHECK(index.root(newest).count == 2);
  const auto request = index.take_split_requests().at(0);
  std::vector<KeyHead> listed{{low[0], head_at(97'000)}};
  if (plain[0] > low[0]) listed.push_back({plain[0], head_at(1'000)});
  index.on_split_listed(request.id, listed);
  CHECK_FALSE(index.has_splits_pending());
  CHECK(index.leaves() == 2);
  CHECK(count_of(*index.cut_range(core::all_keys(), 0, newest, 100)) == 2);
}

TEST_CASE("the index reports that its memory for cuts is used up, until the next cut") {
  Index index{digests, 10'000};
  index.finish_loading();
  index.advance(core::Hlc::from_ms(now_ms));
  for (int i = 0; !index.is_full(); ++i) {
    REQUIRE(i < 1000);
    index.on_change(core::encode_key(std::to_string(i)), std::nullopt, head_at(99'500));
  }
  CHECK(index.settling_bytes() > 10'000);
  index.advance(core::Hlc::from_ms(101'500));
  index.on_change(core::encode_key("next"), std::nullopt, head_at(100'500));
  CHECK_FALSE(index.is_full());
}

TEST_CASE("a passed record leaves every cut, and its boundary disappears") {
  Loaded index;
  auto deleted = head_at(99'000);
  deleted.tombstone = true;
  index.on_change(low[1], head_at(1'000), deleted);
  index.advance(core::Hlc::from_ms(now_ms + 2'000));
  const auto leaves = index.leaves();
  const auto horizon = core::Hlc::from_ms(99'000);
  while (!index.prepare_passing(horizon)) continue;
  CHECK(index.oldest_cut() == core::Cut{99});
  index.pass(core::PurgePoint::end_of(horizon), std::vector<KeyHead>{{low[1], deleted}});
  index.finish_passing();
  CHECK(index.root({99}).count == 6);
  CHECK(index.newest().count == 6);
  CHECK(index.leaves() == leaves - 1);
  CHECK(index.has_passed(low[1], deleted));
  CHECK(version_at(index, low[1], deleted, {99}) == std::nullopt);
  CHECK(index.as_of(core::all_keys(), {{low[1], deleted}}, {99}).empty());

  // Removing the passed record, or receiving an older version late, does not change the tree.
  const auto root = index.newest();
  auto later = head_at(98'000, 2);
  later.tombstone = true;
  index.on_loser(low[1], deleted, later);
  index.on_removed(low[1], deleted);
  index.on_change(low[1], std::nullopt, later);
  CHECK(index.newest() == root);
  CHECK_FALSE(index.has_splits_pending());
  // A new write adds the key again, with its boundary.
  index.on_change(low[1], later, head_at(101'000));
  CHECK(index.newest().count == 7);
  CHECK(index.has_splits_pending());
}

TEST_CASE("a record that is replaced by a passed tombstone leaves every cut") {
  Loaded index;
  const auto horizon = core::Hlc::from_ms(50'000);
  index.pass(core::PurgePoint::end_of(horizon), {});
  auto deleted = head_at(40'000);
  deleted.tombstone = true;
  index.on_change(plain[0], head_at(1'000), deleted);
  CHECK(index.newest().count == 6);
  CHECK(index.root(newest).count == 6);
}

TEST_CASE("records that were passed before the start are not loaded") {
  Index index{digests, ample_bytes};
  index.start_after(core::PurgePoint::end_of(core::Hlc::from_ms(5'000)));
  CHECK(index.oldest_cut() == core::Cut{5});
  auto deleted = head_at(5'000);
  deleted.tombstone = true;
  auto expiring = head_at(1'000);
  expiring.expiry_ms = 5'001;
  index.load({low[0], deleted});
  index.load({low[1], expiring});
  index.finish_loading();
  CHECK(index.newest().count == 1);
  CHECK(index.leaves() == 2);
  CHECK(index.largest_hlc() == core::Hlc::from_ms(5'000));
}

TEST_CASE("a split requested before the horizon moved is requested again") {
  Loaded index;
  const auto fresh = keys_of_level(0, 5).back();
  auto deleted = head_at(1'500);
  deleted.tombstone = true;
  index.on_change(fresh, std::nullopt, deleted);
  const auto before = index.take_split_requests();
  REQUIRE(before.size() == 1);
  index.on_change(fresh, deleted, head_at(99'000));
  index.pass(core::PurgePoint::end_of(core::Hlc::from_ms(2'000)), {});
  index.finish_passing();
  index.on_split_listed(before[0].id, std::vector<KeyHead>{{fresh, deleted}});
  CHECK(index.has_splits_pending());
  const auto again = index.take_split_requests();
  REQUIRE(again.size() == 1);
  index.on_split_listed(again[0].id, std::vector<KeyHead>{{fresh, head_at(99'000)}});
  const auto pieces = index.cut_range(core::all_keys(), 0, newest, 100);
  REQUIRE(pieces.has_value());
  CHECK(count_of(*pieces) == 7);
  CHECK(index.leaves() == 6);
}

}
