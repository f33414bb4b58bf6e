// STARLING CLOCK, FORGET, INVITE, TOKEN, JOIN, LEAVE, MEET, SPECIFY, PRECEDENT, REPORT and BACKUP:
// an operator's commands, which reply with a text.

#include <chrono>
#include <expected>
#include <string>
#include <utility>

#include "core/limits.h"
#include "identity/invitation.h"
#include "reports/membership_json.h"
#include "reports/precedent_json.h"
#include "reports/report_json.h"
#include "resp/dispatch/commands.h"
#include "resp/dispatch/operations.h"
#include "resp/operator/decision_hash.h"
#include "resp/operator/text_operation.h"
#include "resp/protocol/argument_reader.h"
#include "resp/protocol/numbers.h"

namespace starling::resp::commands {
namespace {

constexpr auto precedent_usage =
    "ERR usage: STARLING PRECEDENT DRAFT|ADD RULE PREFIX p [PREFER member]... [AFTER key] "
    "[UNTIL ms], or REVOKE id";

class LeaveOperation final : public AskingOperation {
 public:
  LeaveOperation(Caller caller, core::Duration timeout)
      : AskingOperation{caller}, timeout_{timeout} {}

  void ask() override { service_.world.submit(node::LocalLeave{reply_to_, timeout_}); }
  std::size_t held_bytes() const override { return sizeof *this; }

  Step on_reply(node::LocalReply answer, Reply& reply) override {
    if (!std::holds_alternative<node::Done>(answer)) return fail(reply, failure_of(answer));
    reply.bulk(reports::leave_json(service_.world.status()));
    return Step::done;
  }

