// Decisions by vote (policy/voting.h).
//
//   STARLING VOTERS [PLAN | hash]
//   STARLING PROPOSE [VOTER member[=weight]]... [GUARD command|none]... [PERMIT command]
//                    [ON member] [STARTOVER]
//   STARLING APPROVE hash [FORCE]
//   STARLING TRUST hash|NONE [FORCE]

#include <algorithm>

#include "resp/dispatch/commands.h"
#include "resp/operator/decision_hash.h"
#include "resp/operator/text_operation.h"
#include "resp/protocol/argument_reader.h"
#include "resp/protocol/numbers.h"
#include "resp/protocol/texts.h"

namespace starling::resp::commands {
namespace {

using policy::VoteOrder;

constexpr std::size_t proposal_words_max = 128;
constexpr std::size_t proposal_word_bytes_max = 512;
constexpr auto unsafe_hash =
    "ERR specify at least 32 hexadecimal digits of the decision's hash, because a shorter prefix "
    "can be forged; see starling policy voters";

std::unique_ptr<Operation> starling_voters(Caller caller, Request& request, Reply& reply) {
  const auto& words = request.arguments;
  if (words.size() == 2) return ask_daemon(caller, VoteOrder{});
  if (words.size() > 3) return refuse(reply, texts::syntax);
  if (core::equals_ignoring_case(words[2], "plan"))
    return ask_daemon(caller, VoteOrder{VoteOrder::Act::plan});
  if (!is_decision_hash(words[2], policy::short_hash_digits)) {
    return refuse(reply,
                  "ERR specify at least 8 hexadecimal digits of the decision's hash; see starling "
                  "policy voters");
  }
  return ask_daemon(caller, VoteOrder{VoteOrder::Act::show, words[2]});
}

// Returns the error; empty: none.
core::BytesView add_to_proposal(VoteOrder& order, core::BytesView option,
                                const core::Bytes& value) {
  const auto is = [&](core::BytesView name) { return core::equals_ignoring_case(option, name); };
  if (value.empty() || value.size() > proposal_word_bytes_max) return texts::syntax;
  if (is("voter")) {
    const auto sign = value.find('=');
    auto& [member, weight] = order.voters.emplace_back(value.substr(0, sign), std::nullopt);
    if (sign != value.npos) weight = parse_unsigned(value.substr(sign + 1)).value_or(0);
  } else if (is("guard")) {
    if (!order.guarded) order.guarded.emplace();
    if (value == "none") return {};
    if (!std::ranges::contains(policy::guardable_commands, value))
      return "ERR only adopt, forget, invite and meet can be guarded";
    order.guarded->insert(value);
  } else if (is("permit")) {
    if (value != "adopt" && value != "invite" && !value.starts_with("forget ") &&
        !value.starts_with("meet ")) {
      return "ERR a permit must be for adopt, invite, 'forget MEMBER' or 'meet ADDRESS'";
    }
    order.permit = value;
  } else if (is("on")) {
    order.permit_on = value;
  } else {
    return texts::syntax;
  }
  return {};
}

std::unique_ptr<Operation> starling_propose(Caller caller, Request& request, Reply& reply) {
  const auto& words = request.arguments;
  VoteOrder order{.act = VoteOrder::Act::propose, .is_forced = words.size() % 2 == 1};
  if (words.size() > proposal_words_max)
    return refuse(reply, "ERR a voter list must have 3 to 15 voters");
  // ANEW is the spelling of release 0.3.
  if (order.is_forced && !core::equals_ignoring_case(words.back(), "startover") &&
      !core::equals_ignoring_case(words.back(), "anew"))
    return refuse(reply, texts::syntax);
  for (std::size_t at = 2; at + 1 < words.size(); at += 2) {
    const auto error = add_to_proposal(order, words[at], words[at + 1]);
    if (!error.empty()) return refuse(reply, error);
  }
  return ask_daemon(caller, std::move(order));
}

std::unique_ptr<Operation> starling_approve(Caller caller, Request& request, Reply& reply) {
  ArgumentReader in{request.arguments, 2};
  const auto& hash = in.next();
  const bool is_forced = in.accept("force");
  if (!in.finish()) return refuse(reply, in.error());
  if (!is_decision_hash(hash, policy::safe_hash_digits)) return refuse(reply, unsafe_hash);
  return ask_daemon(caller, VoteOrder{VoteOrder::Act::approve, hash, is_forced});
}

std::unique_ptr<Operation> starling_trust(Caller caller, Request& request, Reply& reply) {
  ArgumentReader in{request.arguments, 2};
  const bool is_none = in.accept("none");
  const auto hash = is_none ? "" : in.next();
  const bool is_forced = in.accept("force");
  if (!in.finish()) return refuse(reply, in.error());
  if (is_none && !is_forced)
    return refuse(reply,
                  "ERR this would allow any member to change this node's rules; to do it anyway, "
                  "pass --force");
  if (!is_none && !is_decision_hash(hash, policy::safe_hash_digits))
    return refuse(reply, unsafe_hash);
  return ask_daemon(caller, VoteOrder{VoteOrder::Act::trust, hash, is_forced});
}

}

Rows votes_rows() {
  return {
      {"starling|voters", -2, flags_administers | flag_loading, no_keys, "starling", "0.3.0",
       "Returns the current decision and the open proposals, as JSON. PLAN: suggests voters. HASH: "
       "shows what that proposal changes.",
       starling_voters},
      {"starling|propose", -2, flags_administers, no_keys, "starling", "0.3.0",
       "[VOTER member[=weight]]... [GUARD command]... [PERMIT command] [ON member] [STARTOVER]: "
       "proposes a decision and records your approval.",
       starling_propose},
      {"starling|approve", -3, flags_administers, no_keys, "starling", "0.3.0",
       "HASH [FORCE]: approves a proposal. FORCE approves it even if this voter has signed a "
       "competing one.",
       starling_approve},
      {"starling|trust", -3, flags_administers | flag_loading, no_keys, "starling", "0.3.0",
       "HASH or NONE, then [FORCE]: makes this node follow that decision and its successors.",
       starling_trust},
  };
}

}
