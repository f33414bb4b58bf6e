#pragma once
// Virtual time: a queue of actions, ordered by instant and then by the order in which they were
// scheduled. Nothing else advances the time, so a run depends on its seed only.

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <queue>
#include <tuple>
#include <utility>
#include <vector>

#include "core/time.h"

namespace starling::sim {

inline double seconds_of(core::Duration duration) {
  return std::chrono::duration<double>(duration).count();
}

class Timeline {
 public:
  using Action = std::move_only_function<void()>;

  core::Instant time() const { return time_; }
  void after(core::Duration delay, Action action) { at(time_ + delay, std::move(action)); }
  void at(core::Instant when, Action action) {
    if (free_.empty()) {
      free_.push_back(actions_.size());
      actions_.emplace_back();
    }
    actions_[free_.back()] = std::move(action);
    queue_.emplace(std::max(when, time_), ++arranged_, free_.back());
    free_.pop_back();
  }
  void run_until(core::Instant end) {
    while (!queue_.empty() && std::get<0>(queue_.top()) <= end) {
      const auto [when, number, index] = queue_.top();
      queue_.pop();
      time_ = when;
      free_.push_back(index);
      std::exchange(actions_[index], {})();
    }
    time_ = end;
  }

 private:
  core::Instant time_{core::Duration{std::chrono::hours{1}}};
  using Entry = std::tuple<core::Instant, std::uint64_t, std::size_t>;  // Last: in `actions_`.
  std::priority_queue<Entry, std::vector<Entry>, std::greater<>> queue_;
  std::vector<Action> actions_;
  std::vector<std::size_t> free_;  // Indexes into `actions_`.
  std::uint64_t arranged_ = 0;
};

}
