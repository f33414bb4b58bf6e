#include "reports/membership_json.h"

#include <map>
#include <utility>
#include <vector>

#include "api/json.h"

namespace starling::reports {

std::string leave_json(const node::Status& status) {
  // The two enums have the same order.
  static_assert(std::to_underlying(node::LeaveState::removed) ==
                std::to_underlying(api::LeaveState::removed));
  const auto& leave = status.leave;
  return api::to_line(api::LeaveProgress{
      .id = core::to_text(status.id),
      .state = static_cast<api::LeaveState>(leave.state),
      .receiver = leave.receiver.empty() ? std::nullopt : std::optional{leave.receiver},
      .records_sent = status.uploads ? status.uploads->entries_sent
                                     : status.counters.rumours_sent + status.counters.exchanged_out,
      .accepts_writes = status.refuses_writes.empty(),
      .text = leave.text});
}

std::string invitations_json(const api::InvitationList& list) { return api::to_line(list); }

std::string tokens_json(const membership::Roster& roster, std::optional<std::uint64_t> configured) {
  std::map<std::uint64_t, std::vector<std::string>> hosts;
  for (const auto& [id, member] : roster.contacts())
    hosts[member.invitation].push_back(member.name);
  api::TokenList list;
  const auto add = [&](std::uint64_t id, const char* state) {
    list.tokens.push_back({.id = core::to_hex(id),
                           .state = state,
                           .configured = id == configured,
                           .hosts = hosts[id]});
  };
  for (const auto& [id, token] : roster.tokens().entries())
    add(id, token.state == membership::TokenState::valid ? "valid" : "revoked");
  if (configured && roster.tokens().find(*configured) == nullptr) add(*configured, "not added");
  return api::to_line(list);
}

}
