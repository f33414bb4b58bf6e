#include "satellite/comparison.h"

#include <utility>

namespace starling::satellite {

Comparison::Comparison(Download& download, const std::vector<core::Range>& keys, HeldKeys* held)
    : download_{download}, held_{held}, spaces_(3) {
  for (const auto& range : keys) {
    auto space = spaces_.begin();
    for (auto& records : record_ranges_of(range)) (space++)->push_back(std::move(records));
  }
  if (held != nullptr) spaces_.pop_front();
}

bool Comparison::advance() {
  for (;;) {
    if (intake_ && !intake_->advance()) return false;
    intake_.reset();
    if (!deltas_) {
      if (spaces_.empty()) return true;
      deltas_.emplace(download_.conversation, std::move(spaces_.front()));
      spaces_.pop_front();
    }
    if (!deltas_->advance()) return false;
    if (deltas_->front() == nullptr) {
      deltas_.reset();
      continue;
    }
    intake_.emplace(download_, held_);
    for (auto& delta : deltas_->take_chunk()) intake_->add(std::move(delta));
  }
}

}
