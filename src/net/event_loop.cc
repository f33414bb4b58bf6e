#include "net/event_loop.h"

#include <poll.h>
#include <sys/timex.h>
#include <uv.h>

#include <algorithm>
#include <chrono>
#include <ctime>
#include <mutex>
#include <optional>
#include <thread>
#include <utility>
#include <vector>

#include "core/assert.h"
#include "net/busy_poll.h"
#include "net/watches.h"

namespace starling::net {
namespace {

constexpr std::size_t read_buffer_bytes = 64 * 1024;  // The largest UDP datagram fits.

// The instant comes last. Otherwise a stall between the two readings would count twice in node
// time.
core::Now read_clocks() {
  const auto wall = std::chrono::system_clock::now().time_since_epoch();
  return {read_instant(), core::WallTime{core::ms_of(wall)}};
}

}

core::Instant read_instant() {
  timespec now{};
  STARLING_ASSERT(clock_gettime(CLOCK_BOOTTIME, &now) == 0);
  return core::Instant{std::chrono::seconds{now.tv_sec} + core::Duration{now.tv_nsec}};
}

std::optional<core::Duration> wall_clock_error_bound() {
  timex query{};
  const int state = adjtimex(&query);
  if (state < 0 || state == TIME_ERROR) return std::nullopt;
  return std::chrono::microseconds{query.maxerror};
}

struct EventLoop::Impl {
  uv_loop_t loop;
  bool stopped = false;
  bool in_turn = false;
  std::optional<core::Now> now;
  std::move_only_function<bool()> turn_end_hook;
  std::vector<AtTurnEnd*> requested;  // Null: destroyed after its request.
  std::uint64_t longest_turn = 0;
  BusyPoll busy_poll;
  // With a single processor, polling would keep the client from running.
  const bool may_poll = std::thread::hardware_concurrency() > 1;
  std::vector<char> read_buffer = std::vector<char>(read_buffer_bytes);

  std::mutex post_mutex;
  std::vector<std::move_only_function<void()>> posted;
  std::optional<Wakeup> wakeup;

  // Polls for as long as that is worth it; returns how long it did.
  core::Duration poll_shortly() const {
    const auto allowance = may_poll ? busy_poll.allowance() : core::Duration{};
    if (allowance == core::Duration{} || uv_backend_timeout(&loop) == 0) return {};
    const auto began = uv_hrtime();
    core::Duration polled{};
    for (pollfd events{uv_backend_fd(&loop), POLLIN, 0};
         polled < allowance && ::poll(&events, 1, 0) == 0;) {
      polled = core::Duration{static_cast<std::int64_t>(uv_hrtime() - began)};
    }
    return polled;
  }

  void run_posted() {
    std::vector<std::move_only_function<void()>> tasks;
    {
      const std::scoped_lock lock{post_mutex};
      tasks.swap(posted);
    }
    for (auto& task : tasks) task();
  }
};

EventLoop::EventLoop() : impl_{std::make_unique<Impl>()} {
  STARLING_ASSERT(uv_loop_init(&impl_->loop) == 0);
  STARLING_ASSERT(uv_loop_configure(&impl_->loop, UV_METRICS_IDLE_TIME) == 0);
  impl_->wakeup.emplace(*this, [this] { impl_->run_posted(); });
}

EventLoop::~EventLoop() {
  impl_->posted.clear();  // The tasks may own objects that use the loop.
  impl_->wakeup.reset();
  // Every handle must be closing or inactive. Otherwise the loop below would not end.
  const auto is_ending = [](uv_handle_t* handle, void*) noexcept {
    STARLING_ASSERT(uv_is_closing(handle) != 0 || uv_is_active(handle) == 0);
  };
  uv_walk(&impl_->loop, is_ending, nullptr);
  uv_run(&impl_->loop, UV_RUN_DEFAULT);
  STARLING_ASSERT(uv_loop_close(&impl_->loop) == 0);
}

void EventLoop::run() {
  impl_->wakeup->signal();  // Do not wait in the first turn: work may have been requested before.
  while (!impl_->stopped) run_turn();
  impl_->stopped = false;
}

void EventLoop::stop() { impl_->stopped = true; }

void EventLoop::run_turn() {
  auto& loop = impl_->loop;
  const auto polled = impl_->poll_shortly();
  const auto began = uv_hrtime();
  const auto idle_before = uv_metrics_idle_time(&loop);
  impl_->in_turn = true;
  uv_run(&loop, UV_RUN_ONCE);
  end_turn();
  impl_->in_turn = false;
  const auto took = uv_hrtime() - began;
  const auto waited = uv_metrics_idle_time(&loop) - idle_before;
  impl_->busy_poll.on_waited(polled + core::Duration{static_cast<std::int64_t>(waited)});
  const auto busy = took - std::min(took, waited);
  impl_->longest_turn = std::max(impl_->longest_turn, busy);
}

void EventLoop::end_turn() {
  for (bool goes_on = true; goes_on;) {
    goes_on = impl_->turn_end_hook && impl_->turn_end_hook();
    // By index, because a callback may add requests, which still belong to this turn.
    for (std::size_t i = 0; i < impl_->requested.size(); ++i) {
      if (auto* const task = impl_->requested[i]) {
        task->requested_ = false;
        task->callback_();
      }
    }
    impl_->requested.clear();
  }
  impl_->now.reset();
  // libuv computes timeouts from its cached time, which is outdated after a long turn.
  uv_update_time(&impl_->loop);
}

core::Now EventLoop::now() const {
  if (!impl_->in_turn) return read_clocks();
  if (!impl_->now) impl_->now = read_clocks();
  return *impl_->now;
}

core::Now EventLoop::fresh_now() {
  impl_->now.reset();
  return now();
}

void EventLoop::on_turn_end(std::move_only_function<bool()> hook) {
  impl_->turn_end_hook = std::move(hook);
}

void EventLoop::post(std::move_only_function<void()> task) {
  {
    const std::scoped_lock lock{impl_->post_mutex};
    impl_->posted.push_back(std::move(task));
  }
  impl_->wakeup->signal();
}

core::Duration EventLoop::take_longest_turn() {
  return core::Duration{static_cast<std::int64_t>(std::exchange(impl_->longest_turn, 0))};
}

std::span<char> EventLoop::read_buffer() { return impl_->read_buffer; }

void* EventLoop::native() const { return &impl_->loop; }

AtTurnEnd::AtTurnEnd(EventLoop& loop, std::move_only_function<void()> callback)
    : loop_{loop}, callback_{std::move(callback)} {}

AtTurnEnd::~AtTurnEnd() {
  if (requested_) std::ranges::replace(loop_.impl_->requested, this, nullptr);
}

void AtTurnEnd::request() {
  if (std::exchange(requested_, true)) return;
  loop_.impl_->requested.push_back(this);
  if (!loop_.impl_->in_turn) loop_.impl_->wakeup->signal();  // The next turn must not wait.
}

}
