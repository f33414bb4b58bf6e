#pragma once
// Tracks commands that are blocked on a key, and decides the order in which they are retried.
//
// Commands that compete for the same items share a queue: all pops of one type from a key, or all
// readers in one consumer group. Each XREAD has its own queue. A change to the key wakes the first
// command in each queue. If that command completes, it wakes the next. If it finds nothing, the
// others stay asleep, because they would find nothing either.
//
//   running ──finds nothing──▶ asleep ──key changes, time is up──▶ due ──▶ running, or answered

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "core/bytes.h"
#include "core/time.h"
#include "node/api/effect.h"
#include "resp/dispatch/session.h"

namespace starling::resp {

struct Waiter {
  node::ClientId client{};
  Request request{};
  core::Bytes last_reply{};  // The client gets it if the wait is over.
  bool is_running = false;   // The node has its call.
  bool is_over = false;      // It must not run again.

  // The rest belongs to Waiters.
  std::uint64_t arrival = 0;  // 0: it is not added.
  bool is_woken = false;      // Since its last run began.
  std::optional<core::Instant> deadline{};
  std::size_t held_bytes = 0;  // By its entries in the queues.
};

class Waiters {
 public:
  // `waiter` must remain valid until remove(). Both functions are idempotent.
  void add(Waiter& waiter);
  void remove(Waiter& waiter);
  // Its run has found nothing.
  void put_to_sleep(Waiter& waiter, core::Instant now);
  // Ends the wait, unless a run that is under way finds something. Without an `error`, the client
  // gets the reply for a timeout. False: the client does not wait.
  bool end(node::ClientId client, core::BytesView error = {});

  void on_changed(const node::KeysChanged& changed);
  void wake_all();
  void on_time(core::Instant now);
  std::optional<core::Instant> next_deadline() const;

  bool has_due() const { return !due_.empty(); }
  // The client that has waited longest among those to be run or answered. Requires has_due().
  node::ClientId take_due();

  std::size_t size() const { return by_client_.size(); }
  // The keys that commands wait for. `only_of_groups`: those whose delete ends a wait.
  std::size_t count_keys(bool only_of_groups) const;
  // Whether the node must report changed keys. Switching that on costs a listing of the store, so
  // it stays on until a tick finds no waiter.
  bool is_listening() const { return is_listening_; }
  void on_tick() { is_listening_ = size() > 0; }

 private:
  using Queue = std::map<std::uint64_t, Waiter*>;         // By arrival.
  using QueueName = std::pair<core::Bytes, core::Bytes>;  // The encoded key, and who competes.

  static std::vector<QueueName> queues_of(const Waiter& waiter);
  void wake(Waiter& waiter);

  std::map<node::ClientId, Waiter*> by_client_;
  std::map<QueueName, Queue> queues_;  // None is empty.
  Queue due_;
  std::set<std::pair<core::Instant, node::ClientId>> deadlines_;
  std::uint64_t arrivals_ = 0;
  bool is_listening_ = false;
};

}
