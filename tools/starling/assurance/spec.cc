// spec, and health --spec: the specifications of the fleet, and how its members stand to them.

#include <fmt/core.h>

#include <algorithm>

#include "api/forecast.h"
#include "api/rules.h"
#include "text/words.h"
#include "tools/starling/assurance/samples.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/client/consent.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/files.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

using api::CheckResult;

struct Spec {
  std::string name;  // An id; for test and apply: a file.
  std::optional<std::uint64_t> version;
  bool lists_versions = false;
  bool has_yes = false;
};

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

std::string list_of(const std::vector<std::string>& words) {
  return escaped(text::join(words, "; "));
}

// Like `escaped`, but keeps the line endings, tabs and backslashes of a document.
std::string escaped_document(std::string_view text) {
  std::string shown;
  for (;;) {
    const auto kept = std::min(text.find_first_of("\n\t\\"), text.find("\r\n"));
    shown += escaped(text.substr(0, kept));
    if (kept == std::string_view::npos) return shown;
    shown += text[kept];
    text.remove_prefix(kept + 1);
  }
}

Outcome<Received<api::Rules>> ask_rules(const Access& access) {
  return call<api::Rules>(access, {"STARLING", "SPEC", "LIST"});
}

// An empty `id` matches any specification.
const api::Verbatim<api::Specification>* find_specification(const api::Rules& rules,
                                                            const std::string& id) {
  const auto found = std::ranges::find_if(
      rules.specifications, [&](const auto& one) { return id.empty() || one.id == id; });
  return found == rules.specifications.end() ? nullptr : &*found;
}

// Fails if --version names a version that the node does not have.
Outcome<void> check_version(const api::Specification& specification,
                            std::optional<std::uint64_t> version) {
  if (!version ||
      std::ranges::contains(specification.versions, *version, &api::SpecificationVersion::version))
    return {};
  return failure(fmt::format("there is no version {} of {}", *version, escaped(specification.id)),
                 "starling policy spec history " + shell_word(specification.id));
}

std::string compliance_text(const api::MemberCompliance& member) {
  if (member.refuses)
    return fmt::format("keeps version {} out: {}", *member.refuses, list_of(member.failing));
  const auto seen = list_of(member.seen_failing);
  const auto from_here = seen.empty() ? "" : "; violations seen by this node: " + seen;
  if (member.result == CheckResult::pass) return "complies" + from_here;
  return (member.result == CheckResult::fail ? "violates: " + list_of(member.failing) : "?") +
         from_here;
}

void show_members(const api::Specification& specification, Output& output) {
  std::vector<std::vector<std::string>> rows;
  for (const auto& member : specification.members) {
    rows.push_back({escaped(member.name), member.version ? std::to_string(*member.version) : "–",
                    compliance_text(member)});
  }
  output.table({"MEMBER", "FOLLOWS", "STATE"}, rows);
}

void show_checks(const api::Compliance& compliance, Output& output) {
  std::vector<std::vector<std::string>> rows;
  for (const auto& check : compliance.checks) {
    rows.push_back({escaped(check.name), escaped(check.result.text), escaped(check.evidence),
                    check.since_ms ? age_text(Milliseconds{*check.since_ms}) : "–"});
  }
  output.table({"CHECK", "RESULT", "EVIDENCE", "FOR"}, rows);
}

