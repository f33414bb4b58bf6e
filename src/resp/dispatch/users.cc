#include "resp/dispatch/users.h"

#include <fmt/core.h>

#include <algorithm>
#include <expected>
#include <span>
#include <utility>

#include "core/hex.h"
#include "identity/node_key.h"
#include "resp/dispatch/command_table.h"
#include "resp/dispatch/permissions.h"
#include "resp/dispatch/refusals.h"
#include "resp/limits.h"
#include "resp/protocol/glob.h"
#include "resp/protocol/numbers.h"
#include "text/words.h"

namespace starling::resp {
namespace {

std::string hash_of_password(core::BytesView password) {
  return core::to_hex(identity::sha256(password));
}

// Takes the same time wherever the first difference is. Both have the same length.
bool is_same_hash(core::BytesView given, core::BytesView known) {
  int difference = 0;
  for (std::size_t at = 0; at < known.size(); ++at) difference |= given[at] ^ known[at];
  return difference == 0;
}

void append_rule(std::string& rules, std::string_view rule) {
  if (!rules.empty() && !rule.empty()) rules += ' ';
  rules += rule;
}

// ---- rules: each function returns what is wrong, or an empty text -------------------------------

std::string apply_password_rule(User& user, char sign, core::BytesView text) {
  const auto hash = sign == '>' || sign == '<' ? hash_of_password(text) : std::string{text};
  if (hash.size() != 64 || hash.find_first_not_of("0123456789abcdef") != hash.npos)
    return "a password hash must be 64 lower-case hexadecimal digits, and a comment must be on its "
           "own line";
  if (sign == '<' || sign == '!')
    return user.password_hashes.erase(hash) == 0 ? "the user has no such password to remove" : "";
  user.password_hashes.insert(hash);
  user.needs_password = true;
  return {};
}

std::string add_pattern(Patterns& patterns, core::BytesView pattern) {
  if (pattern.size() > limits::user_pattern_bytes_max)
    return fmt::format("a pattern can be at most {} bytes", limits::user_pattern_bytes_max);
  patterns.add(pattern);
  if (patterns.list().size() <= limits::user_patterns_max) return {};
  return fmt::format("a user can have at most {} patterns of each kind; use a common prefix",
                     limits::user_patterns_max);
}

std::string apply_key_rule(User& user, core::BytesView rule) {
  const auto tilde = rule.find('~');
  const auto letters = tilde == 0 ? "rw" : text::lower_case(rule.substr(1, tilde - 1));
  if (tilde == rule.npos || letters.empty() || letters.find_first_not_of("rw") != letters.npos)
    return "expected ~PATTERN, %R~PATTERN or %W~PATTERN";
  for (const char letter : letters) {
    auto wrong = add_pattern(letter == 'r' ? user.readable : user.writable, rule.substr(tilde + 1));
    if (!wrong.empty()) return wrong;
  }
  return {};
}

// `rule` is in lower case.
std::string apply_command_rule(User& user, std::string_view rule) {
  const bool allows = rule[0] == '+';
  const auto name = rule.substr(1);
  if (name == "@all") {
    user.commands.assign(user.commands.size(), allows);
    user.command_rules.clear();
  } else if (name.starts_with('@')) {
    if (!is_category(name.substr(1))) return "there is no such category; ACL CAT lists them";
    for (const auto& row : command_table()) {
      if (is_in_category(row, name.substr(1))) user.commands[row.index] = allows;
    }
  } else if (const auto* const command = find_command(name)) {
    user.commands[command->index] = allows;
    for (const auto& row : subcommands_of(*command)) user.commands[row.index] = allows;
  } else if (name.starts_with("select|")) {
    return "to allow specific databases, use +select with a rule such as db=0,2-5";
  } else if (!is_missing_command(name)) {
    return "there is no such command or subcommand; COMMAND DOCS lists them";
  }
  append_rule(user.command_rules, rule);
  return {};
}

std::string apply_database_rule(User& user, core::BytesView list) {
  const std::string advice = "expected database numbers from 0 to 15, as in db=0,2-5";
  user.databases.reset();
  for (const auto range : core::split(list, ',')) {
    const auto dash = range.find('-');
    const auto first = parse_database(range.substr(0, dash));
    const auto last = dash == range.npos ? first : parse_database(range.substr(dash + 1));
    if (!first || !last || *first > *last) return advice;
    for (std::size_t database = *first; database <= *last; ++database) user.databases.set(database);
  }
  return user.databases.none() ? advice : "";
}

std::string apply_rule(User& user, core::BytesView rule) {
  const char sign = rule[0];
  const auto word = text::lower_case(rule);
  if (core::BytesView{"><#!"}.contains(sign))
    return apply_password_rule(user, sign, rule.substr(1));
  if (sign == '~' || sign == '%') return apply_key_rule(user, rule);
  if (sign == '&') return add_pattern(user.channels, rule.substr(1));
  if (sign == '+' || sign == '-') return apply_command_rule(user, word);
  if (sign == '(') return "selectors are not supported; use %R~ and %W~, or two users";
  if (word.starts_with("db=")) return apply_database_rule(user, rule.substr(3));
  if (word == "allkeys") return apply_rule(user, "~*");
  if (word == "allchannels") return apply_rule(user, "&*");
  if (word == "allcommands") return apply_rule(user, "+@all");
  if (word == "nocommands") return apply_rule(user, "-@all");
  if (word == "on" || word == "off") {
    user.is_on = word == "on";
  } else if (word == "nopass" || word == "resetpass") {
    user.password_hashes.clear();
    user.needs_password = word == "resetpass";
  } else if (word == "resetkeys") {
    user.readable = user.writable = {};
  } else if (word == "resetchannels") {
    user.channels = {};
  } else if (word == "reset") {
    user = User{user.name};
  } else if (word != "sanitize-payload" && word != "skip-sanitize-payload") {
    return "there is no such rule; passwords start with > and key patterns start with ~";
  }
  return {};
}

std::vector<core::BytesView> words_of_line(core::BytesView line) {
  constexpr core::BytesView blanks = " \t\r";
  std::vector<core::BytesView> words;
  for (auto at = line.find_first_not_of(blanks); at != line.npos;) {
    const auto end = line.find_first_of(blanks, at);
    words.push_back(line.substr(at, end - at));
    at = line.find_first_not_of(blanks, end);
  }
  return words;
}

std::expected<User, std::string> parse_user(std::span<const core::BytesView> words) {
  if (words.size() < 2 || words[0] != "user") return std::unexpected{"expected: user NAME RULE..."};
  const auto is_control = [](unsigned char byte) { return byte < ' '; };
  if (words[1].size() > limits::client_name_bytes_max || std::ranges::any_of(words[1], is_control))
    return std::unexpected{
        "a user name can be at most 256 bytes long and cannot contain control characters"};
  User user{words[1]};
  for (std::size_t at = 2; at < words.size(); ++at) {
    const auto wrong = apply_rule(user, words[at]);
    if (!wrong.empty()) return std::unexpected{fmt::format("word {}: {}", at + 1, wrong)};
  }
  return user;
}

}

void Patterns::add(core::BytesView pattern) {
  if (contains(pattern)) return;
  matches_all_ = pattern == "*";
  if (matches_all_) list_.clear();
  list_.emplace(std::ranges::lower_bound(list_, pattern), pattern);
}

bool Patterns::matches(core::BytesView name) const {
  const auto is_match = [name](core::BytesView pattern) { return matches_glob(pattern, name); };
  return matches_all_ || std::ranges::any_of(list_, is_match);
}

bool Patterns::contains(core::BytesView pattern) const {
  return matches_all_ || std::ranges::binary_search(list_, pattern);
}

User::User(std::string_view called) : name{called}, commands(command_table().size()) {
  databases.set();
}

std::string User::key_rules() const {
  std::string rules;
  for (const auto& one : readable.list())
    append_rule(rules, (std::ranges::contains(writable.list(), one) ? "~" : "%R~") + one);
  for (const auto& one : writable.list()) {
    if (!std::ranges::contains(readable.list(), one)) append_rule(rules, "%W~" + one);
  }
  return rules;
}

std::string User::channel_rules() const {
  std::string rules;
  for (const auto& pattern : channels.list()) append_rule(rules, "&" + pattern);
  return rules;
}

std::string User::permissions() const {
  std::string numbers;
  for (std::size_t at = 0; at < databases.size(); ++at) {
    if (databases[at]) numbers += (numbers.empty() ? "db=" : ",") + std::to_string(at);
  }
  auto rules = key_rules();
  if (!channels.matches_all()) append_rule(rules, "resetchannels");
  append_rule(rules, channel_rules());
  if (!databases.all()) append_rule(rules, numbers);
  append_rule(rules, command_rules);
  return rules;
}

std::string User::line() const {
  auto text = "user " + name + (is_on ? " on " : " off ") + (needs_password ? "" : "nopass ");
  for (const auto& hash : password_hashes) text += "#" + hash + " ";
  return text + permissions();
}

Users::Users(const std::optional<core::Bytes>& password) {
  User user{default_user};
  for (const auto* const rule : {"on", "nopass", "~*", "&*", "+@all"}) apply_rule(user, rule);
  if (password) apply_password_rule(user, '>', *password);
  by_name_.emplace(default_user, std::make_shared<const User>(std::move(user)));
}

core::Result<Users> Users::parse(core::BytesView text, const std::optional<core::Bytes>& password) {
  Users users{password};
  if (!password) users.by_name_.begin()->second = std::make_shared<const User>(default_user);
  std::set<core::BytesView> named;
  std::size_t number = 0;
  const auto fail = [&number](const std::string& why) {
    return core::fail(core::Errc::bad_setting, fmt::format("line {}: {}", number, why));
  };
  for (const auto line : core::split(text, '\n')) {
    ++number;
    const auto words = words_of_line(line);
    if (words.empty() || words[0].starts_with('#')) continue;
    auto user = parse_user(words);
    if (!user) return fail(user.error());
    if (!named.insert(words[1]).second)
      return fail("an earlier line already defines this user; merge the two lines");
    if (password && words[1] == default_user) apply_password_rule(*user, '>', *password);
    users.by_name_[std::string{words[1]}] = std::make_shared<const User>(*std::move(user));
    if (users.by_name_.size() > limits::users_max)
      return fail(fmt::format("a node can have at most {} users, including the default user",
                              limits::users_max));
  }
  return users;
}

SharedUser Users::find(core::BytesView name) const {
  const auto at = by_name_.find(name);
  return at == by_name_.end() ? nullptr : at->second;
}

SharedUser Users::authenticate(core::BytesView name, core::BytesView password) const {
  const auto given = hash_of_password(password);  // Also for unknown names, to take the same time.
  const auto is_given = [&](const std::string& known) { return is_same_hash(given, known); };
  const auto user = find(name);
  if (!user || !user->is_on) return nullptr;
  return !user->needs_password || std::ranges::any_of(user->password_hashes, is_given) ? user
                                                                                       : nullptr;
}

SharedUser Users::anonymous() const {
  const auto user = find(default_user);
  return user->is_on && !user->needs_password ? user : nullptr;
}

}
