// What the operator does: lets hosts in, and forgets ids that no host uses any more. The operator
// sees what `starling status` and `starling members` show on each host, and types what they advise.

#include "sim/operator.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <deque>
#include <format>
#include <map>
#include <memory>
#include <optional>
#include <ranges>
#include <set>
#include <string>
#include <tuple>
#include <utility>

#include "core/context.h"
#include "core/key.h"
#include "sim/agreement.h"
#include "sim/time_limits.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;

constexpr core::Duration application_retries_after = 200ms;
const core::Bytes setting_key = core::encode_key("setting");
constexpr core::Duration space_comes_within = 60s;
constexpr core::Duration full_disk_recovers_within = 30min;
// A removed host must hear of its removal, take a new id, and compare all records.
constexpr core::Duration absent_host_returns_within = 3min;
constexpr std::size_t large_value_bytes = 100;

bool has_full_disk(const std::unique_ptr<Host>& host) {
  return host->is_up() && host->node().disk().is_full();
}

bool has_low_disk(const std::unique_ptr<Host>& host) {
  return host->is_up() && host->node().disk().is_low_on_space();
}

// The space that a host needs, beyond that of `winner`, to store it in place of `held`. The loser
// of a conflict must stay in the journal (P12), and under a conflict rule also as a sibling.
std::uint64_t space_for_conflict(const core::Record& winner, const core::Record& held) {
  if (winner.head.stamp == held.head.stamp || core::has_seen(winner, held.head.stamp)) return 0;
  if (core::is_ruled(winner) || core::is_ruled(held)) return 2 * held.value.size();
  return std::min(held.value.size(), winner.value.size());
}

constexpr core::Duration looks_every = 4s;
constexpr core::Duration order_again_after = 2s;  // After a command that failed.
constexpr core::Duration meet_again_after = 8s;

}

Operator::Operator(const Plan& plan, Timeline& timeline, Network& network, Clients& clients,
                   TypedClients& typed, Incidents& incidents, Logbook& logbook, Cluster& cluster,
                   Auditor& auditor, Callbacks callbacks)
    : plan_{plan},
      timeline_{timeline},
      network_{network},
      clients_{clients},
      typed_{typed},
      incidents_{incidents},
      logbook_{logbook},
      cluster_{cluster},
      auditor_{auditor},
      callbacks_{std::move(callbacks)},
      began_{timeline.time()} {}

// An invitation must name an address that everybody can dial, in the cluster that is to remain.
bool Operator::can_invite(std::size_t host) const {
  return plan_.is_open_to_all(host) && !founders_.contains(host) && leaving_ != host;
}

// A member of the cluster as the operator sees it: a host that is neither forgotten nor joining,
// with a horizon if any has one (others do not know which deletes were purged), and with most
// links.
std::optional<std::size_t> Operator::home() const {
  std::optional<std::size_t> best;
  std::tuple<bool, bool, bool, std::ptrdiff_t, std::size_t> most;
  for (std::size_t i = 0; i < cluster_.hosts().size(); ++i) {
    const auto status = cluster_.at(i).status();
    if (!status || !status->is_running() || incidents_.expelled.contains(i) || !can_invite(i))
      continue;
    const auto links = std::ranges::count_if(status->members, [](const auto& member) {
      return member.is_linked && member.is_in_roster;
    });
    const std::tuple size{!incidents_.retired.contains(status->id), !status->is_joiner,
                          status->horizon != core::Hlc{}, links, status->roster_members};
    if (best && size <= most) continue;
    best = i;
    most = size;
  }
  return best;
}

// The procedures of the manual for hosts that an accident has left apart or behind.
void Operator::recover() {
  callbacks_.forget_forged_ids();
  invite_missing();
  adopt_fullest();
  unite_clocks();
}

