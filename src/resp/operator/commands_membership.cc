// STARLING CLOCK, FORGET, INVITE, TOKEN, JOIN, LEAVE, MEET, SPECIFY, PRECEDENT, REPORT and BACKUP:
// an operator's commands, which reply with a text.

#include <algorithm>
#include <chrono>
#include <expected>
#include <iterator>
#include <string>
#include <utility>

#include "core/limits.h"
#include "identity/invitation.h"
#include "reports/membership_json.h"
#include "reports/precedent_json.h"
#include "reports/report_json.h"
#include "resp/dispatch/commands.h"
#include "resp/dispatch/operations.h"
#include "resp/operator/text_operation.h"
#include "resp/operator/vote_operation.h"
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
  for (std::size_t at = 4; at < words.size(); at += 2) {
    if (at + 1 == words.size()) return std::unexpected("a value is missing after " + words[at]);
    const auto& value = words[at + 1];
    if (core::equals_ignoring_case(words[at], "prefix")) {
      precedent.prefix = value;
      has_prefix = true;
    } else if (core::equals_ignoring_case(words[at], "after")) {
      precedent.after = value;
    } else if (core::equals_ignoring_case(words[at], "prefer")) {
      const auto node = STARLING_TRY(preferred_node(value, status));
      precedent.rule.preferred.push_back(node);
    } else if (const auto ms = parse_unsigned(value);
               ms && core::equals_ignoring_case(words[at], "until")) {
      precedent.until_ms = *ms;
    } else {
      return std::unexpected("unknown option " + words[at]);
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
  const auto& words = request.arguments;
  const auto is = [&](std::size_t at, core::BytesView word) {
    return core::equals_ignoring_case(words[at], word);
  };
  if (words.size() == 3 && is(2, "list")) return InvitationRequest{.act = Act::list};
  if (words.size() == 4 && is(2, "revoke")) {
    const auto whole = identity::parse_invitation(words[3]);
    const auto id = whole ? identity::id_of_pass(whole->pass) : core::from_hex(words[3]);
    if (!id) return std::nullopt;
    return InvitationRequest{.act = Act::revoke, .id = *id};
  }
  InvitationRequest wanted;
  for (std::size_t at = 2; at < words.size(); at += 2) {
    const auto number = at + 1 < words.size() ? parse_unsigned(words[at + 1]).value_or(0) : 0;
    if (is(at, "uses") && number > 0 && number <= identity::passes_uses_max) {
      wanted.uses = static_cast<std::uint16_t>(number);
    } else if (is(at, "seconds") && number > 0 && number <= seconds_max) {
      wanted.valid_for = std::chrono::seconds{number};
    } else {
      return std::nullopt;
    }
  }
  return wanted;
}

}

