#pragma once
// The kinds of evidence about what a member holds. README.md says what each one proves.

#include <cstdint>
#include <utility>
#include <variant>
#include <vector>

#include "core/stamp.h"
#include "core/time.h"
#include "merkle/summary.h"
#include "stability/coverage.h"
#include "stability/stability.h"

namespace starling::node {

// Changes whenever what was known about other members no longer counts. Evidence that takes a while
// to collect is void if the epoch has changed meanwhile.
using FrontierEpoch = std::pair<std::uint64_t, std::uint64_t>;
inline FrontierEpoch epoch_of(const stability::Stability& stability) {
  return {stability.revision(), stability.collection()};
}

// What a full heartbeat says about each member, in roster order. Either list may be empty.
struct Relayed {
  std::vector<core::Cut> frontier;
  std::vector<core::Cut> compared;
};

// gossip::Heartbeats has found that the root in the peer's heartbeat equals ours. A node sends only
// durable roots, so the peer holds these records durably.
struct EqualHeartbeat {
  core::Cut cut;
  bool is_leased = true;  // See replication/rest.h.
  Relayed relayed{};
};

// A repair has ended with equal roots. Neither side need have synced what it received.
struct EqualAfterRepair {
  core::Cut cut;
  merkle::Summary root;
};

// Both sides have confirmed a repair: each durably holds all that the other held at its cut.
struct CoveringRepair {
  stability::FinishedRepair repair;
};

// This node has merged a delta, and durably holds all that the peer held at its cut.
struct MergedDelta {
  stability::FinishedRepair repair;
  core::Cut in_sync_at;  // Deltas in both directions have proved this cut. Zero: none yet.
};

// The peer has merged our delta, and durably holds all that this node held at its cut.
struct DeliveredDelta {
  core::Cut cut;
  core::Cut in_sync_at;  // As above.
};

// The member has answered a survey: it has our root at this cut, but perhaps not durably.
struct SurveyedEqual {
  core::Cut cut;
};

// The member has answered a survey: it has another root at this cut.
struct SurveyedDifferent {
  core::Cut cut;
  core::Instant counts_until;
};

// The member has answered a survey: it durably holds all that this node's tree held at this cut.
struct SurveyedFrontier {
  core::Cut cut;
  bool has_all_writes = true;  // When the survey began, the tree had all local writes up to there.
};

using Evidence = std::variant<EqualHeartbeat, EqualAfterRepair, CoveringRepair, MergedDelta,
                              DeliveredDelta, SurveyedEqual, SurveyedDifferent, SurveyedFrontier>;

}
