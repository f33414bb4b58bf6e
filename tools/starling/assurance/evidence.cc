// evidence, and evidence verify.

#include <algorithm>

#include "tools/starling/assurance/evidence_file.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/files.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct Evidence {
  std::optional<std::string> prefix;
  std::optional<std::string> at;
  bool is_without_values = false;
  std::string file;  // The file to verify against `anchor` and `keys`.
  std::optional<std::string> anchor;
  std::vector<std::string> keys;
};

constexpr std::size_t evidence_bytes_max = 512 * 1024 * 1024;

// Adds the witnesses, prefixes and hours for which there is evidence.
std::unexpected<Failure> evidence_refused(Failure why, const Json& anchors) {
  if (!why.remedy.empty()) return std::unexpected(why);
  if (!is_true(anchors, "on"))
    return failure(why.what + "\nanchors are off", "starling audit anchors start --prefix P");
  why.what += "\nwitnesses:";
  for (const auto& one : part(anchors, "witnesses"))
    why.what += " " + escaped(text_field(one, one.contains("name") ? "name" : "key"));
  why.what += "\nprefixes: " + escaped_json(part(anchors, "prefixes").dump());
  if (const auto& hours = part(anchors, "hours"); !hours.empty())
    why.what += "\nhours: " + moment_word(number_field(hours.back(), "hour_ms")) + " to " +
                moment_word(number_field(hours.front(), "hour_ms"));
  return failure(why.what, "starling audit anchors   # shows which witness signed which hour");
}

void show_evidence_summary(const Json& summary, Output& output) {
  if (output.is_json()) return output.note(escaped_json(summary.dump()));
  const auto items = number_field(summary, "items");
  const auto changed = number_field(summary, "changed");
  const auto added = number_field(summary, "added");
  auto text = plural(items, "item", "items") + " without a TTL at " +
              moment_word(number_field(summary, "hour_ms"));
  if (const auto hashed = items - number_field(summary, "with_value"))
    text += ", " + grouped(hashed) + " only as a hash";
  if (is_true(summary, "compared")) text += "; " + grouped(items - changed) + " unchanged since";
  output.note(added == 0 ? text : text + "; " + grouped(added) + " added");
  if (!is_true(summary, "compared")) {
    output.note(
        "this hour was signed before this node was restored or moved to another cluster. Without "
        "the former cluster's secret, the evidence cannot include any values, and items cannot be "
        "compared with the current data");
  }
  const auto& changes = part(summary, "changes");
  for (const auto& one : changes) {
    const auto element = bytes_field(one, "element");
    const auto up_to = number_field(one, "up_to_ms");
    output.note(escaped(key_field(one).value_or("")) +
                (element ? " " + shortened(*element, key_columns_max) : "") + " was " +
                escaped(text_field(one, "type")) + " between " +
                moment_word(number_field(one, "after_ms")) + " and " +
                (up_to == 0 ? "now" : moment_word(up_to)));
  }
  if (changes.size() < changed + added)
    output.note("and " + grouped(changed + added - changes.size()) + " more");
}

Outcome<Exit> write_evidence(const Evidence& command, Context context) {
  restrict_output_file();
  auto asked = STARLING_TRY(ask_for_object(context.access, {"STARLING", "ANCHORS", "HOURS"}));
  std::vector<std::string> words{"STARLING", "EVIDENCE", *command.prefix, "NEWEST"};
  if (command.at) {
    const auto ms = parse_moment(*command.at, number_field(asked.object, "now_ms"));
    if (!ms)
      return failure("--at " + shell_word(*command.at) + ": not a valid time",
                     "--at 'yesterday 18:00' (UTC), or an hour from starling audit anchors");
    words.back() = std::to_string(*ms);
  }
  if (command.is_without_values) words.emplace_back("NOVALUES");
  const auto reply = asked.client.ask(words);
  if (!reply) return evidence_refused(reply.error(), asked.object);

  const std::string_view lines = reply->text;
  const auto summary_bytes = lines.find('\n') + 1;
  auto file = escaped_json(lines.substr(summary_bytes));
  file += end_of_evidence(file);
  const auto proven = verify_evidence(file);
  if (!proven)
    return failure("the evidence from this node is not valid: " + proven.error().what,
                   "the same command on another witness");
  context.output.bytes(file);
  context.output.flush();
  show_evidence_summary(parse_json(lines.substr(0, summary_bytes)), context.output);
  if (proven->keys.size() < 2 && !context.output.is_json())
    context.output.note("no second witness has confirmed this data; see starling audit anchors");
  return Exit::yes;
}

