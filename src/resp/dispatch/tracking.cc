#include "resp/dispatch/tracking.h"

#include <algorithm>
#include <iterator>

#include "core/key.h"
#include "resp/limits.h"

namespace starling::resp {
namespace {

constexpr std::size_t tracked_name_bytes = 112;                   // Besides the name itself.
constexpr std::size_t reader_bytes = 2 * sizeof(node::ClientId);  // Lists have room to grow.

}

core::Bytes Tracking::Invalidation::encode(Protocol protocol,
                                           const TrackingOptions& options) const {
  Reply reply{protocol};
  const auto begin_message = [&] {
    reply.push(protocol == Protocol::resp3 ? 2 : 3);
    if (protocol == Protocol::resp3) return reply.bulk("invalidate");
    reply.bulk("message");
    reply.bulk("__redis__:invalidate");
  };
  if (is_of_all) {
    begin_message();
    reply.null();
  }
  // As in Redis, a message has the keys of one prefix, or else a single key.
  for (auto first = names.begin(); first != names.end();) {
    auto end = std::next(first);
    if (auto prefix = options.prefixes.upper_bound(*first); prefix != options.prefixes.begin()) {
      for (--prefix; end != names.end() && end->starts_with(*prefix);) ++end;
    }
    begin_message();
    reply.array(static_cast<std::size_t>(std::distance(first, end)));
    for (; first != end; ++first) reply.bulk(*first);
  }
  return reply.take();
}

bool Tracking::switch_on(node::ClientId client, TrackingOptions options) {
  const auto is_new = [this](const core::Bytes& prefix) { return !by_prefix_.contains(prefix); };
  const auto added = static_cast<std::size_t>(std::ranges::count_if(options.prefixes, is_new));
  if (by_prefix_.size() + added > limits::tracked_prefixes_max) return false;
  remove_prefixes(client);
  for (const auto& prefix : options.prefixes) by_prefix_[prefix].push_back(client);
  clients_[client] = std::move(options);
  return true;
}

void Tracking::remove_prefixes(node::ClientId client) {
  const auto* const options = options_of(client);
  if (options == nullptr) return;
  for (const auto& prefix : options->prefixes) {
    const auto at = by_prefix_.find(prefix);
    std::erase(at->second, client);
    if (at->second.empty()) by_prefix_.erase(at);
  }
}

void Tracking::switch_off(node::ClientId client) {
  remove_prefixes(client);
  if (const auto pending = pending_.extract(client)) pending_bytes_ -= pending.mapped().bytes;
  if (clients_.erase(client) == 0 || !clients_.empty()) return;
  table_.clear();
  table_bytes_ = 0;
  own_writes_.clear();
}

const TrackingOptions* Tracking::options_of(node::ClientId client) const {
  const auto at = clients_.find(client);
  return at == clients_.end() ? nullptr : &at->second;
}

bool Tracking::tracks_read(node::ClientId client, bool has_opted) const {
  using enum TrackingOptions::Mode;
  const auto* const options = options_of(client);
  return options != nullptr &&
         (options->mode == reads || options->mode == (has_opted ? opt_in : opt_out));
}

void Tracking::on_read(node::ClientId client, core::BytesView name) {
  if (!clients_.contains(client)) return;  // Its command has waited.
  const auto [key, is_new] = table_.try_emplace(core::Bytes{name});
  auto& readers = key->second;
  const auto position = std::ranges::lower_bound(readers, client);
  if (position != readers.end() && *position == client) return;
  readers.insert(position, client);
  table_bytes_ += reader_bytes + (is_new ? name.size() + tracked_name_bytes : 0);
  while (table_bytes_ > table_bytes_max_) {
    const auto evicted = table_.lower_bound(hand_);
    const auto next = drop_key(evicted == table_.end() ? table_.begin() : evicted);
    hand_ = next == table_.end() ? core::Bytes{} : next->first;
  }
}

void Tracking::on_answered(node::ClientId client, const node::Answer& answer) {
  const auto* const options = options_of(client);
  if (options == nullptr || !options->skips_own_writes) return;
  if (!answer.written_after || answer.written <= *answer.written_after) return;
  if (own_writes_.size() == limits::tracked_own_writes_max) own_writes_.pop_front();
  own_writes_.push_back({client, *answer.written_after, answer.written});
}

// The client that has made this write of the node, and skips its own writes. Zero: none is known.
node::ClientId Tracking::skipping_writer(core::Hlc stamp) {
  while (!own_writes_.empty() && own_writes_.front().up_to < stamp) own_writes_.pop_front();
  if (own_writes_.empty() || stamp <= own_writes_.front().after) return {};
  return own_writes_.front().client;
}

void Tracking::on_changed(const node::KeysChanged& changed, MayRead may_read) {
  if (changed.has_more || changed.has_late_expiries) {
    for (const auto& [client, options] : clients_) invalidate_all(client);
  }
  for (const auto& [key, written_here] : changed.touched) {
    const auto name = core::decode_key(key);
    if (!name) continue;
    const auto skipped = skipping_writer(written_here);
    if (const auto at = table_.find(*name); at != table_.end()) drop_key(at, skipped);
    for (const auto& [prefix, readers] : by_prefix_) {
      if (!name->starts_with(prefix)) continue;
      for (const auto reader : readers) {
        if (reader != skipped && may_read(reader, core::space_of(key), *name))
          invalidate(reader, *name);
      }
    }
  }
}

// The key stays tracked for `skipped`, which may have cached its own write, or read it again.
Tracking::Readers::iterator Tracking::drop_key(Readers::iterator key, node::ClientId skipped) {
  auto& [name, readers] = *key;
  for (const auto reader : readers) {
    const auto* const options = options_of(reader);
    if (reader != skipped && options != nullptr && options->prefixes.empty())
      invalidate(reader, name);
  }
  table_bytes_ -= reader_bytes * std::erase_if(readers, [&](auto one) { return one != skipped; });
  readers.shrink_to_fit();
  if (!readers.empty()) return key;
  table_bytes_ -= name.size() + tracked_name_bytes;
  return table_.erase(key);
}

void Tracking::invalidate(node::ClientId client, const core::Bytes& name) {
  auto& pending = pending_[client];
  if (pending.is_of_all || !pending.names.insert(name).second) return;
  pending.bytes += name.size() + tracked_name_bytes;
  pending_bytes_ += name.size() + tracked_name_bytes;
  if (pending_bytes_ <= table_bytes_max_ / 2) return;
  const auto bytes_of = [](const auto& one) { return one.second.bytes; };
  invalidate_all(std::ranges::max_element(pending_, {}, bytes_of)->first);
}

void Tracking::invalidate_all(node::ClientId client) {
  pending_bytes_ -= std::exchange(pending_[client], {.is_of_all = true}).bytes;
}

void Tracking::deliver(core::FunctionRef<bool(node::ClientId, const Invalidation&)> send) {
  std::erase_if(pending_, [&](const auto& one) {
    if (!send(one.first, one.second)) return false;
    pending_bytes_ -= one.second.bytes;
    return true;
  });
}

}
