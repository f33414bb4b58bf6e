#pragma once
// Knows which of this node's values no peer can have seen yet. If such a value gets a TTL, the
// node can withhold it, so that peers receive only the amended version. No increment can then miss
// that TTL, and a number needs no TTL record (Generations::needs_ttl_record).
//
//   written ──a rumour or a repair takes it──▶ sent
//      └──EXPIRE──▶ withheld ──the amendment takes its place in the rumour log──▶ gone
//
// The writes from a value to its amendment form a group, which travels in one message. Otherwise a
// peer would acknowledge a span of writes without holding one of them. Overlapping groups merge.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>

#include "core/stamp.h"
#include "core/time.h"

namespace starling::replica {

class UnsentValues {
 public:
  // ---- writes -----------------------------------------------------------------------------------
  // Call it for each local write while there are other members. `bytes`: its size as a rumour.
  void on_write(core::Hlc made, std::size_t bytes);
  // No peer has the value with this stamp, and no repair is about to read it.
  bool is_unsent(core::Hlc value) const { return value > sent_up_to_ && reads_ == 0; }
  // Whether one message can hold the value's group and a call of `call_bytes` that runs `now`.
  bool can_group(core::Hlc value, core::Hlc now, std::size_t call_bytes) const;
  // The local write with the stamp `successor` must reach peers instead of the value.
  void withhold(core::Hlc value, core::Hlc successor);
  // The store has the local write with this stamp. Returns the value that it withholds, or zero.
  core::Hlc take_withheld(core::Hlc successor);

  // ---- waiting for a TTL ------------------------------------------------------------------------
  // The value will probably get a TTL next. Its rumour waits briefly once it is durable, because a
  // client that waits for the sync cannot send the TTL any earlier.
  void expect_ttl(core::Hlc value) { expected_.try_emplace(value); }
  void on_replaced(core::Hlc value) { expected_.erase(value); }
  void on_durable(core::Hlc below, core::Instant now);
  void on_time(core::Instant now);
  // Ends all such waits.
  void stop_waiting() { expected_.clear(); }
  std::optional<core::Instant> next_deadline() const;

  // ---- sending ----------------------------------------------------------------------------------
  // Only rumours that are stamped below this timestamp may be sent.
  core::Hlc send_bound() const;
  // Peers may have the local writes up to this timestamp.
  void on_sent(core::Hlc up_to);
  // The store still has a withheld value, so a repair must not read it before the next batch.
  bool is_withholding() const { return !withheld_.empty(); }
  // These enclose a read of the store for a peer. Report its records with on_sent().
  void begin_read() { ++reads_; }
  void end_read();

 private:
  struct Group {
    core::Hlc first;       // The stamp of its first write.
    std::uint64_t offset;  // `bytes_` before that write.
  };
  struct Write {
    core::Hlc made;
    Group group;
  };

  std::deque<Write> recent_;                 // The writes whose groups may still grow, in order.
  std::uint64_t bytes_ = 0;                  // Of all writes so far.
  std::map<core::Hlc, core::Hlc> withheld_;  // The values, by the stamps of their successors.
  // The deadline for each value's TTL; none until the value is durable.
  std::map<core::Hlc, std::optional<core::Instant>> expected_;
  core::Hlc sent_up_to_;
  std::size_t reads_ = 0;
};

}
