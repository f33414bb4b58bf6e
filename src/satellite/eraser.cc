#include "satellite/eraser.h"

#include <set>
#include <utility>

#include "satellite/limits.h"
#include "satellite/scope.h"

namespace starling::satellite {

Eraser::Eraser(replica::Storage& storage, core::Bytes prefix, Callbacks callbacks)
    : storage_{storage}, prefix_{std::move(prefix)}, callbacks_{std::move(callbacks)} {
  for (auto& range : record_ranges_of(core::range_beginning(prefix_)))
    ranges_.push_back(std::move(range));
}

bool Eraser::advance() {
  if (is_waiting_) return false;
  if (ranges_.empty()) return true;
  is_waiting_ = true;
  storage_.list(ranges_.back(),
                {ports::Want::heads, limits::fetched_keys_max, limits::fetched_key_bytes_max},
                [this](const ports::Listing& listing) { on_listed(listing); });
  return false;
}

void Eraser::on_listed(const ports::Listing& listing) {
  ranges_.back().begin = listing.covered.end;
  if (ranges_.back().is_empty()) ranges_.pop_back();
  std::vector<core::Bytes> keys;
  std::set<core::Bytes> pinned;
  for (const auto& listed : listing.records) {
    keys.push_back(listed.key);
    pinned.insert(listed.key);
    pinned.insert(core::metadata_key(core::key_for_users(listed.key)));
  }
  auto erase = [this, keys = std::move(keys)] {
    for (const auto& key : keys) {
      if (callbacks_.is_in_scope(key)) continue;
      const bool was_visible = storage_.may_be_visible(key);
      storage_.discard(key);
      callbacks_.on_removed(key, was_visible);
    }
    storage_.outbox.after_written([this] { is_waiting_ = false; });
  };
  storage_.when_readable({pinned.begin(), pinned.end()}, ports::Want::heads,
                         limits::fetched_key_bytes_max, std::move(erase));
}

}
