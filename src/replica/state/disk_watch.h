#pragma once
// Uses the free disk space to decide which data this node still accepts.
//
//   roomy ◀──▶ tight ◀──▶ full
//
// Both thresholds are derived from the space that the store needs to flush, compact and delete, and
// are capped at a fraction of the disk. Operators can override them. The node leaves a state only
// when free space is 25% above its threshold, so that it does not flap with every compaction.
//
// Rumours from peers are accepted slightly longer than application writes. Members that fill up at
// the same time thus still receive each other's last writes and stay in sync, as purging requires.

#include <cstdint>

#include "replica/state/request.h"

namespace starling::replica {

class DiskWatch {
 public:
  enum class State : std::uint8_t {
    roomy,
    tight,  // Repair brings this node deletes and only few other records.
    full,   // In addition, it refuses writes of applications, except deletes.
  };
  // The free bytes below which a disk is full, or tight. 0: derived from the store's needs.
  struct Bounds {
    std::uint64_t full = 0;
    std::uint64_t tight = 0;
  };

  DiskWatch() = default;
  explicit DiskWatch(const Bounds& bounds) : bounds_{bounds} {}

  // Returns whether the state has changed.
  bool on_measured(const DiskMeasured& measured);

  State state() const { return state_; }
  bool is_tight() const { return state_ != State::roomy; }
  bool is_full() const { return state_ == State::full; }
  // The disk is full, or may be so at the next measurement.
  bool is_almost_full() const { return is_full() || free_ < reserve_ / 4 * 5; }
  // The disk has refused changes that the store still holds.
  bool is_out_of_room() const { return is_out_of_room_; }
  // The process started with less than a quarter of the reserve free, and has not reached half of
  // it since. Earlier processes may have borrowed that space, and borrowing is not persisted.
  bool is_overdrawn() const { return is_overdrawn_; }
  // Whether the disk can take `bytes` of values from peers, counted from the last measurement.
  // Half of the reserve is left for deletes.
  bool has_room_for_peers(std::uint64_t bytes = 0) const {
    return !is_out_of_room_ && (total_ == 0 || free_ >= reserve_ / 2 + bytes);
  }
  // The bytes that may be written until the next measurement or, on a full disk, until the store
  // has tried again to free space. Without this limit a fast writer could fill the disk in between,
  // and deletes could use up the rest of a full disk.
  std::uint64_t allowance() const;
  // The free bytes below which the disk is full.
  std::uint64_t reserve_bytes() const { return reserve_; }
  std::uint64_t free_bytes() const { return free_; }
  std::uint64_t total_bytes() const { return total_; }
  std::uint64_t used_percent() const;

 private:
  Bounds bounds_for(const DiskMeasured& measured) const;

  Bounds bounds_;
  State state_ = State::roomy;
  bool is_out_of_room_ = false;
  bool is_overdrawn_ = false;
  std::uint64_t reserve_ = 0;  // The bound of `full` at the last measurement.
  std::uint64_t free_ = 0;
  std::uint64_t total_ = 0;  // 0: never measured.
};

}
