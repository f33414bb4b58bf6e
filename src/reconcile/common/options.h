#pragma once
// This node's session settings. The limits that protect it from peers are in reconcile/limits.h and
// core/limits.h.

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>

#include "core/ids.h"
#include "core/time.h"
#include "reconcile/limits.h"

namespace starling::reconcile {

// A repair that brings a node more records than this is a bulk repair for it. During one the node
// takes records from no peer with the same data, because it would get them again. It still gives
// records to peers that lack many.
inline constexpr std::size_t bulk_records = 1024;
// An estimate of the differences does not show which side is ahead. So it marks a repair as bulk
// only for this long. Afterwards the number of received records decides.
inline constexpr core::Duration estimate_counts_for = std::chrono::seconds{10};

// A bulk repair that is bringing this node records.
struct Bulk {
  core::NodeId peer;
  core::Instant since;
  std::uint64_t bytes;  // Moved so far, in both directions.
};

struct ReconcileOptions {
  core::NodeId self;
  // Limits the records moved by sessions that this node opened, both directions together; 0: no
  // limit. It protects the node's clients. Slow repair is harmless, because no data is lost by
  // waiting.
  std::uint64_t repair_bytes_per_second = 0;
  // Whether to save this peer's bandwidth when another peer has the same records.
  std::function<bool(core::NodeId)> is_costly = [](core::NodeId) { return false; };
  // Whether two peers have lately had equal roots; none: not known.
  std::function<std::optional<bool>(core::NodeId, core::NodeId)> are_alike =
      [](core::NodeId, core::NodeId) { return true; };
  std::uint16_t outline_records = limits::outline_records;  // 0: this node asks for no streams.
  // Whether the link to this peer is metered, and so may be very slow.
  std::function<bool(core::NodeId)> is_metered = [](core::NodeId) { return false; };
};

}
