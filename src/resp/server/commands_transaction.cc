// MULTI … EXEC: commands are queued and then run as one call. So they are atomic on this node, and
// all their changes are in one batch. Other nodes may receive the changed keys one by one.
// A transaction with a large removal or copy takes several batches: see dispatch/parts.h.

#include <algorithm>
#include <expected>
#include <string>
#include <string_view>
#include <utility>
#include <variant>

#include "resp/dispatch/commands.h"
#include "resp/dispatch/parts.h"
#include "resp/dispatch/run.h"
#include "resp/limits.h"
#include "resp/lua/cpu_time.h"
#include "resp/protocol/texts.h"

namespace starling::resp::commands {
namespace {

// Texts such as that of INFO take much longer to compose than to send, and nobody else is served
// while a transaction runs. This many bytes of them take some 30 ms.
constexpr std::size_t composed_bytes_max = 512 * 1024;

// What PING and ECHO repeat is not composed.
std::size_t composed_bytes(const Request& request, core::BytesView reply) {
  std::size_t repeated = 0;
  for (const auto& argument : request.arguments) repeated += argument.size();
  return reply.size() - std::min(reply.size(), repeated);
}

// The choices of queued commands such as SELECT hold from now on, if the client is still there.
void keep_choices(Service& service, node::ClientId client, Choices chosen) {
  const auto at = service.sessions.find(client);
  if (at != service.sessions.end()) static_cast<Choices&>(*at->second) = std::move(chosen);
}

// Reserves memory for the replies that exist already, and for some small ones. A buffer that grows
// by doubling leaves up to twice its size in freed pages, which stay resident until the turn ends.
core::Bytes make_reply_buffer(const std::vector<QueuedCommand>& steps) {
  std::size_t bytes = 0;
  for (const auto& [request, made] : steps) bytes += made.size();
  core::Bytes buffer;
  if (bytes > limits::client_free_bytes) buffer.reserve(bytes + limits::client_free_bytes);
  return buffer;
}

// The reply. A command that fails does not keep the others from taking effect. But if all together
// exceed a limit, nothing must: the error says which. Empty after a cache miss.
std::expected<core::Bytes, std::string> run_all(std::vector<QueuedCommand>& steps,
                                                Protocol protocol, node::RecordAccess& records,
                                                Service& service, PartBudget& budget) {
  const auto reply_bytes_max = service.settings.reply_bytes_max();
  const auto call_bytes_max = service.settings.call_bytes_max();
  Reply reply{protocol, reply_bytes_max, make_reply_buffer(steps)};
  reply.array(steps.size());
  const auto script_steps_max = service.script_steps + service.settings.script_steps;
  const bool runs_once = records.runs_once();
  CpuTimer timer;
  for (auto& [request, made] : steps) {
    const auto before = reply.size();
    const bool fits =
        !touches_records(request) || run(request, records, service, reply, nullptr, &budget);
    if (budget.has_more || records.is_too_large()) break;
    if (request.command->has(flag_script) &&
        timer.taken() > service.settings.transaction_time_max()) {
      return std::unexpected(std::string{texts::exec_takes_too_long});
    }
    // The other commands go on, so that one run finds most of their cache misses.
    if (records.has_cache_misses()) {
      if (service.script_steps > script_steps_max || records.bytes_to_write() > call_bytes_max)
        break;
      reply.cut_back(before);
      continue;
    }
    const auto answer = reply.view().substr(before);
    if (!fits && (request.command->has(flag_script) || !answer.contains(texts::reply_too_large))) {
      return std::unexpected(texts::exec_stopped(answer));
    }
    if (service.script_steps > script_steps_max) {
      return std::unexpected(texts::exec_scripts_too_long(service.settings.script_steps));
    }
    reply.raw(made);
    if (!fits || reply.size() > reply_bytes_max) {
      return std::unexpected(texts::exec_reply_too_large(reply_bytes_max));
    }
    if (records.bytes_to_write() > call_bytes_max) {
      return std::unexpected(texts::exec_writes_too_much(call_bytes_max));
    }
    count_answer(service, *request.command, reply.view().substr(before));
    if (runs_once) Arguments{}.swap(request.arguments);  // The changes take memory, too.
  }
  return reply.take();
}

}

void multi(Caller caller, const Request&, Reply& reply) {
  if (caller.session.transaction) return reply.error("ERR MULTI calls can not be nested");
  caller.session.transaction.emplace().database = caller.session.database;
  reply.ok();
}

void discard(Caller caller, const Request&, Reply& reply) {
  if (!caller.session.transaction) return reply.error("ERR DISCARD without MULTI");
  caller.session.transaction.reset();
  caller.session.watched.reset();
  reply.ok();
}

void unwatch(Caller caller, const Request&, Reply& reply) {
  caller.session.watched.reset();
  reply.ok();
}

std::optional<node::LocalCall> exec(Caller caller, Request&, Reply& reply) {
  auto& service = caller.service;
  auto& session = caller.session;
  if (!session.transaction) return reply_error(reply, "ERR EXEC without MULTI");
  auto transaction = *std::exchange(session.transaction, std::nullopt);
  const auto watched = std::exchange(session.watched, nullptr);
  if (transaction.is_doomed || (watched && watched->is_incomplete)) {
    return reply_error(reply, texts::exec_abort);
  }

  const Choices before = session;
  node::LocalCall call;
  call.ack = session.ack;
  call.needs_space = false;
  std::vector<QueuedCommand> steps;
  steps.reserve(transaction.queue.size());
  std::size_t made_bytes = 0;
  std::size_t composed = 0;
  bool needs_values = false;
  bool has_script = false;
  bool has_other_write = false;
  CpuTimer timer;
  const auto discard_for = [&](std::string_view error) {
    static_cast<Choices&>(session) = before;
    return reply_error(reply, error);
  };
  for (auto& request : transaction.queue) {
    core::Bytes made;
    request.protocol = session.protocol;
    request.database = session.database;  // A queued SELECT holds for the commands behind it.
    request.tracked_for = service.tracker_of(session);
    if (touches_records(request)) {
      add_keys(request, call.keys);
      const bool is_script = request.command->has(flag_script);
      call.is_write |= request.command->has(flag_write);
      has_script |= is_script;
      call.may_run_again |= is_script || request.command->has(flag_elements);
      has_other_write |= request.command->has(flag_write) && !is_script;
      call.needs_space |= request.command->needs_space();
      needs_values |= want_of(request) == ports::Want::values;
    } else {
      Reply part{session.protocol};
      std::get<ImmediateHandler>(request.command->handler)(caller, request, part);
      call.ack = std::max(call.ack, session.ack);  // A queued STARLING ACK holds for all commands.
      made = part.take();
      made_bytes += made.size();
      const auto bytes = composed_bytes(request, made);
      composed += bytes;
      service.turn_shares.charge_for_text(bytes);
      Arguments{}.swap(request.arguments);
      const auto& settings = service.settings;
      if (composed > composed_bytes_max) return discard_for(texts::exec_composes_too_much);
      if (made_bytes > settings.reply_bytes_max())
        return discard_for(texts::exec_reply_too_large(settings.reply_bytes_max()));
      if (timer.taken() > settings.transaction_time_max())
        return discard_for(texts::exec_takes_too_long);
    }
    steps.push_back({std::move(request), std::move(made)});
  }
  // These replies stay in memory while the call waits.
  if (composed > limits::client_free_bytes && !service.reserve_answer(session.id, composed))
    return discard_for(texts::out_of_memory);
  if (watched) {
    for (const auto& [key, stamp] : watched->stamps) call.keys.push_back(key);
  }
  call.may_hold = memory_reserver(service, session.id, make_unique(call.keys) + 1);
  if (!needs_values) call.want = ports::Want::heads;
  call.asks_first = has_script && !has_other_write;
  call.needs_space |= has_script && has_other_write;  // The script will not ask.
  call.body = [&service, client = session.id, watched, may_run_again = call.may_run_again,
               steps = std::move(steps),
               chosen = std::exchange(static_cast<Choices&>(session), before)](
                  node::RecordAccess& records) mutable {
    const auto is_same = [&](const auto& seen) {
      return records.last_change(seen.first) == seen.second;
    };
    if (watched && !std::ranges::all_of(watched->stamps, is_same)) {
      Reply aborted{chosen.protocol};
      aborted.null_array();
      return aborted.take();
    }
    // If one command has a cache miss, all of them run again.
    const auto messages = service.subscriptions.held();
    PartBudget budget{.bytes_max = service.settings.unsplit_bytes_max()};
    auto answers = run_all(steps, chosen.protocol, records, service, budget);
    if (needs_split(budget, records)) {
      service.subscriptions.drop(messages);
      records.split([&] {
        keep_choices(service, client, std::move(chosen));
        return plan_parts(service, std::move(steps));
      });
      return core::Bytes{};
    }
    if (!answers || records.has_cache_misses()) service.subscriptions.drop(messages);
    if (records.has_cache_misses()) return core::Bytes{};
    if (!answers) {
      records.drop();
      return encoded_error(answers.error());
    }
    const bool has_published = service.subscriptions.held() > messages;
    if (has_published) records.keep_answer();
    if ((!may_run_again || has_published) && !service.holds_answer(client, answers->size())) {
      records.drop();
      service.subscriptions.drop(messages);
      return encoded_error(texts::out_of_memory);
    }
    keep_choices(service, client, chosen);
    return *std::move(answers);
  };
  return call;
}

std::optional<node::LocalCall> watch(Caller caller, Request& request, Reply& reply) {
  auto& session = caller.session;
  if (session.transaction) return reply_error(reply, "ERR WATCH inside MULTI is not allowed");
  if (!session.watched) session.watched = std::make_shared<WatchedKeys>();
  node::LocalCall call;
  call.want = ports::Want::heads;
  add_keys(request, call.keys);
  // Watched keys stay in memory for as long as the client likes, so they leave half of it to
  // others.
  std::size_t bytes = 0;
  for (const auto& key : call.keys) bytes += 2 * key.size() + limits::watched_key_bytes;
  if (session.watched->bytes + bytes > limits::client_free_bytes &&
      !caller.service.has_memory(bytes + caller.service.settings.budget().headroom())) {
    session.watched->is_incomplete = true;
    return reply_error(reply, texts::out_of_memory);
  }
  call.body = [watched = session.watched, keys = call.keys](node::RecordAccess& records) {
    for (const auto& key : keys) records.last_change(key);
    if (records.has_cache_misses()) return core::Bytes{};
    for (const auto& key : keys) {
      const auto [at, is_new] = watched->stamps.try_emplace(key);
      if (!is_new) continue;
      watched->watches.push_back(records.watch(key));
      at->second = records.last_change(key);
      watched->bytes += 2 * key.size() + limits::watched_key_bytes;
    }
    return core::Bytes{"+OK\r\n"};
  };
  return call;
}

Rows transaction_rows() {
  return {
      {"multi", 1, flags_frames, no_keys, "transactions", "1.2.0", "Starts a transaction.", multi},
      {"exec", 1, flag_loading | flag_not_queued, no_keys, "transactions", "1.2.0",
       "Runs the queued commands, atomically on this node.", exec},
      {"discard", 1, flags_frames, no_keys, "transactions", "2.0.0", "Discards the transaction.",
       discard},
      {"watch", -2, flag_fast | flag_not_queued | flag_heads, only_keys, "transactions", "2.2.0",
       "Makes EXEC fail if a key changes, including through a write from another node.", watch},
      {"unwatch", 1, flags_anytime, no_keys, "transactions", "2.2.0", "Stops watching all keys.",
       unwatch},
  };
}

}
