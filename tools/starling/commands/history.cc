// history: shows the bursts of changes in a period, the keys that they concern, or the changes of
// one key.

#include <fmt/core.h>

#include <algorithm>
#include <cstdlib>
#include <map>

#include "tools/starling/client/past.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/bursts.h"

namespace starling::cli {
namespace {

struct History {
  std::optional<std::string> key;
  std::optional<std::string> prefix;
  ChangeFilter changes;
  bool lists_keys = false;
  std::optional<std::size_t> rows_max;
};

constexpr std::size_t preview_columns = 32;
// A burst with more prefixes has probably hit all keys, also those whose deletes do not stand out.
constexpr std::size_t burst_prefixes_max = 3;

using api::ChangeKind;
using api::UndoOutcome;

struct ListedChange : api::Verbatim<api::PastChange> {
  std::uint64_t elements_deleted = 0;  // Together with their key.
};

std::string preview_text(const api::Omittable<api::PastValue>& past) {
  if (!past) return "–";
  return '"' + shortened(past->value.value_or(""), preview_columns) + '"';
}

std::string change_text(const ListedChange& change, const Past& past) {
  const auto& kind = change.change;
  const auto& before = change.before;
  const auto& after = change.after;
  const bool has_value = change.subject.key_type != set_type.name;
  const auto expiry = after ? after->expiry.value_or(0) : 0;
  const auto expires = "expires " + past.time_text(expiry);
  if (kind == ChangeKind::ttl_changed) return expiry == 0 ? "no TTL" : expires;
  const auto ended = change.elements_deleted;
  const auto elements = plural(ended, "element", "elements");
  if (kind == ChangeKind::deleted) {
    if (ended > 0) return "deleted, with " + elements;
    return has_value && before ? "deleted, was " + preview_text(before) : "deleted";
  }
  if (!has_value) return "added";
  return fmt::format("{}{} → {}{}", kind == ChangeKind::incremented ? "counted, " : "",
                     ended > 0 ? elements : preview_text(before),
                     after ? preview_text(after) : "not kept", expiry == 0 ? "" : ", " + expires);
}

// Keeps the newest changes of a key. Elements that were deleted with their key are only counted.
class NewestChanges {
 public:
  explicit NewestChanges(std::size_t rows_max) : rows_max_{rows_max} {}

  void add(ListedChange change) {
    const auto& hlc = change.hlc;
    const auto order = milliseconds_of_stamp(hlc).value_or(0) << 16 |
                       std::strtoull(hlc.c_str() + (hlc.find('+') + 1), nullptr, 10);
    has_earlier |= change.has_earlier.value_or(false);
    if (change.change != ChangeKind::deleted_with_key) {
      changes.emplace(order, std::move(change));
    } else if (change.before) {
      auto of_key = changes.find(order);
      if (of_key == changes.end()) {
        change.subject.element.reset();
        change.before.reset();
        change.change = ChangeKind::deleted;
        change.json = api::to_line(change);
        of_key = changes.emplace(order, std::move(change));
      }
      ++of_key->second.elements_deleted;
    }
    if (changes.size() <= rows_max_) return;
    changes.erase(std::prev(changes.end()));
    has_more = true;
  }

  std::multimap<std::uint64_t, ListedChange, std::greater<>> changes;
  bool has_more = false;
  bool has_earlier = false;  // The node has left some out.

 private:
  const std::size_t rows_max_;
};

class HistoryView {
 public:
  HistoryView(Past& past, Selection selection, std::size_t rows_max, Output& output)
      : past_{past}, selection_{std::move(selection)}, rows_max_{rows_max}, output_{output} {}

  Outcome<Exit> show_changes() {
    NewestChanges newest{rows_max_};
    STARLING_TRY(read<api::Verbatim<api::PastChange>>(
        "PAST", {}, [&](const auto& change, unsigned) { newest.add({change}); }));
    for (const auto& [order, change] : newest.changes) {
      auto object = api::parse_json(change.json);
      if (change.elements_deleted > 0) object["elements_deleted"] = change.elements_deleted;
      add_row(api::dump(object),
              {time_cell(order >> 16), escaped(change.origin),
               name_cell(change.subject.element.value_or("–")), change_text(change, past_)});
    }
    has_more_ = newest.has_more;
    finish({"WHEN (UTC)", "BY", "ELEMENT", "CHANGE"});
    if (newest.has_earlier)
      output_.note("there are also earlier changes; use --until TIME to see them");
    if (newest.changes.empty()) return Exit::no;
    const auto& last = newest.changes.begin()->second;
    const auto ms = last.until_ms.value_or(0);
    output_.next(past_.undo_command({selection_.scope, ms - 1000, ms, {last.origin_id}}) +
                 " --dry-run");
    return Exit::yes;
  }

