// Compares the Merkle index with brute force: after any history it gives, for every kept cut, the
// same results as an index built from scratch over the records of that cut.

#include "merkle/index.h"

#include <doctest/doctest.h>
#include <rapidcheck.h>

#include <algorithm>
#include <map>
#include <memory>
#include <ranges>
#include <set>
#include <vector>

#include "core/limits.h"
#include "core/prng.h"
#include "merkle/limits.h"
#include "support/heads.h"

namespace starling::merkle::index_test {
namespace {

using core::Cut;
using core::RecordHead;
using testing::digests;

using Set = std::map<core::Bytes, RecordHead, std::less<>>;

constexpr std::uint64_t start_ms = 1'000'000;
constexpr std::size_t ample_bytes = 1 << 20;
constexpr std::size_t unbounded = 1 << 20;
constexpr std::size_t sketch_cells = 80;

// Many boundary keys, in key order. They are spread over the key space and some have high levels,
// so that few keys make a deep tree.
const std::vector<core::Bytes>& all_keys() {
  static const auto keys = [] {
    std::vector<core::Bytes> made = testing::keys_of_level(3, 1, "c");
    for (const auto* prefix : {"a", "b", "c", "d"}) {
      for (const auto& [level, count] : {std::pair{no_boundary, 10}, {0, 8}, {1, 3}, {2, 1}}) {
        const auto more = testing::keys_of_level(level, static_cast<std::size_t>(count), prefix);
        made.insert(made.end(), more.begin(), more.end());
      }
    }
    std::ranges::sort(made);
    return made;
  }();
  return keys;
}

// A replica as the index sees it, with every record that it ever received.
class Replica {
 public:
  explicit Replica(std::size_t cut_sums_bytes_max, const Set& loaded = {}, core::Hlc passed = {})
      : newest{loaded},
        index{digests, cut_sums_bytes_max, {.cells = sketch_cells}},
        horizon_{passed} {
    index.start_after(core::PurgePoint::end_of(passed));
    for (const auto& [key, head] : loaded) {
      index.load({key, head});
      heard_[key].insert(head);
    }
    index.finish_loading();
    index.advance(core::Hlc::from_ms(now_ms));
  }

  void hear(const core::Bytes& key, const RecordHead& head) {
    heard_[key].insert(head);
    const auto stored = newest.find(key);
    if (stored == newest.end()) {
      index.on_change(key, std::nullopt, head);
      newest.emplace(key, head);
    } else if (head > stored->second) {
      index.on_change(key, std::exchange(stored->second, head), head);
    } else {
      index.on_loser(key, stored->second, head);
    }
  }

  void lose(const core::Bytes& key) {
    const auto stored = newest.find(key);
    if (stored == newest.end()) return;
    index.on_removed(key, stored->second);
    newest.erase(stored);
    heard_.erase(key);
  }

