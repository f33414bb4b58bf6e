// anchors lists the signed hours. anchors start writes [anchors] into a specification, and applies
// it.

#include "api/anchors.h"

#include <fmt/core.h>

#include <algorithm>
#include <map>
#include <ranges>
#include <thread>
#include <tuple>

#include "api/json.h"
#include "api/rules.h"
#include "text/encoding.h"
#include "text/words.h"
#include "tools/starling/assurance/samples.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/client/roster.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct Anchors {
  // Each of these three stays as it is if it is empty.
  std::vector<std::string> prefixes{};
  std::vector<std::string> witnesses{};
  std::string verification{};
  std::string specification{};  // Empty: the one that has [anchors], or else the sample.
  bool is_dry_run = false;
  bool has_yes = false;
};

constexpr const char* anchors_sample = "TIME_CRYSTAL_SYNC_V3";
constexpr std::size_t witnesses_default = 3;
// The history keeps every tenth second also during a burst of writes.
constexpr std::uint64_t first_anchor_step_seconds = 10;

// ---- the list -----------------------------------------------------------------------------------

std::string witness_name(const api::Anchors& anchors, const std::string& key) {
  for (const auto& one : anchors.witnesses) {
    if (one.key == key && one.name) return escaped(*one.name);
  }
  return "key " + escaped(key.substr(0, 16));
}

std::string verdict_of_hour(const api::Anchors& anchors, const api::AnchoredHour& hour) {
  std::map<std::string, bool> agrees;  // By name.
  for (const auto& one : hour.anchors)
    agrees[witness_name(anchors, one.key)] = hour.root == one.root && hour.items == one.items;
  std::string equal;
  std::string others;
  for (const auto& [name, does] : agrees) {
    auto& names = does ? equal : others;
    names += (names.empty() ? "" : ", ") + name;
  }
  if (agrees.empty()) return "no anchor";
  if (equal.empty())
    return "not confirmed: " +
           (agrees.size() == 1 ? "only " + others + " has signed" : others + " differ");
  const bool differs_here = hour.own_root && hour.root != *hour.own_root;
  return fmt::format("confirmed by {}{}{}", equal,
                     others.empty() ? "" : "; " + others + " signed different data",
                     differs_here ? "; this node's data differs" : "");
}

std::string newest_anchor_of(const api::Anchors& anchors, const std::string& key) {
  for (const auto& hour : anchors.hours) {
    for (const auto& one : hour.anchors) {
      if (one.key == key)
        return fmt::format("{} for {}", escaped(one.hash), moment_word(hour.hour_ms));
    }
  }
  return "none yet";
}

void show_anchored_hours(const api::Anchors& anchors, std::size_t rows_max, Output& output) {
  std::vector<std::vector<std::string>> rows;
  for (const auto& hour : anchors.hours) {
    if (rows.size() == rows_max && !output.is_plain()) break;
    const auto items = hour.items.value_or(0);
    rows.push_back({moment_word(hour.hour_ms),
                    !hour.confirmed     ? "–"
                    : output.is_plain() ? std::to_string(items)
                                        : grouped(items),
                    hour.confirmed ? escaped(hour.root.value_or("").substr(0, 8)) : "–",
                    verdict_of_hour(anchors, hour)});
  }
  if (!rows.empty()) output.table({"HOUR", "ITEMS", "ROOT", "WITNESSES"}, rows);
  if (output.is_plain()) return;
  if (anchors.judged == 0)
    return output.line("no hour has been confirmed yet; the first anchor is for " +
                       moment_word(anchors.since_ms));
  output.line(fmt::format("{} of {} confirmed. Store the following outside the cluster:",
                          grouped(anchors.confirmed), plural(anchors.judged, "hour", "hours")));
  for (const auto& witness : anchors.witnesses) {
    output.line(witness_name(anchors, witness.key));
    output.line("  key     " + escaped(witness.key));
    output.line("  anchor  " + newest_anchor_of(anchors, witness.key));
  }
}

