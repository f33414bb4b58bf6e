// anchors lists the signed hours. anchors start writes [anchors] into a specification, and applies
// it.

#include <algorithm>
#include <map>
#include <ranges>
#include <thread>
#include <tuple>

#include "tools/starling/assurance/samples.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/client/roster.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct Anchors {
  bool starts = false;  // Otherwise the hours are listed.
  // Each of these three stays as it is if it is empty.
  std::vector<std::string> prefixes{};
  std::vector<std::string> witnesses{};
  std::string verification{};
  std::string specification{};  // Empty: the one that has [anchors], or else the sample.
  bool is_dry_run = false;
  bool has_yes = false;
  std::size_t rows_max = 0;
};

constexpr const char* anchors_sample = "TIME_CRYSTAL_SYNC_V3";
constexpr std::size_t witnesses_default = 3;
// The history keeps every tenth second also during a burst of writes.
constexpr std::uint64_t first_anchor_step_seconds = 10;

// ---- the list -----------------------------------------------------------------------------------

std::string witness_name(const Json& anchors, const std::string& key) {
  for (const auto& one : part(anchors, "witnesses")) {
    if (text_field(one, "key") == key && one.contains("name"))
      return escaped(text_field(one, "name"));
  }
  return "key " + escaped(key.substr(0, 16));
}

std::string verdict_of_hour(const Json& anchors, const Json& hour) {
  std::map<std::string, bool> agrees;  // By name.
  for (const auto& one : part(hour, "anchors"))
    agrees[witness_name(anchors, text_field(one, "key"))] =
        part(one, "root") == part(hour, "root") && part(one, "items") == part(hour, "items");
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
  const bool differs_here =
      hour.contains("own_root") && part(hour, "own_root") != part(hour, "root");
  return "confirmed by " + equal +
         (others.empty() ? "" : "; " + others + " signed different data") +
         (differs_here ? "; this node's data differs" : "");
}

std::string newest_anchor_of(const Json& anchors, const std::string& key) {
  for (const auto& hour : part(anchors, "hours")) {
    for (const auto& one : part(hour, "anchors")) {
      if (text_field(one, "key") == key)
        return escaped(text_field(one, "hash")) + " for " +
               moment_word(number_field(hour, "hour_ms"));
    }
  }
  return "none yet";
}

void show_anchored_hours(const Json& anchors, std::size_t rows_max, Output& output) {
  std::vector<std::vector<std::string>> rows;
  for (const auto& hour : part(anchors, "hours")) {
    if (rows.size() == rows_max && !output.is_plain()) break;
    const bool is_confirmed = is_true(hour, "confirmed");
    const auto items = number_field(hour, "items");
    rows.push_back({moment_word(number_field(hour, "hour_ms")),
                    !is_confirmed       ? "–"
                    : output.is_plain() ? std::to_string(items)
                                        : grouped(items),
                    is_confirmed ? escaped(text_field(hour, "root").substr(0, 8)) : "–",
                    verdict_of_hour(anchors, hour)});
  }
  if (!rows.empty()) output.table({"HOUR", "ITEMS", "ROOT", "WITNESSES"}, rows);
  if (output.is_plain()) return;
  const auto judged = number_field(anchors, "judged");
  if (judged == 0)
    return output.line("no hour has been confirmed yet; the first anchor is for " +
                       moment_word(number_field(anchors, "since_ms")));
  output.line(grouped(number_field(anchors, "confirmed")) + " of " +
              plural(judged, "hour", "hours") +
              " confirmed. Store the following outside the cluster:");
  for (const auto& witness : part(anchors, "witnesses")) {
    const auto key = text_field(witness, "key");
    output.line(witness_name(anchors, key));
    output.line("  key     " + escaped(key));
    output.line("  anchor  " + newest_anchor_of(anchors, key));
  }
}

