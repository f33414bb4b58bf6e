#include "diff/comparison.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"
#include "core/limits.h"

namespace starling::diff {
namespace {

constexpr std::size_t own_records_per_batch = 256;
// In a list up to this length, keys that clients read differently come first.
constexpr std::uint64_t short_list_max = 100;

}

Comparison::Comparison(Host& host, core::NodeId peer, Query query, std::uint64_t salt, Ask ask,
                       const std::optional<std::vector<core::Range>>& mirrored)
    : query_{std::move(query)},
      ranges_{ranges_of(query_, mirrored.value_or(std::vector{core::all_keys()}))},
      began_{host.hlc()},
      conversation_{.host = host,
                    .peer = peer,
                    .send = std::move(ask),
                    .salt = salt,
                    .has_values = query_.has_values && query_.entries_max > 0,
                    .is_with_upstream = mirrored.has_value()},
      lanes_{make_lane({}), make_lane(core::siblings_of({}).begin),
             make_lane(core::elements_of({}).begin)} {}

Comparison::Lane Comparison::make_lane(const core::Bytes& prefix) {
  auto scope = ranges_;
  for (auto& range : scope) range = {prefix + range.begin, prefix + range.end};
  return {{conversation_, std::move(scope)}, prefix};
}

void Comparison::advance() {
  if (conversation_.is_broken) fail({"the peer's reply does not match the request"});
  if (has_ended_) return;
  const auto& host = conversation_.host;
  if (!conversation_.is_either_frozen()) {
    frozen_since_.reset();
  } else if (!frozen_since_) {
    frozen_since_ = std::max(host.hlc(), host.index().largest_hlc());
  }
  // Arrivals are awaited on time, also while the reader pauses.
  for (auto& lane : lanes_) lane.deltas.advance();
  while (!has_page() && (judge_ || begin_key())) {
    while (feed_judge(lanes_[lane_]) && ++lane_ < lanes_.size()) {
      unread_ = core::range_beginning(lanes_[lane_].prefix + judge_->key());
    }
    if (lane_ < lanes_.size()) return;
    end_key();
  }
}

std::optional<core::Instant> Comparison::next_deadline() const {
  std::optional<core::Instant> earliest;
  if (has_ended_) return earliest;
  for (const auto& lane : lanes_) core::keep_earlier(earliest, lane.deltas.next_deadline());
  return earliest;
}

// ---- one key ------------------------------------------------------------------------------------

bool Comparison::begin_key() {
  core::BytesView key;
  for (;;) {
    DeltaStream* first = nullptr;
    for (auto& lane : lanes_) {
      if (!lane.deltas.advance()) return false;
      if (lane.deltas.front() == nullptr) continue;
      const auto other = core::key_for_users(lane.deltas.front()->key());
      if (first != nullptr && key <= other) continue;
      first = &lane.deltas;
      key = other;
    }
    has_ended_ = first == nullptr;
    if (has_ended_) return false;
    if (!first->front()->has_arrived) break;
    if (std::exchange(last_in_flight_, key) != key) ++in_flight_;
    first->pop();
  }
  const auto& host = conversation_.host;
  const auto horizon = std::max(host.state().horizon, conversation_.theirs.horizon);
  stability::RepairTerms terms{.horizon = host.state().horizon,
                               .are_we_current = host.state().is_current,
                               .is_peer_current = conversation_.theirs.is_current};
  // A satellite gives up what the members have purged, like a member that is behind.
  if (conversation_.is_with_upstream)
    terms = {.horizon = horizon, .are_we_current = false, .is_peer_current = true};
  judge_.emplace(core::Bytes{key}, JudgeOptions{.now_ms = host.now_ms(),
                                                .horizon = horizon,
                                                .purged = std::max(horizon, host.aged_up_to(key)),
                                                .began = began_,
                                                .terms = terms,
                                                .has_values = conversation_.has_values});
  lane_ = 0;
  unread_ = {judge_->key(), judge_->key() + '\0'};
  return true;
}

bool Comparison::feed_judge(Lane& lane) {
  while (!unread_.is_empty()) {
    if (!lane.deltas.advance()) return false;
    const auto* delta = lane.deltas.front();
    if (delta != nullptr && delta->key() >= unread_.end) delta = nullptr;
    if (delta != nullptr && delta->has_arrived) {
      lane.deltas.pop();
      continue;
    }
    const auto& until = delta != nullptr ? delta->key() : unread_.end;
    while (unread_.begin < until) {
      if (!seek_own(lane)) return false;
      const auto& records = lane.own.records;
      if (lane.next_own == records.size() || records[lane.next_own].key >= until) {
        unread_.begin = std::min(lane.own.end, until);
        continue;
      }
      const auto& own = records[lane.next_own];
      const bool is_only_ours = frozen_since_ && own.record.head.made().hlc > *frozen_since_;
      judge_->add(&own, is_only_ours ? nullptr : &own);
      unread_.begin = own.key + '\0';
    }
    if (delta == nullptr) break;
    judge_->add(delta->a ? &*delta->a : nullptr, delta->b ? &*delta->b : nullptr);
    unread_.begin = delta->key() + '\0';
    lane.deltas.pop();
  }
  return true;
}

// Records that were read before the last deltas may be older than those that B has in common.
bool Comparison::seek_own(Lane& lane) {
  if (unread_.begin < lane.own.end && lane.read_after == conversation_.records) {
    const auto& records = lane.own.records;
    while (lane.next_own < records.size() && records[lane.next_own].key < unread_.begin) {
      ++lane.next_own;
    }
    return true;
  }
  if (std::exchange(is_reading_, true)) return false;
  const auto on_read = [this, &lane](Chunk chunk) {
    is_reading_ = false;
    lane.own = std::move(chunk);
    lane.next_own = 0;
    lane.read_after = conversation_.records;
  };
  read_chunk(conversation_.host, {{unread_.begin, core::end_of_prefix(unread_.begin.substr(0, 1))}},
             {.records_max = own_records_per_batch,
              .bytes_max = core::limits::listing_bytes_max,
              .read_bytes_max = 0,
              .has_values = conversation_.has_values},
             conversation_.lifetime.guard(on_read));
  return false;
}

void Comparison::end_key() {
  STARLING_ASSERT(judge_.has_value());
  STARLING_ASSERT(unread_.is_empty());
  auto entry = judge_->finish(conversation_.host.conflict_rules());
  judge_.reset();
  if (!entry) return;
  if (entry->key == last_in_flight_) --in_flight_;
  ++keys_;
  overview_.add(*entry, query_);
  if (entry->kind != Kind::invisible || query_.entries_max > short_list_max) {
    show(*std::move(entry));
  } else if (invisible_.size() < query_.entries_max) {
    invisible_.push_back(*std::move(entry));
  }
}

// ---- pages --------------------------------------------------------------------------------------

void Comparison::show(Entry entry) {
  if (shown_ == query_.entries_max) return;
  if (++shown_ == query_.entries_max) conversation_.has_values = false;
  page_bytes_ += size_of(entry);
  page_.push_back(std::move(entry));
}

bool Comparison::has_page() const {
  return has_ended_ || page_.size() >= limits::page_entries_max ||
         page_bytes_ >= limits::page_bytes_max;
}

void Comparison::fail(Failure failure) {
  if (!std::exchange(has_ended_, true)) failure_ = std::move(failure);
}

Page Comparison::take_page() {
  Page page{.keys = keys_, .records = conversation_.records};
  if (has_ended_) {
    for (auto& entry : std::exchange(invisible_, {})) show(std::move(entry));
    page.summary = Summary{.failure = failure_.text,
                           .groups = overview_.groups(),
                           .in_flight = in_flight_,
                           .bytes = conversation_.bytes,
                           .questions = conversation_.questions,
                           .is_a_frozen = conversation_.host.state().is_frozen,
                           .is_b_frozen = conversation_.theirs.is_frozen,
                           .failure_cause = failure_.cause};
  }
  page.entries = std::exchange(page_, {});
  page_bytes_ = 0;
  return page;
}

}
