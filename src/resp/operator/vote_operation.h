#pragma once
// An operation that sends a voting request to the daemon and replies with the resulting text.

#include "policy/decision.h"
#include "resp/dispatch/operations.h"

namespace starling::resp::commands {

std::unique_ptr<Operation> make_vote_operation(Caller caller, policy::VoteOrder order);

// Whether `text` is the beginning of a decision's hash, with at least this many digits.
bool is_decision_hash(core::BytesView text, std::size_t digits_min);

}
