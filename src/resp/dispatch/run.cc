#include "resp/dispatch/run.h"

#include <algorithm>
#include <utility>

#include "core/assert.h"
#include "core/limits.h"
#include "resp/dispatch/parts.h"
#include "resp/limits.h"
#include "resp/protocol/numbers.h"
#include "resp/protocol/texts.h"

namespace starling::resp {
namespace {

bool is_plain_delete(const Command& command) {
  return command.has(flag_write) && !command.needs_space() && !command.has(flag_per_node) &&
         !command.has(flag_script);
}

std::string reply_too_large_for(const Command& command) {
  std::string text{texts::reply_too_large};
  if (command.type == crdt::Type::hash) return text + ", or use HSCAN";
  if (command.type == crdt::Type::set) return text + ", or use SSCAN";
  return command.type == crdt::Type::zset ? text + ", or use ZSCAN" : text;
}

// A long name stands in the value of its record, together with what the next argument gives.
bool has_too_large_element(const Arguments& arguments) {
  for (std::size_t at = 2; at < arguments.size(); ++at) {
    if (arguments[at].size() <= core::limits::short_name_bytes_max) continue;
    const auto next = at + 1 < arguments.size() ? arguments[at + 1].size() : 0;
    if (arguments[at].size() + next > limits::element_bytes_max) return true;
  }
  return false;
}

// The scope may have changed while the command was queued, blocked or waiting for the disk. True:
// an error has been written.
[[gnu::noinline]] bool has_left_scope(const Request& request, Service& service, Reply& reply) {
  const auto refusal =
      satellite_refusal(service.world, *request.command, request.arguments, request.database);
  if (!refusal.empty()) reply.error(refusal);
  return !refusal.empty();
}

}

void DataCall::count_lookup(bool is_found) {
  if (request.command->has(flag_readonly)) {
    ++(is_found ? service.clients.keyspace_hits : service.clients.keyspace_misses);
  }
}

const core::Record* DataCall::find_string(std::size_t index) {
  if (reply.is_cut()) return nullptr;  // The reply will be an error, whatever the record says.
  const auto* record = with_key(index, [this](core::BytesView at) { return records.get(at); });
  count_lookup(record != nullptr);
  return record;
}

[[gnu::flatten]] const core::Record* DataCall::find(std::size_t index) {
  const auto* record = find_string(index);
  has_wrong_type |=
      record == nullptr && with_key(index, [this](core::BytesView at) {
        return !records.is_plain(at) && records.describe(at).type > crdt::Type::string;
      });
  return record;
}

node::KeyState DataCall::describe(std::size_t index) {
  const auto state = with_key(index, [this](core::BytesView at) { return records.describe(at); });
  count_lookup(state.type != crdt::Type::none);
  return state;
}

node::Collection* DataCall::open(std::size_t index, crdt::Type type) {
  return with_key(index, [&](core::BytesView at) {
    auto& collection = records.collection(at);
    const auto found = records.describe(at).type;
    count_lookup(found != crdt::Type::none);
    has_wrong_type |= found != type && found != crdt::Type::none;
    return has_wrong_type ? nullptr : &collection;
  });
}

core::Bytes DataCall::take_argument(std::size_t index) {
  auto& argument = request.arguments[index];
  if (!records.runs_once()) return argument;
  auto taken = records.take_spare_buffer();
  taken.swap(argument);  // The parser uses the memory of the arguments again.
  return taken;
}

core::Bytes DataCall::take_value(std::size_t index) {
  return with_key(index, [this](core::BytesView at) { return records.take_value(at); });
}

void DataCall::put(std::size_t index, core::Bytes value, std::uint64_t expiry_ms) {
  STARLING_ASSERT(request.command->has(flag_write));
  if (has_wrong_type) return;
  with_key(index, [&](core::BytesView at) { records.put(at, std::move(value), expiry_ms); });
}

bool DataCall::amend(std::size_t index, std::uint64_t expiry_ms) {
  STARLING_ASSERT(request.command->has(flag_write));
  return !has_wrong_type &&
         with_key(index, [&](core::BytesView at) { return records.amend(at, expiry_ms); });
}

bool DataCall::erase(std::size_t index) {
  STARLING_ASSERT(request.command->has(flag_write));
  return !has_wrong_type &&
         with_key(index, [this](core::BytesView at) { return records.erase(at); });
}

std::string size_error(const Request& request) {
  for (const auto& argument : request.arguments) {
    if (argument.size() > request.value_bytes_max) {
      return texts::value_too_large(request.value_bytes_max);
    }
  }
  const bool adds_elements =
      request.command->has(flag_elements) && request.command->has(flag_denyoom);
  if (adds_elements && has_too_large_element(request.arguments)) {
    return std::string{texts::element_too_large};
  }
  bool is_too_large = false;
  for_each_key(*request.command, request.arguments, [&](std::size_t index) {
    is_too_large |= request.arguments[index].size() > core::limits::key_bytes_max;
  });
  return is_too_large ? std::string{texts::key_too_large} : "";
}

std::size_t count_keys(const Request& request) {
  std::size_t count = 0;
  for_each_key(*request.command, request.arguments, [&](std::size_t) { ++count; });
  return count;
}

const core::Bytes* only_key(const Request& request, core::Bytes& memory) {
  const auto& [first, last, step, count_at] = request.command->keys;
  if (first == 0 || first != last || count_at != 0 || request.command->has(flag_moves)) {
    return nullptr;
  }
  core::encode_key(request.arguments[static_cast<std::size_t>(first)], request.database, memory);
  return &memory;
}

void add_keys(const Request& request, std::vector<core::Bytes>& keys) {
  for_each_key(*request.command, request.arguments,
               [&](std::size_t index) { keys.push_back(request.key(index)); });
  if (!request.command->has(flag_moves)) return;
  const auto other = parse_database(request.arguments.back());
  if (other) keys.push_back(core::encode_key(request.arguments[1], *other));
}

ports::Want want_of(const Request& request) {
  const auto& words = request.arguments;
  const auto is_get = [](const core::Bytes& word) {
    return core::equals_ignoring_case(word, "get");
  };
  // SET answers with the old value only where GET is among its options.
  const bool answers_old = request.command->has(flag_get_option) && words.size() > 3 &&
                           std::any_of(words.begin() + 3, words.end(), is_get);
  return request.command->has(flag_heads) && !answers_old ? ports::Want::heads
                                                          : ports::Want::values;
}

bool run(Request& request, node::RecordAccess& records, Service& service, Reply& reply,
         const core::Bytes* key, PartBudget* budget) {
  if (service.has_scope_rules(request.command->has(flag_write)) &&
      has_left_scope(request, service, reply))
    return true;
  const auto before = reply.size();
  const auto messages = service.subscriptions.held();
  if (request.tracked_for.value != 0 && request.command->has(flag_readonly)) {
    for_each_key(*request.command, request.arguments, [&](std::size_t index) {
      service.tracking.on_read(request.tracked_for, request.arguments[index]);
    });
  }
  DataCall call{records, request, reply, service, key, budget};
  const bool has_rows = request.command->has(flag_elements);
  const auto rows = has_rows ? records.rows_used() : 0;
  std::get<DataHandler>(request.command->handler)(call);
  if (has_rows) service.rows_used += records.rows_used() - rows;
  if (call.has_wrong_type) {
    reply.cut_back(before);
    reply.error(texts::wrong_type);
  }
  const bool has_succeeded = !reply.is_cut() && !call.is_stopped;
  if (!has_succeeded || records.has_cache_misses()) service.subscriptions.drop(messages);
  if (has_succeeded) return true;
  if (reply.is_cut()) {
    reply.cut_back(before);
    reply.error(reply_too_large_for(*request.command));
  }
  records.drop();
  return false;
}

std::size_t make_unique(std::vector<core::Bytes>& keys) {
  if (keys.size() < 2) return 0;
  std::ranges::sort(keys);
  const auto duplicates = std::ranges::unique(keys);
  const auto count = duplicates.size();
  keys.erase(duplicates.begin(), duplicates.end());
  return count;
}

std::function<bool(std::size_t)> memory_reserver(Service& service, node::ClientId client,
                                                 std::size_t repeats) {
  return [&service, client, repeats](std::size_t bytes) {
    const auto answer = std::min(bytes * repeats, service.settings.reply_bytes_max());
    return service.await_answer(client, std::max(bytes, answer));
  };
}

node::CallTerms terms_of(const Request& request, node::Ack ack) {
  return {.is_write = request.command->has(flag_write),
          .needs_space = request.command->needs_space(),
          .is_plain_delete = is_plain_delete(*request.command),
          .asks_first = request.command->has(flag_script),
          .may_run_again = request.command->has(flag_script) || request.command->has(flag_elements),
          .ack = ack,
          .want = want_of(request)};
}

node::LocalCall make_call(Service& service, const Session& session, Request request) {
  node::LocalCall call{terms_of(request, session.ack), {}};
  add_keys(request, call.keys);
  call.may_hold = memory_reserver(service, session.id, make_unique(call.keys) + 1);
  call.body = [&service, client = session.id,
               request = std::move(request)](node::RecordAccess& records) mutable {
    Reply reply{request.protocol, service.settings.reply_bytes_max()};
    const auto messages = service.subscriptions.held();
    PartBudget budget{.bytes_max = service.settings.unsplit_bytes_max(), .is_alone = true};
    run(request, records, service, reply, nullptr, &budget);
    if (needs_split(budget, records)) {
      records.split([&] { return plan_parts(service, std::move(request)); });
      return core::Bytes{};
    }
    // A script without memory for its answer would run again, and publish twice.
    const bool has_published = service.subscriptions.held() > messages;
    if (has_published) records.keep_answer();
    if (has_published && !service.holds_answer(client, reply.size())) {
      records.drop();
      service.subscriptions.drop(messages);
      reply.cut_back(0);
      reply.error(texts::out_of_memory);
    }
    if (!records.has_cache_misses()) count_answer(service, *request.command, reply.view());
    return reply.take();
  };
  return call;
}

node::LocalCall make_call(Service& service, const Session& session,
                          std::shared_ptr<Waiter> waiter) {
  node::LocalCall call{terms_of(waiter->request, session.ack), {}};
  add_keys(waiter->request, call.keys);
  call.may_hold = memory_reserver(service, session.id, make_unique(call.keys) + 1);
  call.body = [&service, waiter = std::move(waiter)](node::RecordAccess& records) {
    auto& request = waiter->request;
    if (request.has_blocked && request.command->has(flag_write) &&
        service.has_left(waiter->client)) {
      waiter->is_over = waiter->is_woken = true;  // The next one gets the item.
      return core::Bytes{};
    }
    Reply reply{request.protocol, service.settings.reply_bytes_max()};
    request.timeout_ms.reset();
    run(request, records, service, reply);
    if (records.has_cache_misses()) return core::Bytes{};
    count_answer(service, *request.command, reply.view());
    if (!request.timeout_ms || reply.view().starts_with('-')) return reply.take();
    if (waiter->last_reply.empty()) waiter->last_reply = reply.take();
    return core::Bytes{};
  };
  return call;
}

void count_answer(Service& service, const Command& command, core::BytesView encoded) {
  if (!encoded.starts_with('-')) return;
  ++service.statistics_of(command).failed;
  const auto code = encoded.substr(1, encoded.find_first_of(" \r") - 1);
  // Scripts choose their own codes, and may put data into them.
  constexpr std::size_t code_bytes_max = 32;
  constexpr std::size_t codes_max = 128;
  auto& errors = service.clients.errors;
  const bool is_kept = code.size() <= code_bytes_max &&
                       code.find_first_not_of("ABCDEFGHIJKLMNOPQRSTUVWXYZ_") == code.npos &&
                       (errors.size() < codes_max || errors.contains(std::string{code}));
  ++errors[std::string{is_kept ? code : "ERR"}];
}

}
