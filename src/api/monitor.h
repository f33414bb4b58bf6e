#pragma once
// The reply to STARLING MONITOR, which the live page, `starling top` and `starling doctor` show.

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/fields.h"
#include "api/keys.h"
#include "api/members.h"
#include "api/rules.h"
#include "api/status.h"

namespace starling::api {

enum class Level : std::uint8_t { ok, warning, failure };
constexpr auto spellings(Level) {
  return std::to_array<std::string_view>({"ok", "warning", "failure"});
}

// The health of one topic, in a sentence.
struct Finding {
  std::string topic{};  // One stable word.
  Code<Level> level{};
  std::string text{};
  std::string fix{};  // Empty if all is well.
  STARLING_FIELDS(topic, level, text, fix)
};

struct MonitoredNode {
  std::string id{};
  std::string name{};
  std::string version{};
  std::int64_t uptime_ms = 0;
  bool ready = false;
  std::string why_not_ready{};
  bool frozen = false;
  bool current = false;
  std::string refuses_writes{};  // The reason; empty if it accepts writes.
  STARLING_FIELDS(id, name, version, uptime_ms, ready, why_not_ready, frozen, current,
                  refuses_writes)
};

// The daemon sends every metric of its catalogue. These two structs name the ones that the CLI
// reads, and the catalogue explains them. An empty value is unknown.
struct MonitorGauges {
  std::optional<std::int64_t> keys{};
  std::optional<std::int64_t> tombstones{};
  std::optional<std::int64_t> peers_linked{};
  std::optional<std::int64_t> sessions_open{};
  std::optional<std::int64_t> conflicts_last_hour{};
  std::optional<std::int64_t> clock_offset_max_ms{};
  Omittable<std::optional<std::int64_t>> record_lag_p50_ms{};  // Null: no peer has pushed a write.
  std::optional<std::int64_t> record_lag_p99_ms{};
  std::optional<std::int64_t> oldest_unacknowledged_write_ms{};
  bool history_on = true;
  std::optional<std::int64_t> history_reach_ms{};
  std::optional<std::int64_t> history_daily_reach_ms{};
  std::optional<std::int64_t> resident_bytes{};
  std::optional<double> disk_free_ratio{};
  STARLING_FIELDS(keys, tombstones, peers_linked, sessions_open, conflicts_last_hour,
                  clock_offset_max_ms, record_lag_p50_ms, record_lag_p99_ms,
                  oldest_unacknowledged_write_ms, history_on, history_reach_ms,
                  history_daily_reach_ms, resident_bytes, disk_free_ratio)
};

struct MonitorCounters {
  std::optional<std::int64_t> future_records{};
  std::uint64_t peer_bytes_in = 0;
  std::uint64_t peer_bytes_out = 0;
  STARLING_FIELDS(future_records, peer_bytes_in, peer_bytes_out)
};

struct SampledKey {
  Flat<Key> key{};
  std::string what{};  // How it differs, and which side wins.
  STARLING_FIELDS(key, what)
};

// The last comparison of this node with a member.
struct MemberDifference {
  std::uint64_t keys = 0;                   // Keys whose difference is visible to clients.
  std::uint64_t invisible = 0;              // Keys that differ only in their internal records.
  bool partial = false;                     // More keys differ than were counted.
  std::optional<std::int64_t> oldest_ms{};  // The age of the oldest difference.
  std::int64_t compared_ago_ms = 0;
  std::vector<std::uint32_t> cells{};  // `keys` by equal slices of the key space, in key order.
  std::vector<SampledKey> sample{};
  STARLING_FIELDS(keys, invisible, partial, oldest_ms, compared_ago_ms, cells, sample)
};

// Whether a member holds the same data as this node.
enum class SyncVerdict : std::uint8_t { equal, differs, unknown };
constexpr auto spellings(SyncVerdict) {
  return std::to_array<std::string_view>({"equal", "differs", "unknown"});
}

struct MonitoredMember {
  Flat<Member> member{};  // Here, `invited_by` is a name instead of an id.
  Code<SyncVerdict> verdict{};
  bool long_gone = false;                    // No node has heard from it for days.
  std::optional<std::int64_t> unequal_ms{};  // The time since it was last equal, unless it is now.
  std::optional<std::int64_t> rtt_ms{};
  std::optional<MemberDifference> difference{};
  STARLING_FIELDS(member, verdict, long_gone, unequal_ms, rtt_ms, difference)
};

struct MonitoredMembers {
  std::int64_t total = 0;
  std::int64_t alive = 0;
  std::int64_t suspect = 0;
  std::int64_t dead = 0;
  std::int64_t left = 0;
  std::int64_t equal = 0;
  std::int64_t differ = 0;
  std::vector<MonitoredMember> worst{};  // Other members, those that need attention first.
  STARLING_FIELDS(total, alive, suspect, dead, left, equal, differ, worst)
};

// The maximum of each count over all members.
struct LargestDifference {
  std::uint64_t keys = 0;
  std::vector<std::uint32_t> cells{};
  STARLING_FIELDS(keys, cells)
};

struct RecentConflict {
  Flat<Key> key{};  // Without the element's name, which may be a secret.
  std::uint64_t found_ms = 0;
  std::string lost_origin{};
  std::string won_origin{};
  STARLING_FIELDS(key, found_ms, lost_origin, won_origin)
};

// A line about specifications, voters, pairs or anchors.
struct AssuranceLine {
  std::string label{};
  std::string text{};
  STARLING_FIELDS(label, text)
};

struct Monitor {
  std::string type = "monitor";
  std::int64_t time_ms = 0;
  MonitoredNode node{};
  std::vector<Finding> findings{};
  MonitorGauges figures{};
  MonitorCounters counters{};
  MonitoredMembers members{};
  std::optional<LargestDifference> difference{};  // Empty until a member that differs is compared.
  std::optional<HorizonHolder> horizon_held_by{};
  bool rejoining = false;
  std::vector<RefusedPeer> refused_peers{};
  std::vector<RecentConflict> conflicts{};  // The newest first.
  std::vector<AssuranceLine> assurance{};
  std::optional<RulesSummary> rules{};
  Omittable<SatelliteStatus> satellite{};  // Only on a satellite.
  STARLING_FIELDS(type, time_ms, node, findings, figures, counters, members, difference,
                  horizon_held_by, rejoining, refused_peers, conflicts, assurance, rules, satellite)
};

}
