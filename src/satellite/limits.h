#pragma once
// Limits on satellites and their links, and the reason for each.

#include <chrono>
#include <cstddef>
#include <cstdint>

#include "core/limits.h"

namespace starling::satellite::limits {

using namespace std::chrono_literals;

// ---- scopes -------------------------------------------------------------------------------------
// An upstream keeps a link, and up to `prefixes_max` topics of its change log, for each satellite.
inline constexpr std::size_t satellites_max = 5000;
inline constexpr std::size_t scopes_max = 64;
inline constexpr std::size_t prefixes_max = 16;  // Of all kinds, including the streams.
// With the satellite's name filled in. Each comparison sends a prefix about twelve times.
inline constexpr std::size_t prefix_bytes_max = 512;
// Of scopes and satellites: as for a label of a host name.
inline constexpr std::size_t name_bytes_max = 63;

// ---- the change log -----------------------------------------------------------------------------
inline constexpr std::size_t log_bytes_max = 8 * 1024 * 1024;
// Beyond this backlog, a comparison is cheaper than a log that names the same keys many times.
inline constexpr std::size_t topic_entries_max = 16 * 1024;
// The entries that one reply covers.
inline constexpr std::size_t changes_per_reply_max = 1024;
// A poll is answered at most this often, so that writes share their packets,
inline constexpr auto poll_pause = 1s;
// and at least this often. An idle link then costs about 40 MB a month, and keeps its NAT mapping.
inline constexpr auto poll_timeout = 20s;
// How often an upstream looks at the polls that wait. A write therefore never visits links.
inline constexpr auto poll_scan_pause = 50ms;
// The replies to polls repeat the upstream's Watermarks this often.
inline constexpr auto watermarks_pause = 60s;
// The writers whose bounds one request or reply names. The others follow in later polls.
inline constexpr std::size_t bounds_max = 64;

// ---- requests and replies -----------------------------------------------------------------------
// Client calls on these keys wait until all of them have been read.
inline constexpr std::size_t fetched_keys_max = 512;
inline constexpr std::size_t fetched_key_bytes_max = 64 * 1024;
// A record has one writer for its value, and one for its amendment.
inline constexpr std::size_t fetched_writers_max = 2 * fetched_keys_max;
// The records of Fetched and Changed, unless there is only one. 16 s at 64 kbit/s.
inline constexpr std::size_t reply_record_bytes = 128 * 1024;
// The largest encoded messages. A reply has at most one large value, and only an upload with a
// large entry or row exceeds `usual_request_bytes`.
inline constexpr std::size_t usual_request_bytes = 256 * 1024;
inline constexpr std::size_t request_bytes_max = 3 * 1024 * 1024;
inline constexpr std::size_t reply_bytes_max = core::limits::value_bytes_max + 8 * 1024 * 1024;
// The requests that an upstream works on concurrently. One of a comparison holds up to a megabyte.
inline constexpr std::size_t comparisons_served_max = 4;
inline constexpr std::size_t polls_served_max = 32;
// A small reply can take megabytes of reading, so that counts against the repair rate, too.
inline constexpr std::size_t listed_bytes_per_charged_byte = 8;
// A division that is given up has taken up to a millisecond, and leaves almost nothing to send.
inline constexpr std::size_t charged_bytes_per_failed_division = 32 * 1024;
// How often either side checks whether its replica can be read again.
inline constexpr auto busy_pause = 20ms;

// ---- a satellite's comparisons ------------------------------------------------------------------
// Only a comparison removes the dead records that the members have purged.
inline constexpr auto comparison_interval = 6h;
// The pauses before a comparison that has left something to do is repeated.
inline constexpr auto repeat_pause_least = 5s;
inline constexpr auto repeat_pause_most = 3h;
// A satellite is in sync for this long after a poll has shown that. It spans two idle polls.
inline constexpr auto in_sync_for = 45s;
// The age of the data survives a restart, but saving it more often would wear the disk.
inline constexpr auto save_pause = 10min;
// Writes are taken back in batches, and the log needs only one warning for them.
inline constexpr auto take_back_notice_pause = 1min;
// `doctor` reports them for this long, which spans a weekend.
inline constexpr auto take_back_reported_for = 72h;

// ---- uploads ------------------------------------------------------------------------------------
// A satellite uploads at most this often, so that writes share their packets, unless it has a
// backlog or a client waits.
inline constexpr auto upload_pause = 1s;
// The entries of one upload. An alarm waits for at most one, which takes a second at 256 kbit/s.
inline constexpr std::size_t upload_bytes = 32 * 1024;
inline constexpr std::size_t upload_entries_max = 256;
// The fields of an entry. It travels in one message, which holds up all other streams.
inline constexpr std::size_t uploaded_value_bytes_max = 1024 * 1024;
// The pauses before something that the upstream has refused is sent again.
inline constexpr auto refused_pause_least = 1s;
inline constexpr auto refused_pause_most = 5min;
// The pauses between attempts to find a member that takes uploads. Each costs a comparison.
inline constexpr auto switch_pause_least = 10s;
inline constexpr auto switch_pause_most = 1h;
// The defaults of a scope.
inline constexpr std::uint64_t keep_ms_default = 7ULL * 24 * 60 * 60 * 1000;
inline constexpr std::uint64_t bytes_per_day_default = 256 * 1024 * 1024;
// A lower rate could not carry the largest entry in a day.
inline constexpr std::uint64_t bytes_per_day_least = uploaded_value_bytes_max;
inline constexpr std::uint64_t bytes_per_day_most = std::uint64_t{1} << 40;
// On a disk that is low on space. The other members have an entry long before that.
inline constexpr std::uint64_t keep_ms_if_low = 60'000;
// A stream remembers at least this many times of delivery within its scope's `keep`. So an entry is
// trimmed up to 3 % late.
inline constexpr std::size_t delivery_marks = 32;
// After a power cut, the entries of this period count as undelivered until there is a link.
inline constexpr auto deliveries_save_pause = 60s;
inline constexpr auto deliveries_quiet_pause = 5s;  // Without uploads, they are saved earlier.
// See node::Uploader::make_way_for_clock. It spans several polls.
inline constexpr auto make_way_for = 5s;
inline constexpr auto trim_pause = 5s;

// How long a member waits for the entries that another member has taken, before it has them resent.
// All uploads of that satellite wait, too.
inline constexpr auto receipt_timeout = 10s;
// How long it waits for them to become visible, so that they keep their order.
inline constexpr auto order_timeout = 5s;
// A member stores at most about this many entries per sync, so that clients do not wait long.
inline constexpr std::size_t entries_in_progress_max = 1024;
// What a call costs beside its entries: in that unit, and in bytes of a scope's rate.
inline constexpr std::size_t entries_per_call = 4;
inline constexpr std::size_t charged_bytes_per_entry = 64;
// The uploads above four times `upload_bytes` that a member holds. Further ones are refused.
inline constexpr std::size_t large_uploads_bytes_max = 32 * 1024 * 1024;

// ---- write prefixes -----------------------------------------------------------------------------
// The names of about 35,000 changed rows. Beyond that, the satellite compares the prefix.
inline constexpr std::size_t changed_rows_bytes_max = 4 * 1024 * 1024;
// Beyond this many keys, too.
inline constexpr std::size_t queued_comparisons_max = 256;
// How often a prefix that has left the scope is listed, up to its first live key, to notice expiry.
inline constexpr auto retired_listing_pause = 60s;
// One request of a comparison covers this much, and has a digest of 8 bytes for each bucket.
inline constexpr std::size_t page_rows = 1024;
inline constexpr std::size_t page_bytes = 512 * 1024;
inline constexpr std::size_t rows_per_bucket = 16;
inline constexpr std::size_t row_buckets_max = 64;
// The pages that a member lists concurrently. Each can take a few milliseconds of one turn.
inline constexpr std::size_t row_listings_max = 2;
inline constexpr std::size_t charged_bytes_per_check = 4 * 1024;  // Of the repair rate.
inline constexpr auto page_pause_most = 5s;  // Before a page is asked for again.
inline constexpr auto overwrites_forgotten_after = 1min;
// A download waits this long for all members' writes, unless it replaces a disk.
inline constexpr auto first_rows_timeout = 10s;
inline constexpr auto lagging_after = 30s;  // Otherwise, it asks for an operator after this time.
// A stored number is at most this far above a member's clock, so that a new disk can exceed it.
inline constexpr std::uint64_t number_lead_ms_max = 24 * 60 * 60 * 1000;

}
