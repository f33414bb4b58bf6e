// voters and approve: who decides about the rules of the fleet, and the signatures of people.

#include <fmt/core.h>

#include <algorithm>
#include <functional>
#include <thread>

#include "api/votes.h"
#include "text/words.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/client/consent.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct Voters {
  std::vector<std::string> words;  // The voters to propose.
  std::vector<std::string> guarded;
  std::string permit;
  std::string permit_on;
  bool is_anew = false;
};

struct Approve {
  std::string hash;
  bool has_yes = false;
  bool is_forced = false;
};

constexpr Milliseconds quorum_timeout{6'000};
constexpr Milliseconds quorum_poll{100};

// How many voters have at most the weight `limit` together, even if they are the heaviest ones.
std::size_t voters_within(std::vector<std::uint64_t> voter_weights, std::uint64_t limit) {
  std::ranges::sort(voter_weights, std::ranges::greater{});
  std::size_t count = 0;
  for (const auto weight : voter_weights) {
    if (weight > limit) break;
    limit -= weight;
    ++count;
  }
  return count;
}

void show_thresholds(const api::VoteWeights& weights,
                     const std::vector<std::uint64_t>& voter_weights, Output& output) {
  output.note(fmt::format(
      "total weight {}: approval by people needs a weight of {}, and a decision needs a weight "
      "of {}",
      grouped(weights.total), grouped(weights.approval), grouped(weights.quorum)));
  const auto voters = voter_weights.size();
  if (const auto offline = voters_within(voter_weights, weights.total - weights.quorum)) {
    output.note(fmt::format("any {} of the {} voters may be offline", offline, voters));
  } else {
    output.note("a single offline voter can be enough to block decisions");
  }
  if (const auto dishonest = voters_within(voter_weights, weights.approval - 1)) {
    output.note(fmt::format("any {} of the {} voters may be dishonest", dishonest, voters));
  } else {
    output.note("a single dishonest voter can be enough to break the guarantees of a vote");
  }
}

Outcome<Exit> show_voter_plan(Context context) {
  auto& output = context.output;
  const auto plan =
      STARLING_TRY(call<api::VoterPlan>(context.access, {"STARLING", "VOTERS", "PLAN"}));
  std::vector<std::vector<std::string>> rows;
  std::vector<std::uint64_t> voter_weights;
  for (const auto& voter : plan.voters) {
    voter_weights.push_back(voter.weight);
    rows.push_back({escaped(voter.name), escaped(voter.site), share_text(voter.in_order),
                    grouped(voter.minutes), grouped(voter.weight)});
  }
  if (!output.printed_json(plan.line))
    output.table({"VOTER", "SITE", "HEALTHY, 7 DAYS", "MINUTES SEEN", "WEIGHT"}, rows);
  if (rows.size() < 3) {
    output.note("voting requires at least 3 live members");
    output.next("starling members");
    return Exit::no;
  }
  show_thresholds(plan.weights, voter_weights, output);
  output.next("starling policy voters propose");
  return Exit::yes;
}

void show_decision(const api::DecisionInForce& in_force, Output& output) {
  const auto& decision = in_force.proposal.decision;
  output.line(escaped(in_force.proposal.text));
  output.line("hash " + escaped(decision.hash));
  std::vector<std::vector<std::string>> rows;
  std::vector<std::uint64_t> voter_weights;
  for (const auto& voter : decision.voters) {
    voter_weights.push_back(voter.weight);
    rows.push_back({escaped(voter.name), escaped(voter.key.substr(0, 16)), grouped(voter.weight),
                    voter.alive ? "alive" : "offline", escaped(voter.signed_)});
  }
  std::ranges::sort(rows);
  output.table({"VOTER", "KEY", "WEIGHT", "STATE", "SIGNED"}, rows);
  show_thresholds(decision.weights, voter_weights, output);
  for (const auto& command : in_force.guarded) output.line("guarded: " + escaped(command));
  for (const auto& permit : in_force.permits) {
    output.line(fmt::format("permit: {} on {}, until {}", escaped(permit.command),
                            escaped(permit.on), moment_word(permit.until_ms)));
  }
}

Outcome<Exit> show_voters(Context context) {
  auto& output = context.output;
  const auto voters = STARLING_TRY(call<api::Voters>(context.access, {"STARLING", "VOTERS"}));
  if (!output.printed_json(voters.line)) {
    voters.decision
        ? show_decision(*voters.decision, output)
        : output.line("this node does not trust any decision, so any member can change its rules");
    for (const auto& proposal : voters.proposals) output.line(escaped(proposal.text));
    if (!voters.decision && voters.proposals.empty()) output.next("starling policy voters plan");
  }
  return voters.decision ? Exit::yes : Exit::no;
}

// Both texts in full: they come from another member, and may be too long for a line diff.
void show_proposed_changes(const api::ProposalDetails& details, Output& output) {
  const auto print = [&](const std::string& line) {
    output.is_json() ? output.note(line) : output.line(line);
  };
  if (details.proposal.decision.first)
    print(
        "this is a first decision: no earlier voters need to agree, and it must be trusted "
        "manually on each member");
  for (const auto& change : details.changes) {
    print(escaped(change.topic) + ":");
    for (const auto& [side, sign] :
         {std::pair{change.before, "- "}, std::pair{change.after, "+ "}}) {
      for (const auto line : text::split(side, '\n')) print(sign + escaped(line));
    }
  }
}

// Once enough people have approved, the other voters sign within seconds.
Outcome<Exit> await_quorum(const std::string& hash, Context context) {
  const auto deadline = std::chrono::steady_clock::now() + quorum_timeout;
  for (;; std::this_thread::sleep_for(quorum_poll)) {
    const auto asked =
        STARLING_TRY(call<api::ProposalDetails>(context.access, {"STARLING", "VOTERS", hash}));
    const bool is_waiting = asked.proposal.state == api::ProposalState::approved;
    if (is_waiting && std::chrono::steady_clock::now() < deadline) continue;
    auto text = escaped(asked.proposal.text);
    for (const auto& one : asked.refusals)
      text += fmt::format("\n{} has not signed: {}", escaped(one.name), escaped(one.why));
    context.output.line(context.output.is_json() ? asked.line : text);
    if (is_waiting) context.output.next("starling policy voters");
    return is_waiting ? Exit::no : Exit::yes;
  }
}

Outcome<Exit> propose_voters(const Voters& command, Context context) {
  std::vector<std::string> words{"STARLING", "PROPOSE"};
  for (const auto& voter : command.words) words.insert(words.end(), {"VOTER", voter});
  for (const auto& name : command.guarded) words.insert(words.end(), {"GUARD", name});
  if (!command.permit.empty()) words.insert(words.end(), {"PERMIT", command.permit});
  if (!command.permit_on.empty()) words.insert(words.end(), {"ON", command.permit_on});
  if (command.is_anew) words.emplace_back("STARTOVER");
  const auto reply = STARLING_TRY(ask_with_code(context.access, words));
  show_if_proposal(reply, context.output);
  return Exit::yes;
}

Outcome<Exit> trust_decision(const Approve& command, Context context) {
  std::vector<std::string> words{"STARLING", "TRUST", command.hash};
  if (command.is_forced) words.emplace_back("FORCE");
  return carry_out(context, words, "trust", "starling policy voters", command.hash);
}

Outcome<Exit> run(const Approve& command, Context context) {
  const auto asked = STARLING_TRY(
      call<api::ProposalDetails>(context.access, {"STARLING", "VOTERS", command.hash}));
  const auto& hash = asked.proposal.decision.hash;
  if (asked.proposal.state == api::ProposalState::in_force) return await_quorum(hash, context);
  show_proposed_changes(asked, context.output);
  context.output.flush();
  const auto is_meant = STARLING_TRY(
      agreed(command.has_yes,
             fmt::format("This signs decision {}. A signature cannot be withdrawn.",
                         grouped(asked.proposal.decision.number)),
             "starling policy approve " + escaped(hash) + (command.is_forced ? " --force" : "")));
  if (!is_meant) return Exit::no;
  // With --yes nobody has read the changes, so the typed digits alone must name the decision.
  std::vector<std::string> words{"STARLING", "APPROVE", command.has_yes ? command.hash : hash};
  if (command.is_forced) words.emplace_back("FORCE");
  STARLING_TRY(ask(context.access, words));
  return await_quorum(hash, context);
}

Command declare_voters_list() {
  Command command{"list", "Show the current decision and any open proposals", R"(
  starling policy voters list

Exits with 1 if this node does not trust any decision.
)"};
  command.run = show_voters;
  return command;
}

Command declare_voters_plan() {
  Command command{"plan", "Suggest voters and weights, based on the last week", R"(
  starling policy voters plan

Changes nothing. Exits with 1 if there are too few members.
)"};
  command.run = show_voter_plan;
  return command;
}

Command declare_voters_propose() {
  Command command{"propose", "Propose voters, guarded commands or a permit", R"(
  starling policy voters propose  # the voters that "plan" suggests
  starling policy voters propose edge-a=1 edge-b=1 edge-c=1 edge-d=1
  starling policy voters propose --guard forget,invite
  starling policy voters propose --permit 'forget edge-e' --on edge-b
)"};
  auto& options = command.runs<Voters>(propose_voters);
  command.add("[VOTER...]", options.words, "3 to 15 voters, each as MEMBER or MEMBER=WEIGHT");
  auto& guarded = command.add("--guard COMMANDS", options.guarded,
                              "The full list of commands that require a permit");
  guarded.delimiter = ',';
  guarded.choices = {"adopt", "forget", "invite", "meet", "none"};
  command.add("--permit COMMAND", options.permit, "Allow this guarded command for one day");
  auto& on = command.add("--on MEMBER", options.permit_on,
                         "The member that gets the permit (default: this node)");
  on.needs = {"--permit"};
  command.add(
      "--start-over", options.is_anew,
      "Start over after losing the quorum; every member must trust the new decision manually");
  command.add("--anew", options.is_anew, "The name of --start-over in 0.3").is_hidden = true;
  return command;
}

Command declare_voters_trust() {
  Command command{"trust", "Make this node trust a decision", R"(
  starling policy voters trust HASH  # run once on every member
)"};
  auto& options = command.runs<Approve>(trust_decision);
  command.add("HASH", options.hash, "The hash of the decision, or none");
  command.add("--force", options.is_forced, "Accept an older decision, or none");
  return command;
}

}

