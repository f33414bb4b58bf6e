// Commands about the connection itself: HELLO, AUTH, QUIT and others. And WAIT, which concerns the
// writes of this connection.

#include <algorithm>
#include <chrono>
#include <memory>
#include <optional>
#include <string>

#include "resp/dispatch/commands.h"
#include "resp/dispatch/operations.h"
#include "resp/protocol/numbers.h"
#include "resp/protocol/texts.h"

namespace starling::resp::commands {
namespace {

// The user that AUTH with only a password means, under the name that Redis gives it.
constexpr std::string_view only_user = "default";

// Takes the same time wherever the first difference is, so that timing reveals nothing.
bool equals_in_constant_time(core::BytesView given, core::BytesView secret) {
  unsigned difference = given.size() == secret.size() ? 0 : 1;
  for (std::size_t i = 0; i < given.size(); ++i) {
    const char against = secret.empty() ? '\0' : secret[i % secret.size()];
    difference |= static_cast<unsigned char>(given[i] ^ against);
  }
  return difference == 0;
}

bool is_right(const Service& service, core::BytesView user, core::BytesView password) {
  const auto& secret = service.settings.password;
  return user == only_user && (!secret || equals_in_constant_time(password, *secret));
}

void reply_hello(const Caller& caller, Reply& reply) {
  reply.map(7);
  reply.bulk("server");
  reply.bulk("redis");
  reply.bulk("version");
  reply.bulk(texts::redis_version);
  reply.bulk("proto");
  reply.integer(static_cast<int>(caller.session.protocol));
  reply.bulk("id");
  reply.integer(static_cast<std::int64_t>(caller.session.id.value));
  reply.bulk("mode");
  reply.bulk("standalone");
  reply.bulk("role");
  reply.bulk("master");
  reply.bulk("modules");
  reply.array(0);
}

// A longer timeout counts as none.
constexpr std::int64_t wait_ms_max = std::int64_t{365} * 24 * 3600 * 1000;

class WaitOperation final : public AskingOperation {
 public:
  WaitOperation(Caller caller, std::uint64_t peers, std::optional<core::Instant> deadline)
      : AskingOperation{caller}, session_{caller.session}, peers_{peers}, deadline_{deadline} {}

  std::size_t held_bytes() const override { return sizeof *this; }
  bool waits_for_peers() const override { return true; }

  void ask() override {
    service_.world.submit(node::LocalWait{reply_to_, session_.written, peers_, deadline_});
  }

  Step on_reply(node::LocalReply answer, Reply& reply) override {
    if (const auto* holders = std::get_if<node::Holders>(&answer)) {
      reply.integer(static_cast<std::int64_t>(holders->peers));
    } else {
      reply.error(trouble_of(answer));
    }
    return Step::done;
  }