Outcome<Exit> list_specifications(Context context) {
  const auto rules = STARLING_TRY(ask_rules(context.access));
  if (context.output.printed_json(rules.line)) return Exit::yes;
  std::vector<std::vector<std::string>> rows;
  for (const auto& one : rules.specifications) {
    const auto good = std::ranges::count_if(one.members, [](const auto& member) {
      return member.result == CheckResult::pass && !member.refuses;
    });
    rows.push_back({escaped(one.id), std::to_string(one.newest),
                    one.here ? std::to_string(one.here->compliance.version) : "–",
                    one.here ? score_text(one.here->compliance) : "?",
                    fmt::format("{} of {}", good, one.members.size())});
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
  const auto reply =
      STARLING_TRY(call<api::CheckCatalogue>(context.access, {"STARLING", "SPEC", "CHECKS"}));
  if (context.output.printed_json(reply.line)) return Exit::yes;
  std::vector<std::vector<std::string>> rows;
  for (const auto& check : reply.checks) {
    rows.push_back({fmt::format("[check.{}]", escaped(check.name)),
                    escaped(check.bound + " = " + check.standard), escaped(check.meaning)});
  }
  context.output.table({"CHECK", "DEFAULT", "MEANING"}, rows);
  if (!context.output.is_plain())
    context.output.line("correct = one of: " + list_of(reply.corrections));
  return Exit::yes;
}

Outcome<Exit> show(const Spec& command, Context context) {
  const auto rules = STARLING_TRY(ask_rules(context.access));
  const auto* const found = find_specification(rules, command.name);
  if (found == nullptr) {
    context.output.note("there is no specification named " + escaped(command.name));
    return Exit::no;
  }
  STARLING_TRY(check_version(*found, command.version));
  if (context.output.printed_json(found->json)) return Exit::yes;
  if (command.lists_versions) {
    std::vector<std::vector<std::string>> rows;
    const auto* const suffix = context.output.is_plain() ? " + 0" : " UTC";  // --plain is stable.
    for (const auto& [version, written_ms, by, text] : found->versions) {
      rows.push_back(
          {std::to_string(version),
           fmt::format("{} {}{}", date_text(written_ms), clock_text(written_ms, true), suffix),
           escaped(by)});
    }
    context.output.table({"VERSION", "APPLIED", "ON"}, rows);
    return Exit::yes;
  }
  for (const auto& one : found->versions) {
    if (one.version == command.version.value_or(found->newest))
      context.output.line(escaped_document(one.text));
  }
  show_members(*found, context.output);
  return Exit::yes;
}

std::string text_of_version(const api::Specification& specification, std::uint64_t wanted) {
  for (const auto& one : specification.versions) {
    if (one.version == wanted) return one.text;
  }
  return "";
}

// A file against a version, or a version against the one before it. The default is the newest.
Outcome<Exit> diff(const Spec& command, Context context) {
  const auto rules = STARLING_TRY(ask_rules(context.access));
  std::string before;
  std::string after;
  if (const auto* const known = find_specification(rules, command.name)) {
    STARLING_TRY(check_version(*known, command.version));
    const auto newer = command.version.value_or(known->newest);
    after = text_of_version(*known, newer);
    for (const auto& one : known->versions) {
      if (one.version < newer) before = one.text;
    }
  } else {
    after = STARLING_TRY(read_document(command.name));
    // The node finds the id, and says whether it can read the document.
    const auto trial =
        STARLING_TRY(call<api::Trial>(context.access, {"STARLING", "SPECIFY", "TEST", after}));
    const auto* const same = find_specification(rules, trial.id);
    if (same != nullptr) {
      STARLING_TRY(check_version(*same, command.version));
      before = text_of_version(*same, command.version.value_or(same->newest));
    } else if (command.version) {
      return failure(
          fmt::format("there is no version {} of {}", *command.version, escaped(trial.id)),
          "starling policy spec list");
    }
  }
  const auto lines = line_diff(before, after);
  if (context.output.is_json()) {
    context.output.line(Json{{"type", "diff"}, {"lines", lines}}.dump());
  } else {
    for (const auto& line : lines) context.output.line(escaped(line));
  }
  return lines.empty() ? Exit::yes : Exit::no;
}

// Asks every member whether it would comply. Shows the answers, unless the output is JSON.
Outcome<Received<api::Trial>> run_trial(const std::string& text, Context context) {
  auto trial = call<api::Trial>(context.access, {"STARLING", "SPECIFY", "TEST", text});
  if (!trial && trial.error().remedy.empty()) trial.error().remedy = "starling policy spec checks";
  if (!trial || context.output.is_json()) return trial;
  std::vector<std::vector<std::string>> rows;
  for (const auto& member : trial->members) {
    rows.push_back({escaped(member.name), share_text(member.score),
                    !member.answered  ? "no response"
                    : member.complies ? "would comply"
                                      : "would reject it: " + list_of(member.failing)});
  }
  context.output.table({"MEMBER", "SCORE", "RESULT"}, rows);
  return trial;
}

Outcome<Exit> test(const Spec& command, Context context) {
  const auto text = STARLING_TRY(read_document(command.name));
  const auto trial = STARLING_TRY(run_trial(text, context));
  context.output.printed_json(trial.line);
  return std::ranges::all_of(trial.members, &api::MemberTrial::complies) ? Exit::yes : Exit::no;
}

Outcome<Exit> apply(const Spec& command, Context context) {
  const auto text = STARLING_TRY(read_document(command.name));
  return apply_specification(text, command.has_yes,
                             "starling policy spec apply " + shell_word(command.name), context);
}

Outcome<Exit> remove(const Spec& command, Context context) {
  const auto is_agreed = STARLING_TRY(
      agreed(command.has_yes, "This removes all versions of " + escaped(command.name) + ".",
             "starling policy spec remove " + shell_word(command.name)));
  if (!is_agreed) return Exit::no;
  const auto reply =
      STARLING_TRY(ask_with_code(context.access, {"STARLING", "SPECIFY", "REMOVE", command.name}));
  if (show_if_proposal(reply, context.output)) return Exit::no;
  context.output.line(context.output.is_json()
                          ? Json{{"type", "remove"}, {"text", reply.text}}.dump()
                          : escaped(reply.text));
  return Exit::yes;
}

void show_standing(const api::RulesSummary& here, Output& output) {
  const auto& compliance = here.compliance;
  const auto minutes = here.hour_covers_ms / 60'000 + 1;
  output.line(
      fmt::format("{} version {}: score {}, minimum {}; last {} {}", escaped(compliance.id),
                  compliance.version, score_text(compliance), share_text(compliance.threshold),
                  minutes >= 60 ? "hour" : fmt::format("{} min", minutes), share_text(here.hour)));
  show_checks(compliance, output);
  for (const auto& act : here.corrections) {
    output.line(fmt::format("{} {}: {}{}; before: {}; after: {}",
                            clock_text(static_cast<std::uint64_t>(act.at_ms), false),
                            escaped(act.check), escaped(act.action),
                            act.dry_run ? " (dry run)" : "", escaped(act.before),
                            escaped(act.after)));
  }
}

void show_standing(const api::ExpectedCompliance& ahead, Output& output) {
  output.line(escaped(ahead.compliance.id + ": " + ahead.text));
  for (const auto& check : ahead.compliance.checks) {
    if (check.result == CheckResult::pass) continue;
    const auto at = check.fails_at_ms.value_or(0);
    const auto verdict = check.result != CheckResult::fail ? " is unknown"
                         : at == 0                         ? " may fail"
                                   : " will fail at " + clock_text(at, false).substr(0, 5) + " UTC";
    output.line("  " + escaped(check.name + verdict + ": " + check.evidence));
  }
}

// Shows the present or the expected compliance, and returns the exit code for it.
template <typename Standing>
Exit report_standing(const api::Verbatim<Standing>& standing, Output& output) {
  if (!output.printed_json(standing.json)) show_standing(standing, output);
  const auto& result = standing.compliance.result;
  if (result == CheckResult::pass) return Exit::yes;
  return result == CheckResult::fail ? Exit::no : Exit::failure;
}

void show_kept_out(const api::Specification& specification, Output& output) {
  const auto& refused = specification.refused;
  if (output.is_json()) {
    return output.line(Json{{"id", specification.id},
                            {"result", "unknown"},
                            {"refused", refused ? api::parse_json(refused->json) : Json()}}
                           .dump());
  }
  const auto id = escaped(specification.id);
  if (!refused) {
    return output.line(
        fmt::format("{}: this node is still testing version {}; try again in a few seconds", id,
                    specification.newest));
  }
  output.line(fmt::format("{}: this node does not follow version {}; its trial score was {}", id,
                          specification.newest, score_text(*refused)));
  show_checks(*refused, output);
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
  command.add("ID", options.name, "The specification to show");
  command.add("--version N", options.version, "Show this version");
  return command;
}

Command declare_spec_history() {
  Command command{"history", "List the versions of a specification", R"(
  starling policy spec history EDGE_SYNC_SPEC_V2
)"};
  auto& options = command.runs<Spec>(show);
  options.lists_versions = true;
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
  command.add("--version N", options.version,
              "Show what this version changed, or compare the file with it");
  return command;
}

Command declare_spec_test() {
  Command command{"test", "Ask every member whether it would comply with a specification", R"(
  starling policy spec test edge.toml

Changes nothing. Exits with 1 unless all members would comply.
)"};
  auto& options = command.runs<Spec>(test);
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
  command.add("FILE", options.name, "A TOML file, or the id of a built-in sample");
  command.add_yes(options.has_yes);
  return command;
}

Command declare_spec_remove() {
  Command command{"remove", "Remove all versions of a specification", R"(
  starling policy spec remove EDGE_SYNC_SPEC_V2
)"};
  auto& options = command.runs<Spec>(remove);
  command.add("ID", options.name, "The specification to remove");
  command.add_yes(options.has_yes);
  return command;
}

}

