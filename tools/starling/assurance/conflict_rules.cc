// conflicts rules: the conflict rules of the fleet. Lists, adds and ends them, and shows what a new
// one would have decided differently.

#include <fmt/core.h>

#include <chrono>
#include <sstream>
#include <string>
#include <vector>

#include "api/keys.h"
#include "api/rules.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

std::string ruled_keys_text(std::uint64_t database, const api::Binary& prefix) {
  const auto shown = escaped(prefix.value_or(""));
  return (database == 0 ? "" : fmt::format("db{} ", database)) +
         (shown.empty() ? "(all keys)" : shown);
}

std::string state_text(const api::ConflictRule& rule) {
  if (rule.revoked_ms != 0) return "ended on " + date_text(rule.revoked_ms);
  if (!rule.in_force) return "ended on " + date_text(rule.until_ms);
  return rule.until_ms == 0 ? "in force" : "in force until " + date_text(rule.until_ms);
}

std::string rule_text(const api::ConflictRule& rule) {
  auto text = escaped(rule.rule);
  for (const auto& member : rule.prefer) text += " " + escaped(member);
  return text;
}

std::string command_for(const api::SuggestedRule& advice) {
  const auto rule = escaped(advice.rule);
  return fmt::format("starling {}conflicts rules add {} --prefix {}{}",
                     advice.database == 0 ? "" : fmt::format("--db {} ", advice.database),
                     rule.substr(0, rule.find(' ')), shell_word(advice.prefix.value_or("")),
                     rule.starts_with("prefer ") ? " --prefer " + rule.substr(7) : "");
}

Outcome<Exit> list(Context context) {
  const auto reply =
      STARLING_TRY(call<api::ConflictRules>(context.access, {"STARLING", "PRECEDENTS"}));
  if (context.output.printed_json(reply.line)) return Exit::yes;
  std::vector<std::vector<std::string>> rows;
  for (const auto& one : reply.rules) {
    rows.push_back({escaped(one.id), ruled_keys_text(one.database, one.prefix), rule_text(one),
                    state_text(one), date_text(one.approved_ms) + " on " + escaped(one.approved_on),
                    escaped(one.after.value_or(""))});
  }
  if (rows.empty()) {
    context.output.note("there are no conflict rules, so the latest of any concurrent writes wins");
  } else {
    context.output.table({"ID", "PREFIX", "RULE", "STATE", "APPROVED", "AFTER"}, rows);
  }
  for (const auto& one : reply.advice) {
    context.output.note(targeted(fmt::format(
        "in {} of {} conflicts under {} you chose the same value as \"{}\". To make that the rule, "
        "run: {}",
        one.hits, one.decisions, ruled_keys_text(one.database, one.prefix), escaped(one.rule),
        command_for(one))));
  }
  return Exit::yes;
}

std::vector<std::string> words_of(const char* act, const ConflictRule& command) {
  std::vector<std::string> words{"STARLING",   "PRECEDENT", act,
                                 command.word, "PREFIX",    command.prefix.value_or("")};
  for (const auto& member : command.preferred) words.insert(words.end(), {"PREFER", member});
  if (!command.after.empty()) words.insert(words.end(), {"AFTER", command.after});
  if (command.until_ms != 0) {
    words.insert(words.end(), {"UNTIL", std::to_string(command.until_ms)});
  }
  return words;
}

Outcome<Exit> test(const ConflictRule& command, Context context) {
  auto client = STARLING_TRY(Client::connect(context.access));
  const auto draft = STARLING_TRY(client.ask(words_of("DRAFT", command)));
  std::vector<std::vector<std::string>> rows;
  std::uint64_t tested = 0;
  std::uint64_t unknown = 0;
  std::string next;
  do {
    std::vector<std::string> words{"STARLING", "CONFLICTS", "TEST", draft.text};
    if (!next.empty()) words.insert(words.end(), {"AFTER", next});
    const auto reply = STARLING_TRY(client.ask(words));
    next.clear();
    for (const auto& element : reply.elements) {
      const auto json = api::parse_json(element.text);
      if (const auto summary = api::decode_line<api::ConflictSummary>(json)) {
        tested += summary->tested;
        unknown += summary->unknown;
      } else if (const auto conflict = api::decode_line<api::Conflict>(json)) {
        context.output.printed_json(element.text);
        const auto shown = [](const api::Binary& value) {
          return shortened(value.value_or("(a delete)"), key_columns_max);
        };
        rows.push_back({escaped(conflict->subject.key.value_or("")), shown(conflict->won_value),
                        shown(conflict->value)});
      } else {
        next = element.text;
      }
    }
  } while (!next.empty());
  const Json result{
      {"type", "summary"}, {"different", rows.size()}, {"tested", tested}, {"unknown", unknown}};
  if (context.output.printed_json(api::dump(result))) return Exit::yes;
  if (!rows.empty()) context.output.table({"KEY", "LATER WRITE", "EARLIER WRITE"}, rows);
  context.output.note(fmt::format(
      "{} of {} in this node's journal would be resolved differently{}",
      plural(rows.size(), "conflict", "conflicts"), tested,
      unknown == 0
          ? ""
          : fmt::format("; {} more could not be tested because a value was not kept", unknown)));
  return Exit::yes;
}

