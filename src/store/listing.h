#pragma once
// Builders for ports::Listing and ports::PurgeListing. They apply the size limits, so that every
// store implementation ends a listing at the same key.

#include <cstddef>
#include <optional>
#include <utility>

#include "core/bytes.h"
#include "core/purge_point.h"
#include "core/range.h"
#include "ports/store.h"
#include "store/encoding/key_layout.h"
#include "store/encoding/stored_record.h"

namespace starling::store {

class ListingBuilder {
 public:
  ListingBuilder(const core::Range& range, ports::ListOptions options);

  // The part of the requested range that can hold records.
  const core::Range& searched() const { return searched_; }
  bool wants_values() const { return options_.want == ports::Want::values; }
  // The records must be added from the last one to the first.
  bool is_backwards() const { return options_.direction == core::Direction::backwards; }

  // False if a limit is reached: the listing ends before this key. Corrupt records count too;
  // otherwise a damaged range would have no limit.
  bool has_capacity(core::BytesView key, std::size_t value_bytes) const;
  void add_head(core::BytesView key, const StoredRecord& stored);
  // Adds the record with its value, or as corrupt, according to `read`.
  void add(core::BytesView key, const StoredRecord& stored, ports::ReadResult read);
  void add_corrupt(core::BytesView key);

  // `complete`: the scan reached the end of the range.
  ports::Listing take(bool complete);

 private:
  void count(core::BytesView key, std::size_t value_bytes);
  std::size_t cost(core::BytesView key, std::size_t value_bytes) const;

  ports::ListOptions options_;
  core::Range searched_;
  ports::Listing listing_;
  core::Bytes last_key_;
  std::size_t seen_ = 0;
  std::size_t bytes_ = 0;
};

class PurgeListingBuilder {
 public:
  PurgeListingBuilder(const core::PurgePoint& after, core::Hlc up_to, std::size_t entries_max);

  // The scan begins after this entry.
  const core::PurgePoint& covered() const { return listing_.covered; }

  // False if the listing ends before this entry of the purge index.
  bool has_capacity(const core::PurgePoint& entry);
  // `value`: none if it cannot be read.
  void add(core::PurgePoint entry, const std::optional<PurgeValue>& value);

  // `complete`: the scan reached the end of the purge index.
  ports::PurgeListing take(bool complete);

 private:
  core::Hlc up_to_;
  std::size_t entries_max_;
  std::size_t seen_ = 0;
  std::size_t key_bytes_ = 0;
  ports::PurgeListing listing_;
};

// Counts the entries of the purge index; takes them in order.
class PurgeCounter {
 public:
  PurgeCounter(core::Hlc horizon, std::size_t keys_max) : horizon_{horizon}, keys_max_{keys_max} {}

  // `value`: as above.
  void add(core::PurgePoint entry, const std::optional<PurgeValue>& value);
  ports::PurgeCount take() { return std::move(count_); }

 private:
  core::Hlc horizon_;
  std::size_t keys_max_;
  std::uint64_t passed_bytes_ = 0;
  ports::PurgeCount count_;
};

}
