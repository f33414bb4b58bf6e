#pragma once
// A single-threaded event loop. Each iteration, called a turn, waits for events, runs their
// callbacks, and then runs the end-of-turn work. Output is deferred to that last step, so all
// changes in a turn form one batch, and all writes to a stream are sent in one system call.
//
//   wait ──▶ descriptors, timers, signals, posts ──▶ turn-end hook (the driver's) ──▶ AtTurnEnd
//    └───────────────────────────────────────────────────────────────────────────────────┘
//
// Callbacks only run in the middle step, never from inside a call to their owner or at the end of a
// turn. A callback may destroy its owner. An exception that escapes from a callback terminates the
// process.

#include <functional>
#include <memory>
#include <optional>
#include <span>

#include "core/time.h"

namespace starling::net {

// The monotonic time, including the time that the host has spent suspended.
core::Instant read_instant();
// The kernel's bound on the error of the wall clock. None unless NTP or the like has synchronised
// it.
std::optional<core::Duration> wall_clock_error_bound();

class EventLoop {
 public:
  EventLoop();
  // All objects that use the loop must have been destroyed. Waits for name look-ups in progress.
  ~EventLoop();

  // Runs turns until stop().
  void run();
  // Runs one turn; waits until there is something to do.
  void run_turn();
  void stop();

  // Both clocks, read once per turn.
  core::Now now() const;
  // Reads the clocks again, also for the rest of this turn. Otherwise a message that has arrived
  // during the turn would seem to come from the future.
  core::Now fresh_now();

  // At most one hook. It must not block. If it returns true, it is called again after the AtTurnEnd
  // requests, which then run again, too.
  void on_turn_end(std::move_only_function<bool()> hook);

  // Runs `task` in a later turn. The only function that any thread may call while the loop exists.
  void post(std::move_only_function<void()> task);

  // The longest duration of a turn, without the time spent waiting, since the last call of this
  // function.
  core::Duration take_longest_turn();

  // For classes built on the loop: space for one read. The content is valid until the next read.
  std::span<char> read_buffer();
  // For sources of this folder: libuv's loop.
  void* native() const;

 private:
  friend class AtTurnEnd;
  struct Impl;
  void end_turn();

  std::unique_ptr<Impl> impl_;
};

// Calls `callback` once for each request(), at the end of the turn in which that was made.
class AtTurnEnd {
 public:
  AtTurnEnd(EventLoop& loop, std::move_only_function<void()> callback);
  ~AtTurnEnd();
  AtTurnEnd(const AtTurnEnd&) = delete;

  void request();

 private:
  friend class EventLoop;

  EventLoop& loop_;
  std::move_only_function<void()> callback_;
  bool requested_ = false;
};

}
