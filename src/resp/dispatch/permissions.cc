#include "resp/dispatch/permissions.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "resp/dispatch/command_table.h"
#include "resp/dispatch/refusals.h"
#include "resp/limits.h"
#include "resp/protocol/numbers.h"

namespace starling::resp {
namespace {

using CommandWords = std::span<const core::Bytes>;
using Reason = Denial::Reason;

// ---- categories ---------------------------------------------------------------------------------

constexpr std::string_view category_names[] = {
    "keyspace", "read", "write", "set", "sortedset", "list", "hash", "string", "bitmap", "geo",
    "stream", "pubsub", "admin", "fast", "slow", "blocking", "dangerous", "connection",
    "transaction", "scripting", "starling",
    // These have no commands here.
    "hyperloglog", "bloom", "cms", "cuckoo", "json", "search", "tdigest", "timeseries", "topk"};

// The subcommands of STARLING that change nothing but their connection, and reveal no key.
constexpr std::string_view starling_for_applications =
    " starling starling|ack starling|arriving starling|await"
    " starling|backlog starling|help starling|stream ";
constexpr std::string_view starling_for_monitoring =
    " starling|check starling|forecast starling|history starling|members starling|metrics"
    " starling|status starling|survey starling|tuning ";

bool is_administrative(const Command& command) {
  return command.has(flag_admin) || command.has(flag_operator) ||
         (command.group == "starling" && !is_among(starling_for_applications, command.name) &&
          !is_among(starling_for_monitoring, command.name));
}

// Empty if the group has none.
std::string_view category_of_group(const Command& command) {
  const auto name = command.name;
  if (name.starts_with("command") ||
      is_among(" asking readonly readwrite starling|ack wait ", name))
    return "connection";
  if (command.group == "generic" || is_among(" dbsize flushall flushdb ", name)) return "keyspace";
  if (command.group == "sorted-set") return "sortedset";
  if (command.group == "transactions") return "transaction";
  return is_category(command.group) ? command.group : "";
}

std::vector<std::string_view> derive_categories(const Command& command) {
  std::vector<std::string_view> names;
  const auto add_if = [&](bool applies, std::string_view name) {
    if (applies) names.push_back(name);
  };
  const auto of_group = category_of_group(command);
  const bool is_admin = is_administrative(command);
  const bool is_about_node =
      command.keys.first == 0 && (of_group.empty() || is_among(" connection starling ", of_group));
  const bool uses_keys = !is_admin && !is_about_node && !command.has(flag_script);
  add_if(uses_keys && command.has(flag_write), "write");
  add_if(uses_keys && command.has(flag_readonly), "read");
  add_if(is_admin, "admin");
  add_if(!of_group.empty(), of_group);
  names.push_back(command.has(flag_fast) ? "fast" : "slow");
  add_if(command.has(flag_blocking) || is_among(" starling|await wait ", command.name), "blocking");
  add_if(is_admin || is_among(" flushall flushdb info keys role ", command.name) ||
             is_among(starling_for_monitoring, command.name),
         "dangerous");
  return names;
}

// ---- what a command needs -----------------------------------------------------------------------

// Their replies do not show what the key held. So the right to write is enough, as in Redis.
constexpr std::string_view blind_writes =
    " append mset msetnx psetex set setex setnx setrange"
    " del expire expireat persist pexpire pexpireat unlink"
    " hdel hexpire hexpireat hmset hpersist hpexpire hpexpireat hset hsetex hsetnx"
    " geoadd sadd srem zadd zrem zremrangebylex zremrangebyrank zremrangebyscore"
    " linsert lpush lpushx lrem lset ltrim rpush rpushx"
    " xack xackdel xadd xdel xdelex xgroup|create xgroup|createconsumer xgroup|delconsumer"
    " xgroup|destroy xgroup|setid xsetid xtrim ";
constexpr std::string_view transfers = " blmove brpoplpush lmove rename renamenx rpoplpush smove ";

std::pair<KeyUse, KeyUse> derive_key_uses(const Command& command) {
  const auto name = command.name;
  if (!command.has(flag_write) || name.starts_with("georadius"))
    return {KeyUse::read, KeyUse::read};
  if (is_among(blind_writes, name)) return {KeyUse::write, KeyUse::write};
  if (is_among(transfers, name)) return {KeyUse::both, KeyUse::write};
  if (name.ends_with("store") || name == "bitop") return {KeyUse::write, KeyUse::read};
  if (name == "copy") return {KeyUse::read, KeyUse::write};
  return {KeyUse::both, KeyUse::both};
}

// Compares the needs of one command with the permissions of a user, and keeps the first denial.
struct PermissionCheck {
  const User& user;
  const Command& command;
  CommandWords words;
  std::optional<Denial>& denial;