 private:
  const Session& session_;  // The connection that owns this operation also owns the session.
  const std::uint64_t peers_;
  const std::optional<core::Instant> deadline_;
};

}

std::unique_ptr<Operation> wait(Caller caller, Request& request, Reply& reply) {
  const auto peers = parse_integer(request.arguments[1]);
  const auto ms = parse_integer(request.arguments[2]);
  if (!peers) {
    reply.error(texts::not_an_integer);
  } else if (!ms) {
    reply.error("ERR timeout is not an integer or out of range");
  } else if (*ms < 0) {
    reply.error("ERR timeout is negative");
  } else {
    std::optional<core::Instant> deadline;
    if (*ms > 0 && *ms < wait_ms_max) {
      deadline = caller.service.world.now().instant + std::chrono::milliseconds{*ms};
    }
    const auto asked = static_cast<std::uint64_t>(std::max<std::int64_t>(*peers, 0));
    return std::make_unique<WaitOperation>(caller, asked, deadline);
  }
  return nullptr;
}

void ping(Caller caller, const Request& request, Reply& reply) {
  if (request.arguments.size() > 2) return reply.error(texts::wrong_arity("ping"));
  if (caller.session.subscriptions > 0 && caller.session.protocol == Protocol::resp2) {
    reply.array(2);  // Like a message, because clients expect nothing else now.
    reply.bulk("pong");
    return reply.bulk(request.arguments.size() == 2 ? request.arguments[1] : "");
  }
  if (request.arguments.size() == 2) return reply.bulk(request.arguments[1]);
  reply.simple("PONG");
}

void echo(Caller, const Request& request, Reply& reply) { reply.bulk(request.arguments[1]); }

void hello(Caller caller, const Request& request, Reply& reply) {
  const auto& words = request.arguments;
  auto protocol = caller.session.protocol;
  std::size_t at = 1;
  if (words.size() > 1) {
    const auto version = parse_integer(words[at++]);
    if (!version) {
      return reply.error("ERR Protocol version is not an integer or out of range");
    }
    if (*version != 2 && *version != 3) {
      return reply.error("NOPROTO unsupported protocol version");
    }
    protocol = *version == 3 ? Protocol::resp3 : Protocol::resp2;
  }
  bool is_authenticated = caller.session.is_authenticated;
  std::optional<core::Bytes> name;
  for (; at < words.size(); ++at) {
    if (core::equals_ignoring_case(words[at], "auth") && at + 2 < words.size()) {
      if (!is_right(caller.service, words[at + 1], words[at + 2])) {
        return reply.error(texts::wrongpass);
      }
      is_authenticated = true;
      at += 2;
    } else if (core::equals_ignoring_case(words[at], "setname") && at + 1 < words.size()) {
      name = words[++at];
      if (!is_client_word(*name)) return reply.error(texts::invalid_client_name);
    } else {
      return reply.error("ERR Syntax error in HELLO option '" + words[at] + "'");
    }
  }
  if (!is_authenticated) {
    return reply.error(
        "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO "
        "<proto> AUTH <user> <pass> option can be used to authenticate the client and select the "
        "RESP protocol version at the same time");
  }

  caller.session.is_authenticated = true;
  caller.session.protocol = protocol;
  if (name) caller.session.name = *name;
  Reply answer{protocol};
  reply_hello(caller, answer);
  reply.raw(answer.take());
}

void auth(Caller caller, const Request& request, Reply& reply) {
  const auto& words = request.arguments;
  if (words.size() > 3) return reply.error(texts::syntax);
  if (words.size() == 2 && !caller.service.settings.password) {
    return reply.error(
        "ERR AUTH <password> called without any password configured for the default user. Are you "
        "sure your configuration is correct?");
  }
  const core::BytesView user = words.size() == 3 ? core::BytesView{words[1]} : only_user;
  if (!is_right(caller.service, user, words.back())) return reply.error(texts::wrongpass);
  caller.session.is_authenticated = true;
  reply.ok();
}

void select(Caller caller, const Request& request, Reply& reply) {
  const auto database = parse_database(request.arguments[1]);
  if (!database) return reply.error(database.error());
  caller.session.database = *database;
  reply.ok();
}

void quit(Caller caller, const Request&, Reply& reply) {
  caller.session.is_closing = true;
  reply.ok();
}

void reset(Caller caller, const Request&, Reply& reply) {
  auto& session = caller.session;
  session.transaction.reset();
  session.watched.reset();
  caller.service.subscriptions.remove_all(session.id);
  session.subscriptions = 0;
  caller.service.tracking.switch_off(session.id);
  caller.service.report_interest();
  session.protocol = Protocol::resp2;
  session.replies = Session::Replies::on;
  session.database = 0;
  session.name.clear();
  session.ack = caller.service.settings.ack;
  session.streams = false;
  session.is_authenticated =
      session.via == Via::unix_socket || !caller.service.settings.password.has_value();
  session.unproven_since = caller.service.world.now().instant;
  reply.simple("RESET");
}

Rows connection_rows() {
  return {
      {"ping", -1, flags_anytime | flag_listens, no_keys, "connection", "1.0.0",
       "Returns PONG, or its argument.", ping},
      {"echo", 2, flags_anytime, no_keys, "connection", "1.0.0", "Returns its argument.", echo},
      {"hello", -1, flags_greets, no_keys, "connection", "6.0.0",
       "Chooses RESP2 or RESP3. Options: AUTH, SETNAME.", hello},
      {"auth", -2, flags_greets, no_keys, "connection", "1.0.0", "Authenticates with a password.",
       auth},
      {"select", 2, flags_anytime, no_keys, "connection", "1.0.0",
       "Chooses one of the databases 0 to 15 for this connection.", select},
      {"quit", -1, flags_greets | flag_at_once | flag_listens, no_keys, "connection", "1.0.0",
       "Closes the connection.", quit},
      {"reset", 1, flags_greets | flag_at_once | flag_listens, no_keys, "connection", "6.2.0",
       "Resets the state of the connection.", reset},
      {"wait", 3, flags_steps, no_keys, "generic", "3.0.0",
       "Waits until N members hold the last write of this connection, at most TIMEOUT ms.", wait},
  };
}

}
