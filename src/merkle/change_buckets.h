#pragma once
// Holds the changes of leaves whose chains have grown too long to walk.
//
// A leaf's chain is usually short. But when a large collection is removed, its leaves join into one
// that has all their changes, and so does a leaf that is filled faster than it is split. Walking
// that chain for each key or boundary would take quadratic time. Its changes therefore move here,
// into short chains for adjacent ranges of keys:
//
//   leaves    [a ....................................... t)[t ...)   the latest changes
//   buckets   [ ..... d)[d ... g)[g ... k)[k ... p)[p ...........)   those that were moved
//
// Buckets are independent of the tree, so splits and joins leave them alone. A change moves at most
// once, and writes never look here. The chains stay in the log; a bucket only adds its first key.

#include <cstddef>
#include <functional>
#include <map>

#include "core/bytes.h"
#include "core/range.h"
#include "merkle/change_log.h"

namespace starling::merkle {

class ChangeBuckets {
 public:
  // `log` must outlive this object.
  explicit ChangeBuckets(ChangeLog& log);

  // Moves all changes out of `chain`.
  void take(ChangeLog::Offset& chain);
  // The chain of the bucket that holds `key`.
  ChangeLog::Offset chain_of(core::BytesView key) const;
  // Visits the chains of the buckets that overlap `range`.
  void visit_chains(const core::Range& range,
                    const std::function<void(ChangeLog::Offset)>& visitor) const;
  // Joins adjacent buckets whose changes the log has dropped.
  void drop_empty();
  std::size_t size() const { return buckets_.size(); }
  // An estimate, without the changes themselves.
  std::size_t bytes() const { return bytes_; }

 private:
  struct Bucket {
    ChangeLog::Offset chain;
    std::size_t free;  // Its length is checked after this many more changes.
  };
  using Buckets = std::map<core::Bytes, Bucket, std::less<>>;

  void halve(Buckets::iterator at);
  // Makes `key` the first key of a bucket.
  void divide_at(core::BytesView key);

  ChangeLog& log_;
  Buckets buckets_;  // By their first keys. There is always one for the empty key.
  std::size_t bytes_ = 0;
};

}
