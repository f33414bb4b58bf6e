#include "membership/member_table.h"

#include <algorithm>
#include <chrono>

#include "core/assert.h"
#include "core/limits.h"
#include "core/prng.h"

namespace starling::membership {

namespace limits = core::limits;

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

bool is_newer(std::uint64_t a, std::uint64_t b) { return a != b && a - b < std::uint64_t{1} << 63; }

bool overrules(const MemberUpdate& update, const Member& member) {
  if (update.incarnation != member.incarnation) {
    return is_newer(update.incarnation, member.incarnation);
  }
  return update.state > member.state;
}

core::Result<void> check(const MemberUpdate& update) {
  if (!update.id) return core::fail(core::Errc::malformed, "a claim without a member id");
  if (update.state > MemberState::left) return core::fail(core::Errc::malformed, "unknown state");
  if (update.address.empty()) return core::fail(core::Errc::malformed, "a member without address");
  if (update.address.size() > limits::address_bytes_max ||
      update.name.size() > limits::node_name_bytes_max ||
      std::max(update.site.size(), update.release.size()) > limits::site_bytes_max) {
    return core::fail(core::Errc::over_limit, "a text in a claim is too long");
  }
  // A larger number would keep all members from comparing their data.
  if (std::chrono::milliseconds{update.sync_later_ms} > limits::sync_delay_max) {
    return core::fail(core::Errc::over_limit, "a member that syncs too late");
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
  auto row = rows_.find(update.id);
  if (row == rows_.end()) {
    if (!make_room()) return false;
    row = rows_.try_emplace(update.id).first;
    row->second.id = update.id;
    row->second.since = now;
    row->second.heard_at = now;
  } else {
    STARLING_ASSERT(overrules(update, row->second));
    discount(row->second);
  }
  auto& member = row->second;
  if (member.state != update.state) member.since = now;
  if (member.incarnation != update.incarnation) member.told_incarnation.reset();
  member.name = update.name;
  member.address = update.address;
  member.state = update.state;
  member.incarnation = update.incarnation;
  member.accuser = update.accuser;
  member.sync_later_ms = update.sync_later_ms;
  member.condition = update.condition;
  member.site = update.site;
  member.release = update.release;
  count(member);
  return true;
}

// The row of a dead member is kept as long as there is room: without it an older claim that the
// member is alive would bring it back. The row that has been dead or left longest is dropped first.
bool MemberTable::make_room() {
  if (rows_.size() < limits::roster_members_max) return true;
  const auto gone_longest = std::ranges::min_element(rows_, {}, [](const auto& row) {
    return std::pair{!row.second.is_gone(), row.second.since};
  });
  return gone_longest->second.is_gone() && erase(gone_longest->first);
}

bool MemberTable::erase(core::NodeId id) {
  const auto row = rows_.find(id);
  if (row == rows_.end()) return false;
  discount(row->second);
  rows_.erase(row);
  return true;
}

void MemberTable::heard(core::NodeId id, core::Instant at) {
  if (const auto row = rows_.find(id); row != rows_.end()) {
    row->second.heard_at = std::max(row->second.heard_at, at);
  }
}

void MemberTable::reached_through(core::NodeId id, core::NodeId helper) {
  if (const auto row = rows_.find(id); row != rows_.end()) row->second.helper = helper;
}

bool MemberTable::may_remind(core::NodeId id, core::Instant now, core::Duration pause) {
  const auto row = rows_.find(id);
  if (row == rows_.end()) return false;
  auto& reminded_at = row->second.reminded_at;
  if (reminded_at && now < *reminded_at + pause) return false;
  reminded_at = now;
  return true;
}

void MemberTable::measured(core::NodeId id, core::Duration rtt) {
  const auto row = rows_.find(id);
  if (row == rows_.end()) return;
  auto& smoothed = row->second.rtt;
  smoothed = smoothed ? (*smoothed * 7 + rtt) / 8 : rtt;
}

void MemberTable::told(core::NodeId id, std::uint64_t incarnation) {
  if (const auto row = rows_.find(id); row != rows_.end())
    row->second.told_incarnation = incarnation;
}

core::Instant MemberTable::heard_longest_ago() const {
  auto earliest = core::Instant::max();
  for (const auto& [id, member] : rows_) {
    if (!member.is_gone()) earliest = std::min(earliest, member.heard_at);
  }
  return earliest;
}

const Member* MemberTable::find(core::NodeId id) const {
  const auto row = rows_.find(id);
  return row == rows_.end() ? nullptr : &row->second;
}

std::vector<core::NodeId> MemberTable::alive() const {
  std::vector<core::NodeId> ids;
  ids.reserve(alive_count_);
  for (const auto& [id, member] : rows_) {
    if (!member.is_gone()) ids.push_back(id);
  }
  return ids;
}

std::optional<core::NodeId> MemberTable::next_gone(core::NodeId after) const {
  if (alive_count_ == rows_.size()) return std::nullopt;
  auto row = rows_.upper_bound(after);
  for (;;) {
    if (row == rows_.end()) row = rows_.begin();
    if (row->second.is_gone()) return row->first;
    ++row;
  }
}

}
