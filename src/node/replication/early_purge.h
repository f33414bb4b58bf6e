#pragma once
// Schedules the repairs that let a node purge while it is behind. Each of them downloads everything
// that the node is missing, without storing it, so they are rationed. See "Full disks" in
// stability/README.md.
//
//   idle ──a purge is needed──▶ settling ──the roster has spread──▶ comparing
//    ▲                             ▲────────────a new roster────────────┤
//    └───────────────────────no purge is needed any more────────────────┘

#include <chrono>
#include <cstdint>

#include "core/time.h"

namespace starling::node {

class EarlyPurge {
 public:
  // Call it about once a second. `is_possible`: the node needs the purge, and every member through
  // which another host could return is alive. Returns true if a repair should start now, whatever
  // its backoff.
  bool poll(bool is_possible, std::uint64_t roster_hash, core::Instant now) {
    if (roster_hash != roster_hash_) retries_ = 0;
    if (!is_possible) {
      state_ = State::idle;
    } else if (state_ == State::idle || roster_hash != roster_hash_) {
      state_ = State::settling;
      due_at_ = now + pause;
    }
    roster_hash_ = roster_hash;
    if (state_ == State::idle || now < due_at_) return false;
    state_ = State::comparing;
    due_at_ = now + pause;
    return retries_++ < retries_max;
  }

  bool is_comparing() const { return state_ == State::comparing; }

 private:
  enum class State : std::uint8_t { idle, settling, comparing };
  // By then the members know the roster, and have passed on what they accepted under the one
  // before.
  static constexpr core::Duration pause = std::chrono::seconds{30};
  // One repair finds the deletes to push, the next pushes them, and the third proves that they have
  // arrived. If this many have not sufficed, the usual backoff applies.
  static constexpr std::uint64_t retries_max = 6;

  State state_ = State::idle;
  std::uint64_t roster_hash_ = 0;
  core::Instant due_at_{};
  std::uint64_t retries_ = 0;
};

}