// All dates are right, but some nodes are still apart. Moving forward sets no write aside, so the
// operator runs `starling node clock follow` on the hosts that are behind.
void Operator::unite_clocks() {
  timeline_.after(looks_every, [this] { unite_clocks(); });
  for (const auto& host : cluster_.hosts()) {
    const auto status = host->status();
    if (!status) continue;
    for (const auto& member : status->members) {
      if (!member.clock_gap || member.clock_gap->ms < 0 || member.clock_gap->ends_by_itself())
        continue;
      ++logbook_.stats().clock_commands;
      logbook_.tell(
          std::format("host {} is told to follow the clock of {}", host->index(), member.name));
      host->deliver(node::LocalFollowClock{host->reply_to(operator_id, cluster_.next_ticket()),
                                           core::to_text(member.id)});
    }
  }
}

// ---- joining ------------------------------------------------------------------------------------

// A host with an empty disk joins before its first start, unless it is the first of all. It is,
// too, if no host has data but those that nobody can dial: these join it later.
bool Operator::invite(std::size_t host) {
  const auto is_no_home = [this](const auto& one) {
    return one->is_blank() || !can_invite(one->index());
  };
  if (std::ranges::all_of(cluster_.hosts(), is_no_home)) {
    // A spoke needs some seconds to hear of a hub that has joined after it.
    const bool has_time = plan_.faults.empty() || plan_.faults.front().from >= 8s;
    return can_invite(host) && (has_time || plan_.fixed_hub().value_or(host) == host);
  }
  const auto member = home();
  if (!member || !network_.is_path_open(host, *member)) return false;
  if (!cluster_.at(host).join(cluster_.at(*member))) return false;
  auditor_.begin_first_sync(host);
  return true;
}

void Operator::invite_founder(std::size_t host) {
  if (!founders_.contains(host)) return;
  const auto through = home();
  if (through && cluster_.is_ready(host) && network_.is_path_open(host, *through))
    join_again(host, *through);
  timeline_.after(order_again_after, [this, host] { invite_founder(host); });
}

// Each host lists the peers that it cannot link to, with what to type. Of two hosts that refuse
// each other, the one that is not linked to home() joins again.
void Operator::follow_advice() {
  timeline_.after(looks_every, [this] { follow_advice(); });
  const auto through = home();
  if (!through) return;
  unite_rosters(*through);
  constexpr std::array cured_by_join{node::LinkRefusal::other_cluster, node::LinkRefusal::stranger,
                                     node::LinkRefusal::other_key, node::LinkRefusal::forgotten};
  std::set<std::size_t> refused;
  for (std::size_t i = 0; i < cluster_.hosts().size(); ++i) {
    const auto status = cluster_.at(i).status();
    if (!status) continue;
    for (const auto& peer : status->refused_peers) {
      const auto known = cluster_.host_of_address().find(peer.address);
      if (known == cluster_.host_of_address().end() ||
          !std::ranges::contains(cured_by_join, peer.code))
        continue;
      refused.insert({i, known->second});
    }
  }
  for (const auto host : refused) {
    if (host == *through || cluster_.is_thief(host) || incidents_.expelled.contains(host) ||
        !cluster_.is_ready(host))
      continue;
    // Not by its id alone, which the host may share with a member. Nor by the link alone, which can
    // be silent for minutes before it ends.
    const bool is_linked = (cluster_.linked_as(*through, host) && sees(*through, host)) ||
                           is_distant_member(host, *through);
    if (is_linked || !network_.is_path_open(host, *through)) continue;
    logbook_.tell(std::format("host {} is told to join through {}", host, *through));
    join_again(host, *through);
  }
}

// In a large cluster, `host` shows links to other members of the roster that `through` has.
bool Operator::is_distant_member(std::size_t host, std::size_t through) {
  const auto ours = cluster_.at(host).status();
  return ours->is_large && !cluster_.at(host).node().neighbours().empty() &&
         ours->roster_hash == cluster_.at(through).status()->roster_hash;
}

// Whether `host` shows the other one as alive.
bool Operator::sees(std::size_t host, std::size_t other) {
  const auto id = cluster_.at(other).id();
  const auto status = cluster_.at(host).status();
  return std::ranges::any_of(status->members, [&](const node::MemberStatus& member) {
    return member.id == id && member.state == membership::MemberState::alive;
  });
}

