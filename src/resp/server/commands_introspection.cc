// COMMAND, and the subcommand HELP of containers: show the command table to clients.

#include <algorithm>
#include <string>
#include <vector>

#include "resp/dispatch/command_table.h"
#include "resp/dispatch/commands.h"
#include "resp/dispatch/permissions.h"
#include "resp/limits.h"
#include "resp/protocol/argument_reader.h"
#include "resp/protocol/glob.h"
#include "resp/protocol/texts.h"

namespace starling::resp::commands {
namespace {

std::vector<const Command*> top_level() {
  std::vector<const Command*> rows;
  for (const auto& row : command_table()) {
    if (!row.is_subcommand()) rows.push_back(&row);
  }
  return rows;
}

struct FlagName {
  Flag flag;
  std::string_view name;
};
constexpr FlagName flag_names[] = {
    {flag_write, "write"},     {flag_readonly, "readonly"}, {flag_denyoom, "denyoom"},
    {flag_fast, "fast"},       {flag_admin, "admin"},       {flag_loading, "loading"},
    {flag_no_auth, "no_auth"}, {flag_no_multi, "no_multi"}, {flag_blocking, "blocking"}};

void write_flags(const Command& command, Reply& reply) {
  const auto is_set = [&](const FlagName& entry) { return command.has(entry.flag); };
  const bool has_counted_keys = command.keys.count_at != 0 || command.has(flag_streams);
  reply.set(static_cast<std::size_t>(std::ranges::count_if(flag_names, is_set)) + has_counted_keys);
  for (const auto& entry : flag_names) {
    if (is_set(entry)) reply.simple(entry.name);
  }
  if (has_counted_keys) reply.simple("movablekeys");
}

void write_categories(const Command& command, Reply& reply) {
  const auto categories = categories_of(command);
  reply.set(categories.size());
  for (const auto& category : categories) reply.simple("@" + std::string{category});
}

// The fields of Redis 7: name, arity, flags, first key, last key, step, categories, tips, key
// specifications, subcommands.
void write_row(const Command& command, Reply& reply) {
  reply.array(10);
  reply.bulk(command.name);
  reply.integer(command.arity);
  write_flags(command, reply);
  reply.integer(command.keys.first);
  reply.integer(command.keys.last);
  reply.integer(command.keys.step);
  write_categories(command, reply);
  reply.array(0);
  reply.array(0);
  const auto subcommands = subcommands_of(command);
  reply.array(subcommands.size());
  for (const auto& subcommand : subcommands) write_row(subcommand, reply);
}

void write_docs(const Command& command, Reply& reply) {
  const auto subcommands = subcommands_of(command);
  reply.bulk(command.name);
  reply.map(subcommands.empty() ? 3 : 4);
  reply.field("summary").bulk(summary_of(command));
  reply.field("since").bulk(command.since);
  reply.field("group").bulk(command.group);
  if (subcommands.empty()) return;
  reply.field("subcommands").map(subcommands.size());
  for (const auto& subcommand : subcommands) write_docs(subcommand, reply);
}

// Each row takes some microseconds, and no client needs the same row twice.
bool names_too_many(const Arguments& words, Reply& reply) {
  if (words.size() - 2 <= command_table().size()) return false;
  reply.error("ERR too many command names: the request lists more names than there are commands");
  return true;
}

void write_names(const std::vector<const Command*>& rows, Reply& reply) {
  reply.array(rows.size());
  for (const auto* row : rows) reply.bulk(row->name);
}

}

void command(Caller, const Request&, Reply& reply) {
  const auto rows = top_level();
  reply.array(rows.size());
  for (const auto* row : rows) write_row(*row, reply);
}

void command_count(Caller, const Request&, Reply& reply) { reply.integer(std::ssize(top_level())); }

void command_list(Caller, const Request& request, Reply& reply) {
  const auto& words = request.arguments;
  auto rows = top_level();
  if (words.size() == 2) return write_names(rows, reply);
  ArgumentReader in{words, 2};
  if (!in.accept_last("filterby", 2)) return reply.error(texts::syntax);
  if (words[4].size() > limits::pattern_bytes_max) return reply.error(texts::pattern_too_long);
  const bool is_module = in.accept_last("module", 1);
  const bool is_category = in.accept_last("aclcat", 1);
  if (!is_module && !is_category && !in.accept("pattern")) return reply.error(texts::syntax);
  std::erase_if(rows, [&](const Command* row) {
    if (is_module) return true;
    if (is_category) return !is_in_category(*row, words[4]);
    return !matches_glob(words[4], row->name);
  });
  write_names(rows, reply);
}

void command_info(Caller caller, const Request& request, Reply& reply) {
  const auto& words = request.arguments;
  if (words.size() == 2) return command(caller, request, reply);
  if (names_too_many(words, reply)) return;
  reply.array(words.size() - 2);
  for (std::size_t at = 2; at < words.size(); ++at) {
    const auto* row = find_command(words[at]);
    row == nullptr ? reply.null_array() : write_row(*row, reply);
  }
}

void command_docs(Caller, const Request& request, Reply& reply) {
  const auto& words = request.arguments;
  auto rows = top_level();
  if (words.size() > 2) {
    if (names_too_many(words, reply)) return;
    rows.clear();
    for (std::size_t at = 2; at < words.size(); ++at) {
      if (const auto* row = find_command(words[at])) rows.push_back(row);
    }
  }
  reply.map(rows.size());
  for (const auto* row : rows) write_docs(*row, reply);
}

void command_getkeys(Caller, const Request& request, Reply& reply) {
  const std::span whole{request.arguments};
  const auto said = whole.subspan(2);
  const auto* row = find_command(said[0]);
  if (row != nullptr && row->has(flag_container) && said.size() > 1) {
    row = find_command(std::string{row->name} + "|" + said[1]);
  }
  if (row == nullptr) return reply.error("ERR Invalid command specified");
  if (!row->takes(said.size())) {
    return reply.error("ERR Invalid number of arguments specified for command");
  }
  std::vector<core::BytesView> keys;
  for_each_key(*row, said, [&](std::size_t index) { keys.push_back(said[index]); });
  if (keys.empty()) return reply.error("ERR The command has no key arguments");
  reply.bulks(keys);
}

void container_help(Caller, const Request& request, Reply& reply) {
  const auto& name = request.command->name;
  const auto* container = find_command(name.substr(0, name.find('|')));
  const auto subcommands = subcommands_of(*container);
  reply.array(1 + subcommands.size());
  reply.simple(std::string{container->name} + " <subcommand>: " + std::string{container->summary});
  for (const auto& subcommand : subcommands) {
    reply.simple(std::string{subcommand.name.substr(container->name.size() + 1)} + ": " +
                 summary_of(subcommand));
  }
}

Rows introspection_rows() {
  return {
      {"command", -1, flags_tells | flag_container, no_keys, "server", "2.8.13",
       "Describes all commands.", command},
      {"command|count", 2, flags_tells, no_keys, "server", "2.8.13",
       "Returns the number of commands.", command_count},
      {"command|list", -2, flags_tells, no_keys, "server", "7.0.0",
       "Returns the names of commands. Option: FILTERBY.", command_list},
      {"command|info", -2, flags_tells, no_keys, "server", "2.8.13",
       "Returns the arity, flags and key positions of commands.", command_info},
      {"command|docs", -2, flags_tells, no_keys, "server", "7.0.0",
       "Returns the documentation for commands.", command_docs},
      {"command|getkeys", -3, flags_tells, no_keys, "server", "2.8.13",
       "Returns which arguments of a given command are keys.", command_getkeys},
      help_row("command|help", "server", "5.0.0"),
  };
}

}
