#include "merkle/cut_sums.h"

#include <algorithm>
#include <utility>

#include "core/limits.h"
#include "core/prng.h"

namespace starling::merkle {
namespace {

using core::RecordHead;

// Old changes are freed a few for each new change, and a bounded number each turn. So no event pays
// for a whole cut at once, and memory never grows faster than it can be freed.
constexpr int dropped_per_change = 4;
constexpr int dropped_per_turn = 1024;
constexpr std::size_t dropped_when_lending = 128 * 1024;  // Some milliseconds.
// Upper bound for the size of added_at_ per change.
constexpr std::size_t slots_per_change = 2;

core::Cut cut_of(const RecordHead& head) { return core::cut_of(head.made().hlc); }

std::size_t slot_of(const RecordHead& head, std::size_t slots) {
  return core::mix(head.made().hlc.value ^ head.made().origin.value) & (slots - 1);
}

}

CutSums::CutSums(LeafIndex& tree, const DigestKey& key, std::size_t bytes_max)
    : tree_{tree}, key_{key}, bytes_max_{bytes_max}, added_at_(1) {}

Summary CutSums::summary_of(core::BytesView key, const std::optional<RecordHead>& head) const {
  Summary summary;
  if (head && !passed_.has_passed(key, *head)) summary += key_.item(key, *head);
  return summary;
}

Summary CutSums::summary_of(const Change& change) const {
  return summary_of(change.key, change.added) - summary_of(change.key, change.removed);
}

// ---- versions -----------------------------------------------------------------------------------

CutSums::Window& CutSums::window_of(core::Cut cut) {
  return windows_.try_emplace(cut, Window{tree_.changes().next(), {}}).first->second;
}

void CutSums::on_change(core::BytesView key, const std::optional<RecordHead>& before,
                        const RecordHead& after, const Summary& delta) {
  const auto cut = cut_of(after);
  if (before && cut_of(*before) > cut) {
    // `before` is an older version that was amended later.
    tree_.add(key, delta);
    return insert(key, *before, after);
  }
  if (cut <= oldest_) return tree_.add(key, delta);  // Every kept cut contains it.
  auto& window = window_of(cut);
  window.sum += delta;
  // During a step of the horizon, a passed version leaves the tree first, and the cuts only at the
  // end.
  if (before && delta.count == 1) window.sum -= summary_of(key, before);
  auto& changes = tree_.changes();
  auto offset = ChangeLog::nowhere;
  if (before && cut_of(*before) == cut) offset = offset_of(key, *before);
  // If both versions belong to the same cut, one change is enough.
  if (offset != ChangeLog::nowhere && changes.replace_added(offset, after)) {
    tree_.add(key, delta);
  } else {
    offset = changes.next();
    ++window.changes;
    tree_.add(delta, {key, before, after, cut});
  }
  if (changes.size() > added_at_.size()) added_at_.assign(2 * added_at_.size(), {});
  added_at_[slot_of(after, added_at_.size())] = offset;
  evict_to_limit(dropped_per_change);
}

void CutSums::on_ended(core::BytesView key, const RecordHead& before, core::Cut cut,
                       const Summary& delta) {
  auto& window = window_of(cut);
  window.sum += delta;
  ++window.changes;
  tree_.add(delta, {key, before, std::nullopt, cut});
  evict_to_limit(dropped_per_change);
}

ChangeLog::Offset CutSums::offset_of(core::BytesView key, const RecordHead& added) {
  const auto offset = added_at_[slot_of(added, added_at_.size())];
  const auto change = tree_.changes().find(offset);
  const bool is_it = change && change->added == added && change->key == key;
  return is_it ? offset : ChangeLog::nowhere;
}

void CutSums::on_loser(core::BytesView key, const RecordHead& stored, const RecordHead& loser) {
  // No cut ever shows `loser` if all that contain it contain `stored`.
  if (cut_of(stored) > std::max(cut_of(loser), oldest_)) insert(key, stored, loser);
}

void CutSums::insert(core::BytesView key, const RecordHead& newest, const RecordHead& late) {
  const auto cut = std::max(cut_of(late), oldest_);
  std::optional<RecordHead> hidden;       // What `cut` has shown so far.
  std::vector<RecordHead> later{newest};  // Versions that are in later cuts only.
  const auto visit = [&](const auto& visitor) {
    tree_.visit_changes_of(key, first_above(cut), [&](const Change& change, auto offset) {
      if (!is_stale(change)) visitor(change, offset);
    });
  };
  std::optional<RecordHead> ended;
  visit([&](const Change& change, auto) {
    if (!change.added && change.cut <= cut) ended = std::max(ended, change.removed);
    for (const auto& head : {change.removed, change.added}) {
      if (!head) continue;
      if (cut_of(*head) > cut) {
        later.push_back(*head);
      } else {
        hidden = std::max(hidden, head);
      }
    }
  });
  if (hidden >= late) return;
  if (hidden <= ended) hidden.reset();
  // The later cuts are described anew. A version that is older than `late` is in none of them, even
  // if it was amended after `late` was written.
  visit([&](const Change& change, auto offset) {
    if (change.cut > cut) forget(change, offset);
  });
  if (cut_of(late) > oldest_) remember({key, hidden, late, cut});
  std::ranges::sort(later, {}, cut_of);
  auto shown = late;
  for (const auto& head : later) {
    if (head <= shown) continue;
    remember({key, shown, head, cut_of(head)});
    shown = head;
  }
  evict_to_limit(dropped_per_change);
}

void CutSums::remember(const Change& change) {
  auto& window = window_of(change.cut);
  window.sum += summary_of(change);
  ++window.changes;
  tree_.add({}, change);
}

void CutSums::forget(const Change& change, ChangeLog::Offset offset) {
  if (!change.removed && !change.added) return;  // Forgotten before.
  if (const auto window = windows_.find(change.cut); window != windows_.end()) {
    window->second.sum -= summary_of(change);
    --window->second.changes;
  }
  tree_.changes().clear(offset);
}

void CutSums::on_removed(core::BytesView key, const RecordHead& newest) {
  // If the newest version is in every kept cut, all changes of the key are stale.
  if (cut_of(newest) <= oldest_) return;
  tree_.visit_changes_of(key, ChangeLog::nowhere,
                         [this](const Change& change, auto offset) { forget(change, offset); });
  tree_.shorten_chains_of(key);
}

void CutSums::pass(const core::PurgePoint& point) {
  const auto former = std::exchange(passed_, point);
  const auto leaving = [&](core::BytesView key, const std::optional<RecordHead>& head) {
    Summary summary;
    const bool leaves = head && point.has_passed(key, *head) && !former.has_passed(key, *head);
    if (leaves) summary += key_.item(key, *head);
    return summary;
  };
  tree_.changes().visit_all(first_above(oldest_), [&](const Change& change, auto) {
    const auto window = windows_.find(change.cut);
    if (window == windows_.end()) return;
    window->second.sum += leaving(change.key, change.removed) - leaving(change.key, change.added);
  });
}

// ---- cuts ---------------------------------------------------------------------------------------

void CutSums::advance(core::Cut newest) {
  if (newest > newest_) tree_.drop_empty_buckets();
  newest_ = std::max(newest_, newest);
  if (newest_.second >= core::limits::cuts_kept) {
    keep_from({newest_.second - core::limits::cuts_kept + 1});
  }
  drop_old_changes();
}

bool CutSums::drop_old_changes() {
  for (int i = 0; i < dropped_per_turn && can_drop(); ++i) tree_.changes().drop_oldest();
  return can_drop();
}

void CutSums::keep_from(core::Cut cut) {
  oldest_ = std::max(oldest_, cut);
  windows_.erase(windows_.begin(), windows_.upper_bound(oldest_));
}

void CutSums::lend(std::size_t bytes) {
  const auto before = std::exchange(lent_, std::min(bytes, bytes_max_));
  if (lent_ > before) evict_to_limit(dropped_when_lending);
}

void CutSums::evict_to_limit(std::size_t steps) {
  for (; steps > 0; --steps) {
    if (can_drop()) {
      tree_.changes().drop_oldest();
    } else if (bytes() > bytes_max_ - lent_ && oldest_ < newest_) {
      keep_from({oldest_.second + 1});
    } else {
      return;
    }
  }
}

std::size_t CutSums::bytes() const {
  return tree_.changes().bytes() + changes() * slots_per_change * sizeof(ChangeLog::Offset);
}

bool CutSums::exceeds(std::size_t limit) const {
  return bytes() > limit && oldest_ >= newest_ && !can_drop();
}

// Changes are freed in order of arrival. A version that is stamped ahead of time delays those
// behind it until its own cut has passed.
bool CutSums::can_drop() const {
  const auto& changes = tree_.changes();
  return !changes.is_empty() && changes.oldest_cut() <= oldest_;
}

Summary CutSums::newer_than(core::Cut cut) const {
  Summary newer;
  for (auto at = windows_.upper_bound(cut); at != windows_.end(); ++at) newer += at->second.sum;
  return newer;
}

std::size_t CutSums::changes_above(core::Cut cut) const {
  std::size_t newer = 0;
  for (auto at = windows_.upper_bound(cut); at != windows_.end(); ++at) {
    newer += at->second.changes;
  }
  return newer;
}

ChangeLog::Offset CutSums::first_above(core::Cut cut) const {
  auto first = tree_.changes().next();
  for (auto at = windows_.upper_bound(cut); at != windows_.end(); ++at) {
    first = std::min(first, at->second.first);
  }
  return first;
}

}
