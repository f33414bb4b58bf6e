#pragma once
// The table of calls that could not run immediately. A call stays here until it has run or is
// refused. Between two events, each call is parked in the queue of exactly one WaitReason.
//
//   add ──▶ active ──remove──▶
//           ▲    │ park
//      wake └─ parked ──cancel──▶

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>

#include "node/api/local_api.h"
#include "replica/state/range_loader.h"

namespace starling::node {

class KeyListings;

// Ids rise in order of arrival.
enum class CallId : std::uint64_t { none = 0 };

enum class WaitReason : std::uint8_t {
  records,        // Its records are being read.
  ranges,         // Elements or keys are being listed for it.
  prefetch,       // It has many keys, which are loaded over several turns.
  store_backlog,  // Writes pause until the store has caught up.
  turn,           // Other calls have used up this turn of the event loop.
  // The following waits may be long, or end only when other calls have run.
  element_count,  // A sweep must count one of its keys.
  key_count,      // The expired keys must be counted.
  memory,         // There is no memory for its values or its answer.
  second_host,    // Too many writes are unconfirmed.
  split_call,     // The split call has locked one of its keys.
};

struct WaitingCall : LocalCall {
  CallId id = CallId::none;
  std::optional<WaitReason> reason{};           // None: the call is active.
  std::shared_ptr<replica::HeldChunks> held{};  // Cached ranges that its next attempt needs.
  std::weak_ptr<KeyListings> listings{};        // A part of `held`.
  std::uint64_t work_dropped = 0;               // The work of its attempts that missed records.
  std::size_t keys_prefetched = 0;              // For WaitReason::prefetch.
  std::size_t bytes_wanted = 0;                 // For WaitReason::memory.
  // The end of all its waits for WaitReason::second_host. The first of them sets it.
  std::optional<core::Instant> throttled_until{};
  bool is_part = false;  // It is one part of a split call.
  bool reads_ahead =
      true;  // False: each attempt gets only the first record that the last one missed.
};

class WaitingCalls {
 public:
  // Returns the active call. The reference is valid until the call is removed or cancelled.
  WaitingCall& add(LocalCall call);
  void remove(WaitingCall& call);
  // Removes the calls of a client that has left.
  void cancel(ClientId client);

  // Requires an active call. Before a long wait, it releases everything that other calls may need:
  // its cached ranges and its permits.
  void park(WaitingCall& call, WaitReason reason);
  // Requires a parked call, and returns it.
  WaitingCall& wake(WaitingCall& call);
  // Null: the call was cancelled.
  WaitingCall* find(CallId id);
  // The oldest call that waits for this reason and has arrived after `after`; null: there is none.
  WaitingCall* next(WaitReason reason, CallId after = CallId::none);
  std::size_t size() const { return calls_.size(); }
  std::size_t count(WaitReason reason) const { return queue_of(reason).ids.size(); }
  // The earliest `throttled_until` in the queue of WaitReason::second_host.
  std::optional<core::Instant> next_timeout() const;

  // A woken call may have to read its records again. Meanwhile it holds the permit of its queue:
  // it is not parked there again, and the next call is not woken. Requires that the permit is free.
  WaitingCall& wake_with_permit(WaitingCall& call);
  CallId permit_holder(WaitReason reason) const { return queue_of(reason).permit; }

  // For tests. `parts`: the number of calls that must be parts of a split call.
  void check_invariants(std::size_t parts) const;

 private:
  struct Queue {
    std::set<CallId> ids;
    CallId permit = CallId::none;
  };

  Queue& queue_of(WaitReason reason) { return queues_[std::to_underlying(reason)]; }
  const Queue& queue_of(WaitReason reason) const { return queues_[std::to_underlying(reason)]; }
  void release_permits(const WaitingCall& call);

  std::map<CallId, WaitingCall> calls_;
  std::array<Queue, std::to_underlying(WaitReason::split_call) + 1> queues_;
  std::uint64_t arrivals_ = 0;
};

}
