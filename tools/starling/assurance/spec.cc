// spec, and health --spec: the specifications of the fleet, and how its members stand to them.

#include <algorithm>

#include "tools/starling/assurance/samples.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/client/consent.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/files.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

constexpr std::size_t document_bytes_max = 64 * 1024;

// A file, or the id of a sample.
Outcome<std::string> read_document(const std::string& name) {
  if (const auto sample = sample_specification(name)) return std::string{*sample};
  auto text = read_whole(name, document_bytes_max);
  if (text || name.find_first_of("./") != std::string::npos) return text;
  std::string remedy = "a file name, or one of the samples:";
  for (const auto& sample : samples()) remedy.append(" ").append(sample.id);
  return failure(text.error().what, remedy);
}

std::string list_of(const Json& words) {
  std::string list;
  for (const auto& word : words) {
    if (word.is_string()) list += (list.empty() ? "" : "; ") + escaped(word.get<std::string>());
  }
  return list;
}

const Json* find_specification(const Json& rules, const std::string& id) {
  const auto& all = part(rules, "specifications");
  const auto found = std::ranges::find_if(
      all, [&](const Json& one) { return id.empty() || text_field(one, "id") == id; });
  return found == all.end() ? nullptr : &*found;
}

std::string number_text(const Json& number) { return number.is_number() ? number.dump() : "–"; }

std::string compliance_text(const Json& member) {
  if (part(member, "refuses").is_number()) {
    return "keeps version " + number_text(part(member, "refuses")) +
           " out: " + list_of(part(member, "failing"));
  }
  const auto result = text_field(member, "result");
  const auto seen = list_of(part(member, "seen_failing"));
  const auto from_here = seen.empty() ? "" : "; violations seen by this node: " + seen;
  if (result == "pass") return "complies" + from_here;
  return (result == "fail" ? "violates: " + list_of(part(member, "failing")) : "?") + from_here;
}

void show_members(const Json& specification, Output& output) {
  std::vector<std::vector<std::string>> rows;
  for (const auto& member : part(specification, "members")) {
    rows.push_back({escaped(text_field(member, "name")), number_text(part(member, "version")),
                    compliance_text(member)});
  }
  output.table({"MEMBER", "FOLLOWS", "STATE"}, rows);
}

void show_checks(const Json& checks, Output& output) {
  std::vector<std::vector<std::string>> rows;
  for (const auto& check : checks) {
    const auto since = part(check, "since_ms");
    rows.push_back({text_field(check, "name"), text_field(check, "result"),
                    escaped(text_field(check, "evidence")),
                    since.is_number() ? age_text(Milliseconds{since.get<std::int64_t>()}) : "–"});
  }
  output.table({"CHECK", "RESULT", "EVIDENCE", "FOR"}, rows);
}

Outcome<Exit> list_specifications(Context context) {
  const auto rules = STARLING_TRY(ask_for_object(context.access, {"STARLING", "SPEC", "LIST"}));
  if (context.output.is_json()) {
    context.output.line(rules.text);
    return Exit::yes;
  }
  std::vector<std::vector<std::string>> rows;
  for (const auto& one : part(rules.object, "specifications")) {
    const auto& members = part(one, "members");
    const auto good = std::ranges::count_if(members, [](const Json& member) {
      return text_field(member, "result") == "pass" && !part(member, "refuses").is_number();
    });
    rows.push_back({escaped(text_field(one, "id")), number_text(part(one, "newest")),
                    number_text(part(part(one, "here"), "version")), score_text(part(one, "here")),
                    std::to_string(good) + " of " + std::to_string(members.size())});
  }
  if (rows.empty()) {
    context.output.note(
        "there are no specifications; samples are in /usr/share/doc/starling/specs");
    return Exit::yes;
  }
  context.output.table({"SPECIFICATION", "NEWEST", "ACTIVE HERE", "SCORE", "COMPLIANT MEMBERS"},
                       rows);
  context.output.next("starling policy spec show " + rows.front().front());
  return Exit::yes;
}

Outcome<Exit> checks(Context context) {
  const auto reply = STARLING_TRY(ask_for_object(context.access, {"STARLING", "SPEC", "CHECKS"}));
  if (context.output.is_json()) {
    context.output.line(reply.text);
    return Exit::yes;
  }
  std::vector<std::vector<std::string>> rows;
  for (const auto& check : part(reply.object, "checks")) {
    rows.push_back({"[check." + text_field(check, "name") + "]",
                    text_field(check, "bound") + " = " + text_field(check, "standard"),
                    text_field(check, "meaning")});
  }
  context.output.table({"CHECK", "DEFAULT", "MEANING"}, rows);
  if (!context.output.is_plain()) {
    context.output.line("correct = one of: " + list_of(part(reply.object, "corrections")));
  }
  return Exit::yes;
}

