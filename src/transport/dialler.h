#pragma once
// Connects to one address, retrying indefinitely. Resolves the name, connects, hands the stream to
// the owner, and starts again when the owner reports that the connection was lost.
//
//   resting ──try_later()──▶ waiting ──▶ resolving ──▶ connecting ──▶ given (on_connected)
//      ▲                        ▲             └─failure──────┘           │
//      └──rest(), from any      └──────────────try_later()───────────────┘
//
// With a proxy, each attempt has two routes. The proxy route starts if the direct route fails or is
// slow. The first connection wins, and the attempt only fails if both routes do.

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "core/limits.h"
#include "core/prng.h"
#include "core/time.h"
#include "net/connecting.h"
#include "net/event_loop.h"
#include "net/name_lookup.h"
#include "net/proxy.h"
#include "net/watches.h"
#include "pacing/backoff.h"
#include "transport/limits.h"

namespace starling::transport {

struct ProxyOptions {
  const net::Proxy* server = nullptr;  // Outlives the dialler; null: none.
  bool skips_direct = false;           // For the addresses to which the proxy applies.
  core::Duration reply_timeout = limits::proxy_reply_timeout;
};

struct DialOptions {
  pacing::BackoffOptions retry{limits::link_retry_least, limits::link_retry_most};
  core::Duration spacing = limits::link_try_spacing;  // Between the starts of two tries.
  core::Duration timeout = core::limits::link_handshake_timeout;
  core::Duration metered_timeout = limits::metered_try_timeout;
  net::StreamLimits limits{.queue_bytes_max = limits::connection_queue_bytes_max,
                           .segment_bytes_max = limits::segment_bytes_max};
  net::SocketAddress from{};  // The local host to connect from; any: the system's choice.
  ProxyOptions proxy{};
};

struct DialHandlers {
  std::move_only_function<void(std::unique_ptr<net::ByteStream>)> on_connected;
  std::move_only_function<void(const std::string& why)> on_failed;  // It will try again by itself.
  // Precedes on_failed if the proxy was tried. `why` does not name the address. May be empty.
  std::move_only_function<void(const std::string& why)> on_proxy_failed{};
};

class Dialler {
 public:
  // `address` is "host:port". An invalid one fails like one that does not answer. Starts in
  // `resting`.
  Dialler(net::EventLoop& loop, std::string address, const DialOptions& options, core::Prng prng,
          DialHandlers handlers);

  // Tries without waiting for the backoff: for the first try, or after a sign that a try would
  // succeed. Does not interrupt a try in progress.
  void try_soon();
  // Tries after the backoff, and not before `spacing` has passed.
  void try_later();
  // If set, retries at least once a second, so as not to miss brief periods of connectivity.
  void set_hurried(bool hurried) { is_hurried_ = hurried; }
  // Saves traffic on a metered path with this round-trip time: most attempts send a single packet,
  // and hurried attempts are several seconds apart. Pass nullopt for an unmetered path.
  void set_metered_retries(std::optional<core::Duration> round_trip);
  // The address has refused this node. Later calls of try_soon() and try_later() wait until `at`.
  void hold_until(core::Instant at) { held_until_ = at; }
  bool is_held() const { return loop_.now().instant < held_until_; }
  // Abandons a try in progress and waits for try_later().
  void rest();
  // The connection worked: the next failure starts with the shortest backoff.
  void on_good() { backoff_.reset(); }

  const std::string& address() const { return address_; }

 private:
  struct Route {
    std::unique_ptr<net::NameLookup> lookup;
    std::unique_ptr<net::Connecting> connecting;
    std::string error;

    bool is_active() const { return lookup || connecting; }
  };

  void on_time();
  core::Duration next_direct_timeout();
  void start(Route& route, const std::string& first_hop);
  void connect(Route& route, const net::SocketAddress& first_hop);
  void fail(Route& route, std::string why);

  net::EventLoop& loop_;
  std::string address_;
  DialOptions options_;
  const bool has_proxy_;
  pacing::Backoff backoff_;
  DialHandlers handlers_;
  core::Instant may_try_at_{};
  core::Instant held_until_{};
  bool is_hurried_ = false;
  std::optional<core::Duration> metered_round_trip_;
  std::size_t metered_tries_ = 0;
  std::size_t tries_ = 0;  // A name may have several addresses: each is tried in turn.
  net::Timer timer_;
  net::Timer start_proxied_;
  Route direct_;
  Route proxied_;
};

}
