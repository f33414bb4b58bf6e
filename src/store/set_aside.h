#pragma once
// Sets aside the records that a node stamped while its clock was far ahead. They would otherwise
// win over every later write until real time caught up with their stamps.

#include <cstdint>

#include "core/result.h"
#include "core/stamp.h"
#include "ports/store.h"

namespace starling::store {

// Blocks. Moves every record that was written or amended above `bound` to the rescue list. After a
// crash it can be repeated. Returns the number of these records. Also drops the history, and
// makes the node's clock resume at `bound`.
core::Result<std::uint64_t> set_aside_above(ports::Store& store, core::Hlc bound);

// The same, but raises `bound` to the floor of the node's clock, so that no record is above it.
core::Result<std::uint64_t> rewind_to(ports::Store& store, core::Hlc bound);

}
