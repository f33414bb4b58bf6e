// What the clients of a satellite may do, and that those of a member do not write its keys. These
// rules apply to every client, even to the operator.
//
// An application would believe a nil, and its library would answer READONLY by reconnecting. So a
// key outside the scope gets NOPERM, and a key that has not been downloaded yet gets LOADING.

#include <fmt/core.h>

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "resp/dispatch/operations.h"
#include "resp/dispatch/permissions.h"
#include "resp/dispatch/refusals.h"
#include "resp/limits.h"
#include "resp/protocol/glob.h"
#include "resp/protocol/numbers.h"

namespace starling::resp {
namespace {

using satellite::Access;

// ---- operator commands --------------------------------------------------------------------------

// The subcommands of STARLING that work on a satellite. All others are refused, so a new one is
// safe by default. Local keys reach the rescue list if the clock goes back by more than a day.
constexpr std::string_view subcommands_of_satellites =
    " ack adopt arriving await backlog check diff diffnext forecast help history join leave"
    " metrics monitor rescue status stream tuning verify ";

// Continues "this host is a satellite".
std::string_view advice_instead_of(std::string_view subcommand) {
  if (subcommand == "backup") {
    return ", so it can download its prefixes again; to save a local database, run starling kv "
           "export --db N";
  }
  return "; this command works only on a member, such as the upstream that starling status shows";
}

// ---- keys ---------------------------------------------------------------------------------------

class ScopeCheck {
 public:
  ScopeCheck(const World& world, std::span<const core::Bytes> words, core::Space database)
      : world_{world},
        scope_{is_member_ ? nullptr : world.scope()},
        words_{words},
        database_{database} {}

  // NOPERM comes before LOADING, because a retry would not help.
  std::string refusal_of(const Command& command) && {
    const auto name = command_ = command.name;
    if (name == "starling|await") {
      need_some_keys_under(words_[2]);
    } else if (name == "copy") {
      need_key(1, KeyUse::read, database_);
      need_key(2, KeyUse::write, target_of_copy());
    } else {
      need_named_keys(command);
      need_further_keys(name);
    }
    if (denial_.empty() && is_loading_) return text_of(node::Refused{node::Refusal::first_sync});
    return std::move(denial_);
  }

 private:
  // The commands of consumer groups count as writes, except XINFO and XPENDING.
  void need_named_keys(const Command& command) {
    auto [use, further_use] = key_uses_of(command);
    for_each_key(command, words_,
                 [&](std::size_t at) { need_key(at, std::exchange(use, further_use), database_); });
  }

  // Those that the positions of keys do not express.
  void need_further_keys(std::string_view name) {
    if (name == "move") {
      need_key(1, KeyUse::write, parse_database(words_[2]).value_or(database_));
    } else if (name == "georadius" || name == "georadiusbymember") {
      for (std::size_t at = 5; at + 1 < words_.size(); ++at) {
        if (is_word(at, "store") || is_word(at, "storedist"))
          need_key(at + 1, KeyUse::write, database_);
      }
    } else if (is_member_) {
      for (core::Space database = 0; database < core::databases; ++database) {
        if (name == "flushall" || (name == "flushdb" && database == database_))
          need_unowned(database, std::nullopt);
      }
    } else if (name == "scan") {
      need_listing(literal_prefix(pattern_of_scan()));
    } else if (name == "keys") {
      need_listing(literal_prefix(words_[1]));
    } else if (name == "dbsize" || name == "randomkey") {
      need_listing("");
    } else if (name == "flushdb") {
      is_loading_ = scope_ == nullptr;
      if (!is_loading_ && !is_local(database_))
        deny(fmt::format("flush database {}, which is not local", database_));
    } else if (name == "flushall") {
      denial_ = "NOPERM this satellite cannot run FLUSHALL; use FLUSHDB in each local database";
    }
  }

  void need_key(std::size_t at, KeyUse use, core::Space database) {
    const auto& key = words_[at];
    if (is_member_) return use == KeyUse::read ? void() : need_unowned(database, key);
    const auto access = world_.access_to(database, key);
    if (access == Access::full || access == Access::owned) return;
    if (access == Access::no_scope || access == Access::preparing) {
      is_loading_ = true;
    } else if (use != KeyUse::read) {
      need_write(key, access, database);
    } else if (access == Access::none) {
      deny("read", key, database);
    } else {
      is_loading_ |= access == Access::loading;
    }
  }

