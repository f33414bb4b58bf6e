#pragma once
// Tracks how each kept cut differs from the tree, which holds the newest version of every key:
//
//   set at cut c  =  newest records  −  Σ (added − removed) of all changes above c
//
//   cuts      oldest      k+1        k+2  …   newest   (unsettled)
//   changes    dropped│    Σ     │    Σ     │    Σ    │    Σ
//
// For a single key, the sum telescopes to its newest version minus the version visible at cut c. If
// the key has no changes above c, these are the same. A late version is added in its own cut and
// removed in the cut where a newer version replaces it. An amended record is visible starting from
// the cut of its amendment.

#include <cstddef>
#include <map>
#include <optional>
#include <vector>

#include "core/purge_point.h"
#include "core/record.h"
#include "core/stamp.h"
#include "merkle/change_log.h"
#include "merkle/hash.h"
#include "merkle/leaf_index.h"
#include "merkle/summary.h"

namespace starling::merkle {

class CutSums {
 public:
  // `tree` and `key` must outlive this object.
  CutSums(LeafIndex& tree, const DigestKey& key, std::size_t bytes_max);

  // ---- versions ---------------------------------------------------------------------------------
  // `after` has replaced `before` as the newest version of `key`. Adds `delta` to the tree.
  void on_change(core::BytesView key, const std::optional<core::RecordHead>& before,
                 const core::RecordHead& after, const Summary& delta);
  // `loser` lost the merge against `stored`, the newest version of `key`.
  void on_loser(core::BytesView key, const core::RecordHead& stored, const core::RecordHead& loser);
  // The key is absent from `cut` on. Adds `delta` to the tree. Requires can_end_at(cut).
  void on_ended(core::BytesView key, const core::RecordHead& before, core::Cut cut,
                const Summary& delta);
  bool can_end_at(core::Cut cut) const { return cut > newest_ && bytes() < bytes_max_ / 2; }
  // Removes the key from every cut. `newest` was its newest version.
  void on_removed(core::BytesView key, const core::RecordHead& newest);
  // Removes versions at or before `point` from every cut: the key is absent there. They still hide
  // older versions. Walks all changes.
  void pass(const core::PurgePoint& point);

  // ---- cuts -------------------------------------------------------------------------------------
  void advance(core::Cut newest);
  // Frees a bounded number of changes that no kept cut needs. Returns false when none is left.
  bool drop_old_changes();
  // Makes cuts before `cut` unavailable, because their contents are partly unknown.
  void keep_from(core::Cut cut);
  core::Cut newest_cut() const { return newest_; }
  core::Cut oldest_cut() const { return oldest_; }

  // The summary to subtract from that of the newest records to get the summary of `cut`.
  Summary newer_than(core::Cut cut) const;
  // All changes above `cut` are at this offset or later.
  ChangeLog::Offset first_above(core::Cut cut) const;
  Summary summary_of(const Change& change) const;
  // Whether the change is just waiting to be dropped. Its versions may already have been removed.
  bool is_stale(const Change& change) const { return change.cut <= oldest_; }

  // The memory limit is exceeded, and nothing can be freed before the next cut.
  bool is_full() const { return exceeds(bytes_max_); }
  // Lowers the memory limit by `bytes` until the next call, and drops old cuts to meet it.
  void lend(std::size_t bytes);
  // As is_full(), with that lower limit.
  bool is_low_on_memory() const { return exceeds(bytes_max_ - lent_); }
  std::size_t bytes() const;
  std::size_t changes() const { return tree_.changes().size(); }
  // The changes that `cut` does not contain.
  std::size_t changes_above(core::Cut cut) const;

 private:
  // The changes that first appear in one cut.
  struct Window {
    ChangeLog::Offset first;
    Summary sum;  // Set as of this cut minus set as of the cut before.
    std::size_t changes = 0;
  };

  Summary summary_of(core::BytesView key, const std::optional<core::RecordHead>& head) const;
  Window& window_of(core::Cut cut);
  ChangeLog::Offset offset_of(core::BytesView key, const core::RecordHead& added);
  // Puts `late` into the cuts that contain it and no larger version. Before it arrived, `newest`
  // was the newest version of the key.
  void insert(core::BytesView key, const core::RecordHead& newest, const core::RecordHead& late);
  void remember(const Change& change);
  void forget(const Change& change, ChangeLog::Offset offset);
  bool exceeds(std::size_t limit) const;
  void evict_to_limit(std::size_t steps);
  bool can_drop() const;

  LeafIndex& tree_;
  const DigestKey& key_;
  const std::size_t bytes_max_;
  std::size_t lent_ = 0;
  std::map<core::Cut, Window> windows_;  // Only cuts above the oldest one.
  // A hash table from the stamp of a newest version to the offset of its change. It lets a busy key
  // have one change for each cut. If two stamps collide, the older entry is lost, and its key gets
  // an additional change. The size is a power of two.
  std::vector<ChangeLog::Offset> added_at_;
  core::Cut newest_;
  core::Cut oldest_;
  core::PurgePoint passed_;
};

}
