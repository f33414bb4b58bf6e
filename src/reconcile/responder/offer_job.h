#pragma once
// Serves one Offer from a peer that is behind. This node is current, and decides which of the
// offered records the peer must remove from its tree. Records excluded from our tree count as
// absent, because every member knows that they were deleted. An element or sibling is kept if a
// record above the horizon removed it here, since the peer will receive that record and has nothing
// to rescue.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <vector>

#include "core/result.h"
#include "core/time.h"
#include "merkle/index.h"
#include "reconcile/common/listings.h"
#include "reconcile/common/messages.h"

namespace starling::reconcile {

class OfferJob {
 public:
  // `offer` has passed check().
  OfferJob(const merkle::Index& index, Offer offer, const stability::RepairTerms& terms);
  static core::Result<void> check(const Offer& offer);

  void ask(Effects& effects, const Done<>& go_on) { listings_.ask(effects, go_on); }
  void take_answers(core::Instant now);
  bool is_done() const { return listings_.is_empty(); }
  OfferReply take_reply();

 private:
  void take_chunk(const ports::Listing& listing);
  void keep(core::BytesView key, const core::RecordHead* ours);

  const merkle::Index& index_;
  Offer offer_;
  stability::RepairTerms terms_;
  // The indexes of the offered elements and siblings, by base key.
  std::map<core::Bytes, std::vector<std::size_t>, std::less<>> removable_;
  std::vector<bool> keeps_;                // For each head: whether it stays in the peer's tree.
  std::vector<std::uint32_t> unreadable_;  // Indexes of heads.
  Listings listings_;
};

}
