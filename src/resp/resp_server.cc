#include "resp/resp_server.h"

#include <algorithm>
#include <chrono>
#include <deque>
#include <map>
#include <unordered_map>
#include <utility>
#include <vector>

#include "core/limits.h"
#include "identity/secure_stream.h"
#include "net/byte_stream.h"
#include "net/watches.h"
#include "resp/connection.h"
#include "resp/dispatch/parts.h"
#include "resp/limits.h"
#include "resp/protocol/texts.h"
#include "resp/tls_gate.h"

namespace starling::resp {
namespace {

using namespace std::chrono_literals;

constexpr auto farewell_timeout = 5s;
// Refused clients that are still being sent the error. Further ones are closed without it.
constexpr std::size_t refusals_max = 64;
constexpr auto tick = 1s;
// Commands stand still if they have waited this long, and then free no memory for as long again.
constexpr auto standstill_timeout = 5s;
constexpr net::StreamLimits stream_limits{.queue_bytes_max = limits::output_soft_bytes};

struct Accepted {
  std::unique_ptr<net::ByteStream> stream;
  Encryption encryption;
};
using ClientGate = TlsGate<Accepted>;

struct Client {
  Client(Service& service, Via via, std::unique_ptr<identity::SecureStream> from, std::string local)
      : stream{std::move(from)},
        connection{service, via, stream->stream().peer(), std::move(local)},
        moved_at{service.world.now().instant} {}

  std::uint64_t id() const { return connection.session().id.value; }
  std::size_t queued_bytes() const { return stream->stream().queued_bytes(); }

  std::unique_ptr<identity::SecureStream> stream;
  Connection connection;
  std::unique_ptr<ClientGate::Slot> tls_slot;  // Null in clear.
  std::uint64_t blocked_by = 0;                // Connection::blocked_by() at the last tick.
  core::Instant blocked_at;                    // The first tick at which it was so.
  core::Instant queued_at{};  // The last tick at which it was left unread in a moving queue.
  bool is_touched = false;
  bool is_awaiting = false;       // Listed in `awaiting`.
  bool is_held_up = false;        // Listed in `held_up`.
  bool is_publisher = false;      // Listed in `publishers`.
  bool has_lost_message = false;  // It is closed at the end of the turn.
  bool is_paused = false;
  bool is_finishing = false;
  // These show whether the client reads its replies.
  std::uint64_t bytes_written = 0;
  std::uint64_t bytes_taken = 0;
  core::Instant moved_at;
};

}

struct RespServer::Impl {
  net::EventLoop& loop;
  Service service;
  std::vector<std::unique_ptr<net::Listener>> listeners;
  ClientGate tls_gate{service.settings.buffer_bytes_max};
  std::unordered_map<std::uint64_t, std::unique_ptr<Client>> clients;
  std::unordered_map<net::ByteStream*, std::unique_ptr<net::ByteStream>> refusals;
  // May still be running a handler: freed at the end of the turn.
  std::vector<std::unique_ptr<identity::SecureStream>> closed;
  identity::StreamTraffic traffic;  // On the wire; ClientStatistics counts what is inside of TLS.
  std::size_t held_by_waiting = 0;  // By commands that have waited for long, at the last tick.
  core::Instant progress_at{};      // The last tick without a standstill.
  std::vector<std::uint64_t> touched;     // Clients to handle at the end of this turn.
  std::vector<std::uint64_t> revoked;     // Clients to close then, because their user has changed.
  std::vector<std::uint64_t> resumable;   // Clients that continue in the next turn.
  std::deque<std::uint64_t> held_up;      // Clients that wait for memory, in order.
  std::vector<std::uint64_t> awaiting;    // Clients with answers that wait for their writes.
  std::vector<node::ClientId> gone;       // Clients whose calls to cancel in the next turn.
  std::vector<std::uint64_t> publishers;  // Clients that wait until there is memory for messages.
  std::map<std::uint64_t, core::Instant> readers;  // For whom messages wait, since then.
  std::size_t peak_bytes = 0;                      // Of bytes_held(), since the last tick.
  std::size_t told_bytes = 0;                      // To the node.
  std::size_t waiters_served = 0;                  // In this turn.
  bool has_read_argument = false;                  // Part of a large one, since the last tick.
  core::Hlc scope_version{};                       // Of a satellite, at the last tick.
  net::AtTurnEnd at_turn_end;
  net::Wakeup next_turn;
  net::Timer timer;
  net::Timer reading;   // The timeout for `readers`.
  net::Timer blocking;  // The next timeout of a command that waits for a key.

