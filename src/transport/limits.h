#pragma once
// Limits used only by transport/, with the reason for each. See core/limits.h for shared limits.

#include <chrono>
#include <cstddef>
#include <cstdint>

#include "core/limits.h"

namespace starling::transport::limits {

using namespace std::chrono_literals;

// ---- messages ---------------------------------------------------------------------------------
// The headers of TCP and IPv6 have 60 bytes.
inline constexpr int segment_bytes_max = core::limits::packet_bytes_max - 60;

// Consecutive rumours travel in bundles of up to this size. Larger ones hardly compress better.
inline constexpr std::size_t bundle_bytes_max = 64 * 1024;
inline constexpr std::size_t bundle_frames_max = 256;
// Recent messages of rumours that further links can share. Each send searches all of them.
inline constexpr std::size_t shared_messages_max = 16;

// ---- compression ------------------------------------------------------------------------------
// A smaller message has too little repetition to gain anything.
inline constexpr std::size_t compressible_bytes_least = 256;
// Compression runs on the event loop, and takes about 15 ms for this much text.
inline constexpr std::size_t compressible_bytes_max = 4 * 1024 * 1024;
// The maximum compression ratio, which bounds the memory and time that one read can cost. The
// sender pads messages that compress better than this.
inline constexpr std::size_t expansion_max = 16;
// The least average of plain bytes in a zstd block. zstd itself makes blocks of 8 KiB or more.
inline constexpr std::size_t compressed_block_bytes_least = 4 * 1024;
// Plain bytes of rumours that a node compresses in a second; the rest is sent uncompressed. This is
// more than a slow link carries, and takes at most 2 % of a core away from clients.
inline constexpr std::uint64_t compressed_rumour_bytes_per_second = 2 * 1024 * 1024;

// ---- links ------------------------------------------------------------------------------------
// Accepted connections that have sent nothing yet. Each costs a descriptor.
inline constexpr std::size_t silent_connections_max = 512;
// Handshakes that a node accepts from members: in a second, in a burst, and running at a time. Each
// takes 3 ms of a worker. A thousand shops that dial every 15 s fit, if a handshake takes below 3
// s.
inline constexpr std::uint64_t handshakes_per_second_max = 100;
inline constexpr std::uint64_t handshake_burst_max = 200;
inline constexpr std::size_t links_half_open_max = 192;
// The same three limits for each source: one host of members, or all strangers together.
inline constexpr std::uint64_t source_handshakes_per_second_max = 25;
inline constexpr std::uint64_t source_handshake_burst_max = 50;
inline constexpr std::size_t source_half_open_max = 32;
// For each stranger: an IPv4 address, or an IPv6 network of 64 bits.
inline constexpr std::uint64_t stranger_handshakes_per_second_max = 4;
inline constexpr std::uint64_t stranger_handshake_burst_max = 20;
// Hosts whose rates are tracked, for members and for strangers.
inline constexpr std::size_t rated_hosts_max = 1024;
// A replay of one of the last dial tokens counts as a stranger. They take about 200 kB.
inline constexpr std::size_t dial_tokens_remembered_max = 4096;
// On a slow link with short contacts, a handshake spans several contacts. It may take this long if
// this node has dialled, or if it comes from a member. The second limit is the number
// of such accepted handshakes at a time.
inline constexpr auto link_handshake_longest = 5min;
inline constexpr std::size_t links_slow_greeting_max = links_half_open_max / 4;
inline constexpr auto link_ping_interval = 5s;  // Sent on an idle link.
// A peer whose link is silent for this long is dialled again. Until then the connection may recover
// by itself, which is cheaper than a new one.
inline constexpr auto link_dial_silence = 25s;
// A metered link carries a heartbeat every 20 s, so it normally needs no keepalive. This and the
// two timeouts of silence are this much longer there. NAT routers may forget a connection after 30
// s.
inline constexpr auto link_metered_extra = 22s;
// A link that is down keeps its state for this long: the next connection continues it, and nothing
// is sent twice. Vehicles and ships have contacts of seconds with minutes between them.
inline constexpr auto link_resume_timeout = 5min;
// Below this contact length, metered retries would waste too much of the contact.
inline constexpr auto link_short_contact = 30s;
// From this round trip on, a lost packet delays a write enough to justify follow-up packets.
inline constexpr auto link_long_round_trip = 20ms;
// Large messages are sent in parts, so that small ones can pass between them. On a slow link a part
// takes an eighth of a second, but it has at least link_part_bytes_least.
inline constexpr std::size_t link_part_bytes_max = 16 * 1024;
inline constexpr std::size_t link_part_bytes_least = 2 * 1024;
// The receiver confirms after this many bytes, or after a second. The sender keeps unconfirmed
// frames.
inline constexpr std::size_t link_confirm_bytes = 256 * 1024;
// On a metered link, fewer bytes of whole messages are confirmed only together with other frames.
// So confirmations add less than 1 %.
inline constexpr std::size_t link_metered_confirm_bytes = 16 * 1024;
// Bytes queued between a link and the kernel. A hello with vouchers must fit.
inline constexpr std::size_t connection_queue_bytes_max = 256 * 1024;
// Links recover quickly from a short outage. A long outage costs four attempts a minute.
inline constexpr auto link_retry_least = 200ms;
inline constexpr auto link_retry_most = 15s;
// A refused handshake takes about 5 kB, so this pause limits the cost to some 22 MB a month.
inline constexpr auto refused_pause_most = 10min;
// Within a cluster, the two ends also exchange vouchers, which multiplies the cost and the pause.
inline constexpr std::size_t refused_voucher_factor = 3;
// At most about this many members dial the same host. They share its budget for refusals.
inline constexpr std::size_t refused_callers_max = 9;
// Least time between two attempts to connect to one address.
inline constexpr auto link_try_spacing = 1s;
// A metered retry ends before the kernel repeats its first packet, which it does after a second.
inline constexpr auto metered_try_timeout = 900ms;
// One in this many metered retries has the full timeout, because the path may have become slower.
inline constexpr std::size_t metered_tries_per_full_try = 7;
// The longest pause while the link may resume. It is back within 10 s even if one attempt is lost.
inline constexpr auto metered_hurried_pause = 3s;
// A firewall may drop packets silently, so the proxy is tried without waiting for the timeout of
// the direct connection. This allows for one lost packet.
inline constexpr auto proxy_fallback_after = 2s;
// The proxy must resolve a name and connect. With the delay above, this fits into the 10 s that
// `join` and `meet` wait for an address.
inline constexpr auto proxy_reply_timeout = 7s;
// Each kind of proxy error is logged once in this time, however many addresses it affects.
inline constexpr auto proxy_error_pause = 15min;
// A link tries a preferred path after it has been on a fallback path for this long, so that it does
// not follow every flap of a route. The pause then doubles.
inline constexpr auto path_switch_pause_least = 10s;
// The longest pause after an attempt without an answer, which takes about 150 bytes, and after one
// with a handshake. Each adds a few percent to the traffic of an idle link.
inline constexpr auto path_switch_pause_unanswered = 5min;
inline constexpr auto path_switch_pause_most = 1h;
// After this long on its preferred path, a link starts with the shortest pause again.
inline constexpr auto path_stable_after = 30min;
inline constexpr std::size_t names_resolved_max = core::limits::roster_members_max;
inline constexpr auto name_fresh_for = 30s;

// ---- satellites -------------------------------------------------------------------------------
// An enrolment transfers 20 kB, which takes 10 s at 16 kbit/s.
inline constexpr auto satellite_greeting_timeout = 15s;
// An idle link has a poll and its reply every 20 s, so it needs no keepalive. NAT routers may
// forget a connection after 30 s.
inline constexpr auto satellite_keepalive_after = 25s;
inline constexpr auto satellite_silence_timeout = 60s;  // Allows for one lost keepalive.
// A frame fills one TLS record.
inline constexpr std::size_t satellite_part_bytes = link_part_bytes_max - 4;
// The kernel's share of a reply that waits. It could otherwise take megabytes for each link.
inline constexpr std::size_t satellite_unsent_bytes_max = 128 * 1024;
// The replies that wait on all links of a member. From half of this, requests other than polls are
// delayed. Above it, a reply of more than one frame ends its link.
inline constexpr std::size_t satellite_queues_bytes_max = 96 * 1024 * 1024;
inline constexpr auto delayed_request_pause = 5ms;
// The processes that a key's link has displaced. Each may be a copy that is still running.
inline constexpr std::size_t satellite_runs_remembered_max = 16;
// The requests above satellite::limits::usual_request_bytes that a member receives concurrently. A
// further one ends its link.
inline constexpr std::size_t satellite_large_requests_max = 16;
// After a link of this age, a satellite starts with the shortest pauses again.
inline constexpr auto satellite_link_stable_after = 10s;

// ---- queues -----------------------------------------------------------------------------------
// Messages that wait on one link. A slow peer must not take more memory than this.
inline constexpr std::size_t link_queue_bytes_max = 8 * 1024 * 1024;
inline constexpr std::size_t link_queue_messages_max = 16 * 1024;

}
