#include "satellite/eraser.h"

#include <algorithm>
#include <set>
#include <utility>

#include "satellite/limits.h"
#include "satellite/scope.h"

namespace starling::satellite {

void when_discardable(replica::Storage& storage, std::vector<core::Bytes> keys,
                      std::move_only_function<void()> done, ports::Want want) {
  std::set<core::Bytes> pinned;
  for (const auto& key : keys) {
    const core::Bytes base{core::key_for_users(key)};
    pinned.insert({key, base, core::metadata_key(base)});
  }
  auto on_pinned = [&storage, keys = std::move(keys), done = std::move(done)]() mutable {
    // The metadata must change in the same batch as the elements.
    const auto has_metadata = [&](const core::Bytes& key) {
      const auto metadata = core::metadata_key(core::key_for_users(key));
      return storage.records.is_at_hand(metadata, ports::Want::values);
    };
    if (std::ranges::all_of(keys, has_metadata)) return done();
    when_discardable(storage, std::move(keys), std::move(done), ports::Want::values);
  };
  storage.when_readable({pinned.begin(), pinned.end()}, want, limits::fetched_key_bytes_max,
                        std::move(on_pinned));
}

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
  for (const auto& listed : listing.records) keys.push_back(listed.key);
  when_discardable(storage_, keys, [this, keys] {
    for (const auto& key : keys) {
      if (callbacks_.is_in_scope(key)) continue;
      const bool was_visible = storage_.may_be_visible(key);
      storage_.discard(key);
      callbacks_.on_removed(key, was_visible);
    }
    storage_.outbox.after_written([this] { is_waiting_ = false; });
  });
}

}
