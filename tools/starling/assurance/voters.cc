// voters and approve: who decides about the rules of the fleet, and the signatures of people.

#include <algorithm>
#include <sstream>
#include <thread>

#include "tools/starling/client/ask.h"
#include "tools/starling/client/consent.h"
#include "tools/starling/commands/commands.h"

namespace starling::cli {
namespace {

struct Voters {
  bool is_plan = false;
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

std::string weights_text(const Json& weights) {
  const auto total = number_field(weights, "total");
  const auto quorum = number_field(weights, "quorum");
  const auto approval = number_field(weights, "approval");
  return "total weight " + grouped(total) + ": approval by people needs " + grouped(approval) +
         ", a decision needs " + grouped(quorum) + "; up to " + grouped(total - quorum) +
         " may be offline and up to " + grouped(approval - 1) + " may be dishonest";
}

Exit show_voter_plan(const Json& plan, Output& output) {
  std::vector<std::vector<std::string>> rows;
  for (const auto& voter : part(plan, "voters")) {
    rows.push_back({escaped(text_field(voter, "name")), escaped(text_field(voter, "site")),
                    share_text(part(voter, "in_order")), grouped(number_field(voter, "minutes")),
                    grouped(number_field(voter, "weight"))});
  }
  if (!output.is_json())
    output.table({"VOTER", "SITE", "HEALTHY, 7 DAYS", "MINUTES SEEN", "WEIGHT"}, rows);
  if (rows.size() < 3) {
    output.note("voting requires at least 3 live members");
    output.next("starling members");
    return Exit::no;
  }
  output.note(weights_text(part(plan, "weights")));
  output.next("starling policy voters propose");
  return Exit::yes;
}

void show_decision(const Json& decision, Output& output) {
  output.line(escaped(text_field(decision, "text")));
  output.line("hash " + escaped(text_field(decision, "hash")));
  std::vector<std::vector<std::string>> rows;
  for (const auto& voter : part(decision, "voters")) {
    rows.push_back(
        {escaped(text_field(voter, "name")), escaped(text_field(voter, "key").substr(0, 16)),
         grouped(number_field(voter, "weight")), is_true(voter, "alive") ? "alive" : "offline",
         escaped(text_field(voter, "signed"))});
  }
  std::ranges::sort(rows);
  output.table({"VOTER", "KEY", "WEIGHT", "STATE", "SIGNED"}, rows);
  output.note(weights_text(part(decision, "weights")));
  for (const auto& command : part(decision, "guarded")) {
    if (command.is_string()) output.line("guarded: " + escaped(command.get<std::string>()));
  }
  for (const auto& permit : part(decision, "permits")) {
    output.line(
        "permit: " + escaped(text_field(permit, "command") + " on " + text_field(permit, "on")) +
        ", until " + moment_word(number_field(permit, "until_ms")));
  }
}

Exit show_voters(const Json& voters, Output& output) {
  const auto& decision = part(voters, "decision");
  if (!output.is_json()) {
    decision.is_object()
        ? show_decision(decision, output)
        : output.line("this node does not trust any decision, so any member can change its rules");
    for (const auto& proposal : part(voters, "proposals"))
      output.line(escaped(text_field(proposal, "text")));
    if (!decision.is_object() && part(voters, "proposals").empty())
      output.next("starling policy voters plan");
  }
  return decision.is_object() ? Exit::yes : Exit::no;
}

// Both texts in full: they come from another member, and may be too long for a line diff.
void show_proposed_changes(const Json& proposal, Output& output) {
  const auto print = [&](const std::string& line) {
    output.is_json() ? output.note(line) : output.line(line);
  };
  if (is_true(proposal, "first"))
    print(
        "this is a first decision: no earlier voters need to agree, and it must be trusted "
        "manually on each member");
  for (const auto& change : part(proposal, "changes")) {
    print(escaped(text_field(change, "topic")) + ":");
    for (const auto& [side, sign] : {std::pair{"before", "- "}, std::pair{"after", "+ "}}) {
      std::istringstream text{text_field(change, side)};
      for (std::string line; std::getline(text, line);) print(sign + escaped(line));
    }
  }
}

// Once enough people have approved, the other voters sign within seconds.
Outcome<Exit> await_quorum(const std::string& hash, Context context) {
  const auto deadline = std::chrono::steady_clock::now() + quorum_timeout;
  for (;; std::this_thread::sleep_for(quorum_poll)) {
    const auto asked = STARLING_TRY(ask_for_object(context.access, {"STARLING", "VOTERS", hash}));
    const bool is_waiting = text_field(asked.object, "state") == "approved";
    if (is_waiting && std::chrono::steady_clock::now() < deadline) continue;
    auto text = escaped(text_field(asked.object, "text"));
    for (const auto& one : part(asked.object, "refusals"))
      text +=
          "\n" + escaped(text_field(one, "name") + " has not signed: " + text_field(one, "why"));
    context.output.line(context.output.is_json() ? asked.text : text);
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
  const auto reply = STARLING_TRY(ask(context.access, words));
  show_if_proposal(reply.text, context.output);
  return Exit::yes;
}

Outcome<Exit> trust_decision(const Approve& command, Context context) {
  std::vector<std::string> words{"STARLING", "TRUST", command.hash};
  if (command.is_forced) words.emplace_back("FORCE");
  return carry_out(context, words, "trust", "starling policy voters", command.hash);
}

Outcome<Exit> run(const Voters& command, Context context) {
  const bool plans = command.is_plan;
  std::vector<std::string> words{"STARLING", "VOTERS"};
  if (plans) words.emplace_back("PLAN");
  const auto asked = STARLING_TRY(ask_for_object(context.access, words));
  if (context.output.is_json()) context.output.line(asked.text);
  return plans ? show_voter_plan(asked.object, context.output)
               : show_voters(asked.object, context.output);
}

Outcome<Exit> run(const Approve& command, Context context) {
  const auto asked =
      STARLING_TRY(ask_for_object(context.access, {"STARLING", "VOTERS", command.hash}));
  const auto hash = text_field(asked.object, "hash");
  if (text_field(asked.object, "state") == "in force") return await_quorum(hash, context);
  show_proposed_changes(asked.object, context.output);
  context.output.flush();
  const auto is_meant = STARLING_TRY(
      agreed(command.has_yes,
             "This signs decision " + grouped(number_field(asked.object, "number")) +
                 ". A signature cannot be withdrawn.",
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
  auto& options = command.runs<Voters>(run);
  options.is_plan = false;
  return command;
}

Command declare_voters_plan() {
  Command command{"plan", "Suggest voters and weights, based on the last week", R"(
  starling policy voters plan

Changes nothing. Exits with 1 if there are too few members.
)"};
  auto& options = command.runs<Voters>(run);
  options.is_plan = true;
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

bool show_if_proposal(const std::string& reply, Output& output) {
  if (!reply.contains(") is proposed ")) return false;
  output.line(output.is_json() ? Json{{"type", "proposal"},
                                      {"hash", reply.substr(reply.rfind(' ') + 1)},
                                      {"text", reply}}
                                     .dump()
                               : escaped(reply));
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
