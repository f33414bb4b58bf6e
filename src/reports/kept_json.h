#pragma once
// JSON for entries in the rescue list and the conflict journal, and for the `STARLING RESCUE`
// summary. Field names must not change. See json.h for the format of keys and stamps.

#include <string>

#include "core/stamp.h"
#include "node/api/local_api.h"
#include "reports/json.h"

namespace starling::reports {

struct RescueSummary {
  std::string act;  // list, apply, discard
  std::uint64_t shown = 0;
  std::uint64_t written = 0;
  std::uint64_t discarded = 0;
  std::uint64_t newer_here = 0;
  std::uint64_t kept = 0;        // For another reason: unreadable, or stamped too far ahead.
  std::uint64_t not_listed = 0;  // Named keys that are not on the rescue list.
  ports::RescueCount left;       // Records that remain on the rescue list.
  core::Bytes next;              // The place at which LIST continues; empty at the end.
  std::string failure;           // Why the operation stopped early; empty: it completed.

  void count(node::RescueOutcome outcome);
};

// A write that lost, with its value if `conflict` has it. Ages are those at `now`.
std::string conflict_json(const ports::Kept& conflict, const MemberNames& names, core::Hlc now,
                          Values values);
// Ages are those at `now`.
std::string rescue_entry_json(const node::RescueEntry& entry, const MemberNames& names,
                              core::Hlc now);
// For a key that the command named and that is not on the rescue list.
std::string not_rescued_json(core::BytesView key);
std::string rescue_summary_json(const RescueSummary& summary);

}
