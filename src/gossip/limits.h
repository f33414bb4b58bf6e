#pragma once
// Limits used only by gossip/, with the reason for each. See core/limits.h for shared limits.

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>

namespace starling::gossip::limits {

using namespace std::chrono_literals;

// One log serves all links. It holds 15 s of 100 writes a second if records have up to 2.7 KiB.
// Records that fall out of the log are left to repair.
inline constexpr std::size_t rumour_log_bytes_max = 4 * 1024 * 1024;
inline constexpr std::size_t rumour_log_records_max = 32 * 1024;
// If a returning peer has missed this many times more records than the log still holds, the rest
// is left to its repair, too. That makes the repair at most a quarter larger.
inline constexpr std::uint64_t missed_per_logged_max = 4;
// A TTL change includes the value if it is no larger than this, so that a peer that has not yet
// received the value can accept both. Larger values are not resent.
inline constexpr std::size_t value_resent_max = 128;
// Memory used by a message queued for forwarding, excluding its records.
inline constexpr std::size_t rumour_overhead_bytes = 256;
// Unacknowledged messages of one peer. Far more than the peer's window can hold.
inline constexpr std::size_t rumour_receipts_max = 32 * 1024;
// A link's send window. The minimum takes half a second to send at 64 kbit/s.
inline constexpr std::size_t send_window_least = 4 * 1024;
inline constexpr std::size_t send_window_start = 16 * 1024;
// A larger window shrinks to this size after a time without bursts (RFC 7661). If the line has
// failed unnoticed, a whole window is delivered after the outage, even if it has been overwritten.
inline constexpr std::size_t send_window_idle = 64 * 1024;
inline constexpr auto send_window_idle_after = 10s;
// Rumours may lengthen a link's round trip by this much plus half of the round-trip time. Repairs
// and operator queries wait in the same queue.
inline constexpr auto queue_delay = 250ms;
// Above this round-trip time, the minimum window is used. Cuts are kept for much longer than this.
inline constexpr auto round_trip_max = 4s;
// A full link is drained at this interval to measure its round-trip time without our own queueing.
inline constexpr auto round_trip_measured_every = 10s;
// A link has fallen behind if its window is full for this long. Shorter bursts keep every version.
inline constexpr auto behind_after = 500ms;
// How long a link coalesces before it tries sending every version again. Doubles on each failure.
inline constexpr auto coalescing_min = 2s;
inline constexpr auto coalescing_max = 64s;
// A full link counts as saturated only after it has delivered for this long without making the
// roots equal. Cuts are kept about as long.
inline constexpr auto saturated_after = 7s;
// A saturated link works in rounds of this many cuts, which adds as much lag. A pause for a repair
// skips one round, and the manual promises at most 10 s.
inline constexpr std::uint64_t round_cuts = 5;
// If the link relies on repairs for its proofs, each repair waits this long for the round's
// rumours. It can then finish within two rounds.
inline constexpr std::uint64_t round_rumour_cuts = 3;
// A link that is left to repairs tries rumours again after this time. It must outlast the next
// repair, which rumours would slow down even more.
constexpr std::chrono::seconds left_to_repair_for(std::uint64_t last_repair_cuts) {
  constexpr std::uint64_t safety_factor = 4;
  return std::clamp(std::chrono::seconds{safety_factor * last_repair_cuts}, 60s, 300s);
}
// A repair longer than this restarts that timer, because the link is full even without rumours.
inline constexpr std::uint64_t slow_repair_cuts = 15;
// So does a repair of frequently written keys that is longer than this. It compares a cut that is
// two or three seconds old, and has then taken longer than a round.
inline constexpr std::uint64_t hot_repair_cuts = round_cuts + 3;
// A delta that takes longer than this shows that the link has no capacity to spare for rumours.
inline constexpr auto slow_delta = 3s;
// The log has room for a delta of the largest size, even if the records are small.
inline constexpr std::size_t delta_log_bytes_max = 1024 * 1024;
inline constexpr std::size_t delta_entry_overhead_bytes = 192;
// The log outlasts the saturation of a link by this long. A link that was left to repair looks idle
// from its other end, and from both while it tries rumours again.
inline constexpr auto delta_log_kept_for = 120s;
// Each may hold a whole batch in memory.
inline constexpr std::size_t deltas_in_flight_max = 12;
// The largest delta takes about half a minute at 64 kbit/s, and shares the line with others.
inline constexpr auto delta_timeout = 120s;
// The side that only answers deltas opens repairs again if it gets none for this long.
inline constexpr auto next_delta_expected_within = 30s;
// Deltas compare nothing, so a repair checks them this often. They end if it takes as long again.
inline constexpr auto repair_beside_deltas_every = 300s;
// A saturated link carries one heartbeat per this many cuts, and no other roots.
inline constexpr std::uint64_t round_heartbeat_cuts = 2;
// For this long after a timely echo, small bursts with pauses between them need no further echo.
inline constexpr auto echo_trusted_for = 60s;
// An echo is sent again after this time: a full queue may have dropped it.
inline constexpr auto echo_timeout = 5s;
// After a network outage, roots differ until the delayed rumours arrive. Repair waits until no
// delayed rumour has been seen for this long.
inline constexpr auto catch_up_quiet = 2s;
// The upper limit on that wait. If rumours are still arriving by then, a repair is needed anyway.
inline constexpr auto catch_up_max = 5s;
// When roots begin to differ, a repair waits for the rumours of this many further cuts. A link that
// lags a little has then ended a segment, and roots are equal at its end.
inline constexpr std::uint64_t awaited_cuts = 4;
// A peer that lags counts as equal for this many cuts after the one that was proven. That leaves
// time for the next proof, also over several hops.
inline constexpr std::uint64_t proof_counts_cuts = 45;

// On a metered link, rumours wait at most this long. A packet costs more than a small write.
inline constexpr auto batch_interval = 1s;
// Local writes are sent within this time of the end of their cut. They are all synced by then.
inline constexpr std::uint64_t own_after_cut_ms = 50;
// By this time a hub has received the writers' batches, and the cut settles over a second later.
inline constexpr std::uint64_t forwarded_after_cut_ms = 400;
// A larger batch would hardly compress better.
inline constexpr std::size_t batch_bytes_max = 32 * 1024;
// An acknowledgement waits for the next heartbeat, which is normally due sooner than this.
inline constexpr auto ack_delay_max = 22s;
// An acknowledgement that covers this much is sent immediately, to bound the sender's memory use
// per link.
inline constexpr std::size_t delayed_ack_bytes_max = 64 * 1024;

// A root that has not changed is sent once in this many cuts. Each time costs an idle node one
// sync.
inline constexpr std::uint64_t idle_heartbeat_cuts = 8;
// A metered link compares roots once in this many cuts, also under writes. NAT routers may forget a
// connection after 30 s, and a proof of equality counts for a minute.
inline constexpr std::uint64_t metered_heartbeat_cuts = 20;
// The follower waits this much longer, to allow for the leader's sync and for a lost packet.
inline constexpr std::uint64_t metered_follower_cuts = 3;
// An unleased heartbeat omits a last write that is this old, which saves 1.3 MB a month. This spans
// three metered heartbeats. Sender and receiver must agree on it, so it is part of the protocol.
inline constexpr std::uint64_t last_write_omitted_after_cuts = 60;
// After this many heartbeats without an answer, a shorter interval would only fill the link's
// queue.
inline constexpr std::uint64_t metered_unanswered_max = 8;

}
