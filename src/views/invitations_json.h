#pragma once
// The reply to STARLING INVITE LIST. It contains no secret.

#include <cstdint>
#include <string>
#include <vector>

#include "core/time.h"

namespace starling::views {

struct InvitationRow {
  std::uint64_t id;
  std::string state;
  core::WallTime until;
  unsigned uses_left;
  std::vector<std::string> hosts{};  // Names of members, and ids of other hosts that have used it.
};

std::string invitations_json(const std::vector<InvitationRow>& rows);

}
