#pragma once
// What a node accepts from clients, rumours and repairs as its disk fills up. Each accepted change
// must also fit into the remaining space: see Storage::has_room_for.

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

}
