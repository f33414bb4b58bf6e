#pragma once
// Reads the present records of some keys for a reply to a satellite, all at one moment.

#include <cstddef>
#include <functional>
#include <vector>

#include "core/bytes.h"
#include "replica/replica.h"
#include "satellite/messages.h"

namespace starling::satellite {

// Answers as many of the first `keys` as fit into one reply. Records that the horizon has passed
// count as absent, as they do in the tree. `keys` is not empty. `done` may run immediately, and the
// records may not be durable yet.
void read_records(replica::Replica& replica, std::vector<core::Bytes> keys,
                  std::move_only_function<void(Fetched)> done);

// The estimated size on the wire, before compression.
std::size_t size_of(const Reply::Body& body);

}