Outcome<Exit> apply_specification(const std::string& text, bool has_yes, const std::string& typed,
                                  Context context) {
  const auto trial = STARLING_TRY(run_trial(text, context));
  if (!std::ranges::all_of(trial.members, &api::MemberTrial::complies)) {
    const auto is_agreed = STARLING_TRY(agreed(
        has_yes,
        "Some members would not follow this specification and would keep their current rules.",
        typed));
    if (!is_agreed) return Exit::no;
  }
  const auto reply =
      STARLING_TRY(ask_with_code(context.access, {"STARLING", "SPECIFY", "APPLY", text}));
  if (show_if_proposal(reply, context.output)) return Exit::no;
  if (context.output.is_json()) {
    context.output.line(
        Json{{"type", "apply"}, {"text", reply.text}, {"trial", api::parse_json(trial.line)}}
            .dump());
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
  const auto rules = STARLING_TRY(ask_rules(context.access));
  if (find_specification(rules, wanted) == nullptr) {
    return failure("there is no specification" + (wanted.empty() ? "" : " " + escaped(wanted)),
                   "starling policy spec list");
  }
  api::Forecast forecast;
  if (command.is_ahead)
    forecast = STARLING_TRY(call<api::Forecast>(context.access, {"STARLING", "FORECAST"}));
  std::vector<Exit> results;
  for (const auto& one : rules.specifications) {
    if (!wanted.empty() && one.id != wanted) continue;
    if (!results.empty() && output.shape() == Shape::people && !command.is_ahead) output.line("");
    const auto ahead = std::ranges::find_if(
        forecast.specifications, [&](const auto& other) { return other.compliance.id == one.id; });
    const bool is_followed =
        command.is_ahead ? ahead != forecast.specifications.end() : one.here.has_value();
    if (is_followed) {
      results.push_back(command.is_ahead ? report_standing(*ahead, output)
                                         : report_standing(*one.here, output));
    }
    if (is_followed && !one.refused) continue;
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