Outcome<Exit> show(const Spec& command, Context context) {
  const auto rules = STARLING_TRY(ask_for_object(context.access, {"STARLING", "SPEC", "LIST"}));
  const auto* const found = find_specification(rules.object, command.name);
  if (found == nullptr) {
    context.output.note("there is no specification named " + escaped(command.name));
    return Exit::no;
  }
  if (context.output.is_json()) {
    context.output.line(found->dump());
    return Exit::yes;
  }
  const auto& versions = part(*found, "versions");
  if (command.action == Spec::Action::history) {
    std::vector<std::vector<std::string>> rows;
    const auto* const suffix = context.output.is_plain() ? " + 0" : " UTC";  // --plain is stable.
    for (const auto& version : versions) {
      const auto written = number_field(version, "written_ms");
      rows.push_back({number_text(part(version, "version")),
                      date_text(written) + " " + clock_text(written, true) + suffix,
                      escaped(text_field(version, "by"))});
    }
    context.output.table({"VERSION", "APPLIED", "ON"}, rows);
    return Exit::yes;
  }
  for (const auto& version : versions) {
    const bool is_wanted = command.version ? number_field(version, "version") == *command.version
                                           : &version == &versions.back();
    if (is_wanted) context.output.line(text_field(version, "text"));
  }
  show_members(*found, context.output);
  return Exit::yes;
}

std::string text_of_version(const Json& specification, std::uint64_t wanted) {
  for (const auto& version : part(specification, "versions")) {
    if (number_field(version, "version") == wanted) return text_field(version, "text");
  }
  return "";
}

// A file against the newest version, or a version against the one before it.
Outcome<Exit> diff(const Spec& command, Context context) {
  const auto rules = STARLING_TRY(ask_for_object(context.access, {"STARLING", "SPEC", "LIST"}));
  std::string before;
  std::string after;
  if (const auto* const known = find_specification(rules.object, command.name)) {
    const auto newer = command.version.value_or(number_field(*known, "newest"));
    after = text_of_version(*known, newer);
    for (auto older = newer; before.empty() && older > 1;) {
      before = text_of_version(*known, --older);
    }
  } else {
    const auto text = STARLING_TRY(read_document(command.name));
    after = text;
    // The node finds the id, and says whether it can read the document.
    const auto trial =
        STARLING_TRY(ask_for_object(context.access, {"STARLING", "SPECIFY", "TEST", text}));
    const auto* const same = find_specification(rules.object, text_field(trial.object, "id"));
    if (same != nullptr) before = text_of_version(*same, number_field(*same, "newest"));
  }
  const auto lines = line_diff(before, after);
  if (context.output.is_json()) {
    context.output.line(Json{{"type", "diff"}, {"lines", lines}}.dump());
  } else {
    for (const auto& line : lines) context.output.line(escaped(line));
  }
  return lines.empty() ? Exit::yes : Exit::no;
}

// Shows what every member says, and returns whether all comply.
bool show_trial(const Json& trial, Output& output) {
  std::vector<std::vector<std::string>> rows;
  bool do_all_comply = true;
  for (const auto& member : part(trial, "members")) {
    const bool complies = is_true(member, "complies");
    do_all_comply = do_all_comply && complies;
    rows.push_back({escaped(text_field(member, "name")), share_text(part(member, "score")),
                    !is_true(member, "answered") ? "no response"
                    : complies                   ? "would comply"
                               : "would reject it: " + list_of(part(member, "failing"))});
  }
  output.table({"MEMBER", "SCORE", "RESULT"}, rows);
  return do_all_comply;
}

Outcome<Exit> apply(const Spec& command, Context context) {
  const auto text = STARLING_TRY(read_document(command.name));
  return apply_specification(command, text,
                             "starling policy spec apply " + shell_word(command.name), context);
}

Outcome<Exit> remove(const Spec& command, Context context) {
  const auto is_agreed = STARLING_TRY(
      agreed(command.is_sure, "This removes all versions of " + escaped(command.name) + ".",
             "starling policy spec remove " + shell_word(command.name)));
  if (!is_agreed) return Exit::no;
  const auto reply =
      STARLING_TRY(ask(context.access, {"STARLING", "SPECIFY", "REMOVE", command.name}));
  if (show_if_proposal(reply.text, context.output)) return Exit::no;
  context.output.line(context.output.is_json()
                          ? Json{{"type", "remove"}, {"text", reply.text}}.dump()
                          : escaped(reply.text));
  return Exit::yes;
}

