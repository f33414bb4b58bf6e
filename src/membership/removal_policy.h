#pragma once
// Decides which members the cluster should remove by itself, and why. Dead records cannot be purged
// until every member has them, so a member that is away, or has no space for them, fills the disks
// of all others. Whether a removal is safe is a separate question: see roll_call.h.
//
// "Heads" are the bytes of dead records that only a purge can free, and the "budget" is the setting
// `keep_deletes_bytes`. See README.md for the rules as a table, and limits.h for the times.

#include <cstdint>
#include <optional>
#include <set>

#include "core/age_histogram.h"
#include "core/ids.h"
#include "core/stamp.h"
#include "core/time.h"
#include "membership/messages.h"
#include "stability/membership_history.h"

namespace starling::membership {

// The state of the cluster, as one node sees it.
struct RemovalFacts {
  core::Duration forget_after{};  // Zero: no duration is set.
  bool is_automatic = false;      // The setting allows it, and all members are upgraded.
  std::uint64_t budget = 0;
  std::uint64_t heads = 0;           // On this node.
  std::set<Condition> conditions{};  // Of the members that are present, including this node.
  // For how long the host that was removed last has waited for a purge; none: no host waits.
  std::optional<core::Duration> return_wait{};
  bool is_large = false;
  bool is_any_away = false;
};

// ---- members that are away ----------------------------------------------------------------------

struct Absence {
  core::Duration running_time{};  // For how much of it this node has been running.
  core::Duration node_time{};     // Since the member was last seen.
  core::Duration observed{};      // The part of `running_time` since this process started.
  std::uint64_t heads = 0;        // Those that have died since it was last seen.
};

enum class OverdueReason : std::uint8_t {
  none,
  forget_after,
  dead_data,
  low_disk,
  full_disk,
  stuck_member,
  waiting_host,
};

OverdueReason why_overdue(const RemovalFacts& facts, const Absence& absence);
// Whether a node that answers a roll call accepts the removal. It applies the same rule, but leaves
// the sizes to the caller: a node that is short of space has not stored all dead records.
bool accepts_removal(RemovalFacts facts, Absence absence);

// The bytes that have died after `time`. Up to an eighth of that span before it counts, too.
std::uint64_t bytes_since(const core::AgeHistogram& dead, core::Hlc time);

// ---- members that are present -------------------------------------------------------------------

// What the caller of a roll call knows about itself and one other member.
struct CallerAndMember {
  Condition caller = 0;
  Condition member = 0;
  bool has_caller_lower_id = false;
  bool can_member_dial_caller = false;
  bool can_caller_dial_member = false;
  bool can_caller_dial_anyone = false;
  bool is_member_too_far_ahead = false;  // The caller has no space for what the member has.
  bool would_purge_free_caller = false;  // Without its heads, the caller would have space again.
  bool has_member_just_arrived = false;  // Within limits::catch_up_grace.
  // The member has announced an early purge. The caller has yet to cover the members that this
  // purge waits for, or has done so within limits::catch_up_grace.
  bool is_early_purge_waiting = false;
};

// Whether the caller, which is current, should remove the member until the others have purged.
bool blocks_purge(const RemovalFacts& facts, const CallerAndMember& pair);
// Whether a node that answers a roll call accepts that, given the conditions of the two.
bool accepts_removal(Condition caller, Condition member);

// How long `self` must have been unable to store what it is missing before it asks to be removed.
// If the live data does not fit, removals cannot help. So the time doubles with each removal after
// which the host did not catch up, which the roster remembers.
core::Duration stuck_timeout(const stability::MembershipHistory& history, core::NodeId self,
                             bool is_current);

}
