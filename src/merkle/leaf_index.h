#pragma once
// The content-defined Merkle tree over the newest records, in memory. A leaf is a range of adjacent
// keys between two boundary keys, a branch is a sequence of leaves, and each has a summary. The
// tree does not contain records: a leaf takes about 120 bytes for 48 of them.
//
//   height 5  [u ............................................. v)   the root node
//   height 1  [u ................)[m .............)[q ....... v)    cut at boundaries of level >= 1
//   height 0  [u ..)[c ...)[f ...)[m ....)[p .....)[q ..)[t . v)    leaves: cut at level >= 0
//
// The tree is balanced by key hashes alone, so its shape depends only on which boundary keys exist.
//
// Each leaf also points to its changes in recent cuts (change_log.h). If a walk finds too many,
// they move to buckets (change_buckets.h).

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "core/range.h"
#include "merkle/change_buckets.h"
#include "merkle/change_log.h"
#include "merkle/summary.h"

namespace starling::merkle {

class LeafIndex {
 public:
  // One leaf or one whole branch.
  struct Subtree {
    core::Bytes begin;
    std::uint32_t boundary = 0;  // Low 32 bits of the key hash of `begin`.
    std::int8_t level = 0;  // The boundary level of `begin`; no_boundary for the first subtree.
    bool is_saved = false;  // For a leaf: the store holds this summary.
    Summary summary;
    // Its latest change; for a branch, an upper bound.
    ChangeLog::Offset latest = ChangeLog::nowhere;
  };

  LeafIndex();
  ~LeafIndex();

  // Adds `delta` to the leaf that holds `key` and to all branches above it.
  void add(core::BytesView key, const Summary& delta);
  // Divides the leaf that holds `boundary` there, and every branch that this boundary begins.
  // `right` is the summary of the leaf's records from `boundary` on.
  void split(core::BytesView boundary, std::uint64_t key_hash, const Summary& right);
  // Undoes split: joins the subtrees that begin at `boundary` with the subtrees before them. The
  // tree must contain `boundary`.
  void join(core::BytesView boundary);

  // ---- changes of the last cuts -----------------------------------------------------------------
  // Adds `delta` and remembers the change of its key.
  void add(const Summary& delta, const Change& change);
  // Visits the changes of keys in `range` at offset `since` or later, in no particular order.
  void visit_changes(const core::Range& range, ChangeLog::Offset since,
                     const std::function<void(const Change&)>& visitor) const;
  // The same for one key. The visitor also gets the offset. It may clear changes, but not add any.
  void visit_changes_of(core::BytesView key, ChangeLog::Offset since,
                        const std::function<void(const Change&, ChangeLog::Offset)>& visitor);
  // Visits the changes of the leaf that holds `key`, except those that have moved to buckets.
  void visit_changes_beside(core::BytesView key, const std::function<void(const Change&)>& visitor);
  // Takes cleared changes out of the chains that visit_changes_of(key) walks.
  void shorten_chains_of(core::BytesView key);
  void drop_empty_buckets() { buckets_.drop_empty(); }
  ChangeLog& changes() { return changes_; }
  const ChangeLog& changes() const { return changes_; }

  // ---- saved leaves (saved_leaf.h) --------------------------------------------------------------
  void set_saved(core::BytesView leaf_begin);
  // Reports a change in the leaf that holds `key`, which invalidates the leaf's saved entry.
  void on_touch(core::BytesView key);
  // Returns the start keys of leaves whose saved entries are outdated.
  std::vector<core::Bytes> take_outdated();

  const Summary& total() const { return total_; }
  std::size_t leaves() const { return leaves_; }
  std::size_t unsaved() const { return leaves_ - saved_; }
  std::size_t bytes() const;

  core::Range leaf_of(core::BytesView key) const;
  const Summary& summary_of_leaf(core::BytesView key) const;
  // Whether a leaf begins at `key`.
  bool has_leaf_at(core::BytesView key) const;
  // The highest level with a boundary strictly inside `range`.
  std::optional<int> top_level(const core::Range& range) const;
  // Visits the subtrees that make up `range`, in key order, until the visitor returns false. Uses
  // as few subtrees as possible, but begins a new one at each boundary of `level` or above. Neither
  // end of `range` may lie inside a leaf.
  void visit(const core::Range& range, int level,
             const std::function<bool(const Subtree&)>& visitor) const;

 private:
  struct Node;
  struct Child;

  // Returns the latest change of the leaf so far, and replaces it by `latest` unless that is
  // nowhere.
  ChangeLog::Offset add(core::BytesView key, const Summary& delta, ChangeLog::Offset latest);
  Child& leaf_with(core::BytesView key) const;
  void unsave(Child& leaf);

  std::unique_ptr<Node> root_;
  std::size_t saved_ = 0;
  std::set<core::Bytes, std::less<>> outdated_;
  ChangeLog changes_;
  ChangeBuckets buckets_{changes_};
  Summary total_;
  std::size_t leaves_ = 1;
  std::size_t key_bytes_ = 0;  // Heap memory of the `begin` keys of all subtrees.
};

}
