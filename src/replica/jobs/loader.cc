#include "replica/jobs/loader.h"

#include <algorithm>
#include <limits>

namespace starling::replica {
namespace {

// Large enough that a million records take few turns, small enough that each turn takes a few
// milliseconds.
constexpr std::size_t loaded_per_batch = 8 * 1024;
constexpr std::size_t unbounded = std::numeric_limits<std::size_t>::max();
constexpr std::chrono::milliseconds slow_listing{50};
constexpr std::chrono::milliseconds split_pause{10};

}

void Loader::end_turn() {
  count_next();
  list_splits();
}

void Loader::count_next() {
  const auto range = storage_.index.take_count_request();
  if (!range) return;
  storage_.list_heads(*range, loaded_per_batch,
                      [this](core::BytesView covered_end, const auto& records) {
                        for (const auto& [key, head] : records) {
                          storage_.origins.note(head);
                        }
                        records_loaded_ += records.size();
                        storage_.index.on_counted(covered_end, records);
                      });
}

// After a large delete, one leaf may span millions of tombstones that have left the tree, but not
// yet the store. Listings leave them out, and take at most a quarter of the time.
void Loader::list_splits() {
  const bool is_cluttered = storage_.records.passed_records() > loaded_per_batch;
  const auto begun = clock_.instant();
  const bool is_large = storage_.records.size() > loaded_per_batch;
  if ((is_cluttered && splits_listing_ > 1) || (is_large && begun < splits_paused_until_)) return;
  const auto requests = storage_.index.take_split_requests();
  // Keys that arrive in order all split the same leaf. One listing then serves several turns.
  if (requests.size() == 1) splits_paused_until_ = begun + split_pause;
  for (const auto& request : requests) {
    ++splits_listing_;
    const auto on_listed = [this, begun, is_cluttered, id = request.id](core::BytesView,
                                                                        const auto& records) {
      --splits_listing_;
      const auto now = clock_.instant();
      if (is_cluttered && now - begun > slow_listing)
        splits_paused_until_ = std::max(splits_paused_until_, now + 3 * (now - begun));
      storage_.index.on_split_listed(id, records);
    };
    storage_.list_heads(request.range, unbounded, on_listed, storage_.index.passed().hlc);
  }
}

}
