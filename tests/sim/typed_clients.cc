#include "sim/typed_clients.h"

#include <algorithm>
#include <charconv>
#include <format>
#include <utility>

#include "core/key.h"
#include "core/limits.h"

namespace starling::sim {
namespace {

using Act = Command::Act;
using crdt::Type;

constexpr std::array typed_kinds{Type::string, Type::hash, Type::set, Type::zset};
constexpr std::size_t session_field_bytes = 400;
// This outlasts every closure, so a host can extend a session that has expired everywhere else.
constexpr std::uint64_t remembered_for_ms = std::uint64_t{400} * 86'400'000;
constexpr std::uint64_t ticket_of_commands = 1;
constexpr std::uint64_t ticket_of_snapshot = 2;

// A text that is no number contains writes that no client has made.
Writes writes_in(core::BytesView text) {
  Writes writes = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), writes);
  return error == std::errc{} && end == text.data() + text.size() ? writes : ~Writes{0};
}

Writes writes_in(Type type, const replica::Element& element) {
  if (type == Type::set) return 0;
  return type == Type::zset ? static_cast<Writes>(element.score) : writes_in(element.value);
}

// False: the command did nothing.
bool perform(node::RecordAccess& records, const Command& command, const KeyView& view,
             std::uint64_t expiry_ms) {
  const auto& [key, act, item, amount, stays, digits] = command;
  const auto& [type, name] = item;
  const auto text = std::format("{:0{}}", amount, digits);
  if (type == Type::string && act != Act::add) {
    if (act == Act::expire) return records.amend(key, expiry_ms);
    if (act == Act::erase) return records.erase(key);
    records.put(key, text, expiry_ms);
    return true;
  }
  if (view.type != Type::none && view.type != type) return false;
  if (amount == 0 && !view.values.contains(name)) return false;
  auto& collection = records.collection(key);
  const auto gain = crdt::Decimal::from_integer(static_cast<std::int64_t>(amount));
  const auto score = static_cast<double>(amount);
  if (act == Act::expire) {
    collection.amend_field(name, expiry_ms);
  } else if (act == Act::erase) {
    collection.erase(type, name);
  } else if (act == Act::put) {
    collection.put(type, {name, type == Type::hash ? text : core::BytesView{}, score, expiry_ms});
  } else if (type == Type::zset) {
    collection.add_to_score(name, score);
  } else {
    type == Type::hash ? collection.add_to_field(name, gain) : collection.add(gain);
  }
  return true;
}

}

TypedClients::TypedClients(Timeline& timeline, const Plan& plan, core::Prng prng,
                           Clients::Callbacks callbacks)
    : timeline_{timeline},
      knobs_{plan.knobs},
      hosts_{plan.hosts + plan.spares},
      prng_{prng},
      callbacks_{std::move(callbacks)} {}

void TypedClients::start() {
  if (knobs_.typed_think_time == core::Duration{}) return;
  for (std::size_t host = 0; host < hosts_; ++host) act_later(host);
}

void TypedClients::act_later(std::size_t host) {
  const auto longest = static_cast<std::uint64_t>(2 * knobs_.typed_think_time.count());
  timeline_.after(core::Duration{static_cast<std::int64_t>(prng_.below(longest))},
                  [this, host] { act(host); });
}

void TypedClients::act(std::size_t host) {
  if (is_stopped_) return;
  if (!up_.contains(host) || timeline_.time() < rests_until_) return act_later(host);
  std::vector<Order> orders;
  auto slot = prng_.below(slots_.size());
  if (knobs_.sessions && prng_.chance(1, 3))
    slot = random_slots + static_cast<std::size_t>(Application::session);
  add_orders(orders, slot);
  if (prng_.chance(1, 6))
    add_orders(orders, (slot + 1 + prng_.below(slots_.size() - 1)) % slots_.size());

  node::LocalCall call;
  call.reply_to = callbacks_.reply_to(host, id, ticket_of_commands);
  call.is_write = call.may_run_again = true;
  call.ack = prng_.chance(1, 3) ? node::Ack::durable : node::Ack::fast;
  std::vector<Command> commands;
  for (const auto& order : orders) commands.push_back(order.command);
  // A script need not name its keys.
  if (prng_.chance(3, 4)) call.keys = {commands.front().key};
  call.body = [this, host, orders](node::RecordAccess& records) -> core::Bytes {
    run(host, records, orders);
    return {};
  };
  book_.begin(host, commands);
  waiting_[host] = call.ack;
  callbacks_.deliver(host, std::move(call));
}

