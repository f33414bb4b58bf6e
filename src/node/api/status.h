#pragma once
// A read-only snapshot of a node's state, for INFO, HTTP, metrics and `starling status`.

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/by_space.h"
#include "core/conflict_rules.h"
#include "core/ids.h"
#include "core/stamp.h"
#include "core/time.h"
#include "history/query.h"
#include "membership/messages.h"
#include "merkle/summary.h"
#include "node/api/greeting.h"
#include "node/api/pairing.h"
#include "replica/state/counters.h"
#include "replica/state/refusal.h"
#include "satellite/status.h"
#include "stability/ttl_schedule.h"

namespace starling::node {

// All counters start at zero with the process and only grow.
struct Counters : replica::Counters {
  std::uint64_t rumours_sent = 0;          // A record counts once for each peer.
  std::uint64_t rumours_resent = 0;        // Of rumours_sent, repeated after a reconnect.
  std::uint64_t rumours_acknowledged = 0;  // Durable at the peer.
  std::uint64_t rumours_declined = 0;      // Refused by the peer.
  std::uint64_t rumours_dropped = 0;       // Left the log before every peer had answered.
  std::uint64_t rumours_applied = 0;       // Received, and won the merge.
  std::uint64_t rumours_known = 0;         // Received, but known already or older.
  // Received, but refused: frozen, no disk space, corrupt, too far ahead, or excluded by horizon or
  // roster.
  std::uint64_t rumours_refused = 0;
  std::uint64_t rumours_skipped = 0;  // Own versions that a link has left out, once for each peer.
  std::uint64_t rumours_forwarded = 0;      // Other members' records, once for each peer.
  std::uint64_t rumours_not_forwarded = 0;  // Dropped before every peer was sent them.
  std::uint64_t rumours_twice = 0;          // Messages that had come from another neighbour before.
  std::uint64_t rumours_missed = 0;         // Gaps in the sequence numbers of peers.
  std::uint64_t exchanged_in = 0;           // Records received in sessions that won the merge.
  std::uint64_t exchanged_known = 0;  // Those that this node held already, or in a newer version.
  std::uint64_t exchanged_out = 0;    // Records sent in sessions.
  std::uint64_t heartbeats_sent = 0;
  std::uint64_t heartbeats_received = 0;
  std::uint64_t heartbeats_foreign = 0;  // Not comparable: other roster, horizon or digest version.
  std::uint64_t sessions_equal = 0;
  std::uint64_t sessions_repaired = 0;
  std::uint64_t coverage_proofs = 0;  // Proofs without equal roots, as initiator or responder.
  std::uint64_t sessions_failed = 0;
  std::uint64_t compares = 0;
  std::uint64_t descent_bytes = 0;  // Both directions, in sessions that this node opened.
  std::uint64_t exchange_bytes_in = 0;
  std::uint64_t exchange_bytes_out = 0;
  std::uint64_t refused_calls = 0;
  std::uint64_t publications_sent = 0;      // To peers; a message counts once for each.
  std::uint64_t publications_received = 0;  // From peers.
  std::uint64_t publications_dropped = 0;   // Too many were waiting on the link.
  std::uint64_t protocol_errors = 0;        // Invalid or unexpected messages from peers.
};

// The member that holds the horizon back, while records wait to be purged.
struct HorizonHolder {
  core::NodeId id;
  std::string name;
  core::Cut acknowledged;     // Up to here the member is known to be complete.
  core::Duration held_for{};  // Counted from when this process noticed it.
};

// A node whose handshake with this node ended in a refusal.
struct RefusedPeer {
  std::string name;  // Empty unless it has proved to be a member.
  membership::Address address;
  std::string reason;
  core::Duration heard_ago{};
  bool was_dialled = true;               // This node dialled it. Otherwise it may be any host.
  LinkRefusal code = LinkRefusal::none;  // What `reason` explains.
  bool is_by_peer = false;               // The peer refused this node, not the reverse.
  core::Duration retry_in{};             // This node does not dial it again sooner.
};

// A suffix that says when a refused node tries again, and how to make it try now. Empty if that is
// soon.
std::string retry_text(core::Duration pause);

// The algorithms that protect a link; empty: there is no link.
struct LinkProtection {
  std::string key_exchange;  // "X25519MLKEM768"
  std::string signature;     // "ML-DSA-65"
};

struct PeerVersion {
  std::string release;         // The version of the peer's program, such as "0.4.0".
  std::uint16_t protocol = 0;  // The protocol version of the link.
};

// Why this node and a member are not converging, or cannot be compared.
enum class SyncProblem : std::uint8_t {
  none,
  no_space,
  no_space_there,
  refused,
  refused_there,
  both_behind,
  unknown,
  other_roster,
  other_horizon,
  other_clock,
  no_roots,
};
// A clause that calls the member "it"; empty for `none`.
std::string_view text_of(SyncProblem sync_problem);

// "90 s", "80 min", "2 h 40 min" or "3 days". `ms` is not negative.
std::string span_text(std::int64_t ms);

// This node and a member are apart: their node times differ too much to replicate.
struct ClockGap {
  std::int64_t ms = 0;   // The member's node time minus ours.
  bool is_ours = false;  // Whose time is the wrong one. The remaining fields describe that node.
  std::int64_t lead_ms = 0;
  bool has_source = false;

