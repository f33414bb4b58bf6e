// conflicts: lists lost writes, shows their values, or writes one again.

#include <fmt/core.h>

#include <algorithm>
#include <functional>
#include <variant>

#include "tools/starling/client/ask.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/conflict.h"
#include "tools/starling/format/elements.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct Conflicts {
  enum class Action { list, show, restore };
  Action action = Action::list;
  std::string key;                       // For show and restore.
  std::optional<std::string> element{};  // Only this field or member of it.
  std::optional<std::string> value;      // To restore instead of the lost one.
  bool is_for_all = false;               // Keep the decision as a rule for the prefix.
  std::string prefix;
  std::optional<Milliseconds> since;  // The rest is for list.
  std::optional<std::size_t> keys_max;
};

// Without a limit the journal is read page by page.
constexpr std::size_t conflicts_per_page = 1000;

struct Page {
  std::vector<Received<api::Conflict>> conflicts;
  api::ConflictSummary totals;
  std::string next;  // Empty: the journal ends here.
};

Outcome<Page> page_of(const Reply& reply) {
  Page page;
  bool has_totals = false;
  for (const auto& element : reply.elements) {
    if (has_totals) {
      page.next = element.text;
      break;
    }
    auto item = STARLING_TRY(parse_conflict_item(element.text));
    has_totals = std::holds_alternative<api::ConflictSummary>(item);
    if (has_totals) {
      page.totals = std::get<api::ConflictSummary>(std::move(item));
    } else {
      page.conflicts.push_back({std::get<api::Conflict>(std::move(item)), element.text});
    }
  }
  return page;
}

std::vector<std::string> words_of(const Conflicts& command, std::size_t count,
                                  const std::string& after, std::uint64_t since_ms) {
  std::vector<std::string> words{"STARLING", "CONFLICTS"};
  if (command.action != Conflicts::Action::list) {
    const bool shows = command.action == Conflicts::Action::show;
    words.insert(words.end(), {shows ? "SHOW" : "RESTORE", command.key});
    if (command.element) words.insert(words.end(), {"ELEMENT", *command.element});
    if (command.value) words.insert(words.end(), {"VALUE", *command.value});
  } else {
    words.insert(words.end(), {"LIST", "COUNT", std::to_string(count)});
    if (!command.prefix.empty()) words.insert(words.end(), {"PREFIX", command.prefix});
    if (since_ms > 0) words.insert(words.end(), {"SINCE", std::to_string(since_ms)});
  }
  if (!after.empty()) words.insert(words.end(), {"AFTER", after});
  return words;
}

// Reads page after page, and passes on each conflict with the JSON that the node wrote.
using Take = std::function<void(Received<api::Conflict> conflict)>;
Outcome<api::ConflictSummary> read_journal(const Conflicts& command, Client& client,
                                           std::size_t wanted, const Take& take) {
  std::uint64_t since_ms = 0;
  if (command.since) {
    const auto now_ms = STARLING_TRY(ask_node_time(client));
    since_ms = now_ms - std::min(now_ms, static_cast<std::uint64_t>(command.since->count()));
  }
  api::ConflictSummary totals;
  std::string next;
  do {
    const auto left = wanted - static_cast<std::size_t>(totals.shown);
    const auto reply = STARLING_TRY(
        client.ask(words_of(command, std::min(left, conflicts_per_page), next, since_ms)));
    auto page = STARLING_TRY(page_of(reply));
    // The node may send a few more than it was asked for.
    const auto count = std::min(page.conflicts.size(), left);
    for (std::size_t i = 0; i < count; ++i) take(std::move(page.conflicts[i]));
    const auto shown = totals.shown + count;
    totals = std::move(page.totals);
    totals.more |= count < page.conflicts.size();
    totals.shown = shown;
    next = std::move(page.next);
  } while (!next.empty() && totals.shown < wanted && command.action != Conflicts::Action::restore);
  return totals;
}

void show_value(const api::Conflict& conflict, Output& output) {
  const auto& subject = conflict.subject;
  const auto row = row_of(conflict);
  output.line(fmt::format("{}   lost: {}   won: {}",
                          with_element(escaped(subject.key.value_or("")), subject), row[2],
                          row[3]));
  if (conflict.lost.tombstone) return output.line("  a delete");
  if (!conflict.value)
    return output.line("  the value was unreadable when the conflict was recorded");
  if (subject.key_type == set_type.name) return output.line("  it was added to the set");
  output.line("  " + escaped(*conflict.value));
}

// The command that does `act` with the key of this one.
std::string command_for(const std::string& act, const Conflicts& command, const Access& access) {
  return "starling" + node_options(access) + database_option(access) + " conflicts " + act + " " +
         shell_word(command.key) + (command.element ? " " + shell_word(*command.element) : "");
}