// One command, or a transaction that goes on after a DEL or ends with a TTL.
void TypedClients::add_orders(std::vector<Order>& orders, std::size_t slot) {
  auto& [keys_used, writes] = slots_[slot];
  if (writes + 3 > writes_of_key_max) slots_[slot] = {keys_used + 1, 0};
  if (slot >= random_slots) {
    for (auto& order : orders_of_application(slot)) orders.push_back(std::move(order));
    return;
  }
  const auto first = some_order(slot);
  orders.push_back(first);
  if (!prng_.chance(1, 2)) return;
  const auto second = some_order(slot);
  const bool is_delete = first.command.act == Act::erase && first.command.item == Item{};
  const bool is_set = second.command.act == Act::put && second.command.item == Item{};
  const bool creates = is_delete && second.command.amount != 0 && !is_set;
  const bool limits = first.command.amount != 0 && second.command.act == Act::expire;
  if (creates || limits) orders.push_back(second);
}

core::Bytes TypedClients::key_of(std::size_t slot) const {
  return core::encode_key(std::format("{}{}-{}", typed_prefix, slot, slots_[slot].keys_used));
}

// Their TTLs are shorter than most partitions.
std::vector<TypedClients::Order> TypedClients::orders_of_application(std::size_t slot) {
  const auto key = key_of(slot);
  const std::uint64_t ttl_ms = slots_[slot].keys_used % 2 == 0 ? 3'000 : 700;
  const auto write = [&](Act act, Item item = {}, bool stays = false) {
    return Command{key, act, std::move(item), Writes{1} << slots_[slot].writes++, stays};
  };
  const core::Bytes some_name(1, static_cast<char>('b' + prng_.below(3)));
  const Item field{Type::hash, "a"};
  switch (static_cast<Application>(slot - random_slots)) {
    case Application::rate_limiter:
      return {{write(Act::add)}, {{key, Act::expire}, ttl_ms, true}};
    case Application::field_limiter:
      return {{write(Act::add, field)}, {{key, Act::expire, field}, ttl_ms, true}};
    case Application::quota:
      return {{write(Act::put), ttl_ms, true}, {write(Act::add)}};
    case Application::session:
      if (prng_.chance(1, 8)) return {Order{{key, Act::erase}}};
      if (knobs_.sessions) {
        auto large = write(Act::put, {Type::hash, some_name});
        large.digits = session_field_bytes;
        // The user leaves, so the key is not used again.
        if (prng_.chance(1, 6)) slots_[slot].writes = writes_of_key_max;
        return {{large}, {{key, Act::expire}, prng_.chance(1, 12) ? remembered_for_ms : ttl_ms}};
      }
      return {{write(Act::put, {Type::hash, some_name})},
              {{key, Act::expire}, ttl_ms, prng_.chance(1, 4)}};
    default:
      return {{{key, Act::erase}},
              {write(Act::put, {Type::set, "a"}, true)},
              {write(Act::put, {Type::set, some_name})},
              {write(Act::put, {Type::set, "z"}, true)}};
  }
}

