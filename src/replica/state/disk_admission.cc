#include "replica/state/disk_admission.h"

#include <algorithm>
#include <limits>

#include "replica/limits.h"

namespace starling::replica {
namespace {

std::uint64_t free_above(const DiskUsage& disk, std::uint64_t floor_bytes) {
  if (disk.measured.total_bytes() == 0) return std::numeric_limits<std::uint64_t>::max();
  if (disk.measured.is_out_of_room()) return 0;
  const auto free = disk.measured.free_bytes();
  return free - std::min(free, floor_bytes + disk.unmeasured_bytes);
}

// Without this share, a node just above its reserve could never fetch a few missed records.
std::uint64_t margin_left(const DiskUsage& disk) {
  const auto share = free_above(disk, disk.measured.reserve_bytes()) / limits::margin_share;
  return share - std::min(share, disk.margin_used_bytes);
}

Admission admit_by_size(const DiskUsage& disk, const PeerChange& change) {
  const auto& measured = disk.measured;
  // A value that loses immediately can leave two rows of history, unless the disk is low on space.
  // One that takes the place of the stored value has not lost.
  const bool may_leave_rows = disk.keeps_history && !measured.is_tight() && change.grows;
  if (may_leave_rows && 3 * change.bytes > free_above(disk, 0)) return Admission::refuse;
  if (change.bytes > free_above(disk, measured.reserve_bytes() / 2)) return Admission::refuse;
  if (!change.is_repair || measured.is_full()) return Admission::accept;
  // Until the next compaction, the store holds the value twice: in its log and in a table.
  if (2 * change.bytes > free_above(disk, measured.reserve_bytes())) return Admission::refuse;
  // That compaction gives back the space of a replaced value, so it needs no margin.
  if (!change.grows) return Admission::accept;
  if (change.bytes <= free_above(disk, measured.margin_end_bytes())) return Admission::accept;
  return change.bytes <= margin_left(disk) ? Admission::accept_into_margin : Admission::refuse;
}

}

Admission admit(const DiskUsage& disk, const PeerChange& change) {
  // A delete may use the whole reserve, for example to put the value that it beats in the journal.
  if (change.is_delete)
    return change.bytes <= free_above(disk, 0) ? Admission::accept : Admission::refuse;
  const auto by_size = admit_by_size(disk, change);
  if (by_size != Admission::refuse || !change.frees_space) return by_size;
  // The larger value stays on the disk until the next compaction.
  const auto share = disk.measured.free_bytes() / limits::smaller_values_share;
  if (disk.measured.is_out_of_room() || disk.unmeasured_bytes + change.bytes > share)
    return Admission::refuse;
  return Admission::accept_to_free_space;
}

std::uint64_t space_for_backlog(const DiskUsage& disk) {
  const auto& measured = disk.measured;
  if (measured.is_full()) return free_above(disk, measured.reserve_bytes() / 2);
  return std::max(free_above(disk, measured.margin_end_bytes()), margin_left(disk));
}

}
