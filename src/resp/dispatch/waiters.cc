#include "resp/dispatch/waiters.h"

#include <algorithm>
#include <chrono>
#include <string>

#include "resp/dispatch/command.h"

namespace starling::resp {
namespace {

constexpr std::size_t queue_entry_bytes = 256;
// The name is copied for each key. Readers of a group with a longer name are all woken.
constexpr std::size_t queue_group_bytes_max = 128;
// Ten years. A longer time could overflow an Instant.
constexpr std::uint64_t blocked_ms_max = std::uint64_t{3650} * 24 * 60 * 60 * 1000;

core::Bytes competitors_of(const Waiter& waiter) {
  const auto& request = waiter.request;
  if (!request.command->has(flag_streams)) return core::Bytes{request.command->group};
  const auto group = StreamArguments{request.arguments}.group;
  if (group == 0 || request.arguments[group].size() > queue_group_bytes_max)
    return std::to_string(waiter.arrival);
  return "group " + request.arguments[group];
}

}

std::vector<Waiters::QueueName> Waiters::queues_of(const Waiter& waiter) {
  const auto& request = waiter.request;
  const auto competitors = competitors_of(waiter);
  std::vector<QueueName> names;
  for_each_key(*request.command, request.arguments,
               [&](std::size_t index) { names.emplace_back(request.key(index), competitors); });
  const bool has_destination = request.command->keys.last == 2;  // As BLMOVE.
  if (has_destination) names.pop_back();
  return names;
}

void Waiters::add(Waiter& waiter) {
  if (!by_client_.emplace(waiter.client, &waiter).second) return;
  is_listening_ = true;
  waiter.arrival = ++arrivals_;
  for (auto& name : queues_of(waiter)) {
    waiter.held_bytes += queue_entry_bytes + name.first.size() + name.second.size();
    queues_[std::move(name)].emplace(waiter.arrival, &waiter);
  }
}

void Waiters::remove(Waiter& waiter) {
  if (by_client_.erase(waiter.client) == 0) return;
  due_.erase(waiter.arrival);
  if (waiter.deadline) deadlines_.erase({*waiter.deadline, waiter.client});
  for (const auto& name : queues_of(waiter)) {
    const auto found = queues_.find(name);
    if (found == queues_.end()) continue;  // The command names the key twice.
    auto& queue = found->second;
    queue.erase(waiter.arrival);
    if (queue.empty()) {
      queues_.erase(found);
    } else if (waiter.is_woken || waiter.is_running) {
      wake(*queue.begin()->second);
    }
  }
}

void Waiters::put_to_sleep(Waiter& waiter, core::Instant now) {
  add(waiter);
  waiter.is_running = false;
  const auto ms = std::min(waiter.request.timeout_ms.value_or(0), blocked_ms_max);
  if (!std::exchange(waiter.request.has_blocked, true) && ms != 0) {
    waiter.deadline = now + std::chrono::milliseconds{static_cast<std::int64_t>(ms)};
    deadlines_.emplace(*waiter.deadline, waiter.client);
  }
  if (waiter.is_woken || waiter.is_over) due_.emplace(waiter.arrival, &waiter);
}

bool Waiters::end(node::ClientId client, core::BytesView error) {
  const auto found = by_client_.find(client);
  if (found == by_client_.end() || found->second->is_over) return false;
  auto& waiter = *found->second;
  waiter.is_over = true;
  if (!error.empty()) waiter.last_reply = encoded_error(error);
  if (!waiter.is_running) due_.emplace(waiter.arrival, &waiter);
  return true;
}

void Waiters::wake(Waiter& waiter) {
  waiter.is_woken = true;
  if (!waiter.is_running) due_.emplace(waiter.arrival, &waiter);
}

std::size_t Waiters::count_keys(bool only_of_groups) const {
  std::size_t count = 0;
  core::BytesView last;
  for (const auto& [name, queue] : queues_) {
    const auto& command = *queue.begin()->second->request.command;
    if (only_of_groups && !(command.has(flag_streams) && command.has(flag_write))) continue;
    if (std::exchange(last, name.first) != name.first) ++count;
  }
  return count;
}

void Waiters::wake_all() {
  for (const auto& [client, waiter] : by_client_) wake(*waiter);
}

void Waiters::on_changed(const node::KeysChanged& changed) {
  if (changed.has_more) return wake_all();
  if (queues_.empty()) return;
  QueueName first;
  for (const auto& touched : changed.touched) {
    if (touched.key == first.first) continue;
    first.first = touched.key;
    auto at = queues_.lower_bound(first);
    for (; at != queues_.end() && at->first.first == touched.key; ++at)
      wake(*at->second.begin()->second);
  }
}

void Waiters::on_time(core::Instant now) {
  while (!deadlines_.empty() && deadlines_.begin()->first <= now) {
    end(deadlines_.begin()->second);
    deadlines_.erase(deadlines_.begin());
  }
}

std::optional<core::Instant> Waiters::next_deadline() const {
  if (deadlines_.empty()) return std::nullopt;
  return deadlines_.begin()->first;
}

node::ClientId Waiters::take_due() {
  auto& waiter = *due_.begin()->second;
  due_.erase(due_.begin());
  if (!waiter.is_over) waiter.is_woken = false;  // Otherwise remove() wakes the next one.
  return waiter.client;
}

}