  Impl(net::EventLoop& on, RespSettings settings, World& world, Administration& administration)
      : loop{on},
        service{std::move(settings), world, administration},
        at_turn_end{on, [this] { settle_touched(); }},
        next_turn{on, [this] { go_on(); }},
        timer{on, [this] { on_tick(); }},
        reading{on, [this] { next_turn.signal(); }},
        blocking{on, [this] { on_waiter_timeout(); }} {
    timer.arm(loop.now().instant + tick);
  }

  net::Acceptor acceptor(Via via, std::string local, std::optional<Encryption> encryption) {
    return [this, via, local = std::move(local),
            encryption](std::unique_ptr<net::ByteStream> stream) {
      const auto reserve = via == Via::unix_socket ? limits::operators_max : 0;
      // An address such as 0.0.0.0 also takes the programs of this host.
      const auto peer = encryption ? net::SocketAddress::parse(stream->peer()) : std::nullopt;
      const bool is_encrypted = encryption && !(peer && peer->is_loopback());
      if (clients.size() + tls_gate.waiting() >= service.settings.clients_max + reserve) {
        return turn_away(std::move(stream), is_encrypted);
      }
      if (is_encrypted) {
        const auto host = peer.value_or(net::SocketAddress{}).ip();
        tls_gate.add({std::move(stream), *encryption}, {host.begin(), host.end()},
                     loop.now().instant);
        return start_handshakes();
      }
      const auto dialled = via == Via::tcp ? stream->local() : local;
      welcome(
          std::make_unique<identity::SecureStream>(nullptr, std::move(stream), nullptr, traffic),
          via, dialled);
    };
  }

  void start_handshakes() {
    while (auto admitted = tls_gate.admit()) {
      auto& [stream, encryption] = admitted->connection;
      const auto dialled = stream->local();
      welcome(std::make_unique<identity::SecureStream>(encryption.tls.accept(), std::move(stream),
                                                       &encryption.workers, traffic),
              Via::tcp, dialled, std::move(admitted->slot));
    }
  }

  void welcome(std::unique_ptr<identity::SecureStream> stream, Via via, const std::string& local,
               std::unique_ptr<ClientGate::Slot> tls_slot = {}) {
    auto made = std::make_unique<Client>(service, via, std::move(stream), local);
    const auto id = made->id();
    auto& client = *clients.emplace(id, std::move(made)).first->second;
    client.tls_slot = std::move(tls_slot);
    client.stream->start(
        {.on_ready =
             [this, &client] {
               client.tls_slot->end_handshake();
               next_turn.signal();
             },
         .on_bytes = [this, &client](core::BytesView bytes) { receive(client, bytes); },
         .on_drained = [this, &client] { touch(client); },
         .on_ended =
             [this, &client] {
               client.connection.end_input();
               touch(client);
             },
         .on_closed = [this, id](const std::string&) { remove(id); }});
  }

  // An encrypted client would need a handshake before it can be told the reason.
  void turn_away(std::unique_ptr<net::ByteStream> stream, bool is_encrypted) {
    ++service.clients.rejected["max_clients"];
    const auto sockets = clients.size() + tls_gate.waiting() + refusals.size();
    if (is_encrypted || refusals.size() >= refusals_max ||
        sockets >= service.settings.sockets_max) {
      return;
    }
    auto* const key = stream.get();
    stream->start({.on_bytes = [](core::BytesView) {},
                   .on_drained = {},
                   .on_closed = [this, key](const std::string&) { refusals.erase(key); }});
    if (stream->write(encoded_error(texts::too_many_clients))) stream->finish(farewell_timeout);
    refusals.emplace(key, std::move(stream));
  }

