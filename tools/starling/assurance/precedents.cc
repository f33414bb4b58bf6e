// precedents: the conflict rules of the fleet. Lists, adds and ends them, and shows what a new one
// would have decided differently.

#include <algorithm>
#include <string>
#include <vector>

#include "tools/starling/client/ask.h"
#include "tools/starling/commands/invocation.h"
#include "tools/starling/format/conflict.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

std::string place_text(const Json& one) {
  const auto database = number_field(one, "database");
  const auto prefix = escaped(bytes_field(one, "prefix").value_or(""));
  return (database == 0 ? "" : "db" + std::to_string(database) + " ") +
         (prefix.empty() ? "(all keys)" : prefix);
}

std::string state_text(const Json& one) {
  const auto revoked = number_field(one, "revoked_ms");
  const auto until = number_field(one, "until_ms");
  if (revoked != 0) return "ended on " + date_text(revoked);
  if (!is_true(one, "in_force")) return "ended on " + date_text(until);
  return until == 0 ? "in force" : "in force until " + date_text(until);
}

std::string rule_text(const Json& one) {
  auto text = text_field(one, "rule");
  for (const auto& member : part(one, "prefer")) {
    if (member.is_string()) text += " " + escaped(member.get<std::string>());
  }
  return text;
}

// "union", or "prefer" and the id of a member.
std::string command_for(const Json& advice) {
  auto rule = text_field(advice, "rule");
  std::string options;
  if (rule.starts_with("prefer ")) options = " --prefer " + rule.substr(7);
  const auto database = number_field(advice, "database");
  return "starling " + (database == 0 ? "" : "--db " + std::to_string(database) + " ") +
         "conflicts rules add " + rule.substr(0, rule.find(' ')) + " --prefix " +
         shell_word(bytes_field(advice, "prefix").value_or("")) + options;
}

Outcome<Exit> list(Context context) {
  const auto reply = ask_for_object(context.access, {"STARLING", "PRECEDENTS"});
  if (!reply) return std::unexpected(reply.error());
  if (context.output.is_json()) {
    context.output.line(reply->text);
    return Exit::yes;
  }
  std::vector<std::vector<std::string>> rows;
  for (const auto& one : part(reply->object, "precedents")) {
    rows.push_back({text_field(one, "id"), place_text(one), rule_text(one), state_text(one),
                    date_text(number_field(one, "approved_ms")) + " on " +
                        escaped(text_field(one, "approved_on")),
                    escaped(bytes_field(one, "after").value_or(""))});
  }
  if (rows.empty()) {
    context.output.note("there are no conflict rules, so the latest of any concurrent writes wins");
  } else {
    context.output.table({"ID", "PREFIX", "RULE", "STATE", "APPROVED", "AFTER"}, rows);
  }
  for (const auto& one : part(reply->object, "advice")) {
    context.output.note("in " + std::to_string(number_field(one, "hits")) + " of " +
                        std::to_string(number_field(one, "decisions")) + " conflicts under " +
                        place_text(one) + " you chose the same value as \"" +
                        text_field(one, "rule") +
                        "\". To make that the rule, run: " + command_for(one));
  }
  return Exit::yes;
}

std::vector<std::string> words_of(const char* act, const Precedents& command) {
  std::vector<std::string> words{"STARLING",   "PRECEDENT", act,
                                 command.word, "PREFIX",    command.prefix.value_or("")};
  for (const auto& member : command.preferred) words.insert(words.end(), {"PREFER", member});
  if (!command.after.empty()) words.insert(words.end(), {"AFTER", command.after});
  if (command.until_ms != 0) {
    words.insert(words.end(), {"UNTIL", std::to_string(command.until_ms)});
  }
  return words;
}

Outcome<Exit> test(const Precedents& command, Context context) {
  auto client = Client::connect(context.access);
  if (!client) return std::unexpected(client.error());
  const auto draft = client->ask(words_of("DRAFT", command));
  if (!draft) return std::unexpected(draft.error());
  std::vector<std::vector<std::string>> rows;
  std::uint64_t tested = 0;
  std::uint64_t unknown = 0;
  std::string next;
  do {
    std::vector<std::string> words{"STARLING", "CONFLICTS", "TEST", draft->text};
    if (!next.empty()) words.insert(words.end(), {"AFTER", next});
    const auto reply = client->ask(words);
    if (!reply) return std::unexpected(reply.error());
    next.clear();
    for (const auto& element : reply->elements) {
      const auto object = parse_json(element.text);
      const auto type = object.is_object() ? text_field(object, "type") : "";
      if (type == "summary") {
        tested += number_field(object, "tested");
        unknown += number_field(object, "unknown");
      } else if (type == "conflict") {
        if (context.output.is_json()) context.output.line(element.text);
        const auto value = [&](const char* name) {
          return shortened(bytes_field(object, name).value_or("(a delete)"), key_columns_max);
        };
        rows.push_back(
            {escaped(key_field(object).value_or("")), value("won_value"), value("value")});
      } else {
        next = element.text;
      }
    }
  } while (!next.empty());
  if (context.output.is_json()) {
    context.output.line(Json{
        {"type", "summary"}, {"different", rows.size()}, {"tested", tested}, {"unknown", unknown}}
                            .dump());
    return Exit::yes;
  }
  if (!rows.empty()) context.output.table({"KEY", "LATER WRITE", "EARLIER WRITE"}, rows);
  context.output.note(
      plural(rows.size(), "conflict", "conflicts") + " of " + std::to_string(tested) +
      " in this node's journal would be resolved differently" +
      (unknown == 0 ? ""
                    : "; " + std::to_string(unknown) +
                          " more could not be tested because a value was not kept"));
  return Exit::yes;
}

}

Outcome<Exit> adopt_precedent(const Precedents& command, Context context) {
  const auto reply = ask(context.access, words_of("ADD", command));
  if (!reply) return std::unexpected(reply.error());
  if (show_if_proposal(reply->text, context.output)) return Exit::no;
  if (context.output.is_json()) {
    context.output.line(Json{{"type", "precedent"}, {"id", reply->text}}.dump());
    return Exit::yes;
  }
  context.output.line("conflict rule " + escaped(reply->text) + ": concurrent writes to " +
                      (command.prefix.value_or("").empty()
                           ? std::string{"all keys"}
                           : "keys that begin with " + escaped(*command.prefix)) +
                      " now follow the rule " + command.word + " on all members");
  context.output.note(
      "the rule applies to strings only; hashes, sets and sorted sets are merged element by "
      "element");
  context.output.next("starling conflicts rules revoke " + reply->text);
  return Exit::yes;
}

Outcome<Exit> run(const Precedents& command, Context context) {
  switch (command.action) {
    case Precedents::Action::list:
      return list(context);
    case Precedents::Action::add:
      return adopt_precedent(command, context);
    case Precedents::Action::test:
      return test(command, context);
    case Precedents::Action::revoke:
      break;
  }
  const auto reply = ask(context.access, {"STARLING", "PRECEDENT", "REVOKE", command.word});
  if (!reply) return std::unexpected(reply.error());
  if (show_if_proposal(reply->text, context.output)) return Exit::no;
  context.output.line(context.output.is_json()
                          ? Json{{"type", "revoke"}, {"text", reply->text}}.dump()
                          : escaped(reply->text));
  return Exit::yes;
}

}
