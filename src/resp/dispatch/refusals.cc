#include "resp/dispatch/refusals.h"

#include <algorithm>
#include <string_view>

namespace starling::resp {
namespace {

// A Redis server without cluster mode answers them with an error. valkey-cli sends READONLY and
// accepts only that exact text.
constexpr std::string_view cluster_commands = " asking cluster readonly readwrite ";

// The commands of lists, streams, bitmaps and HyperLogLogs.
constexpr std::string_view other_types =
    " bitcount bitfield bitop bitpos getbit setbit"
    " blmove blmpop blpop brpop brpoplpush lindex linsert llen lmove lmpop lpop lpos lpush lpushx"
    " lrange lrem lset ltrim rpop rpoplpush rpush rpushx"
    " pfadd pfcount pfmerge"
    " xack xadd xautoclaim xclaim xdel xgroup xinfo xlen xpending xrange xread xreadgroup xrevrange"
    " xtrim ";

// Commands that operators of Redis know, and what does their work here.
struct Alternative {
  std::string_view commands;
  std::string_view text;
};
constexpr Alternative alternatives[] = {
    {" bgrewriteaof bgsave lastsave save ",
     "every write is on disk already; for a copy of the store use STARLING BACKUP DIRECTORY"},
    {" failover psync replicaof role slaveof sync ",
     "there is no primary; to join a cluster, use STARLING INVITE there and STARLING JOIN here"},
    {" config|rewrite ", "settings are read from starling.toml when the node starts"},
    {" memory|doctor memory|malloc-stats memory|stats ", "use INFO memory"},
    {" shutdown ", "stop the service, for instance with systemctl stop starlingd"},
    {" monitor ", "use INFO commandstats and CLIENT LIST"},
    {" fcall fcall_ro function|delete function|dump function|load function|restore function|stats ",
     "functions are not kept; send scripts with EVAL or SCRIPT LOAD"},
    {" acl ", "there is one user; set its password with [resp] password_file"},
    {" dump migrate restore ",
     "copy keys with starling export and starling import, or the whole store with STARLING BACKUP "
     "DIRECTORY"},
    {" swapdb ", "databases cannot change places on all nodes at once; use MOVE for each key"},
    {" bzmpop bzpopmax bzpopmin ",
     "the waiting clients of all nodes would get the same member; if that does no harm, repeat "
     "ZPOPMIN, ZPOPMAX or ZMPOP"},
};

bool is_among(std::string_view names, const std::string& name) {
  return !name.contains(' ') && names.contains(" " + name + " ");
}

}

std::optional<std::string> why_unsupported(core::BytesView name) {
  std::string lower{name.substr(0, 32)};  // Longer than any name in the lists.
  std::ranges::transform(lower, lower.begin(), core::to_lower);
  if (lower.empty()) return std::nullopt;
  if (is_among(cluster_commands, lower)) return "ERR This instance has cluster support disabled";
  if (is_among(other_types, lower)) {
    return "ERR '" + lower +
           "' is not supported: there is no such type here; see STARLING HELP types";
  }
  for (const auto& [commands, text] : alternatives) {
    if (is_among(commands, lower))
      return "ERR '" + lower + "' is not supported: " + std::string{text};
  }
  return std::nullopt;
}

}
