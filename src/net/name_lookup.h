#pragma once
// Resolves a host name with the system resolver, which can take seconds. Destroying the object
// cancels the callback.

#include <functional>
#include <memory>
#include <vector>

#include "core/result.h"
#include "net/address.h"
#include "net/event_loop.h"

namespace starling::net {

class NameLookup {
 public:
  // In the system's order of preference, never empty, without duplicates. Errc::refused: the name
  // has no address. Errc::unavailable: any other failure, as when no name server answers.
  using Resolved = core::Result<std::vector<SocketAddress>>;

  NameLookup(EventLoop& loop, const HostPort& asked,
             std::move_only_function<void(Resolved)> callback);

 private:
  struct Impl;
  struct Forget {
    void operator()(Impl* impl) const;
  };
  std::unique_ptr<Impl, Forget> impl_;
};

}