  // The date is right again, and node time waits for it.
  bool ends_by_itself() const;
  // A clause for operators that names the host, the error, and when it ends.
  std::string text(const std::string& member) const;
};

struct MemberStatus {
  core::NodeId id;
  std::string name;
  membership::Address address;
  membership::MemberState state = membership::MemberState::alive;
  bool is_self = false;
  bool is_in_roster = false;  // False: a node that is alive and about to join, or was forgotten.
  bool counts_for_majority = true;  // It is a voter: see membership/standing.h.
  bool is_linked = false;
  bool is_metered = false;
  LinkProtection protection{};  // Of its link; empty without one.
  PeerVersion version{};        // Likewise.
  bool is_frozen = false;
  std::optional<core::Duration> heard_ago{};
  bool is_udp_blocked = false;              // Its link carries what datagrams would carry.
  bool is_tcp_blocked = false;              // Its datagrams arrive, but no link comes up.
  std::optional<core::Cut> equal_at{};      // The newest cut up to which both hold the same.
  bool differs = false;                     // Its newest comparable root differed from ours.
  core::Cut differs_since{};                // The first cut of that difference; zero: unknown.
  core::Cut differs_until{};                // The last cut at which it was seen; likewise.
  std::optional<std::int64_t> offset_ms{};  // Its wall clock minus ours.
  std::optional<ClockGap> clock_gap{};
  core::NodeId inviter{};  // The member that vouched for it; zero: none.
  core::Bytes key{};       // SHA-256 of its public key; empty while it is not known.
  std::string site{};
  membership::Condition condition = 0;
  // A member to which this node has no link. Other members carry its data and its reports.
  // `equal_at` is that of the last survey; `differs` also if the member says so of its neighbours.
  bool is_distant = false;

  membership::Role role = membership::Role::unknown;
  // The last proof of being in sync has expired (limits::equality_counts_for). A distant member is
  // outdated if it reports this about its neighbours, or if this node's neighbours are outdated.
  bool is_outdated = false;
  // For how long the member has been within reach without such a proof.
  core::Duration unproven_for{};
  SyncProblem sync_problem = SyncProblem::none;

  // Whether the peer is alive and its data was equal at a recent comparison: to ours, or for a
  // distant member, to that of its neighbours. A frozen distant member does not count, because it
  // would report a difference only a minute later.
  bool is_equal() const {
    const bool is_known = is_distant ? !is_frozen : equal_at.has_value();
    return state == membership::MemberState::alive && is_known && !differs && !is_outdated;
  }
  // The peer is alive, and neither equal nor known to differ.
  bool is_uncompared() const {
    return !is_self && state == membership::MemberState::alive && !differs && !is_equal();
  }
};

struct MaxTtlStatus {
  stability::TtlSchedule schedule{};
  std::vector<core::NodeId> awaited{};  // The members for which a raise waits.
};

struct HistoryStatus {
  struct Point {
    core::Cut cut;
    bool is_late = false;  // This node heard of it afterwards, so it is an ordinary second here.
    std::optional<history::QueryError> query_error{};  // None: it can be read.
  };