void show_conflicts(const Conflicts& command, const std::vector<api::Conflict>& conflicts,
                    const api::ConflictSummary& totals, Context& context) {
  auto& output = context.output;
  const bool is_list = command.action == Conflicts::Action::list;
  if (conflicts.empty()) {
    return output.line(is_list ? "no conflicts: this node has not recorded any lost writes"
                               : escaped(command.key) + " is not in this node's conflict journal");
  }
  if (command.action == Conflicts::Action::restore) {
    const auto& subject = conflicts.front().subject;
    return output.line(with_element(escaped(command.key), subject) +
                       (command.value                      ? " now has this value"
                        : subject.share_of                 ? " was added again"
                        : conflicts.front().lost.tombstone ? " was deleted again"
                                                           : " was restored to its lost value") +
                       "; the change replicates like any other write");
  }
  if (is_list) {
    std::vector<std::vector<std::string>> rows;
    for (const auto& conflict : conflicts) rows.push_back(row_of(conflict));
    output.table({"KEY", "LOST", "LOSING WRITE", "WINNING WRITE", "FOUND"}, rows);
  } else {
    for (const auto& conflict : conflicts) show_value(conflict, output);
  }
  if (totals.more) output.line("there are more conflicts; use --limit N to show them");
  if (!is_list && conflicts.front().kept) {
    output.line(
        "A conflict rule kept the losing write, so the current value may already include it.");
    return output.next("starling" + node_options(context.access) + database_option(context.access) +
                       " get " + shell_word(command.key));
  }
  const auto has_database = [](const api::Conflict& one) {
    return one.subject.space.value_or("").starts_with("db");
  };
  const auto program =
      "starling" + node_options(context.access) +
      (context.access.database.value_or(0) != 0 || std::ranges::any_of(conflicts, has_database)
           ? " --db N"
           : database_option(context.access));
  output.next(is_list ? fmt::format("{} conflicts show KEY        {} conflicts restore KEY",
                                    program, program)
                      : command_for("restore", command, context.access));
}

// Adopts the first rule that would have given the restored value.
Outcome<Exit> keep_decision(const Conflicts& command, const std::vector<std::string>& rules,
                            Context context) {
  if (rules.empty()) {
    return failure(
        "the value was written, but no rule was added because none would produce it: it is neither "
        "one of the two writes nor their combination",
        "starling conflicts rules add --help");
  }
  const auto& rule = rules.front();
  ConflictRule precedent{
      .word = rule.substr(0, rule.find(' ')), .prefix = command.prefix, .after = command.key};
  if (rule.contains(' ')) precedent.preferred = {rule.substr(rule.find(' ') + 1)};
  return add_conflict_rule(precedent, context);
}

Outcome<Exit> run(const Conflicts& command, Context context) {
  auto& output = context.output;
  const bool is_for_people = output.shape() == Shape::people;
  auto client = STARLING_TRY(Client::connect(context.access));
  std::vector<api::Conflict> conflicts;  // For people only.
  bool is_element = false;               // The last one.
  const auto take = [&](Received<api::Conflict> conflict) {
    is_element = !is_whole_key(conflict.subject);
    if (output.is_json()) output.line(conflict.line);
    if (output.is_plain()) output.table({}, {plain_row(conflict)});
    if (is_for_people) conflicts.push_back(std::move(conflict));
  };
  const auto totals =
      STARLING_TRY(read_journal(command, client, output.rows_max(command.keys_max), take));
  output.printed_json(api::dump({{"type", "summary"},
                                 {"shown", totals.shown},
                                 {"more", totals.more},
                                 {"restored", totals.restored},
                                 {"failure", totals.failure},
                                 {"rules", totals.rules}}));
  if (!totals.failure.empty()) {
    return failure("cannot restore " + escaped(command.key) + ": " + escaped(totals.failure),
                   command_for("show", command, context.access));
  }
  if (is_for_people) show_conflicts(command, conflicts, totals, context);
  if (command.is_for_all && totals.restored) {
    if (is_element) {
      return failure(
          "the write was restored, but no rule was added: conflict rules apply to strings only, "
          "not to hashes, sets, sorted sets or increments",
          "starling conflicts restore KEY, without --always");
    }
    return keep_decision(command, totals.rules, context);
  }
  const bool is_found = command.action == Conflicts::Action::list || totals.shown > 0;
  return is_found ? Exit::yes : Exit::no;
}

}

Command declare_conflicts_list() {
  Command command{"list", "List the writes that lost a conflict, newest first", R"(
  starling conflicts list
  starling conflicts list --prefix cart: --since 1h --json

Each field or member of a collection has its own entries.
)"};
  auto& options = command.runs<Conflicts>(run);
  command.add("--prefix PREFIX", options.prefix, "Only keys with this prefix");
  command.add("--since TIME", options.since,
              "Only conflicts found within this time, such as 10m or 1h");
  command.add_limit(options.keys_max);
  return command;
}

Command declare_conflicts_show() {
  Command command{"show", "Show the values that a key lost in conflicts", R"(
  starling conflicts show cart:8123

Exits with 1 if the key is not in this node's conflict journal.
)"};
  auto& options = command.runs<Conflicts>(run);
  options.action = Conflicts::Action::show;
  command.add("KEY", options.key, "The key to show");
  command.add("[ELEMENT]", options.element, "Only this field or member");
  command.add_limit(options.keys_max);
  return command;
}

Command declare_conflicts_restore() {
  Command command{"restore", "Write a key's most recently lost value again", R"(
  starling conflicts restore cart:8123
  starling conflicts restore user:7 email                       # one field or member
  starling conflicts restore cart:8123 --value 'tea,salt'       # a value that you merged by hand
  starling conflicts restore cart:8123 --always --prefix cart:  # also add a conflict rule

Restore lost increments only once, because they are added to the counter each time. Exits with 1
if the key is not in this node's conflict journal.
)"};
  auto& options = command.runs<Conflicts>(run);
  options.action = Conflicts::Action::restore;
  command.add("KEY", options.key, "The key to restore");
  command.add("[ELEMENT]", options.element, "Only this field or member");
  command.add("--value VALUE", options.value, "Write this value instead of the lost one");
  command.add("--prefix PREFIX", options.prefix, "The keys that the rule from --always applies to");
  auto& always = command.add(
      "--always", options.is_for_all,
      "Also add a conflict rule that would have produced this value; see starling conflicts rules");
  always.needs = {"--prefix"};
  return command;
}

}