  Outcome<Exit> show_keys() {
    STARLING_TRY(past_.wait_for(selection_.until_ms));
    STARLING_TRY(
        read<api::Verbatim<api::UndoPlan>>("UNDO", {"DRYRUN", "PARTIAL", "STALE", "LIST"},
                                           [&](const auto& plan, unsigned) { add_key(plan); }));
    finish({"KEY", "CHANGE", "IF UNDONE", "NOW"});
    if (!past_.query_error()) return Exit::yes;
    output_.note("the list may be incomplete. " + past_.query_failure().what);
    return Exit::no;
  }

  Outcome<Exit> show_bursts() {
    BurstFinder finder;
    STARLING_TRY(
        read<api::PastActivity>("PAST", {"SUMMARY"}, [&](const auto& one, unsigned database) {
          finder.add({database, one.origin_id, one.prefix.value_or("")}, one.until_ms.value_or(0),
                     {one.written, one.deleted, one.ttl_shortened});
        }));
    const auto bursts = finder.bursts(selection_.until_ms, past_.reach().days_ms.value_or(0));
    for (const auto& burst : bursts) add_burst(burst);
    finish({"FROM (UTC)", "TO", "BY", "PATTERN", "WRITTEN", "DELETED", "TTL REDUCED", "KEYS"});
    if (bursts.empty() || bursts.front().is_steady) {
      if (output_.shape() == Shape::people)
        output_.line(
            "not counted: new keys and elements, and a member's first increment of a number; use "
            "--keys to list them");
      auto further = past_.program(selection_.scope.database) + " history --since 30d";
      for (const auto& prefix : selection_.scope.prefixes)
        further += " --prefix " + shell_word(prefix);
      if (selection_.since_ms > past_.reach().days_ms.value_or(0)) output_.next(further);
      return Exit::yes;
    }
    if (output_.shape() == Shape::people) suggest_undo(bursts);
    return Exit::yes;
  }

 private:
  // Proposes the heaviest burst that is not undone yet. FLUSHALL leaves one in each database.
  void suggest_undo(const std::vector<Burst>& bursts) {
    const Burst* chosen = nullptr;
    std::set<unsigned> suggested;
    for (std::size_t row = 0; row < bursts.size(); ++row) {
      const auto& burst = bursts[row];
      // Below a row that is undone, a burst of writes may be that undo itself.
      const bool is_candidate =
          chosen != nullptr ? burst.goes_with(*chosen)
                            : row == 0 || (row < rows_max_ && !burst.is_steady && removes(burst));
      if (!is_candidate || suggested.contains(burst.database)) continue;
      if (is_undone(burst)) {
        output_.line("row " + std::to_string(row + 1) + " has already been undone");
        continue;
      }
      if (chosen == nullptr) chosen = &burst;
      suggested.insert(burst.database);
      output_.next(undo_of(burst) + " --dry-run");
    }
  }

  // Asks for a dry run, and ends it at the first page that has work. False if it is refused.
  bool is_undone(const Burst& burst) {
    const auto narrow = selection_of(burst);
    auto words = narrow.words({"DRYRUN", "STALE"});
    if (spares_created(burst)) words.emplace_back("KEEPCREATED");
    std::uint64_t restored = 0;
    const auto take = [&](const Json& page, unsigned) -> Outcome<void> {
      using enum UndoOutcome;
      const auto counts = counts_in(page);
      for (const auto work :
           {deleted, recreated, overwritten, counted, ttl_changed, created, popped, not_kept}) {
        if (counts.keys[work] > 0) return failure("it is not undone");
      }
      if (counts.elements > 0) return failure("it is not undone");
      restored += counts.keys[unchanged];
      output_.progress(plural(restored, "key is", "keys are") + " already restored");
      return {};
    };
    return past_.read("UNDO", narrow.scope, words, take) && restored > 0;
  }

  // All zero unless the line ends a page.
  static api::UndoCounts counts_in(const Json& line) {
    const auto page = api::decode_line<api::PastPage>(line);
    return page && page->counts ? *page->counts : api::UndoCounts{};
  }

