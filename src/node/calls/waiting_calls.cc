#include "node/calls/waiting_calls.h"

#include "core/assert.h"

namespace starling::node {
namespace {

bool is_long_wait(WaitReason reason) { return reason >= WaitReason::element_count; }

}

WaitingCall& WaitingCalls::add(LocalCall call) {
  STARLING_ASSERT(!call.before_waiting);  // It would still refer to the memory of its caller.
  const CallId id{++arrivals_};
  return calls_.emplace_hint(calls_.end(), id, WaitingCall{std::move(call), id})->second;
}

void WaitingCalls::remove(WaitingCall& call) {
  if (call.reason) wake(call);
  release_permits(call);
  calls_.erase(calls_.find(call.id));
}

void WaitingCalls::cancel(ClientId client) {
  for (auto at = calls_.begin(); at != calls_.end();) {
    auto& call = at++->second;
    if (call.reply_to.client == client) remove(call);
  }
}

void WaitingCalls::park(WaitingCall& call, WaitReason reason) {
  STARLING_ASSERT(!call.reason);
  call.reason = reason;
  queue_of(reason).ids.insert(call.id);
  // A turn is for one attempt. Reads wait for it, too, so a paused write must not keep it.
  auto& turn = queue_of(WaitReason::turn).permit;
  if (turn == call.id && reason != WaitReason::records) turn = CallId::none;
  if (!is_long_wait(reason)) return;
  call.held.reset();
  release_permits(call);
}

WaitingCall& WaitingCalls::wake(WaitingCall& call) {
  STARLING_ASSERT(call.reason.has_value());
  queue_of(*call.reason).ids.erase(call.id);
  call.reason.reset();
  return call;
}

WaitingCall* WaitingCalls::find(CallId id) {
  const auto at = calls_.find(id);
  return at == calls_.end() ? nullptr : &at->second;
}

WaitingCall* WaitingCalls::next(WaitReason reason, CallId after) {
  const auto& ids = queue_of(reason).ids;
  const auto at = ids.upper_bound(after);
  return at == ids.end() ? nullptr : find(*at);
}

std::optional<core::Instant> WaitingCalls::next_timeout() const {
  std::optional<core::Instant> earliest;
  for (const auto id : queue_of(WaitReason::second_host).ids) {
    core::keep_earlier(earliest, calls_.at(id).throttled_until);
  }
  return earliest;
}

WaitingCall& WaitingCalls::wake_with_permit(WaitingCall& call) {
  auto& permit = queue_of(call.reason.value()).permit;
  STARLING_ASSERT(permit == CallId::none);
  permit = call.id;
  return wake(call);
}

void WaitingCalls::release_permits(const WaitingCall& call) {
  for (auto& queue : queues_) {
    if (queue.permit == call.id) queue.permit = CallId::none;
  }
}

void WaitingCalls::check_invariants(std::size_t parts) const {
  std::size_t parts_found = 0;
  for (const auto& [id, call] : calls_) {
    STARLING_ASSERT(call.reason.has_value());  // Nothing would ever wake it.
    const auto reason = *call.reason;
    STARLING_ASSERT(queue_of(reason).ids.contains(id));
    STARLING_ASSERT(!is_long_wait(reason) || !call.held);
    STARLING_ASSERT(reason != WaitReason::prefetch || call.keys_prefetched < call.keys.size());
    STARLING_ASSERT(reason != WaitReason::store_backlog || call.is_write);
    STARLING_ASSERT(reason != WaitReason::second_host || call.throttled_until.has_value());
    STARLING_ASSERT(reason != WaitReason::split_call || !call.is_part);
    if (call.is_part) ++parts_found;
  }
  // If a part were lost, the keys of its call would stay locked.
  STARLING_ASSERT(parts_found == parts);
  std::size_t queued = 0;
  for (const auto& [ids, permit] : queues_) {
    queued += ids.size();
    STARLING_ASSERT(permit == CallId::none || !is_long_wait(*calls_.at(permit).reason));
  }
  STARLING_ASSERT(queued == calls_.size());
}

}