TypedClients::Order TypedClients::some_order(std::size_t slot) {
  const bool has_ttls = slot % 2 == 1;
  const bool has_all_types = slot / 2 == typed_kinds.size();
  const auto type = typed_kinds[has_all_types ? prng_.below(typed_kinds.size()) : slot / 2];
  const auto key = key_of(slot);
  Item item{type};
  if (type != Type::string) {
    // One name needs escaping, and one is too long for a key.
    const auto number = prng_.below(4);
    item.name = number == 3 && has_all_types
                    ? core::Bytes(core::limits::short_name_bytes_max + 1, 'n')
                    : core::Bytes{static_cast<char>('a' + number), number == 2 ? '\0' : 'x'};
  }
  const auto dice = prng_.below(100);
  if (has_ttls && prng_.chance(1, 4)) {
    const std::uint64_t longest[] = {1, 2'000, 8'000, 20'000, 3'600'000};
    const auto ttl_ms = prng_.below(longest[prng_.below(std::size(longest))]);
    return {{key, Act::expire, type == Type::hash && dice < 25 ? item : Item{}},
            dice < 85 ? std::optional{ttl_ms} : std::nullopt};
  }
  if (dice < 8) return {{key, Act::erase}};
  if (dice < 24 && type != Type::string) return {{key, Act::erase, item}};
  const bool adds = type != Type::set && dice >= (type == Type::string ? 24 : 60);
  Order write{{key, adds ? Act::add : Act::put, item, Writes{1} << slots_[slot].writes++}};
  if (has_ttls && !adds && type <= Type::hash && prng_.chance(1, 4))
    write.ttl_ms = 1 + prng_.below(8'000);
  return write;
}

void TypedClients::run(std::size_t host, node::RecordAccess& records,
                       const std::vector<Order>& orders) {
  std::vector<CommandResult> results;
  std::map<core::Bytes, KeyView> found;
  for (const auto& [command, ttl_ms, is_for_new] : orders) {
    auto& result = results.emplace_back();
    result.now_ms = records.now_ms();
    result.before = view_of(host, records, command.key);
    const auto& first = found.try_emplace(command.key, result.before).first->second.values;
    if (is_for_new && (command.item == Item{} ? !first.empty() : first.contains(command.item.name)))
      continue;
    if (ttl_ms) result.end_ms = result.now_ms + *ttl_ms;
    result.has_run = perform(records, command, result.before, ttl_ms ? result.end_ms : 0);
    result.after = view_of(host, records, command.key);
  }
  records.has_cache_misses() ? book_.dropped(host) : book_.ran(host, results);
}

// Reads the key in all ways that there are.
KeyView TypedClients::view_of(std::size_t host, node::RecordAccess& records,
                              const core::Bytes& key) {
  const auto [type, expiry_ms, size] = records.describe(key);
  KeyView view{.type = type, .end_ms = expiry_ms == 0 ? no_end : expiry_ms};
  bool is_sound = true;
  if (type == Type::string) {
    const auto* const record = records.get(key);
    view.values[{}] = record == nullptr ? ~Writes{0} : writes_in(record->value);
  } else if (type != Type::none) {
    auto& collection = records.collection(key);
    collection.each(type, {}, 0, [&](const replica::Element& element) {
      view.values[core::Bytes{element.name}] = writes_in(type, element);
      if (element.expiry_ms != 0) view.field_ends[core::Bytes{element.name}] = element.expiry_ms;
      return true;
    });
    is_sound = view.values.size() == size;
    std::vector<std::pair<Writes, core::Bytes>> by_score;
    for (const auto& [name, value] : view.values) {
      const auto found = collection.find(type, name);
      is_sound &= found && writes_in(type, *found) == value;
      if (type == Type::zset) by_score.emplace_back(value, name);
    }
    std::ranges::sort(by_score);
    std::vector<std::pair<Writes, core::Bytes>> listed;
    const auto list = [&](const replica::Element& member) {
      listed.emplace_back(writes_in(type, member), member.name);
      return true;
    };
    if (type == Type::zset) {
      collection.each_by_score(replica::ScoreRange::all(), core::Direction::forwards, 0, list);
    }
    is_sound &= listed == by_score;
  }
  if (!is_sound && !records.has_cache_misses()) {
    violations_.push_back(
        {Invariant::directory_follows_records,
         std::format(
             "host {} at {} ms: {} has the size {} and lists {}, or finds or sorts other elements",
             host, records.now_ms(), text_of_key(key), size, view.values.size())});
  }
  return view;
}

void TypedClients::read_all(std::size_t host) {
  node::LocalCall call;
  call.reply_to = callbacks_.reply_to(host, id, ticket_of_snapshot);
  call.may_run_again = true;
  call.body = [this, host](node::RecordAccess& records) -> core::Bytes {
    Snapshot snapshot{.views = {}, .now_ms = records.now_ms()};
    for (const auto& key : book_.keys()) snapshot.views[key] = view_of(host, records, key);
    if (records.has_cache_misses()) return {};
    for (const auto& [key, view] : snapshot.views) book_.on_read(host, key, view, snapshot.now_ms);
    snapshots_[host] = std::move(snapshot);
    return {};
  };
  callbacks_.deliver(host, std::move(call));
}

void TypedClients::on_reply(std::size_t host, std::uint64_t ticket, const node::LocalReply& reply) {
  if (ticket != ticket_of_commands) return;
  const auto level = waiting_.extract(host).mapped();
  if (std::holds_alternative<node::Refused>(reply)) {
    ++refused_;
    book_.refused(host);
  } else {
    book_.acknowledged(host, level);
  }
  act_later(host);
}

void TypedClients::on_host_down(std::size_t host, std::uint64_t batches_left) {
  up_.erase(host);
  book_.on_down(host, batches_left);
  if (waiting_.erase(host) > 0) act_later(host);
}

Violations TypedClients::violations() const {
  auto all = violations_;
  for (const auto& [host, level] : waiting_) {
    all.push_back({Invariant::calls_are_answered,
                   std::format("a call on typed keys got no reply from host {}", host)});
  }
  return all;
}

}
