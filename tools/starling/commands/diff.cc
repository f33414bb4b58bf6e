// diff of two members: the node compares and counts. This file asks for one page after the other,
// so the comparison goes no faster than its output is read.

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "api/json.h"
#include "api/keys.h"
#include "api/legacy.h"
#include "api/status.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/client/roster.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/commands/outside_diff.h"
#include "tools/starling/format/diff_printer.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

// The two members to compare, or a satellite and its upstream.
struct Pair {
  const Member& a;
  const Member& b;
  bool is_on_satellite = false;
};

Outcome<const Member*> member_called(const Roster& roster, const std::string& side) {
  if (const auto* const member = roster.find(side)) return member;
  return failure("no member has the name, id or peer address " + escaped(side) +
                     ". To compare a satellite, run starling diff on that host",
                 "starling members");
}

// With one side, A is the node that this program is connected to.
Outcome<Pair> resolve(const Roster& roster, const std::vector<std::string>& sides) {
  const auto* const self = roster.self();
  if (self == nullptr) return failure("the node is not ready yet", "starling status");
  const auto a = STARLING_TRY(sides.size() == 1 ? Outcome<const Member*>{self}
                                                : member_called(roster, sides[0]));
  const auto b = STARLING_TRY(member_called(roster, sides.back()));
  if (a == b) {
    return failure(
        escaped(sides.back()) +
            (sides.size() == 1 ? " is the node you are connected to" : " was given twice") +
            "; specify two different members",
        "starling members, then starling diff NAME");
  }
  return Pair{*a, *b};
}

// ---- the node's JSON ----------------------------------------------------------------------------

KeyState reported_state(const api::DiffState& report, bool has_values) {
  KeyState state{.type = report.type,
                 .elements = report.elements.value_or(0),
                 .expiry_ms = report.expiry.value_or(0),
                 .bytes = report.bytes.value_or(0),
                 .hlc = report.hlc.value_or(""),
                 .origin = report.origin.value_or("")};
  if (has_values && state.exists() && state.elements == 0) state.value = report.value.value_or("");
  return state;
}

std::optional<KeyDifference> reported_difference(const api::Json& line, bool has_values) {
  const auto entry = api::decode<api::DiffEntry>(line).value_or(api::DiffEntry{});
  const auto kind = std::ranges::find(diff_kind_names, entry.kind.text);
  const auto winner = std::ranges::find(winner_names, entry.winner.text);
  if (!entry.key || kind == diff_kind_names.end() || winner == winner_names.end())
    return std::nullopt;
  has_values &= entry.db != documents_database;
  KeyDifference difference{.database = entry.db,
                           .key = *entry.key,
                           .kind = static_cast<DiffKind>(kind - diff_kind_names.begin()),
                           .a = reported_state(entry.a, has_values),
                           .b = reported_state(entry.b, has_values),
                           .winner = static_cast<DiffWinner>(winner - winner_names.begin()),
                           .age_ms = entry.age_ms,
                           .elements_differ = entry.elements_differ.value_or(0)};
  if (!entry.elements) return difference;
  for (const auto& [name, a, b] : *entry.elements) {
    difference.elements.push_back(
        {name.value_or(""), reported_state(a, has_values), reported_state(b, has_values)});
  }
  return difference;
}

DiffEnd reported_end(const api::DiffSummary& summary, const Pair& pair) {
  DiffEnd end{.in_flight = summary.in_flight,
              .figures = {{"records", summary.records},
                          {"questions", summary.questions},
                          {"bytes", summary.bytes}},
              .cost = size_text(summary.bytes)};
  if (!summary.groups.empty()) end.groups.emplace();
  for (const auto& group : summary.groups) {
    end.groups->push_back({.database = group.db,
                           .prefix = group.prefix.value_or(""),
                           .kinds = group.kinds.numbers,
                           .oldest_ms = group.oldest_age_ms});
  }
  for (const auto* const member : {&pair.a, &pair.b}) {
    if (const auto disk = disk_problem(*member); !disk.empty()) {
      end.notes.push_back(escaped(member->name) + " " + disk +
                          ", which can block repair. Run `starling doctor` on it.");
    }
    if (!(member == &pair.a ? summary.a_frozen : summary.b_frozen)) continue;
    end.notes.push_back(
        escaped(member->name) +
        " is frozen and does not replicate until you run `starling node thaw` on it.");
  }
  if (const auto& why = summary.failure; !why.empty()) {
    end.failure = {
        escaped(pair.a.name + " … " + pair.b.name + " could not be compared: " + why),
        api::code_or_legacy(summary.failure_code, why) == api::Reason::no_link
            ? "starling members   (the member may be stopped, unreachable, or over two hops away)"
            : "the same command again, then starling status"};
    if (pair.is_on_satellite)
      end.failure->remedy = "starling status   (shows the scope and the upstream)";
  }
  return end;
}

