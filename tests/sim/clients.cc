#include "sim/clients.h"

#include <algorithm>
#include <chrono>
#include <format>
#include <iterator>
#include <memory>
#include <utility>

#include "core/key.h"
#include "sim/sibling_book.h"

namespace starling::sim {

using namespace std::chrono_literals;

Clients::Clients(Timeline& timeline, const Plan& plan, core::Prng prng, Callbacks callbacks)
    : timeline_{timeline}, knobs_{plan.knobs}, prng_{prng}, callbacks_{std::move(callbacks)} {
  for (std::size_t host = 0; host < plan.hosts + plan.spares; ++host) {
    for (std::size_t i = 0; i < knobs_.clients_per_host; ++i) {
      clients_.push_back({{clients_.size() + 1}, host});
    }
    if (knobs_.sessions) clients_.push_back({{clients_.size() + 1}, host, true});
  }
}

void Clients::start() {
  for (std::size_t client = 0; client < clients_.size(); ++client) act_later(client);
}

void Clients::act_later(std::size_t client) {
  const auto think_time =
      clients_[client].has_sessions ? knobs_.sessions->think_time : knobs_.think_time;
  const auto longest = static_cast<std::uint64_t>(2 * think_time.count());
  const core::Duration pause{static_cast<std::int64_t>(prng_.below(longest))};
  timeline_.after(pause, [this, client] { act(client); });
}

void Clients::act(std::size_t client) {
  if (is_stopped_) return;
  if (!up_[clients_[client].host] || are_resting()) return act_later(client);
  if (clients_[client].has_sessions) return use_session(client);
  const auto dice = prng_.below(100);
  if (prng_.chance(knobs_.erases_per_100, 100)) return erase(client);
  if (dice < 62) return set(client, 1);
  if (dice < 70) return set(client, 2 + prng_.below(3));
  if (dice < 80) return amend(client);
  if (dice < 96) return get(client);
  if (dice < 99) return scan(client);
  set(client, 1);
  leave(client);
}

// Creates a session, or renews, ends or reads a recent one.
void Clients::use_session(std::size_t client) {
  const auto dice = prng_.below(100);
  if (dice < 75) {
    ++sessions_;
    return set(client, 1);
  }
  if (dice < 90) return amend(client);
  dice < 95 ? erase(client) : get(client);
}

// From a moment to longer than the run.
std::uint64_t Clients::some_ttl_ms(std::size_t client) {
  // Few sessions last, so that the live ones fit on a small disk.
  if (clients_[client].has_sessions)
    return 500 + prng_.below(prng_.chance(1, 100) ? 86'400'000 : 2'000);
  if (!prng_.chance(knobs_.expiring_per_100, 100)) return 0;
  const std::uint64_t longest[] = {50, 2'000, 20'000, 3'600'000};
  return 1 + prng_.below(longest[prng_.below(4)]);
}

core::Bytes Clients::some_key(std::size_t client) {
  if (clients_[client].has_sessions) {
    const auto age = prng_.chance(2, 3) ? 0 : std::min(sessions_, prng_.below(30));
    auto name = std::format("session-{}", sessions_ - age);
    name.resize(std::max(name.size(), knobs_.sessions->key_bytes), '.');
    return core::encode_key(name);
  }
  // Half of all calls use the same few keys, so that deletes, re-creations and new expiry times
  // collide.
  const auto keys = prng_.chance(1, 2) ? std::min<std::size_t>(knobs_.keys, 5) : knobs_.keys;
  // Some keys are in another database, some are documents of the system.
  constexpr core::Space spaces[] = {0, 0, 0, 0, 0, 1, 0, core::documents};
  const auto number = prng_.below(keys);
  return core::encode_key("key-" + std::to_string(number), spaces[number % std::size(spaces)]);
}

// The id of a write decides the length of its value.
std::uint64_t Clients::begin_value(const Intent& intent) {
  for (;;) {
    const auto write = history_.begin(intent);
    const auto bytes_max = intent.is_padded ? 200 : knobs_.value_bytes_max;
    if (value_of(write).size() <= bytes_max) return write;
    history_.refused(write);
  }
}

node::Ack Clients::some_level() {
  return prng_.chance(1, 3) ? node::Ack::durable : node::Ack::fast;
}

void Clients::set(std::size_t client, std::size_t keys) {
  struct Put {
    core::Bytes key;
    std::uint64_t write;
    std::uint64_t ttl_ms;
  };
  node::LocalCall call;
  call.is_write = true;
  call.ack = some_level();
  Call record{client, clients_[client].host, {}, {}};
  std::vector<Put> puts;
  const bool is_padded = clients_[client].has_sessions;
  for (std::size_t i = 0; i < keys; ++i) {
    auto key = some_key(client);
    const auto write =
        begin_value({.host = record.host, .key = key, .level = call.ack, .is_padded = is_padded});
    puts.push_back({key, write, some_ttl_ms(client)});
    record.writes.push_back(write);
    call.keys.push_back(std::move(key));
  }
  call.body = [this, puts, is_padded](node::RecordAccess& transaction) -> core::Bytes {
    for (const auto& [key, write, ttl_ms] : puts) {
      const auto expiry_ms = ttl_ms == 0 ? 0 : transaction.now_ms() + ttl_ms;
      transaction.put(key, value_of(write, is_padded), expiry_ms);
      history_.ran(write);
    }
    return {};
  };
  submit(client, std::move(call), std::move(record));
}

void Clients::erase(std::size_t client) {
  change(client, {.is_erase = true}, [](node::RecordAccess& transaction, const core::Bytes& key) {
    return transaction.erase(key);
  });
}

// Changes the TTL: a new one, none, or one that has ended already.
void Clients::amend(std::size_t client) {
  const bool has_ended = prng_.chance(1, 10);
  const auto ttl_ms = has_ended ? 0 : some_ttl_ms(client);
  change(client, {.is_amendment = true},
         [has_ended, ttl_ms](node::RecordAccess& transaction, const core::Bytes& key) {
           const auto expiry_ms = ttl_ms == 0 ? 0 : transaction.now_ms() + ttl_ms;
           return transaction.amend(key, has_ended ? 1 : expiry_ms);
         });
}

void Clients::change(std::size_t client, Intent intent, Change body) {
  node::LocalCall call;
  call.is_write = true;
  call.ack = some_level();
  call.needs_space = !intent.is_erase;
  auto key = some_key(client);
  // With siblings it is a write of the value, which the history would not recognise.
  while (intent.is_amendment && is_ruled(key)) key = some_key(client);
  call.keys = {key};
  Call record{client, clients_[client].host, {}, {}};
  intent.host = record.host;
  intent.key = key;
  intent.level = call.ack;
  const auto write = history_.begin(std::move(intent));
  record.writes = {write};
  call.body = [this, key, write,
               body = std::move(body)](node::RecordAccess& transaction) -> core::Bytes {
    // A delete also removes concurrent writes that nobody can read. Then it answers false.
    if (body(transaction, key) || transaction.bytes_to_write() > 0) {
      history_.ran(write);
    } else {
      history_.did_nothing(write);
    }
    return {};
  };
  submit(client, std::move(call), std::move(record));
}

void Clients::get(std::size_t client) {
  const auto host = clients_[client].host;
  node::LocalCall call;
  const auto key = some_key(client);
  call.keys = {key};
  call.body = [key](node::RecordAccess& transaction) -> core::Bytes {
    const auto* record = transaction.get(key);
    return record == nullptr ? core::Bytes{} : record->value;
  };
  submit(client, std::move(call), {client, host, {}, key});
}

void Clients::read(std::size_t host, const core::Bytes& key) {
  if (!up_[host]) return;
  node::LocalCall call;
  call.reply_to = remember({clients_.size() + 1}, {clients_.size(), host, {}, {}});
  call.keys = {key};
  call.body = [](node::RecordAccess&) -> core::Bytes { return {}; };
  callbacks_.deliver(host, std::move(call));
}

void Clients::erase(std::size_t host, const core::Bytes& key) {
  if (!up_[host]) return;
  node::LocalCall call;
  call.is_write = true;
  call.needs_space = false;
  call.keys = {key};
  const auto write = history_.begin({.host = host, .key = key, .is_erase = true});
  call.reply_to = remember({clients_.size() + 1}, {clients_.size(), host, {write}, {}});
  call.body = [this, key, write](node::RecordAccess& transaction) -> core::Bytes {
    const bool has_changed = transaction.erase(key) || transaction.bytes_to_write() > 0;
    has_changed ? history_.ran(write) : history_.did_nothing(write);
    return {};
  };
  callbacks_.deliver(host, std::move(call));
}

std::uint64_t Clients::put(std::size_t host, const core::Bytes& key) {
  node::LocalCall call;
  call.is_write = true;
  call.keys = {key};
  const auto write = begin_value({.host = host, .key = key});
  call.reply_to = remember({clients_.size() + 1}, {clients_.size(), host, {write}, {}});
  call.body = [this, key, write](node::RecordAccess& transaction) -> core::Bytes {
    transaction.put(key, value_of(write), 0);
    history_.ran(write);
    return {};
  };
  callbacks_.deliver(host, std::move(call));
  return write;
}

void Clients::keep_writing(const SteadyWrites& steady, std::size_t turn) {
  if (is_stopped_) return;
  // Like a connection, it has few calls open.
  if (up_[steady.writer] && calls_.size() < clients_.size() + 4) {
    put(steady.writer, core::encode_key("busy-" + std::to_string(turn % steady.keys)));
  }
  timeline_.after(steady.pause, [this, &steady, turn] { keep_writing(steady, turn + 1); });
}

void Clients::scan(std::size_t client) {
  const auto [id, host, has_sessions] = clients_[client];
  callbacks_.deliver(host, node::LocalScan{remember(id, {client, host, {}, {}}), core::all_keys(),
                                           1 + prng_.below(50)});
}

// Hangs up without waiting for the reply, and connects again as a new client.
void Clients::leave(std::size_t client) {
  const auto gone = clients_[client].id;
  std::erase_if(calls_, [&](const auto& entry) {
    if (entry.second.client != client) return false;
    for (const auto write : entry.second.writes) history_.abandoned(write);
    return true;
  });
  callbacks_.deliver(clients_[client].host, node::LocalCancel{gone});
  clients_[client].id.value += 1'000'000;
  act_later(client);
}

void Clients::submit(std::size_t client, node::LocalCall call, Call record) {
  call.reply_to = remember(clients_[client].id, std::move(record));
  callbacks_.deliver(clients_[client].host, std::move(call));
}

node::ReplyTo Clients::remember(node::ClientId client, Call record) {
  const auto host = record.host;
  calls_.emplace(++tickets_, std::move(record));
  return callbacks_.reply_to(host, client, tickets_);
}

void Clients::on_reply(std::size_t host, std::uint64_t ticket, const node::LocalReply& reply,
                       std::uint64_t batches_written) {
  auto node = calls_.extract(ticket);
  if (node.empty()) return;  // The client has hung up.
  const auto& call = node.mapped();
  if (std::holds_alternative<node::Refused>(reply)) {
    ++refused_;
    for (const auto write : call.writes) history_.refused(write);
  } else if (const auto* answer = std::get_if<node::Answer>(&reply)) {
    acknowledged_ += call.writes.size();
    for (const auto write : call.writes) history_.acknowledged(write, batches_written);
    const bool has_read = !call.read_key.empty() && !answer->bytes.empty();
    if (has_read) reads_.on_read(history_, host, call.read_key, answer->bytes);
  }
  if (call.client < clients_.size()) act_later(call.client);
}

void Clients::on_host_down(std::size_t host, std::uint64_t batches_left, bool has_lost_power) {
  up_[host] = false;
  history_.on_down(host, batches_left);
  if (has_lost_power) reads_.on_loss(host, Exemption::power_loss);
  std::erase_if(calls_, [&](const auto& entry) {
    const auto& call = entry.second;
    if (call.host != host) return false;
    if (call.client < clients_.size()) act_later(call.client);
    return true;
  });
}

}
