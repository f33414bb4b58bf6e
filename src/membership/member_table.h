#pragma once
// This node's view of the other members, with one row for each. The only decision the table makes
// is which of two claims about a member takes precedence.
//
//   alive ◀──▶ suspect ──▶ dead        a newer incarnation leads from any state back to alive;
//     └───────────┴──────▶ left        within one incarnation a state moves only to the right

#include <memory>
#include <optional>
#include <ranges>
#include <set>
#include <string>
#include <vector>

#include "core/id_map.h"
#include "core/result.h"
#include "core/time.h"
#include "membership/messages.h"

namespace starling::membership {

// The newest claim about a member, and what this node has observed of it.
struct Member : MemberUpdate {
  core::Instant since;     // When this state began.
  core::Instant heard_at;  // Last packet from the member, or when we first learned of it.
  std::optional<core::Instant> reminded_at;  // Last time that may_remind was true.
  std::optional<core::Duration> rtt;  // Smoothed over direct probes; none until one was answered.

  // Our incarnation as this member has acknowledged it. Reset when its own incarnation changes.
  std::optional<std::uint64_t> told_incarnation;

  // The content of this row, as a claim to send to others.
  MemberUpdate claim() const { return *this; }
  // Whether the member is dead or has left. It then receives only an occasional probe.
  bool is_gone() const { return state == MemberState::dead || state == MemberState::left; }

  // A packet has come from the member, and no probe of this node has failed since.
  bool is_reachable = false;
  core::Instant present_since{};  // When it was first known, or last returned from dead or left.
  core::Instant unequal_since{};  // When it began to report `differs` or `uncompared`.
  bool is_metered = false;        // See Membership::set_metered.
};

const char* name_of(MemberState state);
const char* name_of(Role role);

// Whether `a` is newer than `b`, compared modulo 2^64.
bool is_newer(std::uint64_t a, std::uint64_t b);
// Whether `update` replaces what the row says.
bool overrules(const MemberUpdate& update, const Member& member);
// Fails if no correct node could have sent `update`, for example if a name or address is too long.
core::Result<void> check(const MemberUpdate& update);

// Two claims that carry the same information about a member have the same hash.
std::uint64_t hash_of(core::NodeId id, std::uint64_t incarnation, MemberState state,
                      Condition condition);

class MemberTable {
 public:
  // Stores the claim in the member's row, and creates the row if there is none. `update` must
  // overrule an existing row. Returns false when the table is full of members that are not gone.
  bool put(const MemberUpdate& update, core::Instant now);
  // False when there was no such row.
  bool erase(core::NodeId id);
  // A packet came from the member.
  void heard(core::NodeId id, core::Instant at);
  // The member has not answered a probe.
  void missed(core::NodeId id);
  // Whether this node may now send the member the accusation against it. True at most once per
  // `pause`; a call that returns true starts the next pause.
  bool may_remind(core::NodeId id, core::Instant now, core::Duration pause);
  void set_metered(core::NodeId id, bool is_metered);
  void measured(core::NodeId id, core::Duration rtt);
  // The member has answered a ping with our claim of this incarnation.
  void told(core::NodeId id, std::uint64_t incarnation);

  // Null when unknown; valid until the next put.
  const Member* find(core::NodeId id) const;
  // Whether the member is known, and neither dead nor left.
  bool is_present(core::NodeId id) const;

  // In order of ids.
  auto rows() const {
    return std::views::transform(rows_, [](auto& row) -> const Member& { return *row.second; });
  }
  // All members that are neither dead nor left, in order of ids. Suspects are included.
  std::vector<core::NodeId> alive() const;
  std::size_t alive_count() const { return alive_count_; }
  // The largest sync delay of all members that are neither dead nor left; 0 if there is none.
  std::uint16_t sync_later_ms() const {
    return syncing_later_.empty() ? 0 : *syncing_later_.rbegin();
  }
  // The hashes of the claims in all rows.
  const PartHashes& parts() const { return parts_; }

 private:
  Member* row_of(core::NodeId id);
  bool ensure_capacity();
  // Add a row to the sums below, and take it out again.
  void count(const Member& member);
  void discount(const Member& member);

  core::IdMap<std::unique_ptr<Member>> rows_;
  std::size_t alive_count_ = 0;
  std::multiset<std::uint16_t> syncing_later_;  // Without zeros.
  PartHashes parts_ = PartHashes(part_count);
};

}
