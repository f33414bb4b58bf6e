#pragma once
// Passes the result of a job from its worker thread to the event loop.

#include <memory>
#include <optional>
#include <utility>

#include "net/worker_pool.h"

namespace starling::app {

// As net::WorkerPool::submit, but `completion` is called with the value that `job` returns.
[[nodiscard]] bool submit_job(net::WorkerPool& workers, auto job, auto completion) {
  const auto result = std::make_shared<std::optional<decltype(job())>>();
  return workers.submit(
      [result, work = std::move(job)]() mutable { result->emplace(work()); },
      [result, done = std::move(completion)]() mutable { done(std::move(**result)); });
}

}
