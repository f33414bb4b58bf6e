#include "sim/cluster.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <format>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "gossip/limits.h"
#include "node/limits.h"
#include "sim/agreement.h"
#include "wire/codec.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;

}

bool is_equal_to_all(const node::Status& status, core::Cut cut) {
  return std::ranges::all_of(status.members, [cut](const node::MemberStatus& member) {
    return member.is_self || !member.is_in_roster || member.equal_at >= cut;
  });
}

Cluster::Cluster(const Plan& plan, Timeline& timeline, Network& network, Trace& trace,
                 const Incidents& incidents, Logbook& logbook)
    : plan_{plan},
      timeline_{timeline},
      network_{network},
      trace_{trace},
      incidents_{incidents},
      logbook_{logbook},
      links_(plan.hosts + plan.spares + plan.thieves),
      dials_(links_.size()),
      addresses_had_(links_.size(), 1),
      members_{plan.hosts} {}

void Cluster::step_clock(std::size_t host, std::int64_t ms) {
  hosts_[host]->step_clock(ms);
  note_wall_lead(host);
}

void Cluster::note_wall_lead(std::size_t host) {
  wall_lead_ms_max_ = std::max(wall_lead_ms_max_, at(host).wall().ms - at(host).true_date().ms);
}

void Cluster::order(std::size_t host, node::LocalAdmin::Act act) {
  hosts_[host]->deliver(node::LocalAdmin{hosts_[host]->reply_to(operator_id, ticket_of(act)), act});
}

Contents Cluster::contents_of(std::size_t host) {
  Contents contents;
  for (auto& listed : at(host).everything().records) {
    contents.emplace(std::move(listed.key), std::move(listed.record));
  }
  return contents;
}

void Cluster::on_datagram(std::size_t to, std::size_t from, const core::Bytes& bytes) {
  trace_.add(bytes);
  auto datagram = at(to).unpack(bytes);
  if (!datagram) return logbook_.add(check_wire("a datagram", datagram.error().detail));
  if (!*datagram) return;
  at(to).deliver(node::DatagramReceived{at(from).location(), **std::move(datagram)});
}

// The id under which `host` is linked to `peer`. There is one link for each id, and none to the own
// id.
core::NodeId Cluster::linked_as(std::size_t host, std::size_t peer) const {
  const auto found =
      std::ranges::find(links_[host], peer, &std::pair<const core::NodeId, std::size_t>::second);
  return found == links_[host].end() ? core::NodeId{} : found->first;
}

core::Result<wire::Hello> Cluster::hear_hello(std::size_t host, std::size_t peer) {
  const wire::Hello hello{at(peer).id(), "n" + std::to_string(peer), at(peer).address(),
                          merkle::digest_version};
  return wire::decode_hello(wire::encode_hello(hello, at(peer).cluster()), at(host).cluster());
}

// As transport/link_pool.cc does.
void Cluster::on_refused(std::size_t host, std::size_t peer, node::LinkRefusal reason,
                         bool is_by_peer) {
  const auto id = at(peer).id();
  const bool is_copied = reason == node::LinkRefusal::copied;
  if (is_copied && (is_by_peer || id == at(host).id())) return at(host).deliver(node::CopyFound{});
  const auto link = links_[host].find(id);
  if (is_copied && link != links_[host].end()) {
    network_.drop_link(host, link->second, "two processes use copies of its data directory");
  }
  const bool is_member = is_copied || is_by_peer;
  node::PeerRefused refused{at(peer).location(), is_member ? id : core::NodeId{}, reason,
                            is_by_peer};
  if (is_copied) refused.keys = at(host).accepted_keys(at(peer)).keys;
  at(host).deliver(std::move(refused));
}