  static bool removes(const Burst& burst) { return burst.counts.lost() > burst.counts.written; }

  template <typename Entry>
  Outcome<void> read(const char* subcommand, const std::vector<std::string>& options,
                     const std::function<void(const Entry&, unsigned)>& take) {
    std::uint64_t pages = 0;
    return past_.read(subcommand, selection_.scope, selection_.words(options),
                      [&](const Json& object, unsigned database) {
                        if (api::decode_line<api::PastPage>(object)) {
                          output_.progress("reading the history, page " + grouped(++pages));
                        } else if (const auto entry = api::decode<Entry>(object)) {
                          take(*entry, database);
                        }
                        return Outcome<void>{};
                      });
  }

  Selection selection_of(const Burst& burst) const {
    Selection narrow{{burst.database, {}, selection_.scope.prefixes},
                     burst.since_ms,
                     burst.until_ms,
                     {burst.member}};
    const auto typed = narrow.scope.prefixes.empty() ? 0 : narrow.scope.prefixes.front().size();
    // A shell cannot pass a zero byte.
    const auto is_narrower = [&](const std::string& prefix) {
      return prefix.size() > typed && !prefix.contains('\0');
    };
    if (burst.prefixes.size() <= burst_prefixes_max &&
        std::ranges::all_of(burst.prefixes, is_narrower))
      narrow.scope.prefixes.assign(burst.prefixes.begin(), burst.prefixes.end());
    return narrow;
  }

  // Keys that are created beside a mass delete are most likely those of applications. But if the
  // deleted keys were filled again, the new elements belong to the mistake. The first changed keys
  // decide.
  bool spares_created(const Burst& burst) {
    if (!removes(burst)) return false;
    const auto narrow = selection_of(burst);
    bool is_refill = false;
    const auto take = [&](const Json& page, unsigned) -> Outcome<void> {
      using enum UndoOutcome;
      const auto keys = counts_in(page).keys;
      const auto refilled = keys[recreated] + keys[overwritten];
      const auto others = keys[deleted] + keys[ttl_changed] + keys[unchanged];
      is_refill = refilled > 0 && refilled >= others;
      if (refilled + others > 0) return failure("it is decided");
      return {};
    };
    if (past_.wait_for(narrow.until_ms))
      static_cast<void>(past_.read("UNDO", narrow.scope, narrow.words({"DRYRUN", "STALE"}), take));
    return !is_refill;
  }

  std::string undo_of(const Burst& burst) {
    return past_.undo_command(selection_of(burst)) +
           (spares_created(burst) ? " --keep-created" : "");
  }

  void add_key(const api::Verbatim<api::UndoPlan>& plan) {
    using enum UndoOutcome;
    auto outcome = plan.outcome.text;
    if (!output_.is_plain()) std::ranges::replace(outcome, '_', ' ');
    const auto& subject = plan.subject;
    const auto type = subject.key_type.value_or("");
    const bool has_elements = collection_type(type) != nullptr;
    const bool was_created = plan.outcome == created || plan.outcome == recreated;
    const bool is_there =
        plan.outcome != deleted && plan.outcome != not_kept && (has_elements || was_created);
    add_row(plan.json,
            {name_cell((subject.space ? *subject.space + " " : "") + subject.key.value_or("")),
             escaped(outcome), has_elements ? "a " + escaped(type) : preview_text(plan.wanted),
             is_there && !plan.present ? "exists" : preview_text(plan.present)});
  }

  void add_burst(const Burst& burst) {
    const auto narrow = selection_of(burst);
    const auto* const pattern = burst.is_steady ? "steady" : "burst";
    const auto name = past_.name_of(burst.member);
    Json object{{"type", pattern}};
    object["database"] = burst.database;
    object["since_ms"] = burst.since_ms;
    object["until_ms"] = burst.until_ms;
    object["origin"] = name;
    std::vector<std::string> cells{time_cell(burst.since_ms), time_cell(burst.until_ms),
                                   escaped(name), pattern};
    for (const auto& [field, count] : {std::pair{"written", burst.counts.written},
                                       {"deleted", burst.counts.deleted},
                                       {"ttl_shortened", burst.counts.ttl_shortened}}) {
      object[field] = count;
      cells.push_back(output_.is_plain() ? std::to_string(count) : grouped(count));
    }
    std::string keys;
    auto& prefixes = object["prefixes"] = Json::array();
    for (const auto& prefix : narrow.scope.prefixes) {
      keys += (keys.empty() ? "" : " ") + name_cell(prefix);
      put_bytes(prefixes.emplace_back(), "prefix", prefix);
    }
    cells.push_back((burst.database == 0 ? "" : "db" + std::to_string(burst.database) + " ") +
                    (keys.empty() ? "(various)" : keys));
    if (output_.is_json() && found_ < rows_max_) object["undo"] = undo_of(burst);
    add_row(api::dump(object), std::move(cells));
  }

