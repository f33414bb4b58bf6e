#pragma once
// Reads ranges of our own store in order, a few chunks ahead. Shared by the jobs and by Leaves.

#include <cstddef>
#include <deque>
#include <optional>

#include "core/range.h"
#include "ports/store.h"
#include "reconcile/common/effects.h"

namespace starling::reconcile {

class Listings {
 public:
  void add(core::Range range, ports::Want want = ports::Want::heads) {
    slots_.emplace_back(std::move(range), want);
  }
  // Requests the next ranges, as many as may be open at a time. `go_on` runs after each answer,
  // unless its range was dropped.
  void ask(Effects& effects, const Done<>& go_on);

  // The unread part of the first range.
  const core::Range& front() const { return slots_.front().range; }
  // Returns the next chunk of the first range, or none if it has not been read yet. `is_whole`
  // tells that this was the last chunk; the range is then removed.
  struct Chunk {
    ports::Listing listing;
    bool is_whole;
  };
  std::optional<Chunk> take();
  // Skips the rest of the first range.
  void drop_front() { slots_.pop_front(); }

  bool is_empty() const { return slots_.empty(); }
  std::size_t size() const { return slots_.size(); }

 private:
  struct Slot {
    core::Range range;
    ports::Want want;
    bool is_asked = false;
    std::optional<ports::Listing> listing{};
    Lifetime lifetime{};
  };

  std::deque<Slot> slots_;
};

}