void Cluster::on_link_up(std::size_t host, std::size_t peer, std::uint64_t connection) {
  const auto heard = hear_hello(host, peer);
  if (!heard) return logbook_.add(check_wire("a hello", heard.error().detail));
  logbook_.tell(std::format("host {}: link to {} is up", host, peer));
  const bool has_dialled = network_.has_dialled(host, peer) && network_.can_dial(host, peer);
  const auto dialled = has_dialled ? at(peer).location() : membership::Address{};
  at(host).deliver(node::DialAnswered{dialled, heard->node});
  // If both have dialled, the transport reports both connections.
  if (has_dialled && network_.has_dialled(peer, host) && network_.can_dial(peer, host))
    at(host).deliver(node::DialAnswered{{}, heard->node});
  // If two hosts have the same id, the newer link replaces the older one.
  const auto [link, is_new] = links_[host].try_emplace(heard->node, peer);
  if (!is_new) {
    at(host).deliver(node::LinkDown{heard->node, "replaced by a newer connection"});
    const auto older = std::exchange(link->second, peer);
    if (older != peer) network_.drop_link(host, older, "replaced");
  }
  if (!at(host).is_up()) return;
  node::LinkUp up{heard->node, heard->address, heard->name};
  up.met_at = at(peer).location();
  up.path = network_.path_between(host, peer);
  open_channel(host, peer, connection);
  up.keys = proven_keys_[{host, peer}].keys;
  up.inviter = proven_keys_[{host, peer}].inviter;
  at(host).deliver(std::move(up));
}

void Cluster::open_channel(std::size_t host, std::size_t peer, std::uint64_t connection) {
  if (!at(host).is_up() || !at(peer).is_up()) return;
  proven_keys_[{host, peer}] = at(host).accepted_keys(at(peer));
  const auto [one, other] = std::minmax(host, peer);
  at(host).open_channel(at(peer), secret_of_link(plan_.seed, one, other, connection), host == one);
}

void Cluster::on_link_down(std::size_t host, std::size_t peer, const std::string& reason) {
  const auto id = linked_as(host, peer);
  if (!id) return;
  logbook_.tell(std::format("host {}: link to {} is down: {}", host, peer, reason));
  links_[host].erase(id);
  at(host).on_link_closed(id);
  at(host).deliver(node::LinkDown{id, reason});
}

void Cluster::on_link_paused(std::size_t host, std::size_t peer) {
  const auto id = linked_as(host, peer);
  if (!id) return;
  logbook_.tell(std::format("host {}: link to {} is silent", host, peer));
  at(host).deliver(node::LinkDown{id, "silence", true});
}

void Cluster::on_link_resumed(std::size_t host, std::size_t peer) {
  const auto id = linked_as(host, peer);
  if (!id) return;
  logbook_.tell(std::format("host {}: link to {} goes on", host, peer));
  node::LinkUp up{id, at(peer).address(), "n" + std::to_string(peer)};
  up.met_at = at(peer).location();
  up.keys = proven_keys_[{host, peer}].keys;
  up.inviter = proven_keys_[{host, peer}].inviter;
  up.continues = true;
  up.path = network_.path_between(host, peer);
  at(host).deliver(std::move(up));
}

void Cluster::on_link_continued(std::size_t host, std::size_t peer, std::uint64_t connection) {
  open_channel(host, peer, connection);
  on_link_resumed(host, peer);
}

void Cluster::on_link_moved(std::size_t host, std::size_t peer, bool has_repair_moved) {
  if (const auto id = linked_as(host, peer))
    at(host).deliver(node::LinkMoved{id, has_repair_moved});
}

void Cluster::on_link_drained(std::size_t host, std::size_t peer) {
  if (const auto id = linked_as(host, peer)) at(host).deliver(node::LinkDrained{id});
}

void Cluster::on_dial(std::size_t host, const node::Dial& effect) {
  dials_[host].insert({effect.address, effect.peer});
  const auto there = host_of_address_.find(effect.address);
  const bool is_own = there != host_of_address_.end() && there->second == host;
  if (there == host_of_address_.end() || is_own) return;
  network_.dial(host, there->second);
  if (!effect.is_test) return;
  timeline_.after(100ms, [this, host, peer = there->second, address = effect.address] {
    const auto id = linked_as(host, peer);
    if (!id || !network_.connects(host, peer)) return;
    at(host).deliver(node::DialAnswered{address, id});
    if (const auto dialler = linked_as(peer, host))
      at(peer).deliver(node::DialAnswered{{}, dialler});
  });
}

void Cluster::on_undial(std::size_t host, const node::Undial& effect) {
  dials_[host].erase({effect.address, effect.peer});
  const auto there = host_of_address_.find(effect.address);
  if (there != host_of_address_.end() && !dials(host, effect.address)) {
    network_.undial(host, there->second);
  }
}

bool Cluster::dials(std::size_t host, const membership::Address& address) const {
  const auto first = dials_[host].lower_bound({address, {}});
  return first != dials_[host].end() && first->first == address;
}

