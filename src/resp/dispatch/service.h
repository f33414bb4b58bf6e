#pragma once
// State shared by all clients: settings, access to the node, cursors and statistics. The Service
// must outlive every call submitted through it.

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "core/prng.h"
#include "core/result.h"
#include "core/time.h"
#include "policy/pop_permissions.h"
#include "reports/measurements.h"
#include "resp/dispatch/client_budget.h"
#include "resp/dispatch/cursors.h"
#include "resp/dispatch/key_events.h"
#include "resp/dispatch/permissions.h"
#include "resp/dispatch/rates.h"
#include "resp/dispatch/refusals.h"
#include "resp/dispatch/reservation.h"
#include "resp/dispatch/session.h"
#include "resp/dispatch/subscriptions.h"
#include "resp/dispatch/tracking.h"
#include "resp/dispatch/turn_shares.h"
#include "resp/dispatch/waiters.h"
#include "resp/dispatch/world.h"
#include "resp/limits.h"

namespace starling::resp {

class ScriptEngine;

struct RespSettings {
  std::size_t value_bytes_max = limits::value_bytes_default;
  std::size_t memory_bytes = 96 * 1024 * 1024;  // The whole budget; INFO shows it as maxmemory.
  std::vector<std::pair<std::string, std::uint64_t>> memory_parts;  // Its parts by name, for INFO.
  std::size_t buffer_bytes_max = 24 * 1024 * 1024;  // The part for the buffers of all clients.
  std::size_t clients_max = 1000;
  std::size_t sockets_max = 65'536;  // Client sockets, including those being refused.
  std::uint64_t script_steps = limits::script_steps_default;
  node::Ack ack = node::Ack::fast;
  bool has_site = false;
  Users users{};
  bool allow_flush = false;
  policy::PopPermissions pops{};  // Those of allow_pops and of shared_pops.
  std::string sentinel_name;      // Empty: there is no command SENTINEL.
  bool answers_cluster = false;
  bool trusts_clients = false;  // Clients may change node and cluster without a password.
  std::uint16_t tcp_port = 0;   // 0: that of the first address to listen on.
  std::string version;
  std::string node_name{};
  // Only tests lower these two, so that small commands run in parts.
  std::size_t part_bytes = limits::part_bytes;
  std::size_t unsplit_bytes = limits::unsplit_bytes_max;

  ClientBudget budget() const { return {buffer_bytes_max}; }
  // The arguments of a command together: at least two of the largest values. Each argument is
  // checked later (size_error).
  std::size_t command_bytes_max() const {
    return std::max(2 * value_bytes_max, budget().arguments());
  }
  // The most memory that a transaction's commands may take until EXEC has run them. The rest is
  // left for other clients.
  std::size_t transaction_bytes_max() const { return budget().one_client(); }
  // The most bytes that one call may write, if it is more than one command: each value is in memory
  // several times until the store has it.
  std::size_t call_bytes_max() const { return std::max(command_bytes_max(), budget().changes()); }
  std::size_t unsplit_bytes_max() const { return std::min(unsplit_bytes, memory_bytes / 8); }
  std::chrono::microseconds transaction_time_max() const {
    const auto steps = std::max(script_steps, limits::script_steps_default);
    return std::chrono::microseconds{steps / limits::transaction_steps_per_microsecond};
  }
  std::size_t script_bytes_max() const {
    return std::min(limits::script_memory_bytes_max, memory_bytes / 6);
  }
  // The largest reply to one command: at least one value. It must fit into the buffers of all
  // clients, or the connection would be closed.
  std::size_t reply_bytes_max() const {
    return std::max({value_bytes_max, budget().reply(),
                     std::min(2 * value_bytes_max, budget().raised_reply())});
  }
  // The same limit for a command whose keys are read in slices. The memory is reserved before the
  // first value is read.
  std::size_t sliced_reply_bytes_max() const {
    return std::min(reply_bytes_max(), budget().gathered_reply());
  }
};

// Per row of the command table.
struct CommandStatistics {
  std::uint64_t calls = 0;
  std::uint64_t microseconds = 0;  // Waiting for the disk does not count.
  std::uint64_t rejected = 0;      // Refused before it ran.
  std::uint64_t failed = 0;        // Ran, and answered an error.
};

struct ClientStatistics {
  std::uint64_t connections = 0;
  std::uint64_t commands = 0;
  std::uint64_t bytes_in = 0;
  std::uint64_t bytes_out = 0;
  std::uint64_t keyspace_hits = 0;
  std::uint64_t keyspace_misses = 0;
  std::map<std::string, std::uint64_t, std::less<>> rejected;  // By reason: a few fixed words.
  std::map<std::string, std::uint64_t, std::less<>> errors;    // By code: ERR, NOAUTH, …
  UnsupportedCommands unsupported;
  reports::QueueUse queues{};
};

class Service {
 public:
  // `world` and `administration` outlive the service.
  Service(RespSettings settings, World& world, Administration& administration);
  ~Service();

