#include "app/runtime/disk_monitor.h"

#include <algorithm>
#include <chrono>

#include "app/runtime/submit_job.h"
#include "satellite/mirror.h"

namespace starling::app {
namespace {

using namespace std::chrono_literals;

constexpr core::Duration low_disk_interval = 100ms;
// A probe wakes two threads, so a node that writes nothing makes fewer. It does so only while
// another program is unlikely to fill the disk in between.
constexpr core::Duration idle_interval = 5s;
constexpr std::uint64_t ample_bytes = std::uint64_t{1} << 30;
// Between two calls of free_space(). After a long one, the disk belongs to others for as long,
// unless clients wait for the space.
constexpr core::Duration free_space_pause = 500ms;
// Each call rewrites much of the store. So it waits for this long while deletes are still coming.
constexpr core::Duration deletes_collected = 1s;
// Before compact_erased() tries again, after a lack of space or a concurrent compaction.
constexpr core::Duration compaction_retry_pause = 1min;
// When the store does not answer for this long, the daemon reports itself as not alive.
constexpr core::Duration probe_timeout = 30s;

}

void DiskMonitor::start() {
  probed_at_ = parts_.loop.now().instant;
  report(parts_.store.measure_disk());
}

// History must not age by a clock that may be wrong.
core::WallTime DiskMonitor::trusted_time() const {
  return parts_.node.is_clock_trusted() ? parts_.node.time(parts_.loop.now()) : core::WallTime{};
}

// A probe alone is not enough, because the store can often answer it from memory.
bool DiskMonitor::is_alive() const {
  const auto now = parts_.loop.now().instant;
  const auto oldest_job = parts_.driver.oldest_job().value_or(now);
  // Writes may wait for space as long as they have to.
  return now - probed_at_ < probe_timeout &&
         now - std::max(oldest_job, out_of_space_at_) < probe_timeout;
}

void DiskMonitor::on_time() {
  const auto batches = parts_.driver.batches();
  const bool has_written = std::exchange(batches_seen_, batches) != batches;
  const bool is_due = parts_.loop.now().instant - probed_at_ >= idle_interval;
  if (has_written || is_due || !has_ample_space_) probe();
  compact_erased();
}

// A thief must not find the keys of an earlier scope in a satellite's files.
void DiskMonitor::compact_erased() {
  const auto* const mirror = parts_.node.mirror();
  if (mirror == nullptr || mirror->records_erased() == compacted_) return;
  if (is_stopping_ || mirror->is_erasing("")) return;
  if (parts_.loop.now().instant < may_compact_at_) return;
  const auto finish = [this, erased = mirror->records_erased()](const core::Result<bool>& is_done) {
    if (!is_done) return parts_.give_up(is_done.error());
    if (*is_done) {
      compacted_ = erased;
    } else {
      may_compact_at_ = parts_.loop.now().instant + compaction_retry_pause;
    }
  };
  // Refused while the last job runs.
  static_cast<void>(
      submit_job(space_worker_, [this] { return parts_.store.compact_removed(); }, finish));
}

void DiskMonitor::probe() {
  if (is_probing_) return;
  is_probing_ = submit_job(
      parts_.workers,
      [this] {
        static_cast<void>(parts_.store.fetch("probe", ports::Want::heads));
        return parts_.store.measure_disk();
      },
      [this](const store::DiskUse& disk) {
        is_probing_ = false;
        probed_at_ = parts_.loop.now().instant;
        if (disk.is_out_of_space) out_of_space_at_ = probed_at_;
        if (disk.is_stuck && !is_stopping_) {
          parts_.restart(
              "the disk has free space again, but RocksDB did not resume; a restart fixes this "
              "without losing acknowledged writes");
        }
        report(disk);
        if (disk.is_short || parts_.node.disk().is_low_on_space()) {
          free_space(disk.stale);
          timer_.arm(parts_.loop.now().instant + low_disk_interval);
        }
        if (disk.history.bytes > 0) trim_history();
      });
}

void DiskMonitor::report(const store::DiskUse& disk) {
  has_ample_space_ = disk.free_bytes >= disk.needed_bytes + ample_bytes;
  parts_.driver.deliver(node::DiskMeasured{disk.free_bytes, disk.total_bytes, disk.is_out_of_space,
                                           disk.needed_bytes, times_freed_, disk.history,
                                           disk.transient_bytes, disk.is_out_of_inodes});
}

void DiskMonitor::trim_history() {
  if (is_stopping_) return;
  // Refused while the last job runs.
  static_cast<void>(submit_job(
      space_worker_,
      [this, now = trusted_time(), is_undoing = parts_.node.is_undoing()] {
        return parts_.store.trim_history(now, is_undoing);
      },
      [this](const core::Result<void>& done) {
        if (!done) parts_.give_up(done.error());
      }));
}

// Lets the store give back the space of deleted records.
void DiskMonitor::free_space(std::uint64_t stale) {
  const auto began = parts_.loop.now().instant;
  const bool is_growing = std::exchange(stale_seen_, stale) != stale;
  const auto due = space_rests_until_ + (is_growing ? deletes_collected : core::Duration{});
  if (is_stopping_ || began < due) return;
  const auto finish = [this, began](const core::Result<void>& done) {
    if (!done) return parts_.give_up(done.error());
    const auto now = parts_.loop.now().instant;
    space_rests_until_ =
        now +
        (parts_.node.disk().is_full() ? free_space_pause : std::max(now - began, free_space_pause));
    ++times_freed_;
    probe();
  };
  // Refused while the last job runs.
  static_cast<void>(submit_job(
      space_worker_,
      [this, is_full = parts_.node.disk().is_full(), now = trusted_time(),
       is_undoing = parts_.node.is_undoing()]() -> core::Result<void> {
        STARLING_TRY(parts_.store.trim_history(now, is_undoing));
        return parts_.store.free_space(is_full);
      },
      finish));
}

}
