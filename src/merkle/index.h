#pragma once
// A replica's Merkle index: a content-defined tree over the newest records, plus the changes in
// recent cuts. Together they describe the set of records as of any kept cut.
//
//   root(c) = tree of the newest records − what is newer than cut c + what that replaced
//
// Two busy nodes compare their sets as of the same past instant, so they can match while writes
// continue. A version that arrives late (by repair) immediately appears in every cut at or above
// its stamp. Advancing to the next cut only frees old changes; nothing is recomputed.
//
// Tombstones and expired records that the horizon has passed are excluded from the tree and from
// all cuts, even if they are still in the store:
//
//   purge order  ──passed──▶│ passed() ──removed in parts──▶│ horizon
//
// A new boundary key splits a leaf. The index needs the leaf's records to do that, so it requests
// them (take_split_requests) and carries on without the boundary until they arrive. In the meantime
// the tree is coarser, but roots and summaries remain exact.
//
// The index also keeps a sketch of the same set (kept_sketch.h), which can be queried for every
// kept cut.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "core/limits.h"
#include "core/purge_point.h"
#include "core/range.h"
#include "core/record.h"
#include "core/stamp.h"
#include "merkle/hash.h"
#include "merkle/listing.h"
#include "merkle/saved_leaf.h"
#include "merkle/sketch.h"
#include "merkle/summary.h"

namespace starling::merkle {

// One part of a range that was divided at its inner boundaries of some level or above.
struct Segment {
  core::Range range;  // Begins at a boundary key, or where the whole range begins.
  // Low 32 bits of the key hash of range.begin; 0 for the first segment.
  std::uint32_t boundary = 0;
  Summary summary;
};

// For cut_range() and cut_range_at(), instead of a kept cut.
inline constexpr core::Cut newest_records{UINT64_MAX};

struct SketchOptions {
  std::size_t cells = 0;  // 0: no sketch is kept.
};

class Index {
 public:
  Index(const DigestKey& key, std::size_t cut_sums_bytes_max, const SketchOptions& sketch = {});
  ~Index();

  // ---- filling: until it is done, no root is valid ---------------------------------------------
  // Restores the tree from saved leaves in key order. Call it before anything else. No record in
  // the store may be stamped above `largest`. Ranges that the list does not cover are counted
  // again. Returns false, changing nothing, if a leaf begins at a key that is no boundary here.
  bool restore(const std::vector<SavedLeaf>& leaves, core::Hlc largest);
  // Recounts the leaf that holds `key`. The sketch has no leaves, so it is rebuilt entirely.
  void recount(core::BytesView key);
  // The range to list next, from a snapshot that contains exactly what the index holds. One request
  // at a time.
  std::optional<core::Range> take_count_request();
  // Delivers all records from the start of the requested range to `covered_end`.
  void on_counted(core::BytesView covered_end, std::span<const KeyHead> records);
  bool is_counted() const;
  // For callers that have all records at hand: load each in key order, then finish.
  void load(const KeyHead& record);
  void finish_loading();

  // ---- saved leaves (saved_leaf.h) --------------------------------------------------------------
  // Call before a record of this key is written or removed.
  void on_touch(core::BytesView key);
  // Returns the start keys of saved leaves that have changed. Delete their entries no later than in
  // the batch that changes the records.
  std::vector<core::Bytes> take_outdated();
  struct Unsaved {
    std::vector<SavedLeaf> leaves;
    core::Bytes rest;  // Where to continue; keys_end: all leaves were visited.
  };
  // Returns leaves from `from` on that are not saved and that `may_save` allows, and marks them as
  // saved. Does a bounded amount of work. Requires that the store holds exactly what the index
  // holds.
  Unsaved take_unsaved(core::BytesView from, std::size_t leaves_max,
                       const std::function<bool(const core::Range&)>& may_save);

  // ---- the horizon ------------------------------------------------------------------------------
  // Call before anything is loaded: records at or before `point` are left out.
  void start_after(const core::PurgePoint& point);
  const core::PurgePoint& passed() const;
  bool has_passed(core::BytesView key, const core::RecordHead& head) const;
  // To move the horizon, call prepare_passing until it returns true, then pass for each part, then
  // finish_passing. In between no root is valid.
  //
  // Prepares for `horizon` with a bounded amount of work. Earlier cuts cannot be queried any more.
  bool prepare_passing(core::Hlc horizon);
  // Moves passed() to `point`. `leaving` must contain everything that the index holds between the
  // two.
  void pass(const core::PurgePoint& point, std::span<const KeyHead> leaving);
  // Removes passed versions from the kept cuts. Walks all remembered changes.
  void finish_passing();

  // ---- changes, reported once they are in the store ---------------------------------------------
  // `after` has replaced `before` as the newest version of `key`; none: the key was absent.
  void on_change(core::BytesView key, const std::optional<core::RecordHead>& before,
                 const core::RecordHead& after);
  // `loser` lost the merge against the stored version. It may still be the newest version of some
  // cut.
  void on_loser(core::BytesView key, const core::RecordHead& stored, const core::RecordHead& loser);
  // Removes a record that is gone or unreadable from every cut. If another record deleted it,
  // `ended_at` is the stamp of that delete. Earlier cuts then keep the record, so they do not
  // depend on when a node removes it. They lose it if the removal is late or memory is short.
  void on_removed(core::BytesView key, const core::RecordHead& stored, core::Hlc ended_at = {});
  // Whether such a removal may have taken a record out of `cut`, or out of a later one, since the
  // end of `cut`.
  bool has_removed_since(core::Cut cut) const { return removed_by_ > cut; }

