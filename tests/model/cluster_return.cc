// Hosts that are removed as absent and return: what the members publish about them, which of their
// records merge below the horizon, and the early purge of a host that is full.

#include <algorithm>
#include <utility>

#include "core/guards.h"
#include "model/cluster.h"
#include "stability/returns.h"

namespace starling::model {

using stability::RemovalReason;

void Cluster::forget(Host& host, int id, RemovalReason reason) {
  const core::NodeId removed{static_cast<std::uint64_t>(id)};
  if (id == host.id || !host.membership_history().contains(removed)) return;
  auto history = host.membership_history();
  history.forget(removed, host.stability.known_to_all(), reason);
  follow(host, std::move(history));
  ++used_[static_cast<std::size_t>(Action::Kind::forget)];
}

core::Hlc Cluster::newest_stored(const Host& host, core::NodeId writer) const {
  core::Hlc result;
  for (int i = 0; i < static_cast<int>(versions_.size()); ++i) {
    if (!is_in(host.stored, i)) continue;
    const auto head = head_of(i);
    for (const auto& stamp : {head.stamp, head.made()}) {
      if (stamp.origin == writer) result = std::max(result, stamp.hlc);
    }
  }
  return result;
}

void Cluster::follow(Host& host, stability::MembershipHistory membership_history) {
  const auto& own = host.stability;
  for (auto interval : membership_history.forgotten()) {
    if (interval.reason > RemovalReason::left) continue;
    if (!host.membership_history().contains(interval.id)) continue;
    // An earlier acknowledgement of this host stays valid, so it cannot wait for its next one.
    if (interval.newest != core::Hlc{} && !core::holds(core::Guard::publish_on_removal)) continue;
    // Zero would mean that release 0.4 has removed the id.
    interval.newest = std::max(interval.until, core::Hlc{1});
    // A host that is behind may hold writes that it has yet to send.
    if (own.is_current() && interval.reason == RemovalReason::left) {
      // This host may be cut off, and be removed next.
      interval.received = own.proven_completeness();
      interval.newest = std::max({interval.newest, interval.received,
                                  std::min(newest_stored(host, interval.id), own.acknowledged())});
    } else if (own.is_current()) {
      interval.received =
          std::max(core::end_of(*own.frontier_of(interval.id)), own.proven_completeness());
      interval.newest =
          std::max({interval.newest, interval.received, newest_stored(host, interval.id)});
    }
    membership_history.add(interval);
  }
  host.stability.set_membership_history(std::move(membership_history));
}

bool Cluster::publish(Host& host, core::Hlc up_to) {
  bool has_changed = false;
  for (auto interval : host.membership_history().forgotten()) {
    const auto stored = std::min(newest_stored(host, interval.id), up_to);
    if (interval.reason > RemovalReason::left || stored <= interval.newest) continue;
    interval.newest = stored;
    auto history = host.membership_history();
    history.add(interval);
    host.stability.set_membership_history(std::move(history));
    if (core::holds(core::Guard::publication_spreads)) host.stability.on_published();
    has_changed = true;
  }
  return has_changed;
}

bool Cluster::may_return(const Host& host, int version) const {
  if (version == no_version) return false;
  const auto& own = host.stability;
  const auto head = head_of(version);
  if (own.is_unseen(core::holds(core::Guard::unseen_by_value) ? head.stamp : head.made()))
    return true;
  // A dead record is only sent to a member with an older version, which it rightly replaces.
  const auto dead_from = core::purgeable_from(head);
  return core::holds(core::Guard::absent_deletes_count) && dead_from &&
         *dead_from <= own.horizon() && own.is_of_absent_or_left(head.made());
}

// The host takes a new id under its own roster, which does not show the removal yet.
void Cluster::be_refused(Host& host, const Host& member) {
  if (member.membership_history().removal_reason({host.id}) != RemovalReason::absent) return;
  host.removed = host.id;
  renew(host);
}

void Cluster::purge_early(Host& host, Host& member) {
  if (host.stability.is_current() || !member.stability.is_current()) return;
  if (!may_meet_in_session(host, member)) return;
  const int stored = newest(host.held);
  if (stored == no_version || in_tree(host) == stored) return;
  if (core::holds(core::Guard::compare_before_purge)) {
    // The comparison would move this record, or set it aside.
    if (in_tree(member) != no_version && is_newer(stored, in_tree(member))) return;
    sync(member);
    const bool has_published = core::holds(core::Guard::publish_before_purge) && publish(host);
    auto history = host.membership_history();
    const auto horizon = host.stability.horizon();
    if (stability::may_others_return(history, {host.id}, horizon)) {
      const auto own = *history.find({host.id});
      if (has_published || !stability::has_announced_purge(own, horizon)) {
        history.add(stability::with_purge_announced(own, horizon));
        return host.stability.set_membership_history(std::move(history));
      }
      if (!has_heard_from_all(host, member)) return;
    }
    if (has_published) return;
  }
  sync(host);
  host.held = 0;
}

// The daemon takes a member that is alive and reports being behind to have the same roster.
bool Cluster::has_heard_from_all(const Host& host, const Host& member) const {
  const auto& history = host.membership_history();
  return std::ranges::all_of(history.members(), [&](core::NodeId id) {
    if (id.value == host.id || id.value == member.id) return true;
    if (member.stability.frontier_of(id) != core::Cut{}) return true;
    const auto other = std::ranges::find(hosts_, id.value, &Host::id);
    if (other == hosts_.end() || other->membership_history() != history) return false;
    return !other->stability.is_current() &&
           !stability::may_bring_deleted_value(*history.find(id), newest_stored(host, id),
                                               host.stability.horizon());
  });
}

// Whether the promises let a value that a host has brought back win over a later version.
bool Cluster::survives_delete(int value, int deleted) const {
  const auto& later = versions_[static_cast<std::size_t>(deleted)];
  if (amends(deleted, value)) return true;
  for (int i = 0; i < static_cast<int>(versions_.size()); ++i) {
    if (is_in(later.knew, i) && head_of(i).stamp == head_of(value).stamp) return false;
  }
  return true;
}

// A write needs no operator if its writer was removed as absent, and alone has stored it and all
// its later writes.
void Cluster::look_at_unsent_writes() {
  for (const auto& host : hosts_) {
    for (int i = 0; i < static_cast<int>(versions_.size()); ++i) {
      if (!is_in(host.rescued | host.unmarked, i)) continue;
      const auto [written, writer] = head_of(i).stamp;
      const auto* const interval = host.membership_history().find(writer);
      if (interval == nullptr || interval->reason != RemovalReason::absent) continue;
      if (written <= std::max({interval->since, interval->until, interval->received})) continue;
      const auto has_stored = [&](const Host& other) {
        return &other != &host && newest_stored(other, writer) >= written;
      };
      if (std::ranges::none_of(hosts_, has_stored))
        break_promise("an unsent write needs an operator");
    }
  }
}

}
