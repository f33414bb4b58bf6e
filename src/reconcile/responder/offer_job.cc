#include "reconcile/responder/offer_job.h"

#include <algorithm>
#include <utility>

#include "core/context.h"
#include "core/key.h"
#include "reconcile/common/exchange.h"
#include "reconcile/limits.h"

namespace starling::reconcile {
namespace {

// Whether the peer will remove the offered record when it merges ours: the base record or a
// sibling of the same key. After a wrong yes, the peer would stay behind for good.
bool will_remove(core::BytesView key, const core::Record& ours, const merkle::KeyHead& offered) {
  if (!core::is_element(offered.key)) return core::replaces(ours, offered.head.stamp);
  // A delete amends shares, and leaves TTL records and tombstones to the horizon.
  return core::space_of(key) != core::siblings && !core::is_share(offered.key) &&
         !core::is_ttl_record(offered.key) && !offered.head.tombstone &&
         offered.head.stamp <= ours.head.stamp;
}

}

using core::Errc;
using core::fail;

core::Result<void> OfferJob::check(const Offer& offer) {
  if (offer.heads.size() > limits::offer_heads_max) {
    return fail(Errc::over_limit, "too many heads in one offer");
  }
  const auto tree = core::all_keys();
  for (const auto& [key, head] : offer.heads) {
    if (!core::is_encoded_key(key) || !tree.contains(key)) {
      return fail(Errc::malformed, "an offered key is malformed or not in the tree");
    }
  }
  if (!std::ranges::is_sorted(offer.heads, {}, &merkle::KeyHead::key)) {
    return fail(Errc::malformed, "the offered keys are out of order");
  }
  return {};
}

// Keys of the same leaf share one listing.
OfferJob::OfferJob(const merkle::Index& index, Offer offer, const stability::RepairTerms& terms)
    : index_{index}, offer_{std::move(offer)}, terms_{terms} {
  core::Range range;
  for (const auto& [key, head] : offer_.heads) {
    if (is_removable(key))
      removable_[core::Bytes{core::key_for_users(key)}].push_back(keeps_.size());
    keeps_.push_back(!terms.may_decide_on(head));
    const core::Range extended{range.begin, key + '\0'};
    if (!range.is_empty() && !index_.top_level(extended)) {
      range = extended;
      continue;
    }
    if (!range.is_empty()) listings_.add(std::move(range));
    range = {key, key + '\0'};
  }
  if (!range.is_empty()) listings_.add(std::move(range));
  // Last, so that they show a delete which removes an element meanwhile.
  for (const auto& [base, places] : removable_) {
    listings_.add({base, base + '\0'});
    // Siblings sort before elements.
    if (!core::is_element(offer_.heads[places.front()].key))
      listings_.add(
          {core::encode_sibling(base, {}), core::encode_sibling(base, {~std::uint64_t{0}}) + '\0'});
  }
}

void OfferJob::take_answers(core::Instant) {
  while (auto chunk = listings_.take()) take_chunk(chunk->listing);
}

void OfferJob::take_chunk(const ports::Listing& listing) {
  for (const auto& [key, record, bytes] : listing.records) {
    if (index_.has_passed(key, record.head)) continue;
    keep(key, &record.head);
    if (core::is_element(key)) continue;
    const auto offered = removable_.find(core::key_for_users(key));
    if (offered == removable_.end() || terms_.may_decide_on(record.head)) continue;
    for (const auto place : offered->second) {
      if (will_remove(key, record, offer_.heads[place])) keeps_[place] = true;
    }
  }
  // A record that we hold but cannot read must not make the peer drop its copy. An older version
  // is no copy: we would refuse it in every repair. Without our stamp, any version may be an older
  // one, so it goes to the peer's rescue list.
  for (const auto& [key, ours, bytes] : listing.corrupt_heads) {
    const auto offered = std::ranges::lower_bound(offer_.heads, key, {}, &merkle::KeyHead::key);
    const bool is_older = offered != offer_.heads.end() && offered->head < ours.head;
    if (!is_older) keep(key, nullptr);
  }
}

// Lets the peer keep its record, unless ours is older. Null: our version is unknown.
void OfferJob::keep(core::BytesView key, const core::RecordHead* ours) {
  const auto offered = std::ranges::equal_range(offer_.heads, key, {}, &merkle::KeyHead::key);
  for (auto at = offered.begin(); at != offered.end(); ++at) {
    if (ours != nullptr && *ours < at->head) continue;
    const auto place = static_cast<std::size_t>(at - offer_.heads.begin());
    keeps_[place] = true;
    if (ours == nullptr) unreadable_.push_back(static_cast<std::uint32_t>(place));
  }
}

OfferReply OfferJob::take_reply() {
  OfferReply reply{.session = offer_.session, .request = offer_.request};
  for (std::size_t place = 0; place < keeps_.size(); ++place) {
    if (!keeps_[place]) reply.leave.push_back(static_cast<std::uint32_t>(place));
  }
  std::ranges::sort(unreadable_);
  const auto repeated = std::ranges::unique(unreadable_);
  unreadable_.erase(repeated.begin(), repeated.end());
  reply.unreadable = std::move(unreadable_);
  return reply;
}

}
