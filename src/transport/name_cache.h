#pragma once
// Resolves peer addresses for datagrams without blocking. Numeric addresses are parsed directly.
// Names are resolved in the background and cached, and the old address stays in use during a
// refresh.

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "core/time.h"
#include "net/address.h"
#include "net/event_loop.h"
#include "net/name_lookup.h"
#include "transport/limits.h"

namespace starling::transport {

struct NameCacheOptions {
  std::size_t names_max = limits::names_resolved_max;
  core::Duration fresh_for = limits::name_fresh_for;
  // The wait after a look-up that found no address.
  core::Duration retry_after = limits::link_try_spacing;
  bool ipv4_only = false;  // The socket that will use the address has no IPv6.
};

class NameCache {
 public:
  NameCache(net::EventLoop& loop, NameCacheOptions options) : loop_{loop}, options_{options} {}

  // None while the address of "host:port" is not known, if it is invalid, or if the cache is full.
  std::optional<net::SocketAddress> find(const std::string& address);

 private:
  struct Entry {
    std::optional<net::SocketAddress> known;
    core::Instant ask_again_at{};
    std::unique_ptr<net::NameLookup> lookup;  // Present during a look-up.
  };

  Entry* entry_of(const std::string& address);
  void ask(const std::string& address, Entry& entry);

  net::EventLoop& loop_;
  NameCacheOptions options_;
  std::map<std::string, Entry> entries_;
};

}
