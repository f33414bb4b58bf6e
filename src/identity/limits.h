#pragma once
// Limits used only by identity/, with the reason for each. See core/limits.h for shared limits.

#include <cstddef>

namespace starling::identity::limits {

// The most bytes that a peer may send during a TLS handshake. A normal one takes 7 kB.
inline constexpr std::size_t handshake_bytes_max = 32 * 1024;

// The length of a join token. Anyone who poses as a seed can test guesses offline, so the shortest
// one has 128 bits even in hexadecimal digits.
inline constexpr std::size_t token_bytes_min = 32;
inline constexpr std::size_t token_bytes_max = 1024;
// Different characters in a token. This refuses placeholders such as "xxxx…", and fewer than one
// random token in a trillion.
inline constexpr std::size_t token_distinct_min = 6;

}
