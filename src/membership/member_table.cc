#include "membership/member_table.h"

#include <algorithm>
#include <chrono>

#include "core/assert.h"
#include "core/limits.h"
#include "core/prng.h"

namespace starling::membership {

const char* name_of(MemberState state) {
  switch (state) {
    case MemberState::alive:
      return "alive";
    case MemberState::suspect:
      return "suspect";
    case MemberState::dead:
      return "dead";
    case MemberState::left:
      return "left";
  }
  return "unknown";
}

const char* name_of(Role role) {
  switch (role) {
    case Role::hub:
      return "hub";
    case Role::spoke:
      return "spoke";
    case Role::temporary_hub:
      return "temporary_hub";
    case Role::unknown:
      break;
  }
  return "unknown";
}

bool is_newer(std::uint64_t a, std::uint64_t b) { return a != b && a - b < std::uint64_t{1} << 63; }

bool overrules(const MemberUpdate& update, const Member& member) {
  if (update.incarnation != member.incarnation) {
    return is_newer(update.incarnation, member.incarnation);
  }
  return update.state > member.state;
}

core::Result<void> check(const MemberUpdate& update) {
  if (!update.id) return core::fail(core::Errc::malformed, "member update has no id");
  if (update.state > MemberState::left)
    return core::fail(core::Errc::malformed, "unknown member state");
  if (update.address.empty())
    return core::fail(core::Errc::malformed, "member update has no address");
  if (update.address.size() > core::limits::address_bytes_max ||
      update.name.size() > core::limits::node_name_bytes_max ||
      std::max(update.site.size(), update.release.size()) > core::limits::site_bytes_max) {
    return core::fail(core::Errc::over_limit, "a field in the member update is too long");
  }
  // A larger number would keep all members from comparing their data.
  if (std::chrono::milliseconds{update.sync_later_ms} > core::limits::sync_delay_max) {
    return core::fail(core::Errc::over_limit, "the member's sync delay is too long");
  }
  return {};
}

std::uint64_t hash_of(core::NodeId id, std::uint64_t incarnation, MemberState state,
                      Condition condition) {
  const auto rest = std::uint64_t{condition} << 8 | static_cast<std::uint64_t>(state);
  return core::mix(core::mix(core::mix(id.value) ^ incarnation) ^ rest);
}

void MemberTable::count(const Member& member) {
  parts_[part_of(member.id)] +=
      hash_of(member.id, member.incarnation, member.state, member.condition);
  if (member.is_gone()) return;
  ++alive_count_;
  if (member.sync_later_ms > 0) syncing_later_.insert(member.sync_later_ms);
}

void MemberTable::discount(const Member& member) {
  parts_[part_of(member.id)] -=
      hash_of(member.id, member.incarnation, member.state, member.condition);
  if (member.is_gone()) return;
  --alive_count_;
  if (member.sync_later_ms > 0) syncing_later_.erase(syncing_later_.find(member.sync_later_ms));
}

bool MemberTable::put(const MemberUpdate& update, core::Instant now) {
  auto* row = row_of(update.id);
  if (row == nullptr) {
    if (!ensure_capacity()) return false;
    row = (rows_[update.id] = std::make_unique<Member>()).get();
    row->since = row->heard_at = row->present_since = now;
  } else {
    STARLING_ASSERT(overrules(update, *row));
    discount(*row);
  }
  auto& member = *row;
  if (member.state != update.state) member.since = now;
  if (member.is_gone()) member.present_since = now;
  if ((member.condition & (condition::differs | condition::uncompared)) == 0)
    member.unequal_since = now;
  if (member.incarnation != update.incarnation) member.told_incarnation.reset();
  static_cast<MemberUpdate&>(member) = update;
  count(member);
  return true;
}

// The row of a dead member is kept as long as there is room: without it an older claim that the
// member is alive would bring it back. The row that has been dead or left longest is dropped first.
bool MemberTable::ensure_capacity() {
  if (rows_.size() < core::limits::roster_members_max) return true;
  const auto& gone_longest = *std::ranges::min_element(rows_, {}, [](const auto& row) {
                                return std::pair{!row.second->is_gone(), row.second->since};
                              })->second;
  return gone_longest.is_gone() && erase(gone_longest.id);
}

bool MemberTable::erase(core::NodeId id) {
  if (const auto* row = find(id)) discount(*row);
  return rows_.erase(id) > 0;
}

void MemberTable::heard(core::NodeId id, core::Instant at) {
  if (auto* row = row_of(id)) {
    row->heard_at = std::max(row->heard_at, at);
    row->is_reachable = true;
  }
}

void MemberTable::missed(core::NodeId id) {
  if (auto* row = row_of(id)) row->is_reachable = false;
}

bool MemberTable::may_remind(core::NodeId id, core::Instant now, core::Duration pause) {
  auto* row = row_of(id);
  if (row == nullptr || (row->reminded_at && now < *row->reminded_at + pause)) return false;
  row->reminded_at = now;
  return true;
}

void MemberTable::set_metered(core::NodeId id, bool is_metered) {
  if (auto* row = row_of(id)) row->is_metered = is_metered;
}

void MemberTable::measured(core::NodeId id, core::Duration rtt) {
  if (auto* row = row_of(id)) row->rtt = row->rtt ? (*row->rtt * 7 + rtt) / 8 : rtt;
}

void MemberTable::told(core::NodeId id, std::uint64_t incarnation) {
  if (auto* row = row_of(id)) row->told_incarnation = incarnation;
}

const Member* MemberTable::find(core::NodeId id) const {
  const auto row = rows_.find(id);
  return row == rows_.end() ? nullptr : row->second.get();
}

bool MemberTable::is_present(core::NodeId id) const {
  const auto* const member = find(id);
  return member != nullptr && !member->is_gone();
}

Member* MemberTable::row_of(core::NodeId id) { return const_cast<Member*>(find(id)); }

std::vector<core::NodeId> MemberTable::alive() const {
  std::vector<core::NodeId> ids;
  ids.reserve(alive_count_);
  for (const auto& member : rows()) {
    if (!member.is_gone()) ids.push_back(member.id);
  }
  return ids;
}

}