Outcome<Exit> revoke_rule(const ConflictRule& command, Context context) {
  const auto reply = STARLING_TRY(
      ask_with_code(context.access, {"STARLING", "PRECEDENT", "REVOKE", command.word}));
  if (show_if_proposal(reply, context.output)) return Exit::no;
  context.output.line(context.output.is_json()
                          ? Json{{"type", "revoke"}, {"text", reply.text}}.dump()
                          : escaped(reply.text));
  context.output.note(
      "keys that have not been written since a conflict may now return a different value; adding "
      "the rule again reverses this");
  return Exit::yes;
}

void add_rule_options(Command& command, ConflictRule& rule) {
  command.add("RULE", rule.word, "latest, max, min, union, merge-json or prefer");
  command
      .add("--prefix PREFIX", rule.prefix,
           "The keys that the rule applies to; '' means all. The longest prefix wins")
      .is_required = true;
  command.add("--prefer MEMBER...", rule.preferred,
              "For the prefer rule: members, in order of priority. Those of the rule that it "
              "replaces follow");
  auto& until =
      command.add("--until DATE", "The day on which the rule expires, such as 2027-03-01");
  until.store = [&rule](const Option&, const std::string& date) -> Outcome<void> {
    std::chrono::sys_days day;
    std::istringstream input{date};
    if (!(input >> std::chrono::parse("%F", day)) || input.peek() != EOF)
      return failure("--until " + escaped(date) + ": not a date", "--until 2027-03-01");
    rule.until_ms = static_cast<std::uint64_t>(Milliseconds{day.time_since_epoch()}.count());
    return {};
  };
}

Command declare_rules_list() {
  Command command{"list", "List current and past rules, and suggest new ones", R"(
  starling conflicts rules list
)"};
  command.run = list;
  return command;
}

Command declare_rules_add() {
  Command command{"add", "Add a conflict rule on all members", R"(
  starling conflicts rules add union --prefix cart:
  starling conflicts rules add prefer --prefer edge-a --prefix price: --until 2027-03-01

See starling conflicts rules --help for what each rule does.
)"};
  auto& options = command.runs<ConflictRule>(add_conflict_rule);
  add_rule_options(command, options);
  return command;
}

Command declare_rules_test() {
  Command command{"test", "Show which past conflicts a rule would have resolved differently", R"(
  starling conflicts rules test union --prefix cart:

Uses this node's conflict journal, and changes nothing.
)"};
  auto& options = command.runs<ConflictRule>(test);
  add_rule_options(command, options);
  return command;
}

Command declare_rules_revoke() {
  Command command{"revoke", "Revoke a conflict rule", R"(
  starling conflicts rules revoke 3f2a91c0

Rules are applied when a key is read, so this also affects earlier conflicts. To keep a key's
current value, write it again first. To change a rule, add the new one without revoking the old.
)"};
  auto& options = command.runs<ConflictRule>(revoke_rule);
  command.add("ID", options.word, "The id from starling conflicts rules list");
  return command;
}

}

Outcome<Exit> add_conflict_rule(const ConflictRule& command, Context context) {
  const auto reply = STARLING_TRY(ask_with_code(context.access, words_of("ADD", command)));
  if (show_if_proposal(reply, context.output)) return Exit::no;
  const Json result{{"type", "conflict_rule"}, {"id", reply.text}};
  if (context.output.printed_json(api::dump(result))) return Exit::yes;
  context.output.line("conflict rule " + escaped(reply.text) + ": concurrent writes to " +
                      (command.prefix.value_or("").empty()
                           ? std::string{"all keys"}
                           : "keys that begin with " + escaped(*command.prefix)) +
                      " now follow the rule " + command.word + " on all members");
  context.output.note(
      "the rule applies to strings only; hashes, sets and sorted sets are merged element by "
      "element");
  context.output.next("starling conflicts rules revoke " + escaped(reply.text));
  return Exit::yes;
}

Command declare_conflict_rules() {
  Command command{"rules", "Manage the rules that resolve concurrent writes, by key prefix", R"(
  starling conflicts rules test union --prefix cart:
  starling conflicts rules add union --prefix cart:

A rule decides what clients read after concurrent writes:
  - latest: the later write
  - max, min: the highest or lowest number or version
  - union: all lines, or all items of JSON arrays
  - merge-json: the JSON objects, merged field by field
  - prefer: the write from the member that you list first

With every rule except latest, both writes are kept until they are replaced by a write that has
seen them. Rules apply only to strings. Collections always merge element by element, and
increments always add up.
)"};
  command.subcommands = {declare_rules_list(), declare_rules_add(), declare_rules_test(),
                         declare_rules_revoke()};
  return command;
}

}
