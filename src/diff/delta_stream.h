#pragma once
// Iterates in key order over the records that differ between A and B in a set of ranges. It buffers
// one chunk, and fetches the next only when that chunk has been consumed.
//
//   pieces of the tree ──Divide──▶ smaller pieces ──▶ … ──▶ leaves that differ
//   ──▶ read a chunk of them ──Match──▶ deltas ──Arrivals──▶ front(), pop()
//
// The stream always terminates, because each division moves down a level and each chunk ends after
// the previous one. It needs neither a cut nor equal roots.

#include <deque>
#include <optional>
#include <utility>
#include <vector>

#include "diff/arrivals.h"
#include "diff/conversation.h"
#include "reconcile/common/division.h"

namespace starling::diff {

class DeltaStream {
 public:
  // `scope` is in key order. A satellite asks for nothing outside of it. A download skips Arrivals.
  DeltaStream(Conversation& conversation, std::vector<core::Range> scope);

  // Does the next step, if one is due. Returns whether front() is known.
  bool advance();
  // Null: the stream has ended.
  const Delta* front() const { return deltas_.empty() ? nullptr : &deltas_.front(); }
  // Requires that advance() has returned true, and that front() is not null.
  void pop();
  // Pops all deltas that are buffered. Has the same requirements.
  std::deque<Delta> take_chunk() { return std::exchange(deltas_, {}); }
  std::optional<core::Instant> next_deadline() const {
    return arrivals_ ? arrivals_->next_deadline() : std::nullopt;
  }

 private:
  bool is_download() const { return conversation_.purpose == Purpose::download; }
  void keep_within(const core::Range& range);
  // Appends the part of the piece that is in scope.
  void keep(reconcile::Piece piece);
  // Returns false if the next pieces should be listed instead of divided.
  bool divide();
  bool on_divided(const Divided& divided);
  void read();
  void match(std::size_t cells);
  bool on_matched(Matched matched, std::size_t cells);
  bool fits(const Matched& matched) const;
  bool lacks_values(const Matched& matched) const;
  void pair_up(Matched matched);

  Conversation& conversation_;
  std::vector<core::Range> scope_;
  std::deque<reconcile::Piece> pieces_;  // Not compared yet, in key order.
  bool is_waiting_ = false;              // For the store or for B.
  std::vector<core::Range> ranges_;      // Of the chunk.
  std::vector<Excerpt> ours_;
  bool wants_values_ = false;  // Match::has_values, for this chunk.
  std::size_t expected_ = 0;   // Differences in the next chunk, if the last one used a sketch.
  core::Hlc read_at_;
  std::deque<Delta> deltas_;
  std::optional<Arrivals> arrivals_;
};

}
