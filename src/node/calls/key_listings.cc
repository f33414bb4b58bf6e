#include "node/calls/key_listings.h"

#include <algorithm>
#include <utility>

#include "node/limits.h"

namespace starling::node {

void KeyListings::begin(KeyQuery query) {
  constexpr std::size_t doublings_max = 6;
  query.count <<= std::min(listings_.size(), doublings_max);
  auto first = query.range.begin;
  listings_.push_back({std::move(query), std::move(first)});
}

core::Range KeyListings::rest() const {
  return {listings_.back().scanned_to, listings_.back().query.range.end};
}

void KeyListings::on_scanned(Scanned scanned) {
  auto& listing = listings_.back();
  auto& end = listing.query.range.end;
  for (const auto& [key, type] : scanned.live) add(listing, key);
  listing.scanned_to = scanned.rest.is_empty() ? end : std::move(scanned.rest.begin);
  listing.looked_at += scanned.looked_at;
  looked_at_ += scanned.looked_at;
  if (is_full() || listing.keys.size() >= listing.query.count ||
      listing.looked_at >= limits::key_listing_looked_at_max) {
    end = listing.scanned_to;
  }
}

void KeyListings::on_written(core::BytesView key) {
  for (auto& listing : listings_) {
    if (listing.query.range.contains(key)) add(listing, key);
  }
}

void KeyListings::add(Listing& listing, core::BytesView key) {
  constexpr std::size_t node_bytes = 80;
  if (is_full() || !listing.query.may_match(listing.query.pattern, key)) return;
  if (listing.keys.emplace(key).second) bytes_ += key.size() + node_bytes;
}

bool KeyListings::is_full() const {
  return bytes_ > limits::key_listings_bytes_max || listings_.size() > limits::key_listings_max ||
         looked_at_ > limits::key_listings_looked_at_max;
}

std::optional<KeyPage> KeyListings::page(const KeyQuery& query) const {
  if (is_full()) return KeyPage{.has_too_many = true};
  const auto listing = std::ranges::find_if(listings_, [&](const Listing& one) {
    return one.query.pattern == query.pattern && one.query.range.contains(query.range.begin);
  });
  if (listing == listings_.end()) return std::nullopt;
  KeyPage page{.end = std::min(listing->scanned_to, query.range.end)};
  const auto& keys = listing->keys;
  for (auto at = keys.lower_bound(query.range.begin); at != keys.end() && *at < page.end; ++at) {
    if (page.keys.size() == query.count) {
      page.end = *at;
    } else {
      page.keys.push_back(*at);
    }
  }
  return page;
}

}
