#pragma once
// Client users, as defined in a Redis-style ACL file. Users are local to a node and are not
// replicated. See permissions.h for what each command requires.

#include <bitset>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "core/bytes.h"
#include "core/key.h"
#include "core/result.h"

namespace starling::resp {

// The user of a client that names none.
inline constexpr std::string_view default_user = "default";

// Glob patterns, of which one must match.
class Patterns {
 public:
  void add(core::BytesView pattern);
  bool matches(core::BytesView name) const;
  bool matches_all() const { return matches_all_; }
  // Whether this very pattern was added, or "*".
  bool contains(core::BytesView pattern) const;
  const std::vector<core::Bytes>& list() const { return list_; }

 private:
  std::vector<core::Bytes> list_;
  bool matches_all_ = false;
};

struct User {
  // Creates a disabled user with no permissions.
  explicit User(std::string_view called);

  std::string name;
  bool is_on = false;
  bool needs_password = true;
  std::set<std::string> password_hashes;  // SHA-256, in hexadecimal digits.

  std::vector<bool> commands;           // Parallel to the command table.
  std::string command_rules = "-@all";  // The rules that have made `commands`.
  Patterns readable;
  Patterns writable;
  Patterns channels;
  std::bitset<core::databases> databases;

  bool may_read(core::Space database, core::BytesView key) const {
    return databases[database] && readable.matches(key);
  }

  // These return rules, as the file has them.
  std::string key_rules() const;
  std::string channel_rules() const;
  std::string permissions() const;  // Keys, channels, databases and commands.
  std::string line() const;
};

// Shared by the settings, by sessions, and by commands that outlive their session or a reload.
// Null stands for the operator, who may do everything.
using SharedUser = std::shared_ptr<const User>;

class Users {
 public:
  // Contains only the default user, with full permissions.
  Users() : Users{std::nullopt} {}
  explicit Users(const std::optional<core::Bytes>& password);
  // `password` is an additional password for the default user. If `text` does not define that user,
  // it has full permissions when a password is given, and is disabled otherwise. Errors include the
  // line number but never quote anything that could be a password.
  static core::Result<Users> parse(core::BytesView text,
                                   const std::optional<core::Bytes>& password = {});

  // These return null if there is no such user.
  SharedUser find(core::BytesView name) const;
  SharedUser authenticate(core::BytesView name, core::BytesView password) const;
  // The default user, if it is on and needs no password.
  SharedUser anonymous() const;

  using ByName = std::map<std::string, SharedUser, std::less<>>;
  const ByName& all() const { return by_name_; }

 private:
  ByName by_name_;
};

}
