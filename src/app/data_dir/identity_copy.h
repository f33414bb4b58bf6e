#pragma once
// A copy of the store's facts about the node's id and its cluster, in a file beside the store.
// Peers can replace damaged records, but only for a node that still knows them. All functions
// block.

#include <string>

#include "core/result.h"
#include "ports/store.h"

namespace starling::app {

// Writes the file if the facts have changed.
core::Result<void> save_identity_copy(const ports::Store& store, const std::string& data_dir);

// After a salvage: if the store has lost these facts, takes them from the file and returns true.
// Its clock lease and horizon may be lost too, so the node then takes a new id, for which its key
// vouches.
core::Result<bool> recover_identity(ports::Store& store, const std::string& data_dir);

}
