#include "sim/conflict_book.h"

#include <algorithm>
#include <format>

#include "core/key.h"

namespace starling::sim {

void ConflictBook::on_batch(std::size_t host, const ports::Batch& batch, core::Hlc now) {
  // The clock of the node may be ahead of that of its host.
  auto& newest_here = clocks_[host];
  newest_here = std::max(newest_here, now);
  for (const auto& change : batch.records) {
    newest_here = std::max(newest_here, change.after.head.made().hlc);
  }
  const auto soon_ms = newest_here.ms() + 1000;
  for (const auto& change : batch.records) {
    const auto& [key, before, after, before_bytes, is_before_unreadable, is_ours,
                 may_end_elements] = change;
    const auto& head = after.head;
    if (is_ours && !head.is_amended()) {
      auto& seen = seen_[{key, head.stamp}];
      const auto add = [&](const core::Stamp& stamp) {
        const auto theirs = seen_.find({key, stamp});
        if (theirs != seen_.end()) seen.insert(theirs->second.begin(), theirs->second.end());
        seen.insert(stamp);
      };
      // The last record may have been purged.
      if (held_.contains({key, host})) add(held_.at({key, host}));
      auto& newest = newest_[{key, head.stamp.origin}];
      if (newest != core::Stamp{}) add(newest);
      newest = head.stamp;
    }
    held_[{key, host}] = head.stamp;
    // A corrupt record may be replaced by an older one.
    if (is_ours || !before || before->stamp >= head.stamp || before->is_expired(soon_ms)) continue;
    const bool is_equal =
        before->value_hash == head.value_hash && before->tombstone == head.tombstone;
    if (!is_equal && !has_seen({key, head.stamp}, before->stamp)) {
      expected_.try_emplace({key, before->stamp}, head.stamp);
    }
  }
  for (const auto& conflict : batch.conflicts) {
    const auto& loser = conflict.loser.head.stamp;
    journaled_.insert({conflict.key, loser});
    if (has_seen({conflict.key, conflict.winner.head.stamp}, loser)) {
      false_ones_.insert({conflict.key, loser});
    }
  }
}

bool ConflictBook::has_seen(const Write& later, const core::Stamp& earlier) const {
  const auto found = seen_.find(later);
  return found != seen_.end() && found->second.contains(earlier);
}

Violations ConflictBook::violations() const {
  Violations violations;
  for (const auto& [loser, winner] : expected_) {
    if (journaled_.contains(loser)) continue;
    violations.push_back(
        {"no loser in silence", std::format("{} of {} lost to {}, which had not seen it",
                                            core::decode_key(loser.first).value_or(loser.first),
                                            stamp_text(loser.second), stamp_text(winner))});
  }
  return violations;
}

}
