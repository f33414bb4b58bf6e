#pragma once
// The limits that only identity/ uses, each with its reason. Shared limits: core/limits.h.

#include <cstddef>

namespace starling::identity::limits {

// The most bytes that a peer may send during a TLS handshake. A normal one takes 7 kB.
inline constexpr std::size_t handshake_bytes_max = 32 * 1024;

}