  // Makes the chain of changes beside `key` so long that it moves to buckets. The key that is
  // written and deleted for this leaves no trace in any cut.
  void crowd(const core::Bytes& key) {
    const auto busy = key + 'x';
    const auto head = testing::head_at(now_ms + 2'000);  // Later than any horizon.
    for (std::uint64_t changes = 0; changes <= limits::steps_per_key_max; changes += 2) {
      index.on_change(busy, std::nullopt, head);
      index.on_removed(busy, head, head.stamp.hlc);
    }
    index.on_change(busy, std::nullopt, head);
    index.on_removed(busy, head);
  }

  // Moves the horizon to any value, as other nodes may decide. A step is done in parts, with other
  // operations in between.
  void begin_step(core::Hlc horizon) {
    if (is_stepping_ || horizon <= horizon_) return;
    while (!index.prepare_passing(horizon)) continue;
    horizon_ = horizon;
    is_stepping_ = true;
  }

  void pass_part(std::size_t entries) {
    if (!is_stepping_) return;
    const auto end = core::PurgePoint::end_of(horizon_);
    std::map<core::PurgePoint, KeyHead> waiting;
    for (const auto& [key, head] : newest) {
      if (!end.has_passed(key, head) || index.has_passed(key, head)) continue;
      waiting.emplace(core::PurgePoint{*core::purgeable_from(head), key}, KeyHead{key, head});
    }
    std::vector<KeyHead> leaving;
    auto point = index.passed();
    for (const auto& [at, record] : waiting | std::views::take(entries)) {
      leaving.push_back(record);
      point = at;
    }
    is_stepping_ = leaving.size() < waiting.size();
    index.pass(is_stepping_ ? point : end, leaving);
    if (!is_stepping_) index.finish_passing();
  }

  // The store purges records that the horizon has passed.
  void purge(const core::Bytes& key) {
    const auto stored = newest.find(key);
    if (stored != newest.end() && index.has_passed(key, stored->second)) lose(key);
  }

  void pass(std::uint64_t ms) {
    now_ms += ms;
    index.advance(core::Hlc::from_ms(now_ms));
  }

  std::vector<KeyHead> list(const core::Range& range) const {
    std::vector<KeyHead> listed;
    for (auto at = newest.lower_bound(range.begin); at != newest.end() && at->first < range.end;
         ++at) {
      listed.push_back({at->first, at->second});
    }
    return listed;
  }

  void list_for_splits() {
    for (const auto& request : index.take_split_requests()) {
      listed_.emplace(request.id, list(request.range));
    }
  }

  void answer_split(std::size_t which) {
    if (listed_.empty()) return;
    const auto at = std::next(listed_.begin(), static_cast<std::ptrdiff_t>(which % listed_.size()));
    index.on_split_listed(at->first, at->second);
    listed_.erase(at);
  }

  void list_for_sketch() {
    if (const auto range = index.take_sketch_request()) sketch_listed_ = list(*range);
  }

  // The listing ends after a limited number of records.
  void answer_sketch(std::size_t records_max) {
    if (!sketch_listed_) return;
    auto listed = *std::exchange(sketch_listed_, std::nullopt);
    core::Bytes covered_end{core::keys_end};
    if (records_max < listed.size()) {
      covered_end = listed[records_max].key;
      listed.resize(records_max);
    }
    index.on_sketch_listed(covered_end, listed);
  }

  void fill_sketch() {
    answer_sketch(unbounded);
    while (!index.has_sketch()) {
      list_for_sketch();
      RC_ASSERT(sketch_listed_.has_value());
      answer_sketch(7);
    }
  }

  void settle_splits() {
    while (!listed_.empty()) answer_split(0);
    while (index.has_splits_pending()) {
      list_for_splits();
      RC_ASSERT(!listed_.empty());
      while (!listed_.empty()) answer_split(0);
    }
  }

  bool has_passed(const core::Bytes& key, const RecordHead& head) const {
    return core::PurgePoint::end_of(horizon_).has_passed(key, head);
  }

  // By definition: of each key the newest version at or below the cut that no horizon has passed.
  Set set_at(Cut cut) const {
    Set set;
    for (const auto& [key, versions] : heard_) {
      for (const auto& version : versions) {
        if (core::cut_of(version.made().hlc) <= cut) set.insert_or_assign(key, version);
      }
      const auto at = set.find(key);
      if (at != set.end() && has_passed(key, at->second)) set.erase(at);
    }
    return set;
  }

  std::uint64_t now_ms = start_ms;
  Set newest;
  Index index;

 private:
  core::Hlc horizon_;
  bool is_stepping_ = false;
  std::map<core::Bytes, std::set<RecordHead>> heard_;
  std::map<std::uint64_t, std::vector<KeyHead>> listed_;  // Requests not answered yet.
  std::optional<std::vector<KeyHead>> sketch_listed_;
};

std::unique_ptr<Index> index_from_scratch(const Set& set, Cut cut) {
  auto index = std::make_unique<Index>(digests, ample_bytes);
  for (const auto& [key, head] : set) index->load({key, head});
  index->finish_loading();
  index->advance(core::Hlc::from_ms(core::end_of(cut).ms() + core::limits::cut_settle_ms));
  return index;
}

Summary summary_of(const Set& set, const core::Range& range) {
  Summary summary;
  for (const auto& [key, head] : set) {
    if (range.contains(key)) summary += digests.item(key, head);
  }
  return summary;
}

std::vector<KeyHead> listing_of(const Set& set, const core::Range& range) {
  std::vector<KeyHead> listed;
  for (const auto& [key, head] : set) {
    if (range.contains(key)) listed.push_back({key, head});
  }
  return listed;
}

bool is_same(const std::vector<Segment>& a, const std::vector<Segment>& b) {
  return std::ranges::equal(a, b, [](const Segment& x, const Segment& y) {
    return x.range == y.range && x.boundary == y.boundary && x.summary == y.summary;
  });
}

std::vector<Segment> pieces_at(const Index& index, const core::Range& range, int level, Cut cut) {
  const auto pieces = index.cut_range(range, level, cut, unbounded);
  RC_ASSERT(pieces.has_value());
  return *pieces;
}

// Checks the root, all pieces on all levels and their listings, even while splits are pending.
void check_sums(const Replica& replica, Cut cut, const Set& expected) {
  const auto everything = core::all_keys();
  RC_ASSERT(replica.index.root(cut) == summary_of(expected, everything));
  for (int level = 0; level < core::limits::tree_levels; ++level) {
    for (const auto& piece : pieces_at(replica.index, everything, level, cut)) {
      RC_ASSERT(piece.summary == summary_of(expected, piece.range));
      // Also cut those pieces again: a range may begin and end in the middle of branches.
      if (level != 1) continue;
      for (const auto& leaf : pieces_at(replica.index, piece.range, 0, cut)) {
        RC_ASSERT(leaf.summary == summary_of(expected, leaf.range));
        RC_ASSERT(replica.index.as_of(leaf.range, replica.list(leaf.range), cut) ==
                  listing_of(expected, leaf.range));
      }
    }
  }
}

// Checks a random part of the sketch.
void check_sketch(const Index& index, Cut cut, const Set& expected, std::size_t from) {
  Sketch part{.first = static_cast<std::uint32_t>(from),
              .cells = std::vector<SketchCell>(sketch_cells - from)};
  for (const auto& [key, head] : expected) part.move(digests.key_hash(key), {}, head.made().hlc);
  RC_ASSERT(index.sketch_part(from, sketch_cells, cut) == part);
  RC_ASSERT_FALSE(index.sketch_part(from, sketch_cells + 1, cut).has_value());
}

// Checks that cuts at the boundaries of the reference index give the same pieces.
void check_pieces(const Index& index, const Index& scratch, Cut cut) {
  const auto everything = core::all_keys();
  for (int level = 0; level < core::limits::tree_levels; ++level) {
    const auto wanted = pieces_at(scratch, everything, level, cut);
    std::vector<std::uint32_t> boundaries;
    for (const auto& piece : wanted | std::views::drop(1)) boundaries.push_back(piece.boundary);
    const auto ours = index.cut_range_at(everything, boundaries, cut);
    RC_ASSERT(ours.has_value());
    RC_ASSERT(is_same(*ours, wanted));
  }
}

// Checks that the tree has the same leaves and branches, each with the same summary.
void check_shape(Replica& replica) {
  replica.pass(5'000);  // The newest cut now contains all records.
  const auto& index = replica.index;
  const auto cut = index.newest_cut();
  auto in_tree = replica.newest;
  std::erase_if(
      in_tree, [&](const auto& record) { return replica.has_passed(record.first, record.second); });
  const auto scratch = index_from_scratch(in_tree, cut);
  RC_ASSERT(index.root(cut) == index.newest());
  RC_ASSERT(index.leaves() == scratch->leaves());
  RC_ASSERT(index.top_level(core::all_keys()) == scratch->top_level(core::all_keys()));
  for (int level = 0; level < core::limits::tree_levels; ++level) {
    RC_ASSERT(is_same(pieces_at(index, core::all_keys(), level, cut),
                      pieces_at(*scratch, core::all_keys(), level, cut)));
  }
}

// Does one random step of a history. Mostly it adds versions of the last seconds. Sometimes it adds
// an old version, removes a record, lets time pass, moves the horizon, or takes and later answers a
// request for a split or a part of the sketch.
void step(Replica& replica, core::Prng& prng) {
  const auto& key = all_keys()[prng.below(all_keys().size())];
  switch (prng.below(20)) {
    case 0:
      return replica.lose(key);
    case 1:
      return replica.pass(prng.below(700));
    case 2:
      return replica.list_for_splits();
    case 3:
      return replica.answer_split(prng.below(4));
    case 4:
      return prng.chance(1, 10) ? replica.pass(9'000) : void();
    case 5:
      return replica.begin_step(core::Hlc::from_ms(replica.now_ms + 500 - prng.below(20'000)));
    case 6:
      return replica.pass_part(prng.below(4));
    case 7:
      return replica.purge(key);
    case 8:
      return prng.chance(1, 4) ? replica.list_for_sketch() : void();
    case 9:
      return prng.chance(1, 4) ? replica.answer_sketch(prng.below(12)) : void();
    default:
      break;
  }
  const auto age = prng.chance(1, 8) ? prng.below(30'000) : prng.below(3'000);
  const auto hlc = core::Hlc::from_ms((replica.now_ms + 500 - age) / 50 * 50);
  const bool is_tombstone = prng.chance(1, 4);
  RecordHead head{.stamp = {hlc, {prng.below(3) + 1}},
                  .value_hash = is_tombstone ? 0 : prng.below(2) + 1,
                  .tombstone = is_tombstone,
                  .expiry_ms = prng.chance(1, 6) ? replica.now_ms - 5'000 + prng.below(10'000) : 0};
  if (!is_tombstone && prng.chance(1, 4)) {
    head.amend(core::ChangeKind::ttl_change,
               {core::Hlc::from_ms(hlc.ms() + 50 * (1 + prng.below(20))), {1}});
  }
  replica.hear(key, head);
}

void crowded_step(Replica& replica, core::Prng& prng) {
  if (prng.chance(1, 5)) replica.crowd(all_keys()[prng.below(all_keys().size())]);
  step(replica, prng);
}

void check_history(std::uint64_t seed, std::size_t steps, std::size_t cut_sums_bytes_max,
                   void (*take_step)(Replica&, core::Prng&) = step) {
  core::Prng prng{seed};
  Set loaded;
  for (auto count = prng.chance(1, 2) ? prng.below(all_keys().size()) : 0; count > 0; --count) {
    // Some versions are newer than the newest cut.
    loaded.emplace(all_keys()[prng.below(all_keys().size())],
                   testing::head_at(start_ms - prng.below(10'000)));
    loaded.rbegin()->second.tombstone = prng.chance(1, 4);
  }
  Replica replica{cut_sums_bytes_max, loaded, core::Hlc::from_ms(start_ms - prng.below(10'000))};
  for (std::size_t i = 0; i < steps; ++i) take_step(replica, prng);
  replica.pass_part(unbounded);

  replica.fill_sketch();
  const bool is_settled = prng.chance(1, 2);
  if (is_settled) replica.settle_splits();
  for (auto cut = replica.index.oldest_cut(); replica.index.is_kept(cut); ++cut.second) {
    const auto expected = replica.set_at(cut);
    check_sums(replica, cut, expected);
    check_sketch(replica.index, cut, expected, cut.second % sketch_cells);
    if (is_settled) check_pieces(replica.index, *index_from_scratch(expected, cut), cut);
  }
  if (is_settled) check_shape(replica);
}

}

TEST_CASE("after any history every kept cut equals that of an index built from scratch") {
  const auto law = [](std::uint64_t seed) {
    check_history(seed, *rc::gen::inRange<std::size_t>(0, 1'500), ample_bytes);
  };
  CHECK(rc::check("every cut is exact", law));

  const auto in_little_memory = [](std::uint64_t seed) {
    check_history(seed, *rc::gen::inRange<std::size_t>(0, 1'500), 20'000);
  };
  CHECK(rc::check("every cut that is still kept is exact", in_little_memory));
}

TEST_CASE("every kept cut stays exact when changes move to buckets") {
  Replica replica{ample_bytes};
  const auto without_buckets = replica.index.tree_bytes();
  replica.crowd(all_keys().front());
  REQUIRE(replica.index.tree_bytes() > without_buckets);

  const auto law = [](std::uint64_t seed) {
    check_history(seed, *rc::gen::inRange<std::size_t>(0, 1'500), 16 * ample_bytes, crowded_step);
  };
  CHECK(rc::check("every cut is exact", law));
}

TEST_CASE("equal sets give equal trees, whatever the order") {
  const auto law = [](std::uint64_t seed) {
    core::Prng prng{seed};
    std::vector<KeyHead> records;
    for (const auto& key : all_keys()) {
      for (auto versions = prng.below(3); versions > 0; --versions) {
        records.push_back({key, testing::head_at(start_ms - prng.below(5'000), 1 + versions)});
      }
    }
    Replica a{ample_bytes};
    for (const auto& [key, head] : records) a.hear(key, head);
    for (auto i = records.size(); i > 1; --i) std::swap(records[i - 1], records[prng.below(i)]);
    Replica b{ample_bytes};
    for (const auto& [key, head] : records) {
      b.hear(key, head);
      if (prng.chance(1, 4)) b.list_for_splits();
      if (prng.chance(1, 4)) b.answer_split(prng.below(3));
    }
    a.settle_splits();
    b.settle_splits();
    const auto cut = a.index.newest_cut();
    RC_ASSERT(a.index.leaves() == b.index.leaves());
    for (int level = 0; level < core::limits::tree_levels; ++level) {
      RC_ASSERT(is_same(pieces_at(a.index, core::all_keys(), level, cut),
                        pieces_at(b.index, core::all_keys(), level, cut)));
    }
  };
  CHECK(rc::check("history leaves no trace", law));
}

}
