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
  // place of its latest change.
  using Place = std::uint64_t;
  static constexpr Place nowhere = 0;

  Place next() const { return next_; }
  bool is_empty() const { return first_ == next_; }
  std::size_t size() const { return size_; }
  std::size_t bytes() const { return next_ - first_; }

  // Appends `change` at next(), making it the latest change in `chain`.
  void push(const Change& change, Place chain);
  core::Cut oldest_cut() const { return entry(first_).cut; }
  void drop_oldest();
  // None if the change was dropped. The key is valid until then.
  std::optional<Change> find(Place place) const;
  // Returns false and changes nothing if `added` does not fit in the space of the head it replaces.
  bool replace_added(Place place, const core::RecordHead& added);
  // Leaves only the key and the cut.
  void clear(Place place);
  // Takes cleared changes out of the chain, except the latest one, which identifies it.
  void shorten(Place chain);

  // Visits the changes at `since` or later: of one chain, the latest first, or of all. Calls
  // `visitor(change, place)`.
  void visit_chain(Place chain, Place since, auto visitor) const {
    while (is_kept(chain) && chain >= since) {
      const auto before = entry(chain).before;
      visitor(at(chain), chain);
      chain = before;
    }
  }
  void visit_all(Place since, auto visitor) const {
    for (auto place = std::max(since, first_); place < next_; place = behind(place)) {
      visitor(at(place), place);
    }
  }

  // Moves the changes of keys at or above `boundary` to a new chain, and returns that.
  Place divide(Place& chain, core::BytesView boundary);
  Place join(Place a, Place b);

 private:
  // The key and the two heads follow.
  struct Entry {
    Place before;  // The previous change of the same chain.
    core::Cut cut;
    std::uint16_t key_bytes;
    std::uint8_t removed_bytes;
    std::uint8_t added_bytes;  // Space reserved for the head, which may be shorter.

    std::size_t bytes() const { return sizeof *this + key_bytes + removed_bytes + added_bytes; }
  };

  struct Chain {
    Place latest = nowhere;
    Place oldest = nowhere;
  };

  static Place begin_of_next(Place end);
  bool is_kept(Place place) const { return place >= first_; }
  char* address(Place place) const;
  Entry entry(Place place) const;
  void set(Place place, const Entry& entry);
  Change at(Place place) const;
  // Puts the change at `place`, with all changes before it, at the old end of `chain`.
  void link(Chain& chain, Place place);
  // Moves the change to the old end of `chain`. Returns the one that was before it.
  Place append(Chain& chain, Place place);
  Place behind(Place place) const { return begin_of_next(place + entry(place).bytes()); }

  std::deque<std::unique_ptr<char[]>> blocks_;  // The first block contains first_.
  Place first_ = nowhere + 1;
  Place next_ = nowhere + 1;
  std::size_t size_ = 0;
};

}
