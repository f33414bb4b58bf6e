// evidence, and evidence verify.

#include <fmt/core.h>

#include <algorithm>

#include "api/anchors.h"
#include "api/json.h"
#include "tools/starling/assurance/evidence_file.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/files.h"
#include "tools/starling/format/json.h"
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
std::unexpected<Failure> evidence_refused(Failure why, const api::Anchors& anchors) {
  if (!why.remedy.empty()) return std::unexpected(why);
  if (!anchors.state.on)
    return failure(why.what + "\nanchors are off", "starling audit anchors start --prefix P");
  why.what += "\nwitnesses:";
  for (const auto& one : anchors.witnesses) why.what += " " + escaped(one.name.value_or(one.key));
  why.what += "\nprefixes: " + escaped_json(api::to_line(anchors.prefixes));
  if (const auto& hours = anchors.hours; !hours.empty())
    why.what += fmt::format("\nhours: {} to {}", moment_word(hours.back().hour_ms),
                            moment_word(hours.front().hour_ms));
  return failure(why.what, "starling audit anchors   # shows which witness signed which hour");
}

void show_evidence_summary(const api::Json& json, Output& output) {
  if (output.is_json()) return output.note(escaped_json(json.dump()));
  const auto summary = api::decode<api::EvidenceSummary>(json).value_or(api::EvidenceSummary{});
  auto text = fmt::format("{} without a TTL at {}", plural(summary.items, "item", "items"),
                          moment_word(summary.hour_ms));
  if (const auto hashed = summary.items - summary.with_value)
    text += fmt::format(", {} only as a hash", grouped(hashed));
  if (summary.compared)
    text += fmt::format("; {} unchanged since", grouped(summary.items - summary.changed));
  if (summary.added != 0) text += fmt::format("; {} added", grouped(summary.added));
  output.note(text);
  if (!summary.compared) {
    output.note(
        "this hour was signed before this node was restored or moved to another cluster. Without "
        "the former cluster's secret, the evidence cannot include any values, and items cannot be "
        "compared with the current data");
  }
  const auto changes = summary.changes.value_or(std::vector<api::EvidenceChange>{});
  for (const auto& [type, name, after_ms, up_to_ms] : changes) {
    output.note(fmt::format("{}{} was {} between {} and {}", escaped(name.key.value_or("")),
                            name.element ? " " + shortened(*name.element, key_columns_max) : "",
                            escaped(type), moment_word(after_ms),
                            up_to_ms > 0U ? moment_word(*up_to_ms) : "now"));
  }
  if (const auto all = summary.changed + summary.added; changes.size() < all)
    output.note(fmt::format("and {} more", grouped(all - changes.size())));
}

Outcome<Exit> write_evidence(const Evidence& command, Context context) {
  restrict_output_file();
  auto client = STARLING_TRY(Client::connect(context.access));
  const auto anchors = STARLING_TRY(call<api::Anchors>(client, {"STARLING", "ANCHORS", "HOURS"}));
  std::vector<std::string> words{"STARLING", "EVIDENCE", *command.prefix, "NEWEST"};
  if (command.at) {
    const auto ms = parse_moment(*command.at, anchors.state.now_ms);
    if (!ms)
      return failure("--at " + shell_word(*command.at) + ": not a valid time",
                     "--at 'yesterday 18:00' (UTC), or an hour from starling audit anchors");
    words.back() = std::to_string(*ms);
  }
  if (command.is_without_values) words.emplace_back("NOVALUES");
  const auto reply = client.ask(words);
  if (!reply) return evidence_refused(reply.error(), anchors);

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
  show_evidence_summary(api::parse_json(lines.substr(0, summary_bytes)), context.output);
  if (proven->keys.size() < 2 && !context.output.is_json())
    context.output.note("no second witness has confirmed this data; see starling audit anchors");
  return Exit::yes;
}

Outcome<Proven> verify_with_demands(std::string_view file, const Evidence& command) {
  auto proven = STARLING_TRY(verify_evidence(file));
  if (command.anchor && !proven.anchors.contains(*command.anchor))
    return failure(fmt::format(
        "the chain does not lead to the anchor {}. The file contains one witness's anchors from {} "
        "to {}",
        *command.anchor, moment_word(proven.hour_ms), moment_word(proven.last_hour_ms)));
  for (const auto& key : command.keys) {
    if (!proven.keys.contains(key)) return failure("the key " + key + " did not sign this data");
  }
  return proven;
}

void show_proven(const Proven& proven, const Evidence& command, Output& output) {
  if (output.is_json()) {
    api::Json json{{"type", "evidence"},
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
  output.line(fmt::format(
      "valid: at {}, database {} of the cluster {} had {} without a TTL under {}; the file has {}",
      moment_word(proven.hour_ms), std::to_string(proven.database), escaped(proven.cluster),
      plural(proven.items, "item", "items"), shell_word(proven.prefix),
      plural(proven.with_value, "value", "values")));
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
  output.line(output.is_json()
                  ? api::Json{{"type", "evidence"}, {"valid", false}, {"why", why}}.dump()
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
