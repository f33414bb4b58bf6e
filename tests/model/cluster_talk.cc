// Messages between the hosts of the model. A message is a snapshot of its sender. Whether it
// arrives now or much later, the receiver can reject it only for reasons that the receiver itself
// knows.

#include <algorithm>
#include <utility>

#include "core/guards.h"
#include "model/cluster.h"
#include "stability/returns.h"
#include "stability/rules.h"

namespace starling::model {

using core::Guard;
using core::holds;

// No host holds a version that its writer may still lose.
bool Cluster::may_send(int version) const {
  return is_in(effective_, version) || !holds(Guard::durable_first);
}

bool Cluster::may_have_purged(const Host& host, int version) const {
  const auto head = head_of(version);
  return host.held == 0 && head.is_live(hlc_of(host.clock).ms()) &&
         stability::may_have_purged(host.stability, {host.removed}, head.stamp.hlc);
}

void Cluster::rumour(Host& host, int version) {
  if (version >= static_cast<int>(versions_.size()) || !may_send(version)) return;
  if (may_have_purged(host, version)) return;
  if (is_too_far(host, versions_[static_cast<std::size_t>(version)].timestamp)) return;
  const auto head = head_of(version);
  const auto& history = host.membership_history();
  const bool amends_ours = amends(version, newest(host.held));
  const bool is_covered = (amends_ours || history.covers(head.stamp.origin, head.stamp.hlc)) &&
                          history.covers(head.made().origin, head.made().hlc);
  if (stability::accepts_rumour(host.stability.horizon(), head.stamp.hlc, amends_ours,
                                is_covered)) {
    merge(host, version);
  }
}

// ---- heartbeats --------------------------------------------------------------------------------

std::optional<Message> Cluster::heartbeat_of(const Host& host, bool is_full) const {
  const int cut = applied_cut(host);
  const bool is_durable = up_to(host.held, cut) == up_to(host.durable, cut);
  if (cut < host.first_cut || cut == 0) return std::nullopt;
  if (!is_durable && holds(Guard::durable_frontiers)) return std::nullopt;
  Message heartbeat;
  heartbeat.kind = Message::Kind::heartbeat;
  heartbeat.from = host.id;
  heartbeat.cut = static_cast<std::uint8_t>(cut);
  heartbeat.version = static_cast<std::int8_t>(root(host, host.held, cut));
  heartbeat.is_full = is_full;
  heartbeat.is_leased = !host.lease || cut * timestamps_per_cut <= *host.lease;
  heartbeat.horizon = horizon_of(host);
  heartbeat.membership_history = host.membership_history();
  heartbeat.acknowledged = static_cast<std::uint8_t>(number_of(host.stability.acknowledgement()));
  if (!is_full) return heartbeat;
  const auto narrow = [](const std::vector<core::Cut>& cuts, auto& numbers) {
    for (std::size_t i = 0; i < cuts.size() && i < numbers.size(); ++i) {
      numbers[i] = static_cast<std::uint8_t>(number_of(cuts[i]));
    }
  };
  narrow(host.stability.frontier(), heartbeat.frontier);
  narrow(host.stability.acknowledgements(), heartbeat.acknowledgements);
  return heartbeat;
}

void Cluster::on_heartbeat(Host& host, const Message& heartbeat) {
  if (heartbeat.from == host.id || is_too_far(host, heartbeat.horizon)) return;
  if (is_too_far(host, timestamp_of(core::end_of(cut_of(heartbeat.acknowledged))))) return;
  auto& stability = host.stability;
  const auto their_hash = heartbeat.membership_history.hash();
  const bool is_one = host.stability.roster_hash() == their_hash;
  const bool is_taken = host.membership_history().contains({heartbeat.from}) &&
                        (is_one || !holds(Guard::horizon_roster));
  if (is_taken) {
    const auto horizon = hlc_of(heartbeat.horizon);
    if (!has_acknowledged(host, horizon, stability.since())) return;
    stability.set_horizon(horizon);
  }
  const auto ids = heartbeat.membership_history.members();
  stability.on_acknowledged({heartbeat.from}, their_hash, cut_of(heartbeat.acknowledged));
  for (std::size_t i = 0; heartbeat.is_full && i < ids.size() && i < heartbeat.frontier.size();
       ++i) {
    stability.on_acknowledged(ids[i], their_hash, cut_of(heartbeat.acknowledgements[i]));
  }

  const bool is_comparable = horizon_of(host) == heartbeat.horizon && is_one;
  if (!is_comparable && holds(Guard::same_horizon)) return;
  if (heartbeat.cut > applied_cut(host) || heartbeat.cut < host.first_cut) return;
  const bool is_durable = up_to(host.held, heartbeat.cut) == up_to(host.durable, heartbeat.cut);
  if (!is_durable && holds(Guard::durable_frontiers)) return;
  if (root(host, host.held, heartbeat.cut) != heartbeat.version) return;
  std::vector<core::Cut> frontier;
  if (heartbeat.is_full && is_one && ids.size() <= heartbeat.frontier.size()) {
    for (std::size_t i = 0; i < ids.size(); ++i) frontier.push_back(cut_of(heartbeat.frontier[i]));
  }
  stability.on_equal({heartbeat.from}, cut_of(heartbeat.cut), frontier, heartbeat.is_leased);
  if (stability.must_publish()) publish(host, core::end_of(stability.acknowledgement()));
}

// ---- sessions ----------------------------------------------------------------------------------

bool Cluster::may_meet_in_session(const Host& a, const Host& b) const {
  if (a.id == b.id) return false;
  const bool is_one =
      horizon_of(a) == horizon_of(b) && a.stability.roster_hash() == b.stability.roster_hash();
  const bool are_members =
      a.membership_history().contains({b.id}) && b.membership_history().contains({a.id});
  return (is_one || !holds(Guard::session_horizon)) &&
         (are_members || !holds(Guard::session_members));
}

void Cluster::mark_caught_up_from_peer(Host& host, const Host& member) {
  if (host.stability.is_current() || !member.stability.is_current() ||
      !may_meet_in_session(host, member))
    return;
  const int cut = std::min(applied_cut(host), applied_cut(member));
  const auto needed = host.stability.must_be_complete_to();
  if (cut < std::max(host.first_cut, member.first_cut) || core::end_of(cut_of(cut)) < needed)
    return;
  // A node stores its completeness after its records.
  if (host.held != host.durable || root(host, host.held, cut) != root(member, member.held, cut))
    return;
  // The member may still be spreading this version.
  if (const int shared = root(host, host.held, cut); may_return(host, shared))
    returned_ |= bit(shared);
  host.stability.declare_complete(needed);
}

// The horizon. Without the guard, a joiner also holds back what was written before it joined.
core::Hlc Cluster::fence_of(const Host& host, core::Hlc since, int version) const {
  const auto [hlc, origin] = head_of(version).stamp;
  const bool is_covered = host.membership_history().covers(origin, hlc);
  const auto horizon = host.stability.horizon();
  return is_covered || holds(Guard::brought_merges) ? horizon : std::max(horizon, since);
}

std::optional<Message> Cluster::record_of(const Host& giver, const Host& taker) const {
  if (!may_meet_in_session(giver, taker)) return std::nullopt;
  const int theirs = in_tree(taker);
  int version = in_tree(giver);
  // What has left the tree is still given to a peer with an older version.
  const int stored = newest(giver.held);
  const bool is_left_out = version == no_version && theirs != no_version && stored != no_version &&
                           head_of(stored).stamp.hlc >= head_of(theirs).stamp.hlc;
  if (is_left_out) version = stored;
  if (version == no_version || !may_send(version)) return std::nullopt;
  const bool is_current = giver.stability.is_current();
  const auto fence = fence_of(giver, giver.stability.since(), version);
  const bool amends_theirs = !is_left_out && amends(version, theirs);
  if (!stability::may_move(fence, head_of(version).stamp.hlc, is_current) && !amends_theirs &&
      !may_return(giver, version)) {
    return std::nullopt;
  }
  Message message;
  message.kind = Message::Kind::record;
  message.from = giver.id;
  message.to = taker.id;
  message.version = static_cast<std::int8_t>(version);
  message.is_giver_current = is_current;
  message.horizon = horizon_of(giver);
  message.since = timestamp_of(giver.stability.since());
  message.membership_history = giver.membership_history();
  return message;
}

bool Cluster::is_of_session(const Host& host, const Message& message) const {
  if (message.to != host.id) return false;
  const bool is_one = horizon_of(host) == message.horizon &&
                      host.membership_history() == message.membership_history;
  return is_one || !holds(Guard::session_horizon);
}

void Cluster::on_record(Host& host, const Message& message) {
  if (!is_of_session(host, message) || may_have_purged(host, message.version)) return;
  if (is_too_far(host, versions_[static_cast<std::size_t>(message.version)].timestamp)) return;
  const auto head = head_of(message.version);
  const auto horizon = host.stability.horizon();
  const auto fence = fence_of(host, hlc_of(message.since), message.version);
  const int stored = newest(host.held);
  if (!stability::may_move(fence, head.stamp.hlc, message.is_giver_current) &&
      !amends(message.version, stored)) {
    if (!may_return(host, message.version)) return;
    if (!is_in(host.held, message.version)) returned_ |= bit(message.version);
  }
  if (head.stamp.hlc <= horizon) {
    // Members purge at different times, so one may still hold a delete that a late value loses to.
    const bool ends_late_value = is_in(returned_, stored) && core::purgeable_from(head);
    if (head.made().hlc <= horizon && host.stability.is_current() && message.is_giver_current &&
        is_newer(message.version, stored) && !is_in(excused_, message.version) &&
        !ends_late_value && !is_of_one_copy(message.version) &&
        !host.stability.may_arrive_late(head.made())) {
      break_promise("a current member lacked a record that another one had");
    }
    // The tombstone `stored` has left the tree, but it would still reject the older version of the
    // current member.
    // It stays if it only amends that version: the current member takes it.
    const bool is_in_tree = in_tree(host) == stored;
    const bool is_older =
        is_newer(stored, message.version) && !(is_in_tree && amends(stored, message.version));
    const bool stays = host.stability.is_current() || may_return(host, stored);
    if (is_older && !stays && holds(Guard::hidden_tombstones)) {
      set_aside(host, stored);
    }
  }
  const auto [made_at, maker] = head.made();
  if (horizon < made_at && made_at <= host.stability.completeness() &&
      !host.membership_history().covers(maker, made_at)) {
    brought_late_ |= bit(message.version);
  }
  merge(host, message.version);
}

// The reply of `current` to an offer of `behind`, if `current` lacks the version or holds an older
// one.
std::optional<Message> Cluster::left_by(const Host& behind, const Host& current) const {
  const int offered = in_tree(behind);
  if (!may_meet_in_session(behind, current) || offered == no_version) return std::nullopt;
  if (behind.stability.is_current() || !current.stability.is_current()) return std::nullopt;
  const bool is_missing = is_newer(offered, in_tree(current));
  // Instead, the current member takes the new TTL of a value that it has.
  if (amends(offered, in_tree(current))) return std::nullopt;
  if (may_return(current, offered)) return std::nullopt;
  const auto stamped = head_of(offered).stamp.hlc;
  const auto fence = fence_of(behind, behind.stability.since(), offered);
  if (stamped > fence || !is_missing) return std::nullopt;
  Message message;
  message.kind = Message::Kind::left;
  message.from = current.id;
  message.to = behind.id;
  message.version = static_cast<std::int8_t>(offered);
  message.horizon = horizon_of(current);
  message.membership_history = current.membership_history();
  return message;
}

void Cluster::on_left(Host& host, const Message& message) {
  if (!is_of_session(host, message)) return;
  if (newest(host.held) == message.version) set_aside(host, message.version);
}

void Cluster::set_aside(Host& host, int version) {
  const auto head = head_of(version);
  if (!stability::is_set_aside(host.stability.horizon(), head.stamp.hlc)) return;
  if (host.was_current && version == newest(effective_) && !core::purgeable_from(head) &&
      used(Action::Kind::notice_loss) == 0) {
    break_promise("a healthy member sets a value aside");
  }
  const auto made = head.made();
  const auto& history = host.membership_history();
  const bool is_unsent = history.removal_reason(made.origin) == stability::RemovalReason::absent
                             ? !history.was_received(made)
                             : stability::is_unsent(made, history.covers(made.origin, made.hlc),
                                                    {host.stability.acknowledged(), {host.former}});
  if (is_unsent) {
    host.rescued |= bit(version);
  } else if (holds(Guard::never_drops)) {
    host.unmarked |= bit(version);
  }
  host.stability.on_stored(made);
  host.held = 0;
}

// ---- joining -----------------------------------------------------------------------------------

Message Cluster::standing_of(const Host& host) const {
  Message message;
  message.kind = Message::Kind::standing;
  message.from = host.id;
  message.membership_history = host.membership_history();
  message.horizon = horizon_of(host);
  message.is_giver_current = host.stability.is_current();
  message.since = timestamp_of(host.stability.reach(host.stability.completeness()));
  return message;
}

void Cluster::on_standing(Host& host, const Message& message) {
  if (message.from == host.id) return;
  // A node learns from a hello that it was forgotten, whatever the clocks read.
  const bool is_ahead = is_too_far(host, message.horizon) || is_too_far(host, message.since);
  if (is_ahead && !message.membership_history.is_forgotten({host.id})) return;
  const auto ours = standing_of(host);
  const auto standing = [](const Message& one) {
    return stability::Position{{one.from},
                               one.membership_history,
                               hlc_of(one.horizon),
                               hlc_of(one.since),
                               one.is_giver_current};
  };
  auto met = stability::merge_histories(standing(ours), standing(message));
  if (met.relation == stability::Relation::we_renew)
    return invite(host, message.membership_history);
  const int by = host_of(message.from);
  const bool is_stale = by < 0 || hosts_[static_cast<std::size_t>(by)].membership_history() !=
                                      message.membership_history;
  const bool may_have_forked = used(Action::Kind::clone) + used(Action::Kind::forget) > 0;
  if (met.relation == stability::Relation::separate && !may_have_forked && !is_stale)
    break_promise("a node refuses its own cluster");
  if (met.relation != stability::Relation::one) return;
  auto& stability = host.stability;
  const auto since = met.membership_history.find({host.id})->since;
  if (!has_acknowledged(host, met.horizon, since)) return;
  follow(host, std::move(met.membership_history));
  stability.set_horizon(met.horizon);
  // Otherwise its next writes would lie outside its own membership interval.
  host.clock = std::max(host.clock, timestamp_of(host.membership_history().find({host.id})->since));
  if (message.membership_history.contains({host.id})) host.is_joiner = false;
}

// A stranger is invited first. Both send their positions until nothing changes any more.
void Cluster::meet(Host& a, Host& b) {
  let_in(a, b);
  let_in(b, a);
  if (&a == &b || !a.belongs_to_cluster) return;
  on_standing(b, standing_of(a));
  on_standing(a, standing_of(b));
  on_standing(b, standing_of(a));
}

// ---- late messages, and many steps at once -----------------------------------------------------

void Cluster::keep(const std::optional<Message>& message) {
  if (!message || message_count_ == messages_max) return;
  messages_[static_cast<std::size_t>(message_count_++)] = *message;
}

void Cluster::deliver(const Message& message, Host& host) {
  switch (message.kind) {
    case Message::Kind::none:
      return;
    case Message::Kind::heartbeat:
      return on_heartbeat(host, message);
    case Message::Kind::record:
      return on_record(host, message);
    case Message::Kind::left:
      return on_left(host, message);
    case Message::Kind::standing:
      return on_standing(host, message);
  }
}

// All hosts receive each other's heartbeats, twice, and move the horizon if they can.
void Cluster::talk() {
  for (int round = 0; round < 2; ++round) {
    for (const auto& from : hosts_) {
      if (from.is_cut_off) continue;
      const auto heartbeat = heartbeat_of(from, true);
      for (auto& to : hosts_) {
        if (are_apart(number_of_host(from), number_of_host(to))) continue;
        if (heartbeat && &to != &from && !to.is_cut_off) on_heartbeat(to, *heartbeat);
      }
    }
  }
  for (auto& host : hosts_) move_horizon(host);
}

void Cluster::repair(Host& a, Host& b) {
  meet(a, b);
  for (int round = 0; round < 2; ++round) {
    for (auto [x, y] : {std::pair{&a, &b}, std::pair{&b, &a}}) {
      if (const auto left = left_by(*x, *y)) on_left(*x, *left);
      if (const auto record = record_of(*x, *y)) on_record(*y, *record);
    }
  }
}

}
