#include "transport/path_switch.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "membership/messages.h"
#include "transport/limits.h"

namespace starling::transport {
namespace {

// After a longer gap between two calls of on_fallback(), the link was on another path, or down.
constexpr core::Duration fallback_gap_max = std::chrono::seconds{5};

}

std::optional<Fallback> fallback_of(const DialledPath& path, const DialOptions& options) {
  // With a configured address, the route does not choose.
  if (options.from.is_any() && path.stream.is_off_route()) return Fallback::old_route;
  if (path.stream.is_tunnel())
    return options.proxy.skips_direct ? std::nullopt : std::optional{Fallback::proxy};
  // A host announces the address of its default route, but a shared LAN is better than that.
  if (!path.is_metered || !membership::has_host(path.announced)) return std::nullopt;
  if (path.announced == path.dialled || path.announced == path.stream.peer()) return std::nullopt;
  return Fallback::other_address;
}

PathSwitch::PathSwitch(net::EventLoop& loop, const DialOptions& options, core::Duration pause_least,
                       core::Prng prng, OnConnected on_connected)
    : loop_{loop},
      options_{options},
      pause_least_{pause_least},
      prng_{prng},
      on_connected_{std::move(on_connected)} {}

void PathSwitch::on_fallback(Fallback fallback, const DialledPath& path) {
  const auto now = loop_.now().instant;
  // Attempts that have failed for another reason say nothing about this path.
  if (std::exchange(fallback_, fallback) != fallback) due_at_ = now + pause_least_;
  if (now > std::exchange(seen_at_, now) + fallback_gap_max)
    due_at_ = std::max(due_at_, now + pause_least_);
  if (now < due_at_) return;
  // Also after a success, so that the link does not follow a path that keeps failing.
  pause_ = std::min<core::Duration>(2 * pause_, limits::path_switch_pause_most);
  due_at_ = now + pause_;
  dial(path);
}

bool PathSwitch::is_settled() const {
  return loop_.now().instant >= seen_at_ + limits::path_stable_after;
}

void PathSwitch::dial(const DialledPath& path) {
  auto options = options_;
  // Only a new route may need the proxy. A direct path that is slower than this would lose to it.
  if (fallback_ != Fallback::old_route) {
    options.proxy = {};
    options.timeout = limits::proxy_fallback_after;
  }
  dialler_ = std::make_unique<Dialler>(
      loop_, fallback_ == Fallback::other_address ? path.announced : path.dialled, options,
      core::Prng{prng_.next()},
      DialHandlers{[this](auto stream) { on_connected_(std::move(stream)); },
                   [this](const std::string&) { on_unanswered(); }});
  dialler_->try_soon();
}

void PathSwitch::on_unanswered() {
  dialler_->rest();
  pause_ = std::min<core::Duration>(pause_, limits::path_switch_pause_unanswered);
  due_at_ = std::min(due_at_, loop_.now().instant + pause_);
}

}