// If every host that can be dialled has a new address, the operator expects problems, and looks for
// the hosts to which no chain of links leads.
std::set<std::size_t> Operator::stranded_hosts(std::size_t through) {
  std::map<core::NodeId, std::size_t> unreached;
  for (const auto& host : cluster_.hosts()) {
    if (!host->has_lived()) continue;
    const bool is_known = host->index() < plan_.hosts;  // Others may have joined too late.
    if (is_known && plan_.is_open_to_all(host->index()) && !host->has_moved()) return {};
    if (host->is_up() && host->index() != through) unreached[host->id()] = host->index();
  }
  for (std::deque open{through}; !open.empty(); open.pop_front()) {
    const auto status = cluster_.at(open.front()).status();
    for (const auto& member : status->members) {
      if (member.is_linked && unreached.contains(member.id))
        open.push_back(unreached.extract(member.id).mapped());
    }
  }
  const auto hosts = std::views::values(unreached);
  return {hosts.begin(), hosts.end()};
}

// Hosts that have other disks than before, or other addresses, may know no way to each other. The
// operator misses them in `starling members`.
void Operator::invite_missing() {
  const auto through = home();
  if (!through) return timeline_.after(meet_again_after, [this] { invite_missing(); });
  bool is_done = true;
  const auto stranded = stranded_hosts(*through);
  for (std::size_t i = 0; i < cluster_.hosts().size(); ++i) {
    if (i == *through || !cluster_.at(i).has_lived()) continue;
    // A link can be silent for minutes before it ends.
    if (cluster_.linked_as(*through, i) && sees(*through, i) && !stranded.contains(i)) continue;
    if (!cluster_.is_ready(i)) {
      is_done = false;  // It still looks for members.
      continue;
    }
    const bool is_listed =
        auditor_.holdings().has_in_roster(cluster_.book_of(*through), cluster_.at(i).id());
    if (is_listed && !cluster_.is_held_by_another(i)) {
      if (sees(*through, i) && sees(i, *through) && !stranded.contains(i)) continue;
      // The host runs, but is shown as dead: the manual names the command for new addresses.
      is_done = false;
      const auto goes_out = network_.can_dial(i, *through);
      const auto& from = cluster_.at(goes_out ? i : *through);
      const auto& to = cluster_.at(goes_out ? *through : i);
      logbook_.tell(std::format("host {} is told where {} is now", from.index(), to.index()));
      cluster_.at(from.index())
          .deliver(node::LocalMeet{
              cluster_.at(from.index()).reply_to(operator_id, cluster_.next_ticket()),
              to.location()});
      continue;
    }
    is_done = false;
    logbook_.tell(std::format("host {} is missing, and told to join through {}", i, *through));
    join_again(i, *through);
  }
  if (!is_done) timeline_.after(meet_again_after, [this] { invite_missing(); });
}

void Operator::join_again(std::size_t host, std::size_t through) {
  // With --force, if `join` asks for it.
  if (!cluster_.at(host).join(cluster_.at(through))) return;
  auditor_.excuse_purged(cluster_.book_of(host));
  founders_.erase(host);
}

// Both sides warn of separate rosters. The hosts that are not on the side of `through` join it.
void Operator::unite_rosters(std::size_t through) {
  // A joiner can carry an id to the other side. A current node refuses the `since` that it gets
  // there.
  const auto lists = [this](std::size_t one, std::size_t other) {
    const auto id = cluster_.at(other).id();
    const auto since_at = [&](std::size_t host) {
      return cluster_.at(host).roster().membership_history().find(id)->since;
    };
    if (!cluster_.at(one).roster().contains(id)) return false;
    // A member with a clock far ahead has admitted it, and has gone back since.
    if (since_at(one) > cluster_.at(one).node_time() &&
        since_at(one) > cluster_.at(other).node_time())
      return false;
    const bool is_current =
        cluster_.at(other).roster().contains(id) && cluster_.at(other).status()->is_current;
    return !is_current || since_at(one) <= since_at(other);
  };
  for (const auto host : separate_) {
    if (cluster_.is_thief(host) || incidents_.expelled.contains(host) || !cluster_.is_ready(host))
      continue;
    if ((lists(host, through) && lists(through, host)) || !network_.is_path_open(host, through))
      continue;
    logbook_.tell(std::format("host {} is separate, and told to join through {}", host, through));
    join_again(host, through);
  }
}

