#pragma once
// The reports about one node: STARLING STATUS, METRICS, VERIFY and ADOPT. A stamp is given as
// "<milliseconds>+<logical>", and a cut in seconds since 1970. Ids and digests are hexadecimal.

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "api/fields.h"
#include "api/members.h"
#include "api/reasons.h"

namespace starling::api {

// The root of the Merkle tree at the newest cut.
struct TreeRoot {
  std::uint64_t count = 0;  // Of records.
  std::string digest{};
  STARLING_FIELDS(count, digest)
};

struct FirstSync {
  std::uint64_t records = 0;
  std::optional<std::uint64_t> expected{};  // An estimate of the total.
  std::string progress{};                   // For people.
  Omittable<Code<Reason>> progress_code{};
  STARLING_FIELDS(records, expected, progress, progress_code)
};

// The member that holds the horizon back.
struct HorizonHolder {
  std::string id{};
  std::string name{};
  std::uint64_t acknowledged = 0;  // The cut up to which it is known to be complete.
  std::int64_t held_ms = 0;
  std::string advice{};
  STARLING_FIELDS(id, name, acknowledged, held_ms, advice)
};

struct MaxTtl {
  std::uint64_t database = 0;
  std::uint64_t seconds = 0;
  // While a raise is pending: the new limit, and the members that have not confirmed it.
  Omittable<std::uint64_t> next_seconds{};
  Omittable<std::vector<std::string>> waits_for{};
  STARLING_FIELDS(database, seconds, next_seconds, waits_for)
};

// A host that was removed while it was offline, and may rejoin.
struct AbsentHost {
  std::string id{};
  std::string name{};
  STARLING_FIELDS(id, name)
};

// The node was restored from a backup, and has not joined its cluster yet.
struct RestoredNode {
  std::string advice{};
  STARLING_FIELDS(advice)
};

// How a satellite's read prefixes compare with those of its upstream.
enum class MirrorState : std::uint8_t { offline, catching_up, incomplete, in_sync };
constexpr auto spellings(MirrorState) {
  return std::to_array<std::string_view>({"offline", "catching_up", "incomplete", "in_sync"});
}

struct StreamBacklog {
  std::string stream{};
  std::uint64_t entries = 0;
  std::optional<std::int64_t> age_ms{};  // Of the oldest one.
  STARLING_FIELDS(stream, entries, age_ms)
};

// What a satellite has yet to upload.
struct Uploads {
  std::uint64_t entries = 0;
  std::uint64_t keys = 0;  // Under write prefixes.
  bool comparing = false;  // Further keys may differ; a comparison has yet to show that.
  std::optional<std::int64_t> age_ms{};  // Of the oldest write that waits. Null: none does.
  std::vector<StreamBacklog> streams{};
  // The present upstream has said what it holds. Otherwise the figures are from the last contact.
  bool confirmed = false;
  std::string problem{};  // A clause for people; empty: there is none.
  std::optional<std::string> problem_key{};
  bool needs_operator = false;  // Waiting will not solve the problem.
  // A member whose writes the download of a write prefix is waiting for.
  std::optional<std::string> lagging_member{};
  // How long ago. Null: there was none since the start.
  std::optional<std::int64_t> last_upload_ms{};
  STARLING_FIELDS(entries, keys, comparing, age_ms, streams, confirmed, problem, problem_key,
                  needs_operator, lagging_member, last_upload_ms)
};

// What a satellite reports about itself.
struct SatelliteStatus {
  Code<MirrorState> state{};
  std::string why_not_in_sync{};       // A clause for people; empty if it is in sync.
  bool needs_operator = false;         // It cannot link or download, and waiting will not help.
  std::string refusal{};               // By a member: "removed", "copied", ..., or "none".
  std::string name{};                  // Under which the members know it.
  std::optional<std::string> scope{};  // Null until it has reached an upstream.
  std::uint64_t database = 0;          // Of the prefixes.
  std::vector<std::string> read{};
  std::vector<std::string> send{};
  std::vector<std::string> write{};
  std::vector<std::string> loading{};  // The prefixes whose first download has not ended.
  std::vector<std::uint64_t> local_databases{};
  std::optional<std::string> upstream{};  // The name of the linked member.
  std::string upstream_address{};         // Without a link, the one that was tried last.
  // The time since the data was last known to equal the upstream's. Null: it never was.
  std::optional<std::int64_t> data_age_ms{};
  std::uint64_t records_stored = 0;  // Since the start.
  std::optional<Uploads> uploads{};  // Null if it has nothing that is uploaded.
  STARLING_FIELDS(state, why_not_in_sync, needs_operator, refusal, name, scope, database, read,
                  send, write, loading, local_databases, upstream, upstream_address, data_age_ms,
                  records_stored, uploads)

