#include "membership/rejoin_rules.h"

#include <optional>

namespace starling::membership {
namespace {

// A node of which the cluster has never heard depends on the voucher of its inviter, or of its own
// former id. So it shares the fate of the first id in that chain that the cluster knows.
// Revoking a token ends its vouchers, which is an operator's decision.
std::optional<stability::RemovalReason> inherited_removal(const Roster& cluster, core::NodeId id,
                                                          const Roster& its_own) {
  const auto& history = cluster.membership_history();
  for (auto steps = its_own.size(); steps > 0 && history.find(id) == nullptr; --steps) {
    const auto* const contact = its_own.find(id);
    if (contact == nullptr) break;
    if (cluster.tokens().is(contact->invitation, TokenState::revoked))
      return stability::RemovalReason::forgotten;
    // A copy without the old key has no inviter.
    id = contact->inviter ? contact->inviter : its_own.membership_history().find(id)->former;
  }
  return history.removal_reason(id);
}

// Hosts that an operator has forgotten may have gone on as a cluster of their own. A handover among
// them does not bring their writes and deletes to the members.
bool is_receiver_outside(const Rejoin& rejoin) {
  const auto& [is_empty, id] = rejoin.holdings;
  if (is_empty || !id || rejoin.theirs.contains(id)) return false;
  const auto reason = rejoin.theirs.membership_history().removal_reason(id);
  return !reason || *reason >= stability::RemovalReason::forgotten;
}

// Zero if its own roster lacks its key.
core::NodeId inviter_of(const Rejoin& rejoin) {
  for (const auto& [id, contact] : rejoin.theirs.contacts()) {
    if (contact.key == rejoin.inviter_key) return id;
  }
  return {};
}

bool is_by_operator(std::optional<stability::RemovalReason> removal) {
  return removal && *removal != stability::RemovalReason::absent;
}

bool is_inviter_trusted(const Rejoin& rejoin) {
  const auto id = inviter_of(rejoin);
  return id && !is_by_operator(rejoin.ours.membership_history().removal_reason(id));
}

}

core::Result<void> may_rejoin(stability::RemovalReason reason, Holdings holdings) {
  using enum stability::RemovalReason;
  if (reason == expelled) return core::fail(core::Errc::refused, "it was expelled");
  if (reason == absent || holdings.is_empty || holdings.handed_over_to) return {};
  return core::fail(core::Errc::refused,
                    "an operator removed it, and it holds data that it has not handed over");
}

bool may_link_to_inviter(const Rejoin& rejoin) {
  const auto id = inviter_of(rejoin);
  return id && !is_by_operator(inherited_removal(rejoin.ours, id, rejoin.theirs));
}

core::Result<void> may_rejoin(const Rejoin& rejoin) {
  if (!is_inviter_trusted(rejoin))
    return core::fail(core::Errc::refused, "it previously removed the member that would admit it");
  const auto reason = inherited_removal(rejoin.theirs, rejoin.self, rejoin.ours);
  if (!reason) return core::fail(core::Errc::refused, "the member does not list it as removed");
  if (*reason == stability::RemovalReason::forgotten && is_receiver_outside(rejoin)) {
    return core::fail(
        core::Errc::refused,
        "an operator removed it, and the host that took over its data is not a member either");
  }
  return may_rejoin(*reason, rejoin.holdings);
}

}
