#pragma once
// The requests and notifications that Membership returns to the node.

#include <cstdint>
#include <optional>
#include <variant>
#include <vector>

#include "core/notice.h"
#include "membership/messages.h"

namespace starling::membership {

struct Send {
  core::NodeId peer;
  Address to;  // Empty: not known. Then only a link can reach the peer.
  Part part;
  // Send over the peer's link, if there is one. Set when a datagram got no reply, or when the
  // request arrived over the link.
  bool by_link = false;
};
// A member is new (`before` is none), or its state, name, site, role, condition or address changed.
struct Changed {
  core::NodeId id;
  std::optional<MemberState> before;
  MemberState after = MemberState::alive;
};
// The node must store this number. After the next start it uses the number plus one.
struct PersistIncarnation {
  std::uint64_t incarnation = 0;
};

using Effect = std::variant<Send, Changed, PersistIncarnation, core::Notice>;
using Effects = std::vector<Effect>;

}
