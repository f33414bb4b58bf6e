// EVAL and its kin. A script calls the same handlers as clients do, on the records of one call to
// the node. So it is atomic on this node, and what it writes replicates as records.

#include <algorithm>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "core/limits.h"
#include "resp/dispatch/commands.h"
#include "resp/dispatch/monitor_feed.h"
#include "resp/dispatch/operations.h"
#include "resp/dispatch/permissions.h"
#include "resp/dispatch/refusals.h"
#include "resp/dispatch/run.h"
#include "resp/lua/script_engine.h"
#include "resp/protocol/argument_reader.h"
#include "resp/protocol/texts.h"

namespace starling::resp::commands {
namespace {

// Of a script, for a command and for each of its keys: a microsecond.
constexpr std::uint64_t steps_of_command = 100;
constexpr std::uint64_t steps_of_row = 8;  // For each element that a command uses.
constexpr std::uint64_t steps_per_work = 3;
// A run with cache misses goes on to find more of them, up to this many times its steps so far.
// So a script over n keys on disk runs about log n times, and one that has gone astray ends soon.
constexpr std::uint64_t looking_ahead_factor = 16;

constexpr std::string_view no_script = "NOSCRIPT No matching script. Please use EVAL.";

class CommandsOfScript final : public ScriptCommands {
 public:
  CommandsOfScript(DataCall& call, bool may_write)
      : call_{call}, may_write_{may_write}, seeds_{~call.seed()} {
    session_.database = call.request.database;
  }

  std::optional<std::string> run(Arguments arguments, Reply& reply, std::uint64_t& steps) override {
    steps += steps_of_command;
    const auto [command, has_arity, denial] =
        look_up(arguments, call_.service.settings, call_.request.user.get(), session_.database);
    if (denial) return deny(*denial);
    session_.protocol = reply.protocol();
    Request request{command,
                    std::move(arguments),
                    reply.protocol(),
                    call_.request.value_bytes_max,
                    session_.database,
                    seeds_.next() | 1,
                    call_.request.tracked_for};
    if (const auto error = call_error(request, has_arity); !error.empty()) {
      if (command == nullptr && !call_.records.has_cache_misses())
        call_.service.note_unsupported(request.arguments);
      reply.error(error);
      return std::nullopt;
    }
    if (auto refusal = scope_refusal(request)) return refusal;
    if (auto limit = limit_reached_by(request); !limit.empty()) return limit;
    if (call_.service.subscriptions.has_monitors()) show_to_monitors(call_.service, request, "lua");
    if (command->has(flag_lists_keys)) return list_keys(request, reply, steps);
    // This is WAIT. No peer can have what a script writes before it has ended.
    if (std::holds_alternative<OperationMaker>(command->handler)) {
      reply.integer(0);
      return std::nullopt;
    }
    // These get a session of their own, because the client may have disconnected.
    if (const auto* const immediate = std::get_if<ImmediateHandler>(&command->handler)) {
      (*immediate)(Caller{call_.service, session_}, request, reply);
      return std::nullopt;
    }
    std::vector<core::Bytes> keys;
    add_keys(request, keys);
    steps += steps_of_command * keys.size();
    add_all(keys);
    const auto rows = call_.records.rows_used();
    const bool fits = resp::run(request, call_.records, call_.service, reply);
    steps += steps_of_row * (call_.records.rows_used() - rows);
    if (call_.records.has_cache_misses()) return look_ahead(reply, steps);
    if (!fits) return why_stopped(reply.view());
    const auto bytes_max = call_.service.settings.call_bytes_max();
    if (call_.records.bytes_to_write() <= bytes_max) return std::nullopt;
    return texts::script_writes_too_much(bytes_max);
  }

  // False: some must be read first.
  bool add_all(std::span<const core::Bytes> keys) {
    for (const auto& key : keys) call_.records.add_key(key);
    return !call_.records.has_cache_misses();
  }

 private:
  // A run with cache misses may have gone astray, and will be repeated.
  std::string deny(const Denial& denial) {
    if (call_.records.has_cache_misses()) return {};
    const auto& user = *call_.request.user;
    call_.service.denials.note({denial, user.name, "lua"}, call_.service.world.now().wall);
    return "NOPERM " + denial.text(user);
  }

