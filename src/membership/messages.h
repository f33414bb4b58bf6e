#pragma once
// Membership messages, as specified in schema/membership.capnp: the membership part of a datagram,
// and the introductions exchanged over a link.
//
// SWIM: Das, Gupta, Motivala, "SWIM: Scalable Weakly-consistent Infection-style Process Group
// Membership Protocol" (2002); Lifeguard: Dadgar, Phillips, Currey (2018).

#include <cstdint>
#include <string>
#include <variant>
#include <vector>

#include "core/bytes.h"
#include "core/ids.h"
#include "core/stamp.h"
#include "membership/parts.h"
#include "membership/standing.h"
#include "membership/tokens.h"
#include "stability/membership_interval.h"

namespace starling::membership {

// A node's address, as "host:port". The pure layers treat it as opaque. A node that does not know
// its host's address sends only the port (":7381"), and peers use the source address of its link.
using Address = std::string;
inline bool has_host(const Address& address) {
  return !address.empty() && !address.starts_with(':');
}

enum class MemberState : std::uint8_t { alive, suspect, dead, left };

// Flags for the problems that a member reports about itself.
using Condition = std::uint16_t;
namespace condition {
inline constexpr Condition refuses_writes = 1;
inline constexpr Condition disk_low = 2;
inline constexpr Condition disk_full = 4;
inline constexpr Condition clock_off = 8;
inline constexpr Condition frozen = 16;
inline constexpr Condition behind = 32;
// The member has differed from most of its neighbours for half a minute.
inline constexpr Condition differs = 64;
// The member has not been compared with most of its neighbours for a minute.
inline constexpr Condition uncompared = 128;
// The following are reported only once all members run release 0.5.
// The member is low on disk space, and has enough dead records that a purge would help.
inline constexpr Condition needs_purge = 256;
// The member has long been unable to store what it is missing, and asks to be removed for a while.
inline constexpr Condition cannot_catch_up = 512;
// The member's rescue list has writes that the others have probably never received.
inline constexpr Condition has_unsent_rescued = 1024;
// The member has only ever reached one other, which is stuck, and leaves removals to that one.
inline constexpr Condition depends_on_stuck = 2048;

// With any of these, a member may not pass on the writes of others.
inline constexpr Condition cannot_forward = disk_low | disk_full | clock_off | frozen;
}
// Whether the member may be unable to store what it is missing.
inline bool is_behind_and_low(Condition reported) {
  return (reported & condition::behind) != 0 && (reported & condition::disk_low) != 0;
}

// The role of a member in a hub-and-spoke network: see node/overlay/dial_tests.h.
enum class Role : std::uint8_t {
  unknown,        // Also used when all members can connect to each other.
  hub,            // Spokes can connect to it.
  spoke,          // It can connect to a member that cannot connect back, as from behind NAT.
  temporary_hub,  // A spoke that stands in while no hub is reachable. Never stored.
};

// A temporary hub is a hub for the choice of links, and a spoke for whatever outlasts the outage.
constexpr Role acting_role(Role role) { return role == Role::temporary_hub ? Role::hub : role; }
constexpr Role permanent_role(Role role) {
  return role == Role::temporary_hub ? Role::spoke : role;
}

// One claim about one member. Within one incarnation left > dead > suspect > alive. A newer
// incarnation replaces an older one, and only the member itself raises it. Incarnations are
// compared modulo 2^64 (RFC 1982), so every claim can be refuted, however large its number.
struct MemberUpdate {
  core::NodeId id;
  MemberState state = MemberState::alive;
  std::uint64_t incarnation = 0;
  Address address;
  std::string name;
  // The node that found the member suspect or dead itself, not one that passes the claim on; zero
  // for alive and left. Without it, one accusation received twice would look like two witnesses.
  core::NodeId accuser;
  // The extra delay, in milliseconds, before the member's writes reach others because it syncs
  // later than usual. At most core::limits::sync_delay_max.
  std::uint16_t sync_later_ms = 0;
  Condition condition = 0;
  std::string site{};     // The member's `site` setting; may be empty.
  std::string release{};  // The version of the member's program.
  Role role = Role::unknown;
  friend bool operator==(const MemberUpdate&, const MemberUpdate&) = default;
};

// Claims over a link.
struct Claims {
  std::vector<MemberUpdate> updates{};
  // The hashes of all the sender's claims, or empty. The receiver answers with its own claims of
  // the parts that differ.
  PartHashes parts{};
  friend bool operator==(const Claims&, const Claims&) = default;
};

struct Ping {
  std::uint32_t sequence = 0;
  core::NodeId target;  // The node that is asked. Another node at that address does not answer.
  friend bool operator==(const Ping&, const Ping&) = default;
};
struct Ack {
  std::uint32_t sequence = 0;
  friend bool operator==(const Ack&, const Ack&) = default;
};

using Question = std::variant<std::monostate, Ping, Ack>;

// The membership part of one datagram.
struct Part {
  Question question;
  std::vector<MemberUpdate> updates;
  friend bool operator==(const Part&, const Part&) = default;
};

// A member has changed its key (key_line.h).
struct KeyChange {
  static constexpr core::Hlc unseen{~std::uint64_t{0}};

