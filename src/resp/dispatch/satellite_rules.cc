// What the clients of a satellite may do. These rules apply to every client, even to the operator.
//
// An application would believe a nil, and its library would answer READONLY by reconnecting. So a
// key outside the scope gets NOPERM, and a key that has not been downloaded yet gets LOADING.

#include <fmt/core.h>

#include <algorithm>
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
    " ack arriving await backlog check forecast help history join metrics monitor rescue status"
    " stream tuning verify ";

struct MembersOnly {
  std::string_view subcommands;
  std::string_view reason;  // Continues "this host is a satellite, ".
};
constexpr MembersOnly members_only[] = {
    {" members survey ",
     "not a member; run this command on a member. starling status shows this host's upstream"},
    {" diff diffnext ",
     "and cannot list differences; starling check waits until it is in sync with its upstream"},
    {" why ",
     "and cannot ask the members; run starling why on a member, or starling check to wait until "
     "this host is in sync"},
    {" leave ", "not a member; to retire it, run starling satellites remove NAME on a member"},
    {" meet ",
     "and connects only to its upstreams; to change them, run starling satellites scopes set on a "
     "member"},
    {" adopt freeze thaw ",
     "and always follows its upstream; starling status shows whether it is in sync"},
    {" clock ", "and takes its time from its upstream or from NTP; see starling doctor"},
    {" rotatekey ",
     "and is known by its key; to replace the key, enrol the host again with an empty data "
     "directory and an invitation from starling satellites invite"},
    {" backup ",
     "so it can download its prefixes again; back up a member instead. To save a local database, "
     "run starling kv export --db N"},
    {" conflicts erase past point undo ",
     "and keeps no history and no conflicts; run this command on a member"},
    {" maxttl proposettl ",
     "and its databases cannot have a maximum TTL; give each key a TTL when you write it"},
};

std::string subcommand_refusal(std::string_view name) {
  if (is_among(subcommands_of_satellites, name)) return {};
  const auto* const row = std::ranges::find_if(
      members_only, [&](const MembersOnly& one) { return is_among(one.subcommands, name); });
  return fmt::format(
      "ERR this host is a satellite, {}",
      row != std::end(members_only) ? row->reason : "not a member; run this command on a member");
}

// ---- keys ---------------------------------------------------------------------------------------

class ScopeCheck {
 public:
  ScopeCheck(const World& world, std::span<const core::Bytes> words, core::Space database)
      : world_{world}, scope_{world.scope()}, words_{words}, database_{database} {}

  // NOPERM comes before LOADING, because a retry would not help.
  std::string refusal_of(const Command& command) && {
    const auto name = command.name;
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
  void need_named_keys(const Command& command) {
    // XINFO and XPENDING may show the members' groups: `export` and `watch` read whole streams.
    const bool uses_groups =
        command.group == "stream" &&
        (command.name.starts_with("xgroup|") ||
         is_among(" xack xackdel xautoclaim xclaim xreadgroup ", command.name));
    auto [use, further_use] = key_uses_of(command);
    for_each_key(command, words_, [&](std::size_t at) {
      if (uses_groups && is_mirrored(world_.access_to(database_, words_[at])))
        deny("use consumer groups on", words_[at], database_, "; read it with XREAD");
      need_key(at, std::exchange(use, further_use), database_);
    });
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
    const auto access = world_.access_to(database, words_[at]);
    if (access == Access::full) return;
    if (access == Access::no_scope) {
      is_loading_ = true;
    } else if (use != KeyUse::read) {
      deny("write", words_[at], database);
    } else if (access == Access::none) {
      deny("read", words_[at], database);
    } else {
      is_loading_ |= access == Access::loading;
    }
  }

  // A listing shows what the host holds, but a part of a prefix would look like all of it.
  void need_listing(core::BytesView prefix) {
    if (scope_ == nullptr) return void(is_loading_ = true);
    is_loading_ = std::ranges::any_of(scope_->read, [&](const core::Bytes& read) {
      return overlaps(read, prefix) && world_.access_to(database_, read) == Access::loading;
    });
  }

  // The node waits for the downloads by itself. But keys outside the scope would never arrive.
  void need_some_keys_under(core::BytesView prefix) {
    if (scope_ == nullptr) return void(is_loading_ = true);
    if (is_local(database_)) return;
    const auto has_some = [&](const core::Bytes& read) { return overlaps(read, prefix); };
    if (database_ != scope_->database || std::ranges::none_of(scope_->read, has_some))
      deny("read", prefix, database_);
  }

  void deny(std::string_view verb, core::BytesView key, core::Space database,
            std::string_view advice = "") {
    const auto action = fmt::format("{} '{}'", verb, key.substr(0, limits::denied_name_bytes_max));
    if (database == scope_->database) return deny(action, advice);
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
  static bool is_mirrored(Access access) {
    return access == Access::read_only || access == Access::loading;
  }
  static bool overlaps(core::BytesView one, core::BytesView other) {
    return one.starts_with(other) || other.starts_with(one);
  }

  const World& world_;
  const satellite::Scope* const scope_;
  const std::span<const core::Bytes> words_;
  const core::Space database_;
  std::string denial_;  // The first.
  bool is_loading_ = false;
};

}

// Never inlined, so that the commands of a member do not pay for it.
[[gnu::noinline]] std::string satellite_refusal(const World& world, const Command& command,
                                                std::span<const core::Bytes> words,
                                                core::Space database) {
  constexpr std::string_view container = "starling|";
  if (command.name.starts_with(container)) {
    auto refusal = subcommand_refusal(command.name.substr(container.size()));
    if (!refusal.empty()) return refusal;
  }
  return ScopeCheck{world, words, database}.refusal_of(command);
}

}
