#pragma once
// Limits that are private to node/, each with its rationale. Shared limits are in core/limits.h.

#include <chrono>
#include <cstddef>
#include <cstdint>

#include "core/limits.h"

namespace starling::node::limits {

using namespace std::chrono_literals;

// ---- clock ------------------------------------------------------------------------------------
// After a start, nothing ages for this long unless a member confirms the clock. Links are up by
// then.
inline constexpr auto clock_first_timestamp_timeout = 2s;
// A member's last timestamp counts for this long: several idle heartbeats.
inline constexpr auto clock_timestamp_counts_for = 90s;
// A node repeats the evidence for its date this often, so that it stays fresh across a few hops.
inline constexpr auto clock_evidence_pause = 5min;
// A node asks a member whose date is far off for further timestamps: how often, and for how long.
inline constexpr auto clock_question_pause = 2s;
inline constexpr auto clock_questions_for = 12s;
// A member that is ahead has restarted at the right time by then, if it can.
inline constexpr auto clock_warning_after = 8s;
// A node that goes back to a member's time keeps records up to this much later. Members go on
// writing while it restarts, and their records do not belong on its rescue list.
inline constexpr std::int64_t set_aside_margin_ms = 200;

// ---- cuts and the tree ------------------------------------------------------------------------
// The notice that names the member which holds the horizon back is repeated at this interval.
inline constexpr auto horizon_held_logged_again = 1h;

// ---- sessions ---------------------------------------------------------------------------------
// The first value of `repair_rate = "auto"`, in bytes a second.
inline constexpr std::uint64_t repair_rate_start = 4 * 1024 * 1024;

// A proof of equality counts for this long. Idle links compare roots every 8 s; a link that lags
// needs up to gossip::limits::proof_counts_cuts.
inline constexpr auto equality_counts_for = 60s;
// `doctor` fails if a living member has no proof for this long.
inline constexpr auto unproven_max = 90s;

// ---- comparisons --------------------------------------------------------------------------------
// Maximum concurrent comparisons. Each holds up to three chunks and a page, usually 1 to 2 MiB.
inline constexpr std::size_t compares_max = 6;
// Maximum concurrent reads on behalf of other nodes. Each holds one chunk.
inline constexpr std::size_t compare_answers_max = 6;
// A reader gets a page after this time, even an empty one, as a sign of life.
inline constexpr auto compare_page_interval = 1s;
// A comparison whose reader has paused for this long gives way to a new one, if all are in use.
inline constexpr auto compare_pause_assured = 2min;
// This timeout is needed because there is no other way to detect that a remote reader has crashed.
inline constexpr auto compare_pause_max = 24h;
// Between two attempts to ask a member that is not ready, or not linked.
inline constexpr auto compare_retry = 250ms;
// A comparison fails after this time without an answer. A link that broke has returned by then.
inline constexpr auto compare_silence_max = 3 * core::limits::session_timeout;
// Traffic on the link postpones the silence timeout, but no reply may take longer than this.
inline constexpr auto compare_answer_timeout = 5min;

// ---- questions about one key ------------------------------------------------------------------
// The number of reports open at the same time. Each report holds a row
// for every member, and a person asks for one report at a time.
inline constexpr std::size_t key_reports_max = 16;

// ---- records set aside ------------------------------------------------------------------------
// Records looked at in one call. The current record of each key is read as well.
inline constexpr std::size_t rescue_chunk_records = 64;
// Jobs at the same time, each on a worker. The same limit holds for look-ups of single keys.
inline constexpr std::size_t rescue_jobs_max = 64;
// Records from peers whose stamps look like those of early writes: 3 MiB. With more, the node
// leaves its early writes to the operator.
inline constexpr std::size_t early_lookalikes_max = 64 * 1024;

// ---- links ------------------------------------------------------------------------------------
// After records have arrived or been lost outside of rumours, metered links compare roots for this
// many cuts. By then the newest of these records is in a settled cut.
inline constexpr std::uint64_t metered_hurry_cuts = 4;
// `starling status` shows this many refused nodes that this node has dialled, and as many others.
inline constexpr std::size_t refused_peers_max = 16;
// A node remembers this many processes of each member, to detect a copied data directory.
inline constexpr std::size_t runs_remembered_max = 4;

// ---- conflicts ----------------------------------------------------------------------------------
// At this many conflicts in an hour, hosts probably write the same keys all the time.
inline constexpr std::uint64_t conflict_alarm_default = 100;

// Rumours with a replacement that wait until earlier rumours are merged. Beyond this, rumours are
// refused. It is the send window of four peers.
inline constexpr std::size_t deferred_rumour_bytes_max = 4 * 1024 * 1024;

// ---- messages of applications -------------------------------------------------------------------
// The size of the unacknowledged publications on one link. Further ones are dropped.
inline constexpr std::uint64_t publications_waiting_bytes_max = 1024 * 1024;
// A message waits this long for the repair of earlier writes that the log of rumours has dropped.
// Under steady overload that repair may never end.
inline constexpr auto publication_repair_timeout = std::chrono::seconds{30};
// A node keeps forwarded messages for this long, for neighbours whose parent in the tree has died.
inline constexpr auto publications_kept_for = 30s;
// The event of a replacement goes before those of its elements if they are among this many.
inline constexpr std::ptrdiff_t events_searched_max = 64;
// Each message counts this many bytes in addition to its contents.
inline constexpr std::uint64_t publication_overhead_bytes = 64;

// ---- queues -----------------------------------------------------------------------------------
// If a peer acknowledges no rumour for this long, and the link carries no data either, the rumours
// are lost although the link is up. The link is closed and opened again.
inline constexpr auto rumour_answer_timeout = 25s;
// A node warns when writes have waited this long for a link that skips versions already, and again
// at this interval.
inline constexpr std::chrono::milliseconds backlog_warned_after = 60s;
inline constexpr auto backlog_warned_every = 10min;
// The per-message overhead of rumours on a link: frame, TLS and TCP headers.
inline constexpr std::size_t rumour_frame_bytes = 128;
// WAIT commands at the same time: one per connection.
inline constexpr std::size_t waits_max = 16 * 1024;
// Scans of applications that wait for the store. The worker pool has room for twice
// core::limits::pending_operations_max jobs of all kinds.
inline constexpr std::size_t pending_scans_max = 2048;
// In a small cluster, heartbeats and rumours go to every peer.
inline constexpr std::size_t small_cluster_members_max = core::limits::small_cluster_peers_max + 1;

// ---- large clusters ---------------------------------------------------------------------------
// The setting `links`. With six, 98 % of the nodes stay connected when half of them fail at once.
inline constexpr std::size_t links_default = 6;
// A node skips a chosen member if there is no link after this time.
inline constexpr auto neighbour_timeout = 15s;
// It tries a skipped member again after this time.
inline constexpr auto neighbour_skipped_for = 10min;
// If writes for two sites are overdue for this long, a node tries another member outside its site.
// It allows for a new link and its first repair.
inline constexpr auto bridge_replaced_after = 45s;
// Dialling a host behind a router for `neighbour_timeout` costs about 1 kB. With this pause, trying
// all members of a small cluster adds 2 % to the traffic of an idle spoke.
inline constexpr auto futile_dial_pause = 4h;
// A node redials at most this many neighbours whose links were lost, for `neighbour_skipped_for`.
inline constexpr std::size_t neighbours_lost_max = 16;
// A link that neither side wants stays for this time: most members that vanish only restart.
inline constexpr auto link_unwanted_for = 60s;
// The same for the link to a hub that the site's gateway reaches, too. The broadcast trees need 4 s
// to move off it.
inline constexpr auto link_behind_gateway_for = 5s;
// A node stops relying on a gateway or a hub with which replication has not worked for this long.
inline constexpr auto relay_troubled_max = 30s;
// Spokes that have lost their hub wait this long before they pay for links to each other.
inline constexpr auto hub_restarts_within = 10s;
// Spokes choose a temporary hub after this time without a hub. Most hubs only restart.
inline constexpr auto temporary_hub_after = 20s;
// A larger cluster keeps its rings instead: each change of role is announced to all members.
inline constexpr std::size_t temporary_hub_members_max = 100;
// `doctor` counts a metered link as avoidable from this age on. Roles have been found by then.
inline constexpr auto roles_found_within = 2min;
// A spoke links to this many hubs, and keeps as many links to other spokes of its network.
inline constexpr std::size_t spoke_links = 2;
// A spoke reaches a hub over at most this many links. The bound ends a count to infinity.
inline constexpr std::uint8_t hub_hops_max = 4;
// A node remembers this many members that it has dialled with success, for when it lacks links.
inline constexpr std::size_t dialled_remembered_max = 8;
// An isolated node dials this many hubs that were removed as absent. Any one of them suffices.
inline constexpr std::size_t absent_hubs_max = 4;
// Deaths reported this soon after a link comes up count only as suspicions, because the peer may
// have been isolated and concluded that all other members were dead.
inline constexpr auto link_new_for = 10s;
// The spokes of a hub that has died, or has just started, link again within this time.
inline constexpr auto spokes_return_within = 60s;
// Claims are collected for this time, so that many changes at once need few messages.
inline constexpr auto claims_pause = 100ms;
// A member changes its condition at most this often. Each change travels over all links.
inline constexpr auto condition_pause = 30s;
// Each change rewrites the whole roster, and suspends the comparison of roots. So a roster with at
// least this many members commits new members in groups, once per `roster_pause`.
inline constexpr std::size_t roster_together_from = 50;
inline constexpr auto roster_pause = 5s;
// A node forwards records up to this age. Its neighbours get older records by repair.
inline constexpr std::uint64_t forwarded_age_ms_max = 30'000;
// Of the records that repairs bring, a node forwards this many in a second.
inline constexpr std::size_t repaired_forwarded_max = 64;
// Concurrent surveys that a node takes part in, per topic and slot. Each holds a few member sets.
inline constexpr std::size_t surveys_max = 64;
// Concurrent key surveys per requester, so that their timeouts overlap. Part of the protocol.
inline constexpr std::size_t key_survey_slots = 16;
// A node of a small cluster starts a survey this often while it has no proof that a member without
// a link is equal.
inline constexpr std::uint64_t survey_interval_cuts = 10;
// Short, because a person waits. The replies of 1,250 members take half of this time.
inline constexpr auto survey_timeout = 3s;

// ---- clients ----------------------------------------------------------------------------------
// The attempts at a call that were discarded after cache misses may total this many work budgets,
// or a few seconds. Other clients are served between attempts.
inline constexpr std::uint64_t dropped_budgets_max = 32;
// Each such attempt counts at least this much, for its wait. So a call runs at most 32,000 times.
inline constexpr std::uint64_t work_of_rerun = 4'000;
// When calls that had to wait have run for this long, other clients are served before the next one.
inline constexpr auto call_time_per_turn = 5ms;
// While the node refuses writes, a split call tries its next part at this interval.
inline constexpr auto split_call_pause = 100ms;
// The bytes of values that a call may use without waiting. A call that needs more is queued.
inline constexpr std::size_t immediate_value_bytes_max = 1024 * 1024;
// Large values that the commands of all clients read from disk at the same time. The others wait in
// order; one command alone may need more.
inline constexpr std::size_t values_read_max = 8 * 1024 * 1024;

// ---- history ----------------------------------------------------------------------------------
// Maximum pages in progress. This leaves half of the workers free for syncs and client reads.
inline constexpr std::size_t past_pages_max = 2;
// Calls that wait for their turn. Each holds only its query.
inline constexpr std::size_t past_queue_max = 256;
// An undo waits for slow peers for at most this part of each period. Repair brings them the rest.
inline constexpr auto undo_pause_max = 3s;
inline constexpr auto undo_pause_period = 10s;
// Counted from each page of an undo, so that an operator has time to rerun an interrupted one.
inline constexpr auto undo_holds_history_for = 5min;
// A shorter outage, such as a restart, refuses no undo unless writes are missing.
inline constexpr std::uint64_t outage_cuts_min = 30;
// One for each night that the history can reach. Beyond that, the closest two are merged.
inline constexpr std::size_t outages_max = 32;
// An interruption extends this far to both sides. A metered link can be dead for so long before it
// is paused, and the members need no longer to repair what a restarted one had not sent.
inline constexpr std::uint64_t interruption_margin_cuts = 60;

// ---- synchronous replication -------------------------------------------------------------------
// After this time all neighbours are asked to sync a write, not only the partner.
inline constexpr auto partner_late_after = 50ms;
// A host behind a gateway keeps its own links for this long after a client has asked for two sites.
inline constexpr std::uint64_t two_sites_remembered_ms = 30ULL * 24 * 3'600'000;
// An equally suitable member replaces the partner only if its round-trip time is this far below
// half of the partner's, so that jitter does not cause a switch.
inline constexpr auto partner_nearer_by = 5ms;
// `doctor` keeps reporting a timeout for this long. Otherwise it would miss a node whose writes are
// all confirmed late, because such a node is not alone between writes.
inline constexpr auto timeout_reported_for = 1min;
// If clients require a second host, a TTL change includes a value of up to this size when a member
// may be missing it. This is enough for sessions and shopping carts.
inline constexpr std::size_t awaited_value_resent_max = 64 * 1024;
// A value of another member may not have reached all neighbours before this age.
inline constexpr std::uint64_t value_spreads_within_ms = 10'000;
// Otherwise, a TTL change includes the value only if it might overtake it (a value can wait a
// second for its batch), and if resending costs little more than the repair that it avoids.
inline constexpr std::size_t overtaken_value_resent_max = 8 * 1024;
inline constexpr std::uint64_t value_overtaken_within_ms = 1'000;
// Writes within this time are judged together, by the deadline of the first.
inline constexpr auto coherence_resolution = 2ms;
// Twice the reported period, so that a temporarily wrong clock does not evict valid hours.
inline constexpr std::size_t coherence_hours_max = 50;

// ---- listings of keys in scripts ---------------------------------------------------------------
// Limits on one script's key listings: about 40,000 short keys out of a million scanned, in few
// enough listings that every write can be checked against them. Other large calls wait meanwhile.
inline constexpr std::size_t key_listings_bytes_max = 4 * 1024 * 1024;
inline constexpr std::size_t key_listings_looked_at_max = 1'000'000;
inline constexpr std::size_t key_listings_max = 128;
// One step of SCAN in a script ends after this many records, even if none has matched.
inline constexpr std::size_t key_listing_looked_at_max = 32 * 1024;

// A worker records a popped job within this time, even if the reply has waited for a second host.
inline constexpr std::chrono::seconds pop_grace{10};
// During the grace period, a full disk accepts this many bytes, capped at the fraction of its size
// given below. That is a quarter of the store's ballast, because a flush writes the data again.
inline constexpr std::uint64_t pop_grace_bytes = 4 * 1024 * 1024;
inline constexpr std::uint64_t pop_grace_share = 64;
// A connection is refused once it has written this much. Its last write may be larger.
inline constexpr std::uint64_t pop_grace_bytes_per_client = 16 * 1024;
// Covers the store's overhead, and limits the number of connections to remember.
inline constexpr std::uint64_t pop_grace_bytes_per_write_min = 512;

// A proof under writes takes up to three cuts. With 10 s for running commands, a shutdown stays
// within the 20 s that the systemd unit and the container manifests allow.
inline constexpr std::chrono::seconds shutdown_handover_timeout{5};
// A live member answers a request of a handover within this time.
inline constexpr std::chrono::seconds handover_reply_timeout{1};
// A site's gateway that shuts down tries for this long to hand over to a hub. The other hosts of
// its site are probably about to be switched off, too.
inline constexpr std::chrono::seconds handover_to_hub_timeout{3};
// Requests are repeated quickly at first, for a short shutdown, and then slowly, for metered links.
inline constexpr std::chrono::milliseconds handover_pause_min{20};
inline constexpr std::chrono::milliseconds handover_pause_max{1000};
// The peers that are asked at a time. A hub has hundreds, and needs only one.
inline constexpr std::size_t handover_peers_max = 8;
// The link of a member that has left stays open this long at most, to confirm its removal.
inline constexpr std::chrono::seconds removed_link_timeout{5};
inline constexpr std::chrono::minutes stranded_writes_warned_every{1};

}
