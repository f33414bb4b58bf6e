#pragma once
// What a node accepts from clients, rumours and repairs as its disk fills up. admission_of() gives
// the rules of each state, and admit() decides whether one change fits into the remaining space.

#include <cstddef>
#include <cstdint>

#include "replica/state/disk_watch.h"

namespace starling::replica {

struct DiskAdmission {
  // Repairs fetch all records that differ. Otherwise they fetch deletes and few other records.
  bool full_repairs;
  // Any number of stream entries may wait behind a gap, because a repair will close it.
  bool stream_backlog;
  bool client_writes;
  // Values that arrive by rumour or repair, and any number of deletes of keys that are not stored.
  // A peer's deletes of stored keys are accepted in every state.
  bool peer_writes;
  bool client_deletes;

  friend bool operator==(const DiskAdmission&, const DiskAdmission&) = default;
};

inline DiskAdmission admission_of(const DiskWatch& disk) {
  // clang-format off
  //                                      full     stream   client  peer    client
  //                                      repairs  backlog  writes  writes  deletes
  if (!disk.is_tight())           return {true,    true,    true,   true,   true};
  if (!disk.is_full())            return {false,   false,   true,   true,   true};
  if (disk.has_room_for_peers())  return {false,   false,   false,  true,   true};
  if (!disk.is_out_of_room())     return {false,   false,   false,  false,  true};
  return                                 {false,   false,   false,  false,  false};
  // clang-format on
}

// The last measurement of the disk, and what has been written since.
struct DiskUsage {
  const DiskWatch& measured;
  std::uint64_t written_bytes = 0;  // Since DiskWatch::allowance() began.
  std::uint64_t batch_bytes = 0;    // In the open batch.
  std::uint64_t history_bytes = 0;  // Rows of history that are not in a batch yet.
  bool keeps_history = false;
  bool has_many_dead = false;        // See limits::many_tombstones.
  std::uint64_t bytes_to_purge = 0;  // Of tombstones and expired values.
  std::uint64_t borrowed_bytes = 0;
};

// A change that a peer's record would make to the store.
struct PeerChange {
  std::size_t key_bytes = 0;
  // The values that it stores, including a loser in the journal or as a sibling.
  std::size_t value_bytes = 0;
  std::size_t replaced_bytes = 0;  // The stored value that it replaces.
  bool is_repair = false;          // Otherwise it is a rumour.
  bool is_delete = false;
  bool is_new_key = false;   // Neither a record nor elements are stored under its key.
  bool frees_space = false;  // It replaces a value by a smaller one, or by one that expires sooner.
};

enum class Admission : std::uint8_t {
  accept,
  accept_to_free_space,  // It does not fit, but the disk will have more free space for it.
  borrow,                // It does not fit, but a purge that waits for it will free more.
  refuse,
};

Admission admit(const DiskUsage& disk, const PeerChange& change);
// The total that is borrowed once this change has borrowed its space.
std::uint64_t debt_after(const DiskUsage& disk, const PeerChange& change);

}