void show_standing(const Json& here, Output& output) {
  const auto minutes = number_field(here, "hour_covers_ms") / 60'000 + 1;
  output.line(escaped(text_field(here, "id")) + " version " + number_text(part(here, "version")) +
              ": score " + score_text(here) + ", minimum " + share_text(part(here, "threshold")) +
              "; last " + (minutes >= 60 ? "hour " : grouped(minutes) + " min ") +
              share_text(part(here, "hour")));
  show_checks(part(here, "checks"), output);
  for (const auto& act : part(here, "corrections")) {
    output.line(clock_text(number_field(act, "at_ms"), false) + " " + text_field(act, "check") +
                ": " + text_field(act, "action") + (is_true(act, "dry_run") ? " (dry run)" : "") +
                "; before: " + escaped(text_field(act, "before")) +
                "; after: " + escaped(text_field(act, "after")));
  }
}

void show_ahead(const Json& ahead, Output& output) {
  output.line(escaped(text_field(ahead, "id") + ": " + text_field(ahead, "text")));
  for (const auto& check : part(ahead, "checks")) {
    const auto result = text_field(check, "result");
    if (result == "pass") continue;
    const auto at = number_field(check, "fails_at_ms");
    const auto verdict = result != "fail" ? " is unknown"
                         : at == 0        ? " may fail"
                                   : " will fail at " + clock_text(at, false).substr(0, 5) + " UTC";
    output.line(
        "  " + escaped(text_field(check, "name") + verdict + ": " + text_field(check, "evidence")));
  }
}

Exit exit_for_standing(const Json& standing) {
  const auto result = text_field(standing, "result");
  return result == "pass" ? Exit::yes : result == "fail" ? Exit::no : Exit::failure;
}

void show_kept_out(const Json& specification, Output& output) {
  const auto& refused = part(specification, "refused");
  const auto id = text_field(specification, "id");
  if (output.is_json())
    return output.line(Json{{"id", id}, {"result", "unknown"}, {"refused", refused}}.dump());
  if (!refused.is_object()) {
    return output.line(escaped(id) + ": this node is still testing version " +
                       number_text(part(specification, "newest")) + "; try again in a few seconds");
  }
  output.line(escaped(id) + ": this node does not follow version " +
              number_text(part(specification, "newest")) + "; its trial score was " +
              score_text(refused));
  show_checks(part(refused, "checks"), output);
}

Command declare_spec_list() {
  Command command{"list", "List the specifications, and how many members comply with each", R"(
  starling policy spec list
)"};
  command.run = list_specifications;
  return command;
}

Command declare_spec_checks() {
  Command command{"checks", "List the checks that a specification can use", R"(
  starling policy spec checks
)"};
  command.run = checks;
  return command;
}

Command declare_spec_show() {
  Command command{"show", "Show a specification, and whether each member complies", R"(
  starling policy spec show EDGE_SYNC_SPEC_V2
)"};
  auto& options = command.runs<Spec>(show);
  options.action = Spec::Action::show;
  command.add("ID", options.name, "The specification to show");
  command.add("--version N", options.version, "Show this version");
  return command;
}

Command declare_spec_history() {
  Command command{"history", "List the versions of a specification", R"(
  starling policy spec history EDGE_SYNC_SPEC_V2
)"};
  auto& options = command.runs<Spec>(show);
  options.action = Spec::Action::history;
  command.add("ID", options.name, "The specification to show");
  return command;
}

Command declare_spec_diff() {
  Command command{"diff", "Compare a specification with its previous version", R"(
  starling policy spec diff edge.toml          # what applying this file would change
  starling policy spec diff EDGE_SYNC_SPEC_V2  # what the newest version changed

Exits with 1 if there are differences.
)"};
  auto& options = command.runs<Spec>(diff);
  command.add("SPEC", options.name, "A file, or the id of a specification");
  command.add("--version N", options.version, "Show what this version changed");
  return command;
}

Command declare_spec_test() {
  Command command{"test", "Ask every member whether it would comply with a specification", R"(
  starling policy spec test edge.toml

Changes nothing. Exits with 1 unless all members would comply.
)"};
  auto& options = command.runs<Spec>(apply);
  options.action = Spec::Action::test;
  command.add("FILE", options.name, "A TOML file, or the id of a built-in sample");
  return command;
}

