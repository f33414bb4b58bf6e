#pragma once
// Tracks pending leaf splits. A new boundary key splits its leaf, but dividing the leaf's summary
// requires a listing of its records. This class accumulates the changes made between the listing's
// snapshot and the arrival of its result:
//
//   leaf      [L ............................ N)
//   listed            [B1 ...)[B2 ...)[B3 ... N)     from the first boundary to the leaf's end
//   parts               sum1    sum2    sum3         listed + changed since
//
// Each leaf has at most one listing in progress, called a flight. Later boundaries wait for the
// next.
//
// A small leaf that was filled during recent cuts needs no listing, because all its records are
// still in the change log.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <span>
#include <vector>

#include "core/range.h"
#include "merkle/hash.h"
#include "merkle/leaf_index.h"
#include "merkle/listing.h"
#include "merkle/summary.h"

namespace starling::merkle {

class Splits {
 public:
  // `tree` and `key` must outlive this object.
  Splits(LeafIndex& tree, const DigestKey& key) : tree_{tree}, key_{key} {}

  // A boundary key was added. The tree has counted it in the leaf that holds it.
  void on_boundary(core::BytesView boundary);
  // The tree has added `delta` to the leaf that holds `key`.
  void on_change(core::BytesView key, const Summary& delta);
  // A boundary key was removed, and on_change was called for it. Removes the boundary from the
  // tree, or its pending split.
  void on_boundary_removed(core::BytesView boundary);

  std::vector<SplitRequest> take_requests();
  // Drops all pending splits in `range`, which consists of whole leaves: these are counted again.
  void forget(const core::Range& range);
  // Whether a split of this leaf is pending.
  bool is_waited_for(const core::Range& leaf) const;
  // Requests all open listings again. Call it before the tree removes records that the listings
  // contain, or adds records that they lack.
  void cancel_requests();
  // An unknown id belongs to a request that was cancelled; it is ignored.
  void on_listed(std::uint64_t id, std::span<const KeyHead> records);
  bool is_empty() const { return waiting_.empty() && flights_.empty(); }

 private:
  struct Part {
    core::Bytes boundary;
    Summary summary;  // Changes since the request was taken.
  };
  // Invariant: `range` ends where its leaf ends and begins at the first of `parts`. There is at
  // least one part. No two flights belong to the same leaf.
  struct Flight {
    core::Range range;
    std::vector<Part> parts;  // In key order.

    Part& part_of(core::BytesView key);
  };

  using Flights = std::map<std::uint64_t, Flight>;  // By request id.

  bool split_by_changes(core::BytesView boundary);
  Flights::iterator flight_with(core::BytesView boundary);
  Flights::iterator flight_to(core::BytesView leaf_end);
  void remove_part(Flights::iterator at, core::BytesView boundary);
  void cancel(Flights::iterator at);

  LeafIndex& tree_;
  const DigestKey& key_;
  std::set<core::Bytes, std::less<>> waiting_;
  Flights flights_;
  std::uint64_t last_id_ = 0;
};

}
