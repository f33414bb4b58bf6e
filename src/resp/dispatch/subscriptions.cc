#include "resp/dispatch/subscriptions.h"

#include <algorithm>
#include <utility>

#include "core/limits.h"
#include "resp/limits.h"
#include "resp/protocol/glob.h"
#include "resp/protocol/numbers.h"

namespace starling::resp {
namespace {

constexpr std::string_view event_prefix = "__key";
constexpr std::size_t subscription_overhead = 256;  // Per name, in both maps.

std::size_t index_of(Subscriptions::Kind kind) { return static_cast<std::size_t>(kind); }

struct KeyOfEvent {
  core::Space database;
  core::BytesView name;
};

// None if the message is no keyspace event: see key_events.h.
std::optional<KeyOfEvent> key_of_event(core::BytesView channel, core::BytesView text) {
  const bool is_in_channel = channel.starts_with("__keyspace@");
  if (!is_in_channel && !channel.starts_with("__keyevent@")) return std::nullopt;
  channel.remove_prefix(channel.find('@') + 1);
  const auto end = channel.find("__:");
  const auto database = parse_database(channel.substr(0, end));
  if (!database || end == channel.npos) return std::nullopt;
  return KeyOfEvent{*database, is_in_channel ? channel.substr(end + 3) : text};
}

}

void Subscriptions::add(node::ClientId client, Kind kind, core::BytesView name) {
  auto& [names, bytes] = clients_[client];
  if (!names[index_of(kind)].emplace(name).second) return;
  bytes += name.size() + subscription_overhead;
  auto& audience = listeners_[index_of(kind)].try_emplace(core::Bytes{name}).first->second;
  if (!audience) audience = std::make_shared<Audience>(core::Bytes{name}, kind == Kind::pattern);
  audience->clients.emplace(client, published_);
  if (name.starts_with(event_prefix)) ++event_names_;
}

void Subscriptions::remove(node::ClientId client, Kind kind, core::BytesView name) {
  const auto found = clients_.find(client);
  if (found == clients_.end()) return;
  auto& [names, bytes] = found->second;
  const auto at = names[index_of(kind)].find(name);
  if (at == names[index_of(kind)].end()) return;
  const auto listeners = listeners_[index_of(kind)].find(name);
  listeners->second->clients.erase(client);
  if (listeners->second->clients.empty()) listeners_[index_of(kind)].erase(listeners);
  if (name.starts_with(event_prefix)) --event_names_;
  bytes -= name.size() + subscription_overhead;
  names[index_of(kind)].erase(at);  // Last: it may hold `name`.
  if (std::ranges::all_of(names, &Names::empty)) clients_.erase(found);
}

void Subscriptions::remove_all(node::ClientId client) {
  for (const auto kind : {Kind::channel, Kind::pattern, Kind::shard_channel, Kind::monitor}) {
    for (const auto& name : Names{names_of(client, kind)}) remove(client, kind, name);
  }
}

bool Subscriptions::has_capacity(node::ClientId client, Kind kind) const {
  const bool fits =
      count(client, Kind::channel) + count(client, Kind::shard_channel) < limits::subscriptions_max;
  if (!fits || kind != Kind::pattern) return fits;
  // Some capacity is left for the first pattern of each client, so that one client cannot take all.
  const bool is_first = names_of(client, kind).empty();
  return listeners(kind).size() < limits::patterns_max * (is_first ? 2 : 1);
}

const Subscriptions::Names& Subscriptions::names_of(node::ClientId client, Kind kind) const {
  static const Names none;
  const auto found = clients_.find(client);
  return found == clients_.end() ? none : found->second.names[index_of(kind)];
}

std::size_t Subscriptions::count(node::ClientId client, Kind kind) const {
  if (kind == Kind::shard_channel) return names_of(client, kind).size();
  return names_of(client, Kind::channel).size() + names_of(client, Kind::pattern).size();
}

std::size_t Subscriptions::held_bytes(node::ClientId client) const {
  const auto found = clients_.find(client);
  return found == clients_.end() ? 0 : found->second.bytes;
}

bool Subscriptions::is_empty() const {
  return listeners(Kind::channel).empty() && listeners(Kind::pattern).empty() &&
         listeners(Kind::shard_channel).empty();
}

// ---- publishing ---------------------------------------------------------------------------------

std::size_t Subscriptions::Message::bytes() const {
  return channel.size() + text.size() + to.size() * sizeof(Audiences::value_type) + sizeof *this;
}

std::size_t Subscriptions::Message::clients() const {
  std::size_t count = 0;
  for (const auto& audience : to) count += audience->clients.size();
  return count;
}

core::Bytes Subscriptions::Message::encode(const Audience& audience, Protocol protocol) const {
  Reply reply{protocol};
  if (kind == Kind::monitor) {
    reply.simple(text);
    return reply.take();
  }
  reply.push(audience.is_of_pattern ? 4 : 3);
  reply.bulk(audience.is_of_pattern        ? "pmessage"
             : kind == Kind::shard_channel ? "smessage"
                                           : "message");
  if (audience.is_of_pattern) reply.bulk(audience.name);
  reply.bulk(channel);
  reply.bulk(text);
  return reply.take();
}

std::optional<bool> Subscriptions::matches(Audience& pattern, core::BytesView channel) {
  if (std::exchange(pattern.turn, turn_) != turn_) {
    // However many patterns there are, a simple one can pass the longest channel.
    pattern.steps_left = limits::match_steps_per_turn / listeners(Kind::pattern).size() +
                         pattern.name.size() + 2 * core::limits::key_bytes_max;
  }
  const auto allowed = limits::match_steps_free + pattern.steps_left;
  auto left = allowed;
  const auto is_match = matches_glob_within(pattern.name, channel, left);
  match_steps_ += allowed - left;
  pattern.steps_left = std::min(pattern.steps_left, left);
  return is_match;
}

Subscriptions::Audiences Subscriptions::audiences_of(Kind kind, core::BytesView channel,
                                                     bool only_by_name) {
  Audiences found;
  const auto named = listeners(kind).find(channel);
  if (named != listeners(kind).end()) found.push_back(named->second);
  // A longer name could take long to compare with a thousand patterns.
  const bool has_patterns =
      kind == Kind::channel &&
      channel.size() <= limits::client_name_bytes_max + core::limits::key_bytes_max;
  for (const auto& [pattern, audience] : listeners(Kind::pattern)) {
    if (!has_patterns) break;
    if (only_by_name && !pattern.starts_with(event_prefix)) continue;
    const auto is_match = matches(*audience, channel);
    // Clients whose pattern takes too long to compare cannot know whether they miss something.
    if (!is_match.has_value()) miss(audience);
    if (is_match == true) found.push_back(audience);
  }
  return found;
}

std::optional<std::size_t> Subscriptions::publish(Kind kind, core::BytesView channel,
                                                  core::BytesView text) {
  auto to = audiences_of(kind, channel, false);
  if (to.empty()) return 0;
  if (!has_memory_for_message()) return std::nullopt;
  Message message{kind, core::Bytes{channel}, core::Bytes{text}, std::move(to)};
  const auto count = message.clients();
  enqueue(std::move(message));
  return count;
}

std::optional<std::size_t> Subscriptions::hold(Kind kind, core::BytesView channel,
                                               core::BytesView text) {
  if (!has_memory_for_message()) return std::nullopt;
  held_.push_back(
      {kind, core::Bytes{channel}, core::Bytes{text}, audiences_of(kind, channel, false)});
  waiting_bytes_ += held_.back().bytes();
  return held_.back().clients();
}

void Subscriptions::hold_for_monitors(core::BytesView line) {
  // Half of the memory stays for the messages of applications.
  if (waiting_bytes_ > limits::publications_queued_max / 2)
    return miss(listeners(Kind::monitor).begin()->second);
  hold(Kind::monitor, {}, line);
}

void Subscriptions::drop(std::size_t count) {
  for (; held_.size() > count; held_.pop_back()) waiting_bytes_ -= held_.back().bytes();
}

void Subscriptions::release(const std::function<void(node::Event)>& tell) {
  for (auto& message : std::exchange(held_, {})) {
    waiting_bytes_ -= message.bytes();
    if (message.kind != Kind::monitor)
      tell(node::Publish{message.channel, message.text, message.kind == Kind::shard_channel});
    if (!message.to.empty()) enqueue(std::move(message));
  }
}

void Subscriptions::publish_event(core::BytesView channel, core::BytesView text,
                                  bool only_by_name) {
  auto to = audiences_of(Kind::channel, channel, only_by_name);
  if (to.empty()) return;
  if (has_memory_for_message()) {
    return enqueue({Kind::channel, core::Bytes{channel}, core::Bytes{text}, std::move(to)});
  }
  for (const auto& audience : to) miss(audience);
}

void Subscriptions::miss_events() {
  for (const auto kind : {Kind::channel, Kind::pattern}) {
    for (const auto& [name, audience] : listeners(kind)) {
      if (name.starts_with(event_prefix)) miss(audience);
    }
  }
}

bool Subscriptions::has_memory_for_message() const {
  return waiting_bytes_ <= limits::publications_queued_max;
}

void Subscriptions::enqueue(Message message) {
  message.number = ++published_;
  waiting_.push_back(std::move(message));
  waiting_bytes_ += waiting_.back().bytes();
}

void Subscriptions::miss(const std::shared_ptr<Audience>& audience) {
  if (audience->missed == 0) missing_.push_back(audience);
  audience->missed = ++published_;
}

// ---- delivery -----------------------------------------------------------------------------------

void Subscriptions::deliver(const Outlet& outlet) {
  lose_clients(outlet);
  if (waiting_.empty()) return;
  if (round_ == 0) begin_round();
  const auto last = end_of_group();
  for (std::size_t at = 0; at < round_; ++at) deliver(waiting_[at], last, outlet);
  served_ = last;
  if (clients_.upper_bound(last) != clients_.end()) return;
  for (; round_ > 0; --round_) {
    waiting_bytes_ -= waiting_.front().bytes();
    waiting_.pop_front();
  }
}

void Subscriptions::lose_clients(const Outlet& outlet) {
  for (const auto& audience : std::exchange(missing_, {})) {
    const auto missed = std::exchange(audience->missed, 0);
    std::vector<node::ClientId> lost;
    for (const auto& [client, since] : audience->clients) {
      if (since < missed) lost.push_back(client);
    }
    for (const auto client : lost) outlet.lose(client);
  }
}

void Subscriptions::begin_round() {
  round_ = waiting_.size();
  served_ = {};
  std::size_t deliveries = 0;
  std::size_t bytes = 0;
  for (const auto& message : waiting_) {
    for (const auto& audience : message.to) {
      deliveries += audience->clients.size();
      bytes += audience->clients.size() * message.bytes();
    }
  }
  // Few deliveries need no groups. Otherwise a group has few enough clients that the turn stays
  // short.
  constexpr auto clients_max = limits::subscribers_per_turn;
  const auto share = clients_.size() * limits::delivered_bytes_per_turn;
  group_clients_ = deliveries <= clients_max && bytes <= limits::delivered_bytes_per_turn
                       ? clients_.size()
                       : std::clamp<std::size_t>(share / bytes, 1, clients_max);
}

node::ClientId Subscriptions::end_of_group() const {
  if (clients_.empty()) return served_;
  if (group_clients_ >= clients_.size()) return clients_.rbegin()->first;
  auto client = clients_.upper_bound(served_);
  for (std::size_t count = 1; count < group_clients_ && client != clients_.end(); ++count) ++client;
  return client == clients_.end() ? clients_.rbegin()->first : client->first;
}

void Subscriptions::deliver(const Message& message, node::ClientId last,
                            const Outlet& outlet) const {
  const auto key = key_of_event(message.channel, message.text);
  for (const auto& audience : message.to) {
    const auto& clients = audience->clients;
    std::array<core::Bytes, 2> encoded;  // In RESP2 and RESP3.
    // `push` may remove a client.
    for (auto at = clients.upper_bound(served_); at != clients.end() && at->first <= last;) {
      const auto [client, since] = *at;
      if (since < message.number && (!key || outlet.may_read(client, key->database, key->name))) {
        const auto protocol = outlet.protocol_of(client);
        auto& bytes = encoded[protocol == Protocol::resp3 ? 1 : 0];
        if (bytes.empty()) bytes = message.encode(*audience, protocol);
        outlet.push(client, bytes);
      }
      at = clients.upper_bound(client);
    }
  }
}

}
