#include <algorithm>
#include <iterator>
#include <map>
#include <utility>

#include "core/assert.h"
#include "core/limits.h"
#include "merkle/index_impl.h"

namespace starling::merkle {

using core::BytesView;
using core::Cut;
using core::Range;
using core::RecordHead;

// ---- queries ------------------------------------------------------------------------------------

std::optional<int> Index::top_level(const Range& range) const {
  return impl_->tree.top_level(range);
}

core::Bytes Index::boundary_behind(BytesView begin, std::uint64_t records) const {
  const auto& tree = impl_->tree;
  core::Bytes boundary{core::keys_end};
  std::uint64_t before = 0;
  tree.visit({tree.leaf_of(begin).begin, boundary}, 0, [&](const LeafIndex::Subtree& leaf) {
    if (before >= records && leaf.begin > begin) {
      boundary = leaf.begin;
      return false;
    }
    before += leaf.summary.count;
    return true;
  });
  return boundary;
}

std::uint64_t Index::records_before(BytesView key) const {
  const auto& tree = impl_->tree;
  std::uint64_t before = 0;
  tree.visit({core::Bytes{core::keys_begin}, tree.leaf_of(key).begin}, core::limits::tree_levels,
             [&](const LeafIndex::Subtree& subtree) {
               before += subtree.summary.count;
               return true;
             });
  return before;
}

std::uint64_t Index::cursor_of(BytesView key) const {
  return std::max<std::uint64_t>(impl_->key.key_hash(key) & core::cursor_max, 1);
}

std::optional<core::Bytes> Index::boundary_at(std::uint64_t cursor) const {
  std::optional<core::Bytes> found;
  impl_->tree.visit(core::all_keys(), 0, [&](const LeafIndex::Subtree& leaf) {
    const bool may_be = leaf.boundary == static_cast<std::uint32_t>(cursor);
    if (may_be && cursor_of(leaf.begin) == cursor) found = leaf.begin;
    return !found;
  });
  return found;
}

bool Index::Impl::can_cut_at(BytesView end) const {
  return end <= core::keys_begin || end >= core::keys_end || tree.has_leaf_at(end);
}

std::optional<std::vector<Segment>> Index::Impl::cut(
    const Range& range, int level, Cut at, std::size_t pieces_max,
    const std::function<bool(const LeafIndex::Subtree&)>& is_wanted) const {
  if (pieces_max == 0 || range.is_empty()) return std::nullopt;
  if (!can_cut_at(range.begin) || !can_cut_at(range.end)) return std::nullopt;

  std::vector<Segment> pieces{{range, 0, {}}};
  bool is_too_much = false;
  tree.visit(range, level, [&](const LeafIndex::Subtree& subtree) {
    if (subtree.begin > range.begin && subtree.level >= level && is_wanted(subtree)) {
      is_too_much = pieces.size() == pieces_max;
      if (is_too_much) return false;
      pieces.back().range.end = subtree.begin;
      pieces.push_back({{subtree.begin, range.end}, subtree.boundary, {}});
    }
    pieces.back().summary += subtree.summary;
    return true;
  });
  if (is_too_much) return std::nullopt;
  roll_back(range, pieces, at);
  return pieces;
}

void Index::Impl::roll_back(const Range& range, std::vector<Segment>& pieces, Cut to) const {
  auto piece = pieces.begin();
  tree.visit_changes(range, settling.first_above(to), [&](const Change& change) {
    if (change.cut <= to) return;
    if (!piece->range.contains(change.key)) {
      piece = std::ranges::partition_point(
          pieces, [&](const Segment& one) { return one.range.end <= change.key; });
    }
    piece->summary -= settling.summary_of(change);
  });
}

std::optional<std::vector<Segment>> Index::cut_range(const Range& range, int level, Cut cut,
                                                     std::size_t pieces_max) const {
  STARLING_ASSERT(is_kept(cut) || cut == newest_records);
  return impl_->cut(range, level, cut, pieces_max, [](const auto&) { return true; });
}

std::optional<std::vector<Segment>> Index::cut_range_at(const Range& range,
                                                        std::span<const std::uint32_t> boundaries,
                                                        Cut cut) const {
  STARLING_ASSERT(is_kept(cut) || cut == newest_records);
  std::vector<std::pair<std::uint32_t, std::size_t>> positions;
  positions.reserve(boundaries.size());
  for (std::size_t i = 0; i < boundaries.size(); ++i) positions.emplace_back(boundaries[i], i);
  std::ranges::sort(positions);
  // Both lists are in key order, so only later positions can match after a match.
  std::size_t next = 0;
  return impl_->cut(range, 0, cut, boundaries.size() + 1, [&](const LeafIndex::Subtree& subtree) {
    const auto match = std::ranges::lower_bound(positions, std::pair{subtree.boundary, next});
    if (match == positions.end() || match->first != subtree.boundary) return false;
    next = match->second + 1;
    return true;
  });
}

namespace {

// Finds the largest version of one key that a cut contains.
class Shown {
 public:
  Shown(Cut cut, const CutSums& sums) : cut_{cut}, sums_{sums} {}

