#pragma once
// Threads for work that may block, mainly on the disk. A job runs on a worker thread, then its
// completion runs on the loop. A job may use only what it owns or what outlives the pool.

#include <cstddef>
#include <functional>
#include <memory>

#include "net/event_loop.h"

namespace starling::net {

struct WorkerOptions {
  std::size_t threads;
  std::size_t jobs_max;  // Waiting or running. Bounds the memory that jobs hold.
  int niceness = 0;      // Above 0, lowers the threads' CPU priority (setpriority(2)).
};

class WorkerPool {
 public:
  WorkerPool(EventLoop& loop, WorkerOptions options);
  // Finishes all submitted jobs. Completions that have not been called by then are never called.
  ~WorkerPool();

  // False if the pool is full; then neither function will run. Jobs start in the order of
  // submission.
  [[nodiscard]] bool submit(std::move_only_function<void()> job,
                            std::move_only_function<void()> completion);

  // Jobs whose completion has not been called.
  std::size_t unfinished() const;

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}
