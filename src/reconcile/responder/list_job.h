#pragma once
// Serves one Descend. Compares its divisions immediately and lists ranges from the store. If the
// peer allows it, a large range is outlined from the tree instead.

#include <cstddef>
#include <cstdint>
#include <deque>

#include "core/result.h"
#include "core/time.h"
#include "merkle/index.h"
#include "reconcile/common/listings.h"
#include "reconcile/common/messages.h"
#include "stability/repair_terms.h"

namespace starling::reconcile {

class ListJob {
 public:
  // `descend` has passed check(), and the index keeps its cut.
  ListJob(const merkle::Index& index, const Descend& descend, const stability::RepairTerms& terms,
          core::Instant now);
  static core::Result<void> check(const Descend& descend);

  void ask(Effects& effects, const Done<>& go_on) { listings_.ask(effects, go_on); }
  void handle_answers(core::Instant now);
  bool is_done() const { return listings_.is_empty(); }
  DescendReply take_reply() { return std::move(reply_); }

 private:
  void compare(const Division& theirs);
  bool has_capacity() const;
  void list(core::Range range, bool was_asked);
  bool outline(const core::Range& range, bool was_asked);
  void handle_chunk(Listings::Chunk chunk, core::Instant now);
  void stop_listing();

  const merkle::Index& index_;
  Basis basis_;
  std::uint64_t outline_records_;  // 0: nothing is outlined.
  std::size_t items_max_;
  std::size_t still_to_come_ = 0;  // Ranges of the question that have no entry in the answer yet.
  DescendReply reply_;
  std::size_t bytes_ = 0;
  std::size_t items_ = 0;
  std::size_t chunks_left_;
  core::Instant late_at_;  // An incomplete answer is sent at this time: cuts last only seconds.
  Listings listings_;
  std::deque<bool> were_asked_;  // One for each range of listings_.
};

}
