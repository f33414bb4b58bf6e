#pragma once
// The cluster's members as reported by a node, and whether they are in sync with it.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "tools/starling/client/client.h"
#include "tools/starling/format/failure.h"

namespace starling::cli {

struct Member {
  std::string id;
  std::string name;
  std::string address{};  // HOST:PORT at which it listens for peers.
  std::string state{};    // alive, suspect, dead, left.
  bool is_self = false;
  bool is_in_roster = true;
  bool is_linked = false;
  bool is_udp_blocked = false;
  bool is_tcp_blocked = false;
  bool is_frozen = false;
  std::string protection{};  // "X25519MLKEM768, ML-DSA-65"; empty: no link.
  std::string inviter{};     // The id of the member that invited it.
  bool differs = false;
  bool is_outdated = false;  // `equal_at` is too old to count.
  std::optional<std::uint64_t> heard_ago_ms{};
  std::optional<std::uint64_t> equal_at{};  // A cut, in seconds since the epoch.
  std::int64_t clock_lead_ms = 0;           // Node time minus the wall clock.
  std::optional<std::int64_t> offset_ms{};
  std::string release{};  // The version of its daemon; empty without a link.
  std::string site{};
  std::string role{};                   // "hub", "spoke" or "unknown".
  bool is_distant = false;              // It has no link to this node.
  std::vector<std::string> problems{};  // Reported by the member itself.
  bool is_metered = false;
  std::optional<std::uint64_t> bytes_in{};  // None: there has been no traffic with it.
  std::optional<std::uint64_t> bytes_out{};
  std::optional<std::uint64_t> monthly_bytes{};

  // By the wall clock. Requires `equal_at`.
  std::uint64_t equal_at_wall_ms() const {
    return *equal_at * 1000 - static_cast<std::uint64_t>(clock_lead_ms);
  }
  bool is_called(std::string_view text) const {
    return text == name || text == id || text == address;
  }
};

struct Roster {
  std::uint64_t cut = 0;
  std::vector<Member> members;
  bool is_in_first_sync = false;  // This node.

  const Member* self() const;
  const Member* find(std::string_view text) const;
};

// Returns the command that lists the keys that differ on this member, or `starling doctor` if the
// link to it is down.
std::string diff_command(const Member& member);

// Returns "has a full disk" or "is low on disk space", or an empty string if neither applies.
std::string disk_problem(const Member& member);

Outcome<Roster> parse_roster(const std::string& json);
Outcome<Roster> ask_roster(Client& client);

// ---- whether all are equal ----------------------------------------------------------------------
struct Verdict {
  struct Doubt {
    std::string name;
    std::string why;
    std::string next{};  // The command that shows details.
  };
  std::size_t members = 0;             // Members that were checked, including this node.
  std::size_t equal = 0;               // Including this node.
  std::optional<std::uint64_t> cut{};  // The oldest of the cuts at which members were last equal.
  std::vector<Doubt> doubts;           // Checked, and not known to be equal. The worst first.
  std::vector<Doubt> ignored;          // Not alive, and `is_whole_roster` was false.

  bool is_equal() const { return doubts.empty(); }
};

// A member is equal if it is alive and its root matched ours at `cut` or later.
Verdict judge(const Roster& roster, std::uint64_t cut, bool is_whole_roster);

// The first cut that contains every record stamped up to `ms`.
std::uint64_t cut_after(std::uint64_t ms);

}
