#include "reports/findings.h"

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <map>
#include <optional>
#include <ranges>
#include <string_view>

#include "core/hybrid_clock.h"
#include "core/key.h"
#include "membership/roster.h"
#include "node/api/options.h"
#include "reports/pairs.h"
#include "reports/satellites/own_state.h"
#include "stability/date.h"

namespace starling::reports {
namespace {

using membership::MemberState;
using node::MemberStatus;
using node::Status;
using policy::Check;
using policy::Facts;
using Findings = std::vector<Finding>;

// Of one topic. A large cluster must not fill the screen; `starling members` lists all.
constexpr std::size_t rows_max = 8;
// Long enough for a restart or an upgrade.
constexpr std::chrono::minutes restart_grace{2};
// Longer than a weekend with the host switched off.
constexpr std::chrono::hours long_gone{4 * 24};

std::string plural(std::uint64_t count, std::string_view one, std::string_view many) {
  return std::to_string(count) + " " + std::string{count == 1 ? one : many};
}

using node::span_text;

std::string span_text(core::Duration duration) { return span_text(core::ms_of(duration)); }

bool fails(Check check, const Facts& facts) {
  return judge(check, facts).result == policy::Result::fail;
}

// A member as a word that can be pasted into a shell: its id if the name is not one, or not its
// own.
std::string called(const MemberStatus& member, const Status& status) {
  const auto namesakes = std::ranges::count(status.members, member.name, &MemberStatus::name);
  const auto is_plain = [](char byte) {
    return (byte >= '0' && byte <= '9') || (byte >= 'A' && byte <= 'Z') ||
           (byte >= 'a' && byte <= 'z') || byte == '.' || byte == '_' || byte == '-';
  };
  const bool is_word = !member.name.empty() && !member.name.starts_with('-') &&
                       std::ranges::all_of(member.name, is_plain);
  return namesakes == 1 && is_word ? member.name : core::to_text(member.id);
}

Finding writes(const Status& status) {
  if (status.awaits_cluster()) {
    return {"node", Level::failure, status.name + " is " + status.first_sync_text(),
            "start an existing member, or all founders of a new cluster; check that [peers] token, "
            "seeds and founders match on all nodes"};
  }
  if (!status.denying_seed.empty()) {
    return {"node", Level::failure, status.name + " " + impostor_text(status.denying_seed),
            impostor_advice};
  }
  if (!status.join_problem.empty()) {
    return {"node", Level::failure,
            status.name + " cannot join automatically: " + status.join_problem,
            "check token and seeds under [peers]; or run starling invite on a member, and starling "
            "join --keep-data INVITATION here"};
  }
  if (status.readiness == node::Readiness::leaving) {
    return {"node", Level::failure, status.name + " is leaving the cluster and is refusing writes",
            "wait; it will accept writes again if no member takes over its data"};
  }
  if (status.readiness == node::Readiness::left) {
    return {"node", Level::failure, status.leave.text,
            "stop this node; to rejoin, run starling invite on a member, and starling join "
            "--keep-data INVITATION here"};
  }
  if (status.forgotten_by) {
    // This node cannot tell which side the operator regards as the cluster.
    const auto member = std::ranges::find(status.members, status.forgotten_by, &MemberStatus::id);
    const auto name = member == status.members.end() ? core::to_text(status.forgotten_by)
                                                     : called(*member, status);
    return {"node", Level::failure,
            status.name +
                (status.is_ready() ? " can reach most members, but " : " is not ready: ") + name +
                " has forgotten it",
            "run starling invite there, and starling join --keep-data INVITATION here; only if "
            "that host should leave instead: starling cluster forget " +
                name + " --expel"};
  }
  if (status.readiness == node::Readiness::clock_off) {
    return {"node", Level::failure, status.name + " is serving clients, but is not in sync",
            "see the clock check"};
  }
  if (!status.is_ready() && !status.is_catching_up()) {
    return {"node", Level::failure,
            status.name + " is not serving clients yet: " + status.why_not_ready(),
            "wait; starling status shows when it is ready"};
  }
  if (!status.refuses_writes.empty()) {
    const auto why = status.write_refusal;
    return {"node", Level::failure, status.name + " is refusing writes: " + status.refuses_writes,
            why == replica::Refusal::disk_full ? "see the disk check"
            : why == replica::Refusal::rules
                ? "starling health --spec"
                : "wait; starling status shows when it accepts writes"};
  }
  if (status.is_catching_up()) {
    return {"node", Level::warning, status.name + " is not ready yet: " + status.why_not_ready(),
            "wait; starling status shows when it is ready"};
  }
  return {"node", Level::ok, status.name + " is serving clients, up " + span_text(status.uptime)};
}

bool is_away(const MemberStatus& member) {
  return member.state == MemberState::dead || member.state == MemberState::left;
}

// Whether the member shut down cleanly and is overdue. It may be running again, but unreachable.
bool has_not_returned(const MemberStatus& member) {
  return member.state == MemberState::left && member.is_in_roster &&
         (!member.heard_ago || *member.heard_ago >= restart_grace);
}

// Whether this node is in contact with more than half of the roster, or with the half that has the
// smallest id. At most one side of a partition is, because hosts that join a minority get no vote.
bool reaches_majority(const Status& status) {
  std::ptrdiff_t lead = 0;
  std::map<core::NodeId, bool> reached;
  for (const auto& member : status.members) {
    if (!member.is_in_roster) continue;
    const bool is_proven = member.is_linked || member.is_equal();
    const bool is_reached = member.is_self || (member.state == MemberState::alive && is_proven);
    if (is_reached && !member.counts_for_majority) continue;
    reached[member.id] = is_reached;
    lead += is_reached ? 1 : -1;
  }
  return lead > 0 || (lead == 0 && !reached.empty() && reached.begin()->second);
}

// Whether no node has heard from the member for days.
bool is_long_silent(const MemberStatus& member, const Status& status) {
  if (!is_away(member)) return false;
  if (member.heard_ago && *member.heard_ago >= long_gone) return true;
  // This node may have started since. All members remember what that one has acknowledged, and it
  // would have acknowledged more if it had been there while deletes waited for it.
  const auto& held = status.held_by;
  if (!held || held->id != member.id || held->acknowledged == core::Cut{}) return false;
  const auto now = status.hlc.ms() / 1000;
  const auto silent = std::chrono::seconds{now - std::min(now, held->acknowledged.second)};
  return silent >= long_gone;
}

// Until a member has admitted its new id, a node cannot know whether the members have removed the
// old one. If they have, forgetting that id would put its unsent writes on the rescue list.
bool is_own_former_id(const MemberStatus& member, const Status& status) {
  return status.is_joiner && member.id == status.former_origin;
}

// Whether the silence of other members may be this host's fault. A spoke's links within its own
// site do not show that the site's line works.
bool may_be_cut_off(const Status& status) {
  const bool is_spoke = status.members.front().role == membership::Role::spoke;
  return std::ranges::none_of(status.members, [&](const MemberStatus& member) {
    if (!is_spoke) return member.is_linked;
    // A distant member is shown as alive only while a neighbour, such as a gateway, leads to a hub.
    return member.is_distant
               ? member.state == MemberState::alive
               : member.is_linked && membership::acting_role(member.role) == membership::Role::hub;
  });
}

std::string advice_about_absent(const MemberStatus& member, const Status& status) {
  const std::string name = called(member, status);
  if (is_long_gone(member, status))
    return "only if it is gone for good: starling cluster forget " + name;
  if (member.state == MemberState::dead && may_be_cut_off(status)) {
    return "this host may be the one that is cut off; check its network first, and then whether " +
           name + " is running";
  }
  return "start or reconnect the host; it will catch up automatically";
}

// What happens if nobody follows the advice. See membership/removal_policy.h.
std::string outlook_for_absent(const MemberStatus& member, const Status& status) {
  if (!status.removes_automatically) return "";
  // removals() explains these.
  if (!status.overdue_without_quorum.empty()) return "";
  if (std::ranges::contains(status.overdue_without_hub, member.id)) return "";
  return ". Otherwise a majority removes it automatically once it has been offline for 7 days and "
         "holds back twice keep_deletes_bytes, or sooner if a disk runs low; it can then still "
         "rejoin by itself";
}

std::string outlook_for_stuck(const Status& status) {
  if (!status.removes_automatically) return "";
  return ". Otherwise, if deleted and expired data is the cause, the cluster removes a member "
         "after "
         "about ten minutes, purges that data, and lets the member rejoin";
}

// All hosts may have got new addresses at once. Members on one local network then find each other.
void look_for_others(const Status& status, Findings& findings) {
  if (status.members.size() <= 1) return;
  auto level = Level::warning;
  for (const auto& member : status.members) {
    if (member.is_self) continue;
    // Without its neighbours, this node can only suspect the members behind them.
    const bool is_unknown = member.is_distant && member.state == MemberState::suspect;
    if (member.is_linked || !(is_away(member) || is_unknown)) return;
    if (member.state == MemberState::dead || has_not_returned(member)) level = Level::failure;
  }
  std::string fix =
      "check this host's network, and that the other members are running; if addresses have "
      "changed, run starling cluster meet ADDRESS here with a member's current address, such as "
      "10.0.0.4:7381";
  // After a restart, a hub may not know its role.
  if (membership::permanent_role(status.members.front().role) != membership::Role::spoke) {
    fix +=
        "; if the members are behind NAT, run that command on each of them instead, with this "
        "host's address, until it succeeds";
  }
  // Anyone can cause a refusal, so the advice must not point to the refused host.
  if (std::ranges::any_of(status.refused_peers, &node::RefusedPeer::was_dialled)) {
    fix +=
        "; if the members were replaced while this host was offline, run starling invite on one of "
        "your current members, then starling join --keep-data on this host";
  }
  findings.push_back({"member", level, "no other member is reachable", fix});
}

// "edge-b, edge-c, edge-d and 4 more"
template <typename Predicate>
std::string names_of_those(const Status& status, Predicate is_meant) {
  constexpr std::size_t named_max = 3;
  std::string names;
  std::size_t count = 0;
  for (const auto& member : status.members) {
    if (member.is_self || is_own_former_id(member, status)) continue;
    if (!std::invoke(is_meant, member) || ++count > named_max) continue;
    names += (names.empty() ? "" : ", ") + called(member, status);
  }
  if (count > named_max) names += " and " + std::to_string(count - named_max) + " more";
  return names;
}

void members(const Status& status, Findings& findings) {
  const auto alive = std::ranges::count(status.members, MemberState::alive, &MemberStatus::state);
  const auto summary = fmt::format("{} of {} members are alive", alive, status.members.size());
  const auto first = findings.size();
  std::size_t shown = 0;
  for (const auto& member : status.members) {
    if (member.is_self || is_own_former_id(member, status)) continue;
    if (member.state == MemberState::alive || member.state == MemberState::left ||
        ++shown > rows_max) {
      continue;
    }
    const auto silence = member.heard_ago ? "for at least " + span_text(*member.heard_ago)
                                          : "since this node started";
    const bool is_dead = member.state == MemberState::dead;
    // No suspicion lasts this long, unless this node is cut off from the member's neighbours.
    const bool is_unknown = member.is_distant && member.heard_ago > std::chrono::minutes{1};
    const auto* const advice =
        is_unknown ? "this node only hears about it through other members, and may be cut off from "
                     "them; check this host's network first"
                   : "wait a few seconds; it may just be slow";
    findings.push_back({"member", is_dead ? Level::failure : Level::warning,
                        fmt::format("{} at {} has not responded {}", called(member, status),
                                    member.address, silence),
                        is_dead ? advice_about_absent(member, status) : advice});
  }
  // identity() reports namesakes, because one of them is usually a host's old id.
  const auto stopped = names_of_those(status, [&](const MemberStatus& member) {
    return has_not_returned(member) &&
           std::ranges::count(status.members, member.name, &MemberStatus::name) == 1;
  });
  if (!stopped.empty()) {
    findings.push_back({"member", Level::warning, stopped + " shut down and did not reconnect",
                        "start or reconnect each host; it will catch up automatically"});
  }
  const auto restarting = names_of_those(status, [](const MemberStatus& member) {
    return member.state == MemberState::left && member.is_in_roster && !has_not_returned(member);
  });
  if (!restarting.empty()) {
    findings.push_back({"member", Level::ok,
                        (findings.size() == first ? summary + "; " : "") + restarting +
                            " just shut down and may be restarting"});
  }
  if (findings.size() == first) findings.push_back({"member", Level::ok, summary});
  if (shown <= rows_max) return;
  findings.insert(findings.begin() + static_cast<std::ptrdiff_t>(first),
                  {"member", Level::failure, summary, "starling members"});
}

void removals(const Status& status, Findings& findings) {
  const bool has_quorum = status.overdue_without_quorum.empty();
  const auto& ids = has_quorum ? status.overdue_without_hub : status.overdue_without_quorum;
  const auto overdue = names_of_those(status, [&](const MemberStatus& member) {
    return std::ranges::binary_search(ids, member.id);
  });
  if (!overdue.empty()) {
    findings.push_back({"roster", Level::warning,
                        "forget_after cannot remove " + overdue + ": this node can reach " +
                            (has_quorum ? "no member that they could connect to in order to rejoin"
                                        : "no majority and has not seen a handover, so they may "
                                          "still be running elsewhere"),
                        "start or reconnect those hosts; only if you know that a host was "
                        "destroyed or retired: starling cluster forget NODE"});
  }
  constexpr auto limit = membership::forgotten_max_for(stability::RemovalReason::absent);
  if (status.forgotten_ids < limit * 3 / 4) return;
  const bool is_full = status.forgotten_ids >= limit;
  findings.push_back(
      {"roster", is_full ? Level::failure : Level::warning,
       fmt::format("this cluster has forgotten {} ids; forget_after and leave {} at {}, and forget "
                   "stops at {}",
                   status.forgotten_ids, is_full ? "stopped working" : "stop working", limit,
                   membership::forgotten_max),
       "preserve data directories across restarts; to clear the list, move the data "
       "to a new cluster with starling kv export and starling kv import"});
}

void returnable(const Status& status, Findings& findings) {
  for (const auto& host : status.returnable | std::views::take(rows_max)) {
    findings.push_back({"roster", Level::ok,
                        host.name +
                            " was removed automatically, because it was offline or a disk was "
                            "full, and will rejoin by itself; to "
                            "prevent that: starling cluster forget " +
                            core::to_text(host.id)});
  }
  if (status.returnable.size() <= rows_max) return;
  findings.push_back(
      {"roster", Level::ok,
       plural(status.returnable.size() - rows_max, "more removed host", "more removed hosts") +
           " may rejoin"});
}

void upgrade(const Status& status, Findings& findings) {
  const auto& ids = status.awaited_upgrades;
  if (ids.empty()) return;
  auto names = names_of_those(status, [&](const MemberStatus& member) {
    return std::ranges::binary_search(ids, member.id);
  });
  if (names.empty()) names = core::to_text(ids.front());
  findings.push_back({"roster", Level::warning,
                      "the upgrade to release 0.5 is waiting for " + names +
                          "; until then, expired collections keep their values, and an absent or "
                          "full member can fill the other disks",
                      "upgrade and start those hosts; only if you know that a host was destroyed "
                      "or retired: starling cluster forget NODE"});
}

// A full disk implies that the member is low on space and refuses writes.
bool is_implied(membership::Condition flag, const MemberStatus& member) {
  return (member.condition & membership::condition::disk_full) != 0 &&
         (flag == membership::condition::disk_low || flag == membership::condition::refuses_writes);
}

// What the members say about themselves. data() has those that differ.
void conditions(const Status& status, Findings& findings) {
  for (const auto& [flag, problem] : problem_codes) {
    if (flag == membership::condition::differs || flag == membership::condition::uncompared)
      continue;
    const auto names = names_of_those(status, [&](const MemberStatus& member) {
      return member.state == MemberState::alive && (member.condition & flag) != 0 &&
             !is_implied(flag, member);
    });
    if (names.empty()) continue;
    const bool is_rescue = flag == membership::condition::has_unsent_rescued;
    findings.push_back({"member", Level::warning,
                        names + " reported a problem: " + api::Code{problem}.text,
                        is_rescue ? "on that host: starling conflicts rescue list"
                                  : "on that host: starling doctor"});
  }
}

// Which packets pass to the other members. Only a member without any link lacks something.
void network(const Status& status, Findings& findings) {
  const auto tcp = names_of_those(status, &MemberStatus::is_tcp_blocked);
  if (!tcp.empty()) {
    const auto& address = status.members.front().address;
    const auto port = address.substr(address.rfind(':') + 1);
    findings.push_back({"network", Level::warning,
                        "UDP reaches " + tcp +
                            ", but TCP does not, so data is relayed by other members or delayed",
                        "open TCP port " + port + " between the hosts, in at least one direction"});
  }
  const auto udp = names_of_those(status, &MemberStatus::is_udp_blocked);
  if (!udp.empty()) {
    findings.push_back(
        {"network", Level::ok,
         "UDP does not reach " + udp +
             ", so all traffic uses TCP, which adds about 200 bytes per second on each node"});
  }
  const auto far = names_of_those(status, [&](const MemberStatus& member) {
    return !status.is_large && member.is_distant && member.state == MemberState::alive;
  });
  if (!far.empty()) {
    findings.push_back(
        {"network", Level::ok, "other members relay traffic between this node and " + far});
  }
  if (!tcp.empty() || !udp.empty() || !far.empty()) return;
  // A blocked port can be the reason why a member does not respond.
  const bool reaches_all = std::ranges::all_of(status.members, [](const MemberStatus& member) {
    return member.is_self || !member.is_in_roster ||
           (member.state == MemberState::alive && (member.is_linked || member.is_distant));
  });
  if (reaches_all && std::ranges::any_of(status.members, &MemberStatus::is_linked))
    findings.push_back({"network", Level::ok, "no ports appear to be blocked between members"});
}

// The cluster cannot tell whose traffic is free, so it does not choose a hub by itself.
void metered_mesh(const Status& status, Findings& findings) {
  constexpr std::size_t idle_megabytes_per_month = 50;
  const auto links = status.metered_mesh_links;
  if (links < 2) return;
  findings.push_back(
      {"network", Level::warning,
       fmt::format("this node sends each write over {} metered links, which use about {} MB a "
                   "month when idle",
                   links, links * idle_megabytes_per_month),
       fmt::format("under [peers], set role = \"hub\" on a host whose traffic is free and role = "
                   "\"spoke\" on the metered ones, and restart them; each spoke then has one "
                   "link, and saves about {} MB a month",
                   (links - 1) * idle_megabytes_per_month)});
}

// If not, live data or another program has filled the disk, however many records are dead.
bool would_purge_make_space(const Status& status) {
  // A full disk accepts writes again at a quarter above its reserve.
  const auto margin = status.disk_reserve_bytes / 4;
  if (status.dead_bytes <= margin) return false;
  return status.disk_free_bytes + status.dead_bytes > status.disk_reserve_bytes + margin;
}

// For the checks that fail because this node lacks space. If it needs a purge, they must not
// contradict the disk check, which explains how to get one.
std::string advice_about_space(const Status& status, const std::string& usual_advice) {
  if (status.satellite) return usual_advice;
  if (!status.is_disk_low && !status.is_disk_full) return usual_advice;
  return would_purge_make_space(status) ? "see the disk check of starling doctor" : usual_advice;
}

// What to do about a living member that is not equal.
std::string advice_about_unequal(const MemberStatus& member, const Status& status) {
  const auto there = "on " + called(member, status) + ": ";
  const auto diff = "starling diff " + called(member, status);
  if (status.is_frozen) return "starling node thaw; to list the keys: " + diff;
  if (member.is_frozen)
    return fmt::format("{}starling node thaw; on {}, to list the keys: {}", there, status.name,
                       diff);
  if (member.sync_problem == node::SyncProblem::no_space)
    return advice_about_space(status, "free up space on the disk that holds data_dir");
  if (member.sync_problem == node::SyncProblem::no_space_there)
    return there + "free up space on the disk that holds data_dir (starling doctor shows the path)";
  if (member.sync_problem == node::SyncProblem::other_clock) return "see the clock check";
  return member.differs ? diff : there + "starling doctor";
}

Finding unequal(const MemberStatus& member, const Facts& facts, const Sights& sights) {
  auto text = called(member, facts.node) +
              (member.differs ? " differs"
                              : " has not been compared for " + span_text(member.unproven_for));
  const auto difference = sights.differences.find(member.id);
  if (member.differs && difference != sights.differences.end()) {
    const auto& found = difference->second;
    text += " in " + (found.keys == 0 && found.invisible > 0
                          ? plural(found.invisible, "key", "keys") + ", invisible to clients"
                          : plural(found.keys, "key", "keys"));
  }
  if (member.differs && member.equal_at) {
    text += ", out of sync for " + span_text(judge(Check::staleness, facts, member).value);
  }
  if (facts.node.is_frozen) {
    text += member.is_frozen ? "; it is frozen, and so is this node" : "; this node is frozen";
  } else if (member.is_frozen) {
    text += "; it is frozen";
  } else if (member.sync_problem != node::SyncProblem::none) {
    text += ": " + std::string{node::text_of(member.sync_problem)};
  }
  return {"data",
          member.unproven_for >= node::limits::unproven_max ? Level::failure : Level::warning, text,
          advice_about_unequal(member, facts.node)};
}

// A member without a link is only compared on request, so a write that was in transit then still
// shows as a difference. If a difference lasts, the member reports it or its proof becomes overdue.
bool may_only_lag(const MemberStatus& member, const Status& status) {
  return !member.is_linked && !member.is_frozen && !status.is_frozen &&
         (member.condition & membership::condition::differs) == 0;
}

void data(const Facts& facts, const Sights& sights, Findings& findings) {
  const auto& status = facts.node;
  std::vector<const MemberStatus*> shown;
  std::size_t equal = 0;
  std::size_t others = 0;
  for (const auto& member : status.members) {
    if (member.is_self || member.state != MemberState::alive) continue;
    ++others;
    if (member.is_equal()) {
      ++equal;
    } else if ((member.differs && !may_only_lag(member, status)) ||
               member.unproven_for > node::limits::equality_counts_for) {
      shown.push_back(&member);
    }
  }
  std::ranges::stable_partition(shown, [](const MemberStatus* member) {
    return member->unproven_for >= node::limits::unproven_max;
  });
  for (const auto* const member : shown | std::views::take(rows_max))
    findings.push_back(unequal(*member, facts, sights));
  if (shown.size() > rows_max) {
    findings.push_back(
        {"data", Level::warning,
         plural(shown.size() - rows_max, "more member differs", "more members differ") +
             " or cannot be compared",
         "starling members"});
  }
  if (!shown.empty()) return;
  if (status.members.size() <= 1)
    return findings.push_back({"data", Level::ok, "there is no other member to compare with"});
  if (equal == 0) return;
  const auto some = std::to_string(equal) + " of " + plural(others, "live member", "live members");
  const bool has_distant = std::ranges::any_of(status.members, [](const MemberStatus& member) {
    return member.is_distant && member.is_equal();
  });
  auto text = status.is_large || has_distant ? some + " are in sync with their neighbours"
                                             : "in sync with " + some;
  if (equal < others) text += "; " + std::to_string(others - equal) + " not compared yet";
  findings.push_back({"data", Level::ok, text});
}

void refused(const Status& status, Findings& findings) {
  for (const auto& peer : status.refused_peers | std::views::take(rows_max)) {
    const auto name = peer.name.empty() ? "" : peer.name + " at ";
    // This node needs no link to a host that has left or was removed.
    const bool is_forgotten = peer.code == node::LinkRefusal::forgotten && !peer.is_by_peer;
    const bool is_needed = peer.was_dialled && !is_forgotten;
    const bool rejoins = peer.code == node::LinkRefusal::return_later;
    findings.push_back(
        {"refused", is_needed ? Level::failure : Level::warning,
         "no link to " + name + peer.address + ": " + peer.reason + node::retry_text(peer.retry_in),
         rejoins
             ? "wait; if this lasts, run starling doctor on a member to see what blocks the purge"
             : "fix the cause given in this message"});
  }
  if (status.refused_peers.empty())
    findings.push_back({"refused", Level::ok, "no peers have been refused"});
}

// "400 ms ahead of", "9 h behind"
std::string offset_text(std::int64_t offset_ms) {
  const auto ms = std::abs(offset_ms);
  return (ms < 10'000 ? std::to_string(ms) + " ms" : span_text(ms)) +
         (offset_ms > 0 ? " ahead of" : " behind");
}

// This host's wall clock minus the true time; none without a source.
std::optional<std::int64_t> wall_error_ms(const Status& status) {
  if (!status.has_time_source) return std::nullopt;
  return status.date_lead_ms - status.clock_lead_ms;
}

// The later of two sources wins, so a clock that is a few minutes behind may be the correct one.
bool may_be_outvoted(std::int64_t error_ms) {
  return -core::limits::clock_near_ms <= error_ms && error_ms < -core::limits::clock_close_ms;
}

std::string wall_error_text(const std::string& host, std::int64_t error_ms) {
  return "the clock on " + host + " is " + offset_text(error_ms) +
         (may_be_outvoted(error_ms) ? " the cluster's time"
                                    : " the time that NTP gives the cluster");
}

std::string advice_about_wall_error(std::int64_t error_ms) {
  const std::string advice =
      "run NTP on that host; check it with chronyc tracking or timedatectl status";
  if (!may_be_outvoted(error_ms)) return advice;
  return advice +
         ". If its time is right, another member's clock is ahead, or was within the last hour: "
         "starling members shows the offsets";
}

// Empty unless the node subtracts an earlier error from the wall clock, without a source to check.
std::string assumed_error_text(const Status& status) {
  const auto assumed_ms = status.date_lead_ms - status.clock_lead_ms;
  if (status.has_time_source || assumed_ms <= core::limits::clock_jump_ms) return {};
  return "this node assumes that the clock on this host is still " + span_text(assumed_ms) +
         " ahead, as it was earlier; if it is not, new TTLs end that much early";
}

std::optional<Finding> clock(const Facts& facts) {
  const auto& status = facts.node;
  if (const auto* const member = status.member_apart()) {
    const auto& gap = *member->clock_gap;
    const auto name = called(*member, status);
    const auto where = gap.is_ours ? "" : " on " + name;
    if (!gap.ends_by_itself()) {
      return Finding{"clock", Level::failure, gap.text(name),
                     "run timedatectl status on both hosts and correct whichever date is "
                     "wrong; if the times still differ: starling node clock --help"};
    }
    return Finding{
        "clock", gap.is_ours ? Level::failure : Level::warning, gap.text(name),
        "wait; its writes will arrive then. Meanwhile, new keys with a short TTL look expired on "
        "that "
        "node. If timedatectl status" +
            where + " shows \"RTC in local TZ: yes\", run timedatectl set-local-rtc 0 there"};
  }
  if (status.date_lead_ms > core::limits::clock_jump_ms)
    return Finding{"clock", Level::warning, status.lead_text(),
                   "wait; TTLs that were set earlier last longer until then"};
  if (auto text = assumed_error_text(status); !text.empty()) {
    return Finding{"clock", Level::warning, std::move(text),
                   "let this host reach its time server, or a member that has one"};
  }
  const auto judged = judge(Check::clock, facts);
  if (status.satellite) return std::nullopt;  // See satellite::Shortfall::clock_ahead.
  if (status.members.size() <= 1)
    return Finding{"clock", Level::ok, "no other clock to compare with"};
  if (!judged.about) return std::nullopt;
  const auto farthest = std::ranges::find(status.members, judged.about, &MemberStatus::id);
  const auto offset = *farthest->offset_ms;
  const auto name = called(*farthest, status);
  if (judged.result == policy::Result::pass) {
    // The offsets of unreachable members may be outdated.
    const bool is_recent = std::ranges::any_of(status.members, [](const MemberStatus& member) {
      return !member.is_self && member.state == MemberState::alive && member.offset_ms;
    });
    if (!is_recent) return std::nullopt;
    return Finding{"clock", Level::ok, fmt::format("largest offset {} ms, to {}", offset, name)};
  }
  if (const auto ours = wall_error_ms(status)) {
    const auto theirs = offset + *ours;
    const bool is_ours = std::abs(*ours) > std::abs(theirs);
    const auto error_ms = is_ours ? *ours : theirs;
    return Finding{"clock", Level::warning, wall_error_text(is_ours ? "this host" : name, error_ms),
                   advice_about_wall_error(error_ms)};
  }
  return Finding{"clock", Level::warning,
                 fmt::format("the clock on {} is {} this host's", name, offset_text(offset)),
                 "synchronise both clocks; check them with chronyc tracking or timedatectl status"};
}

std::string advice_about_disk(const Status& status) {
  if (status.satellite) {
    std::string advice =
        "delete other files from the disk that holds data_dir, or keys from the local "
        "databases; or remove prefixes from the scope, on a member";
    if (status.uploads && status.uploads->backlog.entries > 0)
      advice += ". The backlog also uses space until it is uploaded: see the uploads check";
    return advice;
  }
  if (!would_purge_make_space(status)) {
    return "delete other files from the disk that holds data_dir, or delete keys (starling del "
           "KEY); drain queues and streams instead of deleting them: see \"The disk is full\" in "
           "the manual";
  }
  const std::string outlook = status.removes_automatically
                                  ? "the cluster then frees the space by itself"
                                  : "the cluster removes no full member by itself while "
                                    "forget_after is \"off\" or an upgrade is unfinished";
  return "tombstones or expired values are using the space, and can only be purged once every "
         "member is online and has space for the writes it missed: start any offline members "
         "(starling members); " +
         outlook + ", see \"Not enough space to purge\" in the manual";
}

// What the store needs decides the level, not the share that is free.
std::optional<Finding> disk(const Facts& facts, const std::string& data_dir) {
  const auto& status = facts.node;
  const auto judged = judge(Check::disk, facts);
  if (judged.result == policy::Result::unknown) return std::nullopt;
  const auto text = std::to_string(judged.value) + " % of the disk is free";
  const auto fix = advice_about_disk(status);
  const auto path = data_dir.empty() ? "" : " (data_dir is " + data_dir + ")";
  if (status.is_out_of_inodes) {
    return Finding{"disk", Level::failure, "the disk has no free inodes: writes are refused" + path,
                   "delete other files from the disk that holds data_dir; check df -i"};
  }
  if (status.is_disk_full)
    return Finding{"disk", Level::failure, text + ": writes are refused" + path, fix};
  if (status.is_disk_low)
    return Finding{"disk", Level::warning,
                   text + ": repair fetches only the records that fit" + path, fix};
  return Finding{"disk", Level::ok, text};
}

std::optional<Finding> data_permissions(const Measurements& from) {
  if (!from.daemon.is_data_dir_exposed) return std::nullopt;
  const auto& path = from.daemon.data_dir;
  return Finding{"data", Level::failure,
                 path + " is accessible to all users, and the node cannot restrict it",
                 fmt::format("chown {} {} && chmod o= {}", from.daemon.user, path, path)};
}

// Of the clients' connections.
Finding certificate(const Measurements& from, core::Now now) {
  constexpr std::int64_t day_ms = 24 * 60 * 60 * 1000;
  const auto& ends = from.daemon.certificate_ends;
  if (!ends) return {"certificate", Level::ok, "no TLS certificate is needed for clients"};
  const auto left = (ends->ms - now.wall.ms) / day_ms;
  const std::string fix = "replace the certificate file, then run: systemctl reload starlingd";
  if (ends->ms <= now.wall.ms) {
    return {"certificate", Level::failure, "the certificate for clients has expired", fix};
  }
  if (const auto& address = from.daemon.uncertified_address; !address.empty()) {
    return {"certificate", Level::warning,
            "the certificate for clients was created before this host had the address " + address,
            "have clients connect by host name; or delete clients.crt in data_dir, run systemctl "
            "reload starlingd, and distribute the new file to the clients"};
  }
  if (left >= 14) return {"certificate", Level::ok, "the certificate for clients is valid"};
  return {"certificate", Level::warning,
          "the certificate for clients expires in " +
              plural(static_cast<std::uint64_t>(left), "day", "days"),
          fix};
}

Finding memory(const Facts& facts) {
  const auto text = fmt::format("the process is using {} MiB, with a budget of {} MiB",
                                facts.resident_bytes >> 20, facts.memory_bytes >> 20);
  if (!fails(Check::memory, facts)) return {"memory", Level::ok, text};
  return {"memory", Level::warning, text,
          "increase the memory setting, or find the client that is using the memory: redis-cli "
          "client list"};
}

Finding horizon(const Measurements& from) {
  const auto& status = from.node;
  const auto& held = status.held_by;
  if (status.is_joiner) {
    return {"horizon", Level::warning,
            "this node has not found its cluster yet, so deletes cannot be purged",
            from.daemon.is_restored
                ? restored_advice
                : "start another member; if it has a new address: starling cluster meet ADDRESS"};
  }
  // A step of the horizon takes a while, and hosts restart: both are no reason to act.
  if (fails(Check::horizon, {status})) {
    return {"horizon", Level::warning,
            fmt::format("{} has blocked the purge of {} for {}", held->name,
                        plural(status.tombstones, "delete", "deletes"), span_text(held->held_for)),
            advice_about_holder(status)};
  }
  if (status.keep_deletes == core::Duration{})
    return {"horizon", Level::ok, "deletes are purged when all members have them"};
  return {"horizon", Level::ok,
          "deletes are kept for " + span_text(status.tombstone_window) +
              ", and until all members have them"};
}

Finding sync_state(const Status& status) {
  if (status.stall && status.stall->reason == node::SyncProblem::no_space) {
    return {"sync", Level::failure, "this node " + status.stall_text(),
            advice_about_space(
                status, "delete other files from the disk that holds data_dir, or enlarge it")};
  }
  if (status.stall && status.stall->reason == node::SyncProblem::refused)
    return {"sync", Level::warning, "this node " + status.stall_text(), "see the data check"};
  // The advice below would found a second cluster.
  if (status.awaits_cluster())
    return {"sync", Level::warning, "this node has no data yet", "see the node check"};
  if (status.first_sync) {
    return {"sync", Level::warning, "this node may be missing keys until its first sync finishes",
            "keep it connected to a ready member (to serve clients without one, set [resp] "
            "serve_while_loading); only if all ready members are lost: starling node adopt"};
  }
  if (status.is_current) return {"sync", Level::ok, "this node has not missed any purged deletes"};
  return {"sync", Level::warning,
          status.stall ? "this node " + status.stall_text()
                       : "this node is behind and will not send old records until it has caught up",
          "wait for the other members; only if no up-to-date member remains: starling node adopt"};
}

Finding frozen(const Status& status) {
  if (!status.is_frozen) return {"replication", Level::ok, "replication is enabled on this node"};
  return {"replication", Level::warning, "replication is paused because this node is frozen",
          "starling node thaw"};
}

Finding rescue(const Status& status) {
  if (status.rescued_records == 0)
    return {"rescue", Level::ok, "no records are waiting for a decision"};
  return {"rescue", Level::warning,
          plural(status.rescued_records, "record is waiting", "records are waiting") +
              " for your decision",
          "starling conflicts rescue list"};
}

Finding conflicts(const Status& status) {
  const auto text = plural(status.conflicts_last_hour, "write", "writes") +
                    " lost to a concurrent write in the last hour";
  if (!fails(Check::conflicts, {status})) return {"conflicts", Level::ok, text};
  return {"conflicts", Level::warning, text, "starling conflicts list --since 1h"};
}

Finding integrity(const Measurements& from) {
  const auto& counters = from.node.counters;
  if (counters.corrupt_records > 0) {
    return {"integrity", Level::warning,
            plural(counters.corrupt_records, "corrupt record was", "corrupt records were") +
                " found since startup; good copies are fetched from peers",
            "starling node verify; then check the disk: smartctl -a"};
  }
  if (counters.lost_below_horizon > 0) {
    return {"integrity", Level::warning,
            plural(counters.lost_below_horizon, "old record was", "old records were") +
                " missing from this node and recovered from peers",
            "check the disk (smartctl -a), and whether data_dir was replaced with an old copy"};
  }
  if (counters.counter_rollbacks > 0) {
    return {"integrity", Level::warning,
            plural(counters.counter_rollbacks, "counter update shows", "counter updates show") +
                " that a node ran on an old copy of its data; increments may be missing",
            "check the counters named in the log against your own records"};
  }
  if (from.daemon.files_in_quarantine > 0) {
    return {"integrity", Level::warning,
            plural(from.daemon.files_in_quarantine, "damaged store file was",
                   "damaged store files were") +
                " quarantined",
            "once all members are in sync again, delete the quarantine directory in data_dir"};
  }
  return {"integrity", Level::ok, "no damage was found"};
}

Finding voters(const VoterMetrics& metrics, const policy::Facts& facts) {
  const auto alive = fmt::format("voters with weight {} of {} are alive, and a decision needs {}",
                                 metrics.alive, metrics.total, metrics.needed);
  const auto lost = metrics.lost_keys == 0
                        ? ""
                        : "; " + plural(metrics.lost_keys, "voter has", "voters have") +
                              " lost the vote because of a new key, a new id or a removal";
  if (metrics.alive < metrics.needed) {
    return {"voters", Level::warning, alive + lost,
            "start the voters listed by starling policy voters; if they are lost: starling policy "
            "voters propose --start-over"};
  }
  if (metrics.lost_keys > 0)
    return {
        "voters", Level::warning, alive + lost,
        "on a voter, naming every member that should vote: starling policy voters propose NAME..."};
  if (metrics.untrusting == 0) return {"voters", Level::ok, alive};
  return {
      "voters", Level::warning,
      "members not protected by voting: " + policy::judge(policy::Check::voters, facts).evidence,
      "compare the output of starling policy voters here and on those members; wherever the "
      "decision is missing or outdated, run: starling policy voters trust HASH"};
}

// Some libraries hide the error, so the application may fail in silence.
Finding unsupported_commands(const Named& commands) {
  std::string list;
  for (const auto& [name, count] : commands)
    list += (list.empty() ? "" : ", ") + name + " (" + plural(count, "time", "times") + ")";
  return {"commands", Level::warning, "refused as unsupported in the last hour: " + list,
          "run starling redis COMMAND to see why; to clear this list and the client statistics: "
          "starling redis CONFIG RESETSTAT"};
}

// Tries to reach members behind NAT fail in a healthy cluster, too.
void add_proxy_finding(const Measurements& from, Findings& findings) {
  const auto& all = from.node.members;
  const bool is_cut_off = all.size() > 1 && std::ranges::none_of(all, &MemberStatus::is_linked);
  for (const auto& [address, why] : from.daemon.proxy_errors) {
    const auto member = std::ranges::find(all, address, &MemberStatus::address);
    if (!is_cut_off && (member == all.end() || !is_away(*member))) continue;
    return findings.push_back({"proxy", Level::warning,
                               fmt::format("cannot reach {} through {}", address, why),
                               "check [peers] proxy or https_proxy, and the proxy's log"});
  }
}

Finding identity(const Measurements& from) {
  const auto& status = from.node;
  if (from.daemon.is_restored) {
    return {"identity", Level::warning,
            "this node was restored from a backup and will not replicate until it joins a cluster",
            restored_advice};
  }
  if (status.counters.same_stamp_conflicts > 0) {
    return {"identity", Level::failure, "another node has written data using this node's id",
            "if data_dir was copied, delete the copy, then run starling join on that host"};
  }
  // A host that was moved or restored once or twice has fewer.
  constexpr std::size_t earlier_ids_of_pattern = 3;
  if (status.earlier_ids >= earlier_ids_of_pattern) {
    return {"identity", Level::warning,
            fmt::format("the data directory seems to be reset or copied at each boot: this host "
                        "has left {} ids behind, and the cluster can forget only {}",
                        status.earlier_ids,
                        membership::forgotten_max_for(stability::RemovalReason::absent)),
            fmt::format("move data_dir to a partition that keeps its contents across reboots{}",
                        status.has_host_id
                            ? ""
                            : "; if there is none, set host_id to the serial number of this "
                              "machine, so that the members remove its old ids immediately, "
                              "unless forget_after is \"off\"")};
  }
  if (status.former_origin) {
    const auto former = core::to_text(status.former_origin);
    if (status.is_joiner) {
      return {"identity", Level::warning,
              "this node is waiting to rejoin under a new id; it previously had the id " + former,
              "reconnect it to any member; it will rejoin automatically"};
    }
    return {"identity", Level::warning,
            "this store previously had the id " + former + ", which is still a member",
            "if no other host is using that id: starling cluster forget " + former};
  }
  std::map<std::string, int> names;
  for (const auto& member : status.members) {
    if ((member.state != MemberState::left || has_not_returned(member)) &&
        ++names[member.name] == 2) {
      return {"identity", Level::warning, "two members are called " + member.name,
              "if one replaced the other: starling cluster forget ID, using the old id from "
              "starling members; otherwise rename one of them in its configuration and restart it"};
    }
  }
  return {"identity", Level::ok, "node id " + core::to_text(status.id) + " is unique"};
}

// The first choice of a `prefer` rule: the id that it names, or the one that has succeeded it.
core::NodeId first_choice_of(const policy::Precedent& precedent, const Status& status) {
  const auto prefix = core::begin_of_user_keys(precedent.prefix, precedent.database);
  const auto named = precedent.rule.preferred.front();
  if (!status.conflict_rules) return named;
  const auto& rules = status.conflict_rules->by_prefix;
  const auto found = rules.find(prefix);
  if (found == rules.end() || found->second.preferred.empty()) return named;
  return found->second.preferred.front();
}

// A `prefer` rule names node ids, so it does not follow a host that is replaced or restored.
void stale_preferences(const policy::Precedents& precedents, const Status& status,
                       std::uint64_t now_ms, Findings& findings) {
  for (const auto& entry : precedents) {
    const auto& [id, precedent] = entry;
    if (precedent.rule.preferred.empty() || !precedent.is_in_force(now_ms)) continue;
    const auto node = first_choice_of(precedent, status);
    const auto member = std::ranges::find(status.members, node, &MemberStatus::id);
    if (member != status.members.end() && member->is_in_roster) continue;
    if (policy::effective_for(precedents, precedent, now_ms) != &entry) continue;
    return findings.push_back(
        {"rules", Level::warning,
         fmt::format("conflict rule {} prefers {}, which is no longer a member", id,
                     core::to_text(node)),
         "look up its prefix with starling conflicts rules list, and name the successor: starling "
         "conflicts rules add prefer --prefer MEMBER --prefix PREFIX"});
  }
}

// Its roster has only itself, so the findings about members would all pass without evidence.
Findings findings_of_satellite(const Measurements& from, core::Now now) {
  const auto facts = from.facts(now.wall);
  Findings findings{writes(from.node)};
  add_mirror_findings(from.node, *from.daemon.upstream, findings);
  for (const auto& finding :
       {clock(facts), disk(facts, from.daemon.data_dir), data_permissions(from)}) {
    if (finding) findings.push_back(*finding);
  }
  findings.insert(findings.end(), {memory(facts), certificate(from, now), integrity(from)});
  if (from.node.rescued_records > 0) findings.push_back(rescue(from.node));
  if (from.daemon.outlook != nullptr) add_findings(*from.daemon.outlook, findings);
  if (!from.daemon.unsupported.empty())
    findings.push_back(unsupported_commands(from.daemon.unsupported));
  return findings;
}

}

std::string impostor_text(const std::string& denying_seed) {
  return "may have joined a former member that poses as the cluster: its inviter did not prove the "
         "token, and the member at " +
         denying_seed + ", which does, has never heard of this node";
}

bool is_long_gone(const MemberStatus& member, const Status& status) {
  return is_long_silent(member, status) && reaches_majority(status);
}

std::string advice_about_holder(const Status& status) {
  const auto& held = status.held_by;
  if (!fails(Check::horizon, {status})) return "";
  const auto found = std::ranges::find(status.members, held->id, &MemberStatus::id);
  if (found == status.members.end()) return "see starling members";
  const auto& member = *found;
  if (member.is_self) {
    if (status.is_frozen) return "starling node thaw";
    if (status.is_disk_low || (status.stall && status.stall->reason == node::SyncProblem::no_space))
      return advice_about_space(status, "free up space on the disk that holds data_dir") +
             outlook_for_stuck(status);
    return "this node has not yet received all data from the other members; wait, and check "
           "starling members";
  }
  const auto name = called(member, status);
  if (is_away(member))
    return advice_about_absent(member, status) + outlook_for_absent(member, status);
  if (member.is_frozen) return "on " + name + ": starling node thaw";
  if (member.is_tcp_blocked) return "allow TCP traffic between the two hosts";
  if (member.sync_problem == node::SyncProblem::no_space ||
      member.sync_problem == node::SyncProblem::no_space_there)
    return advice_about_unequal(member, status) + outlook_for_stuck(status);
  if (member.differs)
    return fmt::format("on {}: starling diff {}; on {}: starling doctor", status.name, name, name);
  return "on " + name + ": starling doctor";
}

std::vector<core::Cut> lost_points(const node::HistoryStatus& status) {
  std::vector<core::Cut> lost;
  for (const auto& [cut, is_late, query_error] : status.points) {
    if (!is_late && query_error && query_error->kind == history::QueryError::Kind::beyond_reach)
      lost.push_back(cut);
  }
  return lost;
}

std::vector<Finding> findings_of(const Measurements& from, const Sights& sights, core::Now now) {
  if (from.is_satellite()) return findings_of_satellite(from, now);
  const auto& status = from.node;
  const auto facts = from.facts(now.wall);
  Findings findings{writes(status)};
  if (from.daemon.is_restored) {
    findings.push_back(identity(from));  // This, not the network, is why no member is reachable.
  } else {
    look_for_others(status, findings);
  }
  members(status, findings);
  conditions(status, findings);
  removals(status, findings);
  returnable(status, findings);
  upgrade(status, findings);
  network(status, findings);
  metered_mesh(status, findings);
  add_proxy_finding(from, findings);
  data(facts, sights, findings);
  refused(status, findings);
  for (const auto& finding :
       {clock(facts), disk(facts, from.daemon.data_dir), data_permissions(from)}) {
    if (finding) findings.push_back(*finding);
  }
  findings.insert(findings.end(),
                  {memory(facts), horizon(from), sync_state(status), frozen(status),
                   certificate(from, now), rescue(status), conflicts(status), integrity(from)});
  if (!from.daemon.is_restored) findings.push_back(identity(from));
  if (from.daemon.outlook != nullptr) add_findings(*from.daemon.outlook, findings);
  if (from.daemon.precedents != nullptr)
    stale_preferences(*from.daemon.precedents, status, core::hlc_of(now.wall).ms(), findings);
  if (sights.rules != nullptr) {
    for (const auto& [id, refusal] : sights.rules->refusals())
      findings.push_back({"rules", Level::warning,
                          fmt::format("this node has rejected version {} of {}",
                                      refusal.specification.version, id),
                          "starling health --spec " + id});
  }
  if (const auto& anchors = from.daemon.anchors;
      anchors && !anchors->problem.empty() && !from.daemon.is_restored)
    findings.push_back({"anchors", Level::warning, anchors->problem, anchors->advice});
  if (!from.daemon.unsupported.empty())
    findings.push_back(unsupported_commands(from.daemon.unsupported));
  add_queue_findings(from, now.instant, findings);
  if (from.daemon.voters && !from.daemon.is_restored)
    findings.push_back(voters(*from.daemon.voters, facts));
  if (from.daemon.satellites) findings.push_back(satellites_finding(*from.daemon.satellites));
  if (auto pairs = pairs_finding(status)) findings.push_back(*std::move(pairs));
  if (const auto lost = lost_points(status.history).size(); lost > 0) {
    findings.push_back({"history", Level::warning,
                        plural(lost, "restore point is", "restore points are") +
                            " no longer covered by this node's history",
                        "run starling history points here and on other members; if no member has "
                        "it: starling history points remove NAME"});
  }
  return findings;
}

std::string clock_problem_text(const node::Status& status) {
  if (auto text = status.clock_text(); !text.empty()) return text;
  if (status.date_lead_ms > core::limits::clock_jump_ms) return status.lead_text();
  if (!status.has_time_source) return assumed_error_text(status);
  const auto error_ms = wall_error_ms(status).value_or(0);
  return std::abs(error_ms) > core::limits::clock_close_ms ? wall_error_text("this host", error_ms)
                                                           : "";
}

}
