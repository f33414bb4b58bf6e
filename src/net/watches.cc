#include "net/watches.h"

#include <uv.h>

#include <algorithm>
#include <chrono>

#include "core/assert.h"

namespace starling::net {

struct Watch {
  union {
    uv_handle_t handle;  // The fields with which each of the others begins.
    uv_timer_t timer;
    uv_signal_t signal;
    uv_async_t async;
  };
  std::move_only_function<void()> callback;
};

// libuv uses a handle until its close callback, so the object that contains the handle is destroyed
// there.
void CloseWatch::operator()(Watch* watch) const {
  uv_close(&watch->handle, [](uv_handle_t* handle) noexcept {
    const std::unique_ptr<Watch> last{static_cast<Watch*>(handle->data)};
  });
}

namespace {

uv_loop_t* native(const EventLoop& loop) { return static_cast<uv_loop_t*>(loop.native()); }

// The caller initialises the handle. libuv leaves its `data` as it is.
std::unique_ptr<Watch, CloseWatch> make_watch(std::move_only_function<void()> callback) {
  std::unique_ptr<Watch, CloseWatch> watch{std::make_unique<Watch>().release()};
  watch->handle.data = watch.get();
  watch->callback = std::move(callback);
  return watch;
}

void call_watch(void* data) { static_cast<Watch*>(data)->callback(); }

}

// ---- Timer ------------------------------------------------------------------------------------
Timer::Timer(EventLoop& loop, std::move_only_function<void()> callback)
    : watch_{make_watch(std::move(callback))} {
  STARLING_ASSERT(uv_timer_init(native(loop), &watch_->timer) == 0);
}

void Timer::arm(core::Instant at) {
  // libuv counts whole milliseconds of a clock that stops during a suspend. Rounded up, the timer
  // never fires early.
  const auto left = at - std::min(at, read_instant());
  const auto moment =
      std::chrono::ceil<std::chrono::milliseconds>(left + core::Duration{uv_hrtime()});
  const auto due = left == core::Duration{} ? 0 : static_cast<std::uint64_t>(moment.count());
  const auto now = uv_now(watch_->timer.loop);
  const auto on_timer = [](uv_timer_t* timer) noexcept { call_watch(timer->data); };
  STARLING_ASSERT(uv_timer_start(&watch_->timer, on_timer, due - std::min(due, now), 0) == 0);
}

void Timer::disarm() { uv_timer_stop(&watch_->timer); }

// ---- SignalWatch ------------------------------------------------------------------------------
SignalWatch::SignalWatch(EventLoop& loop, int number, std::move_only_function<void()> callback)
    : watch_{make_watch(std::move(callback))} {
  STARLING_ASSERT(uv_signal_init(native(loop), &watch_->signal) == 0);
  const auto on_signal = [](uv_signal_t* signal, int) noexcept { call_watch(signal->data); };
  STARLING_ASSERT(uv_signal_start(&watch_->signal, on_signal, number) == 0);
}

// ---- Wakeup -----------------------------------------------------------------------------------
Wakeup::Wakeup(EventLoop& loop, std::move_only_function<void()> callback)
    : watch_{make_watch(std::move(callback))} {
  const auto on_async = [](uv_async_t* async) noexcept { call_watch(async->data); };
  STARLING_ASSERT(uv_async_init(native(loop), &watch_->async, on_async) == 0);
}

void Wakeup::signal() { uv_async_send(&watch_->async); }

// ---- DescriptorWatch --------------------------------------------------------------------------
struct DescriptorWatch::Impl final : Polled {
  std::move_only_function<void(Ready)> callback;

  Impl(EventLoop& loop, int descriptor, Ready events, std::move_only_function<void(Ready)> called)
      : Polled{loop, descriptor}, callback{std::move(called)} {
    want(events);
  }
  void on_ready(Ready ready) override { callback(ready); }
};

void DescriptorWatch::Close::operator()(Impl* impl) const {
  Polled::retire(std::unique_ptr<Polled>{impl});
}

DescriptorWatch::DescriptorWatch(EventLoop& loop, int descriptor, Ready events,
                                 std::move_only_function<void(Ready)> callback)
    : impl_{std::make_unique<Impl>(loop, descriptor, events, std::move(callback)).release()} {}

}
