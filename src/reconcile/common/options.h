#pragma once
// Settings of this node for its sessions. The limits that protect it from peers are in
// reconcile/limits.h and core/limits.h.

#include <chrono>
#include <cstddef>
#include <cstdint>

#include "core/ids.h"
#include "core/time.h"

namespace starling::reconcile {

// A repair that brings a node more records than this is a bulk repair for it. During one the node
// takes records from no other peer, because it would get the same again. It still gives records to
// peers that lack many.
inline constexpr std::size_t bulk_records = 1024;
// An estimate of the differences does not show which side is ahead. So it marks a repair as bulk
// only for this long. Afterwards the number of received records decides.
inline constexpr core::Duration estimate_counts_for = std::chrono::seconds{10};

struct ReconcileOptions {
  core::NodeId self;
  // Limits the records moved by sessions that this node opened, both directions together; 0: no
  // limit. It protects the node's clients. Slow repair is harmless, because no data is lost by
  // waiting.
  std::uint64_t repair_bytes_per_second = 0;
};

}
