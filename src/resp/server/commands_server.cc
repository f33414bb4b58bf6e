// Commands about the server: INFO, CONFIG, TIME, and some that tools send when they connect.

#include <algorithm>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "resp/dispatch/commands.h"
#include "resp/limits.h"
#include "resp/protocol/glob.h"
#include "resp/protocol/texts.h"
#include "resp/server/info.h"
#include "text/words.h"

namespace starling::resp::commands {
namespace {

using Setting = std::pair<std::string_view, std::string>;

// The settings of Redis that have an equivalent here. Some clients read them.
std::vector<Setting> settings_of(const Service& service) {
  const auto& settings = service.settings;
  const bool is_durable = settings.ack != node::Ack::fast;
  return {{"appendfsync", is_durable ? "always" : "everysec"},
          {"appendonly", "yes"},
          {"databases", std::to_string(core::databases)},
          {"maxclients", std::to_string(settings.clients_max)},
          {"maxmemory", std::to_string(settings.memory_bytes)},
          {"maxmemory-policy", "noeviction"},
          {"notify-keyspace-events", service.key_events.chosen()},
          {"port", std::to_string(settings.tcp_port)},
          {"proto-max-bulk-len", std::to_string(settings.value_bytes_max)},
          {"save", ""},
          {"timeout", "0"}};
}

}

void info(Caller caller, const Request& request, Reply& reply) {
  reply.verbatim(info_text(caller.service, std::span{request.arguments}.subspan(1)));
}

void config_get(Caller caller, const Request& request, Reply& reply) {
  Arguments patterns{request.arguments.begin() + 2, request.arguments.end()};
  std::size_t bytes = 0;
  for (auto& pattern : patterns) {
    bytes += pattern.size();
    pattern = text::lower_case(pattern);
    // Several stars in a row match the same as one.
    const auto is_repeated = [](char left, char right) { return left == '*' && right == '*'; };
    const auto rest = std::ranges::unique(pattern, is_repeated);
    pattern.erase(rest.begin(), rest.end());
  }
  if (bytes > limits::pattern_bytes_max) return reply.error(texts::pattern_too_long);
  auto settings = settings_of(caller.service);
  std::erase_if(settings, [&](const Setting& setting) {
    return std::ranges::none_of(
        patterns, [&](const core::Bytes& pattern) { return matches_glob(pattern, setting.first); });
  });
  reply.map(settings.size());
  for (const auto& [name, value] : settings) reply.field(name).bulk(value);
}

void config_set(Caller caller, const Request& request, Reply& reply) {
  const auto pairs = std::span{request.arguments}.subspan(2);
  if (pairs.size() % 2 != 0) return reply.error(texts::wrong_arity("config|set"));
  for (std::size_t at = 0; at < pairs.size(); at += 2) {
    if (core::equals_ignoring_case(pairs[at], "notify-keyspace-events")) continue;
    return reply.error(
        "ERR '" + pairs[at].substr(0, 64) +
        "' cannot be set: settings are read from starling.toml when the node starts");
  }
  const std::string failure =
      "ERR CONFIG SET failed (possibly related to argument 'notify-keyspace-events') - ";
  if (pairs.size() > 2) return reply.error(failure + "duplicate parameter");
  if (!caller.service.key_events.choose(pairs[1])) {
    return reply.error(failure + "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.");
  }
  caller.service.report_interest();
  reply.ok();
}

void config_resetstat(Caller caller, const Request&, Reply& reply) {
  auto& service = caller.service;
  service.clients = {};
  std::ranges::fill(service.commands, CommandStatistics{});
  service.rates = {};
  reply.ok();
}

void time(Caller caller, const Request&, Reply& reply) {
  const auto ms = std::max<std::int64_t>(caller.service.world.now().wall.ms, 0);
  reply.array(2);
  reply.bulk(std::to_string(ms / 1000));
  reply.bulk(std::to_string(ms % 1000 * 1000));
}

void monitor(Caller caller, const Request&, Reply& reply) {
  caller.service.subscriptions.add(caller.session.id, Subscriptions::Kind::monitor, {});
  reply.ok();
}

void dbsize(DataCall& call) { call.reply.count(call.records.live_records(call.request.database)); }

void always_ok(Caller, const Request&, Reply& reply) { reply.ok(); }

void always_zero(Caller, const Request&, Reply& reply) { reply.integer(0); }

void always_empty_list(Caller, const Request&, Reply& reply) { reply.array(0); }

void always_empty_map(Caller, const Request&, Reply& reply) { reply.map(0); }

Rows server_rows() {
  return {
      {"function", -2, flag_container, no_keys, "scripting", "7.0.0",
       "Functions are not supported."},
      {"function|list", -2, flags_anytime, no_keys, "scripting", "7.0.0", "Returns an empty list.",
       always_empty_list},
      {"function|flush", -2, flags_anytime, no_keys, "scripting", "7.0.0", "Has no effect.",
       always_ok},
      help_row("function|help", "scripting", "7.0.0"),
      {"info", -1, flags_tells, no_keys, "server", "1.0.0",
       "Returns information about the server, by section.", info},
      {"dbsize", 1, flags_reads, no_keys, "server", "1.0.0",
       "Returns the number of keys in the selected database.", dbsize},
      {"time", 1, flags_anytime | flag_in_scripts, no_keys, "server", "2.6.0",
       "Returns the current time on this host.", time},
      {"monitor", 1, flag_admin | flag_loading | flag_no_multi, no_keys, "server", "1.0.0",
       "Streams the commands that this node receives from clients, until RESET.", monitor},
      {"config", -2, flag_container, no_keys, "server", "2.0.0",
       "Commands for accessing settings by their Redis names."},
      {"config|get", -3, flag_admin | flag_loading, no_keys, "server", "2.0.0",
       "Returns the settings that match a pattern.", config_get},
      {"config|set", -4, flag_admin | flag_loading, no_keys, "server", "2.0.0",
       "Sets notify-keyspace-events until the node restarts. Change other settings in "
       "starling.toml.",
       config_set},
      {"config|resetstat", 2, flag_admin | flag_loading, no_keys, "server", "2.0.0",
       "Resets the statistics.", config_resetstat},
      help_row("config|help", "server", "5.0.0"),
      {"slowlog", -2, flag_container, no_keys, "server", "2.2.12",
       "Slow commands are not recorded; see INFO commandstats for the time per command."},
      {"slowlog|get", -2, flag_admin | flag_loading, no_keys, "server", "2.2.12",
       "Returns an empty list.", always_empty_list},
      {"slowlog|len", 2, flag_admin | flag_loading, no_keys, "server", "2.2.12", "Returns 0.",
       always_zero},
      {"slowlog|reset", 2, flag_admin | flag_loading, no_keys, "server", "2.2.12", "Has no effect.",
       always_ok},
      help_row("slowlog|help", "server", "6.2.0"),
      {"latency", -2, flag_container, no_keys, "server", "2.8.13",
       "Latency events are not recorded; see the metrics page for the longest event loop "
       "iteration."},
      {"latency|latest", 2, flag_admin | flag_loading, no_keys, "server", "2.8.13",
       "Returns an empty list.", always_empty_list},
      {"latency|history", 3, flag_admin | flag_loading, no_keys, "server", "2.8.13",
       "Returns an empty list.", always_empty_list},
      {"latency|histogram", -2, flag_admin | flag_loading, no_keys, "server", "7.0.0",
       "Returns an empty map.", always_empty_map},
      {"latency|reset", -2, flag_admin | flag_loading, no_keys, "server", "2.8.13", "Returns 0.",
       always_zero},
      help_row("latency|help", "server", "2.8.13"),
      {"module", -2, flag_container, no_keys, "server", "4.0.0", "Modules are not supported."},
      {"module|list", 2, flag_admin, no_keys, "server", "4.0.0", "Returns an empty list.",
       always_empty_list},
      help_row("module|help", "server", "5.0.0"),
  };
}

}
