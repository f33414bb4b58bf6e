#include "net/watches.h"

#include <uv.h>

#include <algorithm>
#include <chrono>

#include "core/assert.h"

namespace starling::net {
namespace {

uv_loop_t* native(const EventLoop& loop) { return static_cast<uv_loop_t*>(loop.native()); }

// libuv uses a handle until its close callback, so the object that contains the handle is destroyed
// there.
template <typename Impl>
void close_handle(Impl* impl) {
  impl->handle.data = impl;
  uv_close(reinterpret_cast<uv_handle_t*>(&impl->handle), [](uv_handle_t* handle) noexcept {
    const std::unique_ptr<Impl> last{static_cast<Impl*>(handle->data)};
  });
}

}

// ---- Timer ------------------------------------------------------------------------------------
struct Timer::Impl {
  uv_timer_t handle;
  std::move_only_function<void()> callback;
};

void Timer::Close::operator()(Impl* impl) const { close_handle(impl); }

Timer::Timer(EventLoop& loop, std::move_only_function<void()> callback)
    : impl_{std::make_unique<Impl>().release()} {
  STARLING_ASSERT(uv_timer_init(native(loop), &impl_->handle) == 0);
  impl_->handle.data = impl_.get();
  impl_->callback = std::move(callback);
}

void Timer::arm(core::Instant at) {
  // libuv counts whole milliseconds of a clock that stops during a suspend. Rounded up, the timer
  // never fires early.
  const auto left = at - std::min(at, read_instant());
  const auto moment =
      std::chrono::ceil<std::chrono::milliseconds>(left + core::Duration{uv_hrtime()});
  const auto due = left == core::Duration{} ? 0 : static_cast<std::uint64_t>(moment.count());
  const auto now = uv_now(impl_->handle.loop);
  const auto on_timer = [](uv_timer_t* timer) noexcept {
    static_cast<Impl*>(timer->data)->callback();
  };
  STARLING_ASSERT(uv_timer_start(&impl_->handle, on_timer, due - std::min(due, now), 0) == 0);
}

void Timer::disarm() { uv_timer_stop(&impl_->handle); }

// ---- SignalWatch ------------------------------------------------------------------------------
struct SignalWatch::Impl {
  uv_signal_t handle;
  std::move_only_function<void()> callback;
};

void SignalWatch::Close::operator()(Impl* impl) const { close_handle(impl); }

SignalWatch::SignalWatch(EventLoop& loop, int number, std::move_only_function<void()> callback)
    : impl_{std::make_unique<Impl>().release()} {
  STARLING_ASSERT(uv_signal_init(native(loop), &impl_->handle) == 0);
  impl_->handle.data = impl_.get();
  impl_->callback = std::move(callback);
  const auto on_signal = [](uv_signal_t* signal, int) noexcept {
    static_cast<Impl*>(signal->data)->callback();
  };
  STARLING_ASSERT(uv_signal_start(&impl_->handle, on_signal, number) == 0);
}

// ---- Wakeup -----------------------------------------------------------------------------------
struct Wakeup::Impl {
  uv_async_t handle;
  std::move_only_function<void()> callback;
};

void Wakeup::Close::operator()(Impl* impl) const { close_handle(impl); }

Wakeup::Wakeup(EventLoop& loop, std::move_only_function<void()> callback)
    : impl_{std::make_unique<Impl>().release()} {
  const auto on_async = [](uv_async_t* async) noexcept {
    static_cast<Impl*>(async->data)->callback();
  };
  STARLING_ASSERT(uv_async_init(native(loop), &impl_->handle, on_async) == 0);
  impl_->handle.data = impl_.get();
  impl_->callback = std::move(callback);
}

void Wakeup::signal() { uv_async_send(&impl_->handle); }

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
