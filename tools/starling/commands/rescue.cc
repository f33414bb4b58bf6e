// rescue: lists, applies or discards the records on the rescue list. Applying can bring back
// deleted keys, so it asks first.

#include <variant>

#include "api/status.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/client/consent.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/rescued.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct Rescue {
  enum class Action { list, apply, discard };
  Action action = Action::list;
  std::vector<std::string> keys;
  bool is_all = false;
  bool has_yes = false;
  bool is_dry_run = false;
  std::optional<std::size_t> keys_max;  // At most this many are shown.
};

constexpr std::size_t entries_per_page = 256;

bool includes_unmarked(const Rescue& command) {
  return !command.keys.empty() || (command.is_all && command.action != Rescue::Action::apply);
}

class Round {
 public:
  Round(const Rescue& command, Context context, Client client)
      : command_{command}, context_{context}, client_{std::move(client)} {}

  // Reads the rescue list page by page, or only the keys that were named.
  Outcome<api::RescueSummary> list() {
    std::vector<std::string> words{"STARLING", "RESCUE", "LIST"};
    if (!command_.keys.empty()) {
      words.push_back("KEYS");
      words.insert(words.end(), command_.keys.begin(), command_.keys.end());
    } else if (includes_unmarked(command_)) {
      words.push_back("ALL");
    }
    api::RescueSummary all;
    for (std::optional<std::string> after; all.shown == 0 || after;) {
      auto page = words;
      if (command_.keys.empty()) {
        page.insert(page.end(), {"COUNT", std::to_string(entries_per_page)});
        if (after) page.insert(page.end(), {"AFTER", *after});
      }
      const auto reply = STARLING_TRY(client_.ask(page));
      api::RescueSummary totals;
      for (const auto& element : reply.elements) {
        STARLING_TRY(handle_item(element.text, totals));
      }
      all.shown += totals.shown;
      all.newer_here += totals.newer_here;
      all.kept += totals.kept;
      all.not_listed += totals.not_listed;
      all.left = totals.left;
      all.left_unmarked = totals.left_unmarked;
      after = totals.next;
      if (!after || (command_.action == Rescue::Action::list && shown_ >= shown_max_)) break;
      show_progress(all.left + (includes_unmarked(command_) ? all.left_unmarked : 0));
    }
    context_.output.end_progress();
    return all;
  }

  // Applies or discards records. The node sends one reply for each record, then the totals.
  Outcome<api::RescueSummary> change(std::uint64_t expected) {
    STARLING_TRY(client_.ask({"STARLING", "STREAM", "ON"}));
    const bool is_apply = command_.action == Rescue::Action::apply;
    std::vector<std::string> words{"STARLING", "RESCUE", is_apply ? "APPLY" : "DISCARD"};
    words.insert(words.end(), command_.keys.begin(), command_.keys.end());
    if (command_.is_all) words.emplace_back("ALL");
    STARLING_TRY(client_.send(words));
    for (api::RescueSummary totals;;) {
      const auto reply = STARLING_TRY(client_.receive([&] { show_progress(expected); }));
      if (reply.kind == Reply::Kind::error) return std::unexpected(failure_of_error(reply.text));
      const auto is_last = STARLING_TRY(handle_item(reply.text, totals));
      if (!is_last) continue;
      context_.output.end_progress();
      return totals;
    }
  }

  void show_kept() {
    if (kept_.empty()) return;
    context_.output.table({"KEY", "WRITTEN", "BY", "BYTES", "CURRENT", "MARK"}, kept_);
    if (seen_ > shown_ && command_.action == Rescue::Action::list)
      context_.output.line("only the first " + grouped(shown_) +
                           " are shown; use --limit N to show more");
  }

 private:
  // Returns true for the last item.
  Outcome<bool> handle_item(const std::string& json, api::RescueSummary& totals) {
    const auto item = STARLING_TRY(parse_rescue_item(json));
    const auto* const rescued = std::get_if<api::Rescued>(&item);
    if (rescued == nullptr) {
      totals = std::get<api::RescueSummary>(item);
      return true;
    }
    ++seen_;
    if (shown_ >= shown_max_) return false;
    ++shown_;
    if (context_.output.is_json()) {
      context_.output.line(json);
    } else if (context_.output.is_plain()) {
      context_.output.table({}, {plain_row(*rescued)});
    } else {
      kept_.push_back(row_of(*rescued));
    }
    return false;
  }

  void show_progress(std::uint64_t expected) {
    context_.output.progress(grouped(seen_) + " of " + plural(expected, "record", "records"));
  }

  const Rescue& command_;
  Context context_;
  Client client_;
  const std::size_t shown_max_ = context_.output.rows_max(command_.keys_max);
  std::size_t shown_ = 0;
  std::uint64_t seen_ = 0;
  std::vector<std::vector<std::string>> kept_;
};

std::string command_of(const Rescue& command) {
  std::string text = command.action == Rescue::Action::apply ? "starling conflicts rescue apply"
                                                             : "starling conflicts rescue discard";
  if (command.is_all) return text + " --all";
  for (const auto& key : command.keys) text += " " + escaped(key);
  return text;
}

std::string question_of(const Rescue& command, std::uint64_t waiting) {
  const auto count = command.is_all ? waiting : command.keys.size();
  const auto records =
      command.is_all ? plural(count, "record", "records")
                     : "All listed records of " + plural(count, "key", "keys") + ", unsent or not,";
  if (command.action == Rescue::Action::apply) {
    return records + " will be written again and replicated to every member, except where this " +
           "node has a newer record. Keys that have since been deleted and purged will come back.";
  }
  return records + " will be permanently deleted. This node may have the only copy.";
}

