#pragma once
// The part of node B in a comparison: it answers each question from its newest records, with a
// bounded amount of work.

#include <functional>

#include "diff/host.h"
#include "diff/messages.h"

namespace starling::diff {

// Whether a peer that keeps to the protocol can have sent this. The codec has checked the sizes.
bool is_well_formed(const Body& body);

// `question` is a well-formed Divide, Match or Look, and `host` is ready. `done` may run at once.
void answer(Host& host, Body question, std::move_only_function<void(Body)> done);

}
