#pragma once
// Reduces the packet count on a metered link by batching rumours and delaying acknowledgements.
//
// A batch is due one second after the previous one, so the first write after a pause is sent
// immediately. It is also due shortly after the end of the cut that contains its oldest write,
// which keeps delays from accumulating over several hops:
//
//   ── writes of a cut ──┤ writers send ── hubs forward ───────────── the cut settles
//                        0    0.05 s          0.4 s                        1.5 s

#include <cstddef>
#include <cstdint>
#include <optional>

#include "core/stamp.h"
#include "core/time.h"
#include "gossip/messages.h"

namespace starling::gossip {

// The rumours queued for one link.
struct Batch {
  core::Instant previous_at{};  // When the previous batch left.
  std::optional<core::Hlc> oldest_own{};
  std::optional<core::Hlc> oldest_forwarded{};
};

// Returns when the batch must be sent. `timestamp` is the node time at `now`.
core::Instant deadline_of(const Batch& batch, core::Hlc timestamp, core::Instant now);

// Holds the pending acknowledgement of rumours that a peer wrote itself.
class DelayedAck {
 public:
  // Call it for each message as it arrives. `is_urgent`: its sender needs the acknowledgement.
  void on_rumours(const Rumours& message, bool is_urgent);
  // Merges `ack` into the pending acknowledgement.
  void add(const RumourAck& ack, core::Instant now);
  // Whether an acknowledgement is pending and must be sent now.
  bool is_due(core::Instant now) const { return ack_ && now >= due_at_; }
  std::optional<RumourAck> take();

 private:
  std::optional<RumourAck> ack_;
  core::Instant due_at_{};
  std::size_t bytes_ = 0;                        // Received since the last acknowledgement.
  std::optional<std::uint64_t> urgent_through_;  // No delay until this sequence is acknowledged.
};

}
