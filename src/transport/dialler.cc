#include "transport/dialler.h"

#include <algorithm>
#include <utility>

namespace starling::transport {

Dialler::Dialler(net::EventLoop& loop, std::string address, const DialOptions& options,
                 core::Prng prng, DialHandlers handlers)
    : loop_{loop},
      address_{std::move(address)},
      options_{options},
      has_proxy_{options.proxy.server != nullptr && options.proxy.server->applies_to(address_)},
      backoff_{options.retry, prng},
      handlers_{std::move(handlers)},
      timer_{loop, [this] { on_time(); }},
      start_proxied_{loop, [this] { start(proxied_, options_.proxy.server->address); }} {}

void Dialler::set_metered_retries(std::optional<core::Duration> round_trip) {
  metered_round_trip_ = round_trip;
  metered_tries_ = 0;
}

void Dialler::try_soon() {
  metered_tries_ = 0;
  if (direct_.is_active() || proxied_.is_active()) return;
  timer_.arm(std::max({loop_.now().instant, may_try_at_, held_until_}));
}

void Dialler::try_later() {
  rest();
  auto pause = backoff_.next();
  if (is_hurried_)
    pause = std::min(pause, metered_round_trip_ ? limits::metered_hurried_pause : options_.spacing);
  timer_.arm(std::max({loop_.now().instant + pause, may_try_at_, held_until_}));
}

void Dialler::rest() {
  timer_.disarm();
  start_proxied_.disarm();
  direct_ = {};
  proxied_ = {};
}

void Dialler::on_time() {
  ++tries_;
  may_try_at_ = loop_.now().instant + options_.spacing;
  if (has_proxy_) {
    if (options_.proxy.skips_direct) return start(proxied_, options_.proxy.server->address);
    start_proxied_.arm(loop_.now().instant + limits::proxy_fallback_after);
  }
  start(direct_, address_);
}

core::Duration Dialler::next_direct_timeout() {
  if (!metered_round_trip_ || metered_tries_++ % limits::metered_tries_per_full_try == 0)
    return options_.timeout;
  return std::max(options_.metered_timeout, 3 * *metered_round_trip_);
}

void Dialler::start(Route& route, const std::string& first_hop) {
  if (const auto numeric = net::SocketAddress::parse(first_hop)) return connect(route, *numeric);
  const auto name = net::parse_host_port(first_hop);
  if (!name) return fail(route, name.error().detail);
  route.lookup = std::make_unique<net::NameLookup>(
      loop_, *name, [this, &route](net::NameLookup::Resolved answer) {
        if (!answer) return fail(route, answer.error().detail);
        connect(route, (*answer)[tries_ % answer->size()]);
      });
}

void Dialler::connect(Route& route, const net::SocketAddress& first_hop) {
  const bool is_direct = &route == &direct_;
  net::ConnectOptions options{options_.timeout, options_.limits};
  std::optional<net::TunnelRequest> tunnel;
  if (is_direct) {
    options.from = options_.from;
    options.timeout = next_direct_timeout();
  } else {
    tunnel.emplace(address_, options_.proxy.server->request_for(address_),
                   options_.proxy.reply_timeout);
  }
  auto on_outcome = [this, &route, is_direct](net::Connecting::Outcome outcome) {
    if (!outcome) return fail(route, outcome.error().detail);
    start_proxied_.disarm();
    // GCC 14 miscompiles an assignment of {} to the conditional expression itself.
    auto& loser = is_direct ? proxied_ : direct_;
    loser = {};
    handlers_.on_connected(std::move(*outcome));
  };
  route.connecting =
      std::make_unique<net::Connecting>(loop_, first_hop, options, on_outcome, std::move(tunnel));
}

void Dialler::fail(Route& route, std::string why) {
  route = {nullptr, nullptr, std::move(why)};
  if (direct_.is_active() || proxied_.is_active()) return;
  auto errors = direct_.error;
  if (has_proxy_) {
    const auto& proxy = options_.proxy.server->address;
    start_proxied_.disarm();
    if (proxied_.error.empty()) return start(proxied_, proxy);
    const auto error = "proxy " + proxy + ": " + proxied_.error;
    if (handlers_.on_proxy_failed) handlers_.on_proxy_failed(error);
    errors += (errors.empty() ? "" : "; ") + error;
  }
  try_later();
  handlers_.on_failed(errors);
}

}
