#include "replica/jobs/loader.h"

#include <limits>

namespace starling::replica {
namespace {

// Large enough that a million records take few turns, small enough that each turn takes a few
// milliseconds.
constexpr std::size_t loaded_at_once = 8 * 1024;
constexpr std::size_t unbounded = std::numeric_limits<std::size_t>::max();

}

void Loader::end_turn() {
  count_next();
  list_splits();
}

void Loader::count_next() {
  const auto range = storage_.index.take_count_request();
  if (!range) return;
  storage_.list_heads(*range, loaded_at_once,
                      [this](core::BytesView covered_end, const auto& records) {
                        for (const auto& [key, head] : records) {
                          storage_.origins.note(head);
                        }
                        records_loaded_ += records.size();
                        storage_.index.on_counted(covered_end, records);
                      });
}

void Loader::list_splits() {
  for (auto& request : storage_.index.take_split_requests()) {
    storage_.list_heads(request.range, unbounded,
                        [this, id = request.id](core::BytesView, const auto& records) {
                          storage_.index.on_split_listed(id, records);
                        });
  }
}

}
