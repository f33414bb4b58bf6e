#pragma once
// Serves one Offer from a peer that is behind. This node is current, and decides for each offered
// record:
//
//   keep    we hold it or a newer version, or a record above the horizon that will remove it
//   send    no member has seen it, or it is a delete of a host that was absent ("Hosts that
//           return" in stability/README.md); or our copy is corrupt, or only a placeholder
//   leave   anything else: the members have deleted it, or may have
//
// Records excluded from our tree count as absent, because every member knows that they were
// deleted.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <ranges>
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

  void ask(Effects& effects, const Done<>& go_on) {
    listings_.ask(effects, go_on);
    elements_.ask(effects, go_on);
    ttl_records_.ask(effects, go_on);
  }
  void handle_answers(core::Instant now);
  bool is_done() const {
    return listings_.is_empty() && elements_.is_empty() && ttl_records_.is_empty();
  }
  OfferReply take_reply();

 private:
  enum class Decision : std::uint8_t { leave, keep, send };

  void handle_chunk(const ports::Listing& listing);
  void on_held(core::BytesView key, const core::RecordHead& ours);
  void on_element(core::BytesView key, const core::Record& ours);
  void note_placeholder(core::BytesView key, const core::RecordHead& ours);
  void on_ttl_record(core::BytesView key, const core::RecordHead& ours);
  void decide_on_ttl_records();
  // The indexes of the offered heads with this key.
  std::ranges::iota_view<std::size_t, std::size_t> offered_at(core::BytesView key) const;

  const merkle::Index& index_;
  Offer offer_;
  stability::RepairTerms terms_;
  // The indexes of the offered elements and siblings, by base key.
  std::map<core::Bytes, std::vector<std::size_t>, std::less<>> removable_;
  // The indexes of the offered TTL records that would shorten the life of data which we may hold
  // without a TTL, by key.
  std::map<core::Bytes, std::size_t, std::less<>> doubtful_ttls_;
  // The indexes of the offered elements for which we hold a placeholder, by base key.
  std::map<core::Bytes, std::vector<std::size_t>, std::less<>> dropped_;
  std::vector<Decision> decisions_;  // For each head.
  Listings listings_;
  Listings elements_;     // Of the keys with such TTL records. Their values name their generations.
  Listings ttl_records_;  // Of the keys in `dropped_`.
};

}
