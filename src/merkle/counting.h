#pragma once
// Tracks the key ranges that are not yet counted in the tree: everything after a start without
// saved leaves, leaves that changed since they were saved, and leaves that failed a check. These
// ranges are listed incrementally, in key order, while records continue to change:
//
//   left   [c ……………………… m)      [s … t)        the tree holds nothing there
//           ──counted──▶│──being listed──▶
//   changes:  to the tree   remembered

#include <map>
#include <optional>
#include <span>

#include "core/purge_point.h"
#include "core/range.h"
#include "merkle/hash.h"
#include "merkle/leaf_index.h"
#include "merkle/listing.h"
#include "merkle/watch.h"

namespace starling::merkle {

class Counting {
 public:
  // At first everything is left to count. `tree` and `key` must outlive this object.
  Counting(LeafIndex& tree, const DigestKey& key);

  // Adds a range to count: whole leaves of the tree, which must be empty.
  void add(const core::Range& range);
  bool is_done() const { return left_.empty(); }
  bool is_left(core::BytesView key) const;
  bool is_left_before(core::BytesView boundary) const;
  // Reports the newest version of a key in a range that is left; none: the key is gone.
  void on_change(core::BytesView key, const std::optional<core::RecordHead>& now);

  // The range to list next, from a snapshot that contains exactly the changes reported so far. The
  // listing may end early. None while a request is open, and when nothing is left.
  std::optional<core::Range> take_request();
  // Delivers the newest records from the start of the requested range to `covered_end`. Records at
  // or before `passed` are not counted.
  void on_listed(core::BytesView covered_end, std::span<const KeyHead> records,
                 const core::PurgePoint& passed);

  // For callers that have all records at hand: append each in key order, then finish.
  void append(const KeyHead& record);
  void finish();

 private:
  void flush();
  void join_stale(const core::Range& range, std::span<const KeyHead> records);

  LeafIndex& tree_;
  const DigestKey& key_;
  // From begin to end; ranges that touch are merged.
  std::map<core::Bytes, core::Bytes, std::less<>> left_;
  Watch watch_;  // Covers the open request.
  core::Range asked_;
  // The records of one leaf, collected before they are added to the tree.
  core::Bytes placing_;
  Summary placed_;
};

}
