#pragma once
// The limits that only gossip/ uses, each with its reason. Shared limits: core/limits.h.

#include <chrono>
#include <cstddef>

namespace starling::gossip::limits {

using namespace std::chrono_literals;

// One log serves all links. It holds 15 s of 100 writes a second if records have up to 2.7 KiB.
// Records that fall out of the log are left to repair.
inline constexpr std::size_t rumour_log_bytes_max = 4 * 1024 * 1024;
inline constexpr std::size_t rumour_log_records_max = 32 * 1024;
// A change of TTL takes a value of up to this size along, so that a peer which has not heard
// of that value yet can take both. A larger value is not sent again.
inline constexpr std::size_t value_resent_max = 128;
// Memory that a message takes beside its records, while it waits to be forwarded.
inline constexpr std::size_t rumour_overhead_bytes = 256;
// Unacknowledged messages of one peer. Far more than the peer's window can hold.
inline constexpr std::size_t rumour_receipts_max = 32 * 1024;
// After a network outage delayed rumours arrive, and until then roots differ. Repair waits until no
// such rumour was seen for this long.
inline constexpr auto catch_up_quiet = 2s;
// But it waits no longer than this: if rumours still arrive then, they will not be enough.
inline constexpr auto catch_up_max = 5s;

}