 private:
  core::Duration timeout_;
};

// Resolves a member's name, or a full node id, which may belong to a former member.
std::expected<core::NodeId, std::string> preferred_node(const std::string& word,
                                                        const node::Status& status) {
  std::optional<core::NodeId> named;
  for (const auto& member : status.members) {
    if (member.name != word || !member.is_in_roster) continue;
    if (named)
      return std::unexpected("several members are called " + word +
                             "; use an id from starling members");
    named = member.id;
  }
  if (named) return *named;
  const core::NodeId id{core::from_hex(word).value_or(0)};
  if (id && core::to_text(id) == word) return id;
  return std::unexpected("there is no member " + word + "; see starling members");
}

// RULE PREFIX p [PREFER member]... [AFTER key] [UNTIL ms]. The error is a sentence.
std::expected<policy::Precedent, std::string> precedent_of(const Request& request,
                                                           const node::Status& status) {
  const auto& words = request.arguments;
  const auto kind = core::conflict_rule_named(words[3]);
  if (!kind) {
    return std::unexpected("there is no rule " + words[3] +
                           "; the rules are latest, max, min, union, merge-json and prefer");
  }
  policy::Precedent precedent{.database = request.database, .prefix = {}, .rule = {*kind, {}}};
  bool has_prefix = false;
  for (ArgumentReader in{words, 4}; in.has_more();) {
    const auto& option = words[in.position()];
    if (in.remaining() == 1) return std::unexpected("a value is missing after " + option);
    if (in.accept_flag("prefix", has_prefix)) {
      precedent.prefix = in.next();
    } else if (in.accept("after")) {
      precedent.after = in.next();
    } else if (in.accept("prefer")) {
      const auto node = STARLING_TRY(preferred_node(in.next(), status));
      precedent.rule.preferred.push_back(node);
    } else {
      in.require(in.accept("until"));
      precedent.until_ms = in.number();
      if (in.has_failed()) return std::unexpected("unknown option " + option);
    }
  }
  if (!has_prefix)
    return std::unexpected("PREFIX is missing; use an empty prefix to match all keys");
  const bool is_too_long = precedent.prefix.size() > core::limits::key_bytes_max ||
                           precedent.after.size() > core::limits::key_bytes_max;
  if (is_too_long) return std::unexpected("a key can be at most 4 KiB long");
  if ((*kind == core::ConflictRule::Kind::prefer) == precedent.rule.preferred.empty()) {
    return std::unexpected(
        "PREFER is required for the prefer rule, and is not allowed with other rules");
  }
  return precedent;
}

// [USES n] [SECONDS s], or LIST, or REVOKE with an id or a whole invitation.
std::optional<InvitationRequest> invitation_request_of(const Request& request) {
  using Act = InvitationRequest::Act;
  constexpr std::uint64_t seconds_max = 30 * 24 * 60 * 60;
  ArgumentReader in{request.arguments, 2};
  if (in.accept_last("list")) return InvitationRequest{.act = Act::list};
  if (in.accept_last("revoke", 1)) {
    const auto& word = in.next();
    const auto whole = identity::parse_invitation(word);
    const auto id = whole ? identity::id_of_pass(whole->pass) : core::from_hex(word);
    if (!id) return std::nullopt;
    return InvitationRequest{.act = Act::revoke, .id = *id};
  }
  InvitationRequest wanted;
  while (in.has_more()) {
    if (in.accept("uses")) {
      wanted.uses = static_cast<std::uint16_t>(in.number(1, identity::passes_uses_max));
    } else if (in.accept("seconds")) {
      wanted.valid_for = std::chrono::seconds{in.number(1, seconds_max)};
    } else {
      in.fail();
    }
  }
  return in.has_failed() ? std::nullopt : std::optional{wanted};
}

std::unique_ptr<Operation> join_as_satellite(Caller caller, const Request& request, Reply& reply) {
  auto invitation = identity::SatelliteInvitation::parse(request.arguments[2]);
  if (!invitation) return refuse(reply, "ERR " + invitation.error().detail);
  ArgumentReader in{request.arguments, 3};
  const bool keeps_data = in.accept("keepdata");
  if (in.has_more()) return refuse(reply, "ERR a satellite cannot join with --force or --voters");
  return ask_daemon(caller, SatelliteJoinRequest{*std::move(invitation), keeps_data});
}

}

std::unique_ptr<Operation> starling_forget(Caller caller, Request& request, Reply& reply) {
  ArgumentReader in{request.arguments, 2};
  const auto& member = in.next();
  const bool is_expulsion = in.accept("expel");
  if (!in.finish()) return refuse(reply, "ERR usage: STARLING FORGET NODE [EXPEL]");
  return std::make_unique<TextOperation>(
      caller, [member, is_expulsion](World& world, node::ReplyTo reply_to) {
        world.submit(node::LocalForget{std::move(reply_to), member, is_expulsion});
      });
}

std::unique_ptr<Operation> starling_leave(Caller caller, Request& request, Reply& reply) {
  constexpr std::uint64_t day_ms = 24 * 60 * 60 * 1000;
  const auto& word = request.arguments[2];
  if (core::equals_ignoring_case(word, "status")) {
    reply.bulk(reports::leave_json(caller.service.world.status()));
    return nullptr;
  }
  const auto ms = parse_unsigned(word).value_or(0);
  if (ms == 0 || ms > day_ms)
    return refuse(reply, "ERR usage: STARLING LEAVE TIMEOUT (1 to 86400000 ms), or STATUS");
  return std::make_unique<LeaveOperation>(caller, std::chrono::milliseconds{ms});
}

std::unique_ptr<Operation> starling_clock(Caller caller, Request& request, Reply& reply) {
  const auto& words = request.arguments;
  if (!core::equals_ignoring_case(words[2], "follow")) {
    return refuse(reply, "ERR usage: STARLING CLOCK FOLLOW MEMBER");
  }
  return std::make_unique<TextOperation>(
      caller, [member = words[3]](World& world, node::ReplyTo reply_to) {
        world.submit(node::LocalFollowClock{std::move(reply_to), member});
      });
}

std::unique_ptr<Operation> starling_invite(Caller caller, Request& request, Reply& reply) {
  const auto wanted = invitation_request_of(request);
  if (!wanted) {
    return refuse(reply,
                  "ERR usage: STARLING INVITE [USES 1 to 4096] [SECONDS 1 to 2592000], or LIST, or "
                  "REVOKE id");
  }
  return ask_daemon(caller, *wanted);
}

std::unique_ptr<Operation> starling_token(Caller caller, Request& request, Reply& reply) {
  ArgumentReader in{request.arguments, 2};
  TokenCommand command;
  if (in.accept_last("add", 1)) {
    command = {.act = TokenCommand::Act::add, .token = in.next()};
  } else if (in.accept_last("revoke", 1)) {
    const auto id = core::from_hex(in.next());
    if (!id) return refuse(reply, "ERR invalid token id: expected 16 hexadecimal digits");
    command = {.act = TokenCommand::Act::revoke, .id = *id};
  } else if (!in.accept_last("list")) {
    return refuse(reply, "ERR usage: STARLING TOKEN ADD token, or LIST, or REVOKE id");
  }
  return ask_daemon(caller, command);
}

std::unique_ptr<Operation> starling_join(Caller caller, Request& request, Reply& reply) {
  if (identity::SatelliteInvitation::is_one(request.arguments[2]))
    return join_as_satellite(caller, request, reply);
  ArgumentReader in{request.arguments, 3};
  JoinOptions options;
  options.keeps_data = in.accept("keepdata");
  options.is_forced = in.accept("force");
  if (in.accept("voters")) {
    const auto& hash = in.next();
    if (!is_decision_hash(hash, policy::safe_hash_digits))
      return refuse(reply,
                    "ERR --voters requires at least 32 digits of the hash; to see it, run starling "
                    "policy voters on a member");
    options.decision = hash;
  }
  auto invitation = identity::parse_invitation(request.arguments[2]);
  if (!invitation) return refuse(reply, "ERR " + invitation.error().detail);
  if (!in.finish())
    return refuse(reply, "ERR usage: STARLING JOIN INVITATION [KEEPDATA] [FORCE] [VOTERS hash]");
  return ask_daemon(caller, JoinRequest{*std::move(invitation), options});
}

std::unique_ptr<Operation> starling_rotatekey(Caller caller, Request&, Reply&) {
  return ask_daemon(caller, KeyRotation{});
}

void starling_precedents(Caller caller, const Request&, Reply& reply) {
  const auto& world = caller.service.world;
  const auto status = world.status();
  reply.bulk(reports::precedents_json(world.documents(), status, status.hlc.ms()));
}

std::unique_ptr<Operation> starling_precedent(Caller caller, Request& request, Reply& reply) {
  const auto& words = request.arguments;
  const auto& world = caller.service.world;
  const bool drafts = core::equals_ignoring_case(words[2], "draft");
  auto order = policy::Action::approve;
  auto text = words[3];
  if (drafts || core::equals_ignoring_case(words[2], "add")) {
    const auto precedent = precedent_of(request, world.status());
    if (!precedent) return refuse(reply, "ERR " + precedent.error());
    text = reports::precedent_text(*precedent);
    if (drafts) {
      reply.bulk(text);
      return nullptr;
    }
  } else if (core::equals_ignoring_case(words[2], "revoke") && words.size() == 4) {
    order = policy::Action::revoke;
  } else {
    return refuse(reply, precedent_usage);
  }
  return ask_daemon(caller, DocumentRequest{order, std::move(text)});
}

std::unique_ptr<Operation> starling_specify(Caller caller, Request& request, Reply& reply) {
  ArgumentReader in{request.arguments, 2};
  const auto order = [&](policy::Action action) {
    return ask_daemon(caller, DocumentRequest{action, in.next()});
  };
  if (in.accept("test")) return order(policy::Action::test);
  if (in.accept("apply")) return order(policy::Action::apply);
  if (in.accept("remove")) return order(policy::Action::remove);
  return refuse(reply, "ERR usage: STARLING SPECIFY TEST|APPLY DOCUMENT, or REMOVE ID");
}

std::unique_ptr<Operation> starling_report(Caller caller, Request& request, Reply& reply) {
  constexpr std::uint64_t day = 24 * 60;
  ArgumentReader in{request.arguments, 2};
  const auto minutes = in.has_more() ? in.number(1, 30 * day) : day;
  const bool is_full = in.accept("full");
  if (!in.finish()) return refuse(reply, "ERR usage: STARLING REPORT [MINUTES, 1 to 43200 [FULL]]");
  ReportRequest report{minutes, is_full};
  if (const auto& verified = caller.session.verification; verified && verified->cursor == 0)
    report.verification = reports::verification_json(verified->totals, verified->at);
  return ask_daemon(caller, std::move(report));
}

std::unique_ptr<Operation> starling_meet(Caller caller, Request& request, Reply& reply) {
  const auto& address = request.arguments[2];
  // An invitation also ends in HOST:PORT. As an address, it would be logged and sent to DNS.
  const bool is_address = address.contains(':') && !address.contains('@');
  if (address.size() > core::limits::address_bytes_max || !is_address) {
    return refuse(
        reply,
        "ERR invalid address: expected the HOST:PORT on which the other node listens for peers");
  }
  return std::make_unique<TextOperation>(caller, [address](World& world, node::ReplyTo reply_to) {
    world.submit(node::LocalMeet{std::move(reply_to), address});
  });
}

std::unique_ptr<Operation> starling_backup(Caller caller, Request& request, Reply& reply) {
  // Without a directory, the caller copies the backup itself.
  const auto folder = request.arguments.size() > 2 ? request.arguments[2] : core::Bytes{};
  if (request.arguments.size() > 3 || (!folder.empty() && !folder.starts_with('/'))) {
    return refuse(reply,
                  "ERR a backup needs an absolute path to a directory that does not exist yet");
  }
  caller.session.needs_cancel = true;
  return ask_daemon(caller, BackupRequest{folder});
}

Rows membership_rows() {
  return {
      {"starling|specify", 4, flags_administers, no_keys, "starling", "0.1.0",
       "Manages the fleet's specifications: TEST document, APPLY document, or REMOVE id.",
       starling_specify},
      {"starling|report", -2, flag_readonly | flags_steps | flag_loading, no_keys, "starling",
       "0.1.0",
       "Returns a signed report of what this node observed in the last MINUTES (default: one day). "
       "FULL adds anchors and decisions.",
       starling_report},
      {"starling|precedents", 2, flags_tells, no_keys, "starling", "0.1.0",
       "Returns the fleet's conflict rules, their history and any suggested rules, as JSON.",
       starling_precedents},
      {"starling|precedent", -4, flags_administers, no_keys, "starling", "0.1.0",
       "Manages conflict rules: DRAFT or ADD rule PREFIX p [PREFER member]... [AFTER key] [UNTIL "
       "ms], or REVOKE id.",
       starling_precedent},
      {"starling|clock", 4, flags_administers | flag_loading, no_keys, "starling", "0.4.0",
       "FOLLOW MEMBER: adopts the time of a member whose clock disagrees with this node's.",
       starling_clock},
      {"starling|forget", -3, flags_administers | flag_loading, no_keys, "starling", "0.1.0",
       "NODE [EXPEL]: permanently removes a member from the cluster. EXPEL removes it even if it "
       "is alive.",
       starling_forget},
      {"starling|leave", 3, flags_administers | flag_loading, no_keys, "starling", "0.4.0",
       "TIMEOUT in ms: starts handing over this node's data and leaving the cluster. STATUS: "
       "changes nothing. Both return the progress as JSON.",
       starling_leave},
      {"starling|invite", -2, flags_administers | flag_loading, no_keys, "starling", "0.1.0",
       "[USES n] [SECONDS s]: creates an invitation to join this cluster. LIST: returns this "
       "node's invitations as JSON. REVOKE id: revokes an invitation.",
       starling_invite},
      {"starling|token", -3, flags_administers | flag_loading, no_keys, "starling", "0.4.0",
       "ADD token: allows hosts to join with this token. LIST: returns the cluster's join tokens "
       "as JSON. REVOKE id: revokes a token on all members.",
       starling_token},
      {"starling|join", -3, flags_administers | flag_loading, no_keys, "starling", "0.1.0",
       "INVITATION [KEEPDATA] [FORCE] [VOTERS hash]: joins the cluster that issued the invitation.",
       starling_join},
      {"starling|rotatekey", 2, flags_administers | flag_loading, no_keys, "starling", "0.1.0",
       "Replaces the key that this node uses to authenticate to its peers.", starling_rotatekey},
      {"starling|meet", 3, flags_administers | flag_loading, no_keys, "starling", "0.1.0",
       "HOST:PORT: connects to the node at this address.", starling_meet},
      {"starling|backup", -2, flags_administers, no_keys, "starling", "0.1.0",
       "[DIRECTORY]: copies the store into a new directory and returns its path. Without "
       "DIRECTORY, the copy is removed when the connection closes.",
       starling_backup},
  };
}

}
