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

core::Result<void> check_inviter(const Rejoin& rejoin) {
  const auto id = inviter_of(rejoin);
  if (!id || is_by_operator(rejoin.ours.membership_history().removal_reason(id)))
    return core::fail(core::Errc::refused, "it previously removed the member that would admit it");
  // The inviter may be the expelled host, or have its roster from that host.
  if (has_missed_expulsion(rejoin.theirs, rejoin.ours))
    return core::fail(core::Errc::refused,
                      "the member that would admit it has missed an expulsion");
  return {};
}

// An id that the cluster has never heard of has only its own roster to show who invited it. An
// impostor may have written that roster, and all of the node's data.
bool may_trace_inviters(const Rejoin& rejoin) {
  return rejoin.is_confirmed && !has_missed_expulsion(rejoin.ours, rejoin.theirs);
}

}

core::Result<void> may_rejoin(stability::RemovalReason reason, Holdings holdings) {
  using enum stability::RemovalReason;
  if (reason == expelled) return core::fail(core::Errc::refused, "it was expelled");
  if (reason == absent || holdings.is_empty || holdings.handed_over_to) return {};
  return core::fail(core::Errc::refused,
                    "an operator removed it, and it holds data that it has not handed over");
}

core::Result<void> may_link_to_inviter(const Rejoin& rejoin) {
  STARLING_TRY(check_inviter(rejoin));
  if (is_by_operator(inherited_removal(rejoin.ours, inviter_of(rejoin), rejoin.theirs)))
    return core::fail(core::Errc::refused, "only a removed host vouches for that member");
  return {};
}

core::Result<void> may_rejoin(const Rejoin& rejoin) {
  STARLING_TRY(check_inviter(rejoin));
  const auto reason = may_trace_inviters(rejoin)
                          ? inherited_removal(rejoin.theirs, rejoin.self, rejoin.ours)
                          : rejoin.theirs.membership_history().removal_reason(rejoin.self);
  if (!reason) return core::fail(core::Errc::refused, "the member does not list it as removed");
  if (*reason == stability::RemovalReason::forgotten && is_receiver_outside(rejoin)) {
    return core::fail(
        core::Errc::refused,
        "an operator removed it, and the host that took over its data is not a member either");
  }
  return may_rejoin(*reason, rejoin.holdings);
}

}