  // As a denial, it stops the script.
  std::optional<std::string> scope_refusal(const Request& request) const {
    if (!call_.service.has_scope_rules(request.command->has(flag_write))) return std::nullopt;
    const auto refusal = satellite_refusal(call_.service.world, *request.command, request.arguments,
                                           request.database);
    if (refusal.empty()) return std::nullopt;
    return call_.records.has_cache_misses() ? "" : refusal;
  }

  std::optional<std::string> list_keys(Request& request, Reply& reply, std::uint64_t& steps) {
    request.user = call_.request.user;
    DataCall call{call_.records, request, reply, call_.service};
    scan_in_script(call);
    steps += reply.size();
    if (call_.records.has_cache_misses()) {
      const bool is_usable = reply.view().starts_with('*') && !reply.is_cut();
      return is_usable && may_look_ahead(steps) ? std::nullopt : std::optional<std::string>{""};
    }
    if (reply.is_cut()) return texts::script_memory(call_.service.settings.script_bytes_max());
    return call.is_stopped ? std::optional{why_stopped(reply.view())} : std::nullopt;
  }

  bool may_look_ahead(std::uint64_t steps) {
    if (last_step_ == 0) last_step_ = looking_ahead_factor * steps;
    return steps <= last_step_ && !call_.records.is_too_large() &&
           call_.records.bytes_to_write() <= call_.service.settings.call_bytes_max();
  }

  // Lets the script go on with a reply that may be wrong, or ends it. Its run is dropped anyway.
  std::optional<std::string> look_ahead(Reply& reply, std::uint64_t steps) {
    if (!may_look_ahead(steps)) return "";
    // A handler with cache misses may leave its reply unfinished.
    if (reply.view().find_first_of("+-:$_,") != 0) {
      reply.cut_back(0);
      reply.array(0);
    }
    return std::nullopt;
  }

  std::string call_error(const Request& request, bool has_arity) const {
    const auto* const command = request.command;
    if (command == nullptr) {
      return why_unsupported(request.arguments[0])
          .value_or("ERR Unknown Redis command called from script");
    }
    if (!has_arity) {
      return "ERR Wrong number of args calling Redis command from script";
    }
    if (command->has(flag_in_scripts)) return {};
    if (!std::holds_alternative<DataHandler>(command->handler) || command->has(flag_script)) {
      return "ERR This Redis command is not allowed from script";
    }
    if (command->has(flag_readonly)) return {};
    if (!may_write_) return "ERR Write commands are not allowed from read-only scripts.";
    if (!command->has(flag_write)) return {};  // PUBLISH.
    const auto refused = call_.records.refusal(false);
    return refused ? text_of(*refused) : std::string{};
  }

  // Such a command stops the script as a whole. Otherwise a full disk would take the DEL of a key,
  // and refuse the write that fills it again.
  std::string limit_reached_by(const Request& request) const {
    if (auto too_large = size_error(request); !too_large.empty()) return too_large;
    if (!request.command->has(flag_write)) return {};
    const auto refused = call_.records.refusal(request.command->needs_space());
    return refused ? text_of(*refused) : std::string{};
  }

  // `error`: the encoded reply of a command that has reached a limit.
  std::string why_stopped(core::BytesView error) const {
    const auto text = error.substr(1, error.find('\r') - 1);
    if (!text.starts_with(texts::reply_too_large)) return std::string{text};
    return texts::script_memory(call_.service.settings.script_bytes_max());
  }

