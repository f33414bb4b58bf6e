#pragma once
// Operator messages about forgotten members.

#include <set>
#include <string>

#include "membership/removal_policy.h"
#include "membership/roster.h"

namespace starling::node {

// Says who forgot `member`. `roster` is the roster after the removal.
std::string removal_text(const membership::Contact& member, const membership::Roster& roster);
// Says why the cluster stopped waiting for `member`, as far as this node can tell.
std::string absence_text(const membership::Contact& member, const membership::Absence& absence,
                         membership::OverdueReason reason);
// Says why these members of either roster are forgotten: see membership::unvouched_members.
std::string unvouched_text(const std::set<core::NodeId>& ids, const membership::Roster& ours,
                           const membership::Roster& theirs);
// Says that an expelled member's invitation is revoked, and lists who else used it. Begins with ".
// ", or is empty if the member did not use an invitation.
std::string invitation_text(const membership::Contact& expelled, const membership::Roster& roster);
// Lists the removals in `ours` that joining `there` would undo, except the inviter's own, and
// explains how to preserve them. Ends with a space, or is empty if there are none.
std::string missed_removals_text(const membership::Roster& ours, const membership::Roster& there,
                                 core::BytesView inviter_key);

// What an expulsion does to the tokens and return keys of the roster `before` it. Begins with ". ",
// or is empty.
std::string revocations_text(const membership::Roster& before);
// Names the absent hosts whose return keys were valid `before` a token was revoked, and are not
// `after` it. Begins with ". ", or is empty.
std::string locked_out_text(const membership::Roster& before, const membership::Roster& after);
// Warns that the host of `id`, which was removed from the roster `before`, can still return on the
// key of an image. Begins with ". ", or is empty.
std::string image_key_text(core::NodeId id, const membership::Roster& before,
                           const membership::Roster& after);
// Names the members that keep the key of a removed id valid. Begins with ". ", or is empty.
std::string images_text(const membership::Roster& roster);

}
