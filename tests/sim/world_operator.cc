// What the operator does: lets hosts in, and forgets ids that no host uses any more. The operator
// sees what `starling status` and `starling members` show on each host, and types what they advise.

#include <algorithm>
#include <chrono>
#include <deque>
#include <format>
#include <map>
#include <optional>
#include <ranges>
#include <set>
#include <string>
#include <tuple>
#include <utility>

#include "sim/agreement.h"
#include "sim/world.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;

constexpr core::Duration looks_every = 4s;
constexpr core::Duration order_again_after = 2s;  // After a command that failed.
constexpr core::Duration meet_again_after = 8s;

}

// An invitation must name an address that everybody can dial, in the cluster that is to remain.
bool World::can_invite(std::size_t host) const {
  return plan_.is_open_to_all(host) && !founders_.contains(host) && leaving_ != host;
}

// A member of the cluster as the operator sees it: a host that is neither forgotten nor joining,
// with a horizon if any has one (others do not know which deletes were purged), and with most
// links.
std::optional<std::size_t> World::home() const {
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
void World::recover() {
  forget_forged_ids();
  invite_missing();
  adopt_fullest();
  unite_clocks();
}

// All dates are right, but some nodes are still apart. Moving forward sets no write aside, so the
// operator runs `starling node clock follow` on the hosts that are behind.
void World::unite_clocks() {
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
bool World::invite(std::size_t host) {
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

void World::invite_founder(std::size_t host) {
  if (!founders_.contains(host)) return;
  const auto through = home();
  if (through && cluster_.is_ready(host) && network_.is_path_open(host, *through))
    join_again(host, *through);
  timeline_.after(order_again_after, [this, host] { invite_founder(host); });
}

// Each host lists the peers that it cannot link to, with what to type. Of two hosts that refuse
// each other, the one that is not linked to home() joins again.
void World::follow_advice() {
  timeline_.after(looks_every, [this] { follow_advice(); });
  const auto through = home();
  if (!through) return;
  unite_rosters(*through);
  std::set<std::size_t> refused;
  for (std::size_t i = 0; i < cluster_.hosts().size(); ++i) {
    const auto status = cluster_.at(i).status();
    if (!status) continue;
    for (const auto& peer : status->refused_peers) {
      const auto known = cluster_.host_of_address().find(peer.address);
      if (known == cluster_.host_of_address().end() || !peer.reason.contains("starling join"))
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
bool World::is_distant_member(std::size_t host, std::size_t through) {
  const auto ours = cluster_.at(host).status();
  return ours->is_large && !cluster_.at(host).node().neighbours().empty() &&
         ours->roster_hash == cluster_.at(through).status()->roster_hash;
}

// Whether `host` shows the other one as alive.
bool World::sees(std::size_t host, std::size_t other) {
  const auto id = cluster_.at(other).id();
  const auto status = cluster_.at(host).status();
  return std::ranges::any_of(status->members, [&](const node::MemberStatus& member) {
    return member.id == id && member.state == membership::MemberState::alive;
  });
}

// If every host that can be dialled has a new address, the operator expects problems, and looks for
// the hosts to which no chain of links leads.
std::set<std::size_t> World::stranded_hosts(std::size_t through) {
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
void World::invite_missing() {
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
              cluster_.at(from.index()).reply_to(operator_id, cluster_.next_ticket()), to.place()});
      continue;
    }
    is_done = false;
    logbook_.tell(std::format("host {} is missing, and told to join through {}", i, *through));
    join_again(i, *through);
  }
  if (!is_done) timeline_.after(meet_again_after, [this] { invite_missing(); });
}

void World::join_again(std::size_t host, std::size_t through) {
  // With --force, if `join` asks for it.
  if (!cluster_.at(host).join(cluster_.at(through))) return;
  auditor_.excuse_purged(cluster_.book_of(host));
  founders_.erase(host);
}

// Both sides warn of separate rosters. The hosts that are not on the side of `through` join it.
void World::unite_rosters(std::size_t through) {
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
void World::prepare_removal() {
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

void World::remove_leaving_host() {
  const auto host = *std::exchange(leaving_, std::nullopt);
  logbook_.tell(std::format("host {} leaves", host));
  cluster_.expect_one_less();
  const auto remove = [this, host] {
    take_down(host, FaultKind::stop);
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
void World::forget_retired() {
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
      if (is_out_of_reach(i)) continue;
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
void World::look_for_intruder(const std::string& notice) {
  constexpr std::string_view advice = "run starling cluster forget ";
  const auto at = notice.find(advice);
  if (at == notice.npos || !notice.contains("joined with a key of this node")) return;
  const auto id = core::from_hex(notice.substr(at + advice.size(), 16));
  if (!id || cluster_.is_held({*id})) return;
  retire({*id});
  timeline_.after(order_again_after, [this] { forget_retired(); });
}

// ---- lost data ----------------------------------------------------------------------------------

// No member is current any more, because disks and ids were lost. The operator declares the host
// with the most data complete. The last current host may still join again, so the operator looks
// several times.
void World::adopt_fullest(int looks) {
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

}
