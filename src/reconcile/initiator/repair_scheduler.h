#pragma once
// Decides when to open a repair. A root mismatch starts a session only after a short delay, during
// which a late rumour or a session opened by the peer may make it unnecessary.
//
//   root received ──▶ candidate ──0.25 to 1 s──▶ due ──▶ (Reconcile checks again, then may open)
//
// The backoff is 1 to 2 s after a refusal, and up to 15 s after failed sessions. An unreachable
// peer is retried as soon as any packet arrives from it.

#include <map>
#include <optional>
#include <vector>

#include "core/ids.h"
#include "core/prng.h"
#include "core/stamp.h"
#include "core/time.h"
#include "merkle/summary.h"
#include "pacing/backoff.h"

namespace starling::reconcile {

class RepairScheduler {
 public:
  explicit RepairScheduler(core::Prng prng) : prng_{prng} {}

  struct Candidate {
    core::NodeId peer;
    core::Cut cut;
    merkle::Summary root;  // The peer's root at the cut.
  };

  void on_root_heard(const Candidate& heard, core::Instant now);
  void on_heard(core::NodeId peer);
  // A session ended normally at `cut`: roots at or below that cut no longer lead to a session.
  void on_done(core::NodeId peer, core::Cut cut);
  // The peer refused for the moment; the delay before the next attempt is short.
  void on_refused(core::NodeId peer, core::Instant now);
  void on_failed(core::NodeId peer, bool was_unreachable, core::Instant now);
  // The local cause of earlier failures has cleared, so new sessions need not back off.
  void forget_failures();

  std::vector<Candidate> take_due(core::Instant now);
  std::optional<core::Instant> next_deadline() const;

 private:
  struct Peer {
    pacing::Backoff backoff;
    bool is_unreachable = false;
    core::Instant quiet_until{};
    core::Cut done{};
  };
  struct Planned {
    Candidate candidate;
    core::Instant due;
  };

  Peer& known(core::NodeId peer);

  core::Prng prng_;
  std::map<core::NodeId, Peer> peers_;
  std::map<core::NodeId, Planned> planned_;
};

}