  bool is_on = false;
  history::Reach reach{};  // history::Ledger::never while the disk has no space for rows.
  std::uint64_t step_seconds = 0;
  std::uint64_t bytes = 0;
  std::size_t gaps = 0;
  std::vector<Point> points{};
  // Within the reach: the time in gaps.
  std::uint64_t unreadable_seconds = 0;
  bool has_erased_prefix = false;  // Within the reach.
};

// See node/roster/readiness_tracker.h.
enum class Readiness : std::uint8_t {
  starting,  // No roster is in force yet.
  loading,   // Clients must wait for the first sync.
  // In these two, commands work, but the data may be as old as the last shutdown.
  searching,  // No linked member is known to be ready.
  catching_up,
  ready,
  clock_off,  // Commands work, but this node's time keeps it from replicating.
  forgotten,  // Commands work, but the data no longer follows the cluster.
  leaving,    // These two answer reads, and refuse writes: see LeaveStatus.
  left,
  stopping,
};

// The progress of `starling cluster leave`: see node/replication/handover.h.
enum class LeaveState : std::uint8_t { none, handing_over, failed, awaiting_removal, removed };
struct LeaveStatus {
  LeaveState state = LeaveState::none;
  std::string receiver{};  // The member that has taken over the data; empty after a restart.
  std::string text{};      // A sentence for operators.
};

struct FirstSyncProgress {
  std::uint64_t records = 0;  // On this node, including tombstones.
  // An estimate of the total, at least `records`. None: there is no link to a ready member.
  std::optional<std::uint64_t> expected{};
};

// Why this node does not get the records of a member to which it has a link.
struct CatchUpStall {
  std::string member;
  SyncProblem reason = SyncProblem::none;
  std::uint64_t missing_records = 0;  // A lower bound.
};

struct Status {
  core::NodeId id;
  std::string name;
  core::Duration uptime{};
  Readiness readiness = Readiness::starting;
  LeaveStatus leave{};
  std::optional<FirstSyncProgress> first_sync{};  // Until it ends, also if the node serves early.
  std::uint64_t records_loaded = 0;               // Read from the store to fill the index.
  bool is_index_loaded = true;                    // Until then, the numbers of keys are too low.
  bool is_frozen = false;
  std::string refuses_writes;                       // The reason; empty: writes are accepted.
  std::optional<replica::Refusal> write_refusal{};  // The same, as a code.
  bool is_disk_low = false;                         // Repair brings the node only what fits.
  bool is_disk_full = false;                        // In addition, it refuses writes.
  bool is_out_of_inodes = false;                    // That is why the disk counts as full.
  std::uint64_t disk_free_bytes = 0;
  std::uint64_t disk_reserve_bytes = 0;
  std::uint64_t disk_total_bytes = 0;  // 0: not measured yet.
  std::optional<CatchUpStall> stall{};
  core::Hlc hlc;
  std::int64_t clock_lead_ms = 0;  // Node time minus the wall clock.
  std::int64_t date_lead_ms = 0;   // Node time minus the date: see stability/date.h.
  bool has_time_source = false;
  bool is_clock_confirmed = false;      // See stability/clock_rules.h.
  core::Cut cut;                        // Newest applied.
  std::optional<merkle::Summary> root;  // At that cut; none while no root may be sent.
  core::BySpace live_records{};         // Not deleted; expired ones count until they are purged.
  core::BySpace expiring_records{};     // Of live_records, those with a TTL that is not over.
  core::BySpace keys{};                 // For each database, as DBSIZE counts them.
  core::BySpace max_ttl_seconds{};      // For each database; 0: it has none.
  std::map<core::Space, MaxTtlStatus> max_ttls{};  // For each database that ever had one.
  std::uint64_t metadata_entries = 0;
  std::uint64_t pending_sweeps = 0;
  std::uint64_t cached_record_bytes = 0;
  std::uint64_t document_changes = 0;  // How often the documents of the fleet have changed.
  std::optional<core::Duration> scrubbed_ago{};  // Since all stored records were checked.
  std::uint64_t tombstones = 0;
  std::uint64_t leaves = 0;
  std::uint64_t tree_bytes = 0;
  std::uint64_t sketch_bytes = 0;   // 0: this node keeps no sketch.
  bool is_sketch_complete = false;  // False: the sketch is being filled.
  std::uint64_t settling_bytes = 0;
  std::uint64_t settling_versions = 0;
  std::uint64_t pending_calls = 0;
  std::uint64_t rumour_log_bytes = 0;
  // Age of the oldest write of this process that some member is not known to hold.
  std::optional<core::Duration> oldest_unacknowledged{};
  // From the acceptance of a write on another member until it arrived here: see LagMeter.
  std::optional<core::Duration> record_lag_p50{};
  std::optional<core::Duration> record_lag_p99{};
  std::size_t waits = 0;  // Pending WAIT calls.
  std::uint64_t conflicts_last_hour = 0;
  std::uint64_t conflict_alarm = 0;  // As in NodeOptions.
  std::uint64_t sessions_open = 0;
  std::uint64_t repair_rate = 0;  // Limit for the repairs that this node opens, in bytes a second.
  std::uint64_t repair_batch_bytes =
      0;                           // The largest batch size among these repairs; 0: none runs.
  std::uint64_t rumour_trees = 0;  // Writers whose rumours this node routes.
  std::uint64_t horizon_step_seconds = 0;
  std::uint64_t unsynced_bytes = 0;
  std::uint64_t roster_hash = 0;
  std::size_t roster_members = 0;
  std::size_t forgotten_ids = 0;
  // The rules of `forget_after = "auto"` apply. Filled together with `members`.
  bool removes_automatically = false;
  // Members that `forget_after` cannot remove, in order of ids. Filled together with `members`.
  std::vector<core::NodeId> overdue_without_quorum{};
  std::vector<core::NodeId> overdue_without_hub{};  // They could not dial a member to return.
  // Members that are not known to run release 0.5, in order of ids. Filled together with `members`.
  std::vector<core::NodeId> awaited_upgrades{};
  // Hosts that were removed as absent and may return on their keys. Likewise.
  std::vector<membership::ReturnKey> returnable{};
  bool is_large = false;  // In a large cluster this node has links to some members only.
  // The lasting metered links that the setting `role` could replace by a single one.
  std::size_t metered_mesh_links = 0;
  core::Hlc horizon;                            // 0: it has never moved.
  std::optional<core::Duration> horizon_age{};  // How far the horizon is behind our clock.
  std::optional<HorizonHolder> held_by{};
  core::Hlc completeness;             // This node holds all that any member holds up to here.
  bool is_current = true;             // Complete up to the horizon; false: behind.
  core::Cut acknowledged;             // This node's acknowledgement.
  std::uint64_t tombstone_bytes = 0;  // Keys and stamps of the tombstones in the store.
  std::uint64_t expired_records = 0;  // Their TTL is over, but they are still in the store.
  std::uint64_t expired_bytes = 0;    // With their values, and with the elements of expired keys.
  std::uint64_t dead_bytes = 0;       // All that counts against `keep_deletes_bytes`.
  std::uint64_t keep_deletes_bytes = 0;
  core::Duration keep_deletes{};
  // No younger delete has been purged. At most `keep_deletes`.
  core::Duration tombstone_window{};
  bool is_joiner = false;              // It has a new id, which no member is known to list yet.
  std::uint64_t rescued_records = 0;   // Entries of the rescue list that are marked as unsent.
  std::uint64_t rescued_unmarked = 0;  // Its other entries.
  // Those in force, with the ids under which preferred hosts have returned. May be null.
  std::shared_ptr<const core::ConflictRules> conflict_rules{};
  core::NodeId former_origin{};  // The previous id of this store, while it is a member; else zero.
  // If this process has started under a new id: membership::count_earlier_ids. Otherwise zero.
  std::size_t earlier_ids = 0;
  bool has_host_id = false;
  HistoryStatus history{};
  PairStatus pairs{};
  std::vector<RefusedPeer> refused_peers;
  // Why the node cannot join or rejoin with its token, as a clause. Set by the driver.
  std::string join_problem{};
  // The address of a member that proves the token and does not know this node, whose own inviter
  // did not prove it. Empty: none. Set by the driver.
  std::string denying_seed{};
  core::NodeId forgotten_by{};  // The member that says that this node was forgotten; zero: none.
  std::vector<MemberStatus> members;  // This node, then by name: other members, and nodes alive.
  std::optional<satellite::MirrorStatus> satellite{};  // None on a member.
  std::optional<satellite::UploadStatus> uploads{};    // None unless a satellite has some.
  Counters counters;

