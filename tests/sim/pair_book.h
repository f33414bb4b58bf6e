#pragma once
// Checks the promise of writes on two hosts against the disks: when an answer leaves, the writer
// and one other host have synced each record of that process up to the answer's stamp, or a
// successor. A disk that is lost afterwards still counts. A record that its writer has purged or
// set aside before the answer needs no holder: a host that has joined since cannot have it.

#include <cstdint>
#include <deque>
#include <map>
#include <vector>

#include "sim/history.h"

namespace starling::sim {

class PairBook {
 public:
  // A process starts on a disk that has this many batches, and these records.
  void on_start(std::size_t host, std::uint64_t batches, const ports::Listing& records);
  void on_batch(std::size_t host, std::uint64_t batch, const ports::Batch& changes);
  void on_synced(std::size_t host, std::uint64_t batches);
  // `others`: the hosts that count for `ack`. `copies`: hosts that share their id with one of
  // these.
  Violations on_confirmed(std::size_t host, node::Ack ack, core::Hlc written,
                          const std::vector<std::size_t>& others,
                          const std::vector<std::size_t>& copies = {});

 private:
  struct Version {
    std::uint64_t batch;
    core::Bytes key;
    Rank rank;
  };
  struct Disk {
    std::map<core::Bytes, Rank> synced;
    std::map<core::Bytes, Rank> removed;
    std::deque<Version> unsynced;
    std::vector<Version> own;                  // Of the present process, by their stamps.
    std::map<node::Ack, std::size_t> checked;  // How many of `own`.

    bool covers(const Version& version) const;
  };

  std::map<std::size_t, Disk> disks_;
};

}
