#pragma once
// Uses the free disk space to decide which data this node still accepts.
//
//   normal ◀──▶ low ◀──▶ full
//
// Both thresholds are derived from the space that the store needs to flush, compact and delete, and
// are capped at a fraction of the disk. Operators can override them. The node leaves a state only
// when free space is 25% above its threshold, so that it does not flap with every compaction.
// disk_admission.h decides which records of peers fit.

#include <cstdint>

#include "core/notice.h"
#include "replica/state/request.h"

namespace starling::replica {

class DiskWatch {
 public:
  enum class State : std::uint8_t {
    normal,
    low,   // The node purges and compacts early. Repair fetches only what fits.
    full,  // In addition, it refuses writes of applications, except deletes.
  };
  // The free bytes below which a disk is full, or low on space. 0: derived from the store's needs.
  struct Bounds {
    std::uint64_t full = 0;
    std::uint64_t low = 0;
  };

  DiskWatch() = default;
  explicit DiskWatch(const Bounds& bounds) : bounds_{bounds} {}

  // Returns whether the state or is_out_of_inodes() has changed.
  bool on_measured(const DiskMeasured& measured);
  // The store is about to use these bytes until it next frees space. They do not make the disk
  // full.
  void lend_reserve(std::uint64_t bytes);
  bool can_lend_reserve() const { return lent_ == 0; }

  State state() const { return state_; }
  bool is_low_on_space() const { return state_ != State::normal; }
  bool is_full() const { return state_ == State::full; }
  // The disk is full, or may be so at the next measurement.
  bool is_almost_full() const { return is_full() || free_ < margin_end_bytes(); }
  // The disk has refused changes that the store still holds.
  bool is_out_of_space() const { return is_out_of_space_; }
  bool is_out_of_inodes() const { return is_out_of_inodes_; }
  // Whether the disk can take values from peers. Half of the reserve is left for deletes.
  bool has_space_for_peers() const {
    return !is_out_of_space_ && (total_ == 0 || free_ >= reserve_ / 2);
  }
  // The bytes that may be written until the next measurement or, on a full disk, until the store
  // has tried again to free space. Without this limit a fast writer could fill the disk in between,
  // and deletes could use up the rest of a full disk.
  std::uint64_t allowance() const;
  // The free bytes below which the disk is full.
  std::uint64_t reserve_bytes() const { return reserve_; }
  std::uint64_t free_bytes() const { return free_; }
  // The free space between the reserve and this bound is a margin for clients' writes.
  std::uint64_t margin_end_bytes() const { return reserve_ / 4 * 5; }
  std::uint64_t total_bytes() const { return total_; }
  std::uint64_t used_percent() const;
  // For the log, when the state has changed.
  core::Notice notice() const;

 private:
  Bounds bounds_for(const DiskMeasured& measured) const;

  Bounds bounds_;
  State state_ = State::normal;
  bool is_out_of_space_ = false;
  bool is_out_of_inodes_ = false;
  std::uint64_t reserve_ = 0;  // The bound of `full` at the last measurement.
  std::uint64_t free_ = 0;
  std::uint64_t total_ = 0;  // 0: never measured.
  std::uint64_t times_freed_ = 0;
  std::uint64_t lent_ = 0;
  int loan_rounds_left_ = 0;
};

}
