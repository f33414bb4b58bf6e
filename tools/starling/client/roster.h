#pragma once
// The cluster's members as reported by a node, and whether they are in sync with it.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/members.h"
#include "tools/starling/client/client.h"
#include "tools/starling/format/failure.h"

namespace starling::cli {

using api::Member;

struct Roster : api::Members {
  const Member* self() const;
  // By name, id or address.
  const Member* find(std::string_view text) const;
  // When the member was last equal to this node, by the wall clock. Requires its `equal_at`.
  std::uint64_t equal_at_wall_ms(const Member& member) const {
    return *member.equal_at * 1000 - static_cast<std::uint64_t>(clock_lead_ms);
  }
};

// Whether the member has stopped, or has been declared dead.
bool is_gone(const Member& member);

// Returns the command that lists the keys that differ on this member, or `starling doctor` if the
// link to it is down.
std::string diff_command(const Member& member);

// Returns "has a full disk" or "is low on disk space", or an empty string if neither applies.
std::string disk_problem(const Member& member);

Outcome<Roster> parse_roster(const std::string& json);
Outcome<Roster> ask_roster(Client& client);

// ---- whether all are equal ----------------------------------------------------------------------
// The members that must be equal. The others are skipped.
enum class Scope : std::uint8_t {
  alive,
  // All but those that are known to be offline. A member that may be running is not skipped, and
  // none is on a spoke that reaches no hub.
  not_offline,
  all,
};

struct Verdict {
  struct Doubt {
    std::string name;
    std::string why;
    std::string next{};  // The command that shows details.
    bool is_next_a_diff = false;
  };
  std::size_t members = 0;             // Members that were checked, including this node.
  std::size_t equal = 0;               // Including this node.
  std::optional<std::uint64_t> cut{};  // The oldest of the cuts at which members were last equal.
  std::vector<Doubt> doubts;           // Checked, and not known to be equal. The worst first.
  std::vector<Doubt> ignored;          // Outside the scope.

  bool is_equal() const { return doubts.empty(); }
};

// A member is equal if it is alive and its root matched ours at `cut` or later.
// `uptime` is that of the node whose roster this is.
Verdict judge(const Roster& roster, std::uint64_t cut, Scope scope,
              Milliseconds uptime = Milliseconds::max());

// The first cut that contains every record stamped up to `ms`.
std::uint64_t cut_after(std::uint64_t ms);

}
