#pragma once
// Limits used only by app/, with the reason for each. See core/limits.h for shared limits.

#include <chrono>
#include <cstddef>

#include "core/limits.h"

namespace starling::app::limits {

// Workers wait for the disk most of the time. With several of them, a sync does not wait for a
// listing.
inline constexpr std::size_t worker_threads = 4;
inline constexpr std::size_t worker_jobs_max = 2 * core::limits::pending_operations_max;

// Vouchers in one hello, see core::limits::hello_bytes_max.
inline constexpr std::size_t vouchers_max = 4;

// A refused probe takes about 11 kB, so this pause limits the cost to some 16 MB a month.
inline constexpr auto seed_refused_pause_most = std::chrono::minutes{30};
// Meanwhile a seed that is down is still dialled this often, which costs some 10 MB a month.
inline constexpr auto seed_down_pause_most = std::chrono::minutes{1};
// After `starling invite`, a node dials the addresses that refuse it without long pauses for this
// long. If it is behind NAT, the invited host has to wait for such a connection.
inline constexpr auto invited_host_dialled_for = std::chrono::hours{1};
// Seeds probed concurrently. Each probe costs a handshake.
inline constexpr std::size_t seed_probes_max = 8;
// Addresses in one round. A DNS answer has 64 KiB at most, which is room for about this many.
inline constexpr std::size_t seed_addresses_max = 4096;

// Several times what the largest fleet needs, with all its removed hosts and invitations.
inline constexpr std::size_t satellite_documents_max = 256 * 1024;
// The default upstreams of a scope. A satellite waits some seconds for each that does not answer.
inline constexpr std::size_t own_upstream_addresses_max = 4;

// Blocks of the store that the loop reads from the kernel's page cache in one turn: some
// milliseconds. Workers read the others, and all blocks above store::limits::cached_read_bytes_max.
inline constexpr std::size_t cached_reads_per_turn = 512;

}