  // The satellite would undo the write.
  void need_unowned(core::Space database, std::optional<core::BytesView> key) {
    const auto writer = denial_.empty() ? world_.writer_of(database, key) : std::nullopt;
    if (!writer) return;
    const auto keys = key ? fmt::format("'{}'", key->substr(0, limits::denied_name_bytes_max))
                          : fmt::format("some keys of database {}", database);
    denial_ = fmt::format("NOPERM only the satellite {} can write {}", *writer, keys);
  }

  void need_write(core::BytesView key, Access access, core::Space database) {
    if (access == Access::outbox && command_ == "xadd") return;
    const auto action = action_on("write", key);
    if (access == Access::outbox) {
      deny(action, "; it sends that stream and trims it by itself, so only XADD can change it");
    } else if (access == Access::closed) {
      deny(action, "; it is leaving its cluster, or has left");
    } else if (access == Access::retired) {
      if (!is_among(" del unlink ", command_))
        deny(action, "; that key is no longer uploaded, and can only be read or deleted");
    } else {
      deny("write", key, database);
    }
  }

  // A listing shows what the host holds, but a part of a prefix would look like all of it.
  void need_listing(core::BytesView prefix) {
    if (scope_ == nullptr) return void(is_loading_ = true);
    const auto is_loading = [&](const core::Bytes& listed) {
      if (!listed.starts_with(prefix) && !prefix.starts_with(listed)) return false;
      const auto access = world_.access_to(database_, listed);
      return access == Access::loading || access == Access::preparing;
    };
    is_loading_ = std::ranges::any_of(scope_->read, is_loading) ||
                  std::ranges::any_of(scope_->write, is_loading);
  }

  // The node waits for the downloads by itself. But keys outside the scope would never arrive.
  void need_some_keys_under(core::BytesView prefix) {
    if (scope_ == nullptr) return void(is_loading_ = true);
    if (world_.access_to(database_, prefix) == Access::none &&
        !scope_->reads_some(database_, prefix))
      deny("read", prefix, database_);
  }

  static std::string action_on(std::string_view verb, core::BytesView key) {
    return fmt::format("{} '{}'", verb, key.substr(0, limits::denied_name_bytes_max));
  }
  void deny(std::string_view verb, core::BytesView key, core::Space database) {
    const auto action = action_on(verb, key);
    if (database == scope_->database) return deny(action);
    deny(action, fmt::format("; database {} is not in that scope", database));
  }
  void deny(std::string_view action, std::string_view advice = "") {
    if (!denial_.empty()) return;
    denial_ =
        fmt::format("NOPERM this satellite cannot {} (scope {}){}", action, scope_->name, advice);
  }

  // As in the handlers, the last of several options counts. They refuse a malformed one.
  core::Space target_of_copy() const {
    auto target = database_;
    for (std::size_t at = 3; at + 1 < words_.size(); ++at) {
      if (is_word(at, "db")) target = parse_database(words_[at + 1]).value_or(target);
    }
    return target;
  }
  core::BytesView pattern_of_scan() const {
    core::BytesView pattern = "*";
    for (std::size_t at = 2; at + 1 < words_.size(); at += 2) {
      if (is_word(at, "match")) pattern = words_[at + 1];
    }
    return pattern;
  }

  bool is_word(std::size_t at, std::string_view word) const {
    return core::equals_ignoring_case(words_[at], word);
  }
  bool is_local(core::Space database) const {
    return world_.access_to(database, "") == Access::full;
  }

  const World& world_;
  const bool is_member_ = !world_.is_satellite();
  const satellite::Scope* const scope_;
  const std::span<const core::Bytes> words_;
  const core::Space database_;
  std::string_view command_;
  std::string denial_;  // The first.
  bool is_loading_ = false;
};

}

// Never inlined, so that the commands of a member do not pay for it.
[[gnu::noinline]] std::string satellite_refusal(const World& world, const Command& command,
                                                std::span<const core::Bytes> words,
                                                core::Space database) {
  constexpr std::string_view container = "starling|";
  if (command.name.starts_with(container) && world.is_satellite()) {
    const auto subcommand = command.name.substr(container.size());
    if (!is_among(subcommands_of_satellites, subcommand))
      return fmt::format("ERR this host is a satellite{}", advice_instead_of(subcommand));
  }
  return ScopeCheck{world, words, database}.refusal_of(command);
}

}