// All hosts that can dial each other are on one local network. Only members of the same cluster
// understand a beacon.
void Cluster::on_beacon(std::size_t host) {
  for (std::size_t other = 0; other < links_.size(); ++other) {
    const bool is_heard = other != host && network_.is_path_open(host, other) &&
                          network_.can_dial(host, other) && !plan_.behind_nat.contains(host) &&
                          (!plan_.is_star || network_.can_dial(other, host)) &&
                          at(host).cluster() == at(other).cluster();
    if (!is_heard) continue;
    timeline_.after(1ms, [this, other, from = at(host).location()] {
      at(other).deliver(node::BeaconReceived{from});
    });
  }
}

// The hosts have other addresses: new ones, or those of each other.
void Cluster::move(const std::vector<std::size_t>& hosts, bool swap) {
  std::vector<membership::Address> locations;
  for (const auto host : hosts) {
    locations.push_back(hosts_[host]->location());
    for (std::size_t other = 0; other < links_.size(); ++other) {
      if (dials(other, locations.back())) network_.undial(other, host);
    }
    host_of_address_.erase(locations.back());
  }
  std::ranges::rotate(locations, locations.begin() + 1);
  for (std::size_t i = 0; i < hosts.size(); ++i) {
    const auto host = hosts[i];
    const bool is_new = !swap || hosts.size() == 1;
    hosts_[host]->move(is_new ? std::format("host-{}:{}", host, ++addresses_had_[host])
                              : locations[i]);
    host_of_address_[hosts_[host]->location()] = host;
    logbook_.tell(std::format("host {} has the address {}", host, hosts_[host]->location()));
    for (std::size_t other = 0; other < links_.size(); ++other) {
      if (other != host && dials(other, hosts_[host]->location())) network_.dial(other, host);
    }
  }
}

void Cluster::on_metered(std::size_t host, node::SetMetered effect) {
  const auto link = links_[host].find(effect.peer);
  if (link != links_[host].end()) network_.set_metered(host, link->second, effect.is_metered);
}

void Cluster::on_drop_link(std::size_t host, core::NodeId peer, const std::string& reason) {
  logbook_.tell(std::format("host {} drops its link: {}", host, reason));
  const auto link = links_[host].find(peer);
  if (link != links_[host].end()) network_.drop_link(host, link->second, reason);
}

void Cluster::on_new_key(std::size_t host) {
  const auto links = links_[host];
  for (const auto& [id, peer] : links) network_.drop_link(host, peer, "a new key");
}

void Cluster::create_hosts(Surroundings& around, core::Prng& prng) {
  for (std::size_t i = 0; i < links_.size(); ++i) {
    const auto skew = static_cast<std::uint64_t>(plan_.knobs.skew_ms);
    HostOptions options;
    options.index = i;
    static_cast<void>(prng.below(plan_.hosts - 1));  // So that known seeds keep their runs.
    options.skew_ms = static_cast<std::int64_t>(prng.below(2 * skew + 1)) - plan_.knobs.skew_ms;
    options.is_behind_nat = plan_.behind_nat.contains(i);
    if (plan_.knobs.pairs.has_sites) options.site = i % 2 == 0 ? "east" : "west";
    if (plan_.has_roles) options.role = i == 0 ? membership::Role::hub : membership::Role::spoke;
    auto& hosts = i < plan_.hosts + plan_.spares ? hosts_ : thieves_;
    hosts.push_back(std::make_unique<Host>(options, plan_.knobs, timeline_, around,
                                           prng.fork("host" + std::to_string(i))));
    host_of_address_[at(i).location()] = i;
  }
  for (const auto& [host, bytes] : plan_.small_disks) at(host).set_disk_size(bytes);
  for (const auto& [host, site] : plan_.sites) network_.set_site(host, site);
  for (const auto& [from, to] : plan_.shut) {
    network_.shut(from, to);
    if (!plan_.shut.contains({to, from})) continue;
    apart_.insert({"n" + std::to_string(from), "n" + std::to_string(to)});
  }
}

bool Cluster::is_held_by_another(std::size_t host) const {
  return std::ranges::any_of(hosts_, [&](const auto& other) {
    return other->index() != host && other->id() == hosts_[host]->id();
  });
}

core::NodeId Cluster::book_of(std::size_t host) const {
  const auto id = hosts_[host]->id();
  return incidents_.twins.contains(host) ? core::NodeId{core::mix(id.value + host)} : id;
}