  bool is_in_sync() const { return state == MirrorState::in_sync; }
  // For readers who may not see the names of keys.
  void hide_prefixes() {
    read = send = write = loading = {};
    if (!uploads) return;
    uploads->streams = {};
    uploads->problem_key = {};
  }
};

// The fields of a status that are not metrics.
struct NodeState {
  std::string type = "status";
  std::string id{};
  std::string name{};
  std::string why_not_ready{};
  std::string refuses_writes{};  // The reason; empty: writes are accepted.
  std::string hlc{};             // Node time, as a stamp.
  std::optional<TreeRoot> root{};
  std::string roster_hash{};
  std::string version{};
  Omittable<FirstSync> first_sync{};
  std::string horizon{};  // A stamp.
  std::optional<HorizonHolder> horizon_held_by{};
  std::string completeness{};              // The node holds every record up to this stamp.
  std::uint64_t acknowledged = 0;          // A cut.
  std::optional<std::string> former_id{};  // The previous id of this store, while it is a member.
  std::vector<MaxTtl> max_ttl{};           // Only databases that have a limit.
  Omittable<std::string> stalled{};        // Why the node cannot catch up.
  Omittable<std::string> clock_problem{};
  Omittable<bool> removed{};  // The node has left its cluster, or was forgotten.
  Omittable<std::vector<AbsentHost>> absent{};
  Omittable<RestoredNode> restored{};
  std::vector<RefusedPeer> refused_peers{};
  Omittable<SatelliteStatus> satellite{};  // Only on a satellite.
  STARLING_FIELDS(type, id, name, why_not_ready, refuses_writes, hlc, root, roster_hash, version,
                  first_sync, horizon, horizon_held_by, completeness, acknowledged, former_id,
                  max_ttl, stalled, clock_problem, removed, absent, restored, refused_peers,
                  satellite)
};

// The gauges that the CLI reads. The daemon sends all that reports/catalogue.cc describes.
struct StatusGauges {
  std::uint64_t uptime_ms = 0;
  bool ready = false;
  bool in_first_sync = false;
  bool frozen = false;
  bool current = false;
  bool rejoining = false;
  std::uint64_t keys = 0;
  std::uint64_t elements = 0;
  std::uint64_t tombstones = 0;
  std::uint64_t expired_records = 0;
  std::uint64_t expired_bytes = 0;
  std::uint64_t dead_bytes = 0;
  std::uint64_t keep_deletes_bytes = 0;
  std::uint64_t keep_deletes_ms = 0;
  std::uint64_t tombstone_window_ms = 0;
  std::uint64_t leaves = 0;
  std::uint64_t cut = 0;
  std::uint64_t rescued_records = 0;
  std::uint64_t rescued_unmarked = 0;
  bool history_on = false;
  std::uint64_t history_reach_ms = 0;
  std::uint64_t history_hourly_reach_ms = 0;
  std::uint64_t history_daily_reach_ms = 0;
  std::uint64_t history_step_ms = 0;
  std::uint64_t history_bytes = 0;
  std::uint64_t history_gaps = 0;
  std::uint64_t sessions_open = 0;
  std::uint64_t roster_members = 0;
  std::uint64_t members_alive = 0;
  std::uint64_t members_equal = 0;
  std::uint64_t members_not_compared = 0;
  std::int64_t clock_lead_ms = 0;
  std::uint64_t horizon_age_ms = 0;
  std::uint64_t disk_free_bytes = 0;
  std::uint64_t disk_used_bytes = 0;
  std::uint64_t satellites_in_sync = 0;
  std::uint64_t satellites_behind = 0;
  std::uint64_t satellites_away = 0;
  STARLING_FIELDS(uptime_ms, ready, in_first_sync, frozen, current, rejoining, keys, elements,
                  tombstones, expired_records, expired_bytes, dead_bytes, keep_deletes_bytes,
                  keep_deletes_ms, tombstone_window_ms, leaves, cut, rescued_records,
                  rescued_unmarked, history_on, history_reach_ms, history_hourly_reach_ms,
                  history_daily_reach_ms, history_step_ms, history_bytes, history_gaps,
                  sessions_open, roster_members, members_alive, members_equal, members_not_compared,
                  clock_lead_ms, horizon_age_ms, disk_free_bytes, disk_used_bytes,
                  satellites_in_sync, satellites_behind, satellites_away)
};

// Likewise for the counters.
struct StatusCounters {
  std::uint64_t lost_below_horizon = 0;
  std::uint64_t rumours_applied = 0;
  std::uint64_t exchanged_in = 0;
  std::uint64_t conflicts = 0;
  STARLING_FIELDS(lost_below_horizon, rumours_applied, exchanged_in, conflicts)
};

// A status as the CLI reads it. The daemon fills in only the NodeState, and adds its metrics.
struct Status : NodeState, StatusGauges {
  StatusCounters counters{};

  void each_field(this auto& self, auto&& visitor) {
    self.NodeState::each_field(visitor);
    self.StatusGauges::each_field(visitor);
    visitor("counters", self.counters);
  }
};

// Null if the metric is unknown, or does not apply at present.
using MetricValue = std::variant<std::monostate, bool, std::int64_t, double>;

struct DescribedMetric {
  std::string name{};  // Its path in a status, such as "counters.rumours_sent".
  MetricValue value{};
  std::string unit{};
  std::string metric{};  // Its name for Prometheus.
  std::string label{};   // Such as "result=sent"; may be empty.
  std::string help{};
  STARLING_FIELDS(name, value, unit, metric, label, help)
};

struct MetricList {
  std::string type = "figures";
  std::vector<DescribedMetric> figures{};
  STARLING_FIELDS(type, figures)
};

// What one step of STARLING VERIFY has checked, and how much of it was damaged.
struct Verified {
  std::string type = "verify";
  std::uint64_t leaves = 0;
  std::uint64_t leaves_wrong = 0;
  std::uint64_t records = 0;
  std::uint64_t bytes = 0;
  std::uint64_t corrupt = 0;
  std::string cursor{};      // Where to continue; "0": nothing is left.
  std::uint64_t counts = 0;  // Keys whose elements were counted.
  std::uint64_t counts_wrong = 0;
  STARLING_FIELDS(type, leaves, leaves_wrong, records, bytes, corrupt, cursor, counts, counts_wrong)

  bool is_intact() const { return leaves_wrong == 0 && corrupt == 0 && counts_wrong == 0; }
};

struct Adopted {
  std::string type = "adopt";
  bool adopted = false;  // False: the node was up to date already.
  STARLING_FIELDS(type, adopted)
};

}
