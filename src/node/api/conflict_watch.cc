#include "node/api/conflict_watch.h"

#include <chrono>
#include <utility>

namespace starling::node {

using namespace std::chrono_literals;

void ConflictWatch::look(std::uint64_t total, core::Instant now) {
  const auto before = std::exchange(latest_, {now, total});
  if (since_.empty() || now - since_.back().at >= 1min) since_.push_back(before);
  for (; !since_.empty() && since_.front().at <= now - 1h; since_.pop_front()) {
    hour_ago_ = since_.front();
  }
}

bool ConflictWatch::take_due(core::Instant now) {
  const bool is_quiet = logged_at_ && now - *logged_at_ < 1h;
  if (alarm_ == 0 || last_hour() < alarm_ || is_quiet) return false;
  logged_at_ = now;
  return true;
}

}