  // ---- cuts -----------------------------------------------------------------------------------
  // Reports the time. A cut is applied when `hlc` is `settle_ms` beyond its end. Frees changes that
  // only older cuts needed. Cheap; call it once per turn of the event loop.
  void advance(core::Hlc hlc, std::uint64_t settle_ms = core::limits::cut_settle_ms);
  core::Cut newest_cut() const;
  // The oldest cut that can still be queried. Moves up early when memory is short.
  core::Cut oldest_cut() const;
  bool is_kept(core::Cut cut) const { return oldest_cut() <= cut && cut <= newest_cut(); }
  // `cut` must be kept.
  Summary root(core::Cut cut) const;
  // Summary of the newest records, including those that no cut contains yet.
  Summary newest() const;
  // The largest stamp ever loaded or received. After a start, send no root until a cut above this
  // reading is applied.
  core::Hlc largest_hlc() const;
  // The memory for cuts is used up: rumours are refused until the next cut.
  bool is_full() const;
  // Lends `bytes` of the memory for cuts to other uses until the next call. May drop old cuts.
  void lend(std::size_t bytes);
  // Backpressure: the memory that is not lent is used up, so clients must pause until the next cut.
  bool is_low_on_memory() const;
  std::size_t settling_bytes() const;
  std::size_t settling_changes() const;
  std::size_t changes_above(core::Cut cut) const;
  std::uint64_t chain_steps() const;  // The work spent on searching changes so far.
  std::size_t leaves() const;
  // The leaf that holds `key`, with the summary of its newest records.
  std::pair<core::Range, Summary> leaf_at(core::BytesView key) const;
  // The first boundary that is at least `records` records after `begin`, counting tombstones, or
  // keys_end if there is none.
  core::Bytes boundary_behind(core::BytesView begin, std::uint64_t records) const;
  // The number of records in the leaves before that of `key`, tombstones included.
  std::uint64_t records_before(core::BytesView key) const;
  // A non-zero cursor for `key`. It is derived from the key's hash, so it is the same on all nodes.
  std::uint64_t cursor_of(core::BytesView key) const;
  // The boundary key with this number. Walks all leaves.
  std::optional<core::Bytes> boundary_at(std::uint64_t cursor) const;
  std::size_t tree_bytes() const;  // Estimate of the memory of the tree alone.

  // ---- queries at a kept cut --------------------------------------------------------------------
  // The highest level with at least one boundary strictly inside `range`; none if the range lies
  // within one leaf.
  std::optional<int> top_level(const core::Range& range) const;
  // Divides `range` at every boundary of `level` or above strictly inside it. Returns at least one
  // segment, in key order. None if an end of `range` lies inside one of our leaves (only a listing
  // of the range helps then), or if there would be more than `pieces_max` segments.
  std::optional<std::vector<Segment>> cut_range(const core::Range& range, int level, core::Cut cut,
                                                std::size_t pieces_max) const;
  // The same, but divides only at boundaries (of any level) whose low hash bits are in
  // `boundaries`, which must be in key order. Unknown boundaries are ignored.
  std::optional<std::vector<Segment>> cut_range_at(const core::Range& range,
                                                   std::span<const std::uint32_t> boundaries,
                                                   core::Cut cut) const;
  // Converts a listing of the newest records of `range` into the set as of `cut`. The listing may
  // come from any snapshot taken since that cut was applied. With an earlier snapshot, a key may
  // appear as it was then, which suffices for a repair that proves only an earlier cut.
  std::vector<KeyHead> as_of(const core::Range& range, std::vector<KeyHead> newest,
                             core::Cut cut) const;

  // ---- the kept sketch --------------------------------------------------------------------------
  // Cells [from, to) of the sketch of the set as of `cut`, which must be kept. None if there are
  // fewer cells, or while the sketch is being filled.
  std::optional<Sketch> sketch_part(std::size_t from, std::size_t to, core::Cut cut) const;
  bool has_sketch() const;  // If true, every kept cut can be queried.
  std::size_t sketch_cells() const;
  std::size_t sketch_bytes() const;
  // The range to list next to fill the sketch, once the tree is filled. The listing may end early;
  // it must come from a snapshot that contains exactly what the index holds. One request at a time.
  std::optional<core::Range> take_sketch_request();
  // Delivers all records from the start of the requested range to `covered_end`.
  void on_sketch_listed(core::BytesView covered_end, std::span<const KeyHead> records);

  // ---- leaf splits ------------------------------------------------------------------------------
  // Ranges to list. Each is returned once, a few at a time.
  std::vector<SplitRequest> take_split_requests();
  // Delivers all records in the range, from a snapshot created when the request was taken.
  void on_split_listed(std::uint64_t id, std::span<const KeyHead> records);
  bool has_splits_pending() const;

  const DigestKey& digest_key() const;

 private:
  std::vector<KeyHead> in_tree(std::span<const KeyHead> listed) const;

  struct Impl;
  std::unique_ptr<Impl> impl_;
  core::Cut removed_by_;  // The last removal lies before the end of this cut.
};

}
