#pragma once
// Limits specific to resp/, with the rationale for each. Shared limits are in core/limits.h.

#include <chrono>
#include <cstddef>
#include <cstdint>

#include "core/limits.h"

namespace starling::resp::limits {

using namespace std::chrono_literals;

// ---- data -------------------------------------------------------------------------------------
// The largest value unless the configuration says otherwise.
inline constexpr std::size_t value_bytes_default = 1024 * 1024;

// ---- conflicts ----------------------------------------------------------------------------------
// Older conflicts are not listed, even if the journal has room for them.
inline constexpr auto conflicts_kept_for = std::chrono::days{7};

// ---- messages of applications -------------------------------------------------------------------
// While a subscriber has left more than this unread, all others wait for it. It is disconnected if
// that lasts longer than the timeout below.
inline constexpr std::size_t publications_unread_max = 1024 * 1024;
inline constexpr auto publications_unread_timeout = 250ms;
// Total size of the messages queued for subscribers. Above the soft limit, publishers wait and
// messages from peers are dropped. The hard limit leaves headroom for one turn's keyspace events,
// which cannot be delayed.
inline constexpr std::size_t publications_queued_soft = 1024 * 1024;
inline constexpr std::size_t publications_queued_max = 4 * 1024 * 1024;
// Names and patterns of one client. Each message is compared with all patterns of all clients.
inline constexpr std::size_t subscriptions_max = 10'000;
// Patterns of all clients together. As many again are reserved for each client's first pattern.
inline constexpr std::size_t patterns_max = 1'000;
// The number of subscribers served per turn, and the total bytes sent to them, including
// per-message overhead. Each limit corresponds to about two milliseconds.
inline constexpr std::size_t subscribers_per_turn = 256;
inline constexpr std::size_t delivered_bytes_per_turn = 1024 * 1024;

// MONITOR truncates longer arguments, so that large values do not fill the message queue.
inline constexpr std::size_t monitored_word_bytes_max = 1024;
inline constexpr std::size_t monitored_line_bytes_max = 8 * 1024;

// ---- client-side caching ------------------------------------------------------------------------
// Distinct prefixes across all clients. Every changed key is compared with each of them.
inline constexpr std::size_t tracked_prefixes_max = 1'000;
inline constexpr std::size_t tracked_prefix_bytes_max = 4 * 1024;  // Per client: about 80.
// Writes of clients with NOLOOP that the store has not taken yet. Older ones are reported to them.
inline constexpr std::size_t tracked_own_writes_max = 8 * 1024;

// ---- clients ----------------------------------------------------------------------------------
// For one command; same as Redis. The memory for them is limited, too.
inline constexpr std::size_t arguments_max = 1024 * 1024;
// An inline command or a count; same as Redis.
inline constexpr std::size_t command_line_bytes_max = 64 * 1024;
// Until a client has sent the password, it may send only what a greeting needs.
inline constexpr std::size_t unproven_arguments_max = 10;
inline constexpr std::size_t unproven_bulk_bytes_max = 16 * 1024;
// The total cost of all clients' commands in one turn of the event loop. The rest of a pipeline
// waits for the next turn. A key that is read costs 1, about 3 microseconds; one that is written 4.
inline constexpr std::size_t turn_cost_max = 1'000;
// The cost granted to one client, however many are busy. A usual pipeline of 16 writes is not
// divided: that would cost a tenth of their throughput.
inline constexpr std::size_t turn_cost_least = 64;
// The cost granted to a client that runs although the others have used up the turn. It may do so if
// it did little the last time, or has waited for more than `turns_waited_max` turns.
inline constexpr std::size_t turn_cost_late = 8;
inline constexpr std::uint64_t turns_waited_max = 10;
// About a second of work. Beyond this, all clients pause so that peers and the watchdog are served.
inline constexpr std::size_t turn_cost_stalled = 300 * turn_cost_max;
// Memory that the node needs for each key of a call besides the bytes of the request: a call that
// reads holds the records, one that writes also the changes of store and tree. Measured.
inline constexpr std::size_t written_key_bytes = 1'000;
// Each connection may hold this many bytes of its replies, and of one argument, whatever others do.
// So ordinary commands never wait for large ones.
inline constexpr std::size_t client_free_bytes = 16 * 1024;
// A command with many arguments gives up its reservation if its client is still sending after this
// time. One that waits for a reservation is read without it if no such command makes progress.
inline constexpr int reservation_sending_seconds = 2;
inline constexpr int reservation_waiting_seconds = 3;
// A client that stalls in the middle of a large argument ties up memory, so it is disconnected
// after this time.
inline constexpr auto argument_timeout = 10s;
// The longest wait for that memory while other clients make progress. The client may have gone.
inline constexpr auto argument_queue_timeout = 60s;
// How long a half-closed client may wait for a reply. Writes can stall for seconds under load.
inline constexpr auto half_closed_timeout = 10s;
// The memory of OpenSSL for one client, during its handshake and afterwards. Estimated for peers
// that stop in the middle of their largest message.
inline constexpr std::size_t tls_handshake_bytes = 128 * 1024;
inline constexpr std::size_t tls_session_bytes = 48 * 1024;
// Further connections of that host wait, so that its stalled handshakes leave room for others.
inline constexpr std::size_t tls_handshakes_per_host_max = 32;
// Memory for each watched key, besides two copies of its bytes.
inline constexpr std::size_t watched_key_bytes = 256;
// Above this limit of unsent replies, no further command of that client is read. The largest reply
// follows from the memory budget (RespSettings::reply_bytes_max).
inline constexpr std::size_t output_soft_bytes = 256 * 1024;
// Clients that do not authenticate within this time are disconnected, so that they cannot occupy
// all connection slots.
inline constexpr auto proof_timeout = 10s;
// Extra slots beyond `max_clients` for the unix socket, so that an operator can always connect.
inline constexpr std::size_t operators_max = 8;
// A client that reads nothing for this long is disconnected.
inline constexpr auto output_timeout = 60s;
// The same timeout while other clients wait for the memory that this client holds. A client that is
// merely busy reads something within this time.
inline constexpr auto silence_when_short_max = 3s;
inline constexpr std::size_t cursors_max = 16 * 1024;  // The oldest is dropped first.
inline constexpr std::size_t cursor_bytes_max = 2 * 1024 * 1024;
// A step of SCAN that finds fewer keys than COUNT goes on until it has looked at this many records.
inline constexpr std::size_t scan_looked_at_max = 16 * 1024;
// The same within one leaf.
inline constexpr std::size_t scan_in_leaf_max = 1024 * 1024;
// HSCAN, SSCAN and ZSCAN list a key with at most this many elements in one answer, whatever COUNT
// says.
inline constexpr std::size_t scan_whole_elements_max = 1'000;
// A long name and its value together. The record has some more bytes, and must fit into one frame.
inline constexpr std::size_t element_bytes_max = core::limits::value_bytes_max - 1024;
// The groups of a stream, and the consumers of a group: some commands visit them all.
inline constexpr std::size_t groups_max = 64;
inline constexpr std::size_t consumers_max = 1024;
inline constexpr std::size_t group_name_bytes_max = 1'000;  // Also of a consumer. It is in keys.
// The most entries that XREAD or XREADGROUP returns, so that it fits in one call however large the
// backlog is.
inline constexpr std::size_t entries_read_max = 10'000;
inline constexpr std::size_t entries_delivered_max = 2'000;
inline constexpr std::size_t entries_bytes_max = 2 * 1024 * 1024;  // Also for ~ in a script.
// How often an idle consumer's last-seen time is stored, to avoid a disk write on every timeout.
inline constexpr std::uint64_t waiting_consumer_seen_ms = 60'000;
// An approximate trim (~) removes multiples of 100 entries, and no more than Redis would, because a
// script cannot run in parts.
inline constexpr std::uint64_t trimmed_together = 100;
inline constexpr std::uint64_t trimmed_max = 10'000;
inline constexpr std::uint64_t trimmed_in_script_max = 1'000;
// Single elements that an intersection or a random choice may look up: some 100 ms.
inline constexpr std::size_t call_lookups_max = 256 * 1024;
// Patterns of KEYS, SCAN, CONFIG GET and COMMAND LIST. A match may take as many steps as the
// pattern has bytes times the bytes of the text.
inline constexpr std::size_t pattern_bytes_max = 1024;
// How many of these steps SCAN and KEYS take in one turn: some milliseconds.
inline constexpr std::size_t match_steps_max = 2'000'000;
// This many of these steps are one unit of a call's work.
inline constexpr std::size_t match_steps_per_work = 8;
// A subscribed pattern may take this many steps for each message. Further steps come out of its
// share of a budget for each turn.
inline constexpr std::size_t match_steps_free = 128;
inline constexpr std::size_t match_steps_per_turn = 2 * match_steps_max;
// The memory for the changes of one part of a split call: 700 small records, some milliseconds.
// With more than replica::limits::names_per_call_max, each part would drop a name index.
inline constexpr std::size_t part_bytes = 512 * 1024;
// A removal or copy runs in parts if it needs more than half of what one call may take.
inline constexpr std::size_t unsplit_bytes_max = 12 * 1024 * 1024;
// KEYS examines at most this many keys; beyond that it fails and recommends SCAN.
inline constexpr std::size_t keys_looked_at_max = 1'000'000;
inline constexpr std::size_t diff_entries_default = 100;  // STARLING DIFF in one reply.
inline constexpr std::size_t diff_entries_max = 10'000;
inline constexpr std::size_t client_name_bytes_max = 256;
// Blocked commands that run again before other clients are served: about a millisecond.
inline constexpr std::size_t waiters_per_turn = 128;
// The unsupported commands that `doctor` names, in one line.
inline constexpr std::size_t unsupported_names_max = 12;
// A script holds up all other clients while it runs: 5 million steps of Lua take some 40 ms. They
// suffice for more than 10,000 commands.
inline constexpr std::uint64_t script_steps_default = 5'000'000;
// One script runs at a time. Never more than a sixth of the memory budget.
inline constexpr std::size_t script_memory_bytes_max = 16 * 1024 * 1024;
inline constexpr std::size_t script_text_bytes_max = 1024 * 1024;
// The size of the EVALSHA cache. Clients must resend evicted scripts.
inline constexpr std::size_t scripts_max = 1024;
inline constexpr std::size_t scripts_bytes_max = 4 * 1024 * 1024;
// A script counts as longer if compiling it takes more memory than this.
inline constexpr std::size_t compiled_bytes_per_text_byte = 4;
// The processor time of a transaction follows the setting script_steps: 2.5 s by default. The
// scripts and reads of a transaction that runs in parts get this many times as much.
inline constexpr std::uint64_t transaction_steps_per_microsecond = 2;
inline constexpr int split_time_factor = 4;

// Users, and their file. Each key of a command is compared with each pattern of its user.
inline constexpr std::size_t users_max = 256;
inline constexpr std::size_t users_bytes_max = 512 * 1024;
inline constexpr std::size_t user_patterns_max = 128;  // To read, to write, and of channels: each.
inline constexpr std::size_t user_pattern_bytes_max = 256;
// ACL LOG keeps as many entries as Redis does. Clients choose the names in them.
inline constexpr std::size_t denials_max = 128;
inline constexpr std::size_t denied_name_bytes_max = 128;

// Absolute times of clients are not adjusted for a lead of node time up to this size. Restarts and
// ordinary clock skew cause such leads, and they vary from one command to the next.
inline constexpr std::int64_t ignored_lead_ms_max = 1000;

// How often a database's maximum TTL can be set. Every past value is kept and checked on each
// write.
inline constexpr std::size_t max_ttls_per_database_max = 64;

}
