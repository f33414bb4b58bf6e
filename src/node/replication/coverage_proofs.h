#pragma once
// Turns completed repairs into coverage proofs (stability/coverage.h). Each side tracks its own
// half of a repair, and sends a confirmation (its "word") once that half is durable. A proof
// requires both confirmations.
//
//   initiator: all has moved ──sync──▶ Covered ──▶ responder ──sync──▶ Covered ──▶ initiator
//                                                      └────────▶ PeerProgress ◀────────┘

#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "gossip/heartbeats.h"
#include "node/context/shared.h"
#include "node/horizon/frontier_gossip.h"
#include "node/progress/peer_progress.h"
#include "node/replication/deltas.h"
#include "node/replication/rumour_traffic.h"
#include "reconcile/common/effects.h"
#include "stability/coverage.h"

namespace starling::node {

class CoverageProofs {
 public:
  enum class Role { initiator, responder };

  // All outlive this.
  CoverageProofs(Shared& shared, gossip::Heartbeats& heartbeats, PeerProgress& progress,
                 RumourTraffic& rumours, Deltas& deltas, const FrontierGossip& frontier_gossip)
      : shared_{shared},
        heartbeats_{heartbeats},
        progress_{progress},
        rumours_{rumours},
        deltas_{deltas},
        frontier_gossip_{frontier_gossip} {}

  // This node sends or has received a probe of a repair, and has not compared anything by it yet.
  void on_probe(core::NodeId peer, Role role, const reconcile::Probe& probe);
  void on_merged(core::NodeId peer, reconcile::SessionId session,
                 const replica::Merger::Merged& merged);
  // A repair that this node had opened has ended. Returns whether it may become a proof.
  bool on_ended(const reconcile::Ended& ended);
  // The peer ended a repair that it had opened. Its confirmation may follow.
  void on_ended_by_peer(core::NodeId peer, reconcile::SessionId session);
  // A message that belongs to no watched repair is ignored.
  void on_covered(core::NodeId peer, const gossip::Covered& theirs);
  // The repairs with this peer, or with all, prove nothing.
  void on_link_ended(core::NodeId peer);
  void on_terms_changed();

 private:
  struct Watched {
    reconcile::SessionId session;
    core::Cut cut;  // The least one that was probed.
    std::vector<gossip::Level> frontier;
    FrontierEpoch epoch;
    std::uint64_t siblings_made;
    bool is_spoiled = false;
    bool has_given_word = false;
  };
  struct Proven {
    FrontierEpoch epoch;
    stability::Coverage coverage{};
  };

  FrontierEpoch epoch() const { return epoch_of(storage_.stability); }
  // Null unless this repair can still become a proof.
  Watched* find(core::NodeId peer, Role role, reconcile::SessionId session);
  // Sends `word` with this node's part, once that is durable. A responder then has its proof.
  void give_word(core::NodeId peer, Role role, gossip::Covered word);
  void prove(core::NodeId peer, const gossip::Covered& theirs);

  Shared& shared_;
  replica::Storage& storage_ = shared_.replica.storage;
  gossip::Heartbeats& heartbeats_;
  PeerProgress& progress_;
  RumourTraffic& rumours_;
  Deltas& deltas_;
  const FrontierGossip& frontier_gossip_;
  std::map<std::pair<core::NodeId, Role>, Watched> watched_;  // The newest repair in each role.
  std::map<core::NodeId, Proven> proven_;
};

}
