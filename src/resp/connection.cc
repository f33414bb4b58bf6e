#include "resp/connection.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <functional>
#include <utility>
#include <variant>

#include "core/assert.h"
#include "core/limits.h"
#include "resp/dispatch/command_table.h"
#include "resp/dispatch/monitor_feed.h"
#include "resp/dispatch/operations.h"
#include "resp/dispatch/parts.h"
#include "resp/dispatch/permissions.h"
#include "resp/dispatch/run.h"
#include "resp/dispatch/slices.h"
#include "resp/limits.h"
#include "resp/protocol/texts.h"

namespace starling::resp {
namespace {

// For the timings in INFO. The clock of the event loop cannot measure them: it does not advance
// within a turn. Sets `start` for the next command.
std::uint64_t microseconds_since(std::chrono::steady_clock::time_point& start) {
  const auto now = std::chrono::steady_clock::now();
  const auto passed = now - std::exchange(start, now);
  return static_cast<std::uint64_t>(
      std::chrono::duration_cast<std::chrono::microseconds>(passed).count());
}

// Replies add to the cost of a command, see limits::turn_cost_max. Composing a text, for instance a
// report, takes much longer than copying a value.
constexpr std::size_t bytes_copied_per_cost = 2048;
constexpr std::size_t steps_per_cost = 400;  // Of scripts.
constexpr std::size_t rows_per_cost = 32;

// Its keys and rows show what it costs.
bool is_work_counted(const Command& command) {
  return !command.has(flag_script) && std::holds_alternative<DataHandler>(command.handler);
}

// The cost of work that nothing counts, such as compiling a script or comparing patterns.
std::size_t cost_of_time(const Command& command, std::uint64_t microseconds) {
  constexpr std::uint64_t microseconds_min = 1'000;
  constexpr std::uint64_t microseconds_per_cost = 3;
  if (microseconds < microseconds_min) return 0;
  return is_work_counted(command) ? 0 : microseconds / microseconds_per_cost;
}

std::size_t cost_of_reply(const Command& command, std::size_t bytes) {
  const bool is_copied = std::holds_alternative<DataHandler>(command.handler);
  return bytes / (is_copied ? bytes_copied_per_cost : TurnShares::bytes_composed_per_cost);
}

// While one command runs, the record of the next one is being loaded into the processor's cache,
// and the part of the table that shows where the record after that is.
constexpr std::size_t commands_prefetched_max = 3;

// Read from disk in a few milliseconds. With small values, 64 records take at most 256 KiB.
constexpr std::size_t keys_ahead_max = 64;

std::size_t bytes_of(const Arguments& arguments) {
  std::size_t bytes = sizeof(Request);
  for (const auto& argument : arguments) bytes += argument.size() + sizeof(argument);
  return bytes;
}

// Memory that a request with many keys, or one of a transaction, needs until it has run: its
// `arguments`, and what the node holds for the keys of one call: `keys_per_call`, at least 1.
std::size_t memory_to_run(const Command& command, std::size_t arguments,
                          std::size_t keys_per_call) {
  // What a call writes is in memory twice: for later reads, and for the store.
  return (command.has(flag_denyoom) ? 2 : 1) * arguments +
         keys_per_call *
             (command.has(flag_write) ? limits::written_key_bytes : core::limits::read_key_bytes);
}

// What a queued command needs beyond that if its transaction runs in parts, which copies its keys.
std::size_t memory_to_lock(const Request& request) {
  constexpr std::size_t short_key_bytes = 256;
  constexpr std::size_t copies = 10;
  auto bytes = declared_keys(request).size() * core::limits::read_key_bytes;
  const auto add = [&](core::BytesView key) {
    if (key.size() <= short_key_bytes) return;
    const auto zeros =
        static_cast<std::size_t>(std::ranges::count(key, '\0'));  // They are escaped.
    bytes += copies * (key.size() + zeros - short_key_bytes);
  };
  std::ranges::for_each(declared_keys(request), add);
  for_each_key(*request.command, request.arguments,
               [&](std::size_t index) { add(request.arguments[index]); });
  return bytes;
}

// A large reply keeps its buffer if the earlier output fits in, so that it is not in memory twice.
void append_reply(core::Bytes& output, core::Bytes&& reply) {
  const bool has_capacity = output.size() <= reply.capacity() - reply.size();
  if (reply.size() > limits::output_soft_bytes && has_capacity) {
    output = std::move(reply.insert(0, output));
  } else {
    output += reply;
  }
}

// A client that wants no replies still gets messages, and hears that it has subscribed. In RESP2
// these look like other arrays.
bool tells_of_subscription(core::BytesView reply, const Command* command) {
  if (reply.starts_with('>')) return true;
  return reply.starts_with('*') && command != nullptr && command->has(flag_subscribes);
}

// A command without keys counts as one with a single key.
std::size_t keys_or_one(const Request& request) {
  return request.arguments.size() <= 2 ? 1 : std::max<std::size_t>(1, count_keys(request));
}

// A read waits until the writes that it shows are in the store. A write without a stamp may have
// changed the state of a consumer group, which no second host holds, or confirm an earlier write.
node::Ack ack_awaited(const node::Ran& ran, node::Ack ack) {
  if (ran.written != core::Hlc{}) return ack;
  return ran.is_write && ack != node::Ack::fast ? node::Ack::durable : node::Ack::fast;
}

// TurnShares does not see the runs of a call that has waited, so the node must limit them.
void measure_runs(node::LocalCall& call) {
  call.may_be_slow = true;
  call.body = [body = std::move(call.body)](node::RecordAccess& records) mutable {
    const auto began = std::chrono::steady_clock::now();
    auto answer = body(records);
    records.note_time(std::chrono::steady_clock::now() - began);
    return answer;
  };
}

}

Connection::Connection(Service& service, Via via, std::string peer, std::string local)
    : service_{service}, used_{service.turn_shares.of_newcomer()} {
  const auto now = service.world.now().instant;
  session_.id = service.next_client();
  session_.via = via;
  session_.peer_address = std::move(peer);
  session_.local_address = std::move(local);
  session_.connected_at = now;
  session_.active_at = now;
  session_.unproven_since = now;
  session_.log_out(service.settings.users);
  session_.ack = service.settings.ack;
  service.sessions.emplace(session_.id, &session_);
  ++service.clients.connections;
}

Connection::~Connection() {
  if (waiter_) drop_waiter();
  service_.subscriptions.remove_all(session_.id);
  service_.tracking.switch_off(session_.id);
  service_.sessions.erase(session_.id);
  service_.drop_claim(session_.id);
  service_.answer_bytes -= session_.answer_bytes;
  service_.buffered_bytes -= session_.held_bytes;
}

// ---- input --------------------------------------------------------------------------------------

void Connection::receive(core::BytesView bytes) {
  service_.clients.bytes_in += bytes.size();
  session_.active_at = service_.world.now().instant;
  if (backlog_.empty()) consume(bytes);
  keep(bytes);
}

void Connection::resume() {
  if (may_ask()) ask();
  auto backlog = std::exchange(backlog_, {});
  auto bytes = core::BytesView{backlog}.substr(std::exchange(consumed_, 0));
  consume(bytes);
  if (session_.is_closing || bytes.size() <= backlog.size() / 2) return keep(bytes);
  // Copying the rest of a long pipeline in each turn would cost more than its commands.
  consumed_ = backlog.size() - bytes.size();
  backlog_ = std::move(backlog);
  update_account();
}

void Connection::keep(core::BytesView bytes) {
  if (!session_.is_closing) backlog_ += bytes;
  update_account();
}

// Executes commands from the front of `bytes` until the connection is blocked or must wait.
void Connection::consume(core::BytesView& bytes) {
  command_began_ = std::chrono::steady_clock::now();
  execute_all(bytes);
  count_time();
}

void Connection::execute_all(core::BytesView& bytes) {
  core::BytesView ahead;
  std::size_t commands_prefetched = 0;
  while (can_execute()) {
    if (commands_prefetched == 0) ahead = bytes;
    while (commands_prefetched < commands_prefetched_max && prefetch_next(ahead))
      ++commands_prefetched;
    if (commands_prefetched > 0) --commands_prefetched;
    switch (parser_.next(bytes, parser_limits())) {
      case RespParser::Outcome::hungry:
        if (bytes.empty()) return;
        update_account();
        if (needs_reservation()) return;
        break;
      case RespParser::Outcome::command:
        behind_ = bytes;
        execute(parser_.take_arguments());
        if (reservation_.may_read()) release_if_done();
        break;
      case RespParser::Outcome::too_large:
        note_command();
        reject(nullptr, parser_.error());
        break;
      case RespParser::Outcome::broken:
        ++service_.clients.rejected["protocol"];
        answer(encoded_error(parser_.error()));
        session_.is_closing = true;
        break;
    }
  }
}

// Tells the node which records the command at the front of `ahead` will probably use, and moves
// past it. A wrong guess does no harm. False: no whole command is there.
[[gnu::flatten]] bool Connection::prefetch_next(core::BytesView& ahead) {
  if (!session_.is_authenticated) return false;
  std::array<core::BytesView, 4> words;
  const auto count = pass_command(ahead, words);
  if (count < 2) return count > 0;
  const auto* const command = command_called(words[0]);
  if (command == nullptr) return true;
  const auto key = words[command->has(flag_script) ? 3 : 1];
  if (key.size() > core::limits::key_bytes_max) return true;
  core::encode_key(key, session_.database, service_.key_memory);
  // In a list or stream, as in a counter, no argument names the element.
  const bool is_sequence = command->type == crdt::Type::list || command->type == crdt::Type::stream;
  const auto type = is_sequence ? crdt::Type::string : command->type;
  service_.world.prefetch(service_.key_memory, type,
                          words[type == crdt::Type::zset ? count - 1 : 2]);
  return true;
}

const Command* Connection::command_called(core::BytesView name) const {
  const auto* const last = session_.last_command;  // Most clients repeat a command many times.
  return last != nullptr && core::equals_ignoring_case(name, last->name) ? last
                                                                         : find_command(name);
}

[[gnu::flatten]] bool Connection::can_execute() const {
  if (session_.is_closing || blocked_by_ != 0 || !service_.turn_shares.may_run(used_)) return false;
  if (waiter_ || awaits_subscribers()) return false;
  const auto waiting = output_bytes();
  return waiting < limits::output_soft_bytes &&
         (waiting <= limits::client_free_bytes || has_memory_for_output());
}

bool Connection::is_held_up() const {
  return is_short_of_memory() || needs_memory_to_ask() ||
         (output_bytes() > limits::client_free_bytes && !has_memory_for_output());
}

bool Connection::has_memory_for_output() const {
  const auto claimed = service_.bytes_claimed(session_.id);
  return claimed == 0 ? service_.has_memory() : service_.has_memory_for_answer(session_.id, 0);
}

// Behind a write that waits for a second host, each short or muted reply takes a whole slot.
std::size_t Connection::output_bytes() const {
  const auto queued = slots_.empty() ? 0 : (slots_.size() - 1) * sizeof(Slot);
  return output_.size() + filled_ + queued + undelivered_;
}

ParserLimits Connection::parser_limits() const {
  const auto memory_bytes_max = service_.settings.budget().one_client();
  return {.arguments_max = limits::arguments_max,
          .argument_bytes_max = service_.settings.value_bytes_max,
          // A command that takes nearly all memory of clients would wait for ever.
          .command_bytes_max = std::min(service_.settings.command_bytes_max(), memory_bytes_max),
          .memory_bytes_max = memory_bytes_max,
          .is_trusted = session_.is_authenticated,
          .accepts_any_line = session_.via == Via::unix_socket,
          .keys_bytes_max = service_.settings.budget().long_commands(),
          .accepts_long = reservation_.may_read()};
}

void Connection::end_input() {
  has_input_ended_ = true;
  service_.waiters.end(session_.id);
}

void Connection::finish() {
  session_.is_closing = true;
  backlog_.clear();
  consumed_ = 0;
  service_.waiters.end(session_.id, text_of(node::Refused{node::Refusal::not_running}));
  if (operation_ && operation_->waits_for_peers()) {
    return on_reply(blocked_by_, node::Refused{node::Refusal::not_running});
  }
  update_account();
}

bool Connection::renew_user() {
  if (!session_.user) return true;
  const auto& old = *session_.user;
  auto fresh = service_.settings.users.find(old.name);
  // What the client has begun was checked against its old permissions.
  const bool is_busy = session_.transaction || session_.watched || waiter_ || blocked_by_ != 0 ||
                       service_.is_listening(session_);
  if (!fresh || !fresh->is_on || (fresh->needs_password && !old.needs_password) ||
      (is_busy && fresh->permissions() != old.permissions())) {
    session_.is_closing = true;
    service_.waiters.end(session_.id);  // It must not pop an item before it is closed.
    return false;
  }
  session_.user = std::move(fresh);
  return true;
}

// ---- commands -----------------------------------------------------------------------------------

void Connection::execute(Arguments arguments) {
  if (commands_ahead_ > 0) --commands_ahead_;
  note_command();
  std::string error;
  const auto* command = resolve(arguments, error);
  if (!error.empty()) return refuse_unresolved(command, arguments, std::move(error));
  if (command != untimed_) count_time();
  session_.last_command = command;
  Request request{command, std::move(arguments), session_.protocol,
                  service_.settings.value_bytes_max, session_.database};
  request.tracked_for = service_.tracker_of(session_);
  if (command->has(flag_script)) request.user = session_.user;
  const std::size_t cost_of_key = command->has(flag_write) ? 4 : 1;
  const auto keys = keys_or_one(request);
  // EXEC runs in one piece what was queued. So only few large transactions share a turn.
  const bool ends_transaction = session_.transaction && command->has(flag_not_queued);
  const auto queued = ends_transaction ? session_.transaction->queue.size() : 0;
  service_.turn_shares.charge(used_, cost_of_key * keys + queued);
  const auto arguments_bytes = bytes_of(request.arguments);
  if (arguments_bytes > std::min(core::limits::key_bytes_max, request.value_bytes_max)) {
    const auto too_large = size_error(request);
    if (!too_large.empty()) return reject(command, too_large);
  }
  auto bytes = arguments_bytes;
  const bool is_queued = session_.transaction && !command->has(flag_not_queued);
  const bool has_many_keys = keys > core::limits::few_keys;
  const bool is_sliced =
      has_many_keys && !is_queued && needs_slices(request);  // EXEC runs all keys together.
  if (is_queued || has_many_keys) {
    bytes = memory_to_run(*command, bytes, is_sliced ? core::limits::slice_keys : keys);
  }
  if (is_queued) bytes += memory_to_lock(request);
  if (has_many_keys && bytes > limits::client_free_bytes) {
    // Many arguments have arrived in several parts, and count already.
    const auto counted = std::min(std::max(arguments_bytes, std::min(bytes, reservation_.bytes())),
                                  session_.held_bytes);
    const auto& settings = service_.settings;
    auto bytes_max = settings.buffer_bytes_max;
    if (is_sliced && want_of(request) == ports::Want::values) {
      bytes_max -= settings.sliced_reply_bytes_max() + settings.budget().small_commands();
    }
    if (bytes > bytes_max) return reject(command, texts::too_many_keys(keys * bytes_max / bytes));
    if (!service_.has_memory(bytes - counted)) return reject(command, texts::out_of_memory);
  }
  if (service_.subscriptions.has_monitors())
    show_to_monitors(service_, request, session_.peer_address);
  if (is_queued) return queue(std::move(request), bytes);
  running_bytes_ = bytes;
  if (session_.transaction) running_bytes_ += session_.transaction->bytes;  // EXEC runs them.
  dispatch(request);
  // The memory of a queued command is counted by the sizes of its arguments.
  if (!session_.transaction) parser_.reuse(std::move(request.arguments));
  // Replies leave, and clients that hold too much are closed, only at the end of the turn.
  if (service_.buffered_bytes > service_.settings.budget().overdraft())
    service_.turn_shares.charge(used_, limits::turn_cost_stalled);
  ++service_.statistics_of(*command).calls;
  // Reading the clock stalls the processor, so repetitions of one command are timed together.
  untimed_ = command;
  if (!is_work_counted(*command)) count_time();
}

void Connection::count_time() {
  const auto* const command = std::exchange(untimed_, nullptr);
  if (command == nullptr) return;
  const auto microseconds = microseconds_since(command_began_);
  service_.statistics_of(*command).microseconds += microseconds;
  if (const auto cost = cost_of_time(*command, microseconds); cost > 0)
    service_.turn_shares.charge(used_, cost);
}

void Connection::note_command() {
  if (session_.has_opted && !session_.transaction)
    session_.has_opted = session_.last_command->has(flag_keeps_caching);
  ++service_.clients.commands;
  skips_reply_ = session_.replies == Session::Replies::skip_next;
  if (skips_reply_) session_.replies = Session::Replies::on;
}

// The row of the command. `error` is set if the command is unknown or not allowed now.
const Command* Connection::resolve(const Arguments& arguments, std::string& error) {
  const auto& transaction = session_.transaction;
  const auto database = transaction ? transaction->database : session_.database;
  const auto [command, has_arity, denial] =
      look_up(arguments, service_.settings, session_.user.get(), database, session_.last_command);
  if (command == nullptr) {
    const auto* const first = find_command(arguments[0]);
    const bool is_container =
        first && first->has(flag_container) && first->exists_with(service_.settings);
    error =
        is_container ? unknown_subcommand(*first, arguments[1]) : unknown_command_error(arguments);
  } else if (!has_arity) {
    error = texts::wrong_arity(command->name);
  } else if (!session_.is_authenticated && !command->has(flag_no_auth)) {
    error = texts::noauth;
  } else if (denial) {
    error = "NOPERM " + denial->text(*session_.user);
    service_.denials.note(
        {*denial, session_.user->name, transaction ? "multi" : "toplevel", session_.peer_address},
        service_.world.now().wall);
  } else if (command->has(flag_operator) && !is_operator(session_, service_.settings)) {
    error = texts::not_operator;
  } else if (session_.transaction && command->has(flag_no_multi) &&
             !command->has(flag_not_queued)) {
    error = texts::not_in_transaction;
  } else if (session_.subscriptions > 0 && session_.protocol == Protocol::resp2 &&
             !command->has(flag_listens)) {
    error = texts::only_listening(command->name);
  } else if (!command->has(flag_loading) && service_.world.is_loading()) {
    error = text_of(node::Refused{node::Refusal::first_sync});
  } else if (service_.has_scope_rules(command->has(flag_write))) {
    error = satellite_refusal(service_.world, *command, arguments, database);
  }
  return command;
}

// On TCP, a plain line that is no command may begin a request of another protocol. An attacker may
// have chosen its later lines, so none of them runs.
void Connection::refuse_unresolved(const Command* command, const Arguments& arguments,
                                   std::string error) {
  const bool is_command = command != nullptr && command->takes(arguments.size());
  if (!is_command && parser_.was_inline() && session_.via == Via::tcp) {
    session_.is_closing = true;
    ++service_.clients.rejected["protocol"];
    error += "; closing the connection because of an invalid inline command";
  } else if (command == nullptr && session_.is_authenticated) {
    service_.note_unsupported(arguments);
  }
  reject(command, error);
}

void Connection::reject(const Command* command, core::BytesView error) {
  count_time();
  service_.turn_shares.charge(used_, 1);
  if (session_.transaction) session_.transaction->is_doomed = true;
  session_.has_opted = false;
  if (command != nullptr) ++service_.statistics_of(*command).rejected;
  ++service_.clients.rejected[command == nullptr ? "unknown" : "refused"];
  ++service_.clients.errors[std::string{error.substr(0, error.find(' '))}];
  answer(encoded_error(error));
  command_began_ = std::chrono::steady_clock::now();
}

void Connection::queue(Request request, std::size_t bytes) {
  auto& transaction = *session_.transaction;
  const auto bytes_max = service_.settings.transaction_bytes_max();
  if (transaction.bytes + bytes > bytes_max) {
    const auto commands_max = transaction.queue.size();
    // EXEC will fail, so the commands so far are not needed.
    std::vector<Request>{}.swap(transaction.queue);
    transaction.bytes = 0;
    return reject(request.command, texts::transaction_too_large(bytes_max, commands_max));
  }
  if (!transaction.is_doomed) {
    transaction.bytes += bytes;
    if (request.command->has(flag_selects))
      transaction.database = parse_database(request.arguments[1]).value_or(transaction.database);
    transaction.queue.push_back(std::move(request));
  }
  answer("+QUEUED\r\n");
  command_began_ = std::chrono::steady_clock::now();
}

void Connection::dispatch(Request& request) {
  const Caller caller{service_, session_, service_.next_ticket()};
  const auto& command = *request.command;
  if (command.has(flag_blocking)) {
    waiter_ = std::make_shared<Waiter>(Waiter{session_.id, std::move(request)});
    return run_waiter();
  }
  if (std::holds_alternative<DataHandler>(command.handler)) {
    if (!command.has(flag_slices) || !needs_slices(request)) return run_command(request, caller);
    return begin(run_in_slices(caller, std::move(request)), caller.ticket);
  }
  Reply reply{session_.protocol, service_.settings.reply_bytes_max()};
  if (const auto* const call_maker = std::get_if<CallMaker>(&command.handler)) {
    auto call = (*call_maker)(caller, request, reply);
    if (call) return run_call(*std::move(call), caller);
  } else if (const auto* const operation_maker = std::get_if<OperationMaker>(&command.handler)) {
    auto operation = (*operation_maker)(caller, request, reply);
    if (operation) return begin(std::move(operation), caller.ticket);
  } else {
    STARLING_ASSERT(std::holds_alternative<ImmediateHandler>(command.handler));
    std::get<ImmediateHandler>(command.handler)(caller, request, reply);
    if (reply.is_cut()) {  // It repeats arguments.
      reply.cut_back(0);
      reply.error(texts::reply_too_large);
    }
  }
  count_reply(command, reply.view());
  answer(reply.take());
}

void Connection::count_reply(const Command& command, core::BytesView reply) {
  service_.turn_shares.charge(used_, cost_of_reply(command, reply.size()) + take_work_cost());
  count_answer(service_, command, reply);
}

std::size_t Connection::take_work_cost() {
  return std::exchange(service_.script_steps, 0) / steps_per_cost +
         std::exchange(service_.rows_used, 0) / rows_per_cost;
}

std::size_t Connection::reply_bytes_now() const {
  const auto bytes_max = service_.settings.buffer_bytes_max;
  if (service_.bytes_claimed(session_.id) > 0) return limits::client_free_bytes;
  const auto bytes_left = bytes_max - std::min(service_.buffered_bytes, bytes_max);
  return std::clamp(bytes_left / 2, limits::client_free_bytes, service_.settings.reply_bytes_max());
}

bool Connection::must_wait_for_memory(ports::Want want) const {
  return want == ports::Want::values && !service_.has_memory(service_.settings.budget().headroom());
}

// Most commands find their records in memory. So the call refers to the request and writes into the
// output, and gets copies of its own only if it must wait.
[[gnu::flatten]] void Connection::run_command(Request& request, const Caller& caller) {
  auto& call = service_.call;
  static_cast<node::CallTerms&>(call) = terms_of(request, session_.ack);
  const bool is_write = call.is_write;
  call.must_wait = is_write ? must_wait_for_memory(call.want)
                            : request.arguments.size() > core::limits::slice_keys;
  const auto* const key = only_key(request, service_.key_memory);
  call.keys.resize(is_write && key != nullptr ? 1 : 0);
  if (is_write && key != nullptr) {
    call.keys.front() = *key;
  } else if (is_write) {
    add_keys(request, call.keys);
    make_unique(call.keys);
  }
  // What a command has read is not copied if it is next in the output.
  const bool is_next = !is_write && slots_.empty() && !is_muted();
  Reply reply{session_.protocol, is_write ? service_.settings.reply_bytes_max() : reply_bytes_now(),
              is_next ? std::move(output_) : core::Bytes{}};
  const auto body = [&](node::RecordAccess& records) {
    PartBudget budget{.bytes_max = service_.settings.unsplit_bytes_max(), .is_alone = true};
    const bool fits = run(request, records, service_, reply, key, &budget);
    // A larger answer waits until there is memory for it.
    if (is_write ? needs_split(budget, records) : !fits) records.postpone();
    return core::Bytes{};
  };
  const auto before_waiting = [&, hits = service_.clients.keyspace_hits,
                               misses = service_.clients.keyspace_misses](node::LocalCall& waiting,
                                                                          bool has_cache_misses) {
    reply.cut_back(0);
    if (is_next) output_ = reply.take();
    service_.clients.keyspace_hits = hits;
    service_.clients.keyspace_misses = misses;
    waiting = make_call(service_, session_, std::move(request));
    if (has_cache_misses) waiting.keys_ahead = keys_ahead();
    block_for(waiting, caller);
  };
  call.body = std::cref(body);
  call.before_waiting = std::cref(before_waiting);
  const auto ran = service_.world.run(call);
  if (!ran) return void(call = {});
  count_reply(*request.command, reply.view());
  if (!is_next) return answer_when_due(*ran, session_.ack, reply.take());
  if (ran->turn == 0) return void(output_ = reply.take());
  core::Bytes answer{reply.view()};  // It shows a write, and waits until that is safe.
  reply.cut_back(0);
  output_ = reply.take();
  answer_when_due(*ran, session_.ack, std::move(answer));
}

void Connection::run_call(node::LocalCall call, const Caller& caller) {
  call.must_wait = must_wait_for_memory(call.want);
  call.before_waiting = [&](node::LocalCall& waiting, bool) { block_for(waiting, caller); };
  auto ran = service_.world.run(call);
  if (!ran) return;
  service_.turn_shares.charge(used_, ran->bytes.size() / bytes_copied_per_cost + take_work_cost());
  if (waiter_ && keeps_waiting(&*ran)) return;
  answer_when_due(*ran, call.ack, std::move(ran->bytes));
}

void Connection::run_waiter() {
  waiter_->is_running = true;
  run_call(make_call(service_, session_, waiter_), {service_, session_, service_.next_ticket()});
  if (!waiter_) return;
  // The node reports a change only when the store has it. So none is missed since the run.
  service_.waiters.add(*waiter_);
  service_.report_interest();
  if (has_input_ended_) service_.waiters.end(session_.id);
}

bool Connection::keeps_waiting(const node::Answer* answer) {
  if (answer == nullptr || !answer->bytes.empty()) {
    drop_waiter();
    return false;
  }
  note_written(*answer);
  service_.waiters.put_to_sleep(*waiter_, service_.world.now().instant);
  return true;
}

void Connection::serve_waiter() {
  if (waiter_->is_over) {
    answer(std::move(waiter_->last_reply));
    drop_waiter();
    // Its further commands could take items.
    if (!backlog_.empty() && service_.has_left(session_.id)) finish();
  } else {
    run_waiter();
  }
  update_account();
}

void Connection::drop_waiter() {
  service_.waiters.remove(*waiter_);
  waiter_.reset();
}

void Connection::note_written(const node::Answer& answer) {
  session_.written = std::max(session_.written, answer.written);
  if (service_.tracking.clients() > 0) service_.tracking.on_answered(session_.id, answer);
}

void Connection::answer_when_due(const node::Ran& ran, node::Ack ack, core::Bytes bytes) {
  note_written(ran);
  if (ran.turn == 0) return answer(std::move(bytes));
  const auto awaited = ack_awaited(ran, ack);
  // Answers that are due together share a slot.
  const bool needs_slot = slots_.empty() || slots_.back().turn != ran.turn ||
                          slots_.back().ack != awaited || slots_.back().is_muted != is_muted();
  auto& slot = needs_slot ? open_slot(service_.next_ticket()) : slots_.back();
  slot.ack = awaited;
  slot.turn = ran.turn;
  ++slot.answers;
  fill(slot, std::move(bytes), false);
}

void Connection::on_unconfirmed(const node::AnswersDue& due) {
  for (auto& slot : slots_) {
    if (slot.turn > due.turn) break;
    if (slot.turn != due.turn || slot.ack != due.ack || slot.is_muted) continue;
    const auto error = encoded_error(
        text_of(node::Refused{.why = node::Refusal::unconfirmed, .problem = due.problem}));
    filled_ -= std::exchange(slot.bytes, {}).size();
    for (auto left = slot.answers; left > 0; --left) slot.bytes += error;
    filled_ += slot.bytes.size();
    service_.clients.errors["UNCONFIRMED"] += slot.answers;
  }
}

// A pipeline over records that are on disk would wait for each of them in turn.
std::vector<core::Bytes> Connection::keys_ahead() {
  std::vector<core::Bytes> keys;
  if (commands_ahead_ > 0) return keys;
  RespParser parser;
  auto bytes = behind_;
  while (keys.size() < keys_ahead_max &&
         parser.next(bytes, parser_limits()) == RespParser::Outcome::command) {
    auto arguments = parser.take_arguments();
    const auto* command = find_command(arguments[0]);
    if (command == nullptr || !std::holds_alternative<DataHandler>(command->handler) ||
        !command->takes(arguments.size())) {
      break;
    }
    const Request request{command, std::move(arguments), session_.protocol,
                          service_.settings.value_bytes_max, session_.database};
    if (keys.size() + count_keys(request) > keys_ahead_max || !size_error(request).empty()) break;
    add_keys(request, keys);
    ++commands_ahead_;
  }
  return keys;
}

void Connection::block_for(node::LocalCall& call, const Caller& caller) {
  call.reply_to = caller.reply_to();
  call.accepts_ran = true;
  if (!session_.last_command->has(flag_fast)) measure_runs(call);
  open_slot(caller.ticket).ack = call.ack;
  blocked_by_ = caller.ticket;
}

void Connection::begin(std::unique_ptr<Operation> operation, std::uint64_t ticket) {
  open_slot(ticket);
  blocked_by_ = ticket;
  operation_ = std::move(operation);
  has_asked_ = false;
  must_ask_ = operation_->waits_for_peers() || needs_memory_to_ask();
  if (!must_ask_) ask();
}

bool Connection::needs_memory_to_ask() const {
  if (!operation_ || has_asked_) return false;
  const auto bytes = operation_->held_bytes();
  return bytes > limits::client_free_bytes && !service_.has_memory_for_answer(session_.id, bytes);
}

void Connection::ask() {
  must_ask_ = false;
  has_asked_ = true;
  service_.drop_claim(session_.id);
  operation_->ask();
}

// ---- output -------------------------------------------------------------------------------------

void Connection::on_reply(std::uint64_t ticket, node::LocalReply answered) {
  const auto slot = std::ranges::lower_bound(slots_, ticket, {}, &Slot::ticket);
  if (slot == slots_.end() || slot->ticket != ticket || slot->is_done) return;
  service_.turn_shares.charge(used_, take_work_cost());
  if (const auto* answer = std::get_if<node::Answer>(&answered)) {
    note_written(*answer);
  } else if (const auto* refused = std::get_if<node::Refused>(&answered)) {
    session_.written = std::max(session_.written, refused->written);
  }
  if (waiter_ && ticket == blocked_by_) {
    const node::Answer* result = std::get_if<node::Ran>(&answered);
    if (result == nullptr) result = std::get_if<node::Answer>(&answered);
    if (keeps_waiting(result)) answered = node::Answer{};  // Closes the slot without a reply.
  }
  // Messages for a subscriber may have slots behind that of the operation.
  if (operation_ && ticket == blocked_by_) {
    Reply reply{session_.protocol};
    const auto step = operation_->on_reply(std::move(answered), reply);
    must_ask_ = step == Operation::Step::ask;
    if (step == Operation::Step::done) operation_.reset();
    fill(*slot, reply.take(), step == Operation::Step::done);
  } else if (auto* answer = std::get_if<node::Answer>(&answered)) {
    fill(*slot, std::move(answer->bytes), true);
  } else if (auto* ran = std::get_if<node::Ran>(&answered)) {
    note_written(*ran);
    slot->ack = ack_awaited(*ran, slot->ack);
    slot->turn = ran->turn;
    slot->answers = 1;
    fill(*slot, std::move(ran->bytes), true);
  } else {
    const auto* refused = std::get_if<node::Refused>(&answered);
    ++service_.clients.rejected["refused"];
    fill(*slot,
         encoded_error(
             text_of(refused != nullptr ? *refused : node::Refused{node::Refusal::not_running})),
         true);
  }
  update_account();
}

Connection::Slot& Connection::open_slot(std::uint64_t ticket) {
  slots_.push_back({.ticket = ticket, .bytes = {}, .is_muted = is_muted()});
  return slots_.back();
}

// Adds a complete reply behind those of earlier commands.
void Connection::answer(core::Bytes bytes) {
  const bool is_dropped = is_muted() && !tells_of_subscription(bytes, session_.last_command);
  if (slots_.empty()) {
    if (!is_dropped) append_reply(output_, std::move(bytes));
    return;
  }
  auto& slot = open_slot(service_.next_ticket());
  slot.is_muted = is_dropped;
  fill(slot, std::move(bytes), true);
}

void Connection::push(core::BytesView message) {
  if (slots_.empty()) {
    output_ += message;
  } else {
    auto& slot = open_slot(service_.next_ticket());
    slot.is_muted = false;
    fill(slot, core::Bytes{message}, true);
  }
  update_account();
}

void Connection::fill(Slot& slot, core::Bytes bytes, bool is_done) {
  if (!slot.is_muted) {
    filled_ += bytes.size();
    slot.bytes.empty() ? slot.bytes = std::move(bytes) : slot.bytes += bytes;
  }
  slot.is_done = is_done;
  if (is_done && blocked_by_ == slot.ticket) {
    blocked_by_ = 0;
    service_.drop_claim(session_.id);
  }
  deliver();
}

bool Connection::is_answered(const Slot& slot) const {
  return slot.turn != 0 ? slot.turn <= service_.due(slot.ack) : slot.is_done;
}

void Connection::deliver() {
  while (!slots_.empty()) {
    auto& front = slots_.front();
    const bool is_answered = this->is_answered(front);
    const bool is_partial = front.turn == 0;
    if (!is_answered && !is_partial) return;
    filled_ -= front.bytes.size();
    output_.empty() ? output_ = std::move(front.bytes) : output_ += front.bytes;
    front.bytes.clear();
    if (!is_answered) return;
    slots_.pop_front();
  }
}

bool Connection::is_muted() const {
  return skips_reply_ || session_.replies == Session::Replies::off;
}

core::Bytes Connection::take_output() {
  deliver();
  service_.clients.bytes_out += output_.size();
  auto output = std::exchange(output_, {});
  update_account();
  return output;
}

void Connection::set_undelivered(std::size_t bytes) {
  undelivered_ = bytes;
  update_account();
}

bool Connection::is_overflowing() const {
  return output_bytes() > limits::output_soft_bytes + service_.settings.buffer_bytes_max;
}

bool Connection::has_calls_out() const {
  return std::ranges::any_of(slots_, [this](const Slot& slot) { return !is_answered(slot); });
}

void Connection::reserve(std::size_t held) {
  const auto budget = service_.settings.budget();
  // As memory_to_run(). A transaction may have more such commands.
  const auto [arguments, bytes] = parser_.expected();
  auto wanted = 2 * bytes + arguments * core::limits::read_key_bytes;
  if (session_.transaction) wanted = std::max(held + wanted, budget.long_transaction());
  const auto of_others = std::min(service_.buffered_bytes - session_.held_bytes, budget.total);
  reservation_.ask(std::min(wanted, budget.long_commands()), budget.total - of_others,
                   budget.long_commands());
}

void Connection::release_if_done() {
  if (!parser_.is_within_command() && blocked_by_ == 0 && !session_.transaction)
    reservation_.leave();
}

void Connection::on_tick() {
  // A client that is not read does not count as stalled.
  if (needs_reservation()) session_.active_at = service_.world.now().instant;
  reservation_.on_tick(blocked_by_ != 0);
}

void Connection::update_account(bool is_last_resort) {
  auto held = output_bytes() + backlog_.capacity() + parser_.held_bytes();
  if (session_.transaction) held += session_.transaction->bytes;
  if (session_.watched) held += session_.watched->bytes;
  if (session_.subscriptions > 0) held += service_.subscriptions.held_bytes(session_.id);
  if (blocked_by_ == 0) session_.reserved_bytes = 0;
  if (blocked_by_ != 0 || waiter_) held += running_bytes_ + session_.reserved_bytes;
  if (waiter_) held += waiter_->held_bytes;
  if (operation_ && has_asked_) held += operation_->held_bytes();
  if (reservation_.may_read()) release_if_done();
  if (needs_reservation()) reserve(held);
  held = std::max(held, reservation_.bytes());
  if (needs_memory_for_argument() && !needs_reservation()) {
    const auto to_come = parser_.bytes_to_come();
    const auto of_others = service_.buffered_bytes - session_.held_bytes;
    const auto budget = service_.settings.budget();
    // Commands that have been read may need memory for their answers before they free any. So the
    // last third is for them, and for clients that hold much already.
    const bool may_grow = of_others <= budget.large_arguments() || held > limits::output_soft_bytes;
    if ((may_grow || is_last_resort) && of_others + held + to_come <= budget.total) {
      parser_.reserve_argument();
      held += to_come;
    }
  }
  service_.buffered_bytes += held;
  service_.buffered_bytes -= std::exchange(session_.held_bytes, held);
  const auto answers = answer_bytes();
  service_.answer_bytes += answers;
  service_.answer_bytes -= std::exchange(session_.answer_bytes, answers);
  if (needs_memory_to_ask()) service_.claim(session_.id, operation_->held_bytes());
}

std::size_t Connection::answer_bytes() const {
  auto bytes = session_.reserved_bytes;
  // The output of a listener may never end.
  if (output_bytes() > limits::client_free_bytes && !service_.is_listening(session_)) {
    bytes += output_bytes() - limits::client_free_bytes;
  }
  if (operation_ && has_asked_ && !may_block_for_long()) bytes += operation_->held_bytes();
  return bytes;
}

}
