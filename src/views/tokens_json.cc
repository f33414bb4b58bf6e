#include "views/tokens_json.h"

#include <map>
#include <vector>

#include "views/json_parts.h"

namespace starling::views {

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