std::unique_ptr<Operation> starling_forget(Caller caller, Request& request, Reply& reply) {
  const auto& words = request.arguments;
  const bool is_expulsion = words.size() == 4 && core::equals_ignoring_case(words[3], "expel");
  if (words.size() > 3 && !is_expulsion) {
    return refuse(reply, "ERR usage: STARLING FORGET NODE [EXPEL]");
  }
  return std::make_unique<TextOperation>(
      caller, [member = words[2], is_expulsion](World& world, node::ReplyTo reply_to) {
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
  return std::make_unique<TextOperation>(caller, *wanted);
}

std::unique_ptr<Operation> starling_token(Caller caller, Request& request, Reply& reply) {
  const auto& words = request.arguments;
  const auto is = [&](core::BytesView action, std::size_t count) {
    return words.size() == count && core::equals_ignoring_case(words[2], action);
  };
  TokenCommand command;
  if (is("add", 4)) {
    command = {.act = TokenCommand::Act::add, .token = words[3]};
  } else if (is("revoke", 4)) {
    const auto id = core::from_hex(words[3]);
    if (!id) return refuse(reply, "ERR invalid token id: expected 16 hexadecimal digits");
    command = {.act = TokenCommand::Act::revoke, .id = *id};
  } else if (!is("list", 3)) {
    return refuse(reply, "ERR usage: STARLING TOKEN ADD token, or LIST, or REVOKE id");
  }
  return std::make_unique<TextOperation>(caller, command);
}

std::unique_ptr<Operation> starling_join(Caller caller, Request& request, Reply& reply) {
  const auto& words = request.arguments;
  JoinOptions options;
  std::size_t known = 3;
  const auto takes = [&](std::string_view word) {
    const bool is_next = known < words.size() && core::equals_ignoring_case(words[known], word);
    if (is_next) ++known;
    return is_next;
  };
  options.keeps_data = takes("keepdata");
  options.is_forced = takes("force");
  if (takes("voters")) {
    if (known == words.size() || !is_decision_hash(words[known], policy::safe_hash_digits))
      return refuse(reply,
                    "ERR --voters requires at least 32 digits of the hash; to see it, run starling "
                    "policy voters on a member");
    options.decision = words[known++];
  }
  auto invitation = identity::parse_invitation(words[2]);
  if (!invitation || words.size() > known) {
    return refuse(
        reply,
        "ERR " + (invitation ? "usage: STARLING JOIN INVITATION [KEEPDATA] [FORCE] [VOTERS hash]"
                             : invitation.error().detail));
  }
  return std::make_unique<TextOperation>(caller, JoinRequest{*std::move(invitation), options});
}

std::unique_ptr<Operation> starling_rotatekey(Caller caller, Request&, Reply&) {
  return std::make_unique<TextOperation>(caller, KeyRotation{});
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
  return std::make_unique<TextOperation>(caller, DocumentRequest{order, std::move(text)});
}

std::unique_ptr<Operation> starling_specify(Caller caller, Request& request, Reply& reply) {
  constexpr std::pair<std::string_view, policy::Action> orders[] = {
      {"test", policy::Action::test},
      {"apply", policy::Action::apply},
      {"remove", policy::Action::remove}};
  const auto* const order = std::ranges::find_if(orders, [&](const auto& one) {
    return core::equals_ignoring_case(request.arguments[2], one.first);
  });
  if (order == std::end(orders)) {
    return refuse(reply, "ERR usage: STARLING SPECIFY TEST|APPLY DOCUMENT, or REMOVE ID");
  }
  return std::make_unique<TextOperation>(caller,
                                         DocumentRequest{order->second, request.arguments[3]});
}

std::unique_ptr<Operation> starling_report(Caller caller, Request& request, Reply& reply) {
  constexpr std::uint64_t day = 24 * 60;
  const auto& words = request.arguments;
  const auto minutes = words.size() == 2 ? day : parse_unsigned(words[2]).value_or(0);
  const bool is_full = words.size() == 4 && core::equals_ignoring_case(words[3], "full");
  if (minutes == 0 || minutes > 30 * day || (words.size() > 3 && !is_full)) {
    return refuse(reply, "ERR usage: STARLING REPORT [MINUTES, 1 to 43200 [FULL]]");
  }
  ReportRequest report{minutes, is_full};
  if (const auto& verified = caller.session.verification; verified && verified->cursor == 0)
    report.verification = reports::verification_json(verified->totals, verified->at);
  return std::make_unique<TextOperation>(caller, std::move(report));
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
  return std::make_unique<TextOperation>(caller, BackupRequest{folder});
}

Rows membership_rows() {
  return {
      {"starling|specify", 4, flag_admin | flag_operator | flags_steps, no_keys, "starling",
       "0.1.0", "Manages the fleet's specifications: TEST document, APPLY document, or REMOVE id.",
       starling_specify},
      {"starling|report", -2, flag_readonly | flags_steps | flag_loading, no_keys, "starling",
       "0.1.0",
       "Returns a signed report of what this node observed in the last MINUTES (default: one day). "
       "FULL adds anchors and decisions.",
       starling_report},
      {"starling|precedents", 2, flags_tells, no_keys, "starling", "0.1.0",
       "Returns the fleet's conflict rules, their history and any suggested rules, as JSON.",
       starling_precedents},
      {"starling|precedent", -4, flag_admin | flag_operator | flags_steps, no_keys, "starling",
       "0.1.0",
       "Manages conflict rules: DRAFT or ADD rule PREFIX p [PREFER member]... [AFTER key] [UNTIL "
       "ms], or REVOKE id.",
       starling_precedent},
      {"starling|clock", 4, flag_admin | flag_operator | flag_loading | flags_steps, no_keys,
       "starling", "0.4.0",
       "FOLLOW MEMBER: adopts the time of a member whose clock disagrees with this node's.",
       starling_clock},
      {"starling|forget", -3, flag_admin | flag_operator | flags_steps | flag_loading, no_keys,
       "starling", "0.1.0",
       "NODE [EXPEL]: permanently removes a member from the cluster. EXPEL removes it even if it "
       "is alive.",
       starling_forget},
      {"starling|leave", 3, flag_admin | flag_operator | flags_steps | flag_loading, no_keys,
       "starling", "0.4.0",
       "TIMEOUT in ms: starts handing over this node's data and leaving the cluster. STATUS: "
       "changes nothing. Both return the progress as JSON.",
       starling_leave},
      {"starling|invite", -2, flag_admin | flag_operator | flags_steps | flag_loading, no_keys,
       "starling", "0.1.0",
       "[USES n] [SECONDS s]: creates an invitation to join this cluster. LIST: returns this "
       "node's invitations as JSON. REVOKE id: revokes an invitation.",
       starling_invite},
      {"starling|token", -3, flag_admin | flag_operator | flags_steps | flag_loading, no_keys,
       "starling", "0.4.0",
       "ADD token: allows hosts to join with this token. LIST: returns the cluster's join tokens "
       "as JSON. REVOKE id: revokes a token on all members.",
       starling_token},
      {"starling|join", -3, flag_admin | flag_operator | flags_steps | flag_loading, no_keys,
       "starling", "0.1.0",
       "INVITATION [KEEPDATA] [FORCE] [VOTERS hash]: joins the cluster that issued the invitation.",
       starling_join},
      {"starling|rotatekey", 2, flag_admin | flag_operator | flags_steps | flag_loading, no_keys,
       "starling", "0.1.0", "Replaces the key that this node uses to authenticate to its peers.",
       starling_rotatekey},
      {"starling|meet", 3, flag_admin | flag_operator | flags_steps | flag_loading, no_keys,
       "starling", "0.1.0", "HOST:PORT: connects to the node at this address.", starling_meet},
      {"starling|backup", -2, flag_admin | flag_operator | flags_steps, no_keys, "starling",
       "0.1.0",
       "[DIRECTORY]: copies the store into a new directory and returns its path. Without "
       "DIRECTORY, the copy is removed when the connection closes.",
       starling_backup},
  };
}

}
