#pragma once
// Records every stamp and the record it was issued for, and checks three rules: a stamp belongs to
// one record only, the stamps of one node always increase, and a rumour is durable on its writer.
// Exception: if a record was lost with an unsynced batch and no other host ever sees it, its stamp
// may be issued again.

#include <cstdint>
#include <deque>
#include <map>
#include <set>

#include "sim/history.h"

namespace starling::sim {

class StampBook {
 public:
  // `batch` is the number that store::Disk gives it.
  void on_batch(std::size_t host, core::NodeId id, std::uint64_t batch,
                const ports::Batch& changes);
  // The host sends a rumour with this stamp, and its first `batches` batches are durable.
  void on_rumour(std::size_t host, const core::Stamp& stamp, std::uint64_t batches);
  // The first `batches` batches are durable from now on.
  void on_synced(std::size_t host, std::uint64_t batches);
  // The first `batches_left` batches are on the disk. After a power loss they are also durable.
  void on_down(std::size_t host, core::NodeId id, std::uint64_t batches_left, bool has_lost_power);

  // Two disks are used under this id. Until that is noticed, both may issue the same stamp.
  void on_shared(core::NodeId id) { shared_.insert(id); }
  // The host has another disk: its earlier stamps are no longer compared with its new ones.
  void on_new_disk(std::size_t host);

  const Violations& violations() const { return violations_; }

 private:
  struct Issued {
    std::uint64_t batch;
    core::Stamp stamp;
    core::Bytes content;
  };

  void on_seen_elsewhere(const Issued& issued);
  void check_content(const core::Stamp& stamp, const core::Bytes& content);

  std::map<core::Stamp, core::Bytes> known_;
  std::map<std::size_t, std::deque<Issued>> unsynced_;  // By host: stamps of its own writes.
  std::map<std::size_t, core::Stamp> newest_;           // By host: of its own writes.
  std::map<std::size_t, core::Stamp> newest_synced_;
  std::map<core::NodeId, core::Stamp> newest_told_;  // By origin, as seen on other hosts.
  std::map<std::size_t, core::Stamp> first_;  // By host: the first stamp since its last start.
  // The host that lost it, by stamp and content: a stamp that was never sent may be issued again.
  std::map<std::pair<core::Stamp, core::Bytes>, std::size_t> vanished_;
  std::set<core::NodeId> shared_;
  std::set<std::pair<core::Stamp, core::Bytes>> elements_;  // That were written with a value.
  Violations violations_;
};

}
