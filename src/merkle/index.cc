#include "merkle/index.h"

#include <algorithm>
#include <functional>
#include <tuple>
#include <utility>

#include "core/assert.h"
#include "merkle/index_impl.h"

namespace starling::merkle {

using core::BytesView;
using core::Cut;
using core::Range;
using core::RecordHead;

namespace {

constexpr std::size_t leaves_read_over_max = 8;
// Takes some hundred microseconds.
constexpr std::size_t leaves_looked_at_max = 16 * 1024;

}

Summary Index::Impl::summary_of(BytesView record_key, const RecordHead* head) const {
  Summary summary;
  if (head != nullptr) summary += key.item(record_key, *head);
  return summary;
}

// Removes a record from the tree and from every cut.
void Index::Impl::leave(BytesView record_key, const RecordHead& head) {
  // Without this boundary its leaf joins the leaf before it. If that one is still to be counted,
  // this one is too.
  if (is_boundary(record_key) && counting.is_left_before(record_key)) recount(record_key);
  if (counting.is_left(record_key)) {
    counting.on_change(record_key, std::nullopt);
  } else {
    const auto delta = Summary{} - summary_of(record_key, &head);
    tree.add(record_key, delta);
    splits.on_change(record_key, delta);
    if (is_boundary(record_key)) splits.on_boundary_removed(record_key);
  }
  settling.on_removed(record_key, head);
}

Index::Index(const DigestKey& key, std::size_t cut_sums_bytes_max, const SketchOptions& sketch)
    : impl_{std::make_unique<Impl>(key, cut_sums_bytes_max, sketch.cells)} {}

Index::~Index() = default;

// ---- filling ------------------------------------------------------------------------------------

bool Index::restore(const std::vector<SavedLeaf>& leaves, core::Hlc largest) {
  auto& [key, tree, settling, splits, counting, passed, largest_hlc, sketch] = *impl_;
  const auto is_ours = [&](const SavedLeaf& leaf) {
    return leaf.begin == core::keys_begin || impl_->is_boundary(leaf.begin);
  };
  if (!std::ranges::all_of(leaves, is_ours)) return false;
  counting.finish();
  for (const auto& [begin, summary, next] : leaves) {
    if (begin != core::keys_begin) tree.split(begin, key.key_hash(begin), {});
  }
  for (const auto& [begin, summary, next] : leaves) {
    tree.add(begin, summary);
    tree.set_saved(begin);
  }
  // Listing a few valid leaves again costs less than starting another listing after them.
  auto last_doubtful = leaves.size();
  const auto doubt = [&](std::size_t i) {
    const bool is_near = last_doubtful < i && i - last_doubtful <= leaves_read_over_max;
    for (auto at = is_near ? last_doubtful + 1 : i; at <= i; ++at) recount(leaves[at].begin);
    last_doubtful = i;
  };
  if (leaves.empty() || leaves.front().begin != core::keys_begin) recount(core::keys_begin);
  for (std::size_t i = 0; i < leaves.size(); ++i) {
    const bool is_last = i + 1 == leaves.size();
    if (leaves[i].next != (is_last ? 0 : key.key_hash(leaves[i + 1].begin))) doubt(i);
  }
  largest_hlc = std::max(largest_hlc, largest);
  settling.keep_from(core::cut_of(largest_hlc));
  return true;
}

void Index::Impl::recount(BytesView record_key) {
  if (counting.is_left(record_key)) return;
  const auto leaf = tree.leaf_of(record_key);
  tree.on_touch(leaf.begin);
  tree.add(leaf.begin, Summary{} - tree.summary_of_leaf(leaf.begin));
  splits.forget(leaf);
  counting.add(leaf);
}

void Index::recount(BytesView record_key) {
  impl_->recount(record_key);
  impl_->sketch.start_again();
}

std::optional<Range> Index::take_count_request() { return impl_->counting.take_request(); }

void Index::on_counted(BytesView covered_end, std::span<const KeyHead> records) {
  auto& in = *impl_;
  for (const auto& [key, head] : records) {
    in.largest_hlc = std::max(in.largest_hlc, head.made().hlc);
  }
  in.counting.on_listed(covered_end, records, in.passed);
  // The versions that the counted records replaced are unknown.
  in.settling.keep_from(core::cut_of(in.largest_hlc));
}

bool Index::is_counted() const { return impl_->counting.is_done(); }

void Index::load(const KeyHead& record) {
  auto& in = *impl_;
  in.largest_hlc = std::max(in.largest_hlc, record.head.made().hlc);
  if (!in.passed.has_passed(record.key, record.head)) in.counting.append(record);
}

void Index::finish_loading() {
  impl_->counting.finish();
  impl_->settling.keep_from(core::cut_of(impl_->largest_hlc));
}

// ---- saved leaves -------------------------------------------------------------------------------

void Index::on_touch(BytesView key) { impl_->tree.on_touch(key); }
std::vector<core::Bytes> Index::take_outdated() { return impl_->tree.take_outdated(); }

Index::Unsaved Index::take_unsaved(BytesView from, std::size_t leaves_max,
                                   const std::function<bool(const Range&)>& may_save) {
  auto& in = *impl_;
  Unsaved found{{}, core::Bytes{core::keys_end}};
  if (in.tree.unsaved() == 0) return found;
  std::optional<SavedLeaf> open;  // Ends where the next leaf begins.
  const auto close = [&](BytesView end) {
    const auto leaf = std::exchange(open, std::nullopt);
    if (!leaf) return;
    const Range range{leaf->begin, core::Bytes{end}};
    if (in.splits.is_waited_for(range) || !may_save(range)) return;
    const auto next = end == core::keys_end ? 0 : in.key.key_hash(end);
    found.leaves.push_back({leaf->begin, leaf->summary, next});
  };
  std::size_t looked_at = 0;
  in.tree.visit({in.tree.leaf_of(from).begin, core::Bytes{core::keys_end}}, 0,
                [&](const LeafIndex::Subtree& leaf) {
                  close(leaf.begin);
                  found.rest = leaf.begin;
                  if (found.leaves.size() >= leaves_max || ++looked_at > leaves_looked_at_max) {
                    return false;
                  }
                  found.rest = core::keys_end;
                  if (!leaf.is_saved) open = SavedLeaf{leaf.begin, leaf.summary, 0};
                  return true;
                });
  close(core::keys_end);
  for (const auto& leaf : found.leaves) in.tree.set_saved(leaf.begin);
  return found;
}

// ---- the horizon --------------------------------------------------------------------------------

void Index::start_after(const core::PurgePoint& point) {
  STARLING_ASSERT(impl_->largest_hlc == core::Hlc{});
  impl_->passed = point;
  impl_->settling.pass(point);
  impl_->settling.keep_from(core::cut_of(point.hlc));
}

const core::PurgePoint& Index::passed() const { return impl_->passed; }

bool Index::has_passed(BytesView key, const RecordHead& head) const {
  return impl_->passed.has_passed(key, head);
}

// Removing a key from the cuts means searching the changes of its leaf. Passed records are as old
// as the horizon: once all changes of that age are freed, there is nothing to search.
bool Index::prepare_passing(core::Hlc horizon) {
  impl_->settling.keep_from(core::cut_of(horizon));
  return !impl_->settling.drop_old_changes();
}

void Index::pass(const core::PurgePoint& point, std::span<const KeyHead> leaving) {
  auto& in = *impl_;
  STARLING_ASSERT(in.passed <= point);
  in.splits.cancel_requests();
  for (const auto& [key, head] : leaving) {
    STARLING_ASSERT(point.has_passed(key, head) && !in.passed.has_passed(key, head));
    in.leave(key, head);
    in.sketch.on_change(key, &head, nullptr);
  }
  in.passed = point;
}

void Index::finish_passing() { impl_->settling.pass(impl_->passed); }

// ---- changes ------------------------------------------------------------------------------------

void Index::on_change(BytesView key, const std::optional<RecordHead>& before,
                      const RecordHead& after) {
  // The join of two versions of a share has the stamps of one of them.
  STARLING_ASSERT(!before ||
                  std::tie(before->stamp, before->amended) <= std::tie(after.stamp, after.amended));
  auto& in = *impl_;
  in.largest_hlc = std::max(in.largest_hlc, after.made().hlc);
  const auto* old = before && !has_passed(key, *before) ? &*before : nullptr;
  const bool is_gone = has_passed(key, after);
  if (is_gone) {
    if (old != nullptr) in.leave(key, *old);
  } else if (in.counting.is_left(key)) {
    // No cut needs this change: once counting is done, every kept cut contains the record.
    in.counting.on_change(key, after);
  } else {
    const auto delta = in.summary_of(key, &after) - in.summary_of(key, old);
    in.settling.on_change(key, before, after, delta);
    in.splits.on_change(key, delta);
    if (old == nullptr && in.is_boundary(key)) in.splits.on_boundary(key);
  }
  in.sketch.on_change(key, old, is_gone ? nullptr : &after);
}

void Index::on_loser(BytesView key, const RecordHead& stored, const RecordHead& loser) {
  STARLING_ASSERT(loser <= stored);
  impl_->largest_hlc = std::max(impl_->largest_hlc, loser.made().hlc);
  if (!has_passed(key, stored)) impl_->settling.on_loser(key, stored, loser);
}

void Index::on_removed(BytesView key, const RecordHead& stored, core::Hlc ended_at) {
  if (has_passed(key, stored)) return;
  auto& in = *impl_;
  constexpr std::uint64_t unsettled_cuts_max = 4;  // Between the newest cut and the present.
  removed_by_ = {newest_cut().second + unsettled_cuts_max};
  const auto cut = core::cut_of(ended_at);
  if (stored.made().hlc <= ended_at && is_counted() && in.settling.can_end_at(cut)) {
    const auto delta = Summary{} - in.summary_of(key, &stored);
    in.settling.on_ended(key, stored, cut, delta);
    in.splits.on_change(key, delta);
    if (in.is_boundary(key)) in.splits.on_boundary_removed(key);
  } else {
    in.leave(key, stored);
  }
  in.sketch.on_change(key, &stored, nullptr);
}

// ---- cuts ---------------------------------------------------------------------------------------

void Index::advance(core::Hlc hlc, std::uint64_t settle_ms) {
  if (hlc.ms() < settle_ms) return;
  impl_->settling.advance({(hlc.ms() - settle_ms) / 1000});
}

Cut Index::newest_cut() const { return impl_->settling.newest_cut(); }
Cut Index::oldest_cut() const { return impl_->settling.oldest_cut(); }

Summary Index::root(Cut cut) const {
  STARLING_ASSERT(is_kept(cut));
  return impl_->tree.total() - impl_->settling.newer_than(cut);
}

Summary Index::newest() const { return impl_->tree.total(); }
core::Hlc Index::largest_hlc() const { return impl_->largest_hlc; }
bool Index::is_full() const { return impl_->settling.is_full(); }
void Index::lend(std::size_t bytes) { impl_->settling.lend(bytes); }
bool Index::is_low_on_memory() const { return impl_->settling.is_low_on_memory(); }
std::size_t Index::settling_bytes() const { return impl_->settling.bytes(); }
std::size_t Index::settling_changes() const { return impl_->settling.changes(); }
std::size_t Index::changes_above(Cut cut) const { return impl_->settling.changes_above(cut); }
std::uint64_t Index::chain_steps() const { return impl_->tree.changes().steps(); }
std::size_t Index::leaves() const { return impl_->tree.leaves(); }
std::pair<Range, Summary> Index::leaf_at(BytesView key) const {
  return {impl_->tree.leaf_of(key), impl_->tree.summary_of_leaf(key)};
}
std::size_t Index::tree_bytes() const { return impl_->tree.bytes(); }

}
