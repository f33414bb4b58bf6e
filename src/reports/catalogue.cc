#include "reports/catalogue.h"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstdlib>
#include <numeric>
#include <type_traits>

#include "core/assert.h"
#include "policy/outlook.h"
#include "reports/findings.h"

namespace starling::reports {
namespace {

using membership::MemberState;
using node::Counters;
using node::MemberStatus;
using node::Status;
using satellite::MirrorStatus;
using satellite::UploadStatus;
using Number = std::optional<double>;

Number number(core::Duration value) { return std::chrono::duration<double>{value}.count(); }
Number number(const std::optional<core::Duration>& value) {
  return value ? number(*value) : std::nullopt;
}
template <typename Value>
  requires std::is_arithmetic_v<Value>
Number number(Value value) {
  return static_cast<double>(value);
}

// ---- ways to read a metric

template <auto member>
Number status(const Measurements& from) {
  return number(from.node.*member);
}
template <auto member>
Number counter(const Measurements& from) {
  return number(from.node.counters.*member);
}
template <auto member>
Number daemon(const Measurements& from) {
  return number(from.daemon.*member);
}
template <auto member>
Number anchor_metric(const Measurements& from) {
  return from.daemon.anchors ? number(*from.daemon.anchors.*member) : std::nullopt;
}
template <auto both, auto direction>
Number traffic(const Measurements& from) {
  return number((from.daemon.*both).*direction);
}
// Sums over the databases: the system's documents are left out.
template <auto member>
Number in_databases(const Measurements& from) {
  const auto& records = from.node.*member;
  return number(std::accumulate(records.begin(), records.begin() + core::databases, 0UL));
}
template <MemberState state>
Number members(const Measurements& from) {
  return number(std::ranges::count(from.node.members, state, &MemberStatus::state));
}
template <auto holds>
Number members_that(const Measurements& from) {
  return number(std::ranges::count_if(from.node.members, holds));
}

template <auto member>
Number of_history(const Measurements& from) {
  return number(from.node.history.*member);
}
template <ports::Family family>
Number history_reach(const Measurements& from) {
  const auto& kept = from.node.history;
  const auto now = from.node.hlc.ms() / 1000;
  return number(kept.is_on ? now - std::min(now, kept.reach[std::to_underlying(family)].second)
                           : 0);
}

template <std::uint64_t policy::Outlook::* field>
Number of_outlook(const Measurements& from) {
  return from.daemon.outlook ? number(from.daemon.outlook->*field) : Number{};
}
template <policy::Forecast policy::Outlook::* field>
Number in_an_hour(const Measurements& from) {
  return from.daemon.outlook ? number((from.daemon.outlook->*field).in_an_hour) : Number{};
}
template <policy::Result result>
Number rules_with(const Measurements& from) {
  if (!from.daemon.outlook) return {};
  return number(std::ranges::count(from.daemon.outlook->standings, result, [](const auto& one) {
    return one.compliance.result(one.specification.threshold);
  }));
}
Number score_in_an_hour(const Measurements& from) {
  if (!from.daemon.outlook || from.daemon.outlook->standings.empty()) return {};
  std::uint64_t least = 1000;
  for (const auto& one : from.daemon.outlook->standings)
    least = std::min(least, one.in_an_hour.proven.value_or(0));
  return static_cast<double>(least) / 1000;
}
Number pop_overlaps(const Measurements& from) { return number(from.daemon.pop_overlaps.size()); }
Number disk_full_in(const Measurements& from) {
  const auto* const outlook = from.daemon.outlook;
  return outlook && outlook->disk_full_in ? number(outlook->disk_full_in->least * 3600) : Number{};
}

template <std::uint64_t VoterMetrics::* field>
Number of_voters(const Measurements& from) {
  return from.daemon.voters ? number(*from.daemon.voters.*field) : Number{};
}

template <std::uint64_t SatelliteMetrics::* field>
Number of_satellites(const Measurements& from) {
  return number(from.daemon.satellites.value_or(SatelliteMetrics{}).*field);
}
Number last_upload_age(const Measurements& from) {
  return from.daemon.satellites ? number(from.daemon.satellites->last_upload_ago) : Number{};
}
template <auto direction>
Number satellite_bytes(const Measurements& from) {
  return number(from.daemon.satellites.value_or(SatelliteMetrics{}).traffic.*direction);
}

template <auto member>
Number of_own_pair(const Measurements& from) {
  return from.node.pairs.is_in_use() ? number(from.node.pairs.day.*member) : std::nullopt;
}
Number own_coherence(const Measurements& from) {
  const auto share = from.node.pairs.day.per_million();
  return share ? Number{static_cast<double>(*share) / 1e6} : std::nullopt;
}
template <auto member>
Number of_fleet_pairs(const Measurements& from) {
  return from.daemon.pairs ? number(*from.daemon.pairs.*member) : std::nullopt;
}
template <auto member>
Number fleet_coherence(const Measurements& from) {
  return from.daemon.pairs ? *from.daemon.pairs.*member : std::nullopt;
}
Number points_lost(const Measurements& from) {
  return number(lost_points(from.node.history).size());
}

Number metered_monthly_bytes(const Measurements& from) {
  Number sum;
  for (const auto& [peer, cost] : from.daemon.link_costs) {
    if (cost.is_metered && cost.monthly_bytes) sum = sum.value_or(0) + *number(*cost.monthly_bytes);
  }
  return sum;
}
Number members_apart(const Measurements& from) {
  return number(std::ranges::count_if(
      from.node.members, [](const auto& member) { return member.clock_gap.has_value(); }));
}
Number clock_offset_max(const Measurements& from) {
  std::int64_t largest_ms = 0;
  for (const auto& member : from.node.members) {
    largest_ms = std::max(largest_ms, std::abs(member.offset_ms.value_or(0)));
  }
  return number(core::Duration{std::chrono::milliseconds{largest_ms}});
}
Number clock_lead(const Measurements& from) {
  return number(core::Duration{std::chrono::milliseconds{from.node.clock_lead_ms}});
}
Number disk_free_ratio(const Measurements& from) {
  const auto& disk = from.node;
  if (disk.disk_total_bytes == 0) return std::nullopt;
  return static_cast<double>(disk.disk_free_bytes) / static_cast<double>(disk.disk_total_bytes);
}
Number horizon_held(const Measurements& from) {
  return from.node.held_by ? number(from.node.held_by->held_for) : std::nullopt;
}

template <auto member>
Number of_mirror(const Measurements& from) {
  return from.node.satellite ? number(*from.node.satellite.*member) : Number{};
}
template <auto holds>
Number mirror_that(const Measurements& from) {
  return from.node.satellite ? number(holds(*from.node.satellite)) : Number{};
}
template <auto figure>
Number of_uploads(const Measurements& from) {
  return from.node.uploads ? number(std::invoke(figure, *from.node.uploads)) : Number{};
}
std::uint64_t backlog_entries(const UploadStatus& uploads) { return uploads.backlog.entries; }
std::uint64_t backlog_keys(const UploadStatus& uploads) { return uploads.backlog.keys; }
core::Duration backlog_age(const UploadStatus& uploads) {
  return uploads.age.value_or(core::Duration{});
}
bool is_blocked(const UploadStatus& uploads) { return uploads.is_blocked(); }
bool has_link(const MirrorStatus& mirror) { return mirror.state != MirrorStatus::State::offline; }
bool is_in_sync(const MirrorStatus& mirror) { return mirror.state == MirrorStatus::State::in_sync; }
std::size_t prefixes_loading(const MirrorStatus& mirror) { return mirror.loading.size(); }

// ---- ways to write a row

using Read = Number (*)(const Measurements&);
struct Series {
  std::string_view family;
  std::string_view label;
};

constexpr Metric gauge(std::string_view name, Unit unit, std::string_view help, Read read) {
  return {name, false, unit, help, {}, {}, read};
}
constexpr Metric gauge(std::string_view name, Unit unit, Series series, std::string_view help,
                       Read read) {
  return {name, false, unit, help, series.family, series.label, read};
}
constexpr Metric total(std::string_view name, std::string_view help, Read read) {
  return {name, true, Unit::count, help, {}, {}, read};
}
constexpr Metric total(std::string_view name, Series series, std::string_view help, Read read) {
  return {name, true, Unit::count, help, series.family, series.label, read};
}

constexpr Metric all_metrics[] = {
    gauge("uptime", Unit::duration, "Time since the process started.", status<&Status::uptime>),
    gauge("ready", Unit::flag,
          "1 if the node is ready; 0 while it is starting or catching up, or once it learns that "
          "it was forgotten.",
          [](const Measurements& from) { return number(from.node.is_ready()); }),
    gauge("in_first_sync", Unit::flag,
          "1 after the node joins a cluster, until it has caught up with a ready member.",
          [](const Measurements& from) { return number(from.node.first_sync.has_value()); }),
    gauge("frozen", Unit::flag, "1 while replication is paused by `starling node freeze`.",
          status<&Status::is_frozen>),
    gauge("current", Unit::flag,
          "1 if this node holds all records below the horizon, 0 if it is behind.",
          status<&Status::is_current>),

    // Data.
    gauge("keys", Unit::count, "Number of keys, of all types.", in_databases<&Status::keys>),
    gauge("elements", Unit::count,
          "Collection elements and per-node counter shares, including some that are awaiting "
          "removal.",
          [](const Measurements& from) { return number(from.node.live_records[core::elements]); }),
    gauge("pending_sweeps", Unit::count,
          "Keys whose elements are being counted or removed in the background.",
          status<&Status::pending_sweeps>),
    gauge("keys_with_expiry", Unit::count, "Records that have a TTL.",
          in_databases<&Status::expiring_records>),
    gauge("siblings", Unit::count,
          "Concurrent writes kept by a conflict rule until a later write supersedes them.",
          [](const Measurements& from) { return number(from.node.live_records[core::siblings]); }),
    gauge("tombstones", Unit::count,
          "Number of tombstones. Each is kept for the tombstone window, and until all members have "
          "it.",
          status<&Status::tombstones>),
    gauge("tombstone_bytes", Unit::bytes, "Total size of the tombstones in the store.",
          status<&Status::tombstone_bytes>),
    gauge("expired_records", Unit::count, "Expired records that have not been purged yet.",
          status<&Status::expired_records>),
    gauge("expired_bytes", Unit::bytes,
          "Estimated size of the expired records, and of the elements of expired keys.",
          status<&Status::expired_bytes>),
    gauge("dead_bytes", Unit::bytes,
          "Estimated size of tombstones and expired data. It counts against keep_deletes_bytes.",
          status<&Status::dead_bytes>),
    gauge("keep_deletes_bytes", Unit::bytes, "Value of the keep_deletes_bytes setting.",
          status<&Status::keep_deletes_bytes>),
    gauge("keep_deletes", Unit::duration, "Value of the keep_deletes setting.",
          status<&Status::keep_deletes>),
    gauge(
        "tombstone_window", Unit::duration,
        "Effective tombstone window: no delete newer than this has been purged. It is shorter than "
        "keep_deletes if a member runs out of space for tombstones or has a shorter setting.",
        status<&Status::tombstone_window>),
    gauge("records_loaded", Unit::count, "Records read since startup to build the Merkle index.",
          status<&Status::records_loaded>),
    gauge("leaves", Unit::count, "Number of leaves in the Merkle index.", status<&Status::leaves>),
    gauge("tree_bytes", Unit::bytes, "Memory used by the Merkle index.",
          status<&Status::tree_bytes>),
    gauge("sketch_bytes", Unit::bytes,
          "Memory used by the repair sketch, or 0 if the sketch is disabled.",
          status<&Status::sketch_bytes>),
    gauge("sketch_complete", Unit::flag, "1 when the sketch covers all records.",
          status<&Status::is_sketch_complete>),
    gauge("cut", Unit::time, "Time of the newest cut of the Merkle index.",
          [](const Measurements& from) { return number(from.node.cut.second); }),
    gauge("settling_versions", Unit::count,
          "Recent changes that are kept to compute Merkle roots at older cuts.",
          status<&Status::settling_versions>),
    gauge("rescued_records", Unit::count,
          "Unsent records on the rescue list that are awaiting an operator's decision.",
          status<&Status::rescued_records>),
    gauge("rescued_unmarked", Unit::count,
          "Other records on the rescue list, which the members have probably deleted.",
          status<&Status::rescued_unmarked>),

    // The history.
    gauge("history_on", Unit::flag,
          "1 if this node keeps a history of overwritten and deleted values.",
          of_history<&node::HistoryStatus::is_on>),
    gauge("history_reach", Unit::duration,
          "How far back the history goes at one-second resolution.",
          history_reach<ports::Family::seconds>),
    gauge("history_hourly_reach", Unit::duration,
          "How far back the history goes at hourly resolution.",
          history_reach<ports::Family::hours>),
    gauge("history_daily_reach", Unit::duration,
          "How far back the history covers every midnight (UTC) and restore point.",
          history_reach<ports::Family::days>),
    gauge("history_step", Unit::duration,
          "Resolution at which the history is currently recorded. The interval grows under load.",
          of_history<&node::HistoryStatus::step_seconds>),
    gauge("history_bytes", Unit::bytes, "Disk space used by the history.",
          of_history<&node::HistoryStatus::bytes>),
    gauge("history_gaps", Unit::count,
          "Number of periods in which this node missed some writes from another member.",
          of_history<&node::HistoryStatus::gaps>),
    gauge("restore_points_lost", Unit::count,
          "Restore points that this node's history no longer covers.", points_lost),

    // Writes on two hosts. The metrics of the fleet exist while a live view is open.
    gauge(
        "coherence", Unit::ratio,
        "Fraction of this node's writes in the last 24 hours that a second node confirmed in time.",
        own_coherence),
    gauge("times_alone", Unit::count,
          "Number of periods in the last 24 hours when no second node confirmed this node's writes "
          "in time.",
          of_own_pair<&node::CoherenceTally::times_alone>),
    gauge("answered_alone", Unit::count,
          "Writes in the last 24 hours that required a second node but were acknowledged without "
          "one.",
          of_own_pair<&node::CoherenceTally::answered_alone>),
    gauge("fleet_with_partner", Unit::count, "Members that had a partner in the last survey.",
          of_fleet_pairs<&FleetPairs::with_partner>),
    gauge("fleet_pairs_answered", Unit::count,
          "Members that reported their partner and coherence in the last survey.",
          of_fleet_pairs<&FleetPairs::answered>),
    gauge("fleet_times_alone", Unit::count, "Sum of times_alone in the last survey.",
          of_fleet_pairs<&FleetPairs::times_alone>),
    gauge("fleet_coherence_least", Unit::ratio, "Lowest coherence in the last survey.",
          fleet_coherence<&FleetPairs::coherence_least>),
    gauge("fleet_coherence_median", Unit::ratio, "Median coherence in the last survey.",
          fleet_coherence<&FleetPairs::coherence_median>),

    // What waits.
    gauge("settling_bytes", Unit::bytes, {"queue_bytes", "queue=settling"},
          "Bytes waiting, by queue.", status<&Status::settling_bytes>),
    gauge("unsynced_bytes", Unit::bytes, {"queue_bytes", "queue=unsynced"}, "",
          status<&Status::unsynced_bytes>),
    gauge("rumour_log_bytes", Unit::bytes, {"queue_bytes", "queue=rumours"}, "",
          status<&Status::rumour_log_bytes>),
    gauge("link_queue_bytes", Unit::bytes, {"queue_bytes", "queue=links"}, "",
          daemon<&Daemon::link_queue_bytes>),
    gauge("oldest_unacknowledged_write", Unit::duration,
          "Age of the oldest local write that some member has not yet acknowledged, or 0 if there "
          "is none.",
          [](const Measurements& from) {
            return number(from.node.oldest_unacknowledged.value_or(core::Duration{}));
          }),
    gauge("record_lag_p50", Unit::duration,
          "Median delay between a write on another member and its arrival at this node, over the "
          "last few minutes. Includes the offset between the two clocks.",
          status<&Status::record_lag_p50>),
    gauge("record_lag_p99", Unit::duration,
          "99th percentile of the delay between a write on another member and its arrival here.",
          status<&Status::record_lag_p99>),
    gauge("pending_calls", Unit::count, "Client requests that are waiting to run.",
          status<&Status::pending_calls>),
    gauge("waits", Unit::count, "Clients blocked in WAIT.", status<&Status::waits>),
    gauge("sessions_open", Unit::count, "Open sessions with peers, in both directions.",
          status<&Status::sessions_open>),

    gauge("repair_rate_bytes", Unit::bytes,
          "Current bandwidth limit for repair, in bytes per second. With repair_rate = \"auto\", "
          "the limit drops while the node is busy serving clients.",
          status<&Status::repair_rate>),

    // Members.
    gauge("roster_members", Unit::count, "Members on the roster, including this node.",
          status<&Status::roster_members>),
    gauge("forgotten_ids", Unit::count,
          "Node ids removed from the roster. They are remembered permanently, and their number is "
          "limited.",
          status<&Status::forgotten_ids>),
    gauge("members_alive", Unit::count, {"members", "state=alive"},
          "Members by state, including this node.", members<MemberState::alive>),
    gauge("members_suspect", Unit::count, {"members", "state=suspect"}, "",
          members<MemberState::suspect>),
    gauge("members_dead", Unit::count, {"members", "state=dead"}, "", members<MemberState::dead>),
    gauge("members_left", Unit::count, {"members", "state=left"}, "", members<MemberState::left>),
    gauge("members_equal", Unit::count,
          "Peers confirmed to be in sync with this node within the last minute.",
          members_that<&MemberStatus::is_equal>),
    gauge("members_not_compared", Unit::count,
          "Live peers that are neither confirmed to be in sync nor known to differ.",
          members_that<&MemberStatus::is_uncompared>),
    gauge("members_apart", Unit::count,
          "Peers whose node time remains more than a minute apart from this node's, which "
          "prevents their data from converging.",
          members_apart),
    gauge("peers_linked", Unit::count, "Peers with an open connection.",
          members_that<&MemberStatus::is_linked>),
    gauge("clock_offset_max", Unit::duration,
          "Largest difference between a peer's wall clock and this host's.", clock_offset_max),
    gauge("clock_lead", Unit::duration,
          "How far node time, which stamps and TTLs use, is ahead of this host's wall clock. "
          "Negative if it is behind.",
          clock_lead),
    gauge(
        "clock_confirmed", Unit::flag,
        "1 if another member has confirmed this node's time since the last restart or clock jump.",
        status<&Status::is_clock_confirmed>),

    // A satellite and its upstream.
    gauge("upstream_linked", Unit::flag, "On a satellite: 1 while it has a link to a member.",
          mirror_that<has_link>),
    gauge("upstream_in_sync", Unit::flag,
          "On a satellite: 1 if its upstream has confirmed within 45 seconds that it has all "
          "changes.",
          mirror_that<is_in_sync>),
    gauge("upstream_data_age", Unit::duration,
          "On a satellite: time since its data was last known to equal the upstream's.",
          of_mirror<&MirrorStatus::data_age>),
    gauge("upstream_prefixes_loading", Unit::count,
          "On a satellite: prefixes whose first download has not finished.",
          mirror_that<prefixes_loading>),
    total("upstream_comparisons", "On a satellite: comparisons of its prefixes with an upstream.",
          of_mirror<&MirrorStatus::comparisons>),
    total("upstream_records_stored", {"upstream_records", "result=stored"},
          "On a satellite: records downloaded, and records removed because the upstream no longer "
          "has them.",
          of_mirror<&MirrorStatus::records_stored>),
    total("upstream_records_removed", {"upstream_records", "result=removed"}, "",
          of_mirror<&MirrorStatus::records_removed>),
    gauge("upload_backlog_entries", Unit::count,
          "On a satellite: stream entries that no member has confirmed.",
          of_uploads<backlog_entries>),
    gauge("upload_backlog_keys", Unit::count,
          "On a satellite: keys under write prefixes that are known to have unconfirmed changes.",
          of_uploads<backlog_keys>),
    gauge(
        "upload_backlog_age", Unit::duration,
        "On a satellite: age of the oldest write that no member has confirmed; 0 if there is none.",
        of_uploads<backlog_age>),
    gauge("upload_blocked", Unit::flag,
          "On a satellite: 1 while some uploads are refused or stopped. starling doctor says why.",
          of_uploads<is_blocked>),
    total("upload_entries", "On a satellite: stream entries that a member has confirmed.",
          of_uploads<&UploadStatus::entries_sent>),

    // The horizon.
    gauge("horizon_age", Unit::duration,
          "Age of the horizon. Tombstones older than the horizon can be purged.",
          status<&Status::horizon_age>),
    gauge("horizon_held", Unit::duration,
          "How long one member has held the horizon back, as seen by this node.", horizon_held),
    gauge("rejoining", Unit::flag,
          "1 while this node has a new id and has not reached another member.",
          status<&Status::is_joiner>),
    total("purged", "Tombstones and expired records purged below the horizon.",
          counter<&Counters::purged>),
    total("expired", "Expired records purged below the horizon.", counter<&Counters::expired>),
    total("lost_below_horizon",
          "Records below the horizon that this node had to fetch from a peer even though neither "
          "node was behind. This indicates that one of them lost data.",
          counter<&Counters::lost_below_horizon>),
    total("counter_rollbacks",
          "Incoming counter updates showing that a node ran on an old copy of its data, such as a "
          "snapshot. Increments may have been lost.",
          counter<&Counters::counter_rollbacks>),

    // Writes, and their way to the peers.
    total("local_writes", "Writes accepted from clients.", counter<&Counters::local_writes>),
    total("refused_calls", "Client requests that the node refused.",
          counter<&Counters::refused_calls>),
    total("rumours_sent", {"rumours", "result=sent"},
          "Recent writes (rumours) sent to or received from peers, by result.",
          counter<&Counters::rumours_sent>),
    total("rumours_resent", {"rumours", "result=resent"}, "", counter<&Counters::rumours_resent>),
    total("rumours_acknowledged", {"rumours", "result=acknowledged"}, "",
          counter<&Counters::rumours_acknowledged>),
    total("rumours_declined", {"rumours", "result=declined"}, "",
          counter<&Counters::rumours_declined>),
    total("rumours_applied", {"rumours", "result=applied"}, "",
          counter<&Counters::rumours_applied>),
    total("rumours_known", {"rumours", "result=known"}, "", counter<&Counters::rumours_known>),
    total("rumours_refused", {"rumours", "result=refused"}, "",
          counter<&Counters::rumours_refused>),
    total("rumours_missed", {"rumours", "result=missed"}, "", counter<&Counters::rumours_missed>),
    total("rumours_skipped", {"rumours", "result=skipped"}, "",
          counter<&Counters::rumours_skipped>),
    total("rumours_forwarded", {"rumours", "result=forwarded"}, "",
          counter<&Counters::rumours_forwarded>),
    total("rumours_not_forwarded", {"rumours", "result=not_forwarded"}, "",
          counter<&Counters::rumours_not_forwarded>),
    total("rumours_twice", {"rumours", "result=twice"}, "", counter<&Counters::rumours_twice>),
    total("publications_sent", {"publications", "result=sent"},
          "Pub/sub messages exchanged with other members, by result.",
          counter<&Counters::publications_sent>),
    total("publications_received", {"publications", "result=received"}, "",
          counter<&Counters::publications_received>),
    total("publications_dropped", {"publications", "result=dropped"}, "",
          counter<&Counters::publications_dropped>),
    total("heartbeats_sent", {"heartbeats", "direction=out"}, "Heartbeats sent and received.",
          counter<&Counters::heartbeats_sent>),
    total("heartbeats_received", {"heartbeats", "direction=in"}, "",
          counter<&Counters::heartbeats_received>),
    total("heartbeats_foreign",
          "Heartbeats that could not be compared, because the peer has a different roster, horizon "
          "or digest version.",
          counter<&Counters::heartbeats_foreign>),

    // Repair.
    total("sessions_equal", {"sessions", "result=equal"},
          "Repair sessions started by this node, by outcome.", counter<&Counters::sessions_equal>),
    total("sessions_repaired", {"sessions", "result=repaired"}, "",
          counter<&Counters::sessions_repaired>),
    total("sessions_failed", {"sessions", "result=failed"}, "",
          counter<&Counters::sessions_failed>),
    total(
        "coverage_proofs",
        "Repairs and deltas that confirmed, despite ongoing writes, that no records were missing.",
        counter<&Counters::coverage_proofs>),
    total("compares", "Comparisons started by diff.", counter<&Counters::compares>),
    total("exchanged_in", {"exchange_records", "direction=in"}, "Records transferred by repair.",
          counter<&Counters::exchanged_in>),
    total("exchanged_out", {"exchange_records", "direction=out"}, "",
          counter<&Counters::exchanged_out>),
    total("exchanged_known", "Records received by repair that this node already had.",
          counter<&Counters::exchanged_known>),
    total("exchange_bytes_in", {"exchange_bytes", "direction=in"},
          "Bytes of records transferred by repair.", counter<&Counters::exchange_bytes_in>),
    total("exchange_bytes_out", {"exchange_bytes", "direction=out"}, "",
          counter<&Counters::exchange_bytes_out>),
    total("descent_bytes", "Bytes sent and received to find differences.",
          counter<&Counters::descent_bytes>),

    // Faults of data.
    total("future_records", "Records rejected because their stamps were ahead of node time.",
          counter<&Counters::future_records>),
    total("conflicts", "Writes that lost to a concurrent write; see `starling conflicts list`.",
          counter<&Counters::conflicts>),
    total("conflicts_combined", "Conflicts in which a conflict rule kept both writes.",
          counter<&Counters::conflicts_combined>),
    gauge("conflicts_last_hour", Unit::count, "Conflicts detected in the last hour.",
          status<&Status::conflicts_last_hour>),
    gauge("conflict_alarm", Unit::count,
          "Value of the `conflict_alarm` setting: the number of conflicts per hour that triggers a "
          "warning, or 0 if the warning is disabled.",
          status<&Status::conflict_alarm>),
    total("same_stamp_conflicts",
          "Different records with the same stamp. This should never happen.",
          counter<&Counters::same_stamp_conflicts>),
    total("corrupt_records", {"corrupt_records", "where=store"},
          "Corrupt records, by where they were found.", counter<&Counters::corrupt_records>),
    total("corrupt_received", {"corrupt_records", "where=received"}, "",
          counter<&Counters::corrupt_received>),
    total("scrubbed_records", "Records read and checked in the background.",
          counter<&Counters::scrubbed_records>),
    total("stream_entries_dropped",
          "Stream entries that this node wrote and then trimmed before all members had "
          "acknowledged them.",
          counter<&Counters::stream_entries_dropped>),
    total("leaves_corrected",
          "Leaves of the Merkle index that did not match their records and were corrected.",
          counter<&Counters::leaves_corrected>),

    // Clients.
    gauge("clients", Unit::count, "Connected clients.", daemon<&Daemon::clients>),
    gauge("client_buffer_bytes", Unit::bytes, "Memory used by client buffers.",
          daemon<&Daemon::client_buffer_bytes>),
    gauge("pop_overlaps", Unit::count,
          "Members whose allow_pops setting overlaps with another member's.", pop_overlaps),
    total("client_connections", "Client connections accepted.", daemon<&Daemon::connections>),
    total("commands", "Commands received from clients.", daemon<&Daemon::commands>),
    total("client_bytes_in", {"client_bytes", "direction=in"},
          "Bytes received from and sent to clients.", traffic<&Daemon::client_bytes, &Traffic::in>),
    total("client_bytes_out", {"client_bytes", "direction=out"}, "",
          traffic<&Daemon::client_bytes, &Traffic::out>),
    gauge("client_certificate_expiry", Unit::time,
          "Expiry time of the TLS certificate presented to clients.",
          [](const Measurements& from) -> Number {
            const auto& ends = from.daemon.certificate_ends;
            return ends ? number(ends->ms / 1000) : std::nullopt;
          }),
    total("http_refused", "HTTP requests that were malformed or not allowed.",
          daemon<&Daemon::http_refused>),

    // Links to peers.
    total("peer_bytes_in", {"peer_bytes", "direction=in"},
          "Bytes exchanged with peers, over TCP and UDP.",
          traffic<&Daemon::peer_bytes, &Traffic::in>),
    total("peer_bytes_out", {"peer_bytes", "direction=out"}, "",
          traffic<&Daemon::peer_bytes, &Traffic::out>),
    total("metered_bytes_in", {"metered_bytes", "direction=in"},
          "Bytes on metered links, including IP headers and retransmissions.",
          traffic<&Daemon::metered_bytes, &Traffic::in>),
    total("metered_bytes_out", {"metered_bytes", "direction=out"}, "",
          traffic<&Daemon::metered_bytes, &Traffic::out>),
    gauge("metered_links", Unit::count, "Number of metered links.",
          members_that<&MemberStatus::is_metered>),
    gauge("metered_monthly_bytes", Unit::bytes,
          "Estimated traffic per 30 days on all metered links, in both directions.",
          metered_monthly_bytes),
    total("foreign_cluster", {"foreign_frames", "reason=cluster"},
          "Invalid connections and messages on the peer port, by reason.",
          daemon<&Daemon::foreign_cluster>),
    total("foreign_malformed", {"foreign_frames", "reason=malformed"}, "",
          daemon<&Daemon::foreign_malformed>),
    total("foreign_own_id", {"foreign_frames", "reason=own_id"}, "",
          daemon<&Daemon::foreign_own_id>),
    total("foreign_silent", {"foreign_frames", "reason=silent"}, "",
          daemon<&Daemon::foreign_silent>),
    total("foreign_overload", {"foreign_frames", "reason=overload"}, "",
          daemon<&Daemon::foreign_overload>),
    total("foreign_tls", {"foreign_frames", "reason=tls"}, "", daemon<&Daemon::foreign_tls>),
    total("foreign_key", {"foreign_frames", "reason=key"}, "", daemon<&Daemon::foreign_key>),
    total("foreign_forgotten", {"foreign_frames", "reason=forgotten"}, "",
          daemon<&Daemon::foreign_forgotten>),
    total("foreign_pass", {"foreign_frames", "reason=invitation"}, "",
          daemon<&Daemon::foreign_pass>),
    total("protocol_errors", {"foreign_frames", "reason=protocol"}, "",
          counter<&Counters::protocol_errors>),
    total("dropped_queue_full", {"queue_dropped", "queue=link"},
          "Messages dropped because a queue was full or missing, by queue.",
          daemon<&Daemon::dropped_queue_full>),
    total("dropped_no_link", {"queue_dropped", "queue=no_link"}, "",
          daemon<&Daemon::dropped_no_link>),
    total("rumours_dropped", {"queue_dropped", "queue=rumours"}, "",
          counter<&Counters::rumours_dropped>),

    // Rules of the fleet.
    gauge("rules_violated", Unit::count,
          "Specifications for which this node scores below the threshold.",
          rules_with<policy::Result::fail>),
    gauge(
        "rules_incomplete", Unit::count,
        "Specifications that are not violated, but include a check that this node cannot evaluate.",
        rules_with<policy::Result::unknown>),
    gauge("violations_last_day", Unit::count, "Number of check failures in the last 24 hours.",
          of_outlook<&policy::Outlook::violations>),
    gauge("violations_corrected_last_day", Unit::count,
          "Violations in the last 24 hours that were resolved after a correction.",
          of_outlook<&policy::Outlook::violations_corrected>),
    gauge("forecast_rules_score", Unit::ratio,
          "Predicted lowest compliance score one hour from now.", score_in_an_hour),
    gauge("forecast_keys", Unit::count, "Predicted number of keys one hour from now.",
          in_an_hour<&policy::Outlook::keys>),
    gauge("forecast_tombstone_bytes", Unit::bytes,
          "Predicted total size of tombstones one hour from now.",
          in_an_hour<&policy::Outlook::deletes>),
    gauge("forecast_disk_used_bytes", Unit::bytes, "Predicted disk usage one hour from now.",
          in_an_hour<&policy::Outlook::disk_used>),
    gauge("forecast_disk_full_in", Unit::duration,
          "Predicted time until the disk is full, based on the higher of the 3-day and 7-day "
          "growth rates.",
          disk_full_in),
    gauge("rules_score", Unit::ratio,
          "This node's lowest compliance score across all specifications. The score is the "
          "weighted fraction of checks that pass.",
          [](const Measurements& from) { return from.daemon.rules_score; }),
    gauge("voters_decision", Unit::count, "Sequence number of the decision that this node follows.",
          of_voters<&VoterMetrics::decision>),
    gauge("voters_weight", Unit::count, "Total weight of all voters.",
          of_voters<&VoterMetrics::total>),
    gauge("voters_weight_alive", Unit::count, "Total weight of the live voters.",
          of_voters<&VoterMetrics::alive>),
    gauge("voters_weight_needed", Unit::count, "Voting weight required to pass a decision.",
          of_voters<&VoterMetrics::needed>),
    gauge("voters_untrusting_members", Unit::count,
          "Members that are not known to trust a decision.", of_voters<&VoterMetrics::untrusting>),
    gauge("voters_records_ignored", Unit::count,
          "Invalid ballots and decisions ignored since startup.",
          of_voters<&VoterMetrics::records_ignored>),

    // A member's view of the satellites.
    gauge("satellites_in_sync", Unit::count, {"satellites", "state=in_sync"},
          "Satellites of the whole cluster. Those that are in sync or behind are connected to a "
          "member.",
          of_satellites<&SatelliteMetrics::in_sync>),
    gauge("satellites_behind", Unit::count, {"satellites", "state=behind"}, "",
          of_satellites<&SatelliteMetrics::behind>),
    gauge("satellites_away", Unit::count, {"satellites", "state=away"}, "",
          of_satellites<&SatelliteMetrics::away>),
    gauge("satellites_removed", Unit::count, {"satellites", "state=removed"}, "",
          of_satellites<&SatelliteMetrics::removed>),
    gauge("satellite_names_contested", Unit::count,
          "Satellite names that two hosts have claimed concurrently. The later host is refused.",
          of_satellites<&SatelliteMetrics::contested>),
    gauge("satellite_upload_age", Unit::duration,
          "Time since the last upload of any satellite. starling satellites list has it for each.",
          last_upload_age),
    gauge("satellite_links", Unit::count, "Satellites that are connected to this member.",
          of_satellites<&SatelliteMetrics::links>),
    total("satellite_bytes_in", {"satellite_bytes", "direction=in"},
          "Bytes that this member has exchanged with satellites, including IP headers.",
          satellite_bytes<&Traffic::in>),
    total("satellite_bytes_out", {"satellite_bytes", "direction=out"}, "",
          satellite_bytes<&Traffic::out>),
    total("satellites_refused", {"satellites_rejected", "reason=refused"},
          "Connections of satellites that this member has refused, postponed because too many "
          "arrived together, or ended because of an invalid message.",
          of_satellites<&SatelliteMetrics::refused>),
    total("satellites_postponed", {"satellites_rejected", "reason=postponed"}, "",
          of_satellites<&SatelliteMetrics::postponed>),
    total("satellites_invalid", {"satellites_rejected", "reason=invalid"}, "",
          of_satellites<&SatelliteMetrics::violations>),

    // Anchors.
    gauge("anchor_hours", Unit::count,
          "Hours for which an anchor was due, counting only the last 1,000.",
          anchor_metric<&policy::AnchorMetrics::hours>),
    gauge("anchor_hours_confirmed", Unit::count,
          "Hours, out of anchor_hours, for which two witnesses signed the same data.",
          anchor_metric<&policy::AnchorMetrics::confirmed>),
    gauge("anchor_hours_disputed", Unit::count, "Hours for which witnesses signed different data.",
          anchor_metric<&policy::AnchorMetrics::disputed>),

    // Disk, memory and time.
    gauge("disk_free_ratio", Unit::ratio, "Fraction of the store's disk that is free.",
          disk_free_ratio),
    gauge("disk_free_bytes", Unit::bytes, "Free bytes on the store's disk.",
          status<&Status::disk_free_bytes>),
    gauge("disk_used_bytes", Unit::bytes, "Bytes in use on the store's disk.",
          [](const Measurements& from) {
            return number(from.node.disk_total_bytes -
                          std::min(from.node.disk_total_bytes, from.node.disk_free_bytes));
          }),
    gauge("disk_full", Unit::flag, "1 while writes are refused because the disk is nearly full.",
          status<&Status::is_disk_full>),
    gauge("disk_low", Unit::flag,
          "1 while the disk is nearly full, so that repair fetches only the records that fit.",
          status<&Status::is_disk_low>),
    gauge("store_files_in_quarantine", Unit::count, "Damaged store files that were quarantined.",
          daemon<&Daemon::files_in_quarantine>),
    gauge("store_cache_bytes", Unit::bytes, {"store_memory_bytes", "part=cache"},
          "Memory used by the store. The cache figure includes the memtables.",
          daemon<&Daemon::store_cache_bytes>),
    gauge("memtable_bytes", Unit::bytes, {"store_memory_bytes", "part=memtables"}, "",
          daemon<&Daemon::memtable_bytes>),
    gauge("cached_record_bytes", Unit::bytes, "Memory used to cache recently used records.",
          status<&Status::cached_record_bytes>),
    gauge("resident_bytes", Unit::bytes, "Resident memory of the process.",
          daemon<&Daemon::resident_bytes>),
    total("store_misses", "Reads that could not be served from memory.",
          counter<&Counters::misses>),
    total("store_stalls",
          "Write batches handed to a worker thread because RocksDB would have stalled them.",
          daemon<&Daemon::store_stalls>),
    gauge("loop_stall", Unit::duration,
          "Longest iteration of the event loop since the last scrape.",
          daemon<&Daemon::longest_turn>),
    total("log_lines_dropped", "Log lines dropped because the queue was full.",
          daemon<&Daemon::log_lines_dropped>),
};

}

std::string Metric::path() const {
  return (is_counter ? "counters." : "") + std::string{name} +
         (unit == Unit::duration ? "_ms" : "");
}

std::string Metric::family_name() const {
  auto text = "starling_" + std::string{family.empty() ? name : family};
  if (unit == Unit::duration) text += "_seconds";
  if (unit == Unit::time) text += "_timestamp_seconds";
  if (is_counter) text += "_total";
  return text;
}

std::string Metric::text(const Measurements& from) const {
  const auto value = read(from);
  if (!value) return "";
  if (unit == Unit::ratio) return std::to_string(*value);
  return std::to_string(std::llround(unit == Unit::duration ? *value * 1000 : *value));
}

const Metric& metric_called(std::string_view name) {
  const auto found = std::ranges::find(catalogue(), name, &Metric::name);
  STARLING_ASSERT(found != catalogue().end());
  return *found;
}

std::span<const Metric> catalogue() { return all_metrics; }

}