  DataCall& call_;
  bool may_write_;
  core::Prng seeds_;  // For the commands.
  Session session_;
  std::uint64_t last_step_ = 0;  // Of a run with cache misses.
};

// The number of keys in a call; none: an error has been written.
std::optional<std::size_t> parse_key_count(DataCall& call) {
  ArgumentReader in{call.request.arguments, 2};
  const auto count = in.integer();
  in.require(std::cmp_less_equal(count, in.remaining()), texts::numkeys_too_large);
  in.require(count >= 0, "ERR Number of keys can't be negative");
  if (in.has_failed()) return reply_error(call.reply, in.error());
  return static_cast<std::size_t>(count);
}

void run_script(DataCall& call, core::BytesView name, std::size_t key_count) {
  auto& engine = call.service.scripts();
  if (!engine.has(name)) return call.reply.error(no_script);
  const std::span behind{call.request.arguments.begin() + 3, call.request.arguments.end()};
  const auto keys = behind.first(key_count);
  CommandsOfScript commands{call,
                            call.request.command->has(flag_write) && !engine.only_reads(name)};
  // Records on disk are read at the same time, not one after the other.
  std::vector<core::Bytes> encoded;
  for (const auto& key : keys.first(std::min(keys.size(), core::limits::call_records_max))) {
    if (key.size() > core::limits::key_bytes_max) continue;
    encoded.push_back(core::encode_key(key, call.request.database));
  }
  if (!commands.add_all(encoded)) return;
  const auto end =
      engine.run(name, keys, behind.subspan(keys.size()), call.seed(), commands, call.reply);
  call.service.script_steps += engine.steps();
  if (call.records.has_cache_misses()) call.records.spend(engine.steps() / steps_per_work);
  call.is_stopped = end == ScriptEngine::End::stopped && !call.records.has_cache_misses();
}

}

void eval(DataCall& call) {
  const auto key_count = parse_key_count(call);
  if (!key_count) return;
  const auto name = call.service.scripts().load(call.argument(1));
  if (!name) return call.reply.error(name.error());
  run_script(call, *name, *key_count);
}

void evalsha(DataCall& call) {
  if (const auto key_count = parse_key_count(call)) run_script(call, call.argument(1), *key_count);
}

void script_load(Caller caller, const Request& request, Reply& reply) {
  const auto name = caller.service.scripts().load(request.arguments[2]);
  name ? reply.bulk(*name) : reply.error(name.error());
}

void script_exists(Caller caller, const Request& request, Reply& reply) {
  const std::span names{request.arguments.begin() + 2, request.arguments.end()};
  reply.array(names.size());
  for (const auto& name : names) reply.integer(caller.service.scripts().has(name) ? 1 : 0);
}

void script_flush(Caller caller, const Request& request, Reply& reply) {
  ArgumentReader in{request.arguments, 2};
  if (in.has_more() && !in.accept_last("sync") && !in.accept_last("async"))
    return reply.error("ERR SCRIPT FLUSH only support SYNC|ASYNC option");
  caller.service.scripts().forget_all();
  reply.ok();
}

void script_kill(Caller, const Request&, Reply& reply) {
  reply.error("NOTBUSY No scripts in execution right now.");
}

Rows script_rows() {
  return {
      {"eval", -3, flag_write | flags_scripts, no_keys, "scripting", "2.6.0",
       "Runs a Lua script, atomically on this node: SCRIPT NUMKEYS KEY... ARGUMENT...", eval},
      {"evalsha", -3, flag_write | flags_scripts | flag_names_script, no_keys, "scripting", "2.6.0",
       "Runs a cached script, identified by its SHA-1.", evalsha},
      {"eval_ro", -3, flag_readonly | flag_script, no_keys, "scripting", "7.0.0",
       "Runs a read-only script.", eval},
      {"evalsha_ro", -3, flag_readonly | flag_script | flag_names_script, no_keys, "scripting",
       "7.0.0", "Runs a cached read-only script, identified by its SHA-1.", evalsha},
      {"script", -2, flag_container, no_keys, "scripting", "2.6.0",
       "Commands for managing the script cache."},
      {"script|load", 3, 0, no_keys, "scripting", "2.6.0",
       "Caches a script on this node and returns its SHA-1.", script_load},
      {"script|exists", -3, 0, no_keys, "scripting", "2.6.0",
       "Returns whether each SHA-1 is in this node's script cache.", script_exists},
      {"script|flush", -2, 0, no_keys, "scripting", "2.6.0", "Clears the script cache.",
       script_flush},
      {"script|kill", 2, flags_anytime, no_keys, "scripting", "2.6.0",
       "Returns an error, because long-running scripts are stopped automatically.", script_kill},
      help_row("script|help", "scripting", "5.0.0"),
  };
}

}
