#pragma once
// Fair scheduling: divides each turn of the event loop between the busy clients, so that no client
// waits long behind the pipelines of others.

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "resp/limits.h"

namespace starling::resp {

class TurnShares {
 public:
  // One client's cost in the present turn, or else in the last turn in which it ran a command.
  struct Used {
    std::uint64_t turn = 0;
    std::size_t cost = 0;
    std::size_t granted = 0;  // The cost allowed in that turn, whatever others do.
  };
  // The cost of a new client's commands is unknown, so it starts as a heavy user.
  Used of_newcomer() const { return {turn_ - 1, limits::turn_cost_least}; }

  // True if no client has run a command in this turn yet.
  bool is_unused() const { return cost_ == 0; }
  // `busy`: number of clients that had commands in the last turn.
  void begin_turn(std::size_t busy) {
    ++turn_;
    cost_ = 0;
    share_ = limits::turn_cost_max / std::max<std::size_t>(busy, 1);
  }
  // Each client may run a few commands, and more up to its share, until all clients together have
  // used up the turn. After that, a client may run one or two commands only if it did little the
  // last time, or has waited for many turns.
  bool may_run(const Used& used) const {
    if (cost_ >= limits::turn_cost_stalled) return false;
    const bool has_capacity = cost_ < limits::turn_cost_max;
    if (used.turn == turn_) return used.cost < used.granted || (has_capacity && used.cost < share_);
    return has_capacity || used.cost < limits::turn_cost_least ||
           used.turn + limits::turns_waited_max < turn_;
  }
  void charge(Used& used, std::size_t cost) {
    const bool has_capacity = cost_ < limits::turn_cost_max;
    if (used.turn != turn_) {
      used = {turn_, 0, has_capacity ? limits::turn_cost_least : limits::turn_cost_late};
    }
    used.cost += cost;
    cost_ += cost;
  }
  // Charges for texts that a transaction composes, such as reports. Composing is slower than
  // copying a value.
  void charge_for_text(std::size_t bytes) { cost_ += bytes / bytes_composed_per_cost; }

  static constexpr std::size_t bytes_composed_per_cost = 32;

 private:
  std::uint64_t turn_ = 1;
  std::size_t cost_ = 0;
  std::size_t share_ = limits::turn_cost_max;
};

}
