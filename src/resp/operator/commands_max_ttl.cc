// STARLING MAXTTL: sets, raises or lifts the maximum TTL of the selected database.
// STARLING PROPOSETTL: proposes the same to the voters.

#include <fmt/core.h>

#include <algorithm>
#include <optional>
#include <string>

#include "core/limits.h"
#include "replica/state/max_ttl.h"
#include "resp/dispatch/commands.h"
#include "resp/limits.h"
#include "resp/operator/text_operation.h"
#include "resp/protocol/numbers.h"
#include "resp/protocol/texts.h"

namespace starling::resp::commands {
namespace {

// Whether a database that is empty on this node is empty on the members that it can reach.
bool knows_the_data(const node::Status& status, core::Space database) {
  const auto is_equal = [](const auto& member) {
    return !member.is_self && member.is_in_roster && !member.is_distant && member.is_equal();
  };
  // The keys of database 0 are counted with the tree.
  const bool is_alone = status.roster_members == 1 && (database != 0 || status.root);
  return status.is_current && (is_alone || std::ranges::any_of(status.members, is_equal));
}

std::string not_empty_text(core::Space database, std::uint64_t keys) {
  return fmt::format(
      "ERR a maximum TTL can be added or shortened only on an empty database, but DBSIZE of "
      "database {} is {}; use another database",
      database, keys);
}

node::LocalCall make_max_ttl_call(core::Space database, std::vector<stability::TtlWrite> writes,
                                  bool must_be_empty) {
  node::LocalCall call;
  call.is_write = true;
  call.ack = node::Ack::durable;
  for (const auto& one : writes)
    call.keys.push_back(replica::max_ttl_document(database, one.document));
  call.body = [=](node::RecordAccess& records) {
    if (const auto keys = records.live_records(database); must_be_empty && keys > 0) {
      return encoded_error(not_empty_text(database, keys));
    }
    for (const auto& [document, mark] : writes) {
      records.put(replica::max_ttl_document(database, document),
                  core::Bytes{replica::value_of(mark)}, 0);
    }
    return core::Bytes{"+OK\r\n"};
  };
  return call;
}

struct MaxTtlChange {
  std::vector<stability::TtlWrite> writes;
  bool shortens;
};

// None: the command is answered.
std::optional<MaxTtlChange> max_ttl_change(Caller caller, const Request& request, Reply& reply) {
  const auto& words = request.arguments;
  const bool lifts = core::equals_ignoring_case(words[2], "none");
  const bool allows_zero = words.size() == 4 && core::equals_ignoring_case(words[3], "allowdb0");
  const auto seconds = parse_unsigned(words[2]).value_or(0);
  const auto database = request.database;
  const auto name = "database " + std::to_string(database);
  auto status = caller.service.world.status();
  const auto& schedule = status.max_ttls[database].schedule;
  const bool shortens = !lifts && (!schedule.firm() || seconds < schedule.firm()->seconds);
  const auto scope = caller.service.world.scope_in(database);
  auto writes = schedule.change_to(seconds);
  if (words.size() > 3 && !allows_zero) {
    reply.error(texts::syntax);
  } else if (!lifts && (seconds == 0 || seconds > core::limits::max_ttl_seconds_max)) {
    reply.error("ERR the maximum TTL must be between 1 second and 3650 days, or NONE");
  } else if (writes.empty()) {
    reply.ok();
  } else if (!lifts && scope) {
    reply.error("ERR the satellites of the scope " + *scope + " mirror " + name +
                ", so it cannot have a maximum TTL; use another database");
  } else if (!lifts && schedule.size() >= limits::max_ttls_per_database_max) {
    reply.error("ERR " + name +
                " has had its maximum TTL changed too many times; remove the limit, or use another "
                "database");
  } else if (shortens && database == 0 && !allows_zero) {
    reply.error(
        "ERR clients use database 0 by default, so all their values would expire; use another "
        "database, or pass --allow-db-0 (ALLOWDB0 after STARLING MAXTTL)");
  } else if (shortens && !knows_the_data(status, database)) {
    reply.error("ERR this node is not in sync with any member, so it cannot tell whether " + name +
                " is empty; to wait until it is in sync, run starling check --within 30s");
  }
  if (reply.size() > 0) return std::nullopt;
  return MaxTtlChange{std::move(writes), shortens};
}

std::optional<node::LocalCall> starling_max_ttl(Caller caller, Request& request, Reply& reply) {
  auto change = max_ttl_change(caller, request, reply);
  if (!change) return std::nullopt;
  if (caller.service.world.documents().is_governed) {
    const std::string text =
        "changing a maximum TTL requires a vote; send STARLING PROPOSETTL to a voter";
    caller.session.wants_codes ? reply_with_code(reply, {text, api::Reason::needs_vote})
                               : reply.error("ERR " + text);
    return std::nullopt;
  }
  return make_max_ttl_call(request.database, std::move(change->writes), change->shortens);
}

std::unique_ptr<Operation> starling_propose_ttl(Caller caller, Request& request, Reply& reply) {
  const auto change = max_ttl_change(caller, request, reply);
  if (!change) return nullptr;
  const auto keys = caller.service.world.status().keys[request.database];
  if (change->shortens && keys > 0) return refuse(reply, not_empty_text(request.database, keys));
  policy::VoteOrder order{policy::VoteOrder::Act::propose};
  for (const auto& [document, mark] : change->writes) {
    const auto key = core::decode_key(replica::max_ttl_document(request.database, document));
    order.documents[*key] = policy::GovernedDocument{core::Bytes{replica::value_of(mark)}};
  }
  return ask_daemon(caller, std::move(order));
}

}

Rows max_ttl_rows() {
  return {{"starling|maxttl", -3, flag_admin | flag_operator | flag_no_multi, no_keys, "starling",
           "0.1.0",
           "SECONDS or NONE, plus ALLOWDB0 in database 0: sets the maximum TTL of the selected "
           "database. Adding or shortening a limit requires an empty database. A longer limit "
           "takes effect once all members have confirmed it.",
           starling_max_ttl},
          {"starling|proposettl", -3, flags_administers, no_keys, "starling", "0.3.0",
           "Like STARLING MAXTTL, but proposes the change to the voters.", starling_propose_ttl}};
}

}
