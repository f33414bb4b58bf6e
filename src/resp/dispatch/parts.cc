#include "resp/dispatch/parts.h"

#include <algorithm>
#include <chrono>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "core/little_endian.h"
#include "node/api/options.h"
#include "resp/dispatch/command_table.h"
#include "resp/dispatch/operations.h"
#include "resp/dispatch/run.h"
#include "resp/lua/cpu_time.h"
#include "resp/lua/script_engine.h"
#include "resp/protocol/texts.h"
#include "text/words.h"

namespace starling::resp {
namespace {

using node::decode_meta_list;
using node::decode_meta_number;
using node::encode_meta_list;

// Each failure divides the budget by 16. After the last one it covers one element.
constexpr std::uint64_t part_failures_max = 3;
// Each command needs a reply, also after the others have used up the budget. Errors fit into this.
constexpr std::size_t part_reply_bytes_min = 512;
constexpr std::chrono::milliseconds part_time_max{50};

struct PartsProgress {
  std::uint64_t command = 0;
  std::uint64_t failures = 0;
  std::uint64_t reply_bytes = 0;
  std::vector<core::Bytes> of_handler{};

  core::Bytes encode() const {
    return encode_meta_list({core::little_endian(command), core::little_endian(failures),
                             core::little_endian(reply_bytes), encode_meta_list(of_handler)});
  }
  static PartsProgress decode(core::BytesView bytes) {
    auto items = decode_meta_list(bytes);
    items.resize(4);
    return {decode_meta_number(items[0]), std::min(decode_meta_number(items[1]), part_failures_max),
            decode_meta_number(items[2]), decode_meta_list(items[3])};
  }
  // After a failure each part has one command, so that no part fails for a later command.
  void go_to_next() { *this = {command + 1, std::min<std::uint64_t>(failures, 1), reply_bytes}; }
};

class CommandsInParts {
 public:
  CommandsInParts(Service& service, std::vector<QueuedCommand> commands,
                  std::vector<core::Bytes> scripts)
      : service_{service}, commands_{std::move(commands)} {
    for (auto& text : scripts) {
      if (auto name = service.scripts().load(text); name && !text.empty())
        scripts_.emplace(*std::move(name), std::move(text));
    }
  }

  node::CallPart operator()(node::RecordAccess& records, core::BytesView progress,
                            std::optional<node::Refused> refused) {
    auto at = PartsProgress::decode(progress);
    if (refused) return after_failure(std::move(at), encoded_error(text_of(*refused)));
    const auto messages = service_.subscriptions.held();
    auto part = run_part(records, at);
    if (!part || records.has_cache_misses()) service_.subscriptions.drop(messages);
    return part ? *std::move(part) : after_failure(std::move(at), std::move(part.error()));
  }

 private:
  // The error is the reply of a command that has reached a limit.
  std::expected<node::CallPart, core::Bytes> run_part(node::RecordAccess& records,
                                                      PartsProgress at) {
    const auto& settings = service_.settings;
    const auto script_steps_max = service_.script_steps + settings.script_steps;
    PartBudget budget{.bytes_max = settings.part_bytes >> (4 * at.failures),
                      .is_alone = commands_.size() == 1,
                      .is_split = true};
    core::Bytes answer;
    const auto time_max = time_taken_ + part_time_max;
    while (at.command < commands_.size()) {
      auto& [request, made] = commands_[at.command];
      const auto used = std::min<std::size_t>(at.reply_bytes, settings.reply_bytes_max());
      const auto reply_bytes_max =
          std::max(settings.reply_bytes_max() - used, part_reply_bytes_min);
      Reply reply{request.protocol, reply_bytes_max};
      const bool has_begun = !at.of_handler.empty();
      budget.progress = std::move(at.of_handler);
      if (touches_records(request) && !run_one(request, records, reply, budget)) {
        return std::unexpected(reply.take());
      }
      if (budget.has_more) {
        at.of_handler = std::move(budget.progress);
        break;
      }
      answer.append(reply.view()).append(made);
      at.reply_bytes += reply.size() + made.size();
      at.go_to_next();
      const bool is_full = records.is_too_large() || service_.script_steps > script_steps_max ||
                           time_taken_ > time_max ||
                           records.bytes_to_write() > settings.call_bytes_max();
      if (at.failures > 0 || has_begun || is_full) break;
    }
    return result(std::move(answer), at);
  }

  // Other clients wait for the keys, so scripts and commands that write nothing share one limit. A
  // command that has begun runs to its end.
  bool run_one(Request& request, node::RecordAccess& records, Reply& reply, PartBudget& budget) {
    if (!budget.progress.empty()) return run(request, records, service_, reply, nullptr, &budget);
    if (time_taken_ > limits::split_time_factor * service_.settings.transaction_time_max()) {
      reply.error(texts::earlier_commands_too_long);
      return true;
    }
    const auto before = cpu_time();
    const auto written = records.bytes_to_write();
    if (request.command->has(flag_names_script)) load_again(request.arguments[1]);
    const bool fits = run(request, records, service_, reply, nullptr, &budget);
    if (request.command->has(flag_script) || records.bytes_to_write() == written)
      time_taken_ += cpu_time() - before;
    return fits;
  }

  // Other clients can empty the cache of scripts between two parts.
  void load_again(core::Bytes name) {
    if (service_.scripts().has(name)) return;
    name = text::lower_case(name);
    if (scripts_.contains(name)) static_cast<void>(service_.scripts().load(scripts_.at(name)));
  }

