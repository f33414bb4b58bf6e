#pragma once
// Node B's side of a comparison. Each request is answered from the newest records and takes a
// bounded amount of work.

#include <functional>

#include "diff/excerpts.h"
#include "diff/host.h"
#include "diff/messages.h"

namespace starling::diff {

// Returns false if the message violates the protocol. The codec has already checked its sizes.
bool is_well_formed(const Body& body);

// Requires a well-formed Divide, Match or Look, and a ready `host`. `done` may run immediately.
// It also receives the bytes that a Match has listed, which can far exceed those of the answer.
void answer(Host& host, Body question, Purpose purpose,
            std::move_only_function<void(Body, std::size_t listed_bytes)> done);

}
