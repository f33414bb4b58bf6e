#include "fuzz/cluster.h"

#include <algorithm>
#include <ranges>

#include "core/little_endian.h"
#include "fuzz/fuzzers.h"
#include "reports/combine.h"
#include "wire/codec.h"

namespace starling::fuzz {
namespace {

constexpr core::NodeId satellite_id{1'000'000};  // No member gets this far.
constexpr std::uint64_t tick_ms = 500;
constexpr std::uint64_t ticks_in_line_max = 16;  // A longer time passes in larger steps.
constexpr std::uint64_t pass_ms_max = 40ULL * 24 * 3600 * 1000;
constexpr int ticks_awaited_max = 1200;
constexpr int parts_awaited_max = 20'000;  // A node that refuses writes never finishes.
constexpr int turns_at_one_time_max = 20'000;

}

Cluster::Cluster(std::span<const Line> lines, resp::RespSettings settings, Kind kind)
    : settings_{std::move(settings)}, kind_{kind} {
  settings_.allow_flush = settings_.trusts_clients = true;
  settings_.pops.prefixes = {""};
  settings_.value_bytes_max = 64 * 1024;
  settings_.buffer_bytes_max = 1024 * 1024;
  settings_.script_steps = 20'000;
  Line size;
  for (const auto& line : lines) {
    if (line[0] == "!cluster") size = line;
    if (line[0] != "!parts") continue;
    settings_.part_bytes = settings_.unsplit_bytes = line.number(1) % resp::limits::part_bytes;
  }
  const auto running = std::clamp<std::uint64_t>(size.number(1), 1, 3);
  membership::RosterContents members;
  if (kind == Kind::satellite) next_id_ += satellite_id.value;
  for (std::uint64_t number = 1; number <= std::max(running, size.number(2) % 16); ++number) {
    const auto id = kind == Kind::satellite ? satellite_id : core::NodeId{number};
    members.entries.push_back({{.id = id}, name_of_host(id), address_of_host(id)});
  }
  for (const auto& member : members.entries | std::views::take(running)) {
    auto& host = hosts_.emplace_back();
    const ports::Batch first{
        .meta = {
            node::StoredIdentity{node::StoredIdentity::Phase::member, member.interval.id}.fact(),
            {ports::Meta::roster, membership::Roster::from(members)->encode()}}};
    app::write_durably(host.store, first).value();
    start(host);
  }
}

void Cluster::run(const Line& line) {
  trace("line", line.joined(0, " "));
  auto& host = selected();
  if (line[0] == "!host") {
    selected_ = (line.number(1) - 1) % hosts_.size();
  } else if (line[0] == "!client") {
    client_ = (line.number(1) - 1) % Process::clients;
  } else if (line[0] == "!pass") {
    const auto ms = line.number(1) % pass_ms_max;
    const auto ticks = std::clamp<std::uint64_t>(ms / tick_ms, 1, ticks_in_line_max);
    for (auto left = ticks; left > 0; --left) pass(ms / ticks);
  } else if (line[0] == "!partition") {
    host.is_partitioned = line.number(1) != 0;
    host.is_partitioned ? unlink(host) : link_all();
  } else if (line[0] == "!cold") {
    host.disk.set_faults({.misses = std::min<std::uint64_t>(line.number(1), 10) * 100});
  } else if (line[0] == "!restart" || line[0] == "!crash" || line[0] == "!new-id") {
    stop(host);
    if (line[0] == "!crash") host.disk.crash();
    if (line[0] == "!new-id") static_cast<void>(app::renew_identity(host.store));
    start(host);
  } else if (host.process) {
    run_on_process(*host.process, line);
  }
  settle();
}

void Cluster::run_on_process(Process& process, const Line& line) {
  if (line[0] == "!stall") {
    process.is_disk_stalled = line.number(1) != 0;
  } else if (line[0] == "!disconnect") {
    process.disconnect(client_);
  } else if (line[0] == "!rule") {
    const auto kind = core::conflict_rule_named(line[1]).value_or(core::ConflictRule::Kind::latest);
    const core::ConflictRules rules{{{core::begin_of_user_keys(line[2].substr(0, 8)), {kind}}},
                                    reports::combine};
    process.deliver(node::Combine{std::make_shared<const core::ConflictRules>(rules)});
  } else if (!line[0].starts_with('!')) {
    process.send(client_, line.as_command());
  }
}

void Cluster::stop(Host& host) {
  unlink(host);
  host.process.reset();
}

void Cluster::start(Host& host) {
  host.store.sync().value();  // As RocksDB does when it opens.
  const auto stored = app::read_identity(host.store);
  if (stored && (!stored->id || stored->phase == node::StoredIdentity::Phase::retired)) {
    has_lost_member_ = true;
    const auto roster = app::read_roster(host.store);
    if (!roster) return;
    const auto facts = node::facts_of_entry(*stored, {.id = {next_id_++}, .roster = *roster});
    if (!facts) return;
    app::write_durably(host.store, {.meta = *facts}).value();
  }
  const auto identity = app::recall_identity(host.store);
  if (!identity || process_of(identity->id) != nullptr) return;
  host.process = std::make_unique<Process>(host.store, *identity, now_, settings_, kind_);
  ++host.starts;
  host.process->checks_key_metadata = !host.has_forged_entry;
  settle();
  link_all();
  settle();
}

Process* Cluster::process_of(core::NodeId id) {
  for (const auto& host : hosts_) {
    if (host.process && host.process->id == id) return host.process.get();
  }
  return nullptr;
}

void Cluster::link_all() {
  for (const auto& a : hosts_) {
    for (const auto& b : hosts_) {
      if (&a == &b || !a.process || !b.process || a.is_partitioned || b.is_partitioned) continue;
      const auto peer = b.process->id;
      if (a.process->has_forgotten(peer) || b.process->has_forgotten(a.process->id)) continue;
      if (!links_.insert({a.process->id, peer}).second) continue;
      a.process->deliver(node::DialAnswered{address_of_host(peer), peer});
      a.process->deliver(node::LinkUp{peer, address_of_host(peer), name_of_host(peer)});
    }
  }
}

void Cluster::unlink(core::NodeId a, core::NodeId b) {
  if (links_.erase({a, b}) + links_.erase({b, a}) == 0) return;
  process_of(a)->deliver(node::LinkDown{b, "closed"});
  process_of(b)->deliver(node::LinkDown{a, "closed"});
}

void Cluster::unlink(Host& host) {
  for (const auto& other : hosts_) {
    if (host.process && other.process) unlink(host.process->id, other.process->id);
  }
}

bool Cluster::carry(core::NodeId from, core::NodeId to, const node::Frame& frame) {
  auto decoded = wire::decode_link_frame(wire::encode_link_frame(frame));
  if (!decoded) {
    trace("refused by the codec", decoded.error().detail);
    return false;
  }
  if (links_.contains({from, to})) {
    process_of(to)->deliver(node::FrameReceived{from, *std::move(decoded)});
  }
  return true;
}

bool Cluster::carry_messages(Process& from) {
  const bool has_any = from.frames.size() + from.datagrams.size() + from.dropped_links.size() > 0;
  for (auto& [to, frame] : std::exchange(from.frames, {})) {
    const bool is_forged = intercept && intercept(from.id, frame);
    expect(carry(from.id, to, frame) || is_forged,
           "a node sends only frames that peers can decode");
  }
  for (auto& [to, address, datagram] : std::exchange(from.datagrams, {})) {
    if (!links_.contains({from.id, to})) continue;
    process_of(to)->deliver(node::DatagramReceived{address_of_host(from.id), std::move(datagram)});
  }
  for (const auto& [peer, reason, is_forgotten] : std::exchange(from.dropped_links, {})) {
    trace("link dropped", reason);
    has_lost_member_ |= is_forgotten;
    unlink(from.id, peer);
  }
  return has_any;
}

void Cluster::settle() {
  bool is_busy = true;
  for (int turns = 0; std::exchange(is_busy, false); ++turns) {
    expect(turns < turns_at_one_time_max, "nodes come to rest while no time passes");
    for (auto& host : hosts_) {
      if (!host.process) continue;
      is_busy |= host.process->run_turn();
      is_busy |= carry_messages(*host.process);
      if (!host.process->wants_restart) continue;
      has_lost_member_ = true;
      stop(host);
    }
  }
}

void Cluster::pass(std::uint64_t ms) {
  now_.instant += std::chrono::milliseconds{ms};
  now_.wall.ms += static_cast<std::int64_t>(ms);
  for (auto& host : hosts_) {
    host.process ? host.process->deliver(node::TimePassed{}) : start(host);
  }
  link_all();
  settle();
}

std::optional<std::string> Cluster::ask(Host& host, const Line& command) {
  if (!host.process) return std::nullopt;
  host.process->disconnect(0);
  host.process->send(0, command.as_command());
  settle();
  for (int ticks = 0; host.process && host.process->heard_by(0).empty(); ++ticks) {
    expect(ticks < ticks_awaited_max, "a node answers", command.joined(0, " "));
    pass(tick_ms);
  }
  return host.process ? std::optional{host.process->heard_by(0)} : std::nullopt;
}

void Cluster::heal() {
  for (auto& host : hosts_) {
    host.is_partitioned = false;
    if (!host.process) continue;
    host.process->is_disk_stalled = false;
    settle();
    for (std::size_t client = 0; host.process && client < Process::clients; ++client) {
      host.process->disconnect(client);
    }
    ask(host, {{"STARLING", "THAW"}});
    for (int left = parts_awaited_max; left > 0 && host.process && host.process->has_split_call;
         --left) {
      pass(1);
    }
  }
  pass(tick_ms);
}

std::optional<std::string> Cluster::find_damage(bool repairs) {
  constexpr std::string_view cursor_field = R"("cursor":")";
  std::optional<std::string> damage;
  for (auto& host : hosts_) {
    Line verify{{"STARLING", "VERIFY", "0"}};
    if (repairs) verify.words.emplace_back("REPAIR");
    while (const auto reply = ask(host, verify)) {
      const bool is_sound = reply->contains(R"("leaves_wrong":0)") &&
                            reply->contains(R"("corrupt":0)") &&
                            reply->contains(R"("counts_wrong":0)");
      if (!is_sound && !damage) damage = reply;
      if (!reply->contains(cursor_field)) break;
      const auto cursor = number_in(reply->substr(reply->find(cursor_field) + cursor_field.size()));
      if (cursor == 0) break;
      verify.words[2] = std::to_string(cursor);
    }
  }
  return damage;
}

// After a host was forgotten or has lost its id, an operator may have to act.
void Cluster::expect_convergence() {
  std::int64_t lead_ms = 0;  // Each restart advances node time.
  for (const auto& host : hosts_) {
    if (host.process) lead_ms = std::max(lead_ms, host.process->status().clock_lead_ms);
  }
  const auto last_write = core::cut_of(core::hlc_of({now_.wall.ms + lead_ms}));
  for (int ticks = 0; hosts_.size() > 1 && !has_lost_member_; ++ticks) {
    const auto first = hosts_.front().process->status();
    const auto agrees = [&](Host& host) { return host.process->status().root == first.root; };
    if (first.root && first.cut >= last_write && std::ranges::all_of(hosts_, agrees)) return;
    expect(ticks < ticks_awaited_max, "linked hosts reach the same Merkle root");
    pass(2 * tick_ms);
  }
}

}
