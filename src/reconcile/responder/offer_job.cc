#include "reconcile/responder/offer_job.h"

#include <algorithm>
#include <utility>

#include "core/context.h"
#include "core/guards.h"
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
      removable_[core::Bytes{core::key_for_users(key)}].push_back(decisions_.size());
    decisions_.push_back(!terms.may_decide_on(head)                         ? Decision::keep
                         : terms.is_unseen(stability::stamp_to_judge(head)) ? Decision::send
                                                                            : Decision::leave);
    const core::Range extended{range.begin, key + '\0'};
    if (!range.is_empty() && !index_.top_level(extended)) {
      range = extended;
      continue;
    }
    if (!range.is_empty()) listings_.add(std::move(range));
    range = {key, key + '\0'};
  }
  if (!range.is_empty()) listings_.add(std::move(range));
  decide_on_ttl_records();
  // Last, so that they show a delete which removes an element meanwhile.
  for (const auto& [base, indexes] : removable_) {
    listings_.add({base, base + '\0'});
    // Siblings sort before elements.
    if (!core::is_element(offer_.heads[indexes.front()].key))
      listings_.add(
          {core::encode_sibling(base, {}), core::encode_sibling(base, {~std::uint64_t{0}}) + '\0'});
  }
}

void OfferJob::decide_on_ttl_records() {
  if (terms_.history == nullptr) return;
  for (const auto& [base, indexes] : removable_) {
    const bool has_unseen = std::ranges::any_of(indexes, [this](std::size_t index) {
      return decisions_[index] == Decision::send && !offer_.heads[index].head.tombstone;
    });
    const auto doubtful_before = doubtful_ttls_.size();
    for (const auto index : indexes) {
      const auto& [key, head] = offer_.heads[index];
      if (!core::is_ttl_record(key) || head.tombstone) continue;
      // Unseen elements need their TTL record, whoever wrote it. Otherwise they would never expire.
      // They may also come in another offer, or from above the horizon.
      const bool may_have_unseen = has_unseen || terms_.is_of_absent_or_left(head.stamp);
      // Increments need that of their string or field, which the members may have retired.
      const auto generation = core::split_element(key).first_generation();
      const bool may_be_purged = generation.origin && terms_.are_all_upgraded;
      const bool is_running = !head.is_retired() && head.expiry_ms > terms_.horizon.ms();
      const bool is_needed = is_running && (may_have_unseen || may_be_purged);
      if (is_needed && decisions_[index] == Decision::leave) decisions_[index] = Decision::send;
      if (decisions_[index] != Decision::send) continue;
      // The members cannot have changed the TTL of a generation that began while its host was away.
      if (!terms_.history->began_during_absence(generation.hlc, head.stamp.origin))
        doubtful_ttls_.emplace(key, index);
    }
    if (doubtful_ttls_.size() > doubtful_before)
      elements_.add(core::range_beginning(core::begin_of_elements(base)), ports::Want::values);
  }
}

void OfferJob::handle_answers(core::Instant) {
  while (auto chunk = listings_.take()) handle_chunk(chunk->listing);
  while (auto chunk = elements_.take()) {
    for (const auto& [key, record, bytes] : chunk->listing.records) on_element(key, record);
    if (chunk->is_whole || chunk->listing.records.empty()) continue;
    // The rest of a large collection need not be read once its TTL records are decided.
    const auto next = doubtful_ttls_.upper_bound(
        core::begin_of_elements(core::key_for_users(chunk->listing.records.front().key)));
    if (next == doubtful_ttls_.end() || next->first >= elements_.front().end)
      elements_.drop_front();
  }
  // Last, because a later chunk may have more placeholders of the same key.
  if (!listings_.is_empty()) return;
  while (auto chunk = ttl_records_.take()) {
    for (const auto& [key, record, bytes] : chunk->listing.records) on_ttl_record(key, record.head);
  }
}

void OfferJob::handle_chunk(const ports::Listing& listing) {
  for (const auto& [key, record, bytes] : listing.records) {
    note_placeholder(key, record.head);
    if (index_.has_passed(key, record.head)) {
      // Another returning host may have just brought this very delete.
      for (const auto index : offered_at(key)) {
        if (offer_.heads[index].head == record.head) decisions_[index] = Decision::keep;
      }
      continue;
    }
    on_held(key, record.head);
    if (core::is_element(key)) continue;
    const auto offered = removable_.find(core::key_for_users(key));
    if (offered == removable_.end() || terms_.may_decide_on(record.head)) continue;
    for (const auto index : offered->second) {
      if (will_remove(key, record, offer_.heads[index])) decisions_[index] = Decision::keep;
    }
  }
  // A record that we hold but cannot read must not make the peer drop its copy. An older version
  // is no copy: we would refuse it in every repair. Without our stamp, any version may be an older
  // one, so it goes to the peer's rescue list.
  for (const auto& [key, ours, bytes] : listing.corrupt_heads) {
    for (const auto index : offered_at(key)) {
      if (offer_.heads[index].head >= ours.head) decisions_[index] = Decision::send;
    }
  }
}