void say_next(const Rescue& command, const api::RescueSummary& totals, Output& output) {
  if (totals.left_unmarked > 0) {
    output.line(
        "the list has " + plural(totals.left_unmarked, "unmarked record", "unmarked records") +
        ", which the other members probably deleted; see starling conflicts rescue list --all");
  }
  if (totals.left == 0) return;
  if (command.action == Rescue::Action::list || command.is_dry_run) {
    output.next(
        "starling why KEY        starling conflicts rescue apply KEY… (or --all)        "
        "starling conflicts rescue discard KEY…");
  } else if (totals.newer_here > 0) {
    output.line(
        "apply never overwrites newer data; manually repeat any writes that you still need");
    output.next("starling conflicts rescue list        starling conflicts rescue discard KEY…");
  } else {
    output.next("starling conflicts rescue list");
  }
}

Outcome<Exit> run(const Rescue& command, Context context) {
  auto client = STARLING_TRY(Client::connect(context.access));
  const auto status = STARLING_TRY(call<api::Status>(client, {"STARLING", "STATUS"}));
  const bool is_list = command.action == Rescue::Action::list || command.is_dry_run;
  const auto waiting =
      status.rescued_records + (includes_unmarked(command) ? status.rescued_unmarked : 0);
  if (!is_list && waiting > 0) {
    const auto meant =
        STARLING_TRY(agreed(command.has_yes, question_of(command, waiting), command_of(command)));
    if (!meant) return Exit::no;
  }
  Round round{command, context, std::move(client)};
  const auto totals = STARLING_TRY(
      is_list ? round.list() : round.change(command.is_all ? waiting : command.keys.size()));
  if (context.output.is_json()) {
    context.output.line(api::dump({{"type", "summary"},
                                   {"dry_run", command.is_dry_run},
                                   {"shown", totals.shown},
                                   {"written", totals.written},
                                   {"discarded", totals.discarded},
                                   {"newer_here", totals.newer_here},
                                   {"kept", totals.kept},
                                   {"not_listed", totals.not_listed},
                                   {"left", totals.left},
                                   {"left_unmarked", totals.left_unmarked},
                                   {"failure", totals.failure}}));
  } else if (context.output.shape() == Shape::people) {
    round.show_kept();
    if (is_list) {
      context.output.line(totals.left + totals.left_unmarked == 0
                              ? "the rescue list is empty"
                              : plural(totals.left, "record is waiting", "records are waiting") +
                                    " for your decision");
    } else {
      context.output.line(totals_text(totals));
    }
    say_next(command, totals, context.output);
  }
  if (!totals.failure.empty()) {
    context.output.flush();
    return failure("stopped before finishing: " + escaped(totals.failure),
                   "the same command again");
  }
  if (totals.not_listed > 0) return Exit::no;
  return is_list || totals.newer_here + totals.kept == 0 ? Exit::yes : Exit::no;
}

void add_rescue_options(Command& command, Rescue& options, const char* all_help) {
  command.add("[KEY...]", options.keys, "Only these keys");
  command.add("--all", options.is_all, all_help).excludes = {"KEY"};
  command.add_limit(options.keys_max);
  if (options.action == Rescue::Action::list) return;
  command.add("--dry-run", options.is_dry_run, "Show what would happen without changing anything");
  command.add_yes(options.has_yes);
  command.prepare = [&options](Invocation& invocation) -> Outcome<void> {
    if (options.is_all || !options.keys.empty()) return {};
    return failure("name the keys to " + invocation.command.name + ", or pass --all",
                   "starling conflicts rescue list, then " + invocation.path + " KEY… or --all");
  };
}

Command declare_rescue_list() {
  Command command{"list", "List unsent records, with the current state of each key", R"(
  starling conflicts rescue list
  starling conflicts rescue list --json | jq -r .key
)"};
  auto& options = command.runs<Rescue>(run);
  add_rescue_options(command, options, "Include records that were probably deleted");
  return command;
}

Command declare_rescue_apply() {
  Command command{"apply", "Write rescued records again, so that all members receive them", R"(
  starling conflicts rescue apply cart:8123  # works for any record, unsent or not
  starling conflicts rescue apply --all --dry-run

Each record becomes a new write. If this node has a newer record for the key, that record is
kept and the old one stays on the list. Naming a key selects all its fields, members and
increments on the list, and adds them to the key's current contents.

Exits with 1 if some records were not applied.
)"};
  auto& options = command.runs<Rescue>(run);
  options.action = Rescue::Action::apply;
  add_rescue_options(command, options, "Apply all unsent records");
  return command;
}

Command declare_rescue_discard() {
  Command command{"discard", "Permanently delete records from the rescue list", R"(
  starling conflicts rescue discard cart:8123
  starling conflicts rescue discard --all --yes
)"};
  auto& options = command.runs<Rescue>(run);
  options.action = Rescue::Action::discard;
  add_rescue_options(command, options, "Discard all records");
  return command;
}

}

Command declare_rescue() {
  Command command{"rescue", "Review the records that this node set aside after a long absence", R"(
  starling conflicts rescue list
  starling conflicts rescue apply cart:8123

A node that was offline for longer than keep_deletes may hold old records that the other members do
not have. It cannot tell whether they were deleted, so it moves them to the rescue list, where
applications do not see them. Records that probably never reached the other members are marked
as unsent.
)"};
  command.subcommands = {declare_rescue_list(), declare_rescue_apply(), declare_rescue_discard()};
  return command;
}

}
