#pragma once
// Publish/subscribe: tracks all subscriptions and queues messages for delivery. A queued message is
// stored once, regardless of how many clients will receive it.
//
//   publish ──▶ waiting ──next round──▶ one group of clients after another ──▶ gone
//
// A client receives a round's messages in one batch, so the cost per message falls under load.

#include <array>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "core/bytes.h"
#include "core/key.h"
#include "node/api/event.h"
#include "node/api/local_api.h"
#include "resp/limits.h"
#include "resp/protocol/reply.h"

namespace starling::resp {

class Subscriptions {
 public:
  // A client of MONITOR has subscribed to the empty name of that kind.
  enum class Kind : std::uint8_t { channel, pattern, shard_channel, monitor };
  using Names = std::set<core::Bytes, std::less<>>;

  // These do nothing if the client is already subscribed (add), or is not (remove).
  void add(node::ClientId client, Kind kind, core::BytesView name);
  void remove(node::ClientId client, Kind kind, core::BytesView name);
  void remove_all(node::ClientId client);
  // Whether one more subscription fits into the limits of the client, and of all clients.
  bool has_capacity(node::ClientId client, Kind kind) const;

  const Names& names_of(node::ClientId client, Kind kind) const;
  // As in the replies of Redis: channels and patterns are counted together.
  std::size_t count(node::ClientId client, Kind kind) const;
  // Memory that a client takes with its names.
  std::size_t held_bytes(node::ClientId client) const;
  // The subscribers of a name.
  struct Audience {
    core::Bytes name;
    bool is_of_pattern;
    // Each with the number of messages that had been published when it subscribed.
    std::map<node::ClientId, std::uint64_t> clients;
    std::uint64_t missed = 0;    // The number of the last message that did not fit.
    std::uint64_t turn = 0;      // The last turn in which the pattern was compared.
    std::size_t steps_left = 0;  // Of its share of limits::match_steps_per_turn.
  };
  // The audiences by name, over all clients. Each is shared with the messages that wait for it.
  using Listeners = std::map<core::Bytes, std::shared_ptr<Audience>, std::less<>>;
  const Listeners& listeners(Kind kind) const { return listeners_[static_cast<std::size_t>(kind)]; }
  // Monitors do not count.
  bool is_empty() const;
  bool has_monitors() const { return !listeners(Kind::monitor).empty(); }
  // True if a client has subscribed to keyspace events by name.
  bool has_event_names() const { return event_names_ > 0; }

  // Queues the message and returns the number of matching subscriptions. If the queue is full,
  // drops the message and returns none.
  std::optional<std::size_t> publish(Kind kind, core::BytesView channel, core::BytesView text);
  // The same for a body that the node runs. The body may still fail or run again, so the message
  // is held until release(). drop() takes back all but the first `count` of those held.
  std::optional<std::size_t> hold(Kind kind, core::BytesView channel, core::BytesView text);
  // If there is no memory, the monitors are disconnected. Requires has_monitors().
  void hold_for_monitors(core::BytesView line);
  std::size_t held() const { return held_.size(); }
  void drop(std::size_t count);
  // `tell` gets each message, for the subscribers of the other members.
  void release(const std::function<void(node::Event)>& tell);
  // Like publish(), but for a keyspace event, which has no publisher to report an error to. If the
  // queue is full, the subscribers are disconnected so that they notice the loss. `only_by_name`
  // excludes patterns such as "*".
  void publish_event(core::BytesView channel, core::BytesView text, bool only_by_name);
  // Disconnects all clients that subscribe to events by name, because some events cannot be sent.
  void miss_events();

  // Renews the budget for comparing patterns.
  void begin_turn() { ++turn_; }
  // The steps of all comparisons so far.
  std::uint64_t match_steps() const { return match_steps_; }

  std::size_t waiting_bytes() const { return waiting_bytes_; }
  bool has_messages() const { return !waiting_.empty() || !held_.empty() || !missing_.empty(); }
  // Backpressure: publishers should wait.
  bool is_full() const { return waiting_bytes_ > limits::publications_queued_soft; }

  // Callbacks for delivering a round: `push` receives an encoded message, and `lose` is called for
  // a client that missed one. Both may remove subscriptions.
  struct Outlet {
    std::function<Protocol(node::ClientId)> protocol_of;
    std::function<void(node::ClientId, core::BytesView message)> push;
    std::function<void(node::ClientId)> lose;
    // A client gets no keyspace event of a key that it may not read.
    std::function<bool(node::ClientId, core::Space, core::BytesView key)> may_read = [](auto...) {
      return true;
    };
  };
  void deliver(const Outlet& outlet);

 private:
  struct Client {
    std::array<Names, 4> names;
    std::size_t bytes = 0;
  };
  using Audiences = std::vector<std::shared_ptr<Audience>>;
  struct Message {
    Kind kind;
    core::Bytes channel;
    core::Bytes text;
    Audiences to;
    std::uint64_t number = 0;

    std::size_t clients() const;
    std::size_t bytes() const;
    core::Bytes encode(const Audience& audience, Protocol protocol) const;
  };

  // None: the comparison takes too long.
  std::optional<bool> matches(Audience& pattern, core::BytesView channel);
  Audiences audiences_of(Kind kind, core::BytesView channel, bool only_by_name);
  bool has_memory_for_message() const;
  void enqueue(Message message);
  void miss(const std::shared_ptr<Audience>& audience);
  void lose_clients(const Outlet& outlet);
  void begin_round();
  // The last client of the next group.
  node::ClientId end_of_group() const;
  void deliver(const Message& message, node::ClientId last, const Outlet& outlet) const;

  std::array<Listeners, 4> listeners_;
  std::map<node::ClientId, Client> clients_;
  std::size_t event_names_ = 0;
  std::uint64_t published_ = 0;
  std::uint64_t turn_ = 1;
  std::uint64_t match_steps_ = 0;
  std::vector<Message> held_;
  std::deque<Message> waiting_;
  std::size_t waiting_bytes_ = 0;  // The size of `held_` and `waiting_` together.
  Audiences missing_;              // Audiences whose clients are to be disconnected.
  // The present round: its messages are the first of `waiting_`.
  std::size_t round_ = 0;
  std::size_t group_clients_ = 0;  // The number of clients in one group.
  node::ClientId served_;          // All clients up to this one have its messages.
};

}
