#include "reconcile/initiator/leaves.h"

#include <algorithm>
#include <utility>

#include "reconcile/common/division.h"
#include "reconcile/limits.h"

namespace starling::reconcile {

void Leaves::add(Leaf leaf) {
  listings_.add(leaf.theirs.range);
  open_.push_back({.range = std::move(leaf.theirs.range),
                   .cut = leaf.cut,
                   .round = leaf.round,
                   .pairing = Pairing{std::move(leaf.theirs.items)},
                   .is_outline = leaf.is_outline});
}

// Our records as of the cut, with the value lengths that only the listing contains.
std::vector<OurRecord> Leaves::ours_of(ports::Listing listing, core::Cut cut) const {
  std::vector<merkle::KeyHead> newest;
  newest.reserve(listing.records.size());
  for (const auto& listed : listing.records) newest.push_back({listed.key, listed.record.head});
  auto at_cut = index_.as_of(listing.covered, std::move(newest), cut);
  std::vector<OurRecord> ours;
  ours.reserve(at_cut.size());
  auto listed = listing.records.begin();
  for (auto& [key, head] : at_cut) {
    while (listed != listing.records.end() && listed->key < key) ++listed;
    const bool is_listed = listed != listing.records.end() && listed->key == key;
    const auto hash = short_hash(index_.digest_key().key_hash(key));
    ours.push_back({std::move(key), head, is_listed ? listed->value_bytes : 0, hash});
  }
  add_passed(listing, ours);
  return ours;
}

// Adds the records that are stored but in no tree. They keep an older version in the peer's
// tree from coming back.
void Leaves::add_passed(const ports::Listing& listing, std::vector<OurRecord>& ours) const {
  const auto in_tree = ours.size();
  for (const auto& [key, record, value_bytes] : listing.records) {
    if (!index_.has_passed(key, record.head)) continue;
    // If the key was in the tree at the cut, the record of the tree counts.
    const auto end = ours.begin() + static_cast<std::ptrdiff_t>(in_tree);
    const auto at = std::ranges::lower_bound(ours.begin(), end, key, {}, &OurRecord::key);
    if (at != end && at->key == key) continue;
    const auto hash = short_hash(index_.digest_key().key_hash(key));
    ours.push_back({key, record.head, value_bytes, hash, true});
  }
}

// Each side gets all that the other one stores now. So it does not matter which cuts are kept.
Leaves::ComparedChunk Leaves::compare_outline(Listings::Chunk chunk) {
  ComparedChunk step{.range = std::move(open_.front().range), .round = open_.front().round};
  open_.pop_front();
  if (!chunk.is_whole) listings_.drop_front();
  auto& ours = chunk.listing.records;
  const auto may_push = [this](const ports::Listed& one) {
    return terms_.may_give(one.record.head) && !index_.has_passed(one.key, one.record.head);
  };
  // Our records cross the link again in each session, so they must leave room in the smallest
  // batch.
  std::size_t own_bytes = 0;
  for (const auto& one : ours) own_bytes += one.key.size() + one.value_bytes;
  step.is_lost = !chunk.is_whole || own_bytes > limits::batch_bytes_least / 2 ||
                 ours.size() > 1 + outline_records_ / limits::streamed_for_each_own ||
                 !std::ranges::all_of(ours, may_push);
  if (step.is_lost) {
    // An earlier stream may have broken here. Then it continues behind its last key.
    const auto behind = chunk.is_whole ? ours.back().key + '\0' : step.range.end;
    if (behind < step.range.end) {
      const auto left = outline_records_ - std::min(ours.size(), outline_records_ - 1);
      step.wish = {{{behind, std::exchange(step.range.end, behind)}}, step.round, left};
    }
    return step;
  }
  for (auto& [key, record, value_bytes] : ours) {
    step.differing.push_back({{std::move(key), record.head, value_bytes}, Ahead::ambiguous});
  }
  step.has_difference = true;
  step.wish = {{step.range}, step.round, outline_records_};
  return step;
}

std::optional<Leaves::ComparedChunk> Leaves::take_step() {
  auto chunk = listings_.take();
  if (!chunk) return std::nullopt;
  auto& leaf = open_.front();
  if (leaf.is_outline) return compare_outline(*std::move(chunk));
  ComparedChunk step{.range = leaf.range, .round = leaf.round};
  // A list may wait for minutes while earlier records are pushed. At a later cut of ours some more
  // keys differ, which costs less than another list that may have to wait as long.
  if (!index_.is_kept(leaf.cut)) leaf.cut = index_.newest_cut();
  // A step of a maximum TTL voids all cuts for a moment.
  if (!index_.is_kept(leaf.cut)) {
    step.is_lost = true;
    // Our records before this chunk have been compared, which may have been millions if the peer is
    // nearly empty. Of the peer's items there, we want those that we lack. Some of the keys may lie
    // behind this part: the peer sends no record from there.
    const auto& done_to = chunk->listing.covered.begin;
    if (leaf.range.begin < done_to) {
      step.wish = {{{leaf.range.begin, done_to}, leaf.pairing.theirs_differing(terms_)},
                   leaf.round};
      step.range.begin = done_to;
    }
    if (!chunk->is_whole) listings_.drop_front();
    open_.pop_front();
    return step;
  }
  step.differing = leaf.pairing.compare(ours_of(std::move(chunk->listing), leaf.cut));
  leaf.has_difference |= !step.differing.empty();
  if (!chunk->is_whole) return step;
  step.only_theirs = leaf.pairing.only_theirs();
  step.kept_back = leaf.pairing.theirs_kept_back(terms_);
  step.has_difference = leaf.has_difference || step.only_theirs > 0;
  step.wish = {{std::move(leaf.range), leaf.pairing.theirs_differing(terms_)}, leaf.round};
  open_.pop_front();
  return step;
}

}