Command declare_spec_apply() {
  Command command{"apply", "Test a specification, then apply it to all members", R"(
  starling policy spec apply edge.toml
  starling policy spec apply EDGE_SYNC_SPEC_V2  # a built-in sample

Each member tries out the new version first. A member that would not comply keeps the old
version, and you can see the reason from any member.
)"};
  auto& options = command.runs<Spec>(apply);
  options.action = Spec::Action::apply;
  command.add("FILE", options.name, "A TOML file, or the id of a built-in sample");
  command.add_yes(options.is_sure);
  return command;
}

Command declare_spec_remove() {
  Command command{"remove", "Remove all versions of a specification", R"(
  starling policy spec remove EDGE_SYNC_SPEC_V2
)"};
  auto& options = command.runs<Spec>(remove);
  command.add("ID", options.name, "The specification to remove");
  command.add_yes(options.is_sure);
  return command;
}

}

Outcome<Exit> apply_specification(const Spec& command, const std::string& text,
                                  const std::string& typed, Context context) {
  const auto trial = ask_for_object(context.access, {"STARLING", "SPECIFY", "TEST", text});
  if (!trial) {
    auto why = trial.error();
    if (why.remedy.empty()) why.remedy = "starling policy spec checks";
    return std::unexpected(std::move(why));
  }
  const bool is_test = command.action == Spec::Action::test;
  if (is_test && context.output.is_json()) {
    context.output.line(trial->text);
  }
  const bool do_all_comply =
      context.output.is_json()
          ? std::ranges::all_of(part(trial->object, "members"),
                                [](const Json& member) { return is_true(member, "complies"); })
          : show_trial(trial->object, context.output);
  if (is_test) return do_all_comply ? Exit::yes : Exit::no;
  if (!do_all_comply) {
    const auto is_agreed = STARLING_TRY(agreed(
        command.is_sure,
        "Some members would not follow this specification and would keep their current rules.",
        typed));
    if (!is_agreed) return Exit::no;
  }
  const auto reply = STARLING_TRY(ask(context.access, {"STARLING", "SPECIFY", "APPLY", text}));
  if (show_if_proposal(reply.text, context.output)) return Exit::no;
  if (context.output.is_json()) {
    context.output.line(
        Json{{"type", "apply"}, {"text", reply.text}, {"trial", trial->object}}.dump());
    return Exit::yes;
  }
  context.output.line(escaped(reply.text));
  context.output.next("starling health --spec");
  return Exit::yes;
}

// 1: this node violates a specification. Otherwise 2: one is incomplete, or its newest version is
// not followed.
Outcome<Exit> health_by_rules(const Health& command, Context context) {
  const auto& wanted = *command.specification;
  auto& output = context.output;
  const auto rules = STARLING_TRY(ask_for_object(context.access, {"STARLING", "SPEC", "LIST"}));
  if (find_specification(rules.object, wanted) == nullptr) {
    return failure("there is no specification" + (wanted.empty() ? "" : " " + escaped(wanted)),
                   "starling policy spec list");
  }
  Json forecast;
  if (command.is_ahead) {
    auto asked = STARLING_TRY(ask_for_object(context.access, {"STARLING", "FORECAST"}));
    forecast = std::move(asked.object);
  }
  std::vector<Exit> results;
  for (const auto& one : part(rules.object, "specifications")) {
    const auto id = text_field(one, "id");
    if (!wanted.empty() && id != wanted) continue;
    if (!results.empty() && output.shape() == Shape::people && !command.is_ahead) output.line("");
    const auto* const standing =
        command.is_ahead ? find_specification(forecast, id) : &part(one, "here");
    const bool is_followed = standing != nullptr && standing->is_object();
    if (is_followed) {
      results.push_back(exit_for_standing(*standing));
      if (output.is_json()) {
        output.line(standing->dump());
      } else {
        command.is_ahead ? show_ahead(*standing, output) : show_standing(*standing, output);
      }
    }
    if (is_followed && !part(one, "refused").is_object()) continue;
    results.push_back(Exit::failure);
    show_kept_out(one, output);
  }
  if (!std::ranges::contains(results, Exit::no)) return std::ranges::max(results);
  output.next("starling doctor");
  return Exit::no;
}

Command declare_spec() {
  Command command{"spec", "Manage specifications, and see which members comply", R"(
  starling policy spec test edge.toml
  starling policy spec apply edge.toml
  starling policy spec list

A specification is a TOML file with checks that every member should pass. You can find samples
in /usr/share/doc/starling/specs.
)"};
  command.subcommands = {declare_spec_list(),    declare_spec_checks(), declare_spec_show(),
                         declare_spec_history(), declare_spec_diff(),   declare_spec_test(),
                         declare_spec_apply(),   declare_spec_remove()};
  return command;
}

}
