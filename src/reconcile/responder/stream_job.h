#pragma once
// Serves one Pull for whole ranges. Reads as many records as fit in one batch, with their values
// and in key order. If it encounters anything unusual, such as a corrupt record, it withholds the
// batch, and the peer compares those ranges key by key instead.

#include <cstddef>
#include <deque>
#include <utility>

#include "core/time.h"
#include "merkle/index.h"
#include "reconcile/common/effects.h"
#include "reconcile/common/messages.h"
#include "stability/repair_terms.h"

namespace starling::reconcile {

class StreamJob {
 public:
  // `pull` has passed PullJob::check().
  StreamJob(const merkle::Index& index, Pull pull, const stability::RepairTerms& terms);

  void ask(Effects& effects, const Done<>& go_on);
  void handle_answers(core::Instant) {}
  bool is_done() const { return ranges_.empty(); }
  PullReply take_reply() { return std::move(reply_); }

 private:
  void handle_listing(ports::Listing listing);
  void stop();
  void withhold();

  const merkle::Index& index_;
  stability::RepairTerms terms_;
  std::deque<core::Range> ranges_;  // Those that are still to be read.
  std::size_t bytes_left_;
  std::size_t chunks_left_;
  PullReply reply_;
  bool defers_large_;
  Lifetime lifetime_;
};

}
