#pragma once
// Monitors the disk: reports free space to the node, detects hangs, and triggers history trimming
// and space reclamation in the store.

#include <cstdint>
#include <functional>
#include <string>
#include <utility>

#include "app/runtime/driver.h"
#include "net/watches.h"
#include "net/worker_pool.h"
#include "store/rocks_store.h"

namespace starling::app {

class DiskMonitor {
 public:
  // All outlive the monitor.
  struct Parts {
    net::EventLoop& loop;
    net::WorkerPool& workers;
    store::RocksStore& store;
    node::Node& node;
    Driver& driver;
    std::function<void(const core::Error&)> give_up;
    std::function<void(const std::string& reason)> restart;
  };

  explicit DiskMonitor(Parts parts) : parts_{std::move(parts)} {}

  // Blocks for the first measurement, without which the node would accept values on a full disk.
  void start();
  // Call it once a second.
  void on_time();
  // Starts no further long jobs.
  void stop() { is_stopping_ = true; }

  // Whether the disk answers.
  bool is_alive() const;
  // Whether writes were waiting for space at the last probe.
  bool is_out_of_space() const { return out_of_space_at_ >= probed_at_; }

 private:
  // Measures on a worker. This also reserves disk space, and may start compactions.
  void probe();
  void report(const store::DiskUse& disk);
  void trim_history();
  void free_space(std::uint64_t stale);
  void compact_erased();
  core::WallTime trusted_time() const;

  Parts parts_;
  core::Instant probed_at_{};
  core::Instant out_of_space_at_{};  // The last probe that found the disk full.
  core::Instant space_rests_until_{};
  core::Instant may_compact_at_{};
  std::uint64_t compacted_ = 0;   // See satellite::Mirror::records_erased.
  std::uint64_t stale_seen_ = 0;  // See DiskUse::stale.
  std::uint64_t times_freed_ = 0;
  std::uint64_t batches_seen_ = 0;
  bool has_ample_space_ = false;
  bool is_probing_ = false;
  bool is_stopping_ = false;
  net::Timer timer_{parts_.loop, [this] { probe(); }};  // Runs while the disk is nearly full.
  net::WorkerPool space_worker_{parts_.loop, {.threads = 1, .jobs_max = 1}};
};

}