  node::CallPart after_failure(PartsProgress at, core::Bytes error) const {
    if (at.failures++ < part_failures_max) return result({}, at);
    at.go_to_next();
    return result(std::move(error), at);
  }

  node::CallPart result(core::Bytes answer, const PartsProgress& at) const {
    if (at.command >= commands_.size()) return {std::move(answer)};
    return {std::move(answer), at.encode()};
  }

  Service& service_;
  std::vector<QueuedCommand> commands_;
  std::map<std::string, core::Bytes> scripts_;  // Texts by name.
  std::chrono::microseconds time_taken_{};
};

// Also those that only the handler finds among the arguments.
std::vector<core::Bytes> keys_to_lock(const Request& request) {
  std::vector<core::Bytes> keys;
  add_keys(request, keys);
  const auto* const user = request.user.get();
  for (const auto& key : declared_keys(request)) {
    const bool is_allowed =
        user == nullptr || (user->databases[request.database] &&
                            (user->readable.matches(key) || user->writable.matches(key)));
    if (is_allowed && key.size() <= core::limits::key_bytes_max)
      keys.push_back(core::encode_key(key, request.database));
  }
  if (!request.command->has(flag_copies)) return keys;
  // Of several options DB, the last one counts.
  const auto& words = request.arguments;
  for (auto at = words.size(); at-- > 4;) {
    if (!core::equals_ignoring_case(words[at - 1], "db")) continue;
    if (const auto database = parse_database(words[at]))
      keys.push_back(core::encode_key(words[2], *database));
    break;
  }
  return keys;
}

// A description lists the commands, each with its database and its arguments, and the texts of the
// scripts that they name: a restart forgets scripts. It also has the permissions with which these
// run.
node::SplitPlan plan_of(Service& service, std::vector<QueuedCommand> commands) {
  node::SplitPlan plan;
  std::vector<core::Bytes> described;
  std::vector<core::Bytes> scripts;
  const User* user = nullptr;
  for (const auto& [request, made] : commands) {
    auto& description = described.emplace_back();
    if (!touches_records(request)) continue;
    description = encode_meta_list(
        {core::little_endian(request.database), encode_meta_list(request.arguments)});
    if (request.user) user = request.user.get();
    if (request.command->has(flag_names_script)) {
      const auto text = service.scripts().text_of(request.arguments[1]);
      if (!std::ranges::contains(scripts, text)) scripts.emplace_back(text);
    }
    for (auto& key : keys_to_lock(request)) {
      if (request.command->has(flag_isolates)) plan.isolated.push_back(key);
      plan.keys.push_back(std::move(key));
    }
  }
  make_unique(plan.keys);
  make_unique(plan.isolated);
  plan.description = encode_meta_list(
      {encode_meta_list(described), encode_meta_list(scripts), user ? user->permissions() : ""});
  plan.body = CommandsInParts{service, std::move(commands), std::move(scripts)};
  return plan;
}

// Without a command if the description has none, or is malformed.
Request described_request(core::BytesView description, std::size_t value_bytes_max) {
  auto items = decode_meta_list(description);
  items.resize(2);
  const auto database = decode_meta_number(items[0]);
  auto arguments = decode_meta_list(items[1]);
  const auto* command = arguments.empty() ? nullptr : find_command(arguments[0]);
  if (command != nullptr && command->has(flag_container) && arguments.size() > 1) {
    command = find_command(arguments[0] + '|' + arguments[1]);
  }
  if (command == nullptr || !command->takes(arguments.size()) || database >= core::databases) {
    return {};
  }
  // The setting may have been larger when the command was accepted.
  Request request{command, std::move(arguments), Protocol::resp2, core::limits::value_bytes_max,
                  static_cast<core::Space>(database)};
  if (!size_error(request).empty()) return {};
  request.value_bytes_max = value_bytes_max;
  return request;
}

// Without any right if the rules are malformed.
SharedUser described_user(const std::string& permissions) {
  if (permissions.empty()) return nullptr;
  const auto users = Users::parse("user default " + permissions);
  return users ? users->find(default_user) : std::make_shared<const User>(default_user);
}

}

bool touches_records(const Request& request) {
  return request.command != nullptr &&
         std::holds_alternative<DataHandler>(request.command->handler);
}

std::span<const core::Bytes> declared_keys(const Request& request) {
  if (!request.command->has(flag_script)) return {};
  const auto behind = std::span{request.arguments}.subspan(3);
  const auto count = parse_unsigned(request.arguments[2]).value_or(0);
  return behind.first(count <= behind.size() ? count : 0);
}

node::SplitPlan plan_parts(Service& service, Request request) {
  std::vector<QueuedCommand> commands;
  commands.push_back({std::move(request)});
  return plan_of(service, std::move(commands));
}

node::SplitPlan plan_parts(Service& service, std::vector<QueuedCommand> transaction) {
  Reply head{Protocol::resp2};
  head.array(transaction.size());
  transaction.insert(transaction.begin(), QueuedCommand{.made = head.take()});
  return plan_of(service, std::move(transaction));
}

node::PartBody body_of_parts(Service& service, core::BytesView description) {
  auto items = decode_meta_list(description);
  items.resize(3);
  const auto user = described_user(items[2]);
  std::vector<QueuedCommand> commands;
  for (const auto& one : decode_meta_list(items[0])) {
    commands.push_back({described_request(one, service.settings.value_bytes_max)});
    commands.back().request.user = user;
  }
  return CommandsInParts{service, std::move(commands), decode_meta_list(items[1])};
}

}