  // In steps, so that the node hears nothing of ordinary commands.
  std::size_t bytes_held() const {
    const auto step = service.settings.budget().report_step();
    return (service.buffered_bytes + service.tracking.bytes() + tls_gate.bytes()) / step * step;
  }

  // The node frees memory before the next command runs. It takes the memory back a second later.
  void report_memory() {
    peak_bytes = std::max(peak_bytes, bytes_held());
    if (peak_bytes > told_bytes) service.world.submit(node::ClientsHold{told_bytes = peak_bytes});
  }

  void receive(Client& client, core::BytesView bytes) {
    report_memory();
    serve_waiters();  // They come before commands that were sent after the push.
    client.connection.set_undelivered(client.queued_bytes());
    has_read_argument |= client.connection.awaits_argument();
    client.connection.receive(bytes);
    // Do not read what cannot be executed now: let it wait in the kernel.
    if (!client.connection.wants_input()) pause(client);
    touch(client);
  }

  void touch(Client& client) {
    if (std::exchange(client.is_touched, true)) return;
    touched.push_back(client.id());
    at_turn_end.request();
  }

  Client* find(std::uint64_t id) {
    const auto found = clients.find(id);
    return found == clients.end() ? nullptr : found->second.get();
  }

  bool may_read(node::ClientId id, core::Space database, core::BytesView key) const {
    return service.sessions.at(id)->may_read(database, key);
  }

  // ---- the end of a turn: nothing here may submit to the node -----------------------------------

  void settle_touched() {
    // This may run twice at the end of a turn, see EventLoop::on_turn_end.
    if (!service.turn_shares.is_unused()) service.turn_shares.begin_turn(touched.size());
    service.subscriptions.begin_turn();
    waiters_served = 0;
    service.tracking.deliver([this](auto id, const auto& keys) { return invalidate(id, keys); });
    for (const auto id : std::exchange(touched, {})) {
      if (auto* const client = find(id)) settle(*client);
    }
    for (const auto id : std::exchange(revoked, {})) {
      // A finishing client gets only the replies that it has already, such as that to ACL LOAD.
      if (const auto* const client = find(id); client && !client->is_finishing) remove(id);
    }
    evict_the_largest();
    std::erase_if(held_up, [this](std::uint64_t id) {
      auto* const client = find(id);
      if (client == nullptr) return true;
      client->connection.update_account();
      if (client->connection.is_held_up()) return false;
      client->is_held_up = false;
      touch(*client);
      return true;
    });
    end_deadlock();
    if (can_read_values() || service.subscriptions.has_messages() || bytes_held() > told_bytes)
      next_turn.signal();
    if (service.waiters.has_due()) next_turn.signal();
    if (const auto deadline = service.waiters.next_deadline()) blocking.arm(*deadline);
    closed.clear();
  }

  // False: the receiver has much left to read.
  bool invalidate(node::ClientId id, const Tracking::Invalidation& invalidation) {
    const auto& options = *service.tracking.options_of(id);
    const bool is_redirected = options.redirect.value != 0;
    auto* target = is_redirected ? find(options.redirect.value) : nullptr;
    // A target that is closing, or has logged in as another user, counts as gone.
    const auto user = service.sessions.at(id)->user_name();
    if (target != nullptr && (target->is_finishing || target->connection.session().is_closing ||
                              target->connection.session().user_name() != user))
      target = nullptr;
    auto& client = target != nullptr ? *target : *find(id.value);
    const auto& session = client.connection.session();
    const bool accepts_messages =
        session.protocol == Protocol::resp3 || (target != nullptr && session.subscriptions > 0);
    if (!accepts_messages || client.is_finishing) return true;
    client.connection.set_undelivered(client.queued_bytes());
    if (client.connection.holds_up_messages()) return false;
    if (is_redirected && target == nullptr) {
      Reply notice{session.protocol};
      notice.push(2);
      notice.bulk("tracking-redir-broken");
      notice.count(options.redirect.value);
      client.connection.push(notice.view());
    } else {
      client.connection.push(invalidation.encode(session.protocol, options));
    }
    touch(client);
    return true;
  }

