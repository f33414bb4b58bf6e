#pragma once
// The replies to STARLING INVITE LIST, TOKEN LIST and LEAVE. They never contain secrets.

#include <cstdint>
#include <optional>
#include <string>

#include "api/membership.h"
#include "membership/roster.h"
#include "node/api/status.h"

namespace starling::reports {

std::string leave_json(const node::Status& status);

std::string invitations_json(const api::InvitationList& list);

// `configured`: the id of the token in this node's settings.
std::string tokens_json(const membership::Roster& roster, std::optional<std::uint64_t> configured);

}
