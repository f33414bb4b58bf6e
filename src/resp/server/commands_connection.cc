// Commands about the connection itself: HELLO, AUTH, QUIT and others. And WAIT, which concerns the
// writes of this connection, with STARLING AWAIT, which concerns those of other nodes.

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <expected>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "resp/dispatch/commands.h"
#include "resp/dispatch/operations.h"
#include "resp/protocol/argument_reader.h"
#include "resp/protocol/numbers.h"
#include "resp/protocol/texts.h"

namespace starling::resp::commands {
namespace {

// False: an error has been written, and the session has not changed.
bool log_in(Caller caller, core::BytesView name, core::BytesView password, Reply& reply) {
  auto& [service, session, ticket] = caller;
  auto user = service.settings.users.authenticate(name, password);
  if (!user) {
    // An unknown name may be a password.
    const std::string shown{service.settings.users.find(name) ? name : "(unknown)"};
    service.denials.note(
        {{Denial::Reason::password, "AUTH"}, shown, "toplevel", session.peer_address},
        service.world.now().wall);
    reply.error(texts::wrongpass);
    return false;
  }
  // Otherwise the subscriptions of the first user would outlast its removal.
  if (name != session.user_name() && service.is_listening(session)) {
    reply.error(
        "ERR a connection cannot change its user while it is subscribed, tracking keys or running "
        "MONITOR; send RESET first");
    return false;
  }
  const bool is_operator = session.via == Via::unix_socket && name == default_user;
  session.user = is_operator ? nullptr : std::move(user);
  session.is_authenticated = true;
  return true;
}

void reply_hello(const Caller& caller, Reply& reply) {
  reply.map(7);
  reply.field("server").bulk("redis");
  reply.field("version").bulk(texts::redis_version);
  reply.field("proto").integer(static_cast<int>(caller.session.protocol));
  reply.field("id").integer(static_cast<std::int64_t>(caller.session.id.value));
  reply.field("mode").bulk("standalone");
  reply.field("role").bulk("master");
  reply.field("modules").array(0);
}

// A longer timeout counts as none.
constexpr std::int64_t wait_ms_max = std::int64_t{365} * 24 * 3600 * 1000;

// The end of a timeout in milliseconds; none for 0. The error is the text of the reply.
std::expected<std::optional<core::Instant>, std::string_view> deadline_of_wait(
    const Caller& caller, core::BytesView timeout) {
  const auto ms = parse_integer(timeout);
  if (!ms) return std::unexpected("ERR timeout is not an integer or out of range");
  if (*ms < 0) return std::unexpected("ERR timeout is negative");
  if (*ms == 0 || *ms >= wait_ms_max) return std::nullopt;
  return caller.service.world.now().instant + std::chrono::milliseconds{*ms};
}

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
    const auto* holders = std::get_if<node::Holders>(&answer);
    if (holders == nullptr) return fail(reply, failure_of(answer));
    reply.count(holders->peers);
    return Step::done;
  }

 private:
  const Session& session_;  // The connection that owns this operation also owns the session.
  const std::uint64_t peers_;
  const std::optional<core::Instant> deadline_;
};

class AwaitOperation final : public AskingOperation {
 public:
  AwaitOperation(Caller caller, core::Range keys, std::optional<core::Instant> deadline)
      : AskingOperation{caller},
        session_{caller.session},
        keys_{std::move(keys)},
        deadline_{deadline} {}

  // The node keeps four more ranges of this size.
  std::size_t held_bytes() const override { return sizeof *this + 10 * keys_.begin.size(); }
  bool waits_for_peers() const override { return true; }

  void ask() override { service_.world.submit(node::LocalAwait{reply_to_, keys_, deadline_}); }

  Step on_reply(node::LocalReply answer, Reply& reply) override {
    const auto* const awaited = std::get_if<node::Awaited>(&answer);
    if (awaited == nullptr) return fail(reply, failure_of(answer));
    switch (awaited->outcome) {
      case node::Awaited::Outcome::timed_out:
        return fail(reply, "INCOMPLETE " + reason_of(*awaited) + cause());
      case node::Awaited::Outcome::stale:
        return fail(reply, "INCOMPLETE this node's data is out of date" +
                               cause("; it is behind, and its disk is low on space"));
      case node::Awaited::Outcome::too_many_waits:
        return fail(reply, "ERR too many clients are waiting in STARLING AWAIT; try again");
      case node::Awaited::Outcome::complete:
        reply.ok();
    }
    return Step::done;
  }

 private:
  std::string reason_of(const node::Awaited& awaited) const {
    if (awaited.writer.empty()) return "this node has not checked all keys with this prefix yet";
    const auto key = core::decode_key(awaited.key);
    const bool may_name = key && (!session_.user || session_.user->readable.matches(*key));
    return fmt::format("this node might be missing writes that {} made before it changed {}",
                       awaited.writer, may_name ? "'" + *key + "'" : "a key with this prefix");
  }

  // Empty if waiting longer may help.
  std::string cause(const char* without_stall = "") const {
    const auto status = service_.world.status();
    if (status.satellite) return cause_on_satellite(*status.satellite);
    if (const auto clock = status.clock_text(); !clock.empty()) return "; " + clock;
    const auto stall = status.stall_text();
    return stall.empty() ? without_stall : "; it " + stall;
  }

