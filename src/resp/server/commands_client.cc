// CLIENT: names, lists and configures connections.

#include <chrono>
#include <string>

#include "resp/dispatch/commands.h"
#include "resp/protocol/argument_reader.h"
#include "resp/protocol/numbers.h"
#include "resp/protocol/texts.h"

namespace starling::resp::commands {
namespace {

// One line of CLIENT LIST, with the fields that tools expect.
std::string line_of(const Service& service, const Session& session) {
  using Kind = Subscriptions::Kind;
  const auto now = service.world.now().instant;
  const auto subscriptions_of = [&](Kind kind) {
    return std::to_string(service.subscriptions.names_of(session.id, kind).size());
  };
  std::string line = "id=" + std::to_string(session.id.value);
  const auto add = [&line](std::string_view name, std::string_view value) {
    line.append(" ").append(name).append("=").append(value);
  };
  const auto queued = session.transaction
                          ? static_cast<std::int64_t>(session.transaction->queue.size())
                          : std::int64_t{-1};
  add("addr", session.peer_address);
  add("laddr", session.local_address);
  add("name", session.name);
  add("age", std::to_string((now - session.connected_at) / std::chrono::seconds{1}));
  add("idle", std::to_string((now - session.active_at) / std::chrono::seconds{1}));
  add("flags", session.via == Via::unix_socket ? "U" : "N");
  add("db", std::to_string(session.database));
  add("sub", subscriptions_of(Kind::channel));
  add("psub", subscriptions_of(Kind::pattern));
  add("ssub", subscriptions_of(Kind::shard_channel));
  add("multi", std::to_string(queued));
  add("watch", std::to_string(session.watched ? session.watched->stamps.size() : 0));
  add("tot-mem", std::to_string(session.held_bytes));
  add("cmd", session.last_command != nullptr ? session.last_command->name : "NULL");
  add("user", session.user_name());
  add("resp", session.protocol == Protocol::resp3 ? "3" : "2");
  add("lib-name", session.library_name);
  add("lib-ver", session.library_version);
  return line + "\n";
}

}

void client_id(Caller caller, const Request&, Reply& reply) {
  reply.integer(static_cast<std::int64_t>(caller.session.id.value));
}

void client_setname(Caller caller, const Request& request, Reply& reply) {
  if (!is_client_word(request.arguments[2])) return reply.error(texts::invalid_client_name);
  caller.session.name = request.arguments[2];
  reply.ok();
}

void client_getname(Caller caller, const Request&, Reply& reply) {
  if (caller.session.name.empty()) return reply.null();
  reply.bulk(caller.session.name);
}

void client_setinfo(Caller caller, const Request& request, Reply& reply) {
  const auto& option = request.arguments[2];
  const bool is_name = core::equals_ignoring_case(option, "lib-name");
  const bool is_version = core::equals_ignoring_case(option, "lib-ver");
  if (!is_name && !is_version) return reply.error("ERR Unrecognized option '" + option + "'");
  if (!is_client_word(request.arguments[3])) {
    return reply.error("ERR " + option + " cannot contain spaces, newlines or special characters.");
  }
  auto& target = is_name ? caller.session.library_name : caller.session.library_version;
  target = request.arguments[3];
  reply.ok();
}

void client_info(Caller caller, const Request&, Reply& reply) {
  reply.verbatim(line_of(caller.service, caller.session));
}

void client_list(Caller caller, const Request& request, Reply& reply) {
  if (request.arguments.size() > 2) return reply.error(texts::syntax);
  std::string lines;
  for (const auto& [id, session] : caller.service.sessions)
    lines += line_of(caller.service, *session);
  reply.verbatim(lines);
}

void client_reply(Caller caller, const Request& request, Reply& reply) {
  ArgumentReader in{request.arguments, 2};
  if (in.accept("on")) {
    caller.session.replies = Session::Replies::on;
    return reply.ok();
  }
  if (in.accept("codes")) {
    caller.session.wants_codes = true;
    return reply.ok();
  }
  if (in.accept("off")) {
    caller.session.replies = Session::Replies::off;
  } else if (in.accept("skip")) {
    // After OFF there is no reply to skip, and replies stay off.
    if (caller.session.replies == Session::Replies::on) {
      caller.session.replies = Session::Replies::skip_next;
    }
  } else {
    reply.error(texts::syntax);
  }
}

void client_unblock(Caller caller, const Request& request, Reply& reply) {
  const auto& words = request.arguments;
  if (words.size() > 4) return reply.error(texts::syntax);
  const bool is_error = words.size() == 4 && core::equals_ignoring_case(words[3], "error");
  if (words.size() == 4 && !is_error && !core::equals_ignoring_case(words[3], "timeout"))
    return reply.error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
  const auto id = parse_integer(words[2]);
  if (!id) return reply.error(texts::not_an_integer);
  const auto* const error = is_error ? "UNBLOCKED client unblocked via CLIENT UNBLOCK" : "";
  reply.integer(caller.service.waiters.end({static_cast<std::uint64_t>(*id)}, error) ? 1 : 0);
}

// NO-EVICT and NO-TOUCH are accepted because some clients send them. They have no effect.
void client_switch(Caller, const Request& request, Reply& reply) {
  ArgumentReader in{request.arguments, 2};
  in.accept("on") || in.accept("off") ? reply.ok() : reply.error(texts::syntax);
}

Rows client_rows() {
  return {
      {"client", -2, flag_container | flag_keeps_caching, no_keys, "connection", "2.4.0",
       "Commands for managing client connections."},
      {"client|id", 2, flags_anytime, no_keys, "connection", "5.0.0",
       "Returns the id of this connection.", client_id},
      {"client|setname", 3, flags_anytime, no_keys, "connection", "2.6.9",
       "Sets the name of this connection.", client_setname},
      {"client|getname", 2, flags_anytime, no_keys, "connection", "2.6.9",
       "Returns the name of this connection.", client_getname},
      {"client|setinfo", 4, flags_anytime, no_keys, "connection", "7.2.0",
       "Sets LIB-NAME or LIB-VER of the client library.", client_setinfo},
      {"client|info", 2, flags_anytime, no_keys, "connection", "6.2.0",
       "Returns a one-line description of this connection.", client_info},
      {"client|list", -2, flag_admin | flag_loading, no_keys, "connection", "2.4.0",
       "Lists the connections, one per line.", client_list},
      {"client|reply", 3, flags_anytime | flag_no_multi, no_keys, "connection", "3.2.0",
       "Turns replies ON or OFF, or SKIPs the next one.", client_reply},
      {"client|unblock", -3, flag_admin | flag_loading, no_keys, "connection", "5.0.0",
       "Unblocks a client that is waiting for a key, with a TIMEOUT reply or an ERROR.",
       client_unblock},
      {"client|no-evict", 3, flags_anytime, no_keys, "connection", "7.0.0", "Has no effect.",
       client_switch},
      {"client|no-touch", 3, flags_anytime, no_keys, "connection", "7.2.0",
       "Has no effect, because access times are not tracked.", client_switch},
      help_row("client|help", "connection", "5.0.0"),
  };
}

}
