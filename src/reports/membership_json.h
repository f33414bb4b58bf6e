#pragma once
// The replies to STARLING INVITE LIST, TOKEN LIST and LEAVE. They never contain secrets.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/time.h"
#include "membership/roster.h"
#include "node/api/status.h"

namespace starling::reports {

std::string leave_json(const node::Status& status);

struct InvitationRow {
  std::uint64_t id;
  std::string state;
  core::WallTime until;
  unsigned uses_left;
  std::vector<std::string> hosts{};  // Names of members, and ids of other hosts that have used it.
};

std::string invitations_json(const std::vector<InvitationRow>& rows);

// `configured`: the id of the token in this node's settings.
std::string tokens_json(const membership::Roster& roster, std::optional<std::uint64_t> configured);

}
