#include "replica/loader.h"

#include <limits>

#include "replica/replica.h"

namespace starling::replica {
namespace {

// Large enough that a million records take few turns, small enough that each turn takes a few
// milliseconds.
constexpr std::size_t loaded_at_once = 8 * 1024;
constexpr std::size_t unbounded = std::numeric_limits<std::size_t>::max();

}

void Loader::update() {
  const bool is_counted = replica_.index.is_counted();
  if (is_counted == is_done_) return;
  is_done_ = is_counted;
  if (is_counted) first_sendable_ = core::cut_of(replica_.index.largest_hlc());
}

void Loader::end_turn() {
  count_next();
  list_splits();
}

void Loader::count_next() {
  const auto range = replica_.index.take_count_request();
  if (!range) return;
  replica_.list_heads(*range, loaded_at_once,
                      [this](core::BytesView covered_end, const auto& records) {
                        for (const auto& [key, head] : records) {
                          replica_.origins.note(head);
                        }
                        records_loaded_ += records.size();
                        replica_.index.on_counted(covered_end, records);
                      });
}

void Loader::list_splits() {
  for (auto& request : replica_.index.take_split_requests()) {
    replica_.list_heads(request.range, unbounded,
                        [this, id = request.id](core::BytesView, const auto& records) {
                          replica_.index.on_split_listed(id, records);
                        });
  }
}

}
