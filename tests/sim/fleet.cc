#include "sim/fleet.h"

#include <algorithm>
#include <chrono>
#include <format>
#include <tuple>

#include "core/key.h"
#include "core/little_endian.h"
#include "replica/state/max_ttl.h"
#include "sim/checkers.h"
#include "support/writes.h"
#include "transport/limits.h"
#include "transport/link_pool.h"

namespace starling::sim {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t hosts_audited = 9;
constexpr std::size_t written_value_bytes = 100;
// What the network adds, over IPv4. TCP has time stamps, and acknowledges each frame.
constexpr std::size_t udp_packet_head = 28;
constexpr std::size_t tcp_packet_head = 52;
constexpr std::size_t tcp_packet_payload = 1200 - tcp_packet_head;
constexpr std::size_t tls_and_frame_head = 22 + 5;

Knobs knobs_of_fleet(const FleetOptions& options) {
  Knobs knobs;
  knobs.loss_per_1000 = options.loss_per_1000;
  knobs.does_loss_delay_frames = true;
  knobs.limits_handshakes = options.offices > 0;
  knobs.delay_min = 5ms;
  knobs.distance_spread = 75ms;
  knobs.delay_spread = 2ms;
  if (options.is_metered) knobs.lans = SIZE_MAX;
  knobs.link_queue_bytes_max = transport::limits::link_queue_bytes_max;
  knobs.work_spread = 2ms;
  knobs.history.is_on = options.has_history;
  knobs.misses_per_1000 = options.misses_per_1000;
  knobs.forget_after = options.forget_after;
  knobs.removes_automatically = options.removes_automatically;
  knobs.keep_deletes = options.keep_deletes;
  return knobs;
}

core::Bytes numbered_key(std::size_t number) {
  return core::encode_key(std::format("key:{:08}", number));
}

}

Fleet::Fleet(const FleetOptions& options)
    : traffic(options.hosts),
      options_{options},
      knobs_{knobs_of_fleet(options)},
      prng_{core::Prng{options.seed}.fork("fleet")},
      network_{timeline_, *this, knobs_, options.hosts, prng_.fork("network")},
      dials_(options.hosts),
      linked_ids_(options.hosts) {
  for (std::size_t i = 0; i < options.hosts; ++i) {
    HostOptions host{.index = i, .skew_ms = static_cast<std::int64_t>(prng_.below(41)) - 20};
    if (options.hosts_per_site > 0) host.site = std::format("site-{}", i / options.hosts_per_site);
    host.is_behind_nat = i == 0 && options.first_tells_wrong_address;
    if (i > 0 && prng_.chance(options.behind_nat_per_100, 100)) network_.shut_in(i);
    if (options.offices > 0 && i >= options.offices) network_.shut_in(i);
    if (options.hubs > 0 && options.configures_spokes) host.role = membership::Role::spoke;
    if (i < options.hubs) host.role = membership::Role::hub;
    if (i + options.tills >= options.hosts) network_.set_site(i, 0);
    Surroundings& around = *this;
    hosts_.push_back(std::make_unique<Host>(host, knobs_, timeline_, around,
                                            prng_.fork(std::format("host {}", i))));
    host_of_address_[hosts_.back()->location()] = i;
  }
  while (audited_.size() < std::min(hosts_audited, options.hosts))
    audited_.insert(prng_.below(options.hosts));
}

// ---- what happens -------------------------------------------------------------------------------

