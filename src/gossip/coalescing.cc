#include "gossip/coalescing.h"

#include <algorithm>
#include <functional>
#include <ranges>
#include <utility>

#include "core/assert.h"
#include "core/guards.h"
#include "core/key.h"
#include "core/limits.h"
#include "stability/replacement.h"

namespace starling::gossip {
namespace {

core::Hlc made_at(const core::Record* record) {
  return record == nullptr ? core::Hlc{} : record->head.made().hlc;
}

// Every node gets the last version before each full hour, so all can tell what a key was then.
bool are_in_one_hour(core::Hlc a, core::Hlc b) {
  const auto hour_of = [](core::Hlc timestamp) {
    return (core::cut_of(timestamp).second + 3599) / 3600;
  };
  return hour_of(a) == hour_of(b);
}

// Whether merging `earlier` changes nothing where `later` is merged: no record, no sibling and no
// entry of the journal.
bool succeeds(const core::Record& later, const core::Record& earlier) {
  const bool is_same_amended = earlier.is_bare && earlier.head.stamp == later.head.stamp;
  return core::meets(core::Guard::successor_has_value, !later.is_bare || is_same_amended) &&
         later.head > earlier.head && core::has_seen(later, earlier.head.stamp);
}

// Whether every node removes the element when it has this base record.
bool deletes(const core::Record* base, const ports::KeyedRecord& element) {
  if (base == nullptr || base->is_bare) return false;
  const auto key = core::split_element(element.key);
  const auto& head = element.record.head;
  return !key.is_share && !key.is_ttl && !head.tombstone && element.record.context.empty() &&
         head.stamp.origin == base->head.stamp.origin && head.stamp < base->head.stamp;
}

// A later version in the message of a replacement may have taken the place of one of its elements.
void keep_beside_replacements(const std::vector<ports::KeyedRecord>& records,
                              std::vector<core::Hlc>& successors) {
  for (const auto& [base, of_base] : std::views::zip(records, successors)) {
    if (!stability::is_replacement(base.key, base.record.head)) continue;
    for (auto [one, of_one] : std::views::zip(records, successors)) {
      if (of_one == core::Hlc{} || made_at(&one.record) <= made_at(&base.record) ||
          core::key_for_users(one.key) != base.key)
        continue;
      of_one = of_base == core::Hlc{} ? of_base : std::max(of_one, of_base);
    }
  }
}

}

std::size_t size_of(const ports::KeyedRecord& record) {
  return record.key.size() + record.record.value.size() + core::record_header_bytes_max;
}

std::size_t size_of(const SharedRecords& records) {
  std::size_t bytes = 0;
  for (const auto& record : *records) bytes += size_of(record);
  return bytes;
}

// ---- successors ---------------------------------------------------------------------------------

void SuccessorSearch::visit(LoggedRumours& message) {
  if (std::exchange(follows_, message.follows) != message.newest) later_ = {};
  const auto& records = *message.records;
  // Within a message, a version may have taken the place of an older one.
  auto indexes = std::ranges::to<std::vector>(std::views::iota(std::size_t{0}, records.size()));
  std::ranges::sort(indexes, std::greater{},
                    [&](auto index) { return made_at(&records[index].record); });
  std::vector<core::Hlc> successors(records.size());
  for (const auto index : indexes) {
    const auto successor = successor_of(records[index]);
    if (are_in_one_hour(made_at(&records[index].record), successor)) successors[index] = successor;
  }
  keep_beside_replacements(records, successors);
  message.successors.resize(records.size());
  for (const auto index : indexes) {
    if (message.successors[index] == core::Hlc{}) message.successors[index] = successors[index];
  }
}

core::Hlc SuccessorSearch::successor_of(const ports::KeyedRecord& one) {
  auto& later = later_[one.key];
  const auto* const version =
      later.record != nullptr && succeeds(*later.record, one.record) ? later.record : nullptr;
  // The value before a bare amendment needs the successor of that amendment.
  if (!one.record.is_bare || version == nullptr || version->is_bare) later = {&one.record, version};
  return core::is_element(one.key) ? successor_of_element(one, version) : made_at(version);
}

core::Hlc SuccessorSearch::successor_of_element(const ports::KeyedRecord& element,
                                                const core::Record* version) const {
  const auto found = later_.find(core::key_for_users(element.key));
  if (found == later_.end()) return made_at(version);
  const auto [base, next_base] = found->second;
  if (version != nullptr && made_at(version) < made_at(base)) return made_at(version);
  if (deletes(base, element)) return made_at(base);
  const bool is_part_of_base =
      base->head.tombstone && base->head.stamp.hlc < made_at(&element.record);
  if (core::meets(core::Guard::successor_before_base, !is_part_of_base)) return made_at(version);
  // The base record is a replacement, which must not arrive without this element.
  if (deletes(next_base, element)) return made_at(next_base);
  if (next_base == nullptr || version == nullptr) return {};
  return std::max(made_at(next_base), made_at(version));
}

// ---- freeing memory -----------------------------------------------------------------------------

void LoggedRumours::remove_overwritten(std::span<const core::Hlc> segment_ends) {
  STARLING_ASSERT(successors.empty() || successors.size() == records->size());
  const auto is_needed = [&](std::size_t index) {
    const auto end = std::ranges::lower_bound(segment_ends, made_at(&(*records)[index].record));
    return successors[index] == core::Hlc{} ||
           (end != segment_ends.end() && *end < successors[index]);
  };
  const auto indexes = std::views::iota(std::size_t{0}, successors.size());
  if (std::ranges::all_of(indexes, is_needed)) return;
  std::vector<ports::KeyedRecord> kept;
  std::vector<core::Hlc> of_kept;
  for (const auto index : indexes) {
    if (is_needed(index)) {
      kept.push_back((*records)[index]);
      of_kept.push_back(successors[index]);
    } else {
      coalesced_until = std::max(coalesced_until, successors[index]);
    }
  }
  records = std::move(kept);
  successors = std::move(of_kept);
}

void LoggedRumours::absorb(const LoggedRumours& earlier) {
  STARLING_ASSERT(earlier.records->empty());
  follows = earlier.follows;
  oldest = earlier.oldest;
  coalesced_until = std::max(coalesced_until, earlier.coalesced_until);
}

// ---- messages -----------------------------------------------------------------------------------

bool RumourPacker::add(const LoggedRumours& next) {
  STARLING_ASSERT(next.successors.empty() || next.successors.size() == next.records->size());
  if (first_ != nullptr && (next.follows != coalesced_.newest || next.oldest > segment_end_))
    return false;
  const auto before = kept_.size();
  auto bytes = bytes_;
  auto until = std::max(coalesced_.until, next.coalesced_until);
  kept_.reserve(before + next.records->size());
  for (std::size_t index = 0; index < next.records->size(); ++index) {
    const auto successor = next.successors.empty() ? core::Hlc{} : next.successors[index];
    if (successor != core::Hlc{} && successor <= segment_end_) {
      until = std::max(until, successor);
    } else {
      bytes += size_of(*kept_.emplace_back(&(*next.records)[index]));
    }
  }
  if (before > 0 && kept_.size() > before && bytes > core::limits::rumour_message_bytes) {
    kept_.resize(before);
    return false;
  }
  is_first_alone_ = first_ == nullptr && kept_.size() == next.records->size();
  if (first_ == nullptr) first_ = &next;
  bytes_ = bytes;
  coalesced_ = {next.newest, until};
  return true;
}

Rumours RumourPacker::message() const {
  STARLING_ASSERT(first_ != nullptr);
  Rumours message{.records = first_->records, .follows = first_->follows};
  if (!is_first_alone_ || coalesced_.until != core::Hlc{}) message.coalesced = coalesced_;
  if (is_first_alone_) return message;
  message.records = {};
  for (const auto* record : kept_) message.records.append(*record);
  return message;
}

}
