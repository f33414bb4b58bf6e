#include "stability/stability.h"

#include <algorithm>
#include <utility>

#include "core/guards.h"

namespace starling::stability {

void Stability::set_membership_history(MembershipHistory membership_history) {
  const auto hash = membership_history.hash();
  const auto former = std::exchange(membership_history_, std::move(membership_history));
  if (hash == roster_hash_) return;
  roster_hash_ = hash;
  const bool is_void = stability::starts_from_nothing(self_, former, membership_history_);

  const auto known = std::exchange(members_, {});
  for (const auto id : membership_history_.members()) {
    members_.push_back({id, {}, {}, {}});
    const auto old = std::ranges::find(known, id, &Member::id);
    if (old == known.end()) continue;
    members_.back().held = old->held;
    if (!core::holds(core::Guard::roster_restart)) members_.back() = *old;
  }
  if (is_void) start_from_nothing();
  if (auto* us = find(self_)) us->frontier = own_cut_;
  review();
}

const Stability::Member* Stability::find(core::NodeId id) const {
  const auto found = std::ranges::lower_bound(members_, id, {}, &Member::id);
  return found == members_.end() || found->id != id ? nullptr : &*found;
}

Stability::Member* Stability::find(core::NodeId id) {
  return const_cast<Member*>(std::as_const(*this).find(id));
}

// The horizon counts only if it has moved since the node joined: then the node had acknowledged it.
core::Hlc Stability::held_with(core::NodeId id) const {
  const auto* interval = membership_history_.find(id);
  const bool counts = interval == nullptr || horizon_ > interval->since;
  const auto* member = find(id);
  return std::max(counts ? horizon_ : core::Hlc{}, member == nullptr ? core::Hlc{} : member->held);
}

void Stability::on_own_cut(core::Cut cut) {
  own_cut_ = std::max(own_cut_, cut);
  if (auto* us = find(self_)) us->frontier = own_cut_;
  review();
}

void Stability::on_equal(core::NodeId member, core::Cut cut, std::span<const core::Cut> frontier) {
  if (auto* them = find(member)) {
    them->frontier = std::max(them->frontier, cut);
  } else {
    return;
  }
  if (frontier.size() == members_.size()) {
    for (std::size_t i = 0; i < members_.size(); ++i) {
      if (members_[i].id == self_) continue;
      members_[i].frontier = std::max(members_[i].frontier, std::min(frontier[i], cut));
    }
  }
  review();
}

void Stability::on_acknowledged(core::NodeId member, std::uint64_t roster_hash, core::Cut cut) {
  if (!core::meets(core::Guard::roster_restart, roster_hash == roster_hash_)) return;
  auto* them = find(member);
  if (them == nullptr || cut <= them->acknowledged) return;
  them->acknowledged = cut;
  if (holder_ && holder_->member == member) review();
}

void Stability::on_acknowledgements(std::span<const core::Cut> cuts) {
  if (cuts.size() != members_.size()) return;
  for (std::size_t i = 0; i < cuts.size(); ++i) {
    members_[i].acknowledged = std::max(members_[i].acknowledged, cuts[i]);
  }
  review();
}

void Stability::set_horizon(core::Hlc horizon) { horizon_ = std::max(horizon_, horizon); }

void Stability::start_from_nothing() {
  for (auto& member : members_) {
    if (member.id != self_) member.frontier = {};
  }
  review();
  completeness_ = {};  // Even a node without other members must first reach another cut.
}

void Stability::wait_for_others(bool is_waiting_for_others) {
  is_waiting_for_others = is_waiting_for_others && core::holds(core::Guard::wait_for_others);
  if (is_waiting_for_others_ == is_waiting_for_others) return;
  is_waiting_for_others_ = is_waiting_for_others;
  review();
}

void Stability::review() {
  acknowledgement_ = {};
  if (!members_.empty() && !is_waiting_for_others_) {
    acknowledgement_ = std::ranges::min(members_, {}, &Member::frontier).frontier;
  }
  if (acknowledgement_ != core::Cut{}) {
    completeness_ = std::max(completeness_, core::end_of(acknowledgement_));
    if (members_.size() > 1) {
      acknowledged_ = std::max(acknowledged_, core::end_of(acknowledgement_));
    }
  }
  holder_.reset();
  for (const auto& member : members_) {
    const auto cut = member.id == self_ ? acknowledgement_ : member.acknowledged;
    if (!holder_ || cut < holder_->acknowledged) holder_ = {member.id, cut};
  }
  if (holder_ && holder_->acknowledged != core::Cut{}) {
    const auto held = core::end_of(holder_->acknowledged);
    for (auto& member : members_) member.held = std::max(member.held, held);
  }
}

core::Hlc Stability::since() const {
  const auto* us = membership_history_.find(self_);
  return us == nullptr ? core::Hlc{} : us->since;
}

core::Hlc Stability::must_be_complete_to() const {
  const auto* us = membership_history_.find(self_);
  if (us == nullptr) return horizon_;
  const auto lost = core::holds(core::Guard::loss_is_behind) ? us->lost : core::Hlc{};
  return std::max({horizon_, us->since, lost});
}

core::Hlc Stability::known_to_all() const {
  if (!core::holds(core::Guard::known_to_all)) return horizon_;
  return std::min(horizon_, completeness_);
}

core::Hlc Stability::reach(core::Hlc told) const { return std::max(must_be_complete_to(), told); }

core::Hlc Stability::step_below(core::Hlc reading) const {
  return core::end_of({reading.ms() / 1000 / step_seconds_ * step_seconds_});
}

core::Hlc Stability::next_horizon() const {
  if (!holder_) return horizon_;
  return std::max(horizon_, step_below(core::end_of(holder_->acknowledged)));
}

std::optional<core::Cut> Stability::frontier_of(core::NodeId id) const {
  const auto* member = find(id);
  return member == nullptr ? std::nullopt : std::optional{member->frontier};
}

std::vector<core::Cut> Stability::frontier() const {
  std::vector<core::Cut> cuts;
  for (const auto& member : members_) cuts.push_back(member.frontier);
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

}