bool Cluster::is_held(core::NodeId id) const {
  return std::ranges::any_of(hosts_, [id](const auto& host) { return host->id() == id; });
}

bool Cluster::is_away(core::NodeId id) const {
  return std::ranges::none_of(hosts_,
                              [id](const auto& host) { return host->id() == id && host->is_up(); });
}

std::vector<node::Status> Cluster::statuses() {
  std::vector<node::Status> all;
  for (auto& host : hosts_) {
    if (auto status = host->status()) all.push_back(std::move(*status));
  }
  return all;
}

std::optional<std::string> Cluster::what_differs() {
  const auto all = statuses();
  if (auto difference = sim::what_differs(all, members_, apart_)) return difference;
  std::vector<HostState> standings;
  for (std::size_t i = 0; i < hosts_.size(); ++i) {
    if (auto status = hosts_[i]->status()) standings.push_back({*status, contents_of(i)});
  }
  return sim::what_differs(standings, members_, apart_);
}

bool Cluster::is_large() const { return members_ > node::limits::small_cluster_members_max; }

// Frontiers and acknowledgements cross a metered link only with its heartbeats. A purge needs up to
// five rounds, and a round takes two links where members are not all linked.
core::Duration Cluster::purge_delay_if_metered() {
  constexpr std::chrono::seconds heartbeat{gossip::limits::metered_heartbeat_cuts};
  bool has_metered = false;
  bool has_distant = plan_.has_roles;  // The spokes may not have closed their links yet.
  for (const auto& status : statuses()) {
    has_metered |= std::ranges::any_of(status.members, &node::MemberStatus::is_metered);
    has_distant |= std::ranges::any_of(status.members, &node::MemberStatus::is_distant);
  }
  return has_metered ? 5 * heartbeat * (has_distant ? 2 : 1) : 0s;
}

void Cluster::tell_differences() {
  for (const auto& status : statuses()) {
    std::string members;
    for (const auto& member : status.members) {
      members += std::format(" {}:{}{}", member.name, membership::name_of(member.state),
                             member.is_linked ? "+" : "-");
    }
    logbook_.tell(std::format(
        "{}: cut {}, horizon {}, {} up to {}, root {} of {}, roster {} of {:x}, lead {} ms, "
        "settling {}, {} sessions, {} calls waiting;{}",
        status.name, status.cut.second, status.horizon.ms(),
        status.is_current ? "current" : "behind", status.completeness.ms(),
        status.root ? "told" : "untold", status.root ? status.root->count : 0,
        status.roster_members, status.roster_hash, status.clock_lead_ms, status.settling_versions,
        status.sessions_open, status.pending_calls, members));
  }
  for (std::size_t i = 0; i < hosts_.size(); ++i) {
    const auto next = (i + 1) % hosts_.size();
    const auto theirs = contents_of(next);
    for (const auto& [key, record] : contents_of(i)) {
      if (theirs.empty() || (theirs.contains(key) && theirs.at(key).head == record.head)) continue;
      logbook_.tell(std::format("host {} has {} of {}, unlike host {}", i, text_of_key(key),
                                rank_text(Rank{record.head}), next));
    }
  }
}

void Cluster::skip(core::Duration time) {
  if (time == 0s) return;
  has_skipped_time_ = true;
  logbook_.tell(std::format("{:.0f} s pass", seconds_of(time)));
  for (std::size_t host = 0; host < links_.size(); ++host) {
    at(host).skip(time);
    note_wall_lead(host);
  }
  if (on_skip_) on_skip_(time);
}

bool Cluster::is_ready(std::size_t host) const {
  const auto status = hosts_[host]->status();
  return status && status->is_running();
}

std::optional<std::string> Cluster::what_is_unsettled() {
  auto all = statuses();
  for (auto& status : all) {
    status.root = merkle::Summary{};
    status.cut = {};
    status.horizon = {};
  }
  return sim::what_differs(all, members_, apart_);
}

// One round of `starling check --all`, on one host after the other.
std::optional<std::string> Cluster::what_is_unproven(core::Cut cut) {
  for (const auto& host : hosts_) {
    if (!host->is_up() || is_equal_to_all(*host->status(), cut)) continue;
    host->deliver(node::AwaitEquality{});
    return std::format("host {} has no proof for cut {}", host->index(), cut.second);
  }
  return std::nullopt;
}

}
