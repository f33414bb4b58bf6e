#pragma once
// Event sources other than sockets: timers, signals, wakeups from other threads, and descriptors
// owned by third-party libraries. Each object can be destroyed at any time, even by its own
// callback, and the callback is never called afterwards.

#include <functional>
#include <memory>

#include "core/time.h"
#include "net/event_loop.h"
#include "net/polled.h"

namespace starling::net {

// A libuv handle and its callback.
struct Watch;
struct CloseWatch {
  void operator()(Watch* watch) const;
};

// Fires once per arm(). Never early; late by at most the length of a turn plus one millisecond.
class Timer {
 public:
  Timer(EventLoop& loop, std::move_only_function<void()> callback);

  // Replaces the previous time. A time in the past fires in the next turn.
  void arm(core::Instant at);
  void disarm();

 private:
  std::unique_ptr<Watch, CloseWatch> watch_;
};

class SignalWatch {
 public:
  // `number` as in <csignal>.
  SignalWatch(EventLoop& loop, int number, std::move_only_function<void()> callback);

 private:
  std::unique_ptr<Watch, CloseWatch> watch_;
};

// Several signals before the callback runs result in one call.
class Wakeup {
 public:
  Wakeup(EventLoop& loop, std::move_only_function<void()> callback);

  // From any thread.
  void signal();

 private:
  std::unique_ptr<Watch, CloseWatch> watch_;
};

// Watches a descriptor that another library owns. It must close the descriptor only after this
// object is destroyed.
class DescriptorWatch {
 public:
  DescriptorWatch(EventLoop& loop, int descriptor, Ready events,
                  std::move_only_function<void(Ready)> callback);

 private:
  struct Impl;
  struct Close {
    void operator()(Impl* impl) const;
  };
  std::unique_ptr<Impl, Close> impl_;
};

}
