#include "views/invitations_json.h"

#include "views/json_parts.h"

namespace starling::views {

std::string invitations_json(const std::vector<InvitationRow>& rows) {
  auto listed = Json::array();
  for (const auto& row : rows) {
    listed.push_back({{"id", core::to_hex(row.id)},
                      {"state", row.state},
                      {"expires_ms", row.until.ms},
                      {"uses_left", row.uses_left},
                      {"hosts", row.hosts}});
  }
  return dump({{"type", "invitations"}, {"invitations", listed}});
}

}