Outcome<Proven> verify_with_demands(std::string_view file, const Evidence& command) {
  auto proven = verify_evidence(file);
  if (!proven) return proven;
  if (command.anchor && !proven->anchors.contains(*command.anchor))
    return failure("the chain does not lead to the anchor " + *command.anchor +
                   ". The file contains one witness's anchors from " +
                   moment_word(proven->hour_ms) + " to " + moment_word(proven->last_hour_ms));
  for (const auto& key : command.keys) {
    if (!proven->keys.contains(key)) return failure("the key " + key + " did not sign this data");
  }
  return proven;
}

void show_proven(const Proven& proven, const Evidence& command, Output& output) {
  if (output.is_json()) {
    Json json{{"type", "evidence"},
              {"valid", true},
              {"cluster", proven.cluster},
              {"hour_ms", proven.hour_ms},
              {"database", proven.database},
              {"items", proven.items},
              {"with_value", proven.with_value},
              {"keys", proven.keys},
              {"last_hour_ms", proven.last_hour_ms},
              {"last_anchor", proven.last_anchor},
              {"last_key", proven.last_key}};
    put_bytes(json, "prefix", proven.prefix);
    return output.line(json.dump());
  }
  output.line("valid: at " + moment_word(proven.hour_ms) + ", database " +
              std::to_string(proven.database) + " of the cluster " + escaped(proven.cluster) +
              " had " + plural(proven.items, "item", "items") + " without a TTL under " +
              shell_word(proven.prefix) + "; the file has " +
              plural(proven.with_value, "value", "values"));
  const auto signed_by = [&](const std::string& key) {
    return "signed by the key " + key +
           (std::ranges::contains(command.keys, key) ? "" : " (unverified: not given with --key)");
  };
  for (const auto& key : proven.keys) output.line(signed_by(key));
  if (proven.keys.size() < 2) output.line("not confirmed by a second witness");
  output.line("the chain leads to the anchor " + proven.last_anchor + " for " +
              moment_word(proven.last_hour_ms) +
              (command.anchor == proven.last_anchor ? "" : ", " + signed_by(proven.last_key)));
  if (!command.anchor && command.keys.empty())
    output.note(
        "anyone can sign data; to verify the signer, pass --anchor or --key with a hash that you "
        "recorded earlier");
}

Outcome<Exit> verify_evidence_file(const Evidence& command, Context context) {
  auto& output = context.output;
  auto hashes = command.keys;
  if (command.anchor) hashes.push_back(*command.anchor);
  for (const auto& hash : hashes) {
    if (hash.size() != 64 || hash.find_first_not_of("0123456789abcdef") != hash.npos)
      return failure(shell_word(hash) + " is not a hash: pass all 64 digits",
                     "starling audit anchors");
  }
  const auto file = STARLING_TRY(read_whole(command.file, evidence_bytes_max));
  const auto proven = verify_with_demands(file, command);
  if (proven) {
    show_proven(*proven, command, output);
    return Exit::yes;
  }
  const auto& why = proven.error().what;
  output.line(output.is_json() ? Json{{"type", "evidence"}, {"valid", false}, {"why", why}}.dump()
                               : "NOT VALID: " + why);
  return Exit::no;
}

Command declare_evidence_create() {
  Command command{"create", "Write an evidence file to standard output", R"(
  starling audit evidence create --prefix figures:12 --at 'yesterday 18:00' > proof.jsonl

Run this on a witness. The file lists the items as JSON lines, and also reveals the names of the
two neighbouring items. Items that changed after the anchor are reported on standard error.
)"};
  auto& options = command.runs<Evidence>(write_evidence);
  auto& prefix =
      command.add("--prefix PREFIX", options.prefix, "The keys to include; '' means all");
  prefix.is_required = true;
  command.add("--at TIME", options.at,
              "A UTC time within the hour after the anchor (default: the newest anchor)");
  command.add("--no-values", options.is_without_values, "Include only names and hashes");
  return command;
}

Command declare_evidence_verify() {
  Command command{"verify", "Verify an evidence file", R"(
  starling audit evidence verify proof.jsonl --anchor HASH

Works on any machine, without a running node. Anyone can sign data, so pass --anchor or --key to
confirm that the file came from your witnesses. Exits with 1 and gives the reason if the
evidence is invalid.
)"};
  auto& options = command.runs<Evidence>(verify_evidence_file);
  command.add("FILE", options.file, "The evidence, or - for standard input");
  command.add("--anchor HASH", options.anchor,
              "Require the file to lead to this anchor, which you recorded earlier");
  command.add("--key HASH", options.keys, "Require the hour to be signed by this key");
  return command;
}

}

Command declare_evidence() {
  Command command{"evidence", "Create or verify proof of what keys contained at an anchor", R"(
  starling audit evidence --prefix figures:12 > proof.jsonl  # on a witness
  starling audit evidence verify proof.jsonl --anchor HASH   # on any machine
)"};
  command.subcommands = {declare_evidence_create(), declare_evidence_verify()};
  command.has_default = true;
  return command;
}

}
