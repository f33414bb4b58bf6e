#pragma once
// A member's replies to STARLING SATELLITES. They never contain secrets.

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/fields.h"

namespace starling::api {

struct ScopePrefix {
  Binary prefix{};  // May contain "{name}".
  STARLING_FIELDS(prefix)
};

struct ListedScope {
  std::string name{};
  unsigned db = 0;
  std::vector<ScopePrefix> read{};
  std::vector<ScopePrefix> send{};
  std::vector<ScopePrefix> write{};
  std::uint64_t keep_ms = 0;
  std::uint64_t bytes_per_day = 0;
  std::vector<unsigned> local_dbs{};
  std::vector<std::string> upstreams{};
  std::optional<std::uint64_t> forget_after_ms{};
  std::uint64_t satellites = 0;  // Without those that were removed.
  STARLING_FIELDS(name, db, read, send, write, keep_ms, bytes_per_day, local_dbs, upstreams,
                  forget_after_ms, satellites)
};

struct ScopeList {
  std::string type = "scopes";
  std::vector<ListedScope> scopes{};
  STARLING_FIELDS(type, scopes)
};

struct ListedSatelliteInvitation {
  std::string id{};
  std::string scope{};
  std::optional<std::string> name{};          // Empty: any number of hosts may use it.
  std::optional<std::uint64_t> expires_ms{};  // Empty: never.
  std::uint64_t hosts = 0;                    // How many have used it.
  STARLING_FIELDS(id, scope, name, expires_ms, hosts)
};

struct SatelliteInvitationList {
  std::string type = "satellite_invitations";
  std::vector<ListedSatelliteInvitation> invitations{};
  STARLING_FIELDS(type, invitations)
};

enum class Presence : std::uint8_t { in_sync, behind, away, removed };
constexpr auto spellings(Presence) {
  return std::to_array<std::string_view>({"in_sync", "behind", "away", "removed"});
}

struct ListedSatellite {
  std::string name{};
  std::string scope{};
  Code<Presence> state{};
  std::optional<std::string> member{};  // The one that it is connected to.
  std::optional<std::string> release{};
  // How long ago. Empty if it is unknown, or the satellite is connected to another member.
  std::optional<std::uint64_t> last_contact_ms{};
  std::string invitation{};  // The id of the one that has admitted it.
  bool contested = false;    // A second host has claimed this name, and is refused.
  bool uploads = false;      // Its scope lets it upload.
  // How long ago, and what it then had left to send. Empty if it has never uploaded.
  std::optional<std::uint64_t> last_upload_ms{};
  std::optional<std::uint64_t> backlog_entries{};
  std::optional<std::uint64_t> backlog_keys{};
  STARLING_FIELDS(name, scope, state, member, release, last_contact_ms, invitation, contested,
                  uploads, last_upload_ms, backlog_entries, backlog_keys)
};

struct SatelliteList {
  std::string type = "satellites";
  std::vector<ListedSatellite> satellites{};
  STARLING_FIELDS(type, satellites)
};

struct SatellitesOfMember {
  std::string member{};
  std::vector<std::string> satellites{};
  STARLING_FIELDS(member, satellites)
};

// Which satellites of a scope hold the writes that this member had at `position`.
struct SatelliteProgress {
  std::string type = "satellite_progress";
  std::uint64_t position = 0;  // Valid only for this process of the member.
  std::uint64_t complete = 0;
  std::vector<std::string> behind{};            // Connected to this member, or about to reconnect.
  std::vector<SatellitesOfMember> elsewhere{};  // This member cannot tell what they hold.
  std::vector<std::string> away{};
  STARLING_FIELDS(type, position, complete, behind, elsewhere, away)
};

}
