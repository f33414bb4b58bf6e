#pragma once
// Removes the dead keys from a store that joins a cluster without keeping its data. Every record
// above the horizon is merged, so its tombstones and expired values would otherwise delete keys on
// the other members.

#include "core/result.h"
#include "core/stamp.h"
#include "ports/store.h"

namespace starling::store {

// Both block, and run while no node uses the store. A key is dead if it reads as absent at `now`.

// Whether the store has a key or document that is not dead.
core::Result<bool> has_live_keys(const ports::Store& store, core::Hlc now);
// Removes all records and derived entries of the dead keys. After a crash, call it again.
core::Result<void> discard_dead_keys(ports::Store& store, core::Hlc now);

}
