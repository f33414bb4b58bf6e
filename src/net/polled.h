#pragma once
// Base class for streams, listeners and UDP sockets: a descriptor that the event loop polls. After
// retire(), the object lives until libuv's close callback, so a callback can destroy its owner and
// still return safely.

#include <memory>

#include "net/event_loop.h"

namespace starling::net {

struct Ready {
  bool readable = false;
  bool writable = false;

  friend bool operator==(const Ready&, const Ready&) = default;
};

class Polled {
 public:
  virtual ~Polled();

  // Ends all callbacks immediately and destroys `polled` later. The descriptor may be closed
  // already.
  static void retire(std::unique_ptr<Polled> polled);

 protected:
  // Polls nothing until want() is called.
  Polled(EventLoop& loop, int descriptor);

  // A broken descriptor is reported as ready for everything; the next read or write returns the
  // error.
  virtual void on_ready(Ready ready) = 0;

  void want(Ready events);
  // True after retire(): the owner is gone and must not be touched.
  bool is_retired() const { return retired_; }

 private:
  struct Handle;
  std::unique_ptr<Handle> handle_;
  Ready wanted_;
  bool retired_ = false;
};

}
