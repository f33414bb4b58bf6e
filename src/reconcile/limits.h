#pragma once
// Limits private to reconcile/, each with its rationale. Shared limits are in core/limits.h.

#include <chrono>
#include <cstddef>
#include <cstdint>

namespace starling::reconcile::limits {

using namespace std::chrono_literals;

// A repair that expects more differences walks the tree. A sketch of the default size,
// 65,536 cells, decodes this many.
inline constexpr std::size_t sketch_differences_max = 48'000;
// To compute the cells at a cut, the event loop undoes each later change. This many take a few
// milliseconds; a busier node walks the tree instead.
inline constexpr std::size_t sketch_changes_max = 64 * 1024;
// The sketch of the pieces of the tree is made for each question, in a millisecond or two.
inline constexpr std::size_t sketched_pieces_max = 16 * 1024;

// On a slow link, a batch holds one second of throughput, but no less than this, so that even a
// brief connection delivers some records.
inline constexpr std::size_t batch_bytes_least = 4 * 1024;
// The same for the lists of one answer on a metered link. Shorter ones would cost a small repair
// more round trips.
inline constexpr std::size_t list_bytes_least = 16 * 1024;

// A range that one side lacks is streamed in parts of about this many records. Several parts are
// asked for at a time, so the stream does not wait for a round trip after each batch.
inline constexpr std::uint16_t outline_records = 512;
inline constexpr std::size_t outlines_per_answer_max = 128;
// A stream has no cut, so it follows keys that are being appended. It gives up after this many
// records beyond its outline. The last leaf of a part has hardly ever as many.
inline constexpr std::size_t stream_surplus_max = 1024;
// A part is streamed if the peer has at least this many records in it for each one of ours. Ours
// cross the link unnecessarily, but that is cheaper than listing every item.
inline constexpr std::size_t streamed_for_each_own = 16;
// Only the initiator can stream. So a responder that lacks this many parts opens the repair itself.
inline constexpr std::size_t outlines_to_take_over = 32;

// The replacements that one session holds in memory: see initiator/held_replacements.h.
inline constexpr std::size_t held_replacements_max = 10'000;
inline constexpr std::size_t held_replacement_bytes_max = 2 * 1024 * 1024;

inline constexpr std::size_t sessions_out_max = 3;
// Beside those, on links that carry no rumours (Reconcile::replace_rumours). They share one full
// line, so each holds little memory.
inline constexpr std::size_t replacing_sessions_max = 12;
// A node admits this many large repairs of peers at a time, and as many small ones. A repair that
// has run for `session_slow_after` waits for its link, holds little memory, and frees its slot.
inline constexpr std::size_t sessions_in_max = 3;
inline constexpr auto session_slow_after = 10s;
// The total including slow repairs. Above this or `bulks_max`, repairs rotate every `session_turn`.
inline constexpr std::size_t sessions_in_total_max = 12;
inline constexpr auto session_turn = 2min;
// Bulk repairs that bring one node records at a time, from peers with different data. Remote
// spokes may have more: see Reconcile::bulk_slots.
inline constexpr std::size_t bulks_max = 4;
// A bulk repair that moves this much does not count as waiting for its link. A second one from the
// same mesh would mostly bring the same records.
inline constexpr std::uint64_t fast_bulk_bytes_per_second = 128 * 1024;

// A frontier makes its sender a proxy for this long: a few of its full heartbeats.
inline constexpr auto proxy_counts_for = 30s;
// Without progress through a proxy, a node repairs with the peer itself. A proof may need two slow
// repairs.
inline constexpr auto proxy_timeout = 150s;
inline constexpr std::size_t session_credit = 4;  // Batches in flight each way.
// On a link that rumours fill, a session has one batch in flight, and one more for each such part
// of the round-trip time. A batch takes this long to transmit, so more would delay the rumours.
inline constexpr auto round_trip_per_credit = 1s;
// A longer wait for the answer to a probe is taken for a queue or an outage, and not for distance.
inline constexpr auto probed_round_trip_max = 2s;
// Scattered keys cost the answering node one listing each. 512 listings fit well into
// core::limits::session_timeout.
inline constexpr std::size_t offer_heads_max = 512;
// For each peer: see Reconcile::on_passed_winners. Later repairs find the remaining keys.
inline constexpr std::size_t passed_winners_max = 1024;
// A session ends if no record, and no part of a long list, moves for this long. Unlike the next
// timeout, this one also ends a session whose link stays down, or whose peer keeps answering
// without any result.
inline constexpr auto session_deadline = 10min;
// Any traffic on the link postpones core::limits::session_timeout. Only a session's own messages
// and their parts postpone this one, which does not run while the link is down. It lets a message
// wait behind a rumour of 1 MiB at 32 kbit/s.
inline constexpr auto session_progress_timeout = 5min;
// The work that one question may cause on the answering node: one second, and this many chunks
// beyond the ranges that it names. Chunks in which every record is newer than the cut count as
// well.
inline constexpr auto answer_time = 1s;
inline constexpr std::size_t answer_spare_chunks = 64;
inline constexpr std::size_t session_ranges_max =
    64 * 1024;  // Bounds our memory, whatever a peer claims.

}