std::ranges::iota_view<std::size_t, std::size_t> OfferJob::offered_at(core::BytesView key) const {
  const auto found = std::ranges::equal_range(offer_.heads, key, {}, &merkle::KeyHead::key);
  const auto first = static_cast<std::size_t>(found.begin() - offer_.heads.begin());
  return std::views::iota(first, first + found.size());
}

// Our tree has this record.
void OfferJob::on_held(core::BytesView key, const core::RecordHead& ours) {
  for (const auto index : offered_at(key)) {
    const auto& theirs = offer_.heads[index].head;
    if (ours >= theirs) {
      decisions_[index] = Decision::keep;
      continue;
    }
    // Neither a dead record nor an amendment of our version can bring back a deleted value.
    const bool revives_nothing = index_.has_passed(key, theirs) || ours.stamp == theirs.stamp;
    if (revives_nothing && terms_.is_of_absent_or_left(theirs.made()))
      decisions_[index] = Decision::send;
    if (decisions_[index] == Decision::leave &&
        terms_.is_unseen_successor(theirs.stamp, ours.stamp))
      decisions_[index] = Decision::send;
  }
}

// A tombstone with the stamp of the element is no delete: we have only dropped the value
// (crdt::is_placeholder_for).
void OfferJob::note_placeholder(core::BytesView key, const core::RecordHead& ours) {
  if (!ours.tombstone || !core::is_element(key)) return;
  for (const auto index : offered_at(key)) {
    const auto& theirs = offer_.heads[index].head;
    if (theirs.tombstone || theirs.stamp != ours.stamp) continue;
    const auto base = core::key_for_users(key);
    auto& indexes = dropped_[core::Bytes{base}];
    if (indexes.empty())
      ttl_records_.add(core::range_beginning(core::begin_of_elements(base, core::Kind::ttl)));
    indexes.push_back(index);
  }
}

// The dropped values are needed only if their generation runs again. An element that has expired on
// a returning host leaves the same tombstone, and must not come back without its TTL.
void OfferJob::on_ttl_record(core::BytesView key, const core::RecordHead& ours) {
  const bool is_running = ours.tombstone || ours.expiry_ms > terms_.horizon.ms();
  if (!is_running) return;
  const auto began = core::split_element(key).first_generation().hlc;
  for (const auto index : dropped_[core::Bytes{core::key_for_users(key)}]) {
    const auto& theirs = offer_.heads[index].head;
    if (began <= theirs.stamp.hlc && terms_.may_decide_on(theirs))
      decisions_[index] = Decision::send;
  }
}

// If the members have held data without a TTL record, they may have purged a later PERSIST.
void OfferJob::on_element(core::BytesView key, const core::Record& ours) {
  if (index_.has_passed(key, ours.head)) return;
  // Of two TTL records, the later one wins as usual. Ours is listed before its elements.
  if (const auto ttl = doubtful_ttls_.find(key); ttl != doubtful_ttls_.end())
    doubtful_ttls_.erase(ttl);
  if (terms_.is_unseen(ours.head.stamp)) return;
  const auto generation = generation_of(key, ours);
  if (!generation || !core::holds(core::Guard::purged_persist)) return;
  const auto refuse = [this](const core::Bytes& ttl_key) {
    if (const auto ttl = doubtful_ttls_.extract(ttl_key))
      decisions_[ttl.mapped()] = Decision::leave;
  };
  const auto element = core::split_element(key);
  // The returning host may have just pushed this increment, so it proves nothing.
  const auto& stamp = ours.head.stamp;
  const bool is_late =
      stamp.hlc > terms_.horizon && !terms_.history->covers(stamp.origin, stamp.hlc);
  if (is_late && element.is_share && element.first_generation().origin) return;
  refuse(core::encode_key_ttl(element.base, *generation));
  if (element.is_share && element.kind == core::Kind::field)
    refuse(core::encode_field_ttl(element.element, element.first_generation()));
}

OfferReply OfferJob::take_reply() {
  OfferReply reply{.session = offer_.session, .request = offer_.request};
  for (std::uint32_t index = 0; index < decisions_.size(); ++index) {
    if (decisions_[index] == Decision::leave) reply.leave.push_back(index);
    if (decisions_[index] == Decision::send) reply.requested.push_back(index);
  }
  return reply;
}

}