// ---- one comparison -----------------------------------------------------------------------------

std::vector<std::string> diff_words(const Pair& pair, const DiffView& view, std::size_t rows_max) {
  std::vector<std::string> words{"STARLING", "DIFF", pair.a.id, pair.b.id, "PAGED"};
  const auto& [database, prefixes, excluded] = view.filter;
  if (database) words.insert(words.end(), {"DB", std::to_string(*database)});
  for (const auto& prefix : prefixes) words.insert(words.end(), {"PREFIX", prefix});
  for (const auto& prefix : excluded) words.insert(words.end(), {"EXCLUDE", prefix});
  if (rows_max != SIZE_MAX) words.insert(words.end(), {"LIMIT", std::to_string(rows_max)});
  if (view.has_values) words.emplace_back("WITHVALUES");
  return words;
}

Outcome<DiffEnd> read_pages(const Pair& pair, const DiffView& view, DiffPrinter& printer,
                            const Access& access) {
  auto client = STARLING_TRY(Client::connect(access));
  for (auto words = diff_words(pair, view, printer.rows_max());; words = {"STARLING", "DIFFNEXT"}) {
    const auto page = STARLING_TRY(client.ask(words));
    if (page.elements.empty()) return cannot_parse("the node's reply to STARLING DIFF");
    for (const auto& line : page.elements) {
      const auto object = api::parse_json(line.text);
      if (const auto summary = api::decode_line<api::DiffSummary>(object))
        return reported_end(*summary, pair);
      if (const auto progress = api::decode_line<api::DiffProgress>(object)) {
        printer.progress(fmt::format("{} read, {} so far",
                                     plural(progress->records, "record", "records"),
                                     plural(progress->keys, "key differs", "keys differ")));
      } else if (auto difference = reported_difference(object, view.has_values)) {
        printer.add(*std::move(difference));
      } else {
        return cannot_parse("this part of the comparison: " +
                            shortened(line.text, key_columns_max));
      }
    }
  }
}

Exit compare_members(const Diff& command, const Pair& pair, Context context) {
  const DiffView view{.names = {pair.a.name, pair.b.name},
                      .command = "starling diff " +
                                 (pair.a.self ? "" : shell_word(pair.a.name) + " ") +
                                 shell_word(pair.b.name),
                      .filter = {context.access.database, command.prefixes, command.excluded},
                      .is_stat = command.is_stat,
                      .has_values = command.has_values,
                      .keys_max = command.keys_max};
  DiffPrinter printer{view, context.output};
  const auto end = read_pages(pair, view, printer, context.access);
  return printer.finish(end ? *end : DiffEnd{.failure = end.error()});
}

Outcome<std::vector<Pair>> pairs_of(const Diff& command, const Roster& roster) {
  if (!command.is_with_all) {
    auto pair = STARLING_TRY(resolve(roster, command.sides));
    return std::vector{std::move(pair)};
  }
  std::vector<Pair> pairs;
  for (const auto& member : roster.members) {
    if (!member.self) pairs.push_back(STARLING_TRY(resolve(roster, {member.id})));
  }
  return pairs;
}

// A satellite knows no members, and its node calls the other side "upstream".
Roster roster_of_satellite(const api::Status& status) {
  const auto& satellite = *status.satellite;
  Roster roster;
  roster.members.push_back({.name = status.name, .self = true});
  roster.members.push_back({.id = "upstream",
                            .name = satellite.upstream.value_or("upstream"),
                            .address = satellite.upstream_address});
  return roster;
}

