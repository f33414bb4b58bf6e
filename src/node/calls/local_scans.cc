// The scans of LocalCalls. A key exists because of its base record, of a sibling, or of its
// elements.

#include <algorithm>
#include <memory>
#include <utility>
#include <variant>

#include "core/limits.h"
#include "node/calls/key_listings.h"
#include "node/calls/local_calls.h"
#include "node/limits.h"

namespace starling::node {
namespace {

constexpr ports::ListOptions scan_limits(ports::Want want) {
  return {want, 2 * core::limits::scan_records_max,
          core::limits::scan_bytes_max / core::limits::concurrent_scans_max};
}

}

void LocalCalls::on_scan(LocalScan scan) {
  if (scans_ >= limits::pending_scans_max) {
    return shared_.refuse(scan.reply_to, Refusal::overloaded);
  }
  ++scans_;
  if (scans_running_ < core::limits::concurrent_scans_max) return begin_scan(std::move(scan));
  scans_paused_.push_back(std::move(scan));
}

void LocalCalls::begin_scan(LocalScan scan) {
  ++scans_running_;
  // The listing must have everything that clients have seen.
  out_.after_written(
      [this, scan = std::move(scan)]() mutable { list_metadata(next_part(std::move(scan))); });
}

// The part ends where a leaf of the tree begins, among the base records or among the elements.
LocalCalls::Scan LocalCalls::next_part(LocalScan call) const {
  const auto& index = storage_.index;
  auto& [begin, end] = call.range;
  if (const auto boundary = call.cursor == 0 ? std::nullopt : index.boundary_at(call.cursor)) {
    const bool is_element = core::is_element(*boundary);
    begin = std::clamp(is_element ? core::Bytes{core::key_for_users(*boundary)} : *boundary, begin,
                       end);
  }
  const auto wanted = std::min(call.records, core::limits::scan_records_max);
  Scan scan{call, {begin, std::min(end, index.boundary_behind(begin, wanted))}};
  if (storage_.records.metadata_filter().entries() == 0) return scan;
  // One key is one step, however many elements it has.
  auto elements = core::begin_of_elements(begin);
  if (core::is_encoded_key(begin)) elements = core::end_of_prefix(elements);
  const auto boundary = index.boundary_behind(elements, wanted);
  if (core::is_element(boundary) && core::key_for_users(boundary) < scan.range.end) {
    scan.range.end = core::key_for_users(boundary);
    scan.cursor_of_end = index.cursor_of(boundary);
  }
  return scan;
}

std::optional<std::uint64_t> LocalCalls::members_time_for(core::BytesView key) const {
  if (!storage_.options.is_satellite) return std::nullopt;
  const auto members_ms = clock_.members_time_if_apart();
  if (!members_ms || !access_.is_mirrored(key)) return std::nullopt;
  return members_ms;
}

void LocalCalls::add_string(core::Bytes key, const core::RecordHead& head,
                            std::vector<ScannedKey>& found) const {
  if (head.is_live(clock_.hlc().ms())) return found.push_back({std::move(key)});
  const auto members_ms = members_time_for(key);
  if (members_ms && head.is_live(*members_ms)) found.push_back({std::move(key), crdt::Type::none});
}

void LocalCalls::add_collection(core::BytesView key, const crdt::KeyMetadata& entry,
                                std::vector<ScannedKey>& found) const {
  const auto type = entry.type_at(clock_.hlc().ms());
  if (type == crdt::Type::none) {
    const auto members_ms = members_time_for(key);
    if (!members_ms) return;
    // The entry forgets the type once it has noticed the end.
    const bool has_ended_early =
        entry.hidden_since_ms > *members_ms || entry.type_at(*members_ms) != crdt::Type::none;
    if (!has_ended_early) return;
  }
  found.push_back({core::Bytes{key}, type});
}

void LocalCalls::list_metadata(Scan scan) {
  if (storage_.records.metadata_filter().entries() == 0) return list_siblings(std::move(scan));
  const auto entries = core::metadata_of(scan.range);
  storage_.list(entries, scan_limits(ports::Want::values),
                [this, entries, scan = std::move(scan)](const ports::Listing& listing) mutable {
                  for (const auto& [key, record, bytes] : listing.records) {
                    add_collection(core::base_of_derived(key),
                                   crdt::KeyMetadata::decode(record.value), scan.found);
                  }
                  if (listing.covered.end < entries.end) {
                    scan.range.end = listing.covered.end.substr(core::metadata_prefix.size());
                    scan.cursor_of_end = 0;
                  }
                  list_siblings(std::move(scan));
                });
}

// Finds the keys that exist because of a sibling, although their newest write was a delete.
void LocalCalls::list_siblings(Scan scan) {
  if (storage_.records.siblings().is_empty()) return list_bases(std::move(scan));
  const auto siblings = core::siblings_of(scan.range);
  storage_.list(siblings, scan_limits(ports::Want::heads),
                [this, siblings, scan = std::move(scan)](const ports::Listing& listing) mutable {
                  for (const auto& listed : listing.records) {
                    core::Bytes key{core::record_of_sibling(listed.key)};
                    if (storage_.conflict_rules().rule_for(key) == nullptr) continue;
                    add_string(std::move(key), listed.record.head, scan.found);
                  }
                  if (listing.covered.end < siblings.end) {
                    scan.range.end = core::record_of_sibling(listing.covered.end);
                    scan.cursor_of_end = 0;
                  }
                  list_bases(std::move(scan));
                });
}

void LocalCalls::list_bases(Scan scan) {
  const auto range = scan.range;
  storage_.list(range, scan_limits(ports::Want::heads),
                [this, scan = std::move(scan)](ports::Listing listing) mutable {
                  --scans_;
                  --scans_running_;
                  if (!scans_paused_.empty()) {
                    begin_scan(std::move(scans_paused_.front()));
                    scans_paused_.pop_front();
                  }
                  const auto reply_to = scan.call.reply_to;
                  shared_.answer(reply_to, result_of(std::move(scan), std::move(listing)));
                });
}

Scanned LocalCalls::result_of(Scan scan, ports::Listing bases) const {
  const auto& index = storage_.index;
  const auto& covered = bases.covered;
  const bool ends_at_elements = scan.cursor_of_end != 0 && covered.end == scan.range.end;
  // A limit may have ended the listing within a leaf.
  const auto last_leaf = index.leaf_at(covered.end).first.begin;
  const bool has_whole_ones =
      !ends_at_elements && covered.begin < last_leaf && covered.end < scan.call.range.end;
  const auto end = has_whole_ones ? last_leaf : covered.end;
  Scanned scanned{.live = std::move(scan.found), .rest = {end, scan.call.range.end}};
  auto& live = scanned.live;
  std::erase_if(live, [&](const ScannedKey& one) { return one.key >= end; });
  scanned.looked_at = live.size();
  const bool has_others = !live.empty();
  for (auto& listed : bases.records) {
    if (listed.key >= end) break;
    ++scanned.looked_at;
    add_string(std::move(listed.key), listed.record.head, live);
  }
  if (has_others) {
    std::ranges::stable_sort(live, {}, &ScannedKey::key);
    const auto repeated = std::ranges::unique(live, {}, &ScannedKey::key);
    live.erase(repeated.begin(), repeated.end());
  }
  if (scanned.rest.is_empty()) return scanned;
  if (ends_at_elements) {
    scanned.cursor = scan.cursor_of_end;
  } else if (index.leaf_at(end).first.begin == end) {
    scanned.cursor = index.cursor_of(end);
  }
  return scanned;
}

void LocalCalls::begin_listing(WaitingCall& call, KeyQuery query) {
  auto listings = call.listings.lock();
  if (!listings) {
    call.listings = listings = std::make_shared<KeyListings>();
    call.held->parts.push_back(listings);
    storage_.records.watch_keys([weak = call.listings](core::BytesView key) {
      const auto watching = weak.lock();
      if (watching) watching->on_written(key);
      return watching != nullptr;
    });
  }
  listings->begin(std::move(query));
}

void LocalCalls::list_keys(WaitingCall& call) {
  auto rest = call.listings.lock()->rest();
  if (rest.is_empty()) return run_when_readable(call);
  calls_.park(call, WaitReason::ranges);
  const auto on_scanned = [this, id = call.id](LocalReply reply) {
    auto* const parked = calls_.find(id);
    if (parked == nullptr) return;
    parked->listings.lock()->on_scanned(std::get<Scanned>(std::move(reply)));
    list_keys(calls_.wake(*parked));
  };
  ++scans_;
  begin_scan({.reply_to = {.answer = on_scanned, .is_of_node = true},
              .range = std::move(rest),
              .records = core::limits::scan_records_max});
}

}
