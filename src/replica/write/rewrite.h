#pragma once
// Reapplies a record that an operator selected from the conflict journal or the rescue list. It
// becomes a new local write, as if a client had sent the corresponding command.

#include <cstdint>

#include "core/record.h"
#include "replica/write/collection.h"

namespace starling::replica {

enum class Rewritten : std::uint8_t {
  done,
  other_type,  // The key has another type now.
  no_number,   // Increments cannot be added to the present value.
};

// `record` is well formed. A base record replaces the key, a tombstone removes the element, and a
// share adds its gain. `string`: the live string of the key, if it has one and this is a share.
Rewritten rewrite(Collection& collection, core::BytesView key, const core::Record& record,
                  const core::Record* string);

}
