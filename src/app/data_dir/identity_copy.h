#pragma once
// Keeps a copy of the node's id and cluster metadata in a file next to the store. Peers can replace
// damaged records, but only if the node still knows who its peers are. All functions block.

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
