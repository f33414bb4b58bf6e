#include "store/listing.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"
#include "store/limits.h"

namespace starling::store {

ListingBuilder::ListingBuilder(const core::Range& range, ports::ListOptions options)
    : options_{options}, searched_{range} {
  listing_.covered = range;
  listing_.records.reserve(std::min<std::size_t>(options.records_max, 16));
  if (core::is_derived(range.begin) && range.end.starts_with(range.begin.substr(0, 2))) return;
  // The store's own keys are outside this range and never listed as records.
  searched_ = {std::max(range.begin, core::Bytes{core::keys_begin}),
               std::min(range.end, core::Bytes{core::keys_end})};
}

bool ListingBuilder::has_capacity(core::BytesView key, std::size_t value_bytes) const {
  if (seen_ == 0) return true;
  return seen_ < options_.records_max && bytes_ + cost(key, value_bytes) <= options_.bytes_max;
}

void ListingBuilder::add_head(core::BytesView key, const StoredRecord& stored) {
  count(key, stored.value_bytes);
  listing_.records.push_back({core::Bytes{key}, stored.without_value(), stored.value_bytes});
}

void ListingBuilder::add(core::BytesView key, const StoredRecord& stored, ports::ReadResult read) {
  if (read.presence != ports::Presence::found) return add_corrupt(key);
  count(key, stored.value_bytes);
  listing_.records.push_back({core::Bytes{key}, std::move(read.record), stored.value_bytes});
}

void ListingBuilder::add_corrupt(core::BytesView key) {
  count(key, 0);
  listing_.corrupt.emplace_back(key);
}

ports::Listing ListingBuilder::take(bool complete) {
  STARLING_ASSERT(complete || seen_ > 0);
  if (is_backwards()) {
    std::ranges::reverse(listing_.records);
    std::ranges::reverse(listing_.corrupt);
    if (!complete) listing_.covered.begin = last_key_;
  } else if (!complete) {
    listing_.covered.end = last_key_ + '\0';
  }
  return std::move(listing_);
}

void ListingBuilder::count(core::BytesView key, std::size_t value_bytes) {
  STARLING_ASSERT(seen_ == 0 || (is_backwards() ? key < last_key_ : last_key_ < key));
  last_key_ = key;
  seen_ += 1;
  bytes_ += cost(key, value_bytes);
}

std::size_t ListingBuilder::cost(core::BytesView key, std::size_t value_bytes) const {
  return key.size() + core::record_header_bytes_max + (wants_values() ? value_bytes : 0);
}

PurgeListingBuilder::PurgeListingBuilder(const core::PurgePoint& after, core::Hlc up_to,
                                         std::size_t entries_max)
    : up_to_{up_to}, entries_max_{entries_max} {
  listing_.covered = after;
}

bool PurgeListingBuilder::has_capacity(const core::PurgePoint& entry) {
  if (entry.hlc > up_to_) {
    listing_.is_complete = true;
    listing_.next = entry.hlc;
    return false;
  }
  return seen_ == 0 || (seen_ < entries_max_ && key_bytes_ < limits::purge_listing_bytes_max);
}

void PurgeListingBuilder::add(core::PurgePoint entry, const std::optional<PurgeValue>& value) {
  STARLING_ASSERT(listing_.covered < entry);
  ++seen_;
  key_bytes_ += entry.key.size();
  if (value && core::purgeable_from(value->head) == entry.hlc) {
    listing_.records.push_back({entry.key, value->head, value->value_bytes});
  }
  listing_.covered = std::move(entry);
}

ports::PurgeListing PurgeListingBuilder::take(bool complete) {
  listing_.is_complete = listing_.is_complete || complete;
  return std::move(listing_);
}

void PurgeCounter::add(core::PurgePoint entry, const std::optional<PurgeValue>& value) {
  if (value && value->head.is_dead_when_made())
    count_.dead.add(core::cut_of(entry.hlc), core::footprint(entry.key, value->value_bytes));
  if (value && value->head.tombstone) {
    ++count_.tombstones;
    count_.tombstone_key_bytes += entry.key.size();
  }
  const auto space = core::space_of(entry.key);
  if (!value || value->head.expiry_ms != 0) ++count_.expiring[space];
  if (entry.hlc > horizon_) {
    if (!count_.next) count_.next = entry.hlc;
    return;
  }
  ++count_.passed;
  passed_bytes_ += entry.key.size();
  if (count_.passed_keys.size() < keys_max_ && passed_bytes_ <= limits::fetch_bytes_max)
    count_.passed_keys.push_back(std::move(entry.key));
}

}
