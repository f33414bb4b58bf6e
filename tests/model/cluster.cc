#include "model/cluster.h"

#include <algorithm>
#include <utility>

#include "core/guards.h"
#include "core/limits.h"
#include "core/little_endian.h"
#include "node/api/entry.h"
#include "stability/rules.h"
#include "stability/window.h"

namespace starling::model {
namespace {

using core::Guard;
using core::holds;

constexpr std::uint64_t seconds_per_cut = core::limits::horizon_step_seconds;
// As in the node, only the roots of the newest cuts are known. The node knows more of them.
constexpr int cuts_kept = 2;
constexpr int ids_max = 64;

core::Hlc purge_bound_of(const Host& host) {
  const auto& own = host.stability;
  return stability::purge_bound(own.horizon(), std::min(own.completeness(), own.spread_up_to()));
}

int first_cut_with(const Version& version) {
  return (version.timestamp + timestamps_per_cut - 1) / timestamps_per_cut;
}

}

core::Cut cut_of(int number) { return {static_cast<std::uint64_t>(number) * seconds_per_cut}; }
int number_of(core::Cut cut) { return static_cast<int>(cut.second / seconds_per_cut); }

core::Hlc hlc_of(Timestamp timestamp) {
  if (timestamp == still) return stability::MembershipInterval::still;
  return {core::end_of(cut_of(timestamp / timestamps_per_cut)).value +
          timestamp % timestamps_per_cut};
}
Timestamp timestamp_of(core::Hlc hlc) {
  if (hlc == stability::MembershipInterval::still) return still;
  return static_cast<Timestamp>(hlc.ms() / (seconds_per_cut * 1000) * timestamps_per_cut +
                                hlc.logical());
}

core::RecordHead Version::head() const {
  core::RecordHead head{.stamp = {hlc_of(timestamp), {origin}}, .tombstone = is_tombstone};
  if (expires != 0) head.expiry_ms = core::end_of(cut_of(expires)).ms();
  if (amends != 0)
    head.amend(core::ChangeKind::ttl_change,
               std::exchange(head.stamp, {hlc_of(amends), {amends_origin}}));
  return head;
}

Cluster::Cluster(int hosts, int members) : hosts_(static_cast<std::size_t>(hosts)) {
  stability::MembershipHistory history;
  for (auto& host : hosts_) {
    begin_alone(host);
    host.belongs_to_cluster = number_of_host(host) < members;
    if (host.belongs_to_cluster) history.add({{host.id}});
  }
  for (auto& host : hosts_) {
    if (host.belongs_to_cluster) restart(host, history, {}, {});
  }
}

void Cluster::begin_alone(Host& host) {
  host = {.id = next_id_++, .belongs_to_cluster = false};
  stability::MembershipHistory alone;
  alone.add({{host.id}});
  restart(host, alone, {}, {});
}

int Cluster::newest(Mask mask) const {
  int best = no_version;
  for (int i = 0; i < static_cast<int>(versions_.size()); ++i) {
    if (is_in(mask, i) && is_newer(i, best)) best = i;
  }
  return best;
}

bool Cluster::is_newer(int version, int than) const {
  if (version == no_version) return false;
  return than == no_version ||
         versions_[static_cast<std::size_t>(than)] < versions_[static_cast<std::size_t>(version)];
}

Mask Cluster::up_to(Mask mask, int cut) const {
  Mask result = 0;
  for (std::size_t i = 0; i < versions_.size(); ++i) {
    if (versions_[i].timestamp <= cut * timestamps_per_cut) result |= bit(static_cast<int>(i));
  }
  return result & mask;
}

int Cluster::root(const Host& host, Mask mask, int cut) const {
  const int version = newest(up_to(mask, cut));
  if (version == no_version) return no_version;
  const auto& found = versions_[static_cast<std::size_t>(version)];
  if (!found.is_tombstone && found.expires == 0) return version;
  return *core::purgeable_from(found.head()) <= host.stability.horizon() ? no_version : version;
}

bool Cluster::amends(int version, int held) const {
  if (held == no_version) return false;
  const auto head = head_of(version);
  return head.is_amended() && head.stamp == head_of(held).stamp;
}

int Cluster::in_tree(const Host& host) const { return root(host, host.held, 0xFF); }

int Cluster::host_of(int id) const {
  const auto found = std::ranges::find(hosts_, id, &Host::id);
  return found == hosts_.end() ? -1 : static_cast<int>(found - hosts_.begin());
}

void Cluster::write(Host& host, Action::Kind kind) {
  const int stored = newest(host.held);
  const bool is_live = stored != no_version && head_of(stored).is_live(hlc_of(host.clock).ms());
  if ((kind != Action::Kind::write && !is_live) || versions_.size() == versions_max) return;
  Version made{.origin = host.id, .is_tombstone = kind == Action::Kind::erase, .knew = host.stored};
  if (stored != no_version) {
    const auto& before = versions_[static_cast<std::size_t>(stored)];
    host.clock = std::max(host.clock, before.timestamp);
    if (kind == Action::Kind::expire || kind == Action::Kind::persist) {
      const bool is_first = before.amends == 0;
      made.amends = is_first ? before.timestamp : before.amends;
      made.amends_origin = is_first ? before.origin : before.amends_origin;
    }
  }
  if (kind == Action::Kind::expire) {
    made.expires = static_cast<std::uint8_t>(host.clock / timestamps_per_cut + 1);
  }
  const auto is_taken = [&](const Version& other) {
    return other.timestamp == host.clock && other.origin == made.origin;
  };
  // A copy of this host may have issued the next stamps.
  do {
    made.timestamp = ++host.clock;
  } while (std::ranges::any_of(versions_, is_taken));
  versions_.push_back(made);
  host.held |= bit(static_cast<int>(versions_.size()) - 1);
  host.stored |= bit(static_cast<int>(versions_.size()) - 1);
}

void Cluster::merge(Host& host, int version) {
  if (is_newer(version, newest(host.held))) {
    host.stability.on_stored(head_of(version).made());
    host.stored |= bit(version);
  }
  if (head_of(version).tombstone) host.stored |= bit(version);
  host.held |= bit(version);
  host.clock = std::max(host.clock, versions_[static_cast<std::size_t>(version)].timestamp);
}

void Cluster::tick(Host& host) {
  host.clock = static_cast<Timestamp>((applied_cut(host) + 1) * timestamps_per_cut);
}

void Cluster::sync(Host& host) {
  if (host.durable != host.held) host.lease.reset();
  host.durable = host.held;
  host.seen |= host.held;
  host.stored_durably = host.stored;
  effective_ |= host.held;
  for (std::size_t i = 0; i < versions_.size(); ++i) {
    const bool is_own = versions_[i].origin == host.id;
    if (is_own && is_in(host.held, static_cast<int>(i))) {
      acknowledged_ |= bit(static_cast<int>(i));
    }
  }
}

void Cluster::note_own_cut(Host& host) {
  const int cut = applied_cut(host);
  const bool is_durable = up_to(host.held, cut) == up_to(host.durable, cut);
  if (is_durable || !holds(Guard::durable_frontiers)) host.stability.on_own_cut(cut_of(cut));
  if (host.stability.must_publish()) publish(host, core::end_of(host.stability.acknowledgement()));
}

// A restart ends the sessions of a host, so messages under way in them are lost.
void Cluster::end_sessions(const Host& host) {
  for (auto& message : messages_) {
    const bool is_of_session =
        message.kind == Message::Kind::record || message.kind == Message::Kind::left;
    if (is_of_session && (message.from == host.id || message.to == host.id)) message = {};
  }
}

void Cluster::power_loss(Host& host, bool resumes) {
  for (int i = 0; i < static_cast<int>(versions_.size()); ++i) {
    const bool is_own = versions_[static_cast<std::size_t>(i)].origin == host.id;
    if (is_own && is_in(host.held, i) && !is_in(host.durable, i)) lost_ |= bit(i);
  }
  end_sessions(host);
  host.stored = host.stored_durably;
  const int kept = newest(host.durable);
  host.held = kept == no_version ? Mask{0} : bit(kept);
  host.durable = host.held;
  if (kept != no_version) {
    const int first = first_cut_with(versions_[static_cast<std::size_t>(kept)]);
    host.first_cut = static_cast<std::uint8_t>(std::max<int>(host.first_cut, first));
  }
  const auto before = host.stability;
  if (const auto lease = std::exchange(host.lease, std::nullopt)) {
    // See the constructor of replica::Clock.
    host.clock =
        std::max({*lease, timestamp_of(before.horizon()), timestamp_of(before.completeness()),
                  timestamp_of(before.acknowledged())});
    host.first_cut = static_cast<std::uint8_t>(
        std::min<int>(host.first_cut, (host.clock + timestamps_per_cut - 1) / timestamps_per_cut));
  }
  restart(host, before.membership_history(), before.horizon(), before.completeness());
  host.stability.resume(resumes ? before.progress() : before.least_progress());
}

void Cluster::restart(Host& host, const stability::MembershipHistory& membership_history,
                      core::Hlc horizon, core::Hlc completeness) {
  const auto acknowledged = host.stability.acknowledged();
  host.stability = stability::Stability{{host.id}, horizon, completeness};
  host.stability.recall_acknowledged(acknowledged);
  host.stability.set_membership_history(membership_history);
}

void Cluster::notice_loss(Host& host) {
  host.stability.start_from_nothing();
  auto membership_history = host.membership_history();
  membership_history.add({.id = {host.id}, .lost = hlc_of(host.clock)});
  host.stability.set_membership_history(std::move(membership_history));
}

// The host restarts with the facts that the daemon would write.
void Cluster::enter(Host& host, const stability::MembershipHistory& membership_history) {
  if (next_id_ == ids_max) return break_promise("hosts take new ids for ever");
  membership::Roster roster;
  roster.follow(membership_history).value();
  auto horizon = host.stability.horizon();
  auto completeness = host.stability.completeness();
  node::StoredIdentity identity{.id = {host.id}, .former_id = {host.former}};
  const auto facts = node::facts_of_entry(identity, {.id = {next_id_++}, .roster = roster});
  for (const auto& [name, value] : facts.value()) {
    if (name == ports::Meta::identity) identity = node::StoredIdentity::decode(value).value();
    if (name == ports::Meta::roster) roster = membership::Roster::decode(value).value();
    if (name == ports::Meta::horizon) horizon = {core::from_little_endian(value)};
    if (name == ports::Meta::completeness) completeness = {core::from_little_endian(value)};
  }
  sync(host);
  host.id = static_cast<std::uint8_t>(identity.id.value);
  host.former = static_cast<std::uint8_t>(identity.former_id.value);
  host.is_joiner = true;
  host.was_current = false;
  restart(host, roster.membership_history(), horizon, completeness);
}

void Cluster::invite(Host& host, stability::MembershipHistory of_inviter) {
  for (const auto& interval : host.membership_history().forgotten()) {
    if (of_inviter.contains(interval.id) || !holds(Guard::forgotten_stay)) continue;
    of_inviter.add(of_inviter.overrules(interval) ? stability::overruled(interval) : interval);
  }
  host.belongs_to_cluster = true;
  enter(host, of_inviter);
}

// ---- copies ------------------------------------------------------------------------------------

Host* Cluster::twin_of(const Host& host) {
  const auto is_twin = [&](const Host& other) { return &other != &host && other.id == host.id; };
  const auto found = std::ranges::find_if(hosts_, is_twin);
  return found == hosts_.end() ? nullptr : &*found;
}

bool Cluster::is_shared(const Host& host) const { return host.id == copied_id_; }

bool Cluster::is_of_one_copy(int version) const {
  return version != no_version && head_of(version).made().origin.value == copied_id_ &&
         !is_in(copied_, version);
}

void Cluster::clone(const Host& host, Host& copy) {
  copy = host;
  copy.held = host.durable;
  power_loss(copy);
  excuse_what_is_gone();  // What the other disk held before.
  hosts_[number_of_host(host)].is_cut_off = true;
}

void Cluster::find_copy(Host& host) {
  if (twin_of(host) != nullptr) renew(host);
}

bool Cluster::has_acknowledged(Host& host, core::Hlc horizon, core::Hlc since) {
  const auto& stability = host.stability;
  const bool is_new = horizon > stability.horizon();
  if (!is_new || !stability::shows_copy(horizon, stability.acknowledged(), since)) return true;
  if (used(Action::Kind::clone) == 0)
    break_promise("a horizon has passed a member that has no copy");
  renew(host);
  return false;
}

// ---- clocks ------------------------------------------------------------------------------------

void Cluster::set_right(Host& host) {
  if (std::exchange(host.is_wrong, false)) listen(host);
}

// The host counts as just restarted, which is when it follows most readily. A joiner hears all
// hosts. NTP is out of reach, so only its age speaks for a date that is far ahead.
void Cluster::listen(Host& host) {
  constexpr std::int64_t far_ms = 2 * 86'400'000;
  const auto time = [](bool is_far) { return is_far ? 2 * far_ms : far_ms; };
  stability::OwnClock ours{.time = time(host.is_far()),
                           .date = {.ms = time(host.is_far()), .epoch_ms = time(host.is_far())},
                           .wall = time(host.is_wrong),
                           .confirmed_at = time(host.is_confirmed_far),
                           .expects_source = true};
  for (const auto& other : hosts_) {
    const bool is_heard = host.belongs_to_cluster && other.belongs_to_cluster &&
                          (host.is_joiner || host.membership_history().contains({other.id}));
    if (!is_heard || other.is_far() == host.is_far()) continue;
    const auto its_time = time(other.is_far());
    const stability::HeardClock theirs{
        .time = its_time,
        .date = {.ms = its_time, .epoch_ms = other.is_confirmed_far ? 0 : its_time},
        .steady_for = far_ms,
        .apart_for = far_ms};
    if (stability::decide_date(ours, theirs) == stability::DateRule::keep) continue;
    ours.date = theirs.date;
    if (stability::must_set_aside(ours, theirs)) return set_aside(host);
    host.clock += far_ahead;
    host.is_confirmed_far = true;
    return;
  }
}

void Cluster::ahead_together(int without) {
  for (auto& host : hosts_) {
    if (number_of_host(host) == without) continue;
    host.is_confirmed_far = true;
    if (host.is_far()) continue;
    host.clock += far_ahead;
    host.is_wrong = true;
  }
}

void Cluster::move_to_cut(Host& host, int cut) {
  const int timestamp = cut * timestamps_per_cut + (host.is_far() ? far_ahead : 0);
  host.clock = std::max(host.clock, static_cast<Timestamp>(timestamp));
}

// As after a restored backup: the host sets aside what it stamped ahead, and goes on under a new
// id.
void Cluster::set_aside(Host& host) {
  sync(host);
  int kept = newest(host.held);
  const auto timestamp_of_kept = [&] {
    return kept == no_version ? Timestamp{0} : versions_[static_cast<std::size_t>(kept)].timestamp;
  };
  if (timestamp_of_kept() >= far_ahead && holds(Guard::stamps_ahead)) {
    if (host.is_confirmed_far)
      break_promise("a write is set aside although its time was confirmed");
    host.rescued |= bit(kept);
    kept = no_version;
  }
  host.held = host.durable = kept == no_version ? Mask{0} : bit(kept);
  host.clock =
      std::max(static_cast<Timestamp>(last_cut() * timestamps_per_cut), timestamp_of_kept());
  host.first_cut = static_cast<std::uint8_t>(
      kept == no_version ? 0 : first_cut_with(versions_[static_cast<std::size_t>(kept)]));
  renew(host);
}

int Cluster::last_cut() const {
  int last = 0;
  for (const auto& host : hosts_)
    last = std::max(last, host.clock % far_ahead / timestamps_per_cut);
  return last;
}

void Cluster::let_in(const Host& host, Host& joiner) {
  if (host.belongs_to_cluster && !joiner.belongs_to_cluster)
    invite(joiner, host.membership_history());
}

void Cluster::purge(Host& host) {
  const int stored = newest(host.held);
  if (stored == no_version) return;
  const auto from = core::purgeable_from(head_of(stored));
  if (!from || *from > purge_bound_of(host)) return;
  // Records that a host outside the cluster deleted and purged on its own do not matter to others.
  if (!host.belongs_to_cluster) excused_ |= host.held | host.seen;
  host.held = 0;
}

void Cluster::open_window(int cuts) {
  window_ = static_cast<std::uint8_t>(cuts);
  for (const auto& host : hosts_) window_begin_ = std::max(window_begin_, horizon_of(host));
}

void Cluster::move_horizon(Host& host) {
  const stability::Window window{.keep_ms = core::end_of(cut_of(window_)).ms()};
  const auto next = host.stability.step_below(
      stability::passable(window, {}, host.stability.horizon(), host.stability.next_horizon()));
  if (next <= host.stability.horizon()) return;
  const int cut = timestamp_of(next) / timestamps_per_cut;
  for (const auto& giver : hosts_) {
    const int version = newest(up_to(giver.durable, cut));
    if (!host.membership_history().contains({giver.id}) || version == no_version) continue;
    // This host has not heard of the joiner. The record must spread from below the horizon.
    if (is_in(brought_late_, version) && giver.membership_history() != host.membership_history())
      continue;
    // What a newcomer wrote before it joined, and has been replaced since, need not spread.
    const auto made = head_of(version).made();
    const bool is_covered = host.membership_history().covers(made.origin, made.hlc);
    if (!is_covered &&
        version != newest(is_in(brought_late_, version) ? effective_ : giver.durable))
      continue;
    const auto timestamp = versions_[static_cast<std::size_t>(version)].timestamp;
    for (const auto& taker : hosts_) {
      // Versions at or below a host's own horizon may have been purged there, or dropped by the
      // others.
      const bool is_new = timestamp > horizon_of(giver) && timestamp > horizon_of(taker);
      // A member that lost data had acknowledged it before; it is behind now and gets the data
      // back. A version that its writer lost may still be on its way, and no member waits for it.
      const bool was_lost = used(Action::Kind::notice_loss) > 0 || is_in(lost_, version);
      // One of two copies may have acknowledged what only the other one holds.
      if (is_shared(giver) || is_shared(taker) || is_of_one_copy(version)) continue;
      if (!host.membership_history().contains({taker.id}) || !is_new || was_lost) continue;
      if (is_newer(version, newest(taker.held | taker.durable))) {
        break_promise("the horizon passes a record that a member does not hold");
      }
    }
  }
  host.stability.set_horizon(next);
}

// ---- destruction -------------------------------------------------------------------------------

// Excuses versions that no disk holds any more. With `loser`, only the disks of its members count:
// if `loser` loses a record that only other hosts hold, the record counts as deleted.
void Cluster::excuse_what_is_gone(const Host* loser) {
  Mask left = 0;
  for (const auto& host : hosts_) {
    if (loser != nullptr && !loser->membership_history().contains({host.id})) continue;
    left |= host.seen | host.rescued;
  }
  for (int i = 0; i < static_cast<int>(versions_.size()); ++i) {
    if (!is_in(left, i)) excused_ |= bit(i);
  }
}

void Cluster::restore(Host& host) {
  if (!copy_.exists || &hosts_[copy_.host] != &host) return;
  host.held = host.durable = copy_.held;
  host.seen = host.stored = host.stored_durably = copy_.seen;
  host.rescued = host.unmarked = 0;
  host.stability.recall_acknowledged(copy_.acknowledged);
  const int kept = newest(host.held);
  const int first =
      kept == no_version ? 0 : first_cut_with(versions_[static_cast<std::size_t>(kept)]);
  host.first_cut = static_cast<std::uint8_t>(std::max(first, 0));
  host.belongs_to_cluster = !holds(Guard::new_origin);
  if (holds(Guard::new_origin)) {
    host.id = copy_.id;
    enter(host, copy_.membership_history);
  }
  excuse_what_is_gone();
}

void Cluster::wipe(Host& host) {
  begin_alone(host);
  excuse_what_is_gone();
}

// ---- events ------------------------------------------------------------------------------------

bool Cluster::must_wait(Action action) const {
  using Kind = Action::Kind;
  const auto is_cut_off = [&](std::size_t host) {
    return host < hosts_.size() && hosts_[host].is_cut_off;
  };
  switch (action.kind) {
    case Kind::rumour: {
      const auto has_sent = [&](const Host& host) {
        return !host.is_cut_off && !are_apart(number_of_host(host), action.a) &&
               is_in(host.held | host.seen, action.b);
      };
      const bool is_any_cut_off = away_ != 0 || std::ranges::any_of(hosts_, &Host::is_cut_off);
      if (!hosts_[action.a].belongs_to_cluster) return true;
      return is_cut_off(action.a) || (is_any_cut_off && std::ranges::none_of(hosts_, has_sent));
    }
    case Kind::heartbeat:
    case Kind::short_heartbeat:
    case Kind::meet:
    case Kind::give:
    case Kind::offer:
    case Kind::keep_record:
    case Kind::keep_left:
    case Kind::repair:
    case Kind::purge_early:
      return is_cut_off(action.a) || is_cut_off(action.b) || are_apart(action.a, action.b);
    case Kind::keep_heartbeat:
    case Kind::keep_standing:
    case Kind::listen:
      return is_cut_off(action.a) || !hosts_[action.a].belongs_to_cluster;
    case Kind::deliver:
      return is_cut_off(action.b) || !hosts_[action.b].belongs_to_cluster;
    default:
      return false;
  }
}

void Cluster::apply(Action action) {
  using Kind = Action::Kind;
  const auto a = static_cast<std::size_t>(action.a);
  const auto b = static_cast<std::size_t>(action.b);
  if (must_wait(action)) return;
  std::array<std::optional<core::Hlc>, hosts_max> bounds_of_spreading;
  for (const auto& host : hosts_) {
    if (in_tree(host) != newest(host.held) && host.stability.is_current())
      bounds_of_spreading[number_of_host(host)] = purge_bound_of(host);
  }
  auto& used = used_[static_cast<std::size_t>(action.kind)];
  switch (action.kind) {
    case Kind::write:
    case Kind::erase:
    case Kind::expire:
    case Kind::persist:
      write(hosts_[a], action.kind);
      ++used;
      break;
    case Kind::tick:
      tick(hosts_[a]);
      break;
    case Kind::sync:
      sync(hosts_[a]);
      break;
    case Kind::power_loss:
      power_loss(hosts_[a], action.b == 1);
      ++used;
      break;
    case Kind::notice_loss:
      hosts_[a].held = hosts_[a].durable = hosts_[a].seen = 0;
      notice_loss(hosts_[a]);
      end_sessions(hosts_[a]);
      excuse_what_is_gone(&hosts_[a]);
      ++used;
      break;
    case Kind::rumour:
      rumour(hosts_[a], action.b);
      break;
    case Kind::heartbeat:
    case Kind::short_heartbeat:
      if (const auto heartbeat = heartbeat_of(hosts_[a], action.kind == Kind::heartbeat)) {
        on_heartbeat(hosts_[b], *heartbeat);
      }
      break;
    case Kind::inherit:
      for (std::uint8_t one = 0; one < hosts_.size(); ++one) {
        for (std::uint8_t other = 0; other < hosts_.size(); ++other) {
          if (!must_wait({Kind::repair, one, other}))
            mark_caught_up_from_peer(hosts_[one], hosts_[other]);
        }
      }
      break;
    case Kind::meet:
      meet(hosts_[a], hosts_[b]);
      break;
    case Kind::give:
      if (const auto record = record_of(hosts_[a], hosts_[b])) on_record(hosts_[b], *record);
      break;
    case Kind::offer:
      if (const auto left = left_by(hosts_[a], hosts_[b])) on_left(hosts_[a], *left);
      break;
    case Kind::keep_heartbeat:
      keep(heartbeat_of(hosts_[a], true));
      break;
    case Kind::keep_record:
      keep(record_of(hosts_[a], hosts_[b]));
      break;
    case Kind::keep_left:
      keep(left_by(hosts_[a], hosts_[b]));
      break;
    case Kind::deliver:
      deliver(messages_[a], hosts_[b]);
      break;
    case Kind::move_horizon:
      move_horizon(hosts_[a]);
      break;
    case Kind::purge:
      purge(hosts_[a]);
      break;
    case Kind::forget:
      forget(hosts_[a], action.b, stability::RemovalReason::forgotten);
      break;
    case Kind::remove:
      forget(hosts_[a], action.b, stability::RemovalReason::absent);
      break;
    case Kind::let_leave:
      forget(hosts_[a], action.b, stability::RemovalReason::left);
      break;
    case Kind::be_refused:
      be_refused(hosts_[a], hosts_[b]);
      break;
    case Kind::purge_early:
      purge_early(hosts_[a], hosts_[b]);
      break;
    case Kind::keep_standing:
      keep(standing_of(hosts_[a]));
      break;
    case Kind::copy: {
      const int newest_durable = newest(hosts_[a].durable);
      copy_ = {true,
               action.a,
               newest_durable < 0 ? Mask{0} : bit(newest_durable),
               hosts_[a].seen,
               hosts_[a].stability.acknowledged(),
               hosts_[a].id,
               hosts_[a].membership_history()};
      ++used;
      break;
    }
    case Kind::restore:
      restore(hosts_[a]);
      ++used;
      break;
    case Kind::wipe:
      wipe(hosts_[a]);
      ++used;
      break;
    case Kind::tick_all: {
      const int next = last_cut() + 1;
      for (auto& host : hosts_) move_to_cut(host, next);
      break;
    }
    case Kind::talk:
      talk();
      break;
    case Kind::repair:
      repair(hosts_[a], hosts_[b]);
      break;
    case Kind::write_ahead:
      if (!hosts_[a].is_far()) hosts_[a].clock += far_ahead;
      hosts_[a].is_wrong = true;
      write(hosts_[a], Kind::write);
      ++used;
      break;
    case Kind::set_right:
      set_right(hosts_[a]);
      break;
    case Kind::ahead_together:
      ahead_together(action.b);
      ++used;
      break;
    case Kind::listen:
      listen(hosts_[a]);
      break;
    case Kind::clone_checked:
      clone(hosts_[a], hosts_[b]);
      if (holds(Guard::host_check)) renew(hosts_[b]);
      ++used;
      break;
    case Kind::clone:
      copied_id_ = hosts_[a].id;
      copied_ = hosts_[a].seen;
      clone(hosts_[a], hosts_[b]);
      ++used;
      break;
    case Kind::come_back:
      hosts_[a].is_cut_off = false;
      break;
    case Kind::find_copy:
      find_copy(hosts_[a]);
      break;
    case Kind::split:
      away_ = action.a;
      ++used;
      break;
    case Kind::rest:
      sync(hosts_[a]);
      hosts_[a].lease = hosts_[a].clock;
      ++used;
      break;
    case Kind::let_in:
      let_in(hosts_[a], hosts_[b]);
      break;
  }
  for (auto& host : hosts_) {
    // Drop versions that no root still known shows.
    host.first_cut =
        static_cast<std::uint8_t>(std::max<int>(host.first_cut, applied_cut(host) - cuts_kept + 1));
    for (auto* mask : {&host.held, &host.durable}) {
      const int base = newest(up_to(*mask, host.first_cut));
      for (int i = 0; i < static_cast<int>(versions_.size()); ++i) {
        if (is_in(*mask, i) && is_newer(base, i)) *mask &= static_cast<Mask>(~bit(i));
      }
    }
    note_own_cut(host);
    // See reconcile::LocalState::late_purges.
    const auto bound = bounds_of_spreading[number_of_host(host)];
    if (bound && purge_bound_of(host) > *bound) end_sessions(host);
    host.was_current |= host.stability.is_current();
  }
}

}
