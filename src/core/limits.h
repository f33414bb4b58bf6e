#pragma once
// Every limit of the project, each with its reason. Anything that can grow without such a limit is
// a bug.

#include <chrono>
#include <cstddef>
#include <cstdint>

namespace starling::core::limits {

using namespace std::chrono_literals;

// ---- data -------------------------------------------------------------------------------------
// Ranges and listings carry whole keys, so keys must be small.
inline constexpr std::size_t key_bytes_max = 4 * 1024;
// A longer name of a field or member stands in the value. Its sub-key has so many of its bytes, and
// 16 of a hash.
inline constexpr std::size_t short_name_bytes_max = 1024;
inline constexpr std::size_t sub_key_bytes_max = short_name_bytes_max + 16;
// Escaping doubles a key of zero bytes. The key of a share (core/key.h) has 24 more.
inline constexpr std::size_t encoded_key_bytes_max = 2 * (key_bytes_max + sub_key_bytes_max) + 24;
// The end of a range may be the successor of the longest key, which is one byte longer.
inline constexpr std::size_t range_end_bytes_max = encoded_key_bytes_max + 1;
// One record must fit into one frame.
inline constexpr std::size_t value_bytes_default = 1024 * 1024;
inline constexpr std::size_t value_bytes_max = 16 * 1024 * 1024;
// An expiry is compared with HLC time, which has 48 bits of milliseconds.
inline constexpr std::uint64_t expiry_ms_max = (std::uint64_t{1} << 48) - 1;
inline constexpr std::size_t node_name_bytes_max = 64;
inline constexpr std::size_t address_bytes_max = 256;  // Room for the longest DNS name, 253 bytes.

// ---- elements ---------------------------------------------------------------------------------
// Records and derived entries that one call may change, or wait for. Each takes some 700 bytes
// until the store has it, and the call holds up all other clients for 3 µs each.
inline constexpr std::size_t call_records_max = 32 * 1024;
// A SET or DEL amends the shares among so many records itself. Beyond that, a sweep does.
inline constexpr std::size_t cleared_at_once_max = 2 * 1024;
// Elements that one run of a call may look at: some 50 ms.
inline constexpr std::size_t call_rows_max = 2'000'000;
// Elements are cached in runs of about this length. A change moves half of a run in memory.
inline constexpr std::size_t run_rows = 128;
// One listing of elements. A call that reads many gets longer ones, see replica/range_loader.h.
inline constexpr std::size_t run_bytes = 64 * 1024;
// One run of a call lists so many elements from the memory of the store: some 10 ms. A listing
// counts as 8 more, and 64 bytes count as one. Then a worker goes on.
inline constexpr std::size_t listed_at_once_max = 24 * 1024;
// A call that waits may keep so many bytes of elements in memory. Only one call may keep more.
inline constexpr std::size_t held_rows_bytes_free = 16 * 1024;
// That call may keep half of the record cache, but at least this.
inline constexpr std::size_t held_rows_bytes_least = 4 * 1024 * 1024;
// Elements that are counted or removed in the background in one turn: some milliseconds.
inline constexpr std::size_t sweep_rows_per_turn = 512;
// Keys that wait for that. At half of it clients and purges pause. Beyond it the directory is read
// again to find them.
inline constexpr std::size_t sweeps_max = 8 * 1024;
// The roots of nodes differ until both have removed the elements of a deleted key. If that takes
// longer than this, a node sends no roots meanwhile: a repair would list all these elements.
inline constexpr auto sweep_patience = 500ms;

// ---- clock ------------------------------------------------------------------------------------
// How far a peer's clock may be ahead of ours. Hosts with NTP stay within tens of milliseconds.
// Half a second tolerates a poor clock and limits the damage of a wrong one.
inline constexpr std::uint64_t clock_ahead_ms_default = 500;
// The persisted bound above every issued reading. It is renewed when half of it is used, so a
// restart skips at most a quarter of a second.
inline constexpr std::uint64_t clock_lease_ms = 250;
// After a node's clock was set back, it waits until real time has passed its own stamps, if they
// are no further ahead than this. Otherwise it sets aside what it stamped ahead, and goes on under
// a new id. Peers hold records that are ahead for as long.
inline constexpr std::uint64_t clock_wait_ms_max = 10'000;
// After the clocks of all members were ahead, their common clock loses one second in so many: an
// hour is made up in four days. Faster, and what a node heard from a member some seconds ago would
// seem ahead.
inline constexpr std::int64_t common_clock_slowness = 100;
// A node whose stamps are ahead of its clock listens to the other members for so long before it
// decides whose clock was wrong. Links are up by then.
inline constexpr auto clock_vote_patience = 5s;
// A node that heard no member then goes on by itself. For so long it still gives way to a member
// that can tell.
inline constexpr auto clock_vote_trial = 1min;
// A node with the lower common clock follows a majority within seconds. Only after this does a
// minority with the higher one give way, because that costs it a new id.
inline constexpr auto clock_outvoted_patience = 15s;
// NTP sets the clocks of a site right one after the other. Members accept for so long that their
// wall clocks differ while their stamps agree.
inline constexpr auto clocks_differ_patience = 10min;
// Records stamped too far ahead wait in memory. Records that do not fit are dropped and return by
// repair.
inline constexpr std::size_t future_records_max = 4096;
inline constexpr std::size_t future_records_bytes_max = 4 * 1024 * 1024;

// ---- cuts and the tree ------------------------------------------------------------------------
// A cut is applied this long after its second ended. Rumours of its writes have arrived by then. If
// a member syncs its writes later than others, all members apply cuts that much later.
inline constexpr std::uint64_t cut_settle_ms = 1500;
// Peers reach a cut at different moments. Eight seconds cover a slow link and a long session step.
inline constexpr std::size_t cuts_kept = 8;
// The horizon moves in steps. Each step ends open sessions, and no roots are sent for a cut or two.
// Tombstones live longer by up to one step, which does no harm.
inline constexpr std::uint64_t horizon_step_seconds = 30;
// A node that is alone and has let a host in purges nothing until that host is here, or for so
// long. Most hosts arrive within seconds; one may be set up in one place and connected in another.
inline constexpr std::uint64_t host_expected_ms = std::uint64_t{24} * 3600 * 1000;
// While the disk is nearly full, what was deleted must leave it soon. Settling rounds up to a step
// twice. It also keeps two moves of the horizon some seconds apart, however small the step is.
inline constexpr std::uint64_t horizon_step_seconds_if_tight = 1;
// A database with a life_max keeps dead records this much longer than that. Clocks may differ by
// twice clock_ahead_ms_default. It is no setting, because all members must purge at the same cut.
inline constexpr std::uint64_t life_margin_seconds = 1;
// Such records leave in steps of about life_max. Like a step of the horizon, each one ends open
// sessions and stops roots for two cuts. So steps must leave time for a repair, and be short.
inline constexpr std::uint64_t life_step_seconds_min = 8;
inline constexpr std::uint64_t life_step_seconds_max = 64;
// Far from any overflow of an expiry.
inline constexpr std::uint64_t life_max_seconds_max = std::uint64_t{3650} * 24 * 3600;
// Memory for the changes of the last cuts. 16 MiB hold 34,000 distinct small keys a second for 2.5
// s. Twice that keeps a benchmark with 100,000 hot keys from pausing clients.
inline constexpr std::size_t cut_sums_bytes_max = 32 * 1024 * 1024;
// A step of the horizon removes passed records from the tree in parts of this size, some
// milliseconds each.
inline constexpr std::size_t horizon_part_entries = 2 * 1024;
// The store purges once a second, at most this many records or one percent of all, whichever is
// more. This leaves time to notice a wrong horizon.
inline constexpr std::uint64_t purge_pass_records_min = 10'000;
inline constexpr std::size_t purge_batch_records_max = 512;
// Changed keys to remember while a listing is running. If more keys change, the listing is
// requested again.
inline constexpr std::size_t watched_changes_max = 64 * 1024;
// A notice names the member that holds the horizon back. The first delay is longer than a reboot
// takes.
inline constexpr auto horizon_held_first_told = 10min;
inline constexpr auto horizon_held_told_again = 1h;
// These constants belong to the digest version: changing one changes every tree in the cluster.
inline constexpr std::uint64_t leaf_records_mean = 48;
inline constexpr std::uint64_t branch_fanout_mean = 32;
// A branch of the top level covers 48 * 32^5 = 1.6 billion records. Larger sets only widen the
// root.
inline constexpr int tree_levels = 6;

// ---- the kept sketch --------------------------------------------------------------------------
// 65,536 cells of 24 bytes can tell about 50,000 differences. Each change updates some 20 cells.
inline constexpr std::size_t sketch_cells_suggested = 64 * 1024;
// Above this size walking the tree is cheaper than sending cells. The limit also bounds a peer's
// answer.
inline constexpr std::size_t sketch_cells_max = 128 * 1024;
// Enough to tell about thirty differences.
inline constexpr std::size_t sketch_cells_least = 64;
// A repair that expects more differences walks the tree. The suggested cells decode this many.
inline constexpr std::size_t sketch_differences_max = 48'000;
// To get the cells of a cut, the event loop takes back each later change: some milliseconds for
// this many. A node that is busier walks the tree.
inline constexpr std::size_t sketch_changes_max = 64 * 1024;
// The sketch of the pieces of the tree is made for each question, in a millisecond or two.
inline constexpr std::size_t sketched_pieces_max = 16 * 1024;
inline constexpr std::size_t piece_cells_max = 4096;
// 48 KiB. Other messages can pass between the parts of a long answer.
inline constexpr std::size_t cells_per_message_max = 2048;

// ---- messages ---------------------------------------------------------------------------------
// Tunnels swallow larger packets, often without a word. Every IPv6 network carries this size.
inline constexpr std::size_t packet_bytes_max = 1200;
// Sealing adds 28 bytes, the headers of UDP and IPv6 another 48.
inline constexpr std::size_t datagram_bytes_max = packet_bytes_max - 28 - 48;
// The headers of TCP and IPv6 have 60 bytes.
inline constexpr int segment_bytes_max = packet_bytes_max - 60;
// One record of the largest size.
inline constexpr std::size_t frame_bytes_max = value_bytes_max + 64 * 1024;
// A batch of an exchange is one WriteBatch.
inline constexpr std::size_t batch_bytes_max = 256 * 1024;
// On a slow link a batch has what the link carries in a second, but not less than this. So each
// short contact brings some records.
inline constexpr std::size_t batch_bytes_least = 4 * 1024;
inline constexpr std::size_t batch_records_max = 4096;
inline constexpr std::size_t key_hash_bytes = 32;  // Of a node's key, in a roster.
// Each takes a node some 700 bytes.
inline constexpr std::size_t roster_members_max = 5'120;
// Ids that were forgotten. They are never dropped: each one keeps a lost or stolen host out. Enough
// for five years if nine hosts lose their disks every day; 32 bytes each.
inline constexpr std::size_t roster_forgotten_max = 16 * 1024;
// How often a node can change its key: five years if it does so every month. 16 bytes each.
inline constexpr std::size_t key_changes_max = 64;
inline constexpr std::size_t store_files_max = 512;   // Open at the same time, logs excluded.
inline constexpr std::size_t reason_bytes_max = 256;  // Text of a refusal, for people.
// Opening division: 8 KiB of fingerprints.
inline constexpr std::size_t opening_entries_max = 1024;
inline constexpr std::size_t ranges_per_message_max = 1024;
inline constexpr std::size_t entries_per_message_max = 64 * 1024;  // Fingerprints or listed items.
inline constexpr std::size_t listing_bytes_max = 64 * 1024;        // One chunk of a listing.

// ---- membership -------------------------------------------------------------------------------
// The share of membership updates in a datagram. The rest is reserved for the header and the
// heartbeat.
inline constexpr std::size_t membership_part_bytes_max = 700;
inline constexpr std::size_t part_updates_max = 32;  // More than fit into the bytes above.
// Pings that this node relays for other members at the same time.
inline constexpr std::size_t probe_relays_max = 256;

// ---- sessions ---------------------------------------------------------------------------------
inline constexpr std::size_t sessions_out_max = 3;
inline constexpr std::size_t sessions_in_max = 3;
inline constexpr std::size_t session_credit = 4;  // Batches in flight each way.
// Scattered keys cost the answering node one listing each. 512 listings fit well into
// `session_patience`.
inline constexpr std::size_t offer_heads_max = 512;
// Silence longer than this abandons the peer. A slow link that still carries data is not silent,
// and one that is away is noticed before (link_silence_max): then the session waits for it.
inline constexpr auto session_patience = 20s;
inline constexpr auto session_deadline = 10min;  // Without a record that moves.
// The work that one question may cause on the answering node: one second, and this many chunks
// beyond the ranges that it names. Chunks in which every record is newer than the cut count as
// well.
inline constexpr auto answer_time = 1s;
inline constexpr std::size_t answer_spare_chunks = 64;
inline constexpr std::size_t session_ranges_max =
    64 * 1024;  // Bounds our memory, whatever a peer claims.
// Comparisons that this node runs at the same time on request of one peer. Further requests are
// refused.
inline constexpr std::size_t compares_for_peer_max = 3;
// While a comparison finds nothing, the peer is told this often that it still runs. Well below
// `session_patience`.
inline constexpr auto compare_sign_of_life = 2s;

// ---- questions about one key ------------------------------------------------------------------
// Open at the same time, for local clients and for each peer. Each report holds a row for every
// member, and a person asks for one report at a time.
inline constexpr std::size_t key_reports_max = 16;
// A person waits; the report names members that did not answer.
inline constexpr auto key_report_patience = 2s;
// Elements of one key that a node hashes for such a report: about a tenth of that time.
inline constexpr std::size_t key_report_elements_max = 100'000;

// ---- records set aside ------------------------------------------------------------------------
// Records looked at in one call. The current record of each key is read as well.
inline constexpr std::size_t rescue_chunk_records = 64;
// Jobs at the same time, each on a worker. The same limit holds for look-ups of single keys.
inline constexpr std::size_t rescue_jobs_max = 64;

// The first write after a start waits so long for a peer that can judge this node's clock.
inline constexpr auto clock_patience = 2s;

// The limits of `repair_rate = "auto"`, in bytes a second.
inline constexpr std::uint64_t repair_rate_least = 256 * 1024;
inline constexpr std::uint64_t repair_rate_start = 4 * 1024 * 1024;
inline constexpr std::uint64_t repair_rate_most = 1024 * 1024 * 1024;

// ---- links ------------------------------------------------------------------------------------
// Read before the peer is admitted. Contains up to four vouchers of 5 kB.
inline constexpr std::size_t hello_bytes_max = 24 * 1024;
inline constexpr std::size_t vouchers_max = 4;
inline constexpr std::size_t welcome_bytes_max = 8 * 1024 * 1024;  // Contains a whole roster.
// What a peer may send during a TLS handshake, which takes 7 kB.
inline constexpr std::size_t handshake_bytes_max = 32 * 1024;
// Handshakes that a node accepts in a second, and at once: from each host with an unknown address,
// then from all hosts. Each takes 3 ms of processor time, during which an application may wait. All
// unknown hosts together get half of them, and so does each known host.
inline constexpr std::uint64_t stranger_handshakes_per_second_max = 4;
inline constexpr std::uint64_t stranger_handshakes_at_once_max = 20;
inline constexpr std::size_t stranger_hosts_max = 1024;
inline constexpr std::uint64_t handshakes_per_second_max = 50;
inline constexpr std::uint64_t handshakes_at_once_max = 100;
inline constexpr std::size_t links_max = roster_members_max;
// Accepted connections in their handshake. Half of these places are for members only.
inline constexpr std::size_t links_half_open_max = 64;
// Nodes that `starling status` shows although there can be no link: so many that this node has
// dialled, and so many others.
inline constexpr std::size_t refused_peers_max = 16;
// Processes of a member, by which a node notices that its data directory was copied.
inline constexpr std::size_t runs_remembered_max = 4;
inline constexpr auto link_handshake_patience = 5s;
// On a slow link with short contacts a handshake takes several of them. So it may go on if this
// node has dialled, or if it comes from the host of a member, for so many at a time.
inline constexpr auto link_handshake_longest = 5min;
inline constexpr std::size_t links_slow_greeting_max = links_half_open_max / 4;
inline constexpr auto link_ping_interval = 5s;  // Sent on an idle link.
inline constexpr auto link_silence_max = 15s;   // After three unanswered pings the link is down.
// The connection may still recover by itself, which is cheaper than a new one. After this time the
// peer is dialled again.
inline constexpr auto link_dial_silence = 25s;
// A link that is down keeps its place for so long: the next connection continues it, and nothing is
// sent twice. Vehicles and ships have contacts of seconds with minutes between them.
inline constexpr auto link_resume_patience = 5min;
// Large messages are sent in parts, so that small ones can pass between them. On a slow link a part
// takes an eighth of a second, but it has at least the second size.
inline constexpr std::size_t link_part_bytes_max = 16 * 1024;
inline constexpr std::size_t link_part_bytes_least = 2 * 1024;
inline constexpr std::size_t link_urgent_bytes_max = 1024;  // A message that passes large ones.
// The receiver confirms after so much, or after a second. The sender keeps what is not confirmed.
inline constexpr std::size_t link_confirm_bytes = 256 * 1024;
// Bytes between a link and the kernel. A hello with vouchers must fit.
inline constexpr std::size_t connection_queue_bytes_max = 256 * 1024;
// A short outage heals at once. A long one costs four attempts a minute.
inline constexpr auto link_retry_least = 200ms;
inline constexpr auto link_retry_most = 15s;
// Least time between two attempts to connect to one address.
inline constexpr auto link_try_spacing = 1s;
inline constexpr std::size_t names_resolved_max = roster_members_max;
inline constexpr auto name_fresh_for = 30s;

// ---- conflicts ----------------------------------------------------------------------------------
// Entries of a context (core/context.h), 16 bytes each. With more writers of one key within a
// minute, some overwrites count as conflicts.
inline constexpr std::size_t context_entries_max = 16;
// Of a write under a conflict rule, whose context decides what is kept. With more writers of one
// key above the horizon, a write can replace one that its writer had not seen.
inline constexpr std::size_t ruled_context_entries_max = 255;
// A context leaves out what every member has held for so long. Until then, the other members have
// heard that they all hold it.
inline constexpr std::uint64_t context_margin_ms = 30'000;
// Contexts of our own writes that were replaced by other nodes, kept in memory.
inline constexpr std::size_t lost_contexts_bytes_max = 1024 * 1024;
// The conflict journal of a node. Older conflicts are not listed, even if there is room for them.
inline constexpr std::uint64_t conflicts_bytes_max = 64 * 1024 * 1024;
inline constexpr auto conflicts_kept_for = std::chrono::days{7};
// The journal keeps the value of the winner, too, if it is not larger than this.
inline constexpr std::size_t conflict_winner_bytes_max = 16 * 1024;
// From so many conflicts in an hour on, hosts probably write the same keys all the time.
inline constexpr std::uint64_t conflict_alarm_default = 100;

// ---- messages of applications -------------------------------------------------------------------
// On one link, until the peer has taken them. Further ones are dropped.
inline constexpr std::uint64_t publications_waiting_bytes_max = 1024 * 1024;
// What a message costs besides its bytes.
inline constexpr std::uint64_t publication_overhead_bytes = 64;
inline constexpr std::size_t publication_bytes_max = 1024 * 1024;  // One message.
// While a subscriber has left more than this unread, all others wait for it. It is disconnected if
// that lasts longer than its patience.
inline constexpr std::size_t publications_unread_max = 1024 * 1024;
inline constexpr auto publications_unread_patience = 250ms;
// Messages that wait for all subscribers. Above the first limit publishers wait, and messages of
// peers are dropped. The second one leaves room for what cannot wait: the events of a turn.
inline constexpr std::size_t publications_queued_soft = 1024 * 1024;
inline constexpr std::size_t publications_queued_max = 4 * 1024 * 1024;
// Names and patterns of one client. Each message is compared with all patterns of all clients.
inline constexpr std::size_t subscriptions_max = 10'000;
// Of all clients together. The first patterns of clients have as much room again.
inline constexpr std::size_t patterns_max = 1'000;
// Subscribers that get messages in one turn, and what they get together, with the overhead of each
// message: either takes some two milliseconds.
inline constexpr std::size_t subscribers_per_turn = 256;
inline constexpr std::size_t delivered_bytes_per_turn = 1024 * 1024;

// ---- queues -----------------------------------------------------------------------------------
// One log serves all links. It holds 15 s of 100 writes a second if records have up to 2.7 KiB.
// Records that fall out of the log are left to repair.
inline constexpr std::size_t rumour_log_bytes_max = 4 * 1024 * 1024;
inline constexpr std::size_t rumour_log_records_max = 32 * 1024;
// Unacknowledged rumours on one link. An eighth of the link's queue, so rumours never fill it, and
// more than a link of 100 Mbit/s carries in 80 ms.
inline constexpr std::size_t rumour_window_bytes = 1024 * 1024;
// One message of rumours, unless a single record is larger. Records count when their message is
// complete: with larger ones, a contact of 5 s at 64 kbit/s often brings nothing if packets are
// lost.
inline constexpr std::size_t rumour_message_bytes = 2 * 1024;
// A change of life time takes a value of up to this size along, so that a peer which has not heard
// of that value yet can take both. A larger value is not sent again.
inline constexpr std::size_t value_resent_max = 128;
// Memory that a message takes beside its records, while it waits to be forwarded.
inline constexpr std::size_t rumour_overhead_bytes = 256;
// Messages of one peer that are not acknowledged yet. Far more than the peer's window can hold.
inline constexpr std::size_t rumour_receipts_max = 32 * 1024;
// If a peer acknowledges no rumour for this long, and the link carries no data either, the rumours
// are lost although the link is up. The link is closed and opened again.
inline constexpr auto rumour_answer_patience = 25s;
// After a network outage delayed rumours arrive, and until then roots differ. Repair waits until no
// such rumour was seen for this long.
inline constexpr auto catch_up_quiet = 2s;
// But it waits no longer than this: if rumours still arrive then, they will not be enough.
inline constexpr auto catch_up_max = 5s;
// WAIT commands at the same time: one per connection.
inline constexpr std::size_t waits_max = 16 * 1024;
inline constexpr std::size_t link_queue_bytes_max = 8 * 1024 * 1024;
inline constexpr std::size_t link_queue_messages_max = 16 * 1024;
// Operations that wait for a value to be read.
inline constexpr std::size_t pending_operations_max = 4096;
// Scans of applications that wait for the store. The worker pool has room for twice
// pending_operations_max jobs of all kinds.
inline constexpr std::size_t pending_scans_max = 2048;
inline constexpr std::size_t pending_bytes_max = 16 * 1024 * 1024;
inline constexpr std::size_t unsynced_bytes_max = 8 * 1024 * 1024;  // Writers pause above this.
// A sync that takes longer than this makes writers pause.
inline constexpr auto sync_patience = 1s;
// Writes of one turn are in memory several times until the store has them. Above this size further
// writes wait for the next turn.
inline constexpr std::size_t turn_bytes_max = 2 * 1024 * 1024;
// The same while the store is still taking the batch before. Some 600 small writes: larger batches
// make every client wait longer, smaller ones cost throughput.
inline constexpr std::size_t next_batch_bytes_max = 128 * 1024;
// Taking a batch is a matter of milliseconds. After this time something is wrong, for instance a
// full disk, and writers pause.
inline constexpr auto write_patience = 20ms;
// Blocks of the store that the loop reads from the kernel's page cache in one turn: some
// milliseconds. Workers read the others, and all that are larger: filters, indexes, large values.
inline constexpr std::size_t cached_reads_per_turn = 512;
inline constexpr std::size_t cached_read_bytes_max = 16 * 1024;
// Changes of a written batch that the index takes over in one turn: two milliseconds.
inline constexpr std::size_t index_changes_per_turn = 1'000;
// Records of one batch from a peer that are merged in one turn: one or two milliseconds, for which
// clients wait.
inline constexpr std::size_t merge_slice_records = 128;
// The setting `sync`: power loss may take `fast` writes of this span. While peers may sync up to
// `sync_delay_max` later, cuts settle that much later.
inline constexpr auto sync_delay_default = 10ms;
inline constexpr auto sync_delay_max = 1s;
// In a small cluster, heartbeats and rumours go to every peer.
inline constexpr std::size_t small_cluster_peers_max = 8;
inline constexpr std::size_t small_cluster_members_max = small_cluster_peers_max + 1;

// ---- large clusters ---------------------------------------------------------------------------
// The setting `links`. With six, 98 % of the nodes stay connected when half of them fail at once.
inline constexpr std::size_t links_default = 6;
inline constexpr std::size_t links_least = 4;
inline constexpr std::size_t links_most = 16;
inline constexpr std::size_t site_bytes_max = 32;  // Also limits the release that a member tells.
// A node skips a chosen member if there is no link after this time.
inline constexpr auto neighbour_patience = 15s;
// It tries a skipped member again after this time.
inline constexpr auto neighbour_skipped_for = 10min;
// Neighbours whose links were lost are dialled for as long as others are skipped, but only so many.
inline constexpr std::size_t neighbours_lost_max = 16;
// A link that neither side wants stays for this time: most members that vanish only restart.
inline constexpr auto link_unwanted_for = 60s;
// Claims are collected for this time, so that many changes at once need few messages.
inline constexpr auto claims_pause = 100ms;
// A member changes its condition at most this often. Each change travels over all links.
inline constexpr auto condition_pause = 30s;
// Each change of a roster writes all of it, and suspends the comparison of roots. So from this size
// on, new members are put in force together.
inline constexpr std::size_t roster_together_from = 50;
inline constexpr auto roster_pause = 5s;
// The step of the horizon grows by its own length for each so many members. The sets of members
// that a step needs then cost a node the same at every size.
inline constexpr std::size_t members_per_horizon_step = 300;
// A node forwards records up to this age. Its neighbours get older records by repair.
inline constexpr std::uint64_t forwarded_age_ms_max = 30'000;
// Of the records that repairs bring, a node forwards this many in a second.
inline constexpr std::size_t repaired_forwarded_max = 64;
// Surveys of one topic in which a node takes part at a time. Each holds some sets of members.
inline constexpr std::size_t surveys_max = 64;
// Versions of one key that a survey shows, the newest ones. Only a key that is being written has
// more.
inline constexpr std::size_t survey_versions_max = 16;
// A person waits. The replies of 1,250 members take half of this.
inline constexpr auto survey_patience = 3s;

// ---- disk -------------------------------------------------------------------------------------
// When less is free on the disk of the store than it needs to flush, to compact and to delete,
// applications cannot write. Never more than this share of the disk, and this many bytes.
inline constexpr std::uint64_t disk_full_percent = 8;
inline constexpr std::uint64_t disk_full_bytes_max = std::uint64_t{512} * 1024 * 1024;
// No store needs less: room for tombstones, until the records that they replace have left the disk.
inline constexpr std::uint64_t disk_to_delete_bytes = 16 * 1024 * 1024;
// When less than twice as much is free, and less than this share, repair leaves the space to
// applications.
inline constexpr std::uint64_t disk_tight_percent = 15;

// ---- clients ----------------------------------------------------------------------------------
// For one command; same as Redis. The memory for them is limited, too.
inline constexpr std::size_t arguments_max = 1024 * 1024;
// An inline command or a count; same as Redis.
inline constexpr std::size_t command_line_bytes_max = 64 * 1024;
// Until a client has sent the password, it may send only what a greeting needs.
inline constexpr std::size_t unproven_arguments_max = 10;
inline constexpr std::size_t unproven_bulk_bytes_max = 16 * 1024;
// What the commands of all clients may cost in one turn of the event loop. The rest of a pipeline
// waits for the next turn. A key that is read costs 1, about 3 microseconds; one that is written 4.
inline constexpr std::size_t turn_cost_max = 1'000;
// Of one client, however many are busy. A usual pipeline of 16 writes is not divided: that would
// cost a tenth of their throughput.
inline constexpr std::size_t turn_cost_least = 64;
// Of a client that runs although the others have used up the turn. It may do so if it did little
// the last time, or has waited for more than `turns_waited_max` turns.
inline constexpr std::size_t turn_cost_late = 8;
inline constexpr std::uint64_t turns_waited_max = 10;
// A DEL of more keys runs in slices, so that other clients are served in between.
inline constexpr std::size_t slice_keys = 1'000;
// Memory that the node needs for each key of a call besides the bytes of the request: a call that
// reads holds the records, one that writes also the changes of store and tree. Measured.
inline constexpr std::size_t read_key_bytes = 500;
inline constexpr std::size_t written_key_bytes = 1'000;
// Values that a call may use in memory at once. One that needs more waits for its turn, see below.
inline constexpr std::size_t values_at_once_max = 1024 * 1024;
// Requests with so few keys are not checked against the memory before they run.
inline constexpr std::size_t few_keys = 8;
// Values that a worker reads for many keys in one step. Of further ones it reads the heads.
inline constexpr std::size_t fetch_bytes_max = 8 * 1024 * 1024;
// Large values that the commands of all clients read from disk at the same time. The others wait in
// order; one command alone may need more.
inline constexpr std::size_t values_read_max = 8 * 1024 * 1024;
// Each connection may hold so much of its replies, and of one argument, whatever others do. So
// ordinary commands never wait for large ones.
inline constexpr std::size_t client_free_bytes = 16 * 1024;
// A command with many arguments gives up its reservation if its client is still sending after this
// time. One that waits for a reservation is read without it if no such command makes progress.
inline constexpr int reservation_sending_seconds = 2;
inline constexpr int reservation_waiting_seconds = 3;
// A write pauses for seconds under load. A client that has closed its sending side gets this time.
inline constexpr auto half_closed_patience = 10s;
// A call is large if its elements take more memory than this. The caches then shrink to make room.
inline constexpr std::size_t large_call_bytes = 1024 * 1024;
// They stay small for this time, because more such calls will probably follow.
inline constexpr auto large_call_remembered = 3s;
// Memory for each watched key, besides its bytes.
inline constexpr std::size_t watched_key_bytes = 128;
// Above this limit of unsent replies, no further command of that client is read. What one command
// may answer follows from the memory budget (RespSettings::reply_bytes_max).
inline constexpr std::size_t output_soft_bytes = 256 * 1024;
// A client that must send the password, and does not, is disconnected after this time. Otherwise
// strangers could take the places of all clients.
inline constexpr auto proof_patience = 10s;
// Places for clients of the unix socket beyond `max_clients`, so that an operator can always look.
inline constexpr std::size_t operators_max = 8;
// A client that reads nothing for this long is disconnected.
inline constexpr auto output_patience = 60s;
// The same while others wait for the memory that it holds. A client that is only busy takes
// something meanwhile.
inline constexpr auto silence_when_short_max = 3s;
inline constexpr std::size_t cursors_max = 16 * 1024;  // The oldest is dropped first.
inline constexpr std::size_t cursor_bytes_max = 2 * 1024 * 1024;
inline constexpr std::size_t scan_records_max = 4096;       // In one step, whatever COUNT says.
inline constexpr std::size_t scan_bytes_max = 1024 * 1024;  // Keys and heads, of all running scans.
// Scans whose results are in memory at the same time. The others wait in order.
inline constexpr std::size_t scans_at_once_max = 4;
// A step of SCAN that finds fewer keys than COUNT goes on until it has looked at so many records.
inline constexpr std::size_t scan_looked_at_max = 16 * 1024;
// The same within one leaf.
inline constexpr std::size_t scan_in_leaf_max = 1024 * 1024;
// HSCAN, SSCAN and ZSCAN list a key with so few elements in one answer, whatever COUNT says.
inline constexpr std::size_t scan_whole_elements_max = 1'000;
// A long name and its value together. The record has some more bytes, and must fit into one frame.
inline constexpr std::size_t element_bytes_max = value_bytes_max - 1024;
// Single elements that an intersection or a random choice may look up: some 100 ms.
inline constexpr std::size_t call_lookups_max = 256 * 1024;
// Patterns of KEYS, SCAN, CONFIG GET and COMMAND LIST. A match may take as many steps as the
// pattern has bytes times the bytes of the text.
inline constexpr std::size_t pattern_bytes_max = 1024;
// How many of these steps SCAN and KEYS take in one turn: some milliseconds.
inline constexpr std::size_t match_steps_max = 2'000'000;
// By KEYS; above this it fails and names SCAN.
inline constexpr std::size_t keys_looked_at_max = 1'000'000;
inline constexpr std::size_t diff_entries_default = 100;  // STARLING DIFF in one reply.
inline constexpr std::size_t diff_entries_max = 10'000;
inline constexpr std::size_t client_name_bytes_max = 256;
// A script holds up all other clients while it runs: 2 million steps take some 15 ms.
inline constexpr std::uint64_t script_steps_default = 2'000'000;
// One script runs at a time. Never more than a sixth of the memory budget.
inline constexpr std::size_t script_memory_bytes_max = 16 * 1024 * 1024;
inline constexpr std::size_t script_text_bytes_max = 1024 * 1024;
// Scripts that EVALSHA finds. Clients send the text of others again.
inline constexpr std::size_t scripts_max = 1024;
inline constexpr std::size_t scripts_bytes_max = 4 * 1024 * 1024;
// Health probes, one or two scrapers, dashboards.
inline constexpr std::size_t http_connections_max = 64;
inline constexpr auto http_patience = 10s;

}