// ---- forgetting ---------------------------------------------------------------------------------

// Stops the applications of the leaving host, and repeats `starling check --all` until all members
// have its writes. If the faults prevent that, run() removes the host once all hosts are equal.
void Operator::prepare_removal() {
  const auto host = *leaving_;
  clients_.stop_on(host);
  typed_.stop_on(host);
  timeline_.after(order_again_after, [this, host] {
    if (timeline_.time() >= began_ + plan_.fault_period) return;
    core::Hlc newest;
    for (const auto& [key, record] : cluster_.contents_of(host)) {
      if (record.head.made().origin == cluster_.at(host).id())
        newest = std::max(newest, record.head.made().hlc);
    }
    const bool is_idle = cluster_.is_ready(host) && check_rest(*cluster_.at(host).status()).empty();
    is_idle && !cluster_.what_is_unproven(core::cut_of(newest)) ? remove_leaving_host()
                                                                : prepare_removal();
  });
}

void Operator::remove_leaving_host() {
  const auto host = *std::exchange(leaving_, std::nullopt);
  logbook_.tell(std::format("host {} leaves", host));
  cluster_.expect_one_less();
  const auto remove = [this, host] {
    callbacks_.take_down(host, FaultKind::stop);
    auditor_.note_discarded_disk(host);
    cluster_.at(host).decommission();
    departed_ = cluster_.at(host).id();
    retire(departed_);
    forget_retired();
  };
  // Not within the host's own turn.
  const auto on_stopped = [this, remove](const node::LocalReply&) { timeline_.after(0s, remove); };
  cluster_.at(host).deliver(
      node::LocalAdmin{{operator_id, on_stopped}, node::LocalAdmin::Act::stop});
}

// Until no running host has an id in its roster that will never return.
void Operator::forget_retired() {
  const auto knows = [&](std::size_t host, core::NodeId id) {
    return cluster_.is_ready(host) && auditor_.holdings().has_in_roster(cluster_.book_of(host), id);
  };
  bool is_done = true;
  const auto is_expelled = [&](core::NodeId id) {
    return std::ranges::any_of(incidents_.expelled,
                               [&](std::size_t i) { return cluster_.at(i).id() == id; });
  };
  // False: the plan has wanted to forget each host, and no other one was up to do it.
  const bool has_member = std::ranges::any_of(cluster_.hosts(), [this](const auto& host) {
    return !host->is_up() ? host->has_lived() : !incidents_.retired.contains(host->id());
  });
  for (const auto id : incidents_.retired) {
    // Skip an id that a running host still uses.
    if (cluster_.is_held(id) && !cluster_.is_away(id) && !is_expelled(id)) continue;
    for (std::size_t i = 0; i < cluster_.hosts().size(); ++i) {
      if (!knows(i, id)) continue;
      is_done = false;
      if (callbacks_.is_out_of_reach(i)) continue;
      if (incidents_.retired.contains(cluster_.at(i).id()) && (has_member || !cluster_.is_away(id)))
        continue;
      cluster_.at(i).deliver(
          node::LocalForget{cluster_.at(i).reply_to(operator_id, cluster_.next_ticket()),
                            core::to_text(id), id != departed_});
      break;
    }
  }
  if (!is_done) timeline_.after(order_again_after, [this] { forget_retired(); });
}

// A node tells who has joined with its key. The operator knows the hosts that were invited.
void Operator::expel_if_intruder(core::NodeId id) {
  if (cluster_.is_held(id)) return;
  retire(id);
  timeline_.after(order_again_after, [this] { forget_retired(); });
}

// ---- lost data ----------------------------------------------------------------------------------