Outcome<Exit> compare_with_upstream(const Diff& command, const Roster& roster, Context context) {
  const Pair pair{.a = roster.members.front(), .b = roster.members.back(), .is_on_satellite = true};
  const auto& sides = command.sides;
  if (sides.size() > 1 || (sides.size() == 1 && !pair.b.is_called(sides.front()))) {
    return failure("this host is a satellite, and can be compared only with its present upstream",
                   "starling diff");
  }
  return compare_members(command, pair, context);
}

Outcome<Exit> run(const Diff& command, Context context) {
  auto client = STARLING_TRY(Client::connect(context.access));
  // A user without the permission for STATUS may still compare members.
  const auto status = call<api::Status>(client, {"STARLING", "STATUS"});
  const bool is_satellite = status && status->satellite;
  const auto roster = STARLING_TRY(is_satellite ? Outcome<Roster>{roster_of_satellite(*status)}
                                                : ask_roster(client));
  if (has_outside_side(command, roster)) return run_outside_diff(command, roster, context);
  if (command.ttl_tolerance) {
    return failure(
        "--ttl-tolerance applies only to a server, file or backup; members are compared exactly",
        "the same command without it");
  }
  if (is_satellite) return compare_with_upstream(command, roster, context);
  if (command.sides.empty() && !command.is_with_all) {
    return failure("diff: name a member to compare with, or pass --all",
                   "starling members, then starling diff NAME");
  }
  const auto pairs = STARLING_TRY(pairs_of(command, roster));

  auto worst = Exit::yes;
  for (const auto& pair : pairs) worst = std::max(worst, compare_members(command, pair, context));
  return worst;
}

}

Command declare_diff() {
  Command command{"diff", "List the keys that differ between two nodes", R"(
  starling diff edge-d                  # compare this node (A) with edge-d (B)
  starling diff edge-d edge-a           # compare any two members
  starling diff 10.0.0.4:7381 --values  # select a member by its peer address
  starling diff --all --stat            # counts by prefix and kind, for each member
  starling diff edge-d --db 3 --exclude cache:
  starling diff edge-d --prefix cfg: --json | jq -r .key
  starling diff redis://10.0.0.9:6379   # Redis, Valkey or a node of another cluster
  starling diff ./keys.resp             # an export file, or - for standard input
  starling diff /var/backups/monday     # a backup directory
  starling diff                         # on a satellite: compare its scope with its upstream

Each row starts with a sign, and says which side will win the repair or that both will be merged:
  <  only on A      -  deleted on one side        t  only the TTL differs
  >  only on B      *  different value or type    =  records differ, but clients read the same

All databases are compared, unless you select one with --db. A write that arrives within 10
seconds counts as in transit, not as a difference. No data is changed. To investigate a key, run
starling why KEY.

A comparison with a server, file or backup reads every key on both sides, and rereads those that
differ a second later. Set REDISCLI_AUTH to the server's password, and use rediss:// for TLS.

Exits with 0 if the data is the same, 1 if it differs, and 2 if the result is incomplete.
)"};
  auto& options = command.runs<Diff>(run);
  // The parser fills A first, so a single side arrives there.
  auto& first =
      command.add("[A]", options.sides, "A member's name, id or peer address (default: this node)");
  first.is_repeatable = false;
  auto& second =
      command.add("B", options.sides, "Another member, a server URL, an export file or a backup");
  second.is_repeatable = false;
  second.is_required = false;
  auto& all =
      command.add("--all", options.is_with_all, "Compare this node with every other member");
  all.excludes = {"A"};
  command.add("--stat", options.is_stat, "Print only counts by prefix and kind");
  command.add("--values", options.has_values, "Show the values on both sides");
  command.add("--prefix PREFIX", options.prefixes, "Only keys with this prefix");
  command.add("--exclude PREFIX", options.excluded, "Skip keys with this prefix");
  command.add_limit(options.keys_max);
  command.add("--ttl-tolerance TIME", options.ttl_tolerance,
              "How much TTLs may differ from a server, file or backup (default: 5s)");
  command.add("--source-cacert FILE", options.certificate_file,
              "Certificates to trust for rediss://");
  return command;
}

}
