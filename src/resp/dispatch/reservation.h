#pragma once
// Admission control for long commands: only a few are read at a time, in arrival order. The node
// runs them sequentially anyway, and reading them all concurrently would exceed the client memory
// budget and force their connections to be closed. Each connection has one Reservation.
//
//   unused ──ask──▶ waits ──its turn──▶ taken ──the command has run──▶ unused
//                     │                   └──the client sends for over a second──▶ exempt
//                     └──no command has made progress for three seconds──────────▶ exempt

#include <cstddef>
#include <cstdint>
#include <deque>
#include <utility>

#include "resp/limits.h"

namespace starling::resp {

class Reservation {
 public:
  // The state that all reservations share.
  struct Queue {
    std::deque<const Reservation*> waiting;
    std::size_t bytes = 0;       // The sum of the reservations that are taken.
    std::uint64_t progress = 0;  // Grows while commands with a reservation run or end.
  };

  // `queue` outlives this.
  explicit Reservation(Queue& queue) : queue_{queue} {}
  ~Reservation() { become(State::unused); }
  Reservation(const Reservation&) = delete;

  bool may_read() const { return state_ == State::taken || state_ == State::exempt; }
  // The memory that is reserved for the command.
  std::size_t bytes() const { return bytes_; }

  // Grants the reservation if it is first in the queue, `bytes` fits in `free`, and concurrent
  // reservations stay within `together_max`. Otherwise, call again later. Requires !may_read().
  void ask(std::size_t bytes, std::size_t free, std::size_t together_max) {
    if (state_ == State::unused) {
      become(State::waits);
      queue_.waiting.push_back(this);
    }
    const bool is_crowded = queue_.bytes > 0 && queue_.bytes + bytes > together_max;
    if (queue_.waiting.front() != this || is_crowded || bytes > free) return;
    become(State::taken);
    queue_.bytes += bytes_ = bytes;
  }

  // The command has run, or was refused.
  void leave() {
    if (state_ == State::taken) ++queue_.progress;
    become(State::unused);
  }

  // Call it each second. `is_running`: the command is complete, and waits for the node.
  void on_tick(bool is_running) {
    if (state_ == State::taken) {
      if (is_running) ++queue_.progress;
      ticks_ = is_running ? 0 : ticks_ + 1;
      if (ticks_ == limits::reservation_sending_seconds) become(State::exempt);
    } else if (state_ == State::waits) {
      ticks_ = std::exchange(progress_, queue_.progress) != queue_.progress ? 0 : ticks_ + 1;
      if (ticks_ == limits::reservation_waiting_seconds) become(State::exempt);
    }
  }

 private:
  enum class State : std::uint8_t { unused, waits, taken, exempt };

  void become(State next) {
    if (std::exchange(state_, next) == State::waits) std::erase(queue_.waiting, this);
    queue_.bytes -= std::exchange(bytes_, 0);
    ticks_ = 0;
    progress_ = queue_.progress;
  }

  Queue& queue_;
  State state_ = State::unused;
  std::size_t bytes_ = 0;
  int ticks_ = 0;               // Ticks without progress.
  std::uint64_t progress_ = 0;  // The queue's progress at the last tick.
};

}
