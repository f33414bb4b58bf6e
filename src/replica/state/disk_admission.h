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

#include <cstdint>

#include "replica/state/disk_watch.h"

namespace starling::replica {

// The last measurement of the disk, and what has been written since.
struct DiskUsage {
  const DiskWatch& measured;
  std::uint64_t unmeasured_bytes = 0;  // Including the open batch.
  bool keeps_history = false;
  // The total of Admission::accept_into_margin since the node last caught up, or left the margin.
  std::uint64_t margin_used_bytes = 0;
};

// A change that a peer's record would make to the store.
struct PeerChange {
  // What it writes, including a loser in the journal or as a sibling. A tombstone that replaces a
  // record does not count.
  std::uint64_t bytes = 0;
  bool is_repair = false;    // Otherwise it is a rumour.
  bool is_delete = false;    // It deletes something that this node holds.
  bool grows = true;         // It is larger than what it replaces.
  bool frees_space = false;  // It replaces a value by a smaller one, or by one that expires sooner.
};

enum class Admission : std::uint8_t {
  accept,
  accept_into_margin,    // It uses the space just above the reserve, which is kept for clients.
  accept_to_free_space,  // It does not fit, but the disk will have more free space for it.
  refuse,
};

Admission admit(const DiskUsage& disk, const PeerChange& change);

// How many bytes of new records admit() would accept from a repair.
std::uint64_t space_for_backlog(const DiskUsage& disk);

}
