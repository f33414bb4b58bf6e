#pragma once
// Decides which peers receive our root, and compares their roots with ours. At every cut, the root
// goes to all peers in a small cluster, or to two neighbours in rotation in a large one. Once a
// peer has confirmed a root, it receives that root only every 8th cut. When a mismatch is resolved,
// the root is sent once more so that both sides immediately know they are in sync.

#include <optional>
#include <span>
#include <vector>

#include "core/function_ref.h"
#include "core/id_map.h"
#include "core/ids.h"
#include "core/stamp.h"
#include "gossip/messages.h"
#include "merkle/index.h"

namespace starling::gossip {

// The result of comparing a received heartbeat with our own root.
enum class RootVerdict {
  equal,      // The same root at the same cut.
  differs,    // A different root at a cut that this node keeps.
  early,      // This node has not reached the cut; the heartbeat is kept, see take_due().
  stale,      // This node no longer keeps the cut, or a newer comparison exists.
  unrelated,  // Not comparable: the roster, horizon or digest version differs.
};

class Heartbeats {
 public:
  // Returns those of `peers` that `heartbeat` must be sent to now.
  // `is_large`: this node is in a large cluster.
  std::vector<core::NodeId> partners(const Heartbeat& heartbeat,
                                     std::span<const core::NodeId> peers, bool is_large = false);

  // `ours` is the heartbeat that this node would send now; its cut and root are ignored. `index`
  // holds our roots. They may be compared only if `is_sendable`, and only from the cut
  // `first_sendable` on.
  RootVerdict on_heartbeat(core::NodeId peer, const Heartbeat& heard, const Heartbeat& ours,
                           const merkle::Index& index, bool is_sendable, core::Cut first_sendable);

  // Heartbeats that came early and whose cut `newest` has reached: pass them to on_heartbeat again.
  std::vector<std::pair<core::NodeId, Heartbeat>> take_due(core::Cut newest);

  // A session has found both roots equal at `cut`.
  void on_equal(core::NodeId peer, core::Cut cut, const merkle::Summary& root);
  // A repair has transferred all differences by the cut `ended`.
  void on_repaired(core::NodeId peer, core::Cut ended);
  // Each node holds everything that the other held at `cut`, although their roots may differ.
  void on_covered(core::NodeId peer, core::Cut cut);
  // Call after late rumours change our roots. For each peer, returns the newest mismatched
  // heartbeat that now satisfies `is_ours`, and records it as a match.
  std::vector<std::pair<core::NodeId, Heartbeat>> take_matched(
      core::FunctionRef<bool(const Heartbeat&)> is_ours);
  // Rumours may have queued up while there was no link.
  void on_link_up(core::NodeId peer);
  // A repair with this peer waits only for rumours up to the returned cut, because under a steady
  // write load newer ones are always pending.
  core::Cut awaited_for(core::NodeId peer, core::Cut newest) const;
  // Whether two peers that differ from this node recently matched each other. Returns none if they
  // sent too few roots for the same cuts.
  std::optional<bool> are_alike(core::NodeId one, core::NodeId other) const;
  void forget(core::NodeId peer) { peers_.erase(peer); }

  struct Peer {
    std::optional<core::Cut> equal_at;  // Each node holds all that the other held then.
    // The roots differ at the newest comparable cut, and not just because of lag (`lags_until`).
    bool differs = false;
    core::Cut differs_since{};  // The first cut of the current series of mismatches.
    // Mismatches are expected up to this cut, because the last proof of equality came late or did
    // not rely on matching roots.
    core::Cut lags_until{};
    core::Cut covered_at{};  // The end of the last such repair. The next one begins there.
    std::optional<core::Cut>
        awaited;  // See awaited_for(). None: no root has differed since a proof.
    std::vector<Heartbeat> unmatched;  // The most recent mismatched heartbeats.
    bool is_frozen = false;
    // The last root of this peer that was equal to ours. None: a later one has differed.
    std::optional<merkle::Summary> confirmed;
    bool must_learn = false;  // The roots were different, and the peer may think that they are.
    Heartbeat told{};         // The last heartbeat sent to this peer, without its cut and root.
    std::optional<Heartbeat> early;
    std::optional<Heartbeat> heard;  // The newest one.
  };
  // Null before the first heartbeat to or from this peer.
  const Peer* peer(core::NodeId id) const;

 private:
  core::IdMap<Peer> peers_;
  std::size_t turns_ = 0;
};

}