bool show_if_proposal(const api::CodedText& reply, Output& output) {
  if (reply.code != api::Reason::proposed) return false;
  output.line(output.is_json()
                  ? Json{{"type", "proposal"}, {"hash", reply.detail}, {"text", reply.text}}.dump()
                  : escaped(reply.text));
  return true;
}

Command declare_voters() {
  Command command{"voters", "Require several people to approve changes to cluster-wide rules", R"(
  starling policy voters plan
  starling policy voters propose
  starling policy voters trust HASH

Once a cluster has voters, the commands policy spec, conflicts rules, kv max-ttl and history
erase only propose their changes, and exit with 1. Sign a proposal with starling policy approve.
)"};
  command.subcommands = {declare_voters_list(), declare_voters_plan(), declare_voters_propose(),
                         declare_voters_trust()};
  command.has_default = true;
  return command;
}

Command declare_approve() {
  Command command{"approve", "Review and sign a proposal on a voter", R"(
  starling policy approve c41f09aa  # shows the changes, then asks for confirmation

Once two people with a third of the total weight have signed, the other voters sign
automatically. Exits with 1 if enough people have signed, but too few of the other voters have.
)"};
  auto& options = command.runs<Approve>(run);
  command.add("HASH", options.hash, "At least 8 digits of the proposal's hash, or 32 with --yes");
  command.add("--force", options.is_forced,
              "Abandon the open proposal that this voter signed earlier");
  command.add_yes(options.has_yes);
  return command;
}

}
