// The promises: in every state, and in the end, when all hosts could talk.

#include <algorithm>
#include <tuple>

#include "model/cluster.h"

namespace starling::model {

// Two current members hold the same records at or below one horizon, purged or not.
void Cluster::compare_current() {
  // They may differ while a joiner's record is spreading from below the horizon.
  for (const auto& host : hosts_) {
    if (is_in(brought_late_, newest(host.held))) return;
    const bool is_returning = horizon_of(host) <= timestamp_of(host.stability.latest_since());
    if (is_returning && (host.held & returned_) != 0) return;
  }
  for (const auto& a : hosts_) {
    for (const auto& b : hosts_) {
      if (&a >= &b || a.membership_history() != b.membership_history() ||
          horizon_of(a) != horizon_of(b))
        continue;
      if (!a.is_member() || !b.is_member()) continue;
      if (!a.stability.is_current() || !b.stability.is_current()) continue;
      const auto is_above = [&](const Host& host) {
        const int stored = newest(host.held);
        return stored != no_version &&
               versions_[static_cast<std::size_t>(stored)].timestamp > horizon_of(host);
      };
      if (is_above(a) || is_above(b)) continue;
      // A version whose copies were destroyed may still arrive in a delayed message.
      const int newer = is_newer(in_tree(a), in_tree(b)) ? in_tree(a) : in_tree(b);
      if (in_tree(a) != in_tree(b) && !is_in(excused_, newer) && !is_of_one_copy(newer)) {
        break_promise("two current members disagree");
      }
    }
  }
}

// The member with the largest horizon that no host has forgotten, a current one if there is any.
// All other hosts join through it.
Host* Cluster::furthest() {
  Host* best = nullptr;
  const auto is_forgotten = [this](core::NodeId id) {
    return std::ranges::any_of(
        hosts_, [id](const Host& host) { return host.membership_history().is_forgotten(id); });
  };
  const auto rank = [&](const Host& host) {
    return std::tuple{host.stability.is_current(), horizon_of(host), host.stability.completeness()};
  };
  for (auto& host : hosts_) {
    const bool is_fit = !is_forgotten({host.id}) && host.belongs_to_cluster;
    if (is_fit && (best == nullptr || rank(host) > rank(*best))) best = &host;
  }
  return best;
}

// Forgets ids that no host uses any more.
void Cluster::forget_the_absent(Host& through) {
  auto membership_history = through.membership_history();
  for (const auto id : through.membership_history().members()) {
    const int host = host_of(static_cast<int>(id.value));
    const bool is_here = host >= 0 && hosts_[static_cast<std::size_t>(host)].membership_history() ==
                                          through.membership_history();
    if (!is_here) membership_history.forget(id, through.stability.known_to_all());
  }
  const auto former = through.membership_history();
  for (auto& host : hosts_) {
    if (host.membership_history() == former)
      host.stability.set_membership_history(membership_history);
  }
}

// An operator tells hosts with separate histories to join.
void Cluster::meet_all(Host& through) {
  for (auto& host : hosts_) {
    meet(through, host);
    meet(through, host);  // The first meeting may have given either a new id.
    if (host.membership_history() == through.membership_history()) continue;
    invite(host, through.membership_history());
    meet(through, host);
  }
}

void Cluster::one_roster(Host& through, bool forgets_first) {
  for (std::size_t i = 0; i < hosts_.size(); ++i) meet_all(through);
  // A host that will come back under another id may be forgotten before or after it does.
  if (forgets_first) forget_the_absent(through);
  bring_together();
  forget_the_absent(through);
  bring_together();
}

// If no member is current, the last current one lost its disk or its data, or was forgotten before
// the others held its records (`starling node adopt` is for that). Otherwise a current member was
// wrongly considered to be behind.
void Cluster::look_for_current() {
  int excuses = 0;
  for (const auto kind : {Action::Kind::notice_loss, Action::Kind::wipe, Action::Kind::restore}) {
    excuses += used(kind);
  }
  const auto is_founder = [](const auto& one) {
    return one.is_member() && one.since == core::Hlc{};
  };
  const bool has_founder =
      std::ranges::any_of(hosts_.front().membership_history().intervals(), is_founder);
  if (excuses == 0 && used(Action::Kind::forget) < (has_founder ? 2 : 1))
    break_promise("no member is current any more");
}

// Each host of the other side gets an invitation of host 0.
void Cluster::join_sides() {
  auto& inviter = hosts_.front();
  for (auto& host : hosts_) {
    host.belongs_to_cluster = true;
    if (!is_in(away_, number_of_host(host))) continue;
    sync(host);
    seen_away_ |= host.seen;
    invite(host, inviter.membership_history());
    meet(inviter, host);
  }
  away_ = 0;
}

void Cluster::heal(bool forgets_first) {
  message_count_ = 0;
  if (away_ != 0) join_sides();
  for (auto& host : hosts_) {
    host.is_cut_off = false;
    if (auto* twin = twin_of(host)) {
      renew(*twin);
      renew(host);
    }
  }
  for (auto& host : hosts_) set_right(host);
  // Whoever gives way has a new id, and the others hear one member less.
  for (int round = 0; round < 4; ++round) {
    for (auto& host : hosts_) listen(host);
  }
  for (int round = 0; round < 4; ++round) {
    Host* through = furthest();
    if (through == nullptr) return look_for_current();
    one_roster(*through, forgets_first);
  }
  const auto is_current = [](const Host& host) { return host.stability.is_current(); };
  if (std::ranges::none_of(hosts_, is_current)) return look_for_current();
  look_at_the_end();
  look_at_the_window();
  look_at_unsent_writes();
}

// Within the window, an accident heals like a partition: the newest version on any disk wins.
void Cluster::look_at_the_window() {
  if (window_ != long_window) return;
  for (int i = 0; i < static_cast<int>(versions_.size()); ++i) {
    const auto head = head_of(i);
    if (head.stamp.hlc <= hlc_of(window_begin_) || head.made().hlc >= hlc_of(far_ahead)) continue;
    for (const auto& host : hosts_) {
      if (is_in(host.rescued, i)) break_promise("a write within the window needs an operator");
      if (used(Action::Kind::write_ahead) + used(Action::Kind::ahead_together) == 0 &&
          is_in(host.seen, i) && !is_in(excused_, i) && is_newer(i, in_tree(host))) {
        break_promise("a write within the window is undone");
      }
    }
  }
}

void Cluster::bring_together() {
  const int next = last_cut() + 1;
  for (auto& host : hosts_) {
    sync(host);
    listen(host);
    move_to_cut(host, next);
  }
  std::string before;
  for (int round = 0; round < 8; ++round) {
    for (auto& a : hosts_) {
      for (auto& b : hosts_) {
        if (&a < &b) repair(a, b);
      }
    }
    for (auto& host : hosts_) {
      sync(host);
      note_own_cut(host);
    }
    compare_current();
    talk();
    for (auto& host : hosts_) purge(host);
    const auto after = code();
    if (after == before) return;
    before = after;
  }
}

// The entries that count as kept. Unless a disk was copied or the cluster was split, the model asks
// for more than the manual promises: a write that nobody has deleted must be marked.
Mask Cluster::listed_on(const Host& host) const {
  const bool has_forked = used(Action::Kind::clone) > 0 || used(Action::Kind::split) > 0;
  return has_forked ? static_cast<Mask>(host.rescued | host.unmarked) : host.rescued;
}

// Whether `version` is on a rescue list, or whether in every store that held it a newer version
// replaced it that was rescued or destroyed.
bool Cluster::is_set_aside(int version) const {
  Mask rescued = 0;
  for (const auto& host : hosts_) rescued |= listed_on(host);
  if (is_in(rescued, version)) return true;
  bool is_anywhere = false;
  for (const auto& host : hosts_) {
    if (!is_in(host.seen, version)) continue;
    is_anywhere = true;
    const auto over = static_cast<Mask>(listed_on(host) | ((rescued | excused_) & host.seen));
    if (!is_newer(newest(over), version)) return false;
  }
  return is_anywhere;
}

void Cluster::look_at_the_end() {
  const auto& first = hosts_.front();
  for (const auto& host : hosts_) {
    if (host.membership_history() != first.membership_history() || !host.is_member()) {
      return break_promise("rosters differ in the end");
    }
    if (host.is_far() != first.is_far()) return break_promise("clocks differ in the end");
    if (horizon_of(host) != horizon_of(first)) return break_promise("horizons differ in the end");
    if (in_tree(host) != in_tree(first)) return break_promise("records differ in the end");
    if (!host.stability.is_current()) return break_promise("a member is behind in the end");
  }
  const int left = in_tree(first);
  const bool is_stamped_ahead =
      left != no_version && versions_[static_cast<std::size_t>(left)].timestamp >= far_ahead;
  if (is_stamped_ahead && used(Action::Kind::ahead_together) == 0) {
    break_promise("a write that was stamped far ahead wins by itself");
  }
  const bool is_value = left != no_version && !head_of(left).tombstone;
  Mask rescued = 0;
  for (const auto& host : hosts_) rescued |= listed_on(host);
  for (int i = 0; i < static_cast<int>(versions_.size()); ++i) {
    const auto& version = versions_[static_cast<std::size_t>(i)];
    if (!is_in(acknowledged_, i) || is_in(excused_, i) || left == i || is_newer(left, i)) continue;
    // A host that returns must apply its deletes. It is not enough to list them.
    const bool has_returned = is_value && is_in(returned_, left);
    if (is_set_aside(i) && !(has_returned && version.is_tombstone && is_in(rescued, i))) continue;
    if (has_returned) {
      if (!survives_delete(left, i)) break_promise("a returning host undoes a delete");
      continue;
    }
    // A delete that the other side has purged is forgotten, with all that it had replaced there.
    const int last_away = newest(seen_away_);
    if (is_value && is_in(seen_away_, i) && head_of(last_away).tombstone) continue;
    if (version.is_tombstone) {
      if (is_value) break_promise("a deleted value came back");
      continue;
    }
    // Deleted, or expired; then the version itself may say so.
    bool is_deleted = false;
    for (int j = 0; j < static_cast<int>(versions_.size()); ++j) {
      if (!core::purgeable_from(head_of(j)) || is_newer(i, j)) continue;
      // A tombstone that was rescued on one host may have replaced the value on another.
      const bool has_met = std::ranges::any_of(
          hosts_, [&](const Host& host) { return is_in(host.seen, i) && is_in(host.seen, j); });
      is_deleted |= is_in(effective_, j) && (has_met || !is_in(rescued, j));
    }
    if (!is_deleted || is_value) break_promise("an acknowledged write is lost");
  }
}

}