  static std::string cause_on_satellite(const satellite::MirrorStatus& mirror) {
    using enum satellite::MirrorStatus::State;
    if (mirror.state == offline) return "; it has no link to an upstream";
    if (mirror.state == incomplete) return "; its copy is incomplete, see starling doctor";
    return mirror.is_loading() ? "; it is downloading a prefix" : "";
  }

  const Session& session_;
  const core::Range keys_;
  const std::optional<core::Instant> deadline_;
};

}

std::unique_ptr<Operation> wait(Caller caller, Request& request, Reply& reply) {
  const auto peers = parse_integer(request.arguments[1]);
  if (!peers) return refuse(reply, texts::not_an_integer);
  const auto deadline = deadline_of_wait(caller, request.arguments[2]);
  if (!deadline) return refuse(reply, deadline.error());
  const auto asked = static_cast<std::uint64_t>(std::max<std::int64_t>(*peers, 0));
  return std::make_unique<WaitOperation>(caller, asked, *deadline);
}

std::unique_ptr<Operation> starling_await(Caller caller, Request& request, Reply& reply) {
  const auto& prefix = request.arguments[2];
  if (prefix.size() > core::limits::key_bytes_max) return refuse(reply, texts::key_too_large);
  const auto deadline = deadline_of_wait(caller, request.arguments[3]);
  if (!deadline) return refuse(reply, deadline.error());
  const auto& service = caller.service;
  // A satellite's own keys have no other writers.
  if (service.is_satellite &&
      satellite::is_own(service.world.access_to(request.database, prefix))) {
    reply.ok();
    return nullptr;
  }
  return std::make_unique<AwaitOperation>(caller, core::range_of_prefix(prefix, request.database),
                                          *deadline);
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
  auto protocol = caller.session.protocol;
  ArgumentReader in{request.arguments, 1};
  if (in.has_more()) {
    const auto version = in.integer("ERR Protocol version is not an integer or out of range");
    in.require(version == 2 || version == 3, "NOPROTO unsupported protocol version");
    protocol = version == 3 ? Protocol::resp3 : Protocol::resp2;
  }
  const core::Bytes* user = nullptr;
  const core::Bytes* password = nullptr;
  std::optional<core::Bytes> name;
  while (in.has_more()) {
    if (in.accept("auth", 2)) {
      user = &in.next();
      password = &in.next();
    } else if (in.accept("setname", 1)) {
      name = in.next();
      in.require(is_client_word(*name), texts::invalid_client_name);
    } else {
      in.fail("ERR Syntax error in HELLO option '" + in.next() + "'");
    }
  }
  if (in.has_failed()) return reply.error(in.error());
  if (user != nullptr && !log_in(caller, *user, *password, reply)) return;
  if (!caller.session.is_authenticated) {
    return reply.error(
        "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO "
        "<proto> AUTH <user> <pass> option can be used to authenticate the client and select the "
        "RESP protocol version at the same time");
  }

  caller.session.protocol = protocol;
  if (name) caller.session.name = *name;
  Reply answer{protocol};
  reply_hello(caller, answer);
  reply.raw(answer.take());
}

void auth(Caller caller, const Request& request, Reply& reply) {
  const auto& words = request.arguments;
  if (words.size() > 3) return reply.error(texts::syntax);
  if (words.size() == 2 && caller.service.settings.users.anonymous()) {
    return reply.error(
        "ERR AUTH <password> called without any password configured for the default user. Are you "
        "sure your configuration is correct?");
  }
  const core::BytesView user = words.size() == 3 ? core::BytesView{words[1]} : default_user;
  if (log_in(caller, user, words.back(), reply)) reply.ok();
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
  session.wants_codes = false;
  if (session.is_authenticated) session.unproven_since = caller.service.world.now().instant;
  session.log_out(caller.service.settings.users);
  reply.simple("RESET");
}

Rows connection_rows() {
  return {
      {"ping", -1, flag_fast | flag_listens | flag_in_scripts, no_keys, "connection", "1.0.0",
       "Returns PONG, or its argument.", ping},
      {"echo", 2, flags_anytime | flag_in_scripts, no_keys, "connection", "1.0.0",
       "Returns its argument.", echo},
      {"hello", -1, flags_greets, no_keys, "connection", "6.0.0",
       "Selects RESP2 or RESP3. Options: AUTH, SETNAME.", hello},
      {"auth", -2, flags_greets, no_keys, "connection", "1.0.0",
       "Authenticates with a password, or with a user name and password.", auth},
      {"select", 2, flags_anytime | flag_in_scripts | flag_selects, no_keys, "connection", "1.0.0",
       "Selects the database (0 to 15) for this connection.", select},
      {"quit", -1, flags_greets | flag_not_queued | flag_listens, no_keys, "connection", "1.0.0",
       "Closes the connection.", quit},
      {"reset", 1, flags_greets | flag_not_queued | flag_listens, no_keys, "connection", "6.2.0",
       "Resets the state of the connection.", reset},
      {"wait", 3, flags_steps | flag_in_scripts, no_keys, "generic", "3.0.0",
       "Waits up to TIMEOUT ms for N members to store this connection's last write.", wait},
      {"starling|await", 4, flag_readonly | flags_steps, after_subcommand, "starling", "0.4.0",
       "Waits until this node has all earlier writes from the nodes that wrote the keys under a "
       "prefix: prefix timeout-ms.",
       starling_await},
  };
}

}