  void settle(Client& client) {
    client.is_touched = false;
    auto& connection = client.connection;
    if (client.has_lost_message) return close(client, "messages");
    if (connection.is_overflowing()) return close(client, "output");
    if (!client.stream->stream().is_full()) {
      auto output = connection.take_output();
      client.bytes_written += output.size();
      if (!output.empty() && !client.stream->write(std::move(output))) {
        return;  // Broken; on_closed follows.
      }
      if (connection.is_finished() && !std::exchange(client.is_finishing, true)) {
        return client.stream->finish(farewell_timeout);
      }
    }
    connection.set_undelivered(client.queued_bytes());
    if (connection.awaits_safety() && !std::exchange(client.is_awaiting, true)) {
      awaiting.push_back(client.id());
    }
    if (connection.can_resume()) {
      resumable.push_back(client.id());
      next_turn.signal();
    }
    connection.wants_input() ? unpause(client) : pause(client);
    if (connection.is_held_up() && !std::exchange(client.is_held_up, true)) {
      held_up.push_back(client.id());
    }
    if (connection.awaits_subscribers() && !std::exchange(client.is_publisher, true)) {
      publishers.push_back(client.id());
    }
  }

  // The client holds replies, and has taken none of them for a while.
  bool is_silent(const Client& client) const {
    return client.queued_bytes() > 0 &&
           loop.now().instant - client.moved_at >= limits::silence_when_short_max;
  }

  // When the buffers of all clients exceed their common budget, closes those that hold the most.
  void evict_the_largest() {
    while (!service.has_memory() && !clients.empty()) close_the_largest();
  }

  // Clients that each hold a part of a large transaction could wait for each other for ever.
  void end_deadlock() {
    const auto will_free = [](const auto& entry) {
      return entry.second->connection.will_free_memory();
    };
    if (held_up.empty() || std::ranges::any_of(clients, will_free)) return;
    for (const auto id : held_up) {
      auto& client = *find(id);
      client.connection.update_account(true);
      if (!client.connection.is_held_up()) return touch(client);
    }
    close_the_largest();
  }

  // Clients that do not read go first, so that others need not suffer for them.
  void close_the_largest() {
    const auto largest = std::ranges::max_element(clients, {}, [this](const auto& entry) {
      return std::pair{is_silent(*entry.second), entry.second->connection.session().held_bytes};
    });
    close(*largest->second, "memory");
  }

  bool can_read_values() const {
    return service.awaited_bytes > 0 && service.has_memory(service.awaited_bytes);
  }

  // Closes a client that does not read its replies, if a command waits for memory.
  void end_hoarding() {
    const bool is_short = !held_up.empty() || service.awaited_bytes > 0;
    const auto is_hoarding = [this](const auto& entry) { return is_silent(*entry.second); };
    if (is_short && std::ranges::any_of(clients, is_hoarding)) close_the_largest();
  }

  // Commands that each wait for memory for their answer could hold all of it for ever.
  void end_standstill() {
    std::vector<std::pair<std::size_t, std::uint64_t>> waiting;  // Held bytes, and the client.
    std::size_t held_together = 0;
    for (const auto& [id, client] : clients) {
      const auto held = client->connection.session().held_bytes;
      if (client->blocked_by == 0 || client->connection.may_block_for_long() ||
          loop.now().instant - client->blocked_at < standstill_timeout)
        continue;
      waiting.emplace_back(held, id);
      held_together += held;
    }
    const bool has_shrunk = held_together < std::exchange(held_by_waiting, held_together);
    if (service.awaited_bytes == 0 || has_shrunk || held_together < service.buffered_bytes / 2)
      progress_at = loop.now().instant;
    if (loop.now().instant - progress_at < standstill_timeout) return;
    std::ranges::sort(waiting);
    const auto needed = service.awaited_bytes;  // Closing a client resets it.
    for (; !waiting.empty() && !service.has_memory(needed); waiting.pop_back())
      close(*find(waiting.back().second), "memory");
  }

  void close(Client& client, std::string_view why) {
    ++service.clients.rejected[std::string{why}];
    remove(client.id());
  }

