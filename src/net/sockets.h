#pragma once
// Helpers that open sockets and return human-readable errors. Internal to net/.

#include <string>

#include "core/result.h"
#include "net/address.h"
#include "net/descriptor.h"

namespace starling::net {

enum class SocketKind { tcp_listener, udp };

// Binds without blocking; a listener also starts to listen. This host may get the address later.
core::Result<Descriptor> open_bound(const SocketAddress& address, SocketKind kind);
// Starts to connect without blocking. Connects from the host of `from`, ignoring its port, if it is
// a specific address of the same family. `segment_bytes_max`: see StreamLimits.
core::Result<Descriptor> open_connecting(const SocketAddress& address, const SocketAddress& from,
                                         int segment_bytes_max);

core::Result<Descriptor> open_unix_listener(const std::string& path, unsigned mode);

// For options that only improve behaviour, so a failure is ignored.
void set_option(int socket, int level, int option, int value);
// Small writes are sent immediately, and the kernel detects dead peers too.
void tune_stream(int socket);
// Caps the kernel's retransmission timeout at one second. False if the kernel cannot do that.
bool limit_repetition(int socket);
// Sets the largest TCP segment (MSS) for a socket that listens or will connect. Zero changes
// nothing.
void limit_segments(int socket, int bytes_max);

}
