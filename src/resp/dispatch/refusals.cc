#include "resp/dispatch/refusals.h"

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <string_view>

#include "resp/limits.h"
#include "text/words.h"

namespace starling::resp {
namespace {

// A Redis server without cluster mode answers them with an error. valkey-cli sends READONLY and
// accepts only that exact text.
constexpr std::string_view cluster_commands = " asking cluster readonly readwrite ";

// Libraries and tools send these to learn what the server is, and expect that it may refuse.
constexpr std::string_view probes = " sentinel client|capa client|maint_notifications ";

// Other commands of Redis that applications may send, and the prefixes of popular modules.
constexpr std::string_view unimplemented =
    " debug lcs replconf sort sort_ro waitaof"
    " bf. cf. cl. cms. ft. json. tdigest. topk. ts. ";

// The commands of HyperLogLogs.
constexpr std::string_view other_types = " pfadd pfcount pfmerge ";

// Commands that operators of Redis know, and what does their work here.
struct Alternative {
  std::string_view commands;
  std::string_view text;
};
constexpr Alternative alternatives[] = {
    {" bgrewriteaof bgsave lastsave save ",
     "every write already goes to disk; to copy the store, use STARLING BACKUP DIRECTORY"},
    {" failover psync replicaof slaveof sync ",
     "there is no primary; to join a cluster, send STARLING INVITE to a member, then STARLING JOIN "
     "to this node"},
    {" config|rewrite ", "settings are read from starling.toml when the node starts"},
    {" memory|doctor memory|malloc-stats memory|stats ", "use INFO memory"},
    {" shutdown ", "stop the service instead, for example with systemctl stop starlingd"},
    {" fcall fcall_ro function|delete function|dump function|load function|restore function|stats ",
     "functions cannot be stored; send scripts with EVAL or SCRIPT LOAD"},
    {" acl|deluser acl|save acl|setuser ",
     "users are defined in the file set by [resp] acl_file; edit that file and send ACL LOAD"},
    {" dump migrate restore ",
     "copy keys with starling kv export and starling kv import, or the whole store with STARLING "
     "BACKUP "
     "DIRECTORY"},
    {" swapdb ", "databases cannot be swapped atomically across nodes; use MOVE for each key"},
};

// The remaining commands of Redis 8.0 and Valkey 8.1, which a file of users may name.
constexpr std::string_view only_in_rules =
    " client|import-source client|kill client|pause client|unpause command|getkeysandflags"
    " commandlog function|kill latency|doctor latency|graph lolwut memory|purge module|load"
    " module|loadex module|unload object|refcount pfdebug pfselftest restore-asking script|debug"
    " script|show vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrem vsetattr "
    "vsim"
    " cluster| commandlog| debug| sentinel| ";

}

bool is_among(std::string_view names, std::string_view name) {
  return !name.contains(' ') && names.contains(" " + std::string{name} + " ");
}

bool is_missing_command(std::string_view name) {
  const auto end = name.find_first_of(".|");
  const auto family = end == name.npos ? name : name.substr(0, end + 1);
  const auto lists_it = [&](auto names) {
    return is_among(names, name) || is_among(names, family);
  };
  return why_unsupported(name) || lists_it(probes) || lists_it(unimplemented) ||
         lists_it(only_in_rules);
}

std::optional<std::string> why_unsupported(core::BytesView name) {
  const auto lower = text::lower_case(name.substr(0, 32));  // Longer than any name in the lists.
  if (lower.empty()) return std::nullopt;
  if (is_among(cluster_commands, lower)) return "ERR This instance has cluster support disabled";
  if (is_among(other_types, lower)) {
    return "ERR '" + lower +
           "' is not supported: Starling does not have this data type; see STARLING HELP types";
  }
  for (const auto& [commands, text] : alternatives) {
    if (is_among(commands, lower)) return fmt::format("ERR '{}' is not supported: {}", lower, text);
  }
  return std::nullopt;
}

void UnsupportedCommands::note(core::BytesView command, core::Instant now) {
  auto name = text::lower_case(command.substr(0, 32));
  if (is_among(cluster_commands, name) || is_among(probes, name)) return;
  // Any other word may be a password that was typed in the wrong place.
  const auto dot = name.find('.');
  const bool is_known = name.contains('|') || why_unsupported(name) ||
                        is_among(unimplemented, dot == name.npos ? name : name.substr(0, dot + 1));
  if (!is_known || name.find_first_not_of("abcdefghijklmnopqrstuvwxyz._-|") != name.npos)
    name = "unknown commands";
  std::ranges::replace(name, '|', ' ');
  std::erase_if(by_name_, [&](const auto& one) { return one.second.is_old(now); });
  if (by_name_.size() == limits::unsupported_names_max && !by_name_.contains(name)) {
    const auto last_at = [](const auto& one) { return one.second.last_at; };
    by_name_.erase(std::ranges::min_element(by_name_, {}, last_at));
  }
  auto& seen = by_name_[name];
  ++seen.count;
  seen.last_at = now;
}

reports::Named UnsupportedCommands::recent(core::Instant now) const {
  reports::Named commands;
  for (const auto& [name, seen] : by_name_) {
    if (!seen.is_old(now)) commands.emplace_back(name, seen.count);
  }
  return commands;
}

bool UnsupportedCommands::Seen::is_old(core::Instant now) const {
  return now - last_at > std::chrono::hours{1};
}

}
