#pragma once
// Limits specific to wire/, and the reason for each. Shared limits are in core/limits.h.

#include <cstddef>

#include "core/limits.h"

namespace starling::wire::limits {

// The end of a range may be the successor of the longest key, which is one byte longer.
inline constexpr std::size_t range_end_bytes_max = core::limits::encoded_key_bytes_max + 1;

// Sealing adds 28 bytes, the headers of UDP and IPv6 another 48.
inline constexpr std::size_t datagram_bytes_max = core::limits::packet_bytes_max - 28 - 48;

// A satellite's hello with the proof of an invitation takes 5.4 kB.
inline constexpr std::size_t satellite_hello_bytes_max = 8 * 1024;
// The answer has room for all conflict rules of a cluster, with the longest prefixes.
inline constexpr std::size_t granted_rules_max = 1024;
inline constexpr std::size_t satellite_answer_bytes_max = 2 * 1024 * 1024;

}