Outcome<Exit> list_anchors(const std::size_t& rows_max, Context context) {
  auto& output = context.output;
  const auto anchors =
      STARLING_TRY(call<api::Anchors>(context.access, {"STARLING", "ANCHORS", "HOURS"}));
  if (output.is_json()) {
    output.line(anchors.line);
  } else if (!anchors.state.on) {
    output.note(
        "anchors are off, because none of this node's specifications has an [anchors] section");
    output.next("starling audit anchors start --prefix P");
  } else {
    show_anchored_hours(anchors, rows_max, output);
    if (!anchors.problem.empty()) {
      output.note(escaped(anchors.problem));
      output.next(escaped(anchors.advice));
    }
  }
  return anchors.missed_in_a_row == 0 ? Exit::yes : Exit::no;
}

// ---- start --------------------------------------------------------------------------------------

// The present witnesses stay. Free places go to members that are in order, at different sites.
std::vector<const Member*> choose_witnesses(const Roster& roster,
                                            const std::vector<api::Witness>& present) {
  std::vector<const Member*> chosen;
  for (const auto& one : present) {
    if (one.id) chosen.push_back(roster.find(*one.id));
  }
  std::erase(chosen, nullptr);
  const auto rank = [&](const Member& one) {
    return std::tuple{one.frozen || !one.problems.empty(), one.role == api::MemberRole::spoke,
                      std::ranges::contains(chosen, one.site, &Member::site), !one.self, one.name};
  };
  while (chosen.size() < (present.empty() ? witnesses_default : present.size())) {
    const Member* best = nullptr;
    for (const auto& one : roster.members) {
      if (one.in_roster && one.is_alive() && !std::ranges::contains(chosen, &one) &&
          (best == nullptr || rank(one) < rank(*best)))
        best = &one;
    }
    if (best == nullptr) break;
    chosen.push_back(best);
  }
  return chosen;
}

// Their names, by their keys.
Outcome<std::map<std::string, std::string>> witnesses_for(const Anchors& command,
                                                          const api::Anchors& anchors,
                                                          Client& client, Output& output) {
  const auto roster = STARLING_TRY(ask_roster(client));
  std::vector<const Member*> chosen;
  if (command.witnesses.empty()) chosen = choose_witnesses(roster, anchors.witnesses);
  for (const auto& typed : command.witnesses) {
    const auto before = chosen.size();
    for (const auto& one : roster.members) {
      if (one.in_roster && one.is_called(typed)) chosen.push_back(&one);
    }
    if (chosen.size() == before + 1) continue;
    return failure("--witness " + shell_word(typed) +
                       (chosen.size() == before ? ": no such member"
                                                : ": several members have this name; pass an id"),
                   "starling members");
  }
  for (const auto* one : chosen) {
    if (one->is_alive()) continue;
    output.note(
        fmt::format("the witness {} is not alive. If its host is gone or has a new id, run "
                    "starling cluster forget {}, then repeat this command",
                    escaped(one->name), escaped(one->id)));
  }
  const auto keys = STARLING_TRY(call<api::MemberKeys>(client, {"STARLING", "ANCHORS", "KEYS"}));
  std::map<std::string, std::string> witnesses;
  for (const auto& one : keys.members) {
    const auto member = std::ranges::find(chosen, one.id, &Member::id);
    if (member != chosen.end()) witnesses[one.key] = (*member)->name;
  }
  if (witnesses.size() >= 2 && witnesses.size() <= 5) return witnesses;
  return failure("anchors need 2 to 5 witnesses, not " + std::to_string(witnesses.size()),
                 roster.members.size() < 2
                     ? "starling invite"
                     : "starling audit anchors start --witness A --witness B");
}

