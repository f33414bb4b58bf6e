#include "stability/stability.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"
#include "core/guards.h"
#include "core/id_map.h"

namespace starling::stability {
namespace {

// `spreads_until_` while the node has yet to cover all members.
constexpr core::Cut until_covered{~std::uint64_t{0}};

// If the `since` of a member is raised, this node may already hold records that lie below the new
// one. They have not lowered its frontiers.
core::Cut least_raised_since(const MembershipHistory& former, const MembershipHistory& next) {
  core::Cut least{~std::uint64_t{0}};
  for (const auto& before : former.intervals()) {
    if (next.find(before.id)->since != before.since)
      least = std::min(least, core::Cut{before.since.ms() / 1000});
  }
  return least;
}

}

void Stability::set_membership_history(MembershipHistory membership_history) {
  const auto hash = membership_history.hash();
  const auto former = std::exchange(membership_history_, std::move(membership_history));
  if (hash == roster_hash_) return;
  roster_hash_ = hash;
  ++revision_;
  const auto* const own = membership_history_.find(self_);
  own_interval_ = own == nullptr ? MembershipInterval{} : *own;
  const auto since = joined_since(former, membership_history_);
  if (!since) ++collection_;
  core::Cut kept{since.value_or(core::Hlc{}).ms() / 1000};
  const bool is_limited = !since || core::holds(core::Guard::kept_up_to_since);
  if (!is_limited || !core::holds(core::Guard::roster_restart)) kept = {~std::uint64_t{0}};
  const auto frontier_max = since && core::holds(core::Guard::roster_restart)
                                ? std::min(least_raised_since(former, membership_history_),
                                           least_frontier_of_removed(former))
                                : kept;
  spread_ = std::min(spread_, kept);

  std::vector<Member> members;
  latest_since_ = latest_returns_after_ = {};
  for (const auto& interval : membership_history_.intervals()) {
    latest_since_ = std::max(latest_since_, interval.since);
    latest_returns_after_ = std::max(latest_returns_after_, interval.returns_after);
    const auto* const old = find(interval.id);
    if (!interval.is_member()) {
      if (old != nullptr) held_with_forgotten_[interval.id] = std::max(old->held, held_);
      continue;
    }
    auto& member = members.emplace_back(interval.id);
    if (old == nullptr) continue;
    member.held = std::max(old->held, held_);
    // A member whose interval begins later than before is a joiner again.
    if (since && former.find(interval.id)->since != interval.since) continue;
    member.frontier = std::min(old->frontier, frontier_max);
    member.acknowledged = std::min(old->acknowledged, kept);
  }
  members_ = std::move(members);
  held_ = {};
  if (auto* us = find(self_)) us->frontier = own_cut_;
  if (starts_from_nothing(self_, former, membership_history_)) start_from_nothing();
  find_least();
  review();
}

// Above its frontier, a removed member may have given records to another member after this node
// had covered that one. Call it while members_ still follows `former`.
core::Cut Stability::least_frontier_of_removed(const MembershipHistory& former) const {
  core::Cut least{~std::uint64_t{0}};
  for (const auto& interval : membership_history_.intervals()) {
    if (interval.is_member() || former.is_forgotten(interval.id)) continue;
    const auto* const removed = find(interval.id);
    if (removed == nullptr || former.find(interval.id)->since != interval.since) return {};
    least = std::min(least, removed->frontier);
  }
  return least;
}

const Stability::Member* Stability::find(core::NodeId id) const {
  const auto found = core::lower_bound_of(members_, id, &Member::id);
  return found == members_.end() || found->id != id ? nullptr : &*found;
}

Stability::Member* Stability::find(core::NodeId id) {
  return const_cast<Member*>(std::as_const(*this).find(id));
}

// The horizon counts only as far as it has moved while the node was a member: then the node had
// acknowledged it.
core::Hlc Stability::held_with(core::NodeId id) const {
  const auto* interval = membership_history_.find(id);
  if (interval == nullptr) return {};
  const auto passed = std::min(horizon_, interval->until);
  auto held = passed > interval->since ? passed : core::Hlc{};
  if (const auto* member = find(id)) held = std::max({held, member->held, held_});
  const auto forgotten = held_with_forgotten_.find(id);
  return forgotten == held_with_forgotten_.end() ? held : std::max(held, forgotten->second);
}

void Stability::on_own_cut(core::Cut cut) {
  own_cut_ = std::max(own_cut_, std::min(cut, own_cut_max_.value_or(cut)));
  if (auto* us = find(self_)) us->frontier = own_cut_;
  std::erase_if(raises_, [&](const Raise& raise) {
    const bool is_old = raise.rests_on.second + core::limits::cuts_kept <= cut.second;
    if (is_old) oldest_passed_on_ = std::max(oldest_passed_on_, raise.rests_on);
    return is_old;
  });
  if (raises_.empty()) raises_.shrink_to_fit();
  review();
}

void Stability::on_equal(core::NodeId member, core::Cut cut, std::span<const core::Cut> frontier,
                         bool is_leased) {
  if (core::meets(core::Guard::leased_frontiers, is_leased)) {
    raise_frontiers(member, cut, frontier, cut);
  } else if (auto* const them = find(member)) {
    raise_compared(*them, cut);
  }
}

void Stability::on_compared(core::Cut cut, std::span<const core::Cut> compared) {
  if (compared.size() != members_.size()) return;
  for (std::size_t i = 0; i < members_.size(); ++i)
    raise_compared(members_[i], std::min(compared[i], cut));
}

void Stability::raise_frontiers(core::NodeId member, core::Cut cut,
                                std::span<const core::Cut> frontier, core::Cut rests_on) {
  auto* const them = find(member);
  if (them == nullptr) return;
  covered_one_ = std::max(covered_one_, core::end_of(cut));
  raise_frontier(*them, cut, rests_on);
  if (frontier.size() == members_.size()) {
    for (std::size_t i = 0; i < members_.size(); ++i) {
      raise_frontier(members_[i], std::min(frontier[i], cut), rests_on);
    }
  }
  review();
}

// One member may have admitted the writer with an earlier `since`, and taken the record then. The
// members that hold the record now acknowledge it only when all others are known to hold it, too.
bool Stability::lower_frontiers_if_late(const core::Stamp& made) {
  if (!core::holds(core::Guard::uncovered_lowers)) return false;
  if (!made.origin) return false;  // Each member computes the amendment of a max_ttl itself.
  if (made.hlc == core::Hlc{}) return false;
  const core::Cut below{core::cut_of(made.hlc).second - 1};
  bool begins_to_wait = false;
  if (membership_history_.covers(made.origin, made.hlc)) {
    // Current members can differ for now. A node that follows one no longer equals the others.
    if (made.hlc > horizon_ || !is_join_open() || highest_frontier_ <= below) return false;
  } else {
    begins_to_wait = std::exchange(spreads_until_, until_covered) != until_covered;
  }
  ++revision_;
  if (std::max(highest_frontier_, spread_) <= below) return begins_to_wait;
  spread_ = std::min(spread_, below);
  for (auto& member : members_) {
    if (member.id != self_) member.frontier = std::min(member.frontier, below);
    member.compared = {};
  }
  find_least();
  review();
  return true;
}

void Stability::on_published() {
  spreads_until_ = until_covered;
  spread_ = {};
}

bool Stability::on_placeholder() {
  if (!is_join_open() && !spreads_until_) return false;
  if (spreads_until_ == until_covered && spread_ == core::Cut{}) return false;
  on_published();
  return true;
}

bool Stability::resume(const Progress& saved) {
  const bool is_of_roster =
      saved.roster_hash == roster_hash_ && saved.members.size() == members_.size();
  if (saved.spreads_until != core::Cut{}) {
    spread_ = saved.spread;
    spreads_until_ = is_of_roster ? saved.spreads_until : until_covered;
  }
  if (!is_of_roster) return false;
  for (std::size_t i = 0; i < members_.size(); ++i) {
    raise_frontier(members_[i], saved.members[i].frontier, saved.rests_on);
    raise_acknowledged(members_[i], saved.members[i].acknowledged);
  }
  resumed_up_to_ = highest_frontier_;
  review();
  return true;
}

Progress Stability::least_progress() const {
  if (!spreads_until_) return {};
  return {.spread = spread_, .spreads_until = *spreads_until_};
}

Progress Stability::progress() const {
  auto progress = least_progress();
  progress.roster_hash = roster_hash_;
  progress.rests_on = oldest_passed_on_;
  for (const auto& raise : raises_) progress.rests_on = std::max(progress.rests_on, raise.rests_on);
  for (const auto& member : members_) {
    progress.members.push_back(
        {member.id == self_ ? core::Cut{} : member.frontier, member.acknowledged});
  }
  return progress;
}

void Stability::on_acknowledged(core::NodeId member, std::uint64_t roster_hash, core::Cut cut) {
  if (!core::meets(core::Guard::roster_restart, roster_hash == roster_hash_)) return;
  if (auto* const them = find(member)) raise_acknowledged(*them, cut);
  review();
}

void Stability::on_acknowledgements(std::span<const core::Cut> cuts) {
  if (cuts.size() != members_.size()) return;
  for (std::size_t i = 0; i < cuts.size(); ++i) raise_acknowledged(members_[i], cuts[i]);
  review();
}

void Stability::raise_frontier(Member& member, core::Cut cut, core::Cut rests_on) {
  if (member.id == self_ || cut <= member.frontier) return;
  raises_.push_back({member.id, member.frontier, rests_on});
  least_frontier_.remove(std::exchange(member.frontier, cut));
  highest_frontier_ = std::max(highest_frontier_, cut);
}

void Stability::raise_compared(Member& member, core::Cut cut) {
  if (member.id != self_) member.compared = std::max(member.compared, cut);
}

void Stability::raise_acknowledged(Member& member, core::Cut cut) {
  if (member.id == self_ || cut <= member.acknowledged) return;
  least_acknowledged_.remove(std::exchange(member.acknowledged, cut));
}

void Stability::set_horizon(core::Hlc horizon) { horizon_ = std::max(horizon_, horizon); }

void Stability::start_from_nothing() {
  covered_one_ = {};
  spread_ = {};
  for (auto& member : members_) {
    if (member.id != self_) member.frontier = member.compared = {};
  }
  ++collection_;
  find_least();
  review();
  completeness_ = {};  // Even a node without other members must first reach another cut.
}

void Stability::wait_for_others(bool is_waiting_for_others) {
  is_waiting_for_others = is_waiting_for_others && core::holds(core::Guard::wait_for_others);
  if (is_waiting_for_others_ == is_waiting_for_others) return;
  is_waiting_for_others_ = is_waiting_for_others;
  review();
}

void Stability::Least::add(core::Cut one) {
  if (one < cut) *this = {one, 0};
  if (one == cut) ++members;
}

void Stability::Least::remove(core::Cut former) {
  STARLING_ASSERT(former >= cut);
  if (former != cut) return;
  STARLING_ASSERT(members > 0);
  --members;
}

void Stability::find_least() {
  least_frontier_ = least_acknowledged_ = {};
  highest_frontier_ = {};
  for (const auto& member : members_) {
    if (member.id == self_) continue;
    least_frontier_.add(member.frontier);
    least_acknowledged_.add(member.acknowledged);
    highest_frontier_ = std::max(highest_frontier_, member.frontier);
  }
}

void Stability::review() {
  if (least_frontier_.members == 0 || least_acknowledged_.members == 0) find_least();
  acknowledgement_ = {};
  if (!members_.empty() && !is_waiting_for_others_) {
    acknowledgement_ = least_frontier_.cut;
    if (find(self_) != nullptr) acknowledgement_ = std::min(acknowledgement_, own_cut_);
  }
  if (spreads_until_ == until_covered && core::end_of(acknowledgement_) >= latest_since_)
    spreads_until_ = core::Cut{own_cut_.second + 1};
  if (spreads_until_ <= least_acknowledgement()) spreads_until_.reset();
  if (!spreads_until_) spread_ = std::max(spread_, acknowledgement_);
  completeness_ = std::max(completeness_, core::end_of(acknowledgement_));
  if (members_.size() > 1) acknowledged_ = std::max(acknowledged_, core::end_of(acknowledgement_));
  held_ = std::max(held_, core::end_of(least_acknowledgement()));
}

core::Hlc Stability::since() const { return own_interval_.since; }

core::Hlc Stability::must_be_complete_to() const {
  const auto lost = core::holds(core::Guard::loss_is_behind) ? own_interval_.lost : core::Hlc{};
  return std::max({horizon_, own_interval_.since, lost});
}

core::Hlc Stability::known_to_all() const {
  if (!core::holds(core::Guard::known_to_all)) return horizon_;
  return std::min(horizon_, completeness_);
}

core::Hlc Stability::reach(core::Hlc told) const { return std::max(must_be_complete_to(), told); }

core::Hlc Stability::step_below(core::Hlc timestamp) const {
  STARLING_ASSERT(step_seconds_ > 0);
  return core::end_of({timestamp.ms() / 1000 / step_seconds() * step_seconds()});
}

core::Hlc Stability::next_horizon() const {
  return std::max(horizon_, step_below(core::end_of(least_acknowledgement())));
}

std::optional<core::Cut> Stability::frontier_of(core::NodeId id) const {
  const auto* member = find(id);
  return member == nullptr ? std::nullopt : std::optional{member->frontier};
}

core::Cut Stability::compared_of(core::NodeId id) const {
  const auto* const member = find(id);
  return member == nullptr ? core::Cut{} : std::max(member->frontier, member->compared);
}

// A member that sends roots without a lease has not written lately, so they need no successors.
std::vector<core::Cut> Stability::compared_at(core::Cut cut) const {
  auto cuts = frontier_at(cut);
  for (std::size_t i = 0; i < cuts.size(); ++i)
    cuts[i] = std::max(cuts[i], std::min(members_[i].compared, cut));
  return cuts;
}

core::Cut Stability::covered_with(core::NodeId id) const {
  const auto* const member = find(id);
  if (member == nullptr || member->frontier <= resumed_up_to_) return {};
  return std::min(member->frontier, member->acknowledged);
}

std::vector<core::Cut> Stability::frontier() const {
  std::vector<core::Cut> cuts;
  for (const auto& member : members_) cuts.push_back(member.frontier);
  return cuts;
}

std::vector<core::Cut> Stability::frontier_at(core::Cut cut) const {
  auto cuts = frontier();
  for (auto& one : cuts) one = std::min(one, cut);
  if (!core::holds(core::Guard::frontier_successors)) return cuts;
  if (cut < oldest_passed_on_) return {};
  for (const auto& raise : raises_) {
    const auto* const member = raise.rests_on > cut ? find(raise.member) : nullptr;
    if (member == nullptr) continue;
    auto& one = cuts[static_cast<std::size_t>(member - members_.data())];
    one = std::min(one, raise.before);
  }
  return cuts;
}

std::vector<core::Cut> Stability::acknowledgements(core::Cut at_most) const {
  std::vector<core::Cut> cuts;
  for (const auto& member : members_) {
    const bool is_us = member.id == self_;
    cuts.push_back(is_us ? std::min(acknowledgement(), at_most) : member.acknowledged);
  }
  return cuts;
}

void Stability::check_invariants() const {
  STARLING_ASSERT(roster_hash_ == membership_history_.hash());
  auto next = members_.begin();
  for (const auto& interval : membership_history_.intervals()) {
    STARLING_ASSERT(interval.since <= latest_since_);
    STARLING_ASSERT(interval.id != self_ || interval == own_interval_);
    if (!interval.is_member()) continue;
    STARLING_ASSERT(next != members_.end() && next->id == interval.id);
    ++next;
  }
  STARLING_ASSERT(next == members_.end());

  Least frontiers;
  Least acknowledged_cuts;
  for (const auto& member : members_) {
    // A higher acknowledgement would let the horizon pass records that this node does not hold.
    STARLING_ASSERT(acknowledgement_ <= member.frontier);
    if (member.id == self_) {
      STARLING_ASSERT(member.frontier == own_cut_);
      continue;
    }
    STARLING_ASSERT(member.frontier <= highest_frontier_);
    frontiers.add(member.frontier);
    acknowledged_cuts.add(member.acknowledged);
  }
  STARLING_ASSERT(frontiers == least_frontier_);
  STARLING_ASSERT(acknowledged_cuts == least_acknowledged_);
  STARLING_ASSERT(!is_waiting_for_others_ || acknowledgement_ == core::Cut{});
  STARLING_ASSERT(members_.size() < 2 || core::end_of(acknowledgement_) <= acknowledged_);
}

}