void Fleet::found(std::size_t members) {
  membership::RosterContents contents;
  for (std::size_t i = 0; i < members; ++i) {
    const auto contact = hosts_[i]->enrol(*hosts_[0]);
    contents.entries.push_back({{contact.id}, contact.name, hosts_[i]->location(), contact.key});
    contents.entries.back().standing = {1, membership::VoterStanding::Tenure::established};
  }
  const auto first = contents.entries.front().interval.id;
  std::ranges::sort(contents.entries, {}, [](const auto& entry) { return entry.interval.id; });
  const auto roster = membership::Roster::from(contents).value().encode();
  for (std::size_t i = 0; i < members; ++i) {
    hosts_[i]->put_meta(ports::Meta::roster, roster);
    if (options_.offices > 0) {
      // As if the first office had invited it.
      hosts_[i]->put_meta(ports::Meta::dialled, node::encode_meta_lines({core::to_text(first)}));
    }
    timeline_.after(1ms * prng_.below(2'000), [this, i] { start(i); });
  }
}

void Fleet::invite(std::size_t host, std::size_t inviter) {
  hosts_[host]->join(*hosts_[inviter]);
  start(host);
}

void Fleet::rejoin(std::size_t host, std::size_t inviter) {
  if (hosts_[host]->join(*hosts_[inviter])) rejoining_.insert(host);
}

void Fleet::start(std::size_t host) {
  network_.host_up(host);
  hosts_[host]->start();
  host_of_id_[hosts_[host]->id()] = host;
}

void Fleet::lose_power(std::size_t host, bool is_noticed) {
  hosts_[host]->lose_power();
  on_down(host, is_noticed);
}

void Fleet::kill(std::size_t host) {
  hosts_[host]->kill();
  on_down(host, true);
}

void Fleet::on_down(std::size_t host, bool is_noticed) {
  were_down_.insert(host);
  dials_[host].clear();
  network_.host_down(host, is_noticed);
}

void Fleet::on_restart_process(std::size_t host, const std::string& reason) {
  // Not within the host's own turn.
  timeline_.after(0s, [this, host, reason, may_change_id = rejoining_.erase(host) > 0] {
    const auto id = hosts_[host]->id();
    kill(host);
    start(host);
    if (hosts_[host]->id() == id) {
      ++rewinds;
    } else if (!may_change_id) {
      broken_.push_back(std::format("host {} takes a new id: {}", host, reason));
    }
  });
}

void Fleet::call(std::size_t host, const core::Bytes& key,
                 std::function<void(node::RecordAccess&)> body) {
  node::LocalCall call;
  call.is_write = call.may_run_again = true;
  call.keys = {key};
  call.reply_to.answer = [this, host](const node::LocalReply& reply) {
    if (std::holds_alternative<node::Refused>(reply))
      broken_.push_back(std::format("host {} refuses a write", host));
  };
  call.body = [body = std::move(body)](node::RecordAccess& records) {
    body(records);
    return core::Bytes{};
  };
  // Until the store takes the write, the hosts would otherwise still count as equal.
  if (hosts_[host]->is_up()) last_stamp_ = std::max(last_stamp_, hosts_[host]->node_time());
  hosts_[host]->deliver(std::move(call));
}

// The value begins with the number of the write.
void Fleet::write(std::size_t host, std::size_t key) {
  auto value = core::little_endian(writes.size());
  value.resize(written_value_bytes, 'v');
  writes.push_back({now(), writers_.insert(host).second});
  call(host, numbered_key(key),
       [key, value](node::RecordAccess& records) { records.put(numbered_key(key), value, 0); });
}

void Fleet::write_large(std::size_t host, std::size_t key, std::size_t bytes) {
  call(host, numbered_key(key), [key, bytes](node::RecordAccess& records) {
    records.put(numbered_key(key), core::Bytes(bytes, 'v'), 0);
  });
}

void Fleet::erase(std::size_t host, std::size_t key) {
  call(host, numbered_key(key),
       [key](node::RecordAccess& records) { records.erase(numbered_key(key)); });
}

void Fleet::write_document(std::size_t host, const std::string& name, const core::Bytes& value) {
  const auto key = core::encode_key(name, core::documents);
  call(host, key, [key, value](node::RecordAccess& records) { records.put(key, value, 0); });
}

void Fleet::set_max_ttl(std::size_t host, std::uint64_t seconds) {
  const auto key = replica::max_ttl_document(0, {seconds});
  call(host, key, [key](node::RecordAccess& records) { records.put(key, {}, 0); });
}

Fleet::Write* Fleet::write_of(const core::Record& record) {
  if (record.value.size() != written_value_bytes) return nullptr;
  return &writes[core::from_little_endian(core::BytesView{record.value}.substr(0, 8))];
}

std::optional<core::Duration> Fleet::run_until(const std::function<bool()>& holds,
                                               core::Duration timeout) {
  for (const auto began = now(); now() <= began + timeout; run_for(250ms)) {
    if (holds()) return now() - began;
  }
  return std::nullopt;
}

// ---- what is seen -------------------------------------------------------------------------------

std::size_t Fleet::count(const std::function<bool(Host&)>& holds) {
  return static_cast<std::size_t>(
      std::ranges::count_if(hosts_, [&](const auto& one) { return one->is_up() && holds(*one); }));
}

bool Fleet::knows_who_is_alive() {
  const auto alive = count([](Host&) { return true; });
  const auto knows = [&](Host& host) {
    const auto& members = host.node().members();
    return members.alive_count() + 1 == alive &&
           std::ranges::none_of(were_down_, [&](std::size_t i) {
             const auto* member = members.find(hosts_[i]->id());
             return !hosts_[i]->is_up() && member != nullptr && !member->is_gone();
           });
  };
  return alive > 1 &&
         std::ranges::all_of(hosts_, [&](const auto& one) { return !one->is_up() || knows(*one); });
}

std::size_t Fleet::count_equal() {
  std::map<std::tuple<std::uint64_t, core::Hlc, std::uint64_t>, std::size_t> groups;
  std::size_t most = 0;
  for (const auto& host : hosts_) {
    const auto status = host->status(node::Node::Members::none);
    if (!status || !status->root || core::end_of(status->cut) < last_stamp_) continue;
    most =
        std::max(most, ++groups[{status->roster_hash, status->horizon, status->root->digest.low}]);
  }
  return most;
}

std::vector<std::string> Fleet::audit() {
  auto broken = broken_;
  const auto now_ms = hosts_[0]->node_time().ms();
  for (const auto host : audited_) {
    if (!hosts_[host]->is_up()) continue;
    std::map<core::Bytes, core::RecordHead> held;
    for (const auto& one : hosts_[host]->everything().records)
      held.emplace(one.key, one.record.head);
    const auto wrong = std::ranges::count_if(book_, [&](const auto& newest) {
      const auto found = held.find(newest.first);
      return found == held.end() ? newest.second.is_live(now_ms) : found->second != newest.second;
    });
    if (wrong > 0)
      broken.push_back(std::format("host {} lacks the newest version of {} keys", host, wrong));
  }
  for (const auto& host : hosts_) {
    const auto status = host->status(node::Node::Members::none);
    if (status && status->counters.protocol_errors > 0)
      broken.push_back(status->name + " has received an invalid message");
    if (status && status->counters.lost_below_horizon > 0)
      broken.push_back(status->name + " has lost a record below the horizon");
  }
  return broken;
}

void Fleet::on_batch(std::size_t, const ports::Batch& changes) {
  for (const auto& change : testing::writes_of(changes)) {
    const auto& head = change.after.head;
    if (change.is_ours) {
      last_stamp_ = std::max(last_stamp_, head.stamp.hlc);
      book_[change.key] = std::max(book_[change.key], head);
    }
    if (auto* const write = write_of(change.after)) {
      ++write->holders;
      write->last_at = now();
    }
  }
}

void Fleet::note_claims(const membership::Claims& claims) {
  for (const auto& claim : claims.updates) {
    if (claim.state == membership::MemberState::alive) continue;
    if (were_down_.contains(host_of_id_.at(claim.id))) continue;
    auto& known = claim.state == membership::MemberState::suspect ? false_suspicions : false_deaths;
    known.emplace(claim.id, claim.incarnation);
  }
}

// ---- between hosts ------------------------------------------------------------------------------

void Fleet::on_send(std::size_t host, node::SendDatagram&& effect) {
  auto bytes = hosts_[host]->pack(effect).value();
  if (!bytes) return;
  traffic[host].bytes += bytes->size() + udp_packet_head;
  network_.send_datagram(host, host_of_id_.at(effect.peer), *std::move(bytes));
}

void Fleet::on_datagram(std::size_t to, std::size_t from, const core::Bytes& bytes) {
  trace.add(bytes);
  if (auto datagram = hosts_[to]->unpack(bytes).value()) {
    traffic[to].bytes_received += bytes.size() + udp_packet_head;
    if (alter_datagram) alter_datagram(to, *datagram);
    hosts_[to]->deliver(node::DatagramReceived{hosts_[from]->location(), *std::move(datagram)});
  }
}

void Fleet::on_send(std::size_t host, core::NodeId peer, const node::Frame& frame,
                    core::BytesView bytes) {
  const auto to = host_of_id_.at(peer);
  const auto& body = frame.body;
  auto records = given_records(frame);
  records_repaired += records.size();
  if (const auto* claims = std::get_if<membership::Claims>(&body)) note_claims(*claims);
  const auto* rumours = std::get_if<gossip::Rumours>(&body);
  if (rumours != nullptr) records = *rumours->records;
  traffic[host].records_sent += records.size();
  for (const auto& one : records) {
    auto* const write = write_of(one.record);
    if (write == nullptr) continue;
    ++write->received;
    if (rumours != nullptr && rumours->route == gossip::Route::own) ++write->sent_by_writer;
  }
  const auto packets = 1 + bytes.size() / tcp_packet_payload;
  const auto forth = bytes.size() + tls_and_frame_head + packets * tcp_packet_head;
  const auto back = (packets + 1) / 2 * tcp_packet_head;
  traffic[host].bytes += forth;
  traffic[to].bytes_received += forth;
  traffic[to].bytes += back;
  traffic[host].bytes_received += back;
  const bool is_repair = std::holds_alternative<reconcile::Message>(body);
  network_.send_frame(host, to, core::Bytes{bytes}, bytes.size(),
                      is_repair ? Network::Priority::repair : Network::Priority::normal);
}

void Fleet::on_frame(std::size_t to, std::size_t from, const core::Bytes& bytes) {
  trace.add(bytes);
  auto frame = hosts_[to]->decode(bytes);
  if (alter_frame) alter_frame(to, frame.value());
  hosts_[to]->deliver(node::FrameReceived{linked_as(to, from), std::move(frame).value()});
}

bool Fleet::is_link_admitted(std::size_t one, std::size_t other) {
  if (hosts_[one]->knows(*hosts_[other]) && hosts_[other]->knows(*hosts_[one])) return true;
  report_removal(one, other);
  report_removal(other, one);
  return false;
}

// As the transport does, a member tells a host that was removed as absent whether it may return.
void Fleet::report_removal(std::size_t member, std::size_t host) {
  using enum node::LinkRefusal;
  if (hosts_[member]->knows(*hosts_[host]) || !hosts_[host]->knows(*hosts_[member])) return;
  const auto reason = hosts_[member]->judge(*hosts_[host]).reason;
  if (reason != absent && reason != return_later) return;
  if (reason == absent) rejoining_.insert(host);
  deliver(host, node::PeerRefused{hosts_[member]->location(), hosts_[member]->id(), reason, true});
}

void Fleet::on_link_up(std::size_t host, std::size_t peer, std::uint64_t connection) {
  linked_ids_[host][peer] = hosts_[peer]->id();
  const bool has_dialled = network_.has_dialled(host, peer) && network_.can_dial(host, peer);
  deliver(host,
          node::DialAnswered{has_dialled ? hosts_[peer]->location() : "", hosts_[peer]->id()});
  // If both have dialled, the transport reports both connections.
  if (has_dialled && network_.has_dialled(peer, host) && network_.can_dial(peer, host))
    deliver(host, node::DialAnswered{{}, hosts_[peer]->id()});
  const auto [one, other] = std::minmax(host, peer);
  hosts_[host]->open_channel(*hosts_[peer], secret_of_link(options_.seed, one, other, connection),
                             host == one);
  report_up(host, peer, false);
}

void Fleet::report_up(std::size_t host, std::size_t peer, bool continues) {
  if (!hosts_[host]->is_up()) return;
  const auto& other = *hosts_[peer];
  node::LinkUp up{.peer = other.id(),
                  .address = other.address(),
                  .name = std::format("n{}", peer),
                  .keys = {other.key()},
                  .met_at = other.location(),
                  .continues = continues,
                  .path = network_.path_between(host, peer)};
  if (other.is_up()) up.inviter = hosts_[host]->accepted_keys(other).inviter;
  deliver(host, std::move(up));
}

void Fleet::on_link_paused(std::size_t host, std::size_t peer) {
  deliver(host, node::LinkDown{linked_as(host, peer), "silence", true});
}

void Fleet::on_link_down(std::size_t host, std::size_t peer, const std::string& reason) {
  deliver(host, node::LinkDown{linked_as(host, peer), reason});
}

void Fleet::on_link_drained(std::size_t host, std::size_t peer) {
  deliver(host, node::LinkDrained{linked_as(host, peer)});
}

void Fleet::on_link_moved(std::size_t host, std::size_t peer, bool has_repair_moved) {
  deliver(host, node::LinkMoved{linked_as(host, peer), has_repair_moved});
}

void Fleet::on_dial(std::size_t host, const node::Dial& effect) {
  if (!host_of_address_.contains(effect.address)) return;
  const auto there = host_of_address_.at(effect.address);
  if (effect.is_test) {
    return timeline_.after(300ms, [this, host, there, address = effect.address] {
      if (!network_.connects(host, there)) return;
      deliver(host, node::DialAnswered{address, hosts_[there]->id()});
      deliver(there, node::DialAnswered{{}, hosts_[host]->id()});
    });
  }
  dials_[host].insert(there);
  if (there != host) network_.dial(host, there);  // The transport hangs up on its own node.
}

void Fleet::on_beacon(std::size_t host) {
  for (auto other = hosts_.size() - options_.tills; other < hosts_.size(); ++other) {
    if (other == host || !network_.are_at_site(host, other)) continue;
    timeline_.after(1ms, [this, host, other] {
      if (hosts_[other]->is_up()) deliver(other, node::BeaconReceived{hosts_[host]->location()});
    });
  }
}

void Fleet::on_undial(std::size_t host, const node::Undial& effect) {
  if (!host_of_address_.contains(effect.address)) return;
  const auto there = host_of_address_.at(effect.address);
  dials_[host].erase(dials_[host].find(there));
  if (!dials_[host].contains(there)) network_.undial(host, there);
}

void Fleet::on_metered(std::size_t host, node::SetMetered effect) {
  network_.set_metered(host, host_of_id_.at(effect.peer), effect.is_metered);
}

void Fleet::on_drop_link(std::size_t host, core::NodeId peer, const std::string& reason) {
  const auto there = host_of_id_.at(peer);
  if (hosts_[there]->id() == peer) network_.drop_link(host, there, reason);
}

}
