#pragma once
// The reports about all members: STARLING MEMBERS, CHECK and SURVEY. A cut is given in seconds
// since 1970, in node time.

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/fields.h"
#include "api/reasons.h"

namespace starling::api {

// `left`: the daemon shut down cleanly. Its host is still a member.
enum class MemberState : std::uint8_t { alive, suspect, dead, left };
constexpr auto spellings(MemberState) {
  return std::to_array<std::string_view>({"alive", "suspect", "dead", "left"});
}

enum class MemberRole : std::uint8_t { unknown, hub, spoke, temporary_hub };
constexpr auto spellings(MemberRole) {
  return std::to_array<std::string_view>({"unknown", "hub", "spoke", "temporary_hub"});
}

// A condition that a member reports about itself.
enum class MemberProblem : std::uint8_t {
  refuses_writes,
  disk_low,
  disk_full,
  clock_off,
  frozen,
  behind,
  has_unsent_rescued,
  differs,
  uncompared,
};
constexpr auto spellings(MemberProblem) {
  return std::to_array<std::string_view>(
      {"refuses writes", "low on disk space", "disk full", "clock off", "frozen", "behind",
       "unsent writes on its rescue list", "differs from its neighbours",
       "not compared with its neighbours"});
}

// The traffic with one member since this node started.
struct LinkTraffic {
  std::uint64_t bytes_in = 0;
  std::uint64_t bytes_out = 0;
  std::optional<std::uint64_t> monthly_bytes{};  // An estimate.
  std::int64_t observed_ms = 0;
  STARLING_FIELDS(bytes_in, bytes_out, monthly_bytes, observed_ms)
};

// One member, as this node sees it.
struct Member {
  std::string id{};
  std::string name{};
  std::string address{};  // HOST:PORT at which it listens for peers.
  Code<MemberState> state{};
  bool self = false;
  bool in_roster = true;  // False: it is about to join, or was forgotten.
  bool counts_for_majority = true;
  std::string site{};
  bool linked = false;
  bool distant = false;  // It has no link to this node; other members carry its data.
  std::vector<Code<MemberProblem>> problems{};
  bool udp_blocked = false;
  bool tcp_blocked = false;
  std::string key_exchange{};  // "X25519MLKEM768"; empty without a link.
  std::string signature{};     // "ML-DSA-65"; likewise.
  std::string key{};           // SHA-256 of its public key; empty while it is not known.
  bool frozen = false;
  bool differs = false;        // Its newest comparable root differed from ours.
  bool outdated = false;       // `equal_at` is too old to count.
  std::string sync_problem{};  // Why the two are not converging, for people.
  Code<MemberRole> role{};
  std::optional<std::string> invited_by{};  // The id of a member.
  std::optional<std::int64_t> heard_ago_ms{};
  std::optional<std::uint64_t> equal_at{};       // The newest cut up to which both hold the same.
  std::optional<std::int64_t> offset_ms{};       // Its wall clock minus ours.
  std::optional<std::int64_t> clock_apart_ms{};  // Its node time minus ours, if that is too much.
  Omittable<std::string> release{};              // These two are known only with a link.
  Omittable<std::uint16_t> protocol{};
  Omittable<bool> metered{};  // These two are known only after some traffic.
  Omittable<LinkTraffic> traffic{};
  STARLING_FIELDS(id, name, address, state, self, in_roster, counts_for_majority, site, linked,
                  distant, problems, udp_blocked, tcp_blocked, key_exchange, signature, key, frozen,
                  differs, outdated, sync_problem, role, invited_by, heard_ago_ms, equal_at,
                  offset_ms, clock_apart_ms, release, protocol, metered, traffic)

  bool is_alive() const { return state == MemberState::alive; }
  bool has(MemberProblem problem) const { return std::ranges::contains(problems, Code{problem}); }
  bool is_called(std::string_view text) const {
    return text == name || text == id || text == address;
  }
};

// A node whose handshake with this node ended in a refusal.
struct RefusedPeer {
  std::string name{};  // Empty unless it has proved to be a member.
  std::string address{};
  std::string reason{};
  std::int64_t heard_ago_ms = 0;
  Omittable<Code<Reason>> reason_code{};
  STARLING_FIELDS(name, address, reason, heard_ago_ms, reason_code)
};

struct Members {
  std::string type = "members";
  std::uint64_t cut = 0;           // The newest that this node has applied.
  std::int64_t clock_lead_ms = 0;  // Node time minus the wall clock.
  bool in_first_sync = false;
  std::vector<Member> members{};  // This node first, then by name.
  std::vector<RefusedPeer> refused_peers{};
  STARLING_FIELDS(type, cut, clock_lead_ms, in_first_sync, members, refused_peers)
};

struct UnequalMember {
  std::string name{};
  std::string id{};
  std::string why{};
  STARLING_FIELDS(name, id, why)
};

// Whether every other member is alive, and was equal to this node when last compared.
struct SyncCheck {
  std::string type = "check";
  bool equal = false;
  std::uint64_t cut = 0;
  std::uint64_t others = 0;
  bool frozen = false;
  std::optional<std::uint64_t> equal_at{};  // The oldest such cut among the equal members.
  std::vector<UnequalMember> unequal{};
  STARLING_FIELDS(type, equal, cut, others, frozen, equal_at, unequal)
};

// How a member fares with the partner that holds a second copy of its writes.
struct SurveyedPair {
  std::optional<std::string> partner{};  // Its name.
  bool other_site = false;
  std::optional<double> coherence{};  // From 0 to 1; none without writes.
  std::uint64_t times_alone = 0;
  std::uint64_t alone_ms = 0;
  std::uint64_t answered_alone = 0;
  STARLING_FIELDS(partner, other_site, coherence, times_alone, alone_ms, answered_alone)
};

struct SurveyAnswer {
  std::optional<std::uint64_t> keys{};
  std::optional<std::uint64_t> tombstones{};
  std::optional<std::uint64_t> conflicts_last_hour{};
  std::optional<std::uint64_t> disk_used_percent{};
  std::optional<std::uint64_t> record_lag_p99_ms{};
  std::optional<std::uint64_t> uptime_ms{};
  std::optional<Verbatim<SurveyedPair>> pairs{};
  STARLING_FIELDS(keys, tombstones, conflicts_last_hour, disk_used_percent, record_lag_p99_ms,
                  uptime_ms, pairs)
};

struct SurveyedMember {
  std::string name{};
  std::string id{};
  bool answered = false;
  Flat<SurveyAnswer> answer{std::nullopt};
  STARLING_FIELDS(name, id, answered, answer)
};

struct Survey {
  std::string type = "survey";
  std::vector<SurveyedMember> members{};
  STARLING_FIELDS(type, members)
};

}
