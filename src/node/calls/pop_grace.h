#pragma once
// Lets a worker record the job that it has just popped, even if the disk has filled up since.
// Libraries such as Celery do this on a different connection, so the node cannot identify the
// write. Instead, every connection gets a small allowance, and a busy one cannot use up the
// others'. The space comes from the reserve or, if another program has used that, from the store's
// ballast.

#include <algorithm>
#include <cstdint>
#include <map>

#include "core/time.h"
#include "node/api/local_api.h"
#include "node/limits.h"
#include "replica/state/clock.h"
#include "replica/state/disk_watch.h"

namespace starling::node {

class PopGrace {
 public:
  // The references outlive this.
  PopGrace(const replica::DiskWatch& disk, const replica::Clock& clock)
      : disk_{disk}, clock_{clock} {}

  // Starts the grace period. False if the disk is too full for a pop.
  bool admit_pop() {
    if (disk_.is_almost_full()) return false;
    until_ = clock_.instant() + limits::pop_grace;
    bytes_left_ = std::min(limits::pop_grace_bytes, disk_.total_bytes() / limits::pop_grace_share);
    written_.clear();
    return true;
  }

  bool is_active() const { return disk_.is_full() && bytes_left_ > 0 && clock_.instant() < until_; }
  // Whether the call may write up to bytes_left() although the disk is full.
  bool covers(const LocalCall& call) const {
    if (!is_active() || call.reply_to.client == ClientId{}) return false;
    const auto found = written_.find(call.reply_to.client);
    return found == written_.end() || found->second < limits::pop_grace_bytes_per_client;
  }
  std::uint64_t bytes_left() const { return bytes_left_; }

  void on_written(const LocalCall& call, std::uint64_t bytes) {
    if (!covers(call)) return;
    bytes = std::max(bytes, limits::pop_grace_bytes_per_write_min);
    written_[call.reply_to.client] += bytes;
    bytes_left_ -= std::min(bytes_left_, bytes);
  }

 private:
  const replica::DiskWatch& disk_;
  const replica::Clock& clock_;
  core::Instant until_{};
  std::uint64_t bytes_left_ = 0;
  std::map<ClientId, std::uint64_t> written_;
};

}