  void remove(std::uint64_t id) {
    const auto found = clients.find(id);
    if (found == clients.end()) return;
    const auto& connection = found->second->connection;
    if (connection.has_calls_out() || connection.session().needs_cancel) {
      gone.push_back({id});
      next_turn.signal();
    }
    if (connection.session().subscriptions > 0 || service.tracking.options_of({id}) != nullptr)
      next_turn.signal();
    if (tls_gate.waiting() > 0) next_turn.signal();
    found->second->stream->close();
    closed.push_back(std::move(found->second->stream));
    at_turn_end.request();
    clients.erase(found);
  }

  void pause(Client& client) {
    if (client.is_finishing || std::exchange(client.is_paused, true)) return;
    client.stream->pause_reading();
  }

  void unpause(Client& client) {
    if (client.is_finishing || !std::exchange(client.is_paused, false)) return;
    client.stream->resume_reading();
  }

  // ---- the next turn ----------------------------------------------------------------------------

  void go_on() {
    start_handshakes();
    report_memory();
    service.report_interest();
    service.release_publications();
    deliver_messages();
    for (const auto id : std::exchange(gone, {})) service.world.submit(node::LocalCancel{id});
    if (can_read_values()) {
      service.awaited_bytes = 0;
      service.world.submit(node::TimePassed{});
    }
    serve_waiters();
    // Clients that cannot run any more in this turn are the first in the next one.
    std::vector<Client*> served;
    for (const auto id : std::exchange(resumable, {})) {
      auto* const client = find(id);
      if (client == nullptr) continue;
      if (client->connection.can_resume()) {
        report_memory();
        client->connection.resume();
        served.push_back(client);
      } else {
        touch(*client);
      }
    }
    for (auto* const client : served) touch(*client);
  }

  void serve_waiters() {
    for (; service.waiters.has_due() && waiters_served < limits::waiters_per_turn;
         ++waiters_served) {
      auto& client = *find(service.waiters.take_due().value);
      client.connection.serve_waiter();
      touch(client);
    }
  }

  void on_waiter_timeout() {
    service.waiters.on_time(loop.now().instant);
    serve_waiters();
    at_turn_end.request();
  }

  void deliver_messages() {
    auto& subscriptions = service.subscriptions;
    if (subscriptions.has_messages()) {
      if (is_somebody_reading()) return;
      subscriptions.deliver(
          {.protocol_of = [this](node::ClientId id) { return service.sessions.at(id)->protocol; },
           .push = [this](node::ClientId id, core::BytesView message) { push(id, message); },
           .lose = [this](node::ClientId id) { close(*find(id.value), "messages"); },
           .may_read = [this](auto id, auto... key) { return may_read(id, key...); }});
      if (subscriptions.has_messages()) next_turn.signal();
    }
    // Also if nobody here hears the messages that made publishers wait.
    if (subscriptions.is_full()) return;
    for (const auto id : std::exchange(publishers, {})) {
      auto* const client = find(id);
      if (client == nullptr) continue;
      client->is_publisher = false;
      touch(*client);
    }
  }

  void push(node::ClientId id, core::BytesView message) {
    auto& client = *find(id.value);
    // A message is copied for each pattern that it matches, so one turn could fill all memory.
    client.has_lost_message |= client.connection.holds_up_messages() && !service.has_memory();
    if (!client.has_lost_message) client.connection.push(message);
    if (client.connection.holds_up_messages()) readers.try_emplace(id.value, loop.now().instant);
    touch(client);
  }

  // A burst may be larger than what a client can read at once. So the others wait for it a moment.
  bool is_somebody_reading() {
    const auto now = loop.now().instant;
    std::erase_if(readers, [&](const auto& reader) {
      auto* const client = find(reader.first);
      if (client == nullptr) return true;
      client->connection.set_undelivered(client->queued_bytes());
      if (!client->connection.holds_up_messages()) return true;
      if (now - reader.second < limits::publications_unread_timeout) return false;
      close(*client, "messages");
      return true;
    });
    if (!readers.empty()) reading.arm(now + limits::publications_unread_timeout);
    return !readers.empty();
  }

  // Whether a command that holds much memory is running, and will free it.
  bool runs_large_command() const {
    return std::ranges::any_of(clients, [](const auto& entry) {
      const auto& connection = entry.second->connection;
      return connection.blocked_by() != 0 && !connection.may_block_for_long() &&
             connection.session().held_bytes > limits::client_free_bytes;
    });
  }

