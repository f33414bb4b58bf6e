#pragma once
// Limits shared by several directories, each with its rationale. A limit that only one directory
// uses belongs in that directory's limits.h. Anything that can grow without a limit is a bug.

#include <chrono>
#include <cstddef>
#include <cstdint>

namespace starling::core::limits {

using namespace std::chrono_literals;

// ---- data -------------------------------------------------------------------------------------
// Ranges and listings carry whole keys, so keys must be small.
inline constexpr std::size_t key_bytes_max = 4 * 1024;
// A longer name of a field or member is stored in the value. Its sub-key then consists of this many
// bytes of the name and a hash of 16 bytes.
inline constexpr std::size_t short_name_bytes_max = 1024;
inline constexpr std::size_t sub_key_bytes_max = short_name_bytes_max + 16;
// Escaping doubles a key of zero bytes. The key of a share (core/key.h) has up to 66 more.
inline constexpr std::size_t encoded_key_bytes_max = 2 * (key_bytes_max + sub_key_bytes_max) + 66;
// One record must fit into one frame.
inline constexpr std::size_t value_bytes_max = 16 * 1024 * 1024;
// An expiry is compared with HLC time, which has 48 bits of milliseconds.
inline constexpr std::uint64_t expiry_ms_max = (std::uint64_t{1} << 48) - 1;
inline constexpr std::size_t node_name_bytes_max = 64;
inline constexpr std::size_t address_bytes_max = 256;  // Room for the longest DNS name, 253 bytes.

// ---- elements ---------------------------------------------------------------------------------
// Maximum number of records and derived entries that one call may change or wait for. Each uses
// about 700 bytes until it is stored, and blocks all other clients for 3 µs.
inline constexpr std::size_t call_records_max = 32 * 1024;
// Elements are cached in chunks of about this length. A change moves half of a chunk in memory.
inline constexpr std::size_t chunk_rows = 128;

// ---- clock ------------------------------------------------------------------------------------
// Two clocks that NTP has set differ by less, and a message seldom takes longer.
inline constexpr std::int64_t clock_close_ms = 2'000;
// Of two dates this near, with equal evidence, the later one wins. That covers months of drift, and
// bounds how much a wrong time server can shorten the TTLs of the whole cluster.
inline constexpr std::int64_t clock_near_ms = 10 * 60'000;
// How long a date counts as right after NTP has vouched for it.
inline constexpr std::int64_t clock_source_ms = 60 * 60'000;
// While node time is ahead of the date, it runs this many times slower.
inline constexpr std::int64_t clock_lead_slowdown = 4;
// A node waits out a lead of up to a day. A larger one is an accident.
inline constexpr std::int64_t clock_lead_ms_max = 86'400'000 + clock_near_ms;
// A clock that moves by more than this has jumped. Routine NTP corrections are smaller.
inline constexpr std::int64_t clock_jump_ms = 10'000;

// ---- cuts and the tree ------------------------------------------------------------------------
// A cut is applied this long after its second ended. Rumours of its writes have arrived by then. If
// a member syncs its writes later than others, all members apply cuts that much later.
inline constexpr std::uint64_t cut_settle_ms = 1500;
// Peers reach a cut at different moments. Eight seconds cover a slow link and a long session step.
inline constexpr std::size_t cuts_kept = 8;
// The horizon moves in steps. Each step ends open sessions, and no roots are sent for a cut or two.
// Tombstones live longer by up to one step, which does no harm.
inline constexpr std::uint64_t horizon_step_seconds = 30;
// Small enough that an expiry cannot overflow.
inline constexpr std::uint64_t max_ttl_seconds_max = std::uint64_t{3650} * 24 * 3600;
// Delay before the first log message about a member that holds the horizon back. It is longer than
// a reboot takes.
inline constexpr auto horizon_held_logged_after = 10min;
// These constants belong to the digest version: changing one changes every tree in the cluster.
inline constexpr std::uint64_t branch_fanout_mean = 32;
// A branch of the top level covers 48 * 32^5 = 1.6 billion records. Larger sets only widen the
// root.
inline constexpr int tree_levels = 6;

// ---- the kept sketch --------------------------------------------------------------------------
// Above this size walking the tree is cheaper than sending cells. The limit also bounds a peer's
// answer.
inline constexpr std::size_t sketch_cells_max = 128 * 1024;
// The sketch of the tree's pieces is rebuilt for each request, which takes a millisecond or two.
inline constexpr std::size_t piece_cells_max = 4096;
// 48 KiB. Other messages can pass between the parts of a long answer.
inline constexpr std::size_t cells_per_message_max = 2048;

// ---- messages ---------------------------------------------------------------------------------
// Tunnels often drop larger packets silently. Every IPv6 network carries this size.
inline constexpr std::size_t packet_bytes_max = 1200;
// One record of the largest size.
inline constexpr std::size_t frame_bytes_max = value_bytes_max + 64 * 1024;
// The rate of a repair that a correction has slowed down, in bytes a second.
inline constexpr std::uint64_t repair_rate_slow = 256 * 1024;
// The limits of `repair_rate = "auto"`. The lower one takes about a quarter of a core. A lower rate
// would not shorten the turns for which clients wait.
inline constexpr std::uint64_t repair_rate_least = 4 * 1024 * 1024;
inline constexpr std::uint64_t repair_rate_most = 1024 * 1024 * 1024;
// A batch of an exchange is one WriteBatch.
inline constexpr std::size_t batch_bytes_max = 256 * 1024;
// A repair has only one larger message in flight each way. Its other batches and the windows of
// rumours then fit into the queue of a link.
inline constexpr std::size_t large_message_bytes = 1280 * 1024;
// Records in one batch of an exchange.
inline constexpr std::size_t batch_records_max = 4096;
inline constexpr std::size_t key_hash_bytes = 32;  // The hash of a node's key in a roster.
// Each member costs a node about 700 bytes of memory.
inline constexpr std::size_t roster_members_max = 5'120;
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
// Claims in one datagram: an accusation of its receiver, and the claim of its sender.
inline constexpr std::size_t part_updates_max = 2;

// ---- sessions ---------------------------------------------------------------------------------
// A session ends if its peer is silent for this long. A slow link that still carries data is not
// silent. A link that is down is noticed earlier (link_silence_max), and the session waits for it.
inline constexpr auto session_timeout = 20s;

// ---- questions about one key ------------------------------------------------------------------
// The elements that a node hashes for a report on one key. Hashing this many takes about a tenth of
// survey_timeout (node/limits.h).
inline constexpr std::size_t key_report_elements_max = 100'000;

// ---- links ------------------------------------------------------------------------------------
// Read before the peer is admitted. Contains up to four vouchers of 5 kB.
inline constexpr std::size_t hello_bytes_max = 24 * 1024;
inline constexpr std::size_t welcome_bytes_max = 15 * 1024 * 1024;  // Contains a whole roster.
// A head office has a link to every member.
inline constexpr std::size_t links_max = roster_members_max;
// A connection is closed if its handshake takes longer, so that strangers cannot occupy slots.
inline constexpr auto link_handshake_timeout = 5s;
inline constexpr auto link_silence_max = 15s;  // After three unanswered pings the link is down.
// A message up to this size may overtake large ones.
inline constexpr std::size_t link_urgent_bytes_max = 1024;

// ---- conflicts ----------------------------------------------------------------------------------
// Entries of a context (core/context.h), 16 bytes each. With more writers of one key within a
// minute, some overwrites count as conflicts.
inline constexpr std::size_t context_entries_max = 16;
// The same limit for a write under a conflict rule, whose context decides which writes are kept.
// With more writers of one key above the horizon, a write can replace one that it had not seen.
inline constexpr std::size_t ruled_context_entries_max = 255;

// ---- messages of applications -------------------------------------------------------------------
inline constexpr std::size_t publication_bytes_max = 1024 * 1024;  // One message.

// ---- queues -----------------------------------------------------------------------------------
// Unacknowledged rumours on one link. An eighth of the link's queue, so rumours never fill it, and
// more than a link of 100 Mbit/s carries in 80 ms.
inline constexpr std::size_t rumour_window_bytes = 1024 * 1024;
// Size of a rumour message, unless a single record is larger. Records are only applied once their
// whole message arrives. With larger messages, a lossy 64 kbit/s link that is up for 5 s often
// delivers nothing.
inline constexpr std::size_t rumour_message_bytes = 2 * 1024;
// The writes between a SET and its EXPIRE share a message (replica/write/unsent_values.h). This is
// enough for a hundred concurrent clients, and occupies a link of 100 kbit/s for less than 3 s.
inline constexpr std::size_t rumour_group_bytes_max = 32 * 1024;
// Operations that wait for a value to be read.
inline constexpr std::size_t pending_operations_max = 4096;
// Default and maximum for the `sync` setting. A power failure can lose `fast` writes from this
// interval. If peers delay their syncs (by up to `sync_delay_max`), cuts settle that much later.
inline constexpr auto sync_delay_default = 10ms;
inline constexpr auto sync_delay_max = 1s;
// In a small cluster, heartbeats and rumours go to every peer.
inline constexpr std::size_t small_cluster_peers_max = 8;

// ---- large clusters ---------------------------------------------------------------------------
inline constexpr std::size_t site_bytes_max = 32;  // Also limits a member's release string.
// Versions of one key that a survey shows, the newest ones. Only a key that is being written has
// more.
inline constexpr std::size_t survey_versions_max = 16;

// ---- clients ----------------------------------------------------------------------------------
// A DEL of more keys runs in slices, so that other clients are served in between.
inline constexpr std::size_t slice_keys = 1'000;
// Measured memory overhead for each key in a call, on top of the request itself. A read holds the
// records, and a write also holds the store and tree changes.
inline constexpr std::size_t read_key_bytes = 500;
// Requests with at most this many keys are not checked against the memory before they run.
inline constexpr std::size_t few_keys = 8;
inline constexpr std::size_t scan_records_max = 4096;       // In one step, whatever COUNT says.
inline constexpr std::size_t scan_bytes_max = 1024 * 1024;  // Keys and heads, of all running scans.
// Scans whose results are in memory at the same time. The others wait in order.
inline constexpr std::size_t concurrent_scans_max = 4;

}