// No member is current any more, because disks and ids were lost. The operator declares the host
// with the most data complete. The last current host may still join again, so the operator looks
// several times.
void Operator::adopt_fullest(int looks) {
  if (looks > 1) timeline_.after(meet_again_after, [this, looks] { adopt_fullest(looks - 1); });
  std::optional<std::size_t> fullest;
  // A host that was left alone during its first sync is current, and may have purged since.
  const auto rank_of = [&](std::size_t host) {
    const auto status = cluster_.at(host).status();
    return std::pair{status->is_current, status->live_records};
  };
  for (std::size_t i = 0; i < cluster_.hosts().size(); ++i) {
    if (!cluster_.is_ready(i)) continue;
    if (cluster_.at(i).status()->is_current && !cluster_.at(i).status()->first_sync) return;
    if (!fullest || rank_of(i) > rank_of(*fullest)) fullest = i;
  }
  if (!fullest) return;
  logbook_.tell(std::format("host {} is declared complete", *fullest));
  auditor_.on_adopted(*fullest);
  cluster_.order(*fullest, node::LocalAdmin::Act::adopt);
}

void Operator::begin_removal(std::size_t host) {
  leaving_ = host;
  prepare_removal();
}

void Operator::read_notice(std::size_t host, const core::Notice& notice) {
  using Kind = core::Notice::Kind;
  if (notice.kind == Kind::separate_rosters) separate_.insert(host);
  if (notice.kind == Kind::clock_blocks_join && plan_.profile == Profile::overlapping)
    separate_.insert(host);
  if (notice.kind == Kind::joined_with_own_key && !cluster_.is_thief(host))
    expel_if_intruder(notice.to_forget);
}

// One host after the other, also while hosts are down or cut off. That can lock a host out until it
// is invited again, so in an ordinary run the operator waits until all hosts see each other.
void Operator::change_keys() {
  if (timeline_.time() >= began_ + plan_.fault_period) return;
  const auto host = logbook_.stats().keys_changed % cluster_.hosts().size();
  const bool is_due =
      incidents_.closed.empty() || !clients_.are_resting();  // Long rests must stay cheap.
  if (is_due && cluster_.is_ready(host) &&
      (plan_.profile != Profile::ordinary || !cluster_.what_is_unsettled())) {
    cluster_.at(host).change_key(operator_id, cluster_.next_ticket());
    ++logbook_.stats().keys_changed;
  }
  timeline_.after(keys_last, [this] { change_keys(); });
}

// The operator stores the setting as soon as the cluster exists.
void Operator::store_setting() {
  if (const auto host = home()) {
    clients_.put(*host, setting_key);
  } else {
    timeline_.after(application_retries_after, [this] { store_setting(); });
  }
}

// Runs the application of a new host, provided that every member has the setting by now.
void Operator::start_application(std::size_t host) {
  const auto is_missing_setting = [this](const auto& member) {
    return member->index() < plan_.hosts &&
           !cluster_.contents_of(member->index()).contains(setting_key);
  };
  if (std::ranges::none_of(cluster_.hosts(), is_missing_setting)) store_default(host);
}

// Repeats the lookup for the rest of the faults, so it also follows each restart.
void Operator::store_default(std::size_t host) {
  if (timeline_.time() >= began_ + plan_.fault_period) return;
  timeline_.after(application_retries_after, [this, host] { store_default(host); });
  node::LocalCall call;
  call.reply_to = cluster_.at(host).reply_to(operator_id, cluster_.next_ticket());
  call.keys = {setting_key};
  call.body = [this, host](node::RecordAccess& records) -> core::Bytes {
    if (records.get(setting_key) != nullptr) return {};
    logbook_.add(
        {{Invariant::new_host_finds_settings, std::format("but host {} stores a default", host)}});
    timeline_.after(0s, [this, host] { clients_.put(host, setting_key); });
    return {};
  };
  cluster_.at(host).deliver(std::move(call));
}

