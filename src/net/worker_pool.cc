#include "net/worker_pool.h"

#include <sys/resource.h>

#include <condition_variable>
#include <deque>
#include <mutex>
#include <thread>
#include <utility>
#include <vector>

#include "core/assert.h"
#include "net/watches.h"

namespace starling::net {

struct WorkerPool::Impl {
  using Function = std::move_only_function<void()>;
  struct Job {
    Function work;
    Function completion;
  };

  const WorkerOptions options;
  std::size_t unfinished = 0;  // Used only by the loop's thread.

  std::mutex mutex;
  std::condition_variable work_waits;
  bool ending = false;
  std::deque<Job> waiting;
  std::vector<Function> finished;

  Wakeup some_finished;
  std::vector<std::jthread> threads;

  Impl(EventLoop& loop, WorkerOptions chosen)
      : options{chosen}, some_finished{loop, [this] { complete(); }} {
    for (std::size_t i = 0; i < options.threads; ++i) {
      threads.emplace_back([this]() noexcept { work(); });
    }
  }

  void work() {
    // On Linux this applies to the calling thread.
    if (options.niceness > 0) setpriority(PRIO_PROCESS, 0, options.niceness);
    std::unique_lock lock{mutex};
    for (;;) {
      work_waits.wait(lock, [this] { return ending || !waiting.empty(); });
      if (waiting.empty()) return;
      auto job = std::move(waiting.front());
      waiting.pop_front();
      lock.unlock();
      job.work();
      job.work = nullptr;  // Free the job's objects here: not on the loop, not under the lock.
      lock.lock();
      finished.push_back(std::move(job.completion));
      some_finished.signal();
    }
  }

  void complete() {
    std::vector<Function> completions;
    {
      const std::scoped_lock lock{mutex};
      completions.swap(finished);
    }
    for (auto& completion : completions) {
      --unfinished;
      completion();
    }
  }
};

WorkerPool::WorkerPool(EventLoop& loop, WorkerOptions options)
    : impl_{std::make_unique<Impl>(loop, options)} {
  STARLING_ASSERT(options.threads > 0);
  STARLING_ASSERT(options.jobs_max > 0);
}

WorkerPool::~WorkerPool() {
  {
    const std::scoped_lock lock{impl_->mutex};
    impl_->ending = true;
  }
  impl_->work_waits.notify_all();
  impl_->threads.clear();  // Joins.
}

bool WorkerPool::submit(std::move_only_function<void()> job,
                        std::move_only_function<void()> completion) {
  if (impl_->unfinished >= impl_->options.jobs_max) return false;
  ++impl_->unfinished;
  {
    const std::scoped_lock lock{impl_->mutex};
    impl_->waiting.push_back({std::move(job), std::move(completion)});
  }
  impl_->work_waits.notify_one();
  return true;
}

std::size_t WorkerPool::unfinished() const { return impl_->unfinished; }

}