// Sets the version, and leaves out the section [anchors].
std::string next_version_of(std::string_view document, std::uint64_t version) {
  std::string text;
  std::string section;
  for (const auto bytes : document | std::views::split('\n')) {
    const std::string line{bytes.begin(), bytes.end()};
    auto bare = line.substr(0, line.find('#'));
    std::erase_if(bare, [](char byte) { return std::string_view{" \t\r\"'"}.contains(byte); });
    if (bare.starts_with('[') && bare.ends_with(']')) section = bare;
    if (section == "[anchors]" || (section.empty() && bare.starts_with("version="))) continue;
    text += line + "\n";
    if (section.empty() && bare.starts_with("id="))
      text += "version = " + std::to_string(version) + "\n";
  }
  while (text.ends_with("\n\n")) text.pop_back();
  return text;
}

Outcome<std::string> document_to_extend(const std::string& id, const Access& access) {
  const auto rules = STARLING_TRY(call<api::Rules>(access, {"STARLING", "SPEC", "LIST"}));
  for (const auto& one : rules.specifications) {
    if (one.id == id && !one.versions.empty())
      return next_version_of(one.versions.back().text, one.newest + 1);
  }
  if (const auto sample = sample_specification(id)) return next_version_of(*sample, 1);
  return failure("there is no specification or sample named " + escaped(id),
                 "starling policy spec list");
}

struct AnchorTerms {
  std::vector<std::string> prefixes;
  std::map<std::string, std::string> witnesses;
  std::string verification;

  bool is_followed(const api::Anchors& anchors) const {
    const auto& present = anchors.witnesses;
    const auto stays = [this](const api::Witness& one) { return witnesses.contains(one.key); };
    const bool is_postponed =
        anchors.since_ms > anchors.state.now_ms + 1000 * first_anchor_step_seconds;
    return !is_postponed && prefixes == anchors.prefixes && verification == anchors.verification &&
           present.size() == witnesses.size() && std::ranges::all_of(present, stays);
  }

  // TOML reads these strings and lists as JSON does.
  std::string section(std::uint64_t since) const {
    auto text = fmt::format(
        "\n[anchors]\nprefixes = {}\nverification = \"{}\"\nsince = {}  # {}\nwitnesses = [\n",
        escaped_json(api::to_line(prefixes)), verification, since, moment_word(since * 1000));
    for (const auto& [key, name] : witnesses)
      text += fmt::format("  \"{}\",  # {}\n", escaped(key), escaped(name));
    return text + "]\n";
  }
};

Outcome<AnchorTerms> terms_for(const Anchors& command, const api::Anchors& anchors, Client& client,
                               Output& output) {
  if (!std::ranges::all_of(command.prefixes, text::is_utf8))
    return failure("--prefix: prefixes in a specification must be valid UTF-8", "a shorter prefix");
  const auto witnesses = STARLING_TRY(witnesses_for(command, anchors, client, output));
  AnchorTerms terms{.prefixes = {""}, .witnesses = witnesses, .verification = "witnesses"};
  if (anchors.state.on) {
    terms.prefixes = anchors.prefixes;
    terms.verification = anchors.verification;
  }
  if (!command.prefixes.empty()) terms.prefixes = command.prefixes;
  if (!command.verification.empty()) terms.verification = command.verification;
  return terms;
}

std::string start_as_typed(const Anchors& command) {
  std::string text = "starling audit anchors start";
  for (const auto& prefix : command.prefixes) text += " --prefix " + shell_word(prefix);
  for (const auto& witness : command.witnesses) text += " --witness " + shell_word(witness);
  if (!command.verification.empty()) text += " --verification " + command.verification;
  return command.specification.empty() ? text
                                       : text + " --spec " + shell_word(command.specification);
}

// The node follows a document within a second or two, unless that awaits a vote. Until then the
// next command would say that anchors are off.
void await_anchors(Client& client, std::uint64_t since) {
  for (int tries = 0; tries < 12; ++tries) {
    const auto reply = call<api::Anchors>(client, {"STARLING", "ANCHORS", "HOURS"});
    if (!reply || reply->since_ms == since * 1000) return;
    std::this_thread::sleep_for(Milliseconds{200});
  }
}

