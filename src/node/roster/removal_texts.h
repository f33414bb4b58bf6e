#pragma once
// Sentences for operators about members that are forgotten.

#include <string>

#include "membership/roster.h"

namespace starling::node {

// Says who has forgotten `member`. `roster` is the one after that.
std::string removal_text(const membership::Contact& member, const membership::Roster& roster);
// Says that the invitation of an expelled member ends, and names its other users. Begins with the
// full stop of the sentence before; empty if that member has used no invitation.
std::string invitation_text(const membership::Contact& expelled, const membership::Roster& roster);
// Names the removals of `ours` that a join of `there` would undo, but not that of the inviter, and
// says how to keep them. Ends with a space; empty if there are none.
std::string missed_removals_text(const membership::Roster& ours, const membership::Roster& there,
                                 core::BytesView inviter_key);

// What an expulsion does to the tokens of the roster `before` it. Begins with ". ", or is empty.
std::string revoked_tokens_text(const membership::Roster& before);

}
