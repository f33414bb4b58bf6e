#include "reconcile/common/local_state.h"

namespace starling::reconcile {

stability::RepairTerms LocalState::terms_with(core::NodeId peer, bool is_peer_current) const {
  const auto since = [this](core::NodeId id) {
    const auto* interval = membership_history == nullptr ? nullptr : membership_history->find(id);
    return interval == nullptr ? core::Hlc{} : interval->since;
  };
  return {.horizon = horizon,
          .are_we_current = is_current,
          .is_peer_current = is_peer_current,
          .membership_history = membership_history,
          .our_since = since(self),
          .peers_since = since(peer)};
}

}
