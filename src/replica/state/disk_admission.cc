#include "replica/state/disk_admission.h"

#include <algorithm>
#include <limits>

#include "replica/limits.h"

namespace starling::replica {
namespace {

std::uint64_t free_above(const DiskUsage& disk, std::uint64_t floor_bytes) {
  if (disk.measured.total_bytes() == 0) return std::numeric_limits<std::uint64_t>::max();
  if (disk.measured.is_out_of_space()) return 0;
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
  if (change.bytes > free_above(disk, measured.reserve_bytes() / 2)) return Admission::refuse;
  if (change.peak_bytes() > free_above(disk, 0)) return Admission::refuse;
  if (!change.is_repair || measured.is_full()) return Admission::accept;

  const bool is_above_margin = change.growth() <= free_above(disk, measured.margin_end_bytes());
  if (!is_above_margin && change.growth() > margin_left(disk)) return Admission::refuse;
  if (change.peak_bytes() <= free_above(disk, measured.reserve_bytes()))
    return is_above_margin ? Admission::accept : Admission::accept_into_margin;
  // Small changes can wait for the next compaction. A large one might never fit above the reserve.
  const bool is_large =
      change.peak_bytes() > measured.margin_end_bytes() - measured.reserve_bytes();
  return is_large && measured.can_lend_reserve() ? Admission::accept_into_reserve
                                                 : Admission::refuse;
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
  if (disk.measured.is_out_of_space() || disk.unmeasured_bytes + change.bytes > share)
    return Admission::refuse;
  return Admission::accept_to_free_space;
}

bool has_space_for_rows(const DiskUsage& disk, const PeerChange& change,
                        std::uint64_t loser_bytes) {
  constexpr std::uint64_t rows_max = 2;
  return change.bytes + rows_max * loser_bytes <=
         free_above(disk, disk.measured.reserve_bytes() / 2);
}

std::uint64_t space_for_backlog(const DiskUsage& disk) {
  const auto& measured = disk.measured;
  if (measured.is_full()) return free_above(disk, measured.reserve_bytes() / 2);
  return std::max(free_above(disk, measured.margin_end_bytes()), margin_left(disk));
}

}