// The operator deletes large values on one host. That must be enough for all, except for values for
// which that host had no space: these are deleted where they are.
void Operator::delete_large_values() {
  const auto first = home().value_or(0);
  const auto known = cluster_.contents_of(first);
  for (std::size_t host = 0; host < cluster_.hosts().size(); ++host) {
    for (const auto& [key, record] : cluster_.contents_of(host)) {
      if (record.value.size() < large_value_bytes || !cluster_.at(host).is_up()) continue;
      if (is_typed(key) || is_uploaded(key)) continue;
      const bool is_known = known.contains(key) && known.at(key).head >= record.head &&
                            space_for_conflict(known.at(key), record) == 0;
      if (host == first || !is_known) clients_.erase(host, core::Bytes{core::key_for_users(key)});
    }
  }
  timeline_.run_until(timeline_.time() + 2s);
}

// In runs with accidents, the operator frees disk space and then enlarges the disks.
void Operator::free_disk_space() {
  if (!plan_.may_run_out_of_space()) return;
  // Sessions expire by themselves, and a host that is behind may be unable to purge them.
  if (!plan_.knobs.sessions) {
    const auto timeout = timeline_.time() + space_comes_within;
    while (std::ranges::any_of(cluster_.hosts(), has_full_disk) && timeline_.time() < timeout)
      delete_large_values();
    if (std::ranges::any_of(cluster_.hosts(), has_full_disk))
      logbook_.add({{Invariant::deletes_make_room, "but a disk is still full"}});
  }
  for (const auto& host : cluster_.hosts()) host->set_disk_size({});
}

// Whether every disk can hold the newest versions that have not expired, and resolve any conflict.
bool Operator::does_live_data_fit() {
  Contents newest;
  for (std::size_t host = 0; host < cluster_.hosts().size(); ++host) {
    for (auto& [key, record] : cluster_.contents_of(host)) {
      if (auto& known = newest[key]; known.head < record.head) known = std::move(record);
    }
  }
  std::uint64_t bytes = 0;
  for (const auto& [key, record] : newest) {
    if (record.head.is_live(auditor_.latest_time().ms()))
      bytes += key.size() + record.value.size() + core::record_header_bytes_max;
  }
  std::uint64_t for_conflict = 0;
  for (std::size_t host = 0; host < cluster_.hosts().size(); ++host) {
    for (const auto& [key, record] : cluster_.contents_of(host))
      for_conflict = std::max(for_conflict, space_for_conflict(newest.at(key), record));
  }
  bytes += for_conflict;
  return std::ranges::all_of(cluster_.hosts(),
                             [bytes](const auto& host) { return host->can_hold(bytes); });
}

// In ordinary runs, the operator deletes values only while the live data does not fit. A run gets
// extra time only if a disk is low or a host was removed, and only until the hosts agree.
void Operator::await_recovery() {
  const auto began = timeline_.time();
  const auto make_live_data_fit = [&] {
    if (!plan_.has(FaultKind::full_disks)) return;
    while (timeline_.time() < began + space_comes_within && !does_live_data_fit())
      delete_large_values();
  };
  make_live_data_fit();
  const auto healed = timeline_.time();
  // A disk may become low only when its host receives what it has missed.
  core::Duration limit = plan_.may_run_out_of_space() ? space_comes_within : 0s;
  if (plan_.has(FaultKind::closure) && !auditor_.holdings().absent().empty())
    limit = absent_host_returns_within;
  if (limit == 0s) return;
  bool was_low = false;
  while (std::ranges::any_of(cluster_.hosts(), has_full_disk) || !cluster_.is_equal()) {
    was_low |= std::ranges::any_of(cluster_.hosts(), has_low_disk);
    if (was_low) limit = full_disk_recovers_within;
    if (timeline_.time() >= healed + limit) {
      logbook_.add(
          {{was_low ? Invariant::full_disks_recover_unaided : Invariant::hosts_recover_unaided,
            std::format("not within {:.0f} s: {}", seconds_of(limit),
                        cluster_.what_differs().value_or("a disk is full"))}});
      break;
    }
    timeline_.run_until(timeline_.time() + 700ms);  // Not a multiple of any other period.
    // The loser of a conflict may have stayed as a sibling.
    make_live_data_fit();
  }
  logbook_.stats().recovered_after = timeline_.time() - began;
  // The undo at the end of the run brings deleted values back.
  if (plan_.may_run_out_of_space()) {
    for (const auto& host : cluster_.hosts()) host->set_disk_size({});
  }
}

}
