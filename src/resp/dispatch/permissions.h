#pragma once
// Looks up a command and checks whether a user may run it. Connections, scripts and ACL DRYRUN all
// go through look_up().
//
// Required permissions are derived from the command table, so new commands are safe by default: a
// write command needs read and write access to each key, and a STARLING subcommand is restricted to
// administrators. On a satellite, the scope restricts all users further (satellite_rules.cc).

#include <cstdint>
#include <deque>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "core/bytes.h"
#include "core/time.h"
#include "resp/dispatch/users.h"

namespace starling::resp {

class World;
struct Command;
struct RespSettings;
struct Session;

// The categories of Redis, and "starling". Names are in lower case, and have no @.
std::span<const std::string_view> all_categories();
bool is_category(std::string_view name);
std::span<const std::string_view> categories_of(const Command& command);
bool is_in_category(const Command& command, std::string_view name);

enum class KeyUse : std::uint8_t { read, write, both };
// The uses of the first key, and of all further keys.
std::pair<KeyUse, KeyUse> key_uses_of(const Command& command);

struct Denial {
  enum class Reason : std::uint8_t { command, key, all_keys, channel, database, password };

  Reason reason;
  std::string object;  // The name of the command, key, channel or database, perhaps shortened.

  // The error, without its code NOPERM.
  std::string text(const User& user) const;
  friend bool operator==(const Denial&, const Denial&) = default;
};

struct Lookup {
  const Command* command = nullptr;  // Null: there is no such command or subcommand.
  bool has_arity = false;
  std::optional<Denial> denial{};  // Looked for only if the arity is right.
};

// `words`: the command and its arguments. `user`: null for the operator. `guess`: a row that saves
// the search if it is the right one.
Lookup look_up(std::span<const core::Bytes> words, const RespSettings& settings, const User* user,
               core::Space database, const Command* guess = nullptr);

// The error for a command that a satellite's scope forbids, on that satellite or on a member;
// empty: it may run. Requires Service::has_scope_rules(), and that `words` have the command's
// arity.
std::string satellite_refusal(const World& world, const Command& command,
                              std::span<const core::Bytes> words, core::Space database);

// Whether an authenticated client may run those commands with flag_operator that its rules allow.
bool is_operator(const Session& session, const RespSettings& settings);
// Whether an authenticated client may run STARLING PAST. That decides whether it may see deleted,
// overwritten and expired values in the replies to other commands, too.
bool can_read_history(const Session& session, const RespSettings& settings);

// The latest denials, for ACL LOG. Repetitions share an entry.
class DenialLog {
 public:
  struct Entry {
    Denial denial;
    std::string user;
    std::string_view context;  // "toplevel", "multi" or "lua".
    std::string address{};     // Of the latest client; empty for a script.
    // note() sets the rest.
    std::uint64_t id = 0;
    std::uint64_t count = 0;
    core::WallTime first_at{};
    core::WallTime last_at{};
  };

  void note(Entry entry, core::WallTime now);
  void clear() { entries_.clear(); }
  // The newest first.
  const std::deque<Entry>& entries() const { return entries_; }

 private:
  std::deque<Entry> entries_;
  std::uint64_t next_id_ = 0;
};

}
