#pragma once
// Chooses a node's neighbours in a large cluster. Each ring orders the members by a different hash
// of their ids, and a node picks the nearest usable member on either side in each ring. Nodes that
// agree on the roster and on which members are dead choose each other without exchanging messages.
//
//   ring 0:  … ── c ── (this node) ── x, dead ── f ── …        chooses c and f
//   ring 1:  … ── k ── (this node) ── b ── …                   chooses k and b
//
// The result is a random regular graph, which stays connected when many nodes fail (Law, Siu:
// "Distributed construction of random expander networks", 2003).

#include <cstddef>
#include <functional>
#include <span>
#include <vector>

#include "core/ids.h"

namespace starling::membership {

class Rings {
 public:
  Rings() = default;
  // `members` may contain `self`. Takes time in proportion to n log n.
  Rings(core::NodeId self, std::span<const core::NodeId> members, std::size_t rings);

  enum class Fit { fits, is_gone, is_unfit };
  struct Choice {
    core::NodeId id;
    bool follows_gone = false;  // The member before it in the ring is gone.
  };
  // Returns at most two members per ring. The same member may be chosen in several rings. `fit` is
  // not called for members beyond the chosen ones.
  std::vector<Choice> choose(const std::function<Fit(core::NodeId, bool is_last_ring)>& fit) const;
  // The same in one ring. Rings are numbered from 0; one that does not exist gives no choice.
  std::vector<Choice> choose_in(std::size_t ring,
                                const std::function<Fit(core::NodeId)>& fit) const;
  // The other members in the order of that ring, beginning after this node.
  std::span<const core::NodeId> members_of(std::size_t ring) const {
    if (ring >= rings_.size()) return {};
    return rings_[ring];
  }

 private:
  std::vector<std::vector<core::NodeId>> rings_;
};

}
