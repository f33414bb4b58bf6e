#pragma once
// Monotonic link and datagram counters for the metrics page.

#include <cstdint>

#include "identity/secure_stream.h"
#include "pacing/traffic.h"

namespace starling::transport {

// Counts the connections that belong to no link: refused handshakes, seed probes and joins.
struct AttemptTraffic {
  pacing::Traffic all;      // In IP packets.
  pacing::Traffic distant;  // The part whose path a link would treat as metered.

  // Call it just before the stream is closed.
  void add(identity::SecureStream& stream);
};

struct LinkCounters : identity::StreamTraffic {
  AttemptTraffic attempts;
  // Outgoing frames that were not sent.
  std::uint64_t dropped_no_link = 0;
  std::uint64_t dropped_queue_full = 0;
  // Connections refused before they became links, by reason.
  std::uint64_t tls_failed = 0;       // No TLS 1.3, another key exchange, or no key.
  std::uint64_t strangers = 0;        // The key is not in the roster, or belongs to another id.
  std::uint64_t forgotten = 0;        // The key of a forgotten member.
  std::uint64_t passes_refused = 0;   // Invitations and tokens that were refused.
  std::uint64_t foreign_cluster = 0;  // Also another protocol version.
  std::uint64_t foreign_own_id = 0;
  std::uint64_t foreign_malformed = 0;
  std::uint64_t handshakes_timed_out = 0;
  std::uint64_t half_open_refused = 0;
  std::uint64_t hostile_frames = 0;  // Each closed an established link.
  std::uint64_t dials_failed = 0;
};

struct DatagramCounters {
  std::uint64_t bytes_in = 0;
  std::uint64_t bytes_out = 0;
  std::uint64_t foreign = 0;    // Sealed for no channel of this node.
  std::uint64_t malformed = 0;  // Includes datagrams that are too large.
};

}
