#pragma once
// Limits used only by replica/, each with its rationale. Shared limits are in core/limits.h.

#include <chrono>
#include <cstddef>
#include <cstdint>

namespace starling::replica::limits {

using namespace std::chrono_literals;

// ---- values that get a TTL (write/unsent_values.h) ---------------------------------------------
// How long a rumour waits for the client's next command: many round trips, even on a busy host.
inline constexpr std::chrono::milliseconds ttl_wait = 10ms;
// A group is sent only when it stops growing. This bounds the delay, yet allows for a slow sync.
inline constexpr std::uint64_t rumour_group_ms_max = 100;

// ---- runs -------------------------------------------------------------------------------------
// A node wakes for each cut, once a second. After a longer pause than this, that timer is more
// than a second overdue, and the node may have been resumed from a snapshot.
inline constexpr std::chrono::milliseconds resume_after = 2s;
// Nearly three years of nightly restarts, in 16 kB.
inline constexpr std::size_t run_gaps_max = 1000;
// One rollback can affect millions of counters. A process logs the first ones, and counts the rest.
inline constexpr std::uint64_t rollbacks_logged_max = 100;

// ---- elements ---------------------------------------------------------------------------------
// A replacement retires the TTL records among this many of the newest rows. Looking beyond that of
// the replaced value finds those that were in transit when another host replaced theirs.
inline constexpr std::size_t retire_rows_max = 16;
// A replacement itself amends the shares among this many records. A sweep amends the rest.
inline constexpr std::size_t cleared_per_call_max = 2 * 1024;
// An element gets a mark (crdt/README.md) if this many dead shares precede its live ones.
inline constexpr std::size_t dead_shares_max = 16;
// A call that would write more entries of a name index drops that index.
inline constexpr std::size_t names_per_call_max = 1024;
// Work budget for one attempt at a call. One unit is about 25 ns, so an attempt can block other
// clients for about 100 ms.
inline constexpr std::uint64_t call_work_default = 4'000'000;
inline constexpr std::uint64_t work_of_row = 2;      // An element that a walk passes.
inline constexpr std::uint64_t work_of_lookup = 8;   // A record that is found by its key.
inline constexpr std::uint64_t bytes_per_work = 64;  // Bytes that are copied, hashed or compared.
// The size of one listing of elements. A call that reads many elements gets longer listings: see
// replica/state/range_loader.h.
inline constexpr std::size_t chunk_bytes = 64 * 1024;
// One attempt at a call lists this many elements from the store's memory, in about 10 ms. A worker
// lists the rest. Each listing counts as 8 more elements, and large elements count one per 64
// bytes.
inline constexpr std::size_t listed_per_call_max = 24 * 1024;
// A call that waits may keep this many bytes of elements in memory. Only one call may keep more.
inline constexpr std::size_t held_rows_bytes_free = 16 * 1024;
// That call may keep half of the record cache, but at least this.
inline constexpr std::size_t held_rows_bytes_least = 4 * 1024 * 1024;
// Elements that are counted or removed in the background in one turn: some milliseconds.
inline constexpr std::size_t sweep_rows_per_turn = 512;
// Keys that wait for a sweep. At half of this number, clients and purges pause. Further keys are
// not queued: a search of the key metadata finds them later.
inline constexpr std::size_t sweeps_max = 8 * 1024;
// The Merkle roots of two nodes differ until both have removed the elements of a deleted key. If
// that takes longer than this, a node sends no roots meanwhile: a repair would list all these
// elements.
inline constexpr auto sweep_timeout = 500ms;
// Expired keys that have waited this long for their sweep are a backlog (write/sweeper.h). Writers
// need not slow down for a burst of expiries.
inline constexpr std::uint64_t sweep_backlog_age_ms = 60'000;
// The debt for each new TTL during a backlog. A small key takes about half as many steps until it
// consists of stubs, so the backlog shrinks.
inline constexpr std::size_t sweep_steps_per_ttl = 8;
// Writers wait while the debt is above this: one turn of sweeps.
inline constexpr std::size_t sweep_debt_steps_free = 128;
// Enough for the keys that one turn can create. Paying it takes some hundred milliseconds.
inline constexpr std::size_t sweep_debt_steps_max = 16 * 1024;
// Writers stop waiting if no sweep has made a step for this long.
inline constexpr auto sweep_stall_timeout = 500ms;

// ---- streams ----------------------------------------------------------------------------------
// An entry stops waiting for its predecessor if no record of its writer has come for this long.
inline constexpr auto writer_silence = 1h;
// The same for a writer that is no longer a member. Repair may still be delivering its entries.
inline constexpr auto former_writer_silence = 10s;
// Some 3,000 streams with waiting entries. A search of the key metadata finds the others.
inline constexpr std::size_t writer_waits_bytes_max = 1024 * 1024;
// After one to two times this long, any node withdraws a write that another type hides. Its writer
// needs only a few seconds if both hosts are online.
inline constexpr std::uint64_t withdrawal_timeout_ms = 60'000;
// A call that replaces a key stamps its deletes after the new elements, and may leave shares to a
// sweep.
inline constexpr std::uint64_t replacement_margin_ms = 10'000;

// ---- clock ------------------------------------------------------------------------------------
// How far the lease is ahead of node time when it is renewed. A restart resumes at the lease, and
// the members follow. So it is shorter than a restart, or a crash loop would push the cluster
// ahead.
inline constexpr std::uint64_t clock_lease_ms = 25;
// Even an idle node renews its lease at each multiple of this time. The intervals of idle
// heartbeats divide it, so the roots of that cut raise frontiers on all links.
inline constexpr std::uint64_t idle_lease_interval_ms = 600'000;
// A node also renews its lease when a record has expired, but no sooner than this after the last
// time. After a power cut, an old date can then revive only the keys that expired within this time.
inline constexpr std::uint64_t expiry_lease_pause_ms = 60'000;

// ---- cuts and the tree ------------------------------------------------------------------------
// The horizon step on a nearly full disk, where deleted data must be purged soon. Settling rounds
// up to a step twice. It also keeps two moves of the horizon some seconds apart, however small the
// step is.
inline constexpr std::uint64_t horizon_step_seconds_if_disk_low = 1;
// Memory for the changes of the last cuts. 16 MiB hold 34,000 distinct small keys a second for 2.5
// s. Twice that keeps a benchmark with 100,000 hot keys from pausing clients.
inline constexpr std::size_t cut_sums_bytes_max = 32 * 1024 * 1024;
// A step of the horizon removes passed records from the tree in parts of this size, some
// milliseconds each.
inline constexpr std::size_t horizon_part_entries = 2 * 1024;
// Expired records are counted in parts of this size. The sweeps of two parts must not pause
// writers.
inline constexpr std::size_t expiry_part_entries = sweeps_max / 8;
// Memory for the changes of expired records while a part is listed. Beyond it, the part is listed
// again.
inline constexpr std::size_t expiry_missed_bytes_max = 1024 * 1024;
// The store purges once a second, at most this many records or one percent of all, whichever is
// more. This leaves time to notice a wrong horizon.
inline constexpr std::uint64_t purge_pass_records_min = 10'000;
inline constexpr std::size_t purge_batch_records_max = 512;
// A satellite keeps the dead records of its own keys for this long, so that expiry events and
// sweeps can still read them, and purges them in steps of the second length.
inline constexpr std::uint64_t local_purge_delay_ms = 60'000;
inline constexpr auto local_purge_interval = 10s;
inline constexpr auto local_purge_pause = 10ms;  // While the disk or the sweeps are behind.

// ---- stubs ------------------------------------------------------------------------------------
// Expired strings keep their values for this long. Under heavy load the purge removes them sooner,
// and writing stubs would only cost throughput.
inline constexpr std::uint64_t stub_delay_ms = 5 * 60'000;
// With more dead data than this, there is no such delay: the values are large, and stubs are few.
// Elements must wait for theirs, so this much beyond the budget shrinks the window instead.
inline constexpr std::uint64_t stub_delay_bytes_max = 512 * 1024 * 1024;
// Elements become stubs in steps of this time, so that a key with many generations is not walked
// for each of them.
inline constexpr std::uint64_t element_stub_step_ms = 10 * 60'000;
// The stubs of a small collection cost twice as much as writing it. So they yield to a heavy load,
// as long as the free disk space is this many times the dead data.
inline constexpr std::uint64_t stub_yield_space_factor = 10;
// Each written record postpones them by this time, so they stop at 5,000 records a second,
inline constexpr std::chrono::microseconds stub_yield_per_write{200};
// and resume this long after the load has ended, at the latest.
inline constexpr auto stub_yield_max = 1s;
// Their parts are small then, because a sweep that has been queued does not yield.
inline constexpr std::size_t stub_yield_part_entries = 64;
// Entries of the purge index for one turn: a few milliseconds.
inline constexpr std::size_t stub_part_entries = 256;
// Between two walks over the purge index for values that arrived after they had expired.
inline constexpr auto stub_rewind_pause = 5s;

// ---- conflicts ----------------------------------------------------------------------------------
// A context omits the writes that every member has held for this long. By then, the other members
// have learnt that all hold them.
inline constexpr std::uint64_t context_margin_ms = 30'000;
// Elements of peers that a node remembers one by one, 64 bytes each, until it is known to hold all
// earlier writes of their writers. That takes some seconds after a gap.
inline constexpr std::size_t heard_dots_max = 8 * 1024;
// Writers with a bound, 56 bytes each: all ids of a roster, forgotten ones included.
inline constexpr std::size_t heard_writers_max = 24 * 1024;
// Separate chains of rumours above the bound of one writer. Those dropped must wait for a frontier.
inline constexpr std::size_t heard_spans_max = 32;
// Clients in STARLING AWAIT. Each record of a peer is compared with all their prefixes.
inline constexpr std::size_t prefix_waits_max = 256;
// Interval between saves of the bounds, multiplied by the number of writers. This limits the writes
// to 500 bytes per second. A crash loses any progress since the last save.
inline constexpr std::uint64_t heard_save_pause_ms = 50;
// Contexts of our own writes that were replaced by other nodes, kept in memory.
inline constexpr std::size_t lost_contexts_bytes_max = 1024 * 1024;
// The journal keeps the value of the winner, too, if it is not larger than this.
inline constexpr std::size_t conflict_winner_bytes_max = 16 * 1024;

// ---- queues -----------------------------------------------------------------------------------
// Memory of the operations that wait for a value to be read.
inline constexpr std::size_t pending_bytes_max = 16 * 1024 * 1024;
inline constexpr std::size_t unsynced_bytes_max = 8 * 1024 * 1024;  // Writers pause above this.
// A sync that takes longer than this makes writers pause.
inline constexpr auto sync_timeout = 1s;
// Writes of one turn are in memory several times until the store has them. Above this size further
// writes wait for the next turn.
inline constexpr std::size_t turn_bytes_max = 2 * 1024 * 1024;
// The same limit while the previous batch is still being written: about 600 small writes. Larger
// batches increase latency for all clients, and smaller ones reduce throughput.
inline constexpr std::size_t next_batch_bytes_max = 128 * 1024;
// The store normally takes a batch within milliseconds. After this time something is wrong, for
// instance a full disk, and writers pause.
inline constexpr auto write_timeout = 20ms;
// Changes of a written batch that the index takes over in one turn: two milliseconds.
inline constexpr std::size_t index_changes_per_turn = 1'000;
// Number of max_ttl documents that a node reads. This allows three concurrent changes in the
// largest cluster. Any further changes complete once the confirmations for those are purged.
inline constexpr std::size_t max_ttl_documents_max = 20'000;

// Records of one batch from a peer that are merged in one turn: one or two milliseconds, for which
// clients wait.
inline constexpr std::size_t merge_slice_records = 128;

// ---- disk -------------------------------------------------------------------------------------
// Applications cannot write when the disk has less free space than the store needs to flush, to
// compact and to delete. That reserve is capped at this percentage of the disk, and at this size.
inline constexpr std::uint64_t disk_full_percent = 8;
inline constexpr std::uint64_t disk_full_bytes_max = std::uint64_t{512} * 1024 * 1024;
// A disk is low on space when the free space is below both twice the reserve and this percentage.
inline constexpr std::uint64_t disk_low_percent = 15;
// Jobs that free space may write this many times DiskWatch::allowance(). A removal takes half as
// much space as a client's delete.
inline constexpr std::uint64_t cleanup_allowances = 2;
// Once only the margin for clients is left, repairs may use the free space above the reserve
// divided by this number. Small records take up to five times the bytes that are counted for them.
inline constexpr std::uint64_t margin_share = 8;
// A loan from the reserve ends after this many attempts of the store to free space. The first may
// have begun before the write, and the second before the disk was found to be low on space.
inline constexpr int loan_rounds = 3;
// Between two compactions, smaller values may use the free space divided by this number. Purging
// needs the rest.
inline constexpr std::uint64_t smaller_values_share = 8;

// ---- clients ----------------------------------------------------------------------------------
// A call is large if its elements take more memory than this. The caches then shrink to make room.
inline constexpr std::size_t large_call_bytes = 1024 * 1024;
// They stay small for this time, because more such calls will probably follow.
inline constexpr auto large_call_remembered = 3s;

}