  bool is_ready() const { return readiness == Readiness::ready; }
  bool is_catching_up() const {
    return readiness == Readiness::searching || readiness == Readiness::catching_up;
  }
  // A roster is in force, and the node is not stopping.
  bool is_running() const {
    return readiness != Readiness::starting && readiness != Readiness::stopping;
  }
  // The node answers commands on its data.
  bool is_serving() const { return is_running() && readiness != Readiness::loading; }
  bool awaits_cluster() const { return first_sync && roster_members == 1 && !join_problem.empty(); }
  // A clause for operators; empty if the node is ready.
  std::string why_not_ready() const;
  // Prefers a member that shows this node's own time to be wrong. Null if no member is apart.
  const MemberStatus* member_apart() const;
  // A clause about that member; empty if there is none, and this node's time is not in doubt.
  std::string clock_text() const;
  // A clause about this node's lead, and when it ends.
  std::string lead_text() const;
  // A clause that starts with "cannot catch up" and gives the cause; empty without a `stall`.
  std::string stall_text() const;
  bool is_removed() const {
    return readiness == Readiness::left || readiness == Readiness::forgotten;
  }
  // "5000 of about 20000 records (25 %)", and what hinders the sync. Requires `first_sync`.
  std::string first_sync_text() const;
  // The member that holds up the first sync, because it is frozen or has a sync problem. Null if
  // there is none, or if this node's own state explains the wait.
  const MemberStatus* first_sync_blocker() const;

  // Converts a wall clock time to the time of stamps and cuts.
  core::WallTime in_stamps(core::WallTime wall) const { return {wall.ms + clock_lead_ms}; }
};

}
