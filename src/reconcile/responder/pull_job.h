#pragma once
// Serves one Pull. Lists the requested ranges, selects the requested keys by hash, and fetches as
// many records as fit in one batch.

#include <cstddef>
#include <cstdint>
#include <vector>

#include "core/result.h"
#include "core/time.h"
#include "merkle/index.h"
#include "reconcile/common/listings.h"
#include "reconcile/common/messages.h"
#include "stability/repair_terms.h"

namespace starling::reconcile {

class PullJob {
 public:
  // `pull` has passed check(). Records that `terms` do not let us give are left out.
  PullJob(const merkle::Index& index, Pull pull, const stability::RepairTerms& terms,
          core::Instant now);
  static core::Result<void> check(const Pull& pull);

  void ask(Effects& effects, const Done<>& go_on);
  void handle_answers(core::Instant now);
  bool is_done() const { return is_done_; }
  PullReply take_reply() { return std::move(reply_); }

 private:
  bool is_wanted(core::BytesView key) const;
  void handle_chunk(Listings::Chunk chunk);
  bool may_give(core::BytesView key, const core::RecordHead& head) const;
  void pick(core::Bytes key, const core::RecordHead& head, std::uint64_t value_bytes);
  void stop(bool is_complete);
  void on_fetched(Fetch::Records records);

  const merkle::Index& index_;
  stability::RepairTerms terms_;
  Pull pull_;  // Keys are sorted; ranges before `next_` are done.
  std::size_t next_ = 0;
  std::size_t picked_here_ = 0;  // Records picked from the range at `next_`.
  std::size_t chunks_left_;
  core::Instant late_at_;  // An incomplete answer is sent at this time.
  std::size_t bytes_ = 0;
  std::size_t bytes_max_;
  Listings listings_;
  std::vector<core::Bytes> to_fetch_;
  bool is_fetching_ = false;
  bool is_listed_ = false;
  bool is_done_ = false;
  PullReply reply_;
  Lifetime lifetime_;
};

}
