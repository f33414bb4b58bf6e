#include "node/roster/upgrade_tracker.h"

#include <chrono>
#include <string>

namespace starling::node {
namespace {

// A check visits every member.
constexpr std::chrono::seconds upgrade_check_interval{1};

}

UpgradeTracker::UpgradeTracker(Shared& shared, const membership::Membership& members,
                               const Persisted& persisted)
    : shared_{shared}, members_{members} {
  for (const auto& line : decode_meta_lines(persisted.upgraded)) {
    if (const auto id = core::from_hex(line)) upgraded_.insert({*id});
  }
}

bool UpgradeTracker::check(const membership::Roster& roster) {
  if (roster.is_upgraded() || shared_.clock.instant() < next_check_at_) return false;
  next_check_at_ = shared_.clock.instant() + upgrade_check_interval;
  const auto known = upgraded_.size();
  for (const auto& member : members_.members().rows()) {
    // A claim has no release if its author has never heard from the member.
    if (member.release.empty() || membership::is_release_0_4(member.release)) continue;
    if (roster.contains(member.id)) upgraded_.insert(member.id);
  }
  if (upgraded_.size() != known) save();
  return awaited(roster).empty();
}

std::vector<core::NodeId> UpgradeTracker::awaited(const membership::Roster& roster) const {
  if (roster.is_upgraded()) return {};
  auto ids = roster.ids();
  std::erase_if(
      ids, [this](core::NodeId id) { return id == shared_.options.id || upgraded_.contains(id); });
  return ids;
}

void UpgradeTracker::save() {
  std::set<std::string> lines;
  for (const auto id : upgraded_) lines.insert(core::to_text(id));
  shared_.replica.storage.records.write_meta(ports::Meta::upgraded, encode_meta_lines(lines));
}

}
