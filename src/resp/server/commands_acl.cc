// ACL: shows the users and what they were denied. Only their file changes them.

#include <algorithm>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "core/hex.h"
#include "identity/node_key.h"
#include "resp/dispatch/command_table.h"
#include "resp/dispatch/commands.h"
#include "resp/dispatch/permissions.h"
#include "resp/protocol/argument_reader.h"
#include "resp/protocol/numbers.h"
#include "resp/protocol/texts.h"
#include "text/words.h"

namespace starling::resp::commands {
namespace {

void reply_denial(Reply& reply, const DenialLog::Entry& entry, core::WallTime now) {
  // In the order of Denial::Reason.
  constexpr std::string_view reasons[] = {"command", "key",      "command",
                                          "channel", "database", "auth"};
  reply.map(10);
  reply.field("count").count(entry.count);
  reply.field("reason").bulk(reasons[std::to_underlying(entry.denial.reason)]);
  reply.field("context").bulk(entry.context);
  reply.field("object").bulk(entry.denial.object);
  reply.field("username").bulk(entry.user);
  reply.field("age-seconds").number(static_cast<double>(now.ms - entry.last_at.ms) / 1000);
  reply.field("client-info").bulk("addr=" + entry.address);
  reply.field("entry-id").count(entry.id);
  reply.field("timestamp-created").integer(entry.first_at.ms);
  reply.field("timestamp-last-updated").integer(entry.last_at.ms);
}

}

void acl_whoami(Caller caller, const Request&, Reply& reply) {
  reply.bulk(caller.session.user_name());
}

void acl_users(Caller caller, const Request&, Reply& reply) {
  const auto& users = caller.service.settings.users.all();
  reply.array(users.size());
  for (const auto& [name, user] : users) reply.bulk(name);
}

void acl_list(Caller caller, const Request&, Reply& reply) {
  const auto& users = caller.service.settings.users.all();
  reply.array(users.size());
  for (const auto& [name, user] : users) reply.bulk(user->line());
}

void acl_getuser(Caller caller, const Request& request, Reply& reply) {
  const auto user = caller.service.settings.users.find(request.arguments[2]);
  if (!user) return reply.null();
  reply.map(6);
  reply.field("flags").set(user->needs_password ? 1 : 2);
  reply.bulk(user->is_on ? "on" : "off");
  if (!user->needs_password) reply.bulk("nopass");
  reply.field("passwords").bulks(user->password_hashes);
  reply.field("commands").bulk(user->command_rules);
  reply.field("keys").bulk(user->key_rules());
  reply.field("channels").bulk(user->channel_rules());
  reply.field("selectors").array(0);
}

void acl_cat(Caller, const Request& request, Reply& reply) {
  const auto& words = request.arguments;
  if (words.size() > 3) return reply.error(texts::syntax);
  if (words.size() == 2) return reply.bulks(all_categories());
  const auto category = text::lower_case(words[2].substr(0, 128));
  if (!is_category(category)) return reply.error("ERR Unknown category '" + category + "'");
  std::vector<std::string_view> names;
  for (const auto& row : command_table()) {
    if (is_in_category(row, category)) names.push_back(row.name);
  }
  reply.bulks(names);
}

void acl_dryrun(Caller caller, const Request& request, Reply& reply) {
  const auto& settings = caller.service.settings;
  const auto& words = request.arguments;
  const auto user = settings.users.find(words[2]);
  if (!user) return reply.error("ERR User '" + words[2].substr(0, 128) + "' not found");
  const auto found = look_up(std::span{words}.subspan(3), settings, user.get(), request.database);
  if (found.command == nullptr)
    return reply.error("ERR Command '" + words[3].substr(0, 128) + "' not found");
  if (!found.has_arity) return reply.error(texts::wrong_arity(found.command->name));
  found.denial ? reply.bulk(found.denial->text(*user)) : reply.ok();
}

void acl_log(Caller caller, const Request& request, Reply& reply) {
  const auto& words = request.arguments;
  auto& denials = caller.service.denials;
  if (words.size() > 3) return reply.error(texts::syntax);
  if (core::equals_ignoring_case(words.back(), "reset")) {
    denials.clear();
    return reply.ok();
  }
  const auto wanted = parse_unsigned(words.size() == 3 ? words[2] : "10");
  if (!wanted) return reply.error(texts::not_an_integer);
  const auto count = std::min<std::size_t>(*wanted, denials.entries().size());
  reply.array(count);
  for (std::size_t at = 0; at < count; ++at)
    reply_denial(reply, denials.entries()[at], caller.service.world.now().wall);
}

void acl_load(Caller caller, const Request&, Reply& reply) {
  const auto loaded = caller.service.administration.load_users();
  loaded ? reply.ok() : reply.error("ERR the users were not reloaded: " + loaded.error().detail);
}

void acl_genpass(Caller, const Request& request, Reply& reply) {
  const auto& words = request.arguments;
  if (words.size() > 3) return reply.error(texts::syntax);
  const auto bits = words.size() == 3 ? parse_unsigned(words[2]).value_or(0) : 256;
  if (bits == 0 || bits > 4096) {
    return reply.error(
        "ERR ACL GENPASS argument must be the number of bits for the output password, a positive "
        "number up to 4096");
  }
  reply.bulk(core::to_hex(identity::random_bytes((bits + 7) / 8)).substr(0, (bits + 3) / 4));
}

Rows acl_rows() {
  constexpr Flags admin = flag_admin | flag_loading;
  // A client without a password must not get hashes, from which it could guess that of an operator.
  constexpr Flags secret = admin | flag_operator;
  return {
      {"acl", -2, flag_container, no_keys, "server", "6.0.0",
       "Commands for the users defined in acl_file."},
      {"acl|whoami", 2, flag_loading, no_keys, "server", "6.0.0",
       "Returns the user of this connection.", acl_whoami},
      {"acl|users", 2, admin, no_keys, "server", "6.0.0", "Returns the names of all users.",
       acl_users},
      {"acl|list", 2, secret, no_keys, "server", "6.0.0", "Returns the rules of all users.",
       acl_list},
      {"acl|getuser", 3, secret, no_keys, "server", "6.0.0", "Returns the rules of one user.",
       acl_getuser},
      {"acl|cat", -2, flag_loading, no_keys, "server", "6.0.0",
       "Lists the command categories, or the commands in one category.", acl_cat},
      {"acl|dryrun", -4, admin, no_keys, "server", "7.0.0",
       "Checks whether a user is allowed to run a command in the selected database.", acl_dryrun},
      {"acl|log", -2, admin, no_keys, "server", "6.0.0",
       "Returns recently denied commands and failed logins. RESET clears the log.", acl_log},
      {"acl|load", 2, admin | flag_operator | flag_no_multi, no_keys, "server", "6.0.0",
       "Reloads the users from acl_file.", acl_load},
      {"acl|genpass", -2, flag_loading, no_keys, "server", "6.0.0", "Returns a random password.",
       acl_genpass},
      help_row("acl|help", "server", "6.0.0", flag_loading),
  };
}

}