  std::uint64_t key = 0;    // The first eight bytes of the new key's hash.
  core::Hlc seen = unseen;  // When another member first learned of the new key.
  friend bool operator==(const KeyChange&, const KeyChange&) = default;
};

// The identity that a store had when it was found to be a copy. See images.h.
struct Image {
  // What is known about the copy. The numbers are stored.
  enum class Kind : std::uint8_t {
    copied,     // The store may only have been moved or cloned.
    ephemeral,  // It is in RAM or on a new overlay, so its host will start from the image again.
    reused,     // Its host has started from the image before, and may not always notice that.
  };

  core::NodeId id{};  // Zero: none.
  core::Bytes key{};  // SHA-256 of the public key.
  Kind kind = Kind::copied;
  friend bool operator==(const Image&, const Image&) = default;
};

// How to find a member. Used for display and for connecting; not covered by the roster hash.
struct Contact {
  core::NodeId id;
  std::string name{};
  Address address{};       // Empty when not known.
  core::Bytes key{};       // SHA-256 of its public key. Empty while it is not known.
  core::NodeId inviter{};  // The member that vouched for it; zero: none, or not known.
  std::vector<KeyChange> key_changes{};
  std::uint64_t invitation = 0;  // The id of its token, or of its host's last invitation; 0: none.
  VoterStanding standing{};
  Image image{};
  std::uint64_t host = 0;  // A hash of its setting `host_id`; 0: not known.
  friend bool operator==(const Contact&, const Contact&) = default;
};

struct RosterEntry {
  stability::MembershipInterval interval;
  std::string name{};
  Address address{};
  core::Bytes key{};
  core::NodeId inviter{};
  std::vector<KeyChange> key_changes{};
  std::uint64_t invitation = 0;
  VoterStanding standing{};
  Image image{};
  std::uint64_t host = 0;
  friend bool operator==(const RosterEntry&, const RosterEntry&) = default;
};

// The member on which a node was forgotten. For the log; not covered by the roster hash.
struct Removal {
  core::NodeId id;
  core::NodeId by;
  friend bool operator==(const Removal&, const Removal&) = default;
};

// One run of `forget --expel`. A roster contains it only after learning of that particular command.
// Expelling the same id again is a different expulsion.
struct Expulsion {
  // If `id` and `by` are zero, any host may have been expelled since the backup from which this
  // cluster was restored.
  core::NodeId id;
  core::NodeId by;
  std::uint64_t mark = 0;  // Random, and a secret from the expelled host.
  friend auto operator<=>(const Expulsion&, const Expulsion&) = default;
};

// The last key of a member that was removed as absent. Its host uses it to vouch for its next id.
struct ReturnKey {
  core::NodeId id;
  core::Bytes key{};                      // SHA-256 of the public key. Empty: revoked.
  std::string name{};                     // For display. Empty if it is revoked or superseded.
  std::vector<std::uint64_t> replaced{};  // Its last keys before that one, as in KeyChange::key.
  Image image{};                          // Only if `replaced` is empty.

  void revoke() { *this = {id}; }
  friend bool operator==(const ReturnKey&, const ReturnKey&) = default;
};

// A roster as it is sent. Members and forgotten ids are in order of ids.
struct RosterContents {
  std::vector<RosterEntry> entries{};  // One entry for each member.
  std::vector<stability::MembershipInterval> forgotten{};
  std::vector<Removal> removals{};
  std::vector<TokenEntry> tokens{};
  std::vector<Expulsion> expulsions{};
  std::vector<ReturnKey> return_keys{};
  bool is_upgraded = true;  // See Roster::is_upgraded.
  friend bool operator==(const RosterContents&, const RosterContents&) = default;
};

// Sent over a link when the link comes up and whenever roster hashes differ: the sender's position
// (stability/history_merge.h). All of it survives power loss at the sender.
struct Introduction {
  MemberUpdate self;
  core::Hlc horizon{};
  core::Hlc reach{};
  RosterContents roster{};
  core::Hlc seen{};  // The newest stamp of the receiver's id that the sender ever held; 0 if none.
  bool wants_answer = false;
  // The hashes of the sender's whole roster, or empty. If they are set, `roster` has only the
  // entries of `parts_sent`.
  PartHashes parts{};
  PartSet parts_sent = 0;
  bool is_current = false;
  friend bool operator==(const Introduction&, const Introduction&) = default;
};

}
