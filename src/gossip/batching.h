#pragma once
// Saves packets on a metered link: rumours leave in batches, and acknowledgements are delayed.
//
// A batch leaves one second after the previous one, so a write after a pause does not wait. It also
// leaves soon after the cut of its oldest write has ended, so the delays of hops do not add up:
//
//   ── writes of a cut ──┤ writers send ── hubs forward ───────────── the cut settles
//                        0    0.05 s          0.4 s                        1.5 s

#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>

#include "core/stamp.h"
#include "core/time.h"
#include "gossip/messages.h"

namespace starling::gossip {

// The rumours that wait for one link.
struct Batch {
  core::Instant previous_at{};  // When the previous batch left.
  std::optional<core::Hlc> oldest_own{};
  std::optional<core::Hlc> oldest_forwarded{};
};

// When the batch must leave. `reading` is the node's time at `now`.
core::Instant deadline_of(const Batch& batch, core::Hlc reading, core::Instant now);

// The acknowledgement of a peer's own rumours, until it is sent.
class DelayedAck {
 public:
  // Call it for each message as it arrives. `is_urgent`: its sender needs the acknowledgement.
  void on_rumours(const Rumours& message, bool is_urgent);
  // Combines the acknowledgement with the one that waits.
  void add(const RumourAck& ack, core::Instant now);
  // An acknowledgement waits, and must not wait any longer.
  bool is_due(core::Instant now) const { return ack_ && now >= due_at_; }
  std::optional<RumourAck> take();

 private:
  std::optional<RumourAck> ack_;
  core::Instant due_at_{};
  std::size_t bytes_ = 0;                        // Received since the last acknowledgement.
  std::optional<std::uint64_t> urgent_through_;  // No delay until this sequence is acknowledged.
};

}