Exit list_anchors(const Anchors& command, const Asked& asked, Output& output) {
  const auto& anchors = asked.object;
  if (output.is_json()) {
    output.line(asked.text);
  } else if (!is_true(anchors, "on")) {
    output.note(
        "anchors are off, because none of this node's specifications has an [anchors] section");
    output.next("starling audit anchors start --prefix P");
  } else {
    show_anchored_hours(anchors, command.rows_max, output);
    if (const auto problem = text_field(anchors, "problem"); !problem.empty()) {
      output.note(escaped(problem));
      output.next(escaped(text_field(anchors, "advice")));
    }
  }
  return part(anchors, "missed_in_a_row") == 0 ? Exit::yes : Exit::no;
}

// ---- start --------------------------------------------------------------------------------------

// The present witnesses stay. Free places go to members that are in order, at different sites.
std::vector<const Member*> choose_witnesses(const Roster& roster, const Json& present) {
  std::vector<const Member*> chosen;
  for (const auto& one : present) {
    if (one.contains("id")) chosen.push_back(roster.find(text_field(one, "id")));
  }
  std::erase(chosen, nullptr);
  const auto rank = [&](const Member& one) {
    return std::tuple{one.is_frozen || !one.problems.empty(), one.role == "spoke",
                      std::ranges::contains(chosen, one.site, &Member::site), !one.is_self,
                      one.name};
  };
  while (chosen.size() < (present.empty() ? witnesses_default : present.size())) {
    const Member* best = nullptr;
    for (const auto& one : roster.members) {
      if (one.is_in_roster && one.state == "alive" && !std::ranges::contains(chosen, &one) &&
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
                                                          const Roster& roster, Asked& asked,
                                                          Output& output) {
  std::vector<const Member*> chosen;
  if (command.witnesses.empty()) chosen = choose_witnesses(roster, part(asked.object, "witnesses"));
  for (const auto& typed : command.witnesses) {
    const auto before = chosen.size();
    for (const auto& one : roster.members) {
      if (one.is_in_roster && one.is_called(typed)) chosen.push_back(&one);
    }
    if (chosen.size() == before + 1) continue;
    return failure("--witness " + shell_word(typed) +
                       (chosen.size() == before ? ": no such member"
                                                : ": several members have this name; pass an id"),
                   "starling members");
  }
  for (const auto* one : chosen) {
    if (one->state == "alive") continue;
    output.note("the witness " + escaped(one->name) +
                " is not alive. If its host is gone or has a new id, run starling cluster forget " +
                escaped(one->id) + ", then repeat this command");
  }
  const auto reply = STARLING_TRY(asked.client.ask({"STARLING", "ANCHORS", "KEYS"}));
  const auto keys = parse_json(reply.text);
  std::map<std::string, std::string> witnesses;
  for (const auto& one : part(keys, "members")) {
    const auto member = std::ranges::find(chosen, text_field(one, "id"), &Member::id);
    if (member != chosen.end()) witnesses[text_field(one, "key")] = (*member)->name;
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
  const auto rules = STARLING_TRY(ask_for_object(access, {"STARLING", "SPEC", "LIST"}));
  for (const auto& one : part(rules.object, "specifications")) {
    const auto& versions = part(one, "versions");
    if (text_field(one, "id") == id && !versions.empty())
      return next_version_of(text_field(versions.back(), "text"), number_field(one, "newest") + 1);
  }
  if (const auto sample = sample_specification(id)) return next_version_of(*sample, 1);
  return failure("there is no specification or sample named " + escaped(id),
                 "starling policy spec list");
}

struct AnchorTerms {
  Json prefixes;
  std::map<std::string, std::string> witnesses;
  std::string verification;

  bool is_followed(const Json& anchors) const {
    const auto& present = part(anchors, "witnesses");
    const auto stays = [this](const Json& one) {
      return witnesses.contains(text_field(one, "key"));
    };
    const bool is_postponed = number_field(anchors, "since_ms") >
                              number_field(anchors, "now_ms") + 1000 * first_anchor_step_seconds;
    return !is_postponed && prefixes == part(anchors, "prefixes") &&
           verification == text_field(anchors, "verification") &&
           present.size() == witnesses.size() && std::ranges::all_of(present, stays);
  }

  // TOML reads these strings and lists as JSON does.
  std::string section(std::uint64_t since) const {
    auto text = "\n[anchors]\nprefixes = " + escaped_json(prefixes.dump()) + "\nverification = \"" +
                verification + "\"\nsince = " + std::to_string(since) + "  # " +
                moment_word(since * 1000) + "\nwitnesses = [\n";
    for (const auto& [key, name] : witnesses)
      text += "  \"" + escaped(key) + "\",  # " + escaped(name) + "\n";
    return text + "]\n";
  }
};

Outcome<AnchorTerms> terms_for(const Anchors& command, Asked& asked, Output& output) {
  if (!std::ranges::all_of(command.prefixes, is_utf8))
    return failure("--prefix: prefixes in a specification must be valid UTF-8", "a shorter prefix");
  const auto roster = STARLING_TRY(ask_roster(asked.client));
  const auto witnesses = STARLING_TRY(witnesses_for(command, roster, asked, output));
  AnchorTerms terms{Json::array({""}), witnesses, "witnesses"};
  if (is_true(asked.object, "on")) {
    terms.prefixes = part(asked.object, "prefixes");
    terms.verification = text_field(asked.object, "verification");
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
    const auto reply = client.ask({"STARLING", "ANCHORS", "HOURS"});
    if (!reply || number_field(parse_json(reply->text), "since_ms") == since * 1000) return;
    std::this_thread::sleep_for(Milliseconds{200});
  }
}

Outcome<Exit> start_anchors(const Anchors& command, Asked& asked, Context context) {
  const auto present = text_field(asked.object, "specification");
  const auto id = !command.specification.empty() ? command.specification
                  : !present.empty()             ? present
                                                 : anchors_sample;
  if (!present.empty() && id != present)
    return failure(
        "only one specification can have [anchors], and " + escaped(present) + " already does",
        "the same command without --spec");
  const auto terms = STARLING_TRY(terms_for(command, asked, context.output));
  if (terms.is_followed(asked.object) && !command.is_dry_run)
    return show_done(context, "anchors are already configured this way; nothing was changed",
                     "apply", id, "starling audit anchors");
  auto text = STARLING_TRY(document_to_extend(id, context.access));
  if (!text.contains("[check.anchors]")) text += "\n[check.anchors]\n";
  const auto since = (number_field(asked.object, "now_ms") / 1000 / first_anchor_step_seconds + 1) *
                     first_anchor_step_seconds;
  text += terms.section(since);
  if (command.is_dry_run) {
    context.output.bytes(context.output.is_json()
                             ? Json{{"type", "specification"}, {"text", text}}.dump() + "\n"
                             : text);
    return Exit::yes;
  }
  std::string names;
  for (const auto& [key, name] : terms.witnesses)
    names += (names.empty() ? "" : ", ") + escaped(name);
  context.output.note("witnesses: " + names + "; they will sign the data as of " +
                      moment_word(since * 1000) +
                      " and then on every hour; see starling audit anchors");
  Spec apply;
  apply.action = Spec::Action::apply;
  apply.is_sure = command.has_yes;
  const auto applied = apply_specification(apply, text, start_as_typed(command), context);
  if (applied && *applied == Exit::yes) await_anchors(asked.client, since);
  return applied;
}

Outcome<Exit> run(const Anchors& command, Context context) {
  auto asked = STARLING_TRY(ask_for_object(context.access, {"STARLING", "ANCHORS", "HOURS"}));
  return command.starts ? start_anchors(command, asked, context)
                        : list_anchors(command, asked, context.output);
}

Command declare_anchors_list() {
  Command command{"list", "List the signed hours, and the hashes to keep for later verification",
                  R"(
  starling audit anchors list

Exits with 1 if anchors are off, or if there is a problem with the latest hour that can be
evaluated.
)"};
  auto& options = command.runs<Anchors>(run);
  auto& limit = command.add("--limit N", options.rows_max,
                            "Show at most N hours; --json and --plain show all");
  limit.default_value = "10";
  return command;
}

Command declare_anchors_start() {
  Command command{"start", "Start hourly anchors, or change their keys or witnesses", R"(
  starling audit anchors start --prefix figures:                  # chooses three witnesses
  starling audit anchors start --witness edge-a --witness edge-c  # changes only the witnesses

This applies a specification. To stop the anchors, remove it with starling policy spec remove.
)"};
  auto& options = command.runs<Anchors>(run);
  options.starts = true;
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
