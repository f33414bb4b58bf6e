#pragma once
// Decides whether a record from a peer fits on the disk. For clients, see refusal.h.
//
//   free space, in reserves   0 ────── 1/2 ────── 1 ────── 5/4 ──────▶
//   repairs, until it is full                     small    all
//   clients' writes                               all
//   rumours; repairs if full           all
//   changes that free space   all
//
// A backlog thus never makes a node refuse writes. A full node accepts its peers' records for
// longer than its clients' writes, because members must be in sync before they can purge.
//
// The limits of a repair apply to the space that a change takes for good. Until the next compaction
// it takes more, and a large value may borrow that from the reserve.

#include <algorithm>
#include <cstdint>

#include "replica/state/disk_watch.h"

namespace starling::replica {

// The last measurement of the disk, and what has been written since.
struct DiskUsage {
  const DiskWatch& measured;
  std::uint64_t unmeasured_bytes = 0;  // Including the open batch.
  // What repairs have taken of the margin since the node last caught up, or left the margin.
  std::uint64_t margin_used_bytes = 0;
};

// A change that a peer's record would make to the store.
struct PeerChange {
  // What it writes, including a loser in the journal or as a sibling. A tombstone that replaces a
  // record does not count.
  std::uint64_t bytes = 0;
  std::uint64_t replaced_bytes = 0;  // The next compaction gives these back.
  bool is_repair = false;            // Otherwise it is a rumour.
  bool is_delete = false;            // It deletes something that this node holds.
  bool frees_space = false;  // It replaces a value by a smaller one, or by one that expires sooner.

  // For a while, the store holds the change twice: in its log and in a table.
  std::uint64_t peak_bytes() const { return 2 * bytes; }
  std::uint64_t growth() const { return bytes - std::min(bytes, replaced_bytes); }
};

enum class Admission : std::uint8_t {
  accept,
  accept_into_margin,    // It uses the space just above the reserve, which is kept for clients.
  accept_into_reserve,   // It uses the reserve, but only until the next compaction.
  accept_to_free_space,  // It does not fit, but the disk will have more free space for it.
  refuse,
};

Admission admit(const DiskUsage& disk, const PeerChange& change);

// Whether the history can copy a value that arrives and loses, in addition to that change.
bool has_space_for_rows(const DiskUsage& disk, const PeerChange& change, std::uint64_t loser_bytes);

// How many bytes of new records admit() would accept from a repair.
std::uint64_t space_for_backlog(const DiskUsage& disk);

}