  bool is_word(std::size_t at, std::string_view word) const {
    return core::equals_ignoring_case(words[at], word);
  }
  void deny(Reason reason, core::BytesView object) {
    if (!denial) denial = {reason, std::string{object.substr(0, limits::denied_name_bytes_max)}};
  }
  void need_key(std::size_t at, KeyUse use) {
    if ((use != KeyUse::write && !user.readable.matches(words[at])) ||
        (use != KeyUse::read && !user.writable.matches(words[at])))
      deny(Reason::key, words[at]);
  }
  void need_all_keys(KeyUse use) {
    if ((use != KeyUse::write && !user.readable.matches_all()) ||
        (use != KeyUse::read && !user.writable.matches_all()))
      deny(Reason::all_keys, command.name);
  }
  void need_all_databases(KeyUse use) {
    need_all_keys(use);
    for (core::Space database = 0; database < core::databases; ++database) need_database(database);
  }
  void need_database(core::Space database) {
    if (!user.databases[database]) deny(Reason::database, std::to_string(database));
  }
  // The handler refuses an argument that names no database.
  void need_database_at(std::size_t at) {
    if (const auto database = parse_database(words[at])) need_database(*database);
  }
  void need_channel(std::size_t at) {
    if (!user.channels.matches(words[at])) deny(Reason::channel, words[at]);
  }
};

// The needs that the positions of keys do not express.
using FurtherNeeds = void (*)(PermissionCheck&);

void needs_of_set(PermissionCheck& check) {
  for (std::size_t at = 3; at < check.words.size(); ++at) {
    if (check.is_word(at, "get")) return check.need_key(1, KeyUse::read);
  }
}

// With the option INCR the reply is the score. Options end at the first number.
void needs_of_zadd(PermissionCheck& check) {
  if (check.user.readable.matches(check.words[1])) return;
  for (std::size_t at = 2; at < check.words.size() && !parse_double(check.words[at]); ++at) {
    if (check.is_word(at, "incr")) return check.need_key(1, KeyUse::read);
  }
}

void needs_of_georadius(PermissionCheck& check) {
  for (std::size_t at = 5; at + 1 < check.words.size(); ++at) {
    if (check.is_word(at, "store") || check.is_word(at, "storedist"))
      check.need_key(at + 1, KeyUse::write);
  }
}

void needs_of_copy(PermissionCheck& check) {
  for (std::size_t at = 3; at < check.words.size(); ++at) check.need_database_at(at);
}

void needs_of_subscribe(PermissionCheck& check) {
  for (std::size_t at = 1; at < check.words.size(); ++at) check.need_channel(at);
}

// That one pattern matches the text of another says nothing about their channels.
void needs_of_psubscribe(PermissionCheck& check) {
  for (const auto& pattern : check.words.subspan(1)) {
    if (!check.user.channels.contains(pattern)) check.deny(Reason::channel, pattern);
  }
}

FurtherNeeds further_needs_of(const Command& command) {
  constexpr FurtherNeeds reads_all = [](auto& check) { check.need_all_databases(KeyUse::read); };
  constexpr FurtherNeeds uses_all = [](auto& check) { check.need_all_databases(KeyUse::both); };
  const std::pair<std::string_view, FurtherNeeds> by_names[] = {
      {" set ", needs_of_set},
      {" zadd ", needs_of_zadd},
      {" georadius georadiusbymember ", needs_of_georadius},
      {" copy ", needs_of_copy},
      {" move ", [](PermissionCheck& check) { check.need_database_at(2); }},
      {" select ", [](PermissionCheck& check) { check.need_database_at(1); }},
      {" flushdb ", [](PermissionCheck& check) { check.need_all_keys(KeyUse::write); }},
      {" flushall ", [](PermissionCheck& check) { check.need_all_databases(KeyUse::write); }},
      {" publish spublish ", [](PermissionCheck& check) { check.need_channel(1); }},
      {" subscribe ssubscribe ", needs_of_subscribe},
      {" psubscribe ", needs_of_psubscribe},
      {" monitor ", reads_all}};
  for (const auto& [names, needs] : by_names) {
    if (is_among(names, command.name)) return needs;
  }
  // Otherwise the common rules "~app:* +@all" would open all keys, for instance by an invitation.
  const bool reaches_all = is_administrative(command) &&
                           (command.group == "starling" || command.name.starts_with("acl|"));
  if (!reaches_all) return nullptr;
  return command.has(flag_readonly) ? reads_all : uses_all;
}

struct CommandNeeds {
  std::vector<std::string_view> categories;
  bool uses_database;  // Also if it names no key.
  std::pair<KeyUse, KeyUse> key_uses;
  FurtherNeeds further;
};

const CommandNeeds& needs_of(const Command& command) {
  static const auto all = [] {
    std::vector<CommandNeeds> needs;
    for (const auto& row : command_table()) {
      const auto names = derive_categories(row);
      const bool uses_database = row.keys.first != 0 || names[0] == "read" || names[0] == "write";
      needs.push_back({names, uses_database, derive_key_uses(row), further_needs_of(row)});
    }
    return needs;
  }();
  return all[command.index];
}

void check_permissions(PermissionCheck check, core::Space database) {
  const auto& command = check.command;
  if (command.has(flag_no_auth)) return;
  if (!check.user.commands[command.index]) return check.deny(Reason::command, command.name);
  const auto& needs = needs_of(command);
  if (needs.uses_database) check.need_database(database);
  if (!check.user.readable.matches_all() || !check.user.writable.matches_all()) {
    auto use = needs.key_uses.first;
    for_each_key(command, check.words, [&](std::size_t at) {
      check.need_key(at, std::exchange(use, needs.key_uses.second));
    });
  }
  if (needs.further != nullptr) needs.further(check);
}

// Then only the command itself can be denied.
bool reaches_everything(const User& user) {
  return user.readable.matches_all() && user.writable.matches_all() &&
         user.channels.matches_all() && user.databases.all();
}

const Command* row_called(CommandWords words, const RespSettings& settings, const Command* guess) {
  const bool is_guessed = guess != nullptr && core::equals_ignoring_case(words[0], guess->name);
  const auto* const row = is_guessed ? guess : find_command(words[0]);
  if (row == nullptr || row->is_subcommand() || !row->exists_with(settings)) return nullptr;
  if (!row->has(flag_container) || words.size() == 1) return row;
  return find_command(std::string{row->name} + "|" + words[1]);
}

}

std::span<const std::string_view> all_categories() { return category_names; }

bool is_category(std::string_view name) { return std::ranges::contains(category_names, name); }

std::span<const std::string_view> categories_of(const Command& command) {
  return needs_of(command).categories;
}

bool is_in_category(const Command& command, std::string_view name) {
  return std::ranges::contains(categories_of(command), name);
}

std::pair<KeyUse, KeyUse> key_uses_of(const Command& command) { return needs_of(command).key_uses; }

std::string Denial::text(const User& user) const {
  const auto begin = "User " + user.name + " has no permissions to ";
  if (reason == Reason::key) return fmt::format("{}access the '{}' key", begin, object);
  if (reason == Reason::channel) return fmt::format("{}access the '{}' channel", begin, object);
  if (reason == Reason::database) return begin + "access database " + object;
  return begin + "run the '" + object + "' command" +
         (reason == Reason::all_keys ? ": it can access any key, so it needs the rule ~*" : "");
}

Lookup look_up(std::span<const core::Bytes> words, const RespSettings& settings, const User* user,
               core::Space database, const Command* guess) {
  Lookup found{row_called(words, settings, guess)};
  found.has_arity = found.command != nullptr && found.command->takes(words.size());
  if (!found.has_arity || user == nullptr) return found;
  if (!reaches_everything(*user) || !user->commands[found.command->index])
    check_permissions({*user, *found.command, words, found.denial}, database);
  return found;
}

// A TCP client without a password may be any process of this host.
bool is_operator(const Session& session, const RespSettings& settings) {
  return session.via == Via::unix_socket || session.user->needs_password || settings.trusts_clients;
}

bool can_read_history(const Session& session, const RespSettings& settings) {
  if (!is_operator(session, settings)) return false;
  const core::Bytes words[] = {"starling", "past", "0", "at", "0"};
  const auto found = look_up(words, settings, session.user.get(), session.database);
  return found.has_arity && !found.denial;
}

void DenialLog::note(Entry entry, core::WallTime now) {
  const auto earlier = std::ranges::find_if(entries_, [&](const Entry& one) {
    return one.denial == entry.denial && one.user == entry.user && one.context == entry.context;
  });
  const bool is_new = earlier == entries_.end();
  entry.id = is_new ? next_id_++ : earlier->id;
  entry.count = is_new ? 1 : earlier->count + 1;
  entry.first_at = is_new ? now : earlier->first_at;
  entry.last_at = now;
  if (!is_new) entries_.erase(earlier);
  if (entries_.size() == limits::denials_max) entries_.pop_back();
  entries_.push_front(std::move(entry));
}

}