  void on_version(const std::optional<RecordHead>& head) {
    if (head && core::cut_of(head->made().hlc) <= cut_) head_ = std::max(head_, head);
  }
  void on_change(const Change& change) {
    if (sums_.is_stale(change)) return;
    on_version(change.removed);
    on_version(change.added);
    if (!change.added && change.cut <= cut_) ended_ = std::max(ended_, change.removed);
  }
  std::optional<RecordHead> head() const { return head_ > ended_ ? head_ : std::nullopt; }

 private:
  Cut cut_;
  const CutSums& sums_;
  std::optional<RecordHead> head_;
  std::optional<RecordHead> ended_;  // This version has left the cut, without a tombstone.
};

}

std::vector<KeyHead> Index::as_of(const Range& range, std::vector<KeyHead> newest, Cut cut) const {
  std::map<BytesView, Shown> changed;
  impl_->tree.visit_changes(range, ChangeLog::nowhere, [&](const Change& change) {
    changed.try_emplace(change.key, cut, impl_->settling).first->second.on_change(change);
  });

  std::vector<KeyHead> result;
  result.reserve(newest.size());
  const auto put = [&](BytesView key, const std::optional<RecordHead>& head) {
    if (head && !has_passed(key, *head)) result.push_back({core::Bytes{key}, *head});
  };
  auto listed = newest.begin();
  for (auto& [key, shown] : changed) {
    for (; listed != newest.end() && listed->key < key; ++listed) put(listed->key, listed->head);
    if (listed != newest.end() && listed->key == key) shown.on_version((listed++)->head);
    put(key, shown.head());
  }
  for (; listed != newest.end(); ++listed) put(listed->key, listed->head);
  return result;
}

// ---- the kept sketch ----------------------------------------------------------------------------

std::optional<Sketch> Index::sketch_part(std::size_t from, std::size_t to, Cut cut) const {
  STARLING_ASSERT(is_kept(cut));
  const auto& whole = impl_->sketch.whole();
  if (!has_sketch() || from > to || to > whole.cells.size()) return std::nullopt;
  const auto cells = std::span{whole.cells}.subspan(from, to - from);
  Sketch part{static_cast<std::uint32_t>(from), {cells.begin(), cells.end()}, whole.tallies};
  const auto hlc_of = [&](const Change& change, const std::optional<RecordHead>& head) {
    return sketched_timestamp(head && !has_passed(change.key, *head) ? &*head : nullptr);
  };
  const auto since = impl_->settling.first_above(cut);
  impl_->tree.changes().visit_all(since, [&](const Change& change, auto) {
    if (change.cut <= cut) return;
    part.move(impl_->key.key_hash(change.key), hlc_of(change, change.added),
              hlc_of(change, change.removed));
  });
  return part;
}

bool Index::has_sketch() const { return impl_->sketch.is_complete(); }
std::size_t Index::sketch_cells() const { return impl_->sketch.whole().cells.size(); }
std::size_t Index::sketch_bytes() const { return impl_->sketch.bytes(); }

std::optional<Range> Index::take_sketch_request() { return impl_->sketch.take_request(); }

void Index::on_sketch_listed(BytesView covered_end, std::span<const KeyHead> records) {
  impl_->sketch.on_listed(covered_end, in_tree(records));
}

// ---- splits -------------------------------------------------------------------------------------

std::vector<SplitRequest> Index::take_split_requests() {
  // Before that, a listing could contain records that the tree does not hold yet.
  return is_counted() ? impl_->splits.take_requests() : std::vector<SplitRequest>{};
}

void Index::on_split_listed(std::uint64_t id, std::span<const KeyHead> records) {
  impl_->splits.on_listed(id, in_tree(records));
}

std::vector<KeyHead> Index::in_tree(std::span<const KeyHead> listed) const {
  std::vector<KeyHead> records;
  records.reserve(listed.size());
  std::ranges::copy_if(listed, std::back_inserter(records),
                       [this](const auto& record) { return !has_passed(record.key, record.head); });
  return records;
}

bool Index::has_splits_pending() const { return !impl_->splits.is_empty(); }

const DigestKey& Index::digest_key() const { return impl_->key; }

}
