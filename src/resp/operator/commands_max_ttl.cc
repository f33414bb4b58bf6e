// STARLING MAXTTL: gives the selected database a maximum TTL for its values.

#include <algorithm>
#include <optional>
#include <string>

#include "core/limits.h"
#include "replica/state/max_ttl.h"
#include "resp/dispatch/commands.h"
#include "resp/protocol/numbers.h"

namespace starling::resp::commands {
namespace {

// Whether a database that is empty on this node is empty on the members that it can reach.
bool knows_the_data(const node::Status& status, core::Space database) {
  const auto is_equal = [](const auto& member) {
    return !member.is_self && member.is_in_roster && !member.is_distant && member.is_equal();
  };
  // The keys of database 0 are counted with the tree.
  const bool is_alone = status.roster_members == 1 && status.rejoin_addresses.empty() &&
                        (database != 0 || status.root);
  return status.is_current && (is_alone || std::ranges::any_of(status.members, is_equal));
}

std::optional<node::LocalCall> starling_max_ttl(Caller caller, Request& request, Reply& reply) {
  const auto seconds = parse_unsigned(request.arguments[2]).value_or(0);
  const auto database = request.database;
  const auto name = "database " + std::to_string(database);
  const auto status = caller.service.world.status();
  const auto present = status.max_ttl_seconds[database];
  if (seconds == 0 || seconds > core::limits::max_ttl_seconds_max) {
    reply.error("ERR a maximum TTL is between 1 second and 3650 days");
  } else if (present == seconds) {
    reply.ok();
  } else if (present != 0) {
    reply.error("ERR " + name + " has a maximum TTL of " + std::to_string(present) +
                " s, and keeps it; use another database");
  } else if (!knows_the_data(status, database)) {
    reply.error("ERR this node is not equal with any member, so it cannot tell whether " + name +
                " is empty; wait for that: starling check --within 30s");
  }
  if (reply.size() > 0) return std::nullopt;

  node::LocalCall call;
  call.is_write = true;
  call.ack = node::Ack::durable;
  call.keys = {replica::max_ttl_document(database, seconds)};
  call.body = [=, key = call.keys[0], protocol = reply.protocol()](node::RecordAccess& records) {
    Reply answer{protocol};
    if (const auto keys = records.live_records(database); keys > 0) {
      answer.error("ERR only an empty database can get a maximum TTL, but DBSIZE of " + name +
                   " is " + std::to_string(keys) + "; use another database");
    } else {
      records.put(key, {}, 0);
      answer.ok();
    }
    return answer.take();
  };
  return call;
}

}

Rows max_ttl_rows() {
  return {{"starling|maxttl", 3, flag_admin | flag_operator | flag_no_multi, no_keys, "starling",
           "0.1.0",
           "SECONDS: sets the maximum TTL of the selected database, which must be empty. It cannot "
           "be undone.",
           starling_max_ttl}};
}

}