  // A client that is not read may wait while others make progress. Otherwise its time runs, too:
  // stalled clients must time out together, not one after another.
  static bool is_stalled(const Client& client, core::Instant now) {
    const auto read_at = client.connection.session().active_at;
    return client.connection.awaits_argument() &&
           (now - std::max(read_at, client.queued_at) > limits::argument_timeout ||
            now - read_at > limits::argument_queue_timeout);
  }

  void on_tick() {
    const auto now = loop.now().instant;
    timer.arm(now + tick);
    service.rates.sample(now, {.commands = service.clients.commands,
                               .bytes_in = service.clients.bytes_in,
                               .bytes_out = service.clients.bytes_out});
    const auto peak = std::max(std::exchange(peak_bytes, 0), bytes_held());
    if (peak != told_bytes) service.world.submit(node::ClientsHold{told_bytes = peak});
    if (const auto dropped = tls_gate.drop_older(now - core::limits::link_handshake_timeout))
      service.clients.rejected["memory"] += dropped;
    service.waiters.on_tick();
    // No change of a key would ever end the wait for one that has left a satellite's scope.
    const auto* const scope = service.is_satellite ? service.world.scope() : nullptr;
    if (scope != nullptr && std::exchange(scope_version, scope->version) != scope->version) {
      service.waiters.wake_all();
      at_turn_end.request();
    }
    service.report_interest();
    const bool is_queue_moving = std::exchange(has_read_argument, false) || runs_large_command();
    std::vector<Client*> stuck;
    std::vector<std::uint64_t> left;
    for (auto& [id, client] : clients) {
      // Nothing is read while a command holds up later ones, so the end of the client is not
      // reported. WAIT may hold them up for ever.
      const auto blocked_by = client->connection.blocked_by();
      const bool is_same = std::exchange(client->blocked_by, blocked_by) == blocked_by;
      if (!is_same) client->blocked_at = now;
      const bool is_stuck = blocked_by != 0 && is_same &&
                            (client->connection.may_block_for_long() ||
                             now - client->blocked_at > limits::half_closed_timeout);
      const bool is_unread = client->is_paused && client->connection.waits_for_key();
      if ((is_stuck || is_unread) && client->stream->stream().has_peer_closed()) {
        left.push_back(id);
        continue;
      }
      client->connection.on_tick();
      const auto queued = client->queued_bytes();
      client->connection.set_undelivered(queued);
      const auto taken = client->bytes_written - queued;
      const bool has_moved = taken != std::exchange(client->bytes_taken, taken);
      if (client->stream->is_ready() && (queued == 0 || has_moved)) client->moved_at = now;
      const bool is_greeting = !client->stream->is_ready();
      const auto timeout =
          is_greeting ? core::limits::link_handshake_timeout : limits::output_timeout;
      const auto& session = client->connection.session();
      const bool is_unproven =
          !session.is_authenticated && now - session.unproven_since > limits::proof_timeout;
      if (client->is_paused && is_queue_moving) client->queued_at = now;
      if (now - client->moved_at > timeout || is_unproven || is_stalled(*client, now)) {
        stuck.push_back(client.get());
      }
    }
    for (auto* const client : stuck) close(*client, "timeout");
    end_hoarding();
    end_standstill();
    at_turn_end.request();  // Clients may have read what they held.
    for (const auto id : left) remove(id);
  }
};

RespServer::RespServer(net::EventLoop& loop, RespSettings settings, World& world,
                       Administration& administration)
    : impl_{std::make_unique<Impl>(loop, std::move(settings), world, administration)} {
  impl_->service.on_reply = [impl = impl_.get()](node::ClientId id, std::uint64_t ticket,
                                                 node::LocalReply answer) {
    auto* const client = impl->find(id.value);
    if (client == nullptr) return impl->at_turn_end.request();  // Its call may have published.
    client->connection.on_reply(ticket, std::move(answer));
    impl->touch(*client);
  };
  impl_->service.clients.rejected["pops"] = 0;  // An alert must see the first one as an increase.
  impl_->service.has_left = [impl = impl_.get()](node::ClientId id) {
    const auto* const client = impl->find(id.value);
    return client == nullptr || client->stream->stream().has_peer_closed();
  };
}

RespServer::~RespServer() = default;

core::Result<void> RespServer::listen_on(const net::SocketAddress& address,
                                         std::optional<Encryption> encryption) {
  auto listener = STARLING_TRY(net::Listener::on_tcp(impl_->loop, address, stream_limits,
                                                     impl_->acceptor(Via::tcp, {}, encryption)));
  auto& tcp_port = impl_->service.settings.tcp_port;
  if (tcp_port == 0) tcp_port = listener->address().port();
  impl_->listeners.push_back(std::move(listener));
  return {};
}

core::Result<void> RespServer::listen_on(const net::UnixSocket& socket) {
  auto listener = STARLING_TRY(
      net::Listener::on_unix(impl_->loop, socket, stream_limits,
                             impl_->acceptor(Via::unix_socket, socket.path + ":0", {})));
  impl_->listeners.push_back(std::move(listener));
  return {};
}

std::uint16_t RespServer::tcp_port() const { return impl_->service.settings.tcp_port; }

void RespServer::reload(const RespSettings& settings) {
  auto& present = impl_->service.settings;
  present.value_bytes_max = settings.value_bytes_max;
  present.clients_max = settings.clients_max;
  present.users = settings.users;
  for (auto& [id, client] : impl_->clients) {
    if (!client->connection.renew_user()) impl_->revoked.push_back(id);
  }
  present.allow_flush = settings.allow_flush;
  if (std::exchange(present.pops, settings.pops) != settings.pops)
    impl_->service.waiters.wake_all();
  impl_->at_turn_end.request();
}

node::PartBody RespServer::body_of_parts(core::BytesView description) {
  return resp::body_of_parts(impl_->service, description);
}

void RespServer::on_due(const node::AnswersDue& due) {
  auto& service = impl_->service;
  auto& reached = service.due(due.ack);
  if (due.turn <= reached) return;
  reached = due.turn;
  if (due.is_unconfirmed) {
    for (auto& [id, client] : impl_->clients) client->connection.on_unconfirmed(due);
  }
  for (const auto id : std::exchange(impl_->awaiting, {})) {
    auto* const client = impl_->find(id);
    if (client == nullptr) continue;
    client->is_awaiting = false;
    impl_->touch(*client);
  }
}

void RespServer::on_published(const node::Published& message) {
  using Kind = Subscriptions::Kind;
  auto& service = impl_->service;
  const auto kind = message.is_sharded ? Kind::shard_channel : Kind::channel;
  if (service.subscriptions.is_full() ||
      !service.subscriptions.publish(kind, message.channel, message.text)) {
    ++service.clients.rejected["messages_of_members"];
  }
  impl_->at_turn_end.request();
}

void RespServer::on_keys_changed(const node::KeysChanged& changed) {
  impl_->service.key_events.on_changed(changed);
  impl_->service.waiters.on_changed(changed);
  impl_->service.tracking.on_changed(
      changed, [this](auto id, auto... key) { return impl_->may_read(id, key...); });
  impl_->at_turn_end.request();
}

void RespServer::drain() {
  impl_->listeners.clear();
  impl_->tls_gate.drop_older(core::Instant::max());
  for (auto& [id, client] : impl_->clients) {
    client->connection.finish();
    impl_->touch(*client);
  }
}

bool RespServer::is_drained() const {
  const auto has_all_replies = [](const auto& entry) {
    const auto& client = *entry.second;
    return client.is_finishing && client.queued_bytes() == 0;
  };
  return impl_->listeners.empty() && std::ranges::all_of(impl_->clients, has_all_replies);
}

const ClientStatistics& RespServer::statistics() const { return impl_->service.clients; }
bool RespServer::has_caching_clients() const { return impl_->service.tracking.clients() > 0; }
std::size_t RespServer::clients() const { return impl_->clients.size(); }
std::size_t RespServer::buffered_bytes() const { return impl_->service.buffered_bytes; }

}