  std::uint64_t next_ticket() { return ++tickets_; }
  node::ClientId next_client() { return {++clients_}; }
  // Hands the answers to a command to `on_reply`.
  node::ReplyTo reply_to(node::ClientId client, std::uint64_t ticket) {
    return {client, [this, client, ticket](node::LocalReply reply) {
              on_reply(client, ticket, std::move(reply));
            }};
  }
  CommandStatistics& statistics_of(const Command& command);
  bool has_memory(std::size_t bytes = 0) const {
    return buffered_bytes + subscriptions.waiting_bytes() + bytes <= settings.buffer_bytes_max;
  }

  // The memory that this client's large answers must leave free for a client that has waited
  // longer.
  std::size_t bytes_claimed(node::ClientId client) const {
    return claims_.empty() ? 0 : first_claim_before(client);
  }
  // Whether there is memory for `bytes`, plus that claim, plus a reserve for other clients' small
  // commands, which never wait.
  bool has_memory_for_answer(node::ClientId client, std::size_t bytes) const;
  // The client waits for this much memory for an answer. It keeps the place of an earlier claim.
  void claim(node::ClientId client, std::size_t bytes);
  void drop_claim(node::ClientId client);
  // Reserves memory for the reply to this client's blocking command. If too little is free, records
  // a claim and returns false; the client is retried when memory is released.
  bool await_answer(node::ClientId client, std::size_t bytes);
  // The same for a command that fails instead of waiting. It ignores claims, and makes none.
  // `spared`: this much more must stay free.
  bool reserve_answer(node::ClientId client, std::size_t bytes, std::size_t spared = 0);
  // The same for an answer that is complete, and may be larger than what was known before, as in a
  // transaction that reads what it has written.
  bool holds_answer(node::ClientId client, std::size_t bytes);

  RespSettings settings;
  World& world;
  Administration& administration;
  bool is_satellite = world.is_satellite();  // Each command asks.
  // Whether satellite_refusal() may refuse such a command.
  bool has_scope_rules(bool is_write) const {
    return is_satellite || (is_write && world.has_write_prefixes());
  }
  // Gives an answer to the connection of the client, if it is still there.
  std::function<void(node::ClientId, std::uint64_t ticket, node::LocalReply)> on_reply;
  // Whether the client has closed its socket, even if that has not been read yet.
  std::function<bool(node::ClientId)> has_left = [](node::ClientId) { return false; };
  Waiters waiters;
  Cursors cursors;
  core::Prng dice;  // For the seeds of requests.
  // For each database, the encoded key at which RANDOMKEY goes on.
  std::array<core::Bytes, core::databases> random_keys_from;
  ClientStatistics clients;
  Rates rates;
  std::vector<CommandStatistics> commands;      // Parallel to the command table.
  std::map<node::ClientId, Session*> sessions;  // One for each connected client.
  std::size_t buffered_bytes = 0;               // Held by all clients together.
  std::size_t answer_bytes = 0;                 // The sum of Session::answer_bytes.
  Reservation::Queue reservations;
  // The node holds back calls that read large values until this many bytes are free for the
  // smallest answer. Zero: no call is held back.
  std::size_t awaited_bytes = 0;
  TurnShares turn_shares;
  std::uint64_t script_steps = 0;  // Steps not yet charged to a client.
  // The call of the running command. Its memory, and that of its key, is reused.
  node::LocalCall call;
  std::uint64_t rows_used = 0;  // Elements used, not yet charged to a client.
  core::Bytes key_memory;
  // The turns up to which the answers of World::run may leave.
  std::uint64_t& due(node::Ack ack) { return due_[std::to_underlying(ack)]; }
  Subscriptions subscriptions;
  KeyEvents key_events{subscriptions};
  // Not counted in `buffered_bytes`: the table shrinks only when keys change, so commands must not
  // wait for it to free memory. The node's caches shrink to compensate.
  Tracking tracking{settings.budget().tracking()};
  // For Request::tracked_for.
  node::ClientId tracker_of(const Session& session) const {
    const bool tracks =
        tracking.clients() > 0 && tracking.tracks_read(session.id, session.has_opted);
    return tracks ? session.id : node::ClientId{};
  }
  // Whether the client gets messages, invalidations or the lines of MONITOR.
  bool is_listening(const Session& session) const {
    return subscriptions.held_bytes(session.id) > 0 || tracking.options_of(session.id) != nullptr;
  }
  DenialLog denials;
  // `arguments` name a command or subcommand that does not exist.
  void note_unsupported(const Arguments& arguments);
  // Reports to the node what the clients subscribe to, if that has changed. Do not call it at the
  // end of a turn.
  void report_interest();
  // Passes the messages that clients have published to the node.
  void release_publications();
  // Created on first use.
  ScriptEngine& scripts();
  std::size_t scripts_kept() const;

 private:
  struct Claim {
    node::ClientId client;
    std::size_t bytes;
  };

  std::size_t first_claim_before(node::ClientId client) const;
  void set_reserved(Session& session, std::size_t bytes);

  std::vector<Claim> claims_;  // In order of arrival; at most one for each client.
  node::Listen told_;
  std::array<std::uint64_t, node::ack_levels> due_{};
  std::unique_ptr<ScriptEngine> scripts_;
  std::uint64_t tickets_ = 0;
  std::uint64_t clients_ = 0;
};

}