Outcome<Exit> start_anchors(const Anchors& command, Context context) {
  auto client = STARLING_TRY(Client::connect(context.access));
  const auto anchors = STARLING_TRY(call<api::Anchors>(client, {"STARLING", "ANCHORS", "HOURS"}));
  const auto& present = anchors.specification;
  const auto id = !command.specification.empty() ? command.specification
                  : !present.empty()             ? present
                                                 : anchors_sample;
  if (!present.empty() && id != present)
    return failure(
        "only one specification can have [anchors], and " + escaped(present) + " already does",
        "the same command without --spec");
  const auto terms = STARLING_TRY(terms_for(command, anchors, client, context.output));
  if (terms.is_followed(anchors) && !command.is_dry_run)
    return show_done(context, "anchors are already configured this way; nothing was changed",
                     "apply", id, "starling audit anchors");
  auto text = STARLING_TRY(document_to_extend(id, context.access));
  if (!text.contains("[check.anchors]")) text += "\n[check.anchors]\n";
  const auto since =
      (anchors.state.now_ms / 1000 / first_anchor_step_seconds + 1) * first_anchor_step_seconds;
  text += terms.section(since);
  if (command.is_dry_run) {
    context.output.bytes(context.output.is_json()
                             ? api::Json{{"type", "specification"}, {"text", text}}.dump() + "\n"
                             : text);
    return Exit::yes;
  }
  const auto names = escaped(text::join(terms.witnesses | std::views::values));
  context.output.note(
      fmt::format("witnesses: {}; they will sign the data as of {} and then on every hour; see "
                  "starling audit anchors",
                  names, moment_word(since * 1000)));
  const auto applied = apply_specification(text, command.has_yes, start_as_typed(command), context);
  if (applied && *applied == Exit::yes) await_anchors(client, since);
  return applied;
}

Command declare_anchors_list() {
  Command command{"list", "List the signed hours, and the hashes to keep for later verification",
                  R"(
  starling audit anchors list

Exits with 1 if anchors are off, or if there is a problem with the latest hour that can be
evaluated.
)"};
  auto& rows_max = command.runs<std::size_t>(list_anchors);
  auto& limit =
      command.add("--limit N", rows_max, "Show at most N hours; --json and --plain show all");
  limit.default_value = "10";
  return command;
}

Command declare_anchors_start() {
  Command command{"start", "Start hourly anchors, or change their keys or witnesses", R"(
  starling audit anchors start --prefix figures:                  # chooses three witnesses
  starling audit anchors start --witness edge-a --witness edge-c  # changes only the witnesses

This applies a specification. To stop the anchors, remove it with starling policy spec remove.
)"};
  auto& options = command.runs<Anchors>(start_anchors);
  command.add("--prefix PREFIX", options.prefixes,
              "Sign keys with this prefix in all databases; initially all keys");
  command.add("--witness MEMBER", options.witnesses, "A member that signs; choose two to five");
  auto& verification =
      command.add("--verification MODE", options.verification,
                  "With maximum, every member compares its data with each anchor. Modes");
  verification.choices = {"witnesses", "maximum"};
  command.add("--spec ID", options.specification,
              "The specification to change; initially TIME_CRYSTAL_SYNC_V3");
  command.add("--dry-run", options.is_dry_run, "Print the specification without applying it");
  command.add_yes(options.has_yes);
  return command;
}

}

Command declare_anchors() {
  Command command{"anchors", "Have witnesses sign selected keys every hour", R"(
  starling audit anchors start --prefix figures:
  starling audit anchors

An anchor is a signed hash of the data at a full hour. The hour is confirmed once two witnesses
have signed the same data. Values with a TTL are not included.
)"};
  command.subcommands = {declare_anchors_list(), declare_anchors_start()};
  command.has_default = true;
  return command;
}

}
