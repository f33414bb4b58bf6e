#include "replica/state/disk_admission.h"

#include <algorithm>

#include "replica/limits.h"

namespace starling::replica {
namespace {

// All that the last measurement does not include, once `value_bytes` are stored.
std::uint64_t unmeasured_bytes(const DiskUsage& disk, std::uint64_t value_bytes) {
  // A value that loses immediately can leave two rows of history, unless the disk is low on space.
  const std::uint64_t copies = disk.keeps_history && !disk.measured.is_tight() ? 3 : 1;
  return disk.written_bytes + disk.batch_bytes + disk.history_bytes + copies * value_bytes;
}

bool fits_as_value(const DiskUsage& disk, std::uint64_t value_bytes) {
  return disk.measured.has_room_for_peers(unmeasured_bytes(disk, value_bytes));
}

// A delete may use the whole reserve, for example to put the value that it beats into the journal.
bool fits_as_delete(const DiskUsage& disk, std::uint64_t value_bytes) {
  if (value_bytes == 0 || fits_as_value(disk, value_bytes)) return true;
  return unmeasured_bytes(disk, value_bytes) <= disk.measured.free_bytes();
}

// The larger value stays on the disk until the next compaction.
bool fits_as_smaller_value(const DiskUsage& disk, std::uint64_t value_bytes) {
  if (disk.measured.is_out_of_room()) return false;
  return disk.written_bytes + disk.batch_bytes + value_bytes <=
         disk.measured.free_bytes() / limits::borrowed_share;
}

// A full disk takes deletes, because they make room. Records of keys that it lacks only use up the
// room that a purge needs. The open batch counts twice, because the purge index repeats its keys.
bool is_burden(const DiskUsage& disk, const PeerChange& change) {
  return change.is_new_key && disk.has_many_dead && !fits_as_value(disk, disk.batch_bytes);
}

// Tombstones and expired values cannot be purged while records are missing here.
bool can_borrow(const DiskUsage& disk, const PeerChange& change) {
  // Rumours would use up the space before the repair that can make two nodes equal.
  if (!change.is_repair) return false;
  const auto& measured = disk.measured;
  if (!measured.is_full() || measured.is_out_of_room() || measured.is_overdrawn()) return false;
  const auto debt = debt_after(disk, change);
  return debt <= measured.free_bytes() / limits::borrowed_share && debt <= disk.bytes_to_purge;
}

}

Admission admit(const DiskUsage& disk, const PeerChange& change) {
  const auto bytes = change.value_bytes;
  const bool fits = change.is_delete ? fits_as_delete(disk, bytes) : fits_as_value(disk, bytes);
  if (fits && !is_burden(disk, change)) return Admission::accept;
  if (change.frees_space && fits_as_smaller_value(disk, bytes))
    return Admission::accept_to_free_space;
  return can_borrow(disk, change) ? Admission::borrow : Admission::refuse;
}

std::uint64_t debt_after(const DiskUsage& disk, const PeerChange& change) {
  auto growth = change.key_bytes + change.value_bytes;
  // Until the next compaction, a replaced value may use the reserve, as a deleted one does.
  if (fits_as_delete(disk, change.value_bytes))
    growth -= std::min(change.value_bytes, change.replaced_bytes);
  return disk.borrowed_bytes + growth + limits::record_disk_bytes_least;
}

}
