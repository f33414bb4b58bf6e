#include "reconcile/responder/list_job.h"

#include <algorithm>
#include <utility>

#include "core/limits.h"
#include "reconcile/common/division.h"
#include "reconcile/common/size.h"
#include "reconcile/limits.h"

namespace starling::reconcile {
namespace {

using core::Errc;
using core::fail;

// Limits of one answer. When they are reached, further pieces are named but not cut, and lists are
// left out; the peer asks again.
constexpr std::size_t reply_bytes_max = 2 * core::limits::batch_bytes_max;
constexpr std::size_t items_max =
    core::limits::entries_per_message_max - core::limits::batch_records_max;

// Tells the peer that the range differs but was not cut.
Division name_only(core::Range range) {
  return {.range = std::move(range), .level = 0, .fingerprints = {0}};
}

}

core::Result<void> ListJob::check(const Descend& descend) {
  const auto tree = core::all_keys();
  for (const auto& division : descend.divisions) {
    STARLING_TRY(reconcile::check(division));
    if (division.range.begin < tree.begin || division.range.end > tree.end) {
      return fail(Errc::malformed, "a division outside the tree");
    }
  }
  for (const auto& range : descend.to_list) {
    if (range.is_empty() || range.begin < tree.begin || range.end > tree.end) {
      return fail(Errc::malformed, "a range outside the tree");
    }
  }
  if (descend.divisions.size() + descend.to_list.size() > core::limits::ranges_per_message_max) {
    return fail(Errc::over_limit, "too many ranges in one question");
  }
  return {};
}

ListJob::ListJob(const merkle::Index& index, const Descend& descend,
                 const stability::RepairTerms& terms, core::Instant now)
    : index_{index},
      basis_{descend.basis},
      outline_records_{
          terms.are_we_current ? std::min(descend.outline_records, limits::outline_records) : 0U},
      items_max_{descend.items_max == 0 ? items_max
                                        : std::min<std::size_t>(descend.items_max, items_max)},
      reply_{.session = descend.session, .request = descend.request},
      chunks_left_{descend.to_list.size() + limits::answer_spare_chunks},
      late_at_{now + limits::answer_time} {
  still_to_come_ = descend.divisions.size() + descend.to_list.size();
  for (const auto& division : descend.divisions) {
    --still_to_come_;
    compare(division);
  }
  for (const auto& range : descend.to_list) {
    --still_to_come_;
    list(range, true);
  }
}

// Every range of the question needs at least one entry in the answer.
bool ListJob::has_capacity() const {
  return reply_.divisions.size() + reply_.lists.size() + listings_.size() + still_to_come_ + 1 <
             core::limits::ranges_per_message_max &&
         bytes_ < reply_bytes_max;
}

void ListJob::compare(const Division& theirs) {
  const auto pieces = differing(index_, theirs, theirs.level, basis_, Width::whole);
  for (const auto& piece : pieces) {
    if (!has_capacity()) {
      reply_.divisions.push_back(name_only({piece.range.begin, pieces.back().range.end}));
      return;
    }
    auto division = divide(index_, piece, basis_);
    if (division) {
      bytes_ += size_of(*division);
      reply_.divisions.push_back(std::move(*division));
    } else {
      list(piece.range, false);
    }
  }
}

// False: the range is too small. The peer asks again for the rest that does not fit into the
// answer.
bool ListJob::outline(const core::Range& range, bool was_asked) {
  if (outline_records_ == 0 ||
      index_.boundary_behind(range.begin, 2 * outline_records_) >= range.end)
    return false;
  auto rest = range;
  // One entry stays free for the name of the rest.
  ++still_to_come_;
  while (!rest.is_empty() && reply_.outlines < limits::outlines_per_answer_max &&
         (has_capacity() || (was_asked && rest == range))) {
    const auto end = std::min(index_.boundary_behind(rest.begin, outline_records_), rest.end);
    reply_.lists.push_back({{std::exchange(rest.begin, end), end}});
    bytes_ += size_of(reply_.lists.back());
    ++reply_.outlines;
  }
  --still_to_come_;
  if (!rest.is_empty() && !was_asked) reply_.divisions.push_back(name_only(std::move(rest)));
  return true;
}

void ListJob::list(core::Range range, bool was_asked) {
  if (outline(range, was_asked)) return;
  bytes_ += size_of(range);
  if (!was_asked) ++chunks_left_;
  listings_.add(std::move(range));
  were_asked_.push_back(was_asked);
}

void ListJob::handle_answers(core::Instant now) {
  if (!index_.is_kept(basis_.cut)) {
    reply_ = {.session = reply_.session, .request = reply_.request, .gone = true};
    while (!listings_.is_empty()) listings_.drop_front();
    return;
  }
  while (auto chunk = listings_.take()) handle_chunk(std::move(*chunk), now);
}

void ListJob::handle_chunk(Listings::Chunk chunk, core::Instant now) {
  std::vector<merkle::KeyHead> newest;
  newest.reserve(chunk.listing.records.size());
  for (auto& listed : chunk.listing.records) {
    newest.push_back({std::move(listed.key), listed.record.head});
  }
  ItemList list{.range = chunk.listing.covered};
  for (const auto& [key, head] : index_.as_of(list.range, std::move(newest), basis_.cut)) {
    list.items.push_back({.key = short_hash(index_.digest_key().key_hash(key)),
                          .hlc = head.stamp.hlc,
                          .rest = merkle::rest_hash(head)});
  }
  items_ += list.items.size();
  --chunks_left_;
  reply_.lists.push_back(std::move(list));
  if (chunk.is_whole) were_asked_.pop_front();
  const bool is_full = items_ >= items_max_ || chunks_left_ == 0 || now >= late_at_ ||
                       reply_.divisions.size() + reply_.lists.size() + listings_.size() >=
                           core::limits::ranges_per_message_max;
  if (is_full) stop_listing();
}

// The peer asks again for ranges that it wanted listed. All other ranges must be named to it.
void ListJob::stop_listing() {
  while (!listings_.is_empty()) {
    if (!were_asked_.front()) reply_.divisions.push_back(name_only(listings_.front()));
    listings_.drop_front();
    were_asked_.pop_front();
  }
}

}