  std::string time_cell(std::uint64_t ms) const {
    return output_.is_plain() ? moment_word(ms) : past_.time_text(ms);
  }
  std::string name_cell(const std::string& name) const {
    return output_.is_plain() ? escaped(name) : shortened(name, key_columns_max);
  }

  void add_row(const std::string& json, std::vector<std::string> cells) {
    has_more_ = ++found_ > rows_max_;
    if (has_more_) return;
    if (output_.printed_json(json)) return;
    if (output_.is_plain()) return output_.table({}, {cells});
    rows_.push_back(std::move(cells));
  }

  void finish(const std::vector<std::string>& header) {
    if (output_.is_json()) {
      Json summary{{"type", "summary"}};
      summary["since_ms"] = selection_.since_ms;
      summary["until_ms"] = selection_.until_ms;
      summary["more"] = has_more_;
      const auto& reach = past_.reach().json;
      summary["reach"] = reach.empty() ? Json() : api::parse_json(reach);
      output_.line(summary.dump());
    }
    if (output_.shape() != Shape::people) return;
    if (!rows_.empty()) output_.table(header, rows_);
    if (has_more_) output_.line("… and more; use --limit N, or --plain to list all");
    if (found_ == 0) {
      output_.line(
          "no changes found" +
          (selection_.since_ms == 0 ? "" : " from " + past_.time_text(selection_.since_ms)) +
          " up to " + past_.time_text(selection_.until_ms) + " UTC");
    }
    output_.line(past_.reach_text());
  }

  Past& past_;
  const Selection selection_;
  const std::size_t rows_max_;
  Output& output_;
  std::vector<std::vector<std::string>> rows_;
  std::size_t found_ = 0;
  bool has_more_ = false;
};

Outcome<Exit> run(const History& command, Context context) {
  auto past = STARLING_TRY(Past::open(context.access, context.output));
  KeyScope scope{context.access.database};
  if (command.key) scope = {scope.database.value_or(0), command.key};
  if (command.prefix) scope.prefixes = {*command.prefix};
  auto selection = STARLING_TRY(
      past.select(scope, command.changes.since, command.changes.until, command.changes.by));
  if (!command.changes.since && !command.key) {
    const auto end = selection.until_ms;
    const auto kept = command.lists_keys ? past.reach().seconds_ms.value_or(0) : 0;
    selection.since_ms = std::clamp(kept, end - std::min<std::uint64_t>(end, 3'600'000), end);
  }
  const auto rows_max = context.output.rows_max(command.rows_max);
  HistoryView view{past, std::move(selection), rows_max, context.output};
  return command.key          ? view.show_changes()
         : command.lists_keys ? view.show_keys()
                              : view.show_bursts();
}

}

void add_change_filter(Command& command, ChangeFilter& filter) {
  command.add_moment("--since TIME", filter.since, "Changes after this time");
  command.add("--until TIME", filter.until, "Changes up to this time (default: now)");
  command.add("--by MEMBER", filter.by, "Only changes made on this member");
}

Command declare_history_list() {
  Command command{"list", "List deletes and overwrites, with the command that undoes them", R"(
  starling history list                       # the last hour, largest burst first
  starling history list --since 2d --prefix cart:
  starling history list --since 15:02 --keys  # each key, with its old and current value
  starling history list user:17               # changes to one key; exits with 1 if none

The summary covers all databases, unless you select one with --db. It counts each key at most
once per second, and does not count new keys.
)"};
  auto& options = command.runs<History>(run);
  command.add("[KEY]", options.key, "List the changes to this key");
  command.add("--prefix PREFIX", options.prefix, "Only keys with this prefix").excludes = {"KEY"};
  add_change_filter(command, options.changes);
  command.add("--keys", options.lists_keys, "List the keys that changed").excludes = {"KEY"};
  command.add_limit(options.rows_max);
  command.options.back().range = {1, 1'000'000'000};
  return command;
}

}
