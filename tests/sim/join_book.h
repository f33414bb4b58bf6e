#pragma once
// Checks that a join undoes no delete in silence: if a host takes a value again whose tombstone it
// has purged, that delete must be in a journal. Lost writes are found by check_promises().

#include <map>
#include <set>
#include <utility>

#include "sim/history.h"

namespace starling::sim {

class JoinBook {
 public:
  // `purge_bound`: the host purges up to here.
  void on_batch(std::size_t host, const ports::Batch& batch, core::Hlc purge_bound);
  void on_new_disk(std::size_t host) { keys_.erase(host); }
  Violations violations() const;
  // The number of deletes that were undone, listed or not.
  std::size_t undone() const { return undone_.size(); }

 private:
  using Version = std::pair<core::Bytes, core::Stamp>;
  struct Key {
    std::set<core::Stamp> values;  // All that the host has held.
    core::Stamp purged;            // Its last record, if that was a tombstone and is purged.
  };

  std::map<std::size_t, std::map<core::Bytes, Key>> keys_;  // By host.
  std::map<Version, core::Stamp> undone_;  // Values that came back, and their deletes.
  std::set<Version> listed_;               // Values to which a delete has lost in a journal.
};

}
