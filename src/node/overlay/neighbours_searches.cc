// The part of Neighbours that looks for links which the rings of a large cluster do not provide.
// A search only adds wanted links; it never changes what the rings choose.
//
//   this node lacks                                it dials
//   the other side of a partition that has ended   a random dead member, now and then
//   a hub, before any host has a role              all members in turn
//   a current neighbour, while it is behind        one current member: the giver
//   a neighbour at another site                    one member there: the bridge

#include <algorithm>
#include <chrono>
#include <tuple>

#include "node/limits.h"
#include "node/overlay/neighbours.h"

namespace starling::node {

using membership::Role;

void Neighbours::search() {
  try_dead_member();
  look_for_hub();
  look_for_current_member();
  look_for_other_site();
}

// After a long partition each side has closed its rings. Together, the members of a side make two
// tries a second. One link is enough: the claims travel over it.
void Neighbours::try_dead_member() {
  using namespace std::chrono_literals;
  const auto members = static_cast<std::int64_t>(roster_->size());
  const auto pause = std::max<core::Duration>(5s, members * 500ms);
  if (!next_try_) {
    // Right after the start, no member is known to be alive yet.
    next_try_ = instant() + limits::neighbour_timeout +
                core::Duration{static_cast<std::int64_t>(
                    prng_.below(static_cast<std::uint64_t>(pause.count())))};
  }
  if (instant() < *next_try_) return;
  next_try_ = instant() + pause;
  auto missing = roster_->ids();
  std::erase_if(missing, [this](core::NodeId id) {
    return id == shared_.options.id || role_of(id) == Role::spoke ||
           members_.members().is_present(id);
  });
  if (missing.empty()) return;
  visited_.try_emplace(missing[prng_.below(missing.size())], instant() + limits::neighbour_timeout);
  must_update_ = true;
}

bool Neighbours::is_first_of_minority() const {
  if (roster_ == nullptr || role_ == Role::spoke) return false;
  std::size_t alive = 1;
  std::size_t missing = 0;
  for (const auto id : roster_->ids()) {
    if (id == shared_.options.id || role_of(id) == Role::spoke) continue;
    const bool is_alive = members_.members().is_present(id);
    if (is_alive && id < shared_.options.id) return false;
    ++(is_alive ? alive : missing);
  }
  return alive <= missing;
}

// This node has lost a link before any host had a role, and most of its dials fail. Any member may
// be the other hub. The rings would need minutes to try them all, so each gets a short try.
void Neighbours::look_for_hub() {
  constexpr std::size_t tries_per_second = 3;
  constexpr std::chrono::seconds try_timeout{5};
  if (role_ != Role::unknown || !hubs_.empty() || skipped_.size() <= linked_.size()) return;
  if (std::ranges::none_of(lost_, [this](const auto& one) { return instant() < one.second; }))
    return;
  const auto ids = roster_->ids();
  const auto second = static_cast<std::size_t>(shared_.clock.uptime() / std::chrono::seconds{1});
  const auto first = shared_.options.id.value % ids.size() + second * tries_per_second;
  for (auto index = first; index < first + tries_per_second; ++index) {
    const auto id = ids[index % ids.size()];
    if (id != shared_.options.id)
      must_update_ |= visited_.try_emplace(id, instant() + try_timeout).second;
  }
}

// Only a current member may give the records from below the horizon (stability/rules.h).
void Neighbours::look_for_current_member() {
  const auto is_current = [this](core::NodeId id) {
    const auto* member = members_.members().find(id);
    return member != nullptr && !member->is_gone() && !skipped_.contains(id) &&
           (member->condition & membership::condition::behind) == 0;
  };
  const bool is_behind = !shared_.replica.storage.stability.is_current();
  if (giver_) {
    const bool has_link = links_.is_up(giver_) || visited_.contains(giver_);
    if (is_behind && has_link && is_current(giver_)) return;
    giver_ = {};
    must_update_ = true;
  }
  if (!is_behind || linked_.empty() || std::ranges::any_of(linked_, is_current)) return;
  auto current = roster_->ids();
  std::erase_if(current,
                [&](core::NodeId id) { return !is_current(id) || role_of(id) == Role::spoke; });
  if (current.empty()) return;
  giver_ = current[prng_.below(current.size())];
  visited_.insert_or_assign(giver_, instant() + limits::neighbour_timeout);
  must_update_ = true;
}

// A slow neighbour confirms each write in the end, so writes need not be overdue without a break.
void Neighbours::on_other_site_overdue() {
  if (!is_large_) return;
  constexpr auto period = limits::bridge_replaced_after;
  if (!bridge_.overdue_since || instant() >= *bridge_.overdue_since + 2 * period)
    bridge_.overdue_since = instant();
  if (instant() < *bridge_.overdue_since + period) return;
  bridge_.overdue_since.reset();
  for (const auto id : links_.up())
    bridge_.too_slow[id] = instant() + limits::neighbour_skipped_for;
}

// Writes that ask for two sites need a link that leaves the site, and the rings may give none.
void Neighbours::look_for_other_site() {
  if (shared_.options.site.empty() || is_isolated_ || instant() < bridge_.due_at) return;
  // No client has asked for two sites, and the link would cross the site's line a second time.
  if (economy_.relies_on_gateway()) {
    must_update_ |= static_cast<bool>(std::exchange(bridge_.member, {}));
    return;
  }
  // The links of the rings are still coming up.
  if (shared_.clock.uptime() < limits::neighbour_timeout) return;
  std::erase_if(bridge_.too_slow, [this](const auto& one) {
    return instant() >= one.second && (one.first == bridge_.member || !links_.is_up(one.first));
  });
  const auto is_elsewhere = [this](core::NodeId id) {
    const auto* const member = members_.members().find(id);
    return member != nullptr && !member->is_gone() && !member->site.empty() && !is_of_site(id);
  };
  const auto accepts_writes = [&](core::NodeId id) {
    namespace condition = membership::condition;
    constexpr auto refusing = condition::frozen | condition::disk_low | condition::disk_full;
    return is_elsewhere(id) && !bridge_.too_slow.contains(id) &&
           (members_.members().find(id)->condition & refusing) == 0;
  };
  // A link with a gap confirms nothing yet, so it cannot replace the bridge.
  const bool has_other_link = std::ranges::any_of(peers_, [&](const auto& one) {
    const auto& [id, peer] = one;
    return id != bridge_.member && links_.is_up(id) &&
           (peer.ours.is_wanted || peer.theirs.is_wanted) && accepts_writes(id) &&
           !shared_.rumours.has_gap(id);
  });
  if (bridge_.member) {
    const bool works = links_.is_up(bridge_.member) && accepts_writes(bridge_.member);
    if (works && !has_other_link) return;
    if (!works) bridge_.failed[bridge_.member] = instant() + limits::neighbour_skipped_for;
    bridge_.member = {};
    must_update_ = true;
  }
  if (has_other_link) return;

  bridge_.due_at = instant() + limits::neighbour_timeout;
  std::erase_if(bridge_.failed, [this](const auto& one) { return instant() >= one.second; });
  auto candidates = roster_->ids();
  std::erase_if(candidates, [&](core::NodeId id) {
    return !is_elsewhere(id) || (!links_.is_up(id) && role_of(id) == Role::spoke);
  });
  if (candidates.empty()) return;
  // The last term spreads the hosts of a site over the candidates.
  bridge_.member = std::ranges::max(candidates, {}, [&](core::NodeId id) {
    const bool is_promising = links_.is_up(id) || !bridge_.failed.contains(id);
    return std::tuple{is_promising && accepts_writes(id),
                      links_.is_up(id),
                      !bridge_.failed.contains(id),
                      std::ranges::contains(reached_, id),
                      hubs_.contains(id),
                      id.value ^ shared_.options.id.value};
  });
  must_update_ = true;
}

}
