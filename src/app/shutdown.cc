#include "app/shutdown.h"

#include <algorithm>

#include "app/runtime/process.h"
#include "core/assert.h"

namespace starling::app {
namespace {

using namespace std::chrono_literals;

constexpr core::Duration stop_timeout = 10s;
// For the handover and the last sync, even if clients have used up the time above.
constexpr core::Duration stop_timeout_after_clients = node::limits::shutdown_handover_timeout + 3s;
constexpr core::Duration restart_timeout = 1s;
constexpr core::Duration stop_poll_interval = 10ms;

}

void Shutdown::stop() {
  STARLING_ASSERT(!has_begun());
  begin(Goal::stop, stop_timeout);
  advance();
}

void Shutdown::restart() {
  if (is_abrupt()) return;
  exit_on_stop_signals();  // The loop would miss a signal after its last turn.
  begin(has_begun() ? Goal::abrupt_stop : Goal::restart, restart_timeout);
  timer_.arm(parts_.loop.now().instant + stop_poll_interval);
}

void Shutdown::begin(Goal goal, core::Duration timeout) {
  goal_ = goal;
  deadline_ = parts_.loop.now().instant + timeout;
  parts_.clients.drain();
  parts_.links.stop_listening();
}

void Shutdown::advance() {
  const auto now = parts_.loop.now().instant;
  const auto order = [this](node::LocalAdmin::Act act, Step next) {
    const auto on_done = [this, next](const node::LocalReply&) { step_ = next; };
    parts_.driver.deliver(node::LocalAdmin{{{}, on_done}, act});
  };
  if (step_ == Step::clients && (parts_.clients.is_drained() || now >= deadline_)) {
    step_ = is_abrupt() ? Step::links : Step::handover;
    // One more turn delivers a signal that came just before restart().
    if (is_abrupt()) return timer_.arm(now + stop_poll_interval);
    deadline_ = std::max(deadline_, now + stop_timeout_after_clients);
    order(node::LocalAdmin::Act::hand_over, Step::node);
  }
  const bool is_late = now >= deadline_;
  if (step_ != Step::links && !is_late) {
    if (step_ == Step::node) order(node::LocalAdmin::Act::stop, Step::links);
    return timer_.arm(now + stop_poll_interval);
  }
  parts_.write_audit();
  const bool is_sent = parts_.links.queued_bytes() == 0 && !parts_.audit.is_writing();
  if (!is_sent && !is_late) return timer_.arm(parts_.loop.now().instant + stop_poll_interval);
  // The exit would reset the connections, and discard what the kernel has not delivered yet.
  parts_.links.close_connections();
  parts_.loop.stop();
}

}
