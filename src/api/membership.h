#pragma once
// The replies to STARLING LEAVE, INVITE LIST and TOKEN LIST. They never contain secrets.

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/fields.h"

namespace starling::api {

enum class LeaveState : std::uint8_t { none, handing_over, failed, awaiting_removal, removed };
constexpr auto spellings(LeaveState) {
  return std::to_array<std::string_view>(
      {"none", "handing_over", "failed", "awaiting_removal", "removed"});
}

struct LeaveProgress {
  std::string type = "leave";
  std::string id{};
  Code<LeaveState> state{};
  std::optional<std::string> receiver{};  // The member that has taken over the data.
  std::uint64_t records_sent = 0;         // Since the node started.
  bool accepts_writes = false;
  std::string text{};
  STARLING_FIELDS(type, id, state, receiver, records_sent, accepts_writes, text)
};

struct ListedInvitation {
  std::string id{};
  std::string state{};
  std::int64_t expires_ms = 0;
  std::uint64_t uses_left = 0;
  std::vector<std::string> hosts{};  // Those that have used it: names of members, or else ids.
  STARLING_FIELDS(id, state, expires_ms, uses_left, hosts)
};

struct InvitationList {
  std::string type = "invitations";
  std::vector<ListedInvitation> invitations{};
  STARLING_FIELDS(type, invitations)
};

struct ListedToken {
  std::string id{};
  std::string state{};
  bool configured = false;           // It is the token in this node's settings.
  std::vector<std::string> hosts{};  // The members that joined with it.
  STARLING_FIELDS(id, state, configured, hosts)
};

struct TokenList {
  std::string type = "tokens";
  std::vector<ListedToken> tokens{};
  STARLING_FIELDS(type, tokens)
};

}
