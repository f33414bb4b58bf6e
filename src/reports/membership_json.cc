#include "reports/membership_json.h"

#include <map>
#include <vector>

#include "reports/json_parts.h"

namespace starling::reports {
namespace {

const char* leave_state_name(node::LeaveState state) {
  switch (state) {
    case node::LeaveState::none:
      break;
    case node::LeaveState::handing_over:
      return "handing_over";
    case node::LeaveState::failed:
      return "failed";
    case node::LeaveState::awaiting_removal:
      return "awaiting_removal";
    case node::LeaveState::removed:
      return "removed";
  }
  return "none";
}

}

std::string leave_json(const node::Status& status) {
  const auto& leave = status.leave;
  return dump({{"type", "leave"},
               {"id", core::to_text(status.id)},
               {"state", leave_state_name(leave.state)},
               {"receiver", leave.receiver.empty() ? Json{} : Json(leave.receiver)},
               {"records_sent", status.counters.rumours_sent + status.counters.exchanged_out},
               {"accepts_writes", status.refuses_writes.empty()},
               {"text", leave.text}});
}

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

std::string tokens_json(const membership::Roster& roster, std::optional<std::uint64_t> configured) {
  std::map<std::uint64_t, std::vector<std::string>> hosts;
  for (const auto& [id, member] : roster.contacts())
    hosts[member.invitation].push_back(member.name);
  auto listed = Json::array();
  const auto add = [&](std::uint64_t id, const char* state) {
    listed.push_back({{"id", core::to_hex(id)},
                      {"state", state},
                      {"configured", id == configured},
                      {"hosts", hosts[id]}});
  };
  for (const auto& [id, token] : roster.tokens().entries())
    add(id, token.state == membership::TokenState::valid ? "valid" : "revoked");
  if (configured && roster.tokens().find(*configured) == nullptr) add(*configured, "not added");
  return dump({{"type", "tokens"}, {"tokens", listed}});
}

}
