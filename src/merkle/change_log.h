#pragma once
// A log of the changes in recent cuts, kept in order of arrival and chained by leaf:
//
//   oldest ─▶ [k1] [m4] [k2] [m7] [k1] ◀─ latest          dropped from the left
//              ◀─────────┴─────────┘                      leaf k: from its latest change back
//
// Adding a change requires no search, because the tree update visits the leaf anyway.
//
// Under load, this log accounts for most of the index's memory, so changes are packed into large
// blocks. A typical change takes about 100 bytes, a third of what separate heap objects would.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <vector>

#include "core/bytes.h"
#include "core/record.h"
#include "core/stamp.h"

namespace starling::merkle {

// From `cut` on, `key` shows `added` instead of `removed` (none: the key is absent).
struct Change {
  core::BytesView key;
  std::optional<core::RecordHead> removed;
  std::optional<core::RecordHead> added;
  core::Cut cut;
};

class ChangeLog {
 public:
  // The byte offset of a change in the log. Offsets only increase. A chain is identified by the
  // offset of its latest change.
  using Offset = std::uint64_t;
  static constexpr Offset nowhere = 0;

  Offset next() const { return next_; }
  bool is_empty() const { return first_ == next_; }
  std::size_t size() const { return size_; }
  std::size_t bytes() const { return next_ - first_; }
  // How often a walk has gone from one change of a chain to the next.
  std::uint64_t steps() const { return steps_; }

  // Appends `change` at next(), making it the latest change in `chain`.
  void push(const Change& change, Offset chain);
  core::Cut oldest_cut() const { return entry(first_).cut; }
  void drop_oldest();
  bool is_kept(Offset offset) const { return offset >= first_; }
  // None if the change was dropped. The key is valid until then.
  std::optional<Change> find(Offset offset) const;
  // The change must be kept.
  core::BytesView key_at(Offset offset) const;
  // Returns false and changes nothing if `added` does not fit in the space of the head it replaces.
  bool replace_added(Offset offset, const core::RecordHead& added);
  // Leaves only the key and the cut.
  void clear(Offset offset);
  // Takes cleared changes out of the chain, except the latest one, which identifies it.
  void shorten(Offset chain);

  // Visits the changes at `since` or later: of one chain, the latest first, or of all. Calls
  // `visitor(change, offset)`.
  void visit_chain(Offset chain, Offset since, auto visitor) const {
    while (is_kept(chain) && chain >= since) {
      ++steps_;
      const auto before = entry(chain).before;
      visitor(at(chain), chain);
      chain = before;
    }
  }
  void visit_all(Offset since, auto visitor) const {
    for (auto offset = std::max(since, first_); offset < next_; offset = behind(offset)) {
      visitor(at(offset), offset);
    }
  }

  // Moves the changes of keys at or above `boundary` to a new chain, and returns that.
  Offset divide(Offset& chain, core::BytesView boundary);
  Offset join(Offset a, Offset b);
  // Makes each change of `chain` a chain of its own. Returns them, the latest first.
  std::vector<Offset> unchain(Offset chain);

 private:
  // The key and the two heads follow.
  struct Entry {
    Offset before;  // The previous change of the same chain.
    core::Cut cut;
    std::uint16_t key_bytes;
    std::uint8_t removed_bytes;
    std::uint8_t added_bytes;  // Space reserved for the head, which may be shorter.

    std::size_t bytes() const { return sizeof *this + key_bytes + removed_bytes + added_bytes; }
  };

  struct Chain {
    Offset latest = nowhere;
    Offset oldest = nowhere;
  };

  static Offset begin_of_next(Offset end);
  char* address(Offset offset) const;
  Entry entry(Offset offset) const;
  void set(Offset offset, const Entry& entry);
  Change at(Offset offset) const;
  // Puts the change at `offset`, with all changes before it, at the old end of `chain`.
  void link(Chain& chain, Offset offset);
  // Moves the change to the old end of `chain`. Returns the one that was before it.
  Offset append(Chain& chain, Offset offset);
  Offset behind(Offset offset) const { return begin_of_next(offset + entry(offset).bytes()); }

  std::deque<std::unique_ptr<char[]>> blocks_;  // The first block contains first_.
  Offset first_ = nowhere + 1;
  Offset next_ = nowhere + 1;
  std::size_t size_ = 0;
  mutable std::uint64_t steps_ = 0;
};

}
