// undo: takes selected changes back, page by page. The node keeps no state between two pages, and
// skips what is restored already. So the same command goes on after an interruption.

#include <fmt/core.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <thread>
#include <variant>

#include "api/satellites.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/client/consent.h"
#include "tools/starling/client/past.h"
#include "tools/starling/client/roster.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/conflict.h"
#include "tools/starling/format/signals.h"

namespace starling::cli {
namespace {

struct Undo {
  std::optional<std::string> key;
  std::vector<std::string> prefixes;
  bool is_all = false;
  ChangeFilter changes;
  bool is_even_changed = false;
  bool is_partial = false;
  bool allows_stale = false;
  bool keeps_created = false;
  bool restores_popped = false;
  bool is_dry_run = false;
  bool has_yes = false;
};

constexpr std::size_t undo_names_max = 20;  // Keys that are not kept, and members that are away.
constexpr std::uint64_t undo_near_ms =
    15'000;  // Advice may move --since back this far, out of a gap.
// Members that are asked for a comparison need two or three seconds, and distant ones some more.
constexpr std::chrono::seconds undo_sync_timeout{10};
constexpr std::chrono::milliseconds undo_sync_pause{200};

using api::PastErrorKind;
using api::UndoOutcome;

struct UndoRow {
  UndoOutcome outcome;
  const char* change;
  const char* planned;
  const char* done;  // Null: such keys stay.

  std::string field() const { return api::Code<UndoOutcome>{outcome}.text; }
};
constexpr UndoRow undo_rows[] = {
    {UndoOutcome::deleted, "deleted", "would be restored", "restored"},
    {UndoOutcome::recreated, "deleted and recreated", "would be reverted", "reverted"},
    {UndoOutcome::overwritten, "overwritten", "would be reverted", "reverted"},
    {UndoOutcome::counted, "incremented", "would change by", "changed by"},
    {UndoOutcome::ttl_changed, "TTL changed", "TTL would be reverted", "TTL reverted"},
    {UndoOutcome::created, "created", "would be DELETED; use --keep-created to keep them",
     "deleted"},
    {UndoOutcome::changed_since, "changed again since",
     "left alone; --even-changed would DISCARD the later writes", nullptr},
    {UndoOutcome::expired, "earlier TTL has expired",
     "left alone; get --at shows the earlier values", nullptr},
    {UndoOutcome::popped_elsewhere, "another member's queues",
     "NOT restored; run this command on the member with allow_pops", nullptr},
    {UndoOutcome::spared, "elements added", "kept because of --keep-created, or as uploads",
     nullptr},
    {UndoOutcome::popped, "items popped or removed", "left alone; use --popped to restore them",
     nullptr},
    {UndoOutcome::unchanged, "already restored", "nothing to do", nullptr},
    {UndoOutcome::not_kept, "not kept", "only known values can be restored", nullptr}};

struct UndoTotals {
  std::array<std::uint64_t, std::size(undo_rows)> by_row{};
  std::uint64_t keys = 0;
  std::uint64_t keys_to_write = 0;
  std::uint64_t keys_read = 0;
  std::uint64_t elements = 0;
  std::uint64_t popped_items = 0;
  std::uint64_t uploaded_entries = 0;
  long double surplus = 0;
  std::uint64_t written_until_ms = 0;
  std::vector<std::string> not_kept{};
  bool skips_queues = false;
  bool removes_items = false;  // From lists. Only --popped takes that back.
  bool may_be_stale = false;

  void add(const api::PastPage& page) {
    const auto counts = page.counts.value_or(api::UndoCounts{});
    for (std::size_t at = 0; at < by_row.size(); ++at) {
      const auto count = counts.keys[undo_rows[at].outcome];
      by_row[at] += count;
      keys += count;
      if (undo_rows[at].done != nullptr) keys_to_write += count;
    }
    keys_read += page.keys_read.value_or(0);
    elements += counts.elements;
    popped_items += counts.popped_items;
    uploaded_entries += counts.uploaded_entries.value_or(0);
    skips_queues |= counts.keys[UndoOutcome::popped_elsewhere] > 0;
    may_be_stale |= page.may_be_stale.value_or(false);
    removes_items |= counts.removes_items.value_or(false);
    surplus += std::strtold(counts.surplus.c_str(), nullptr);
    written_until_ms = std::max(written_until_ms, page.written_until_ms.value_or(0));
  }
  bool has_work() const { return keys_to_write + elements > 0; }
  std::string correction() const {
    std::array<char, 48> text{};
    std::snprintf(text.data(), text.size(), "%+.18Lg", 0 - surplus);
    return text.data();
  }
};

volatile std::sig_atomic_t is_undo_interrupted = 0;

// A second signal ends the program immediately.
void stop_undo_on_signal() {
  handle_ending_signals([](int caught) {
    is_undo_interrupted = 1;
    std::signal(caught, SIG_DFL);
  });
}

class UndoRun {
 public:
  UndoRun(const Undo& command, Past& past, Selection selection, Output& output)
      : command_{command}, past_{past}, selection_{std::move(selection)}, output_{output} {}

  Outcome<Exit> run() {
    warn_of_absent_members();
    wait_for_members();
    if (command_.allows_stale)
      output_.note(
          "--stale restores the values that this node had. This DISCARDS valid writes that other "
          "members made to the same keys while this node was offline, and the plan cannot show "
          "those writes.");
    if (command_.is_dry_run || !command_.has_yes) {
      if (auto planned = pass(true); !planned) return std::unexpected(advice(planned.error()));
      report(true, true);
      if (command_.is_dry_run || (!totals_.has_work() && isatty(STDIN_FILENO) != 0)) {
        output_.next(totals_.has_work()         ? command_for(selection_) + " --yes"
                     : totals_.popped_items > 0 ? command_for(selection_) + " --popped --dry-run"
                                                : past_.program({}) + " history");
        return verdict();
      }
      const auto is_agreed = STARLING_TRY(
          agreed(false, "Undo these changes on all members?", command_for(selection_)));
      if (!is_agreed) {
        output_.note("nothing was changed");
        return Exit::no;
      }
    }
    stop_undo_on_signal();
    const auto done = pass(false);
    if (done && totals_.written_until_ms != 0) {
      if (auto read = find_overwritten(); !read)
        output_.note("cannot read the conflict journal: " + read.error().what);
    }
    if (done || totals_.written_until_ms != 0) report(false, done.has_value());
    if (done) return verdict();
    auto stopped = advice(done.error());
    if (!past_.query_error() || (command_.is_partial && past_.query_error()->at_ms)) {
      stopped = {"the undo is not complete: " + stopped.what,
                 command_for(selection_) + " --yes   # resumes the undo"};
    } else if (totals_.written_until_ms != 0) {
      stopped.what = "the undo is not complete: " + stopped.what;
    }
    return std::unexpected(stopped);
  }

 private:
  // Writing begins in a new second, so that this run can be selected apart from earlier changes.
  Outcome<void> pass(bool is_dry) {
    totals_ = {};
    totals_.may_be_stale = lacks_evidence_;
    begun_ms_ = selection_.until_ms;
    if (!is_dry || command_.is_even_changed) {
      const auto next = STARLING_TRY(past_.next_second());
      begun_ms_ = std::max(begun_ms_, next);
    }
    STARLING_TRY(past_.wait_for(begun_ms_));
    if (is_undo_interrupted != 0) return failure("it was interrupted");
    std::vector<std::string> options;
    if (command_.is_even_changed) options = {"EVENCHANGED", std::to_string(begun_ms_)};
    if (command_.is_partial) options.emplace_back("PARTIAL");
    if (command_.keeps_created) options.emplace_back("KEEPCREATED");
    if (command_.restores_popped) options.emplace_back("POPPED");
    if (command_.allows_stale) options.emplace_back("STALE");
    if (is_dry) options.emplace_back("DRYRUN");
    return past_.read("UNDO", selection_.scope, selection_.words(options),
                      [&](const Json& object, unsigned) { return handle_object(object, is_dry); });
  }

  Outcome<void> handle_object(const Json& object, bool is_dry) {
    const auto page = api::decode_line<api::PastPage>(object);
    if (!page) {
      const auto subject = api::decode<api::Key>(object).value_or(api::Key{});
      if (output_.is_json()) output_.line(object.dump());
      if (totals_.not_kept.size() < undo_names_max)
        totals_.not_kept.push_back(
            shortened_key(subject.space.value_or(""), subject.key.value_or("")));
      return {};
    }
    totals_.add(*page);
    output_.progress(plural(totals_.keys_read, "key", "keys") + " read; " +
                     plural(totals_.keys_to_write, "key", "keys") + " and " +
                     plural(totals_.elements, "element", "elements") +
                     (is_dry ? " to restore" : " restored"));
    if (is_undo_interrupted != 0) return failure("it was interrupted");
    return {};
  }

  // A write that another member has accepted just before the undo came to its key is older, and
  // loses. It has mostly arrived when that member has confirmed the undo.
  Outcome<void> find_overwritten() {
    const auto peers = std::ranges::count_if(past_.roster().members, [](const auto& one) {
      return !one.self && one.in_roster && one.is_alive() && !one.frozen;
    });
    STARLING_TRY(past_.client().ask({"WAIT", std::to_string(peers), "2000"}));
    const auto since = std::to_string(selection_.until_ms);
    std::string after;
    do {
      std::vector<std::string> words{"STARLING", "CONFLICTS", "LIST", "COUNT", "1000"};
      words.insert(words.end(), {"SINCE", since});
      if (!after.empty()) words.insert(words.end(), {"AFTER", after});
      const auto reply = STARLING_TRY(past_.client().ask(words));
      for (const auto& element : reply.elements) {
        const auto item = parse_conflict_item(element.text);
        if (!item) continue;
        if (const auto* conflict = std::get_if<api::Conflict>(&*item))
          note_if_overwritten(*conflict);
      }
      after = reply.elements.empty() ? "" : reply.elements.back().text;
    } while (!after.empty());
    return {};
  }

  void note_if_overwritten(const api::Conflict& conflict) {
    const auto lost_key = conflict.subject.key.value_or("");
    const auto space = conflict.subject.space.value_or("");
    const auto& [database, key, prefixes] = selection_.scope;
    const auto is_prefix = [&](const std::string& one) { return lost_key.starts_with(one); };
    const auto won_ms = milliseconds_of_stamp(conflict.won.hlc).value_or(0);
    if (conflict.kept || conflict.won.origin != past_.roster().self()->name || won_ms < begun_ms_ ||
        won_ms > totals_.written_until_ms ||
        milliseconds_of_stamp(conflict.lost.hlc).value_or(0) < selection_.until_ms)
      return;
    const auto number = space.starts_with("db") ? space.substr(2) : "0";
    if (database && number != std::to_string(*database)) return;
    if (key ? lost_key != *key : !prefixes.empty() && std::ranges::none_of(prefixes, is_prefix))
      return;
    if (lost_writes_++ == 0)
      output_.note(
          "the undo overwrote concurrent writes that other members made to these keys. To recover "
          "one, run: " +
          targeted("starling conflicts restore KEY" +
                   (number == "0" ? "" : " --db " + shell_word(number))));
    output_.note("lost write: " +
                 with_element((space.empty() ? "" : escaped(space) + " ") + escaped(lost_key),
                              conflict.subject));
  }

  Exit verdict() const {
    const bool is_complete = totals_.not_kept.empty() && !totals_.skips_queues;
    return is_complete && lost_writes_ == 0 && !past_.query_error() ? Exit::yes : Exit::no;
  }

  std::string command_for(const Selection& selection) const {
    return past_.undo_command(selection) + (command_.is_even_changed ? " --even-changed" : "") +
           (command_.is_partial ? " --partial" : "") +
           (command_.keeps_created ? " --keep-created" : "") +
           (command_.restores_popped ? " --popped" : "") +
           (command_.allows_stale ? " --stale" : "");
  }

  // The name of the only other member; empty if the cluster is not a pair.
  std::string partner_name() const {
    std::vector<std::string> others;
    for (const auto& member : past_.roster().members) {
      if (member.in_roster && !member.self) others.push_back(member.id);
    }
    return others.size() == 1 ? past_.name_of(others[0]) : std::string{};
  }

  // Both halves of a pair were offline, but each can undo the changes of the other.
  std::string advice_after_outage() const {
    const auto elsewhere = [&](const Selection& selection) {
      return "starling" + command_for(selection).substr(past_.program({}).size()) + " --dry-run";
    };
    const auto here = command_for(selection_);
    const auto stale = "\n or: " + here +
                       " --stale --dry-run   # if every member refuses, on the one that wrote the "
                       "correct values; DISCARDS writes to these keys that it missed";
    const auto partner = partner_name();
    if (partner.empty() || command_.is_even_changed || selection_.by.size() > 1)
      return elsewhere(selection_) + "   # on a member that stayed connected, if any did" + stale;
    auto own = selection_;
    if (own.by.empty()) own.by = {past_.roster().self()->id};
    auto text = fmt::format("{}   # on {}, once it is connected", elsewhere(own), escaped(partner));
    if (selection_.by.empty()) {
      text += fmt::format(
          ", if the mistake was made here\n"
          " or: {} --by {} --dry-run   # if the mistake was made on {}",
          here, shell_word(partner), escaped(partner));
    }
    return text + stale;
  }

  // A member that made its mistake offline refuses to undo it, and the others have a gap. They can
  // still undo all of that member's changes in the gap. `wider` has one bound moved out of the gap.
  std::string advice_for_whole_gap(Selection wider, const QueryError& gap) const {
    const auto writer = gap.origin_id.value_or("");
    if (wider.by.empty() && !writer.empty()) wider.by = {writer};
    const bool has_grown =
        (wider.since_ms != 0 && wider.since_ms < selection_.since_ms) ||
        (wider.since_ms == selection_.since_ms && wider.until_ms > selection_.until_ms);
    if (!has_grown || wider.by.size() != 1 || command_.is_even_changed) return {};
    wider.until_ms = std::max(wider.until_ms, gap.later_ms.value_or(0));
    return command_for(wider) + " --dry-run   # if " + escaped(past_.name_of(wider.by[0])) +
           " made the mistake while offline; also undoes its VALID changes to these keys in this "
           "longer period\n or: ";
  }

  // For a bound that is not kept. A longer period still has the whole mistake, so it comes first.
  Failure advice(Failure refused) const {
    if (!past_.query_error()) return refused;
    const auto& query_error = *past_.query_error();
    if (query_error.kind == PastErrorKind::was_offline) refused.remedy = advice_after_outage();
    if (command_.is_partial || !query_error.at_ms) return refused;
    const auto at = *query_error.at_ms;
    const auto earlier = query_error.earlier_ms.value_or(0);
    const auto later = query_error.later_ms.value_or(0);
    auto other = selection_;
    if (at == other.since_ms) other.since_ms = earlier != 0 ? earlier : later;
    if (at == other.until_ms) other.until_ms = later != 0 ? later : earlier;
    refused.remedy =
        command_for(selection_) +
        " --partial --dry-run   # restores what the history still has, and deletes nothing";
    if (query_error.kind == PastErrorKind::gap) {
      // A period that includes the whole gap would also undo the right writes in it.
      const std::string elsewhere =
          "the same command on another member; on the member where the mistake was made, add --by "
          "with its name, unless that member was offline";
      const bool is_near =
          at == selection_.since_ms && earlier != 0 && at - earlier <= undo_near_ms;
      const auto nearby =
          command_for(other) + " --dry-run   # also undoes VALID changes in the added seconds; or ";
      refused.remedy = (is_near ? nearby : "") + elsewhere +
                       "\n or: " + advice_for_whole_gap(other, query_error) + refused.remedy;
      return refused;
    }
    const bool is_bound = at == selection_.since_ms || at == selection_.until_ms;
    if (is_bound && other.since_ms != 0 && other.since_ms < other.until_ms) {
      std::string caveat;
      if (other.since_ms > selection_.since_ms) {
        caveat = "   # only if the mistake came after " + past_.time_text(other.since_ms);
      } else if (query_error.kind == PastErrorKind::beyond_reach) {
        // Without the rows of the seconds, changes cannot be told apart.
        other.by.clear();
        if (at == selection_.until_ms || other.until_ms < past_.reach().seconds_ms.value_or(0))
          other.until_ms = past_.next_second().value_or(other.until_ms);
        caveat = "   # also undoes VALID changes to these keys in that period";
      }
      refused.remedy =
          fmt::format("{} --dry-run{}\n or: {}", command_for(other), caveat, refused.remedy);
    }
    return refused;
  }

  // The undo may have to restore the member's writes up to this time.
  std::uint64_t needed_ms_of(const api::Member& member) const {
    const auto& by = selection_.by;
    const bool is_selected = by.empty() || std::ranges::contains(by, member.id);
    return is_selected ? selection_.since_ms : selection_.until_ms;
  }

  // Whether this node has evidence that it lacks no write of the member up to `needed_ms`. `now_ms`
  // is not later than the node's time.
  static bool is_confirmed(const api::Member& member, std::uint64_t needed_ms,
                           std::uint64_t now_ms) {
    if (member.self || !member.in_roster) return true;
    if (member.equal_at.value_or(0) < needed_ms / 1000) return false;
    // A proof may have come through other members, while a dead link holds a replaced write back.
    const auto silent_ms = static_cast<std::uint64_t>(member.heard_ago_ms.value_or(0));
    return !member.linked || needed_ms + silent_ms <= now_ms;
  }

  // A node of release 0.4 refuses this request.
  bool cluster_receives_uploads() {
    const auto list = call<api::ScopeList>(past_.client(), {"STARLING", "SATELLITES", "SCOPES"});
    return list &&
           std::ranges::any_of(list->scopes, [](const auto& one) { return !one.send.empty(); });
  }

  // The node notices a failure only after up to a minute, so this asks for evidence instead.
  void wait_for_members() {
    // The undo itself reports these failures.
    if (past_.roster().self()->frozen || !past_.wait_for(selection_.until_ms)) return;
    const bool has_uploads = cluster_receives_uploads();
    const auto deadline = std::chrono::steady_clock::now() + undo_sync_timeout;
    for (;;) {
      const auto next_ms = past_.next_second();
      auto roster = ask_roster(past_.client());
      if (!next_ms || !roster) return;
      auto& members = roster->members;
      const auto now_ms = *next_ms - 1000;
      const auto may_answer = [](const auto& one) { return one.is_alive() && !one.frozen; };
      // Uploads are restored even from within the period. The node itself warns about those.
      const bool awaits_uploads =
          has_uploads && std::ranges::any_of(members, [&](const auto& one) {
            return one.linked && may_answer(one) && !is_confirmed(one, selection_.until_ms, now_ms);
          });
      std::erase_if(members,
                    [&](const auto& one) { return is_confirmed(one, needed_ms_of(one), now_ms); });
      const bool may_wait = (awaits_uploads || std::ranges::any_of(members, may_answer)) &&
                            std::chrono::steady_clock::now() < deadline;
      // While somebody asks, the node asks the others for their roots.
      if (!may_wait || !past_.client().ask({"STARLING", "CHECK"})) {
        if (members.empty()) return;
        lacks_evidence_ = true;
        return output_.note(
            "warning: as of that time, this node is not in sync with " + escaped(members[0].name) +
            (members.size() > 1 ? " and " + plural(members.size() - 1, "other", "others") : ""));
      }
      std::this_thread::sleep_for(undo_sync_pause);
    }
  }

  void warn_of_absent_members() {
    for (const auto& member : past_.roster().members) {
      if (member.self || !member.in_roster || (member.is_alive() && !member.frozen)) continue;
      away_.push_back(member.name);
      if (away_.size() > undo_names_max) continue;
      const auto state = member.is_alive()     ? " is frozen"
                         : member.heard_ago_ms ? " has been unreachable for " +
                                                     age_text(Milliseconds{*member.heard_ago_ms})
                                               : " is unreachable";
      output_.note(escaped(member.name) + state +
                   ". Any writes it made to the same keys in the meantime will be overwritten and "
                   "recorded in the conflict journal.");
    }
    if (away_.size() > undo_names_max)
      output_.note(grouped(away_.size()) + " members in total are unreachable or frozen.");
  }

  void report(bool is_dry, bool is_finished) {
    const auto revert_command = totals_.written_until_ms == 0
                                    ? ""
                                    : past_.undo_command({selection_.scope,
                                                          begun_ms_,
                                                          totals_.written_until_ms,
                                                          {past_.roster().self()->id}}) +
                                          (totals_.removes_items ? " --popped" : "") +
                                          (command_.allows_stale ? " --stale" : "");
    if (output_.is_json()) return report_json(is_dry, is_finished, revert_command);
    if (output_.is_plain()) {
      for (std::size_t at = 0; at < totals_.by_row.size(); ++at)
        output_.table({}, {{undo_rows[at].field(), std::to_string(totals_.by_row[at])}});
      if (!revert_command.empty()) output_.line("revert_command\t" + revert_command);
    } else {
      report_counts(is_dry);
      if (!revert_command.empty()) output_.line("to reverse this undo: " + revert_command);
    }
    // Such a write has lost a conflict, so its own host has it in the journal.
    if (totals_.may_be_stale && totals_.keys > 0)
      output_.note(
          "warning: this node cannot confirm that it received every write of that time. It may "
          "have missed a write that the selected changes replaced. "
          "The undo then restores an OLDER value. To "
          "find and recover such writes after the undo, run on each other member: starling "
          "conflicts list, then starling conflicts restore KEY");
    for (const auto& key : totals_.not_kept) output_.note("not kept: " + key);
    if (totals_.by_row.back() > totals_.not_kept.size())
      output_.note("… use --json to list all keys that were not kept");
    if (!totals_.not_kept.empty() && selection_.by.size() == 1 &&
        selection_.by[0] != past_.roster().self()->id)
      output_.note("the history on " + escaped(past_.name_of(selection_.by[0])) +
                   " may be more complete; run the same command there");
    if (!totals_.not_kept.empty() && !command_.is_partial)
      output_.note(
          "a value that has expired and been dropped or purged cannot be restored. For other keys, "
          "set --since to just before the mistake; starling history list KEY shows when that was. "
          "Under load, frequently written keys are kept only at whole minutes or hours, so try "
          "those for --since and --until");
    if (totals_.popped_items > 0)
      output_.note(plural(totals_.popped_items, "list item was", "list items were") +
                   " skipped, because a pop, LREM or LTRIM may mark a finished job. To restore "
                   "such items, add --popped");
    if (totals_.uploaded_entries > 0)
      output_.note(plural(totals_.uploaded_entries, "stream entry is", "stream entries are") +
                   " kept, because satellites do not upload an entry again. To remove such "
                   "entries, use XDEL");
    if (command_.keeps_created)
      output_.note(
          "keys, fields and members created in this period are kept. To remove them as well, omit "
          "--keep-created");
    if (totals_.keys == 0 &&
        std::ranges::any_of(command_.prefixes, [](auto& one) { return one.ends_with('*'); }))
      output_.note("--prefix does not take a pattern; omit the *");
    if (is_finished && past_.query_error())
      output_.note("the result may be incomplete. " + past_.query_failure().what);
  }

  void report_counts(bool is_dry) {
    std::string by;
    for (const auto& id : selection_.by)
      by += (by.empty() ? " by " : ", ") + escaped(past_.name_of(id));
    output_.line(fmt::format(
        "{} changed{} from {} to {} UTC", plural(totals_.keys, "key was", "keys were"), by,
        past_.time_text(selection_.since_ms), past_.time_text(selection_.until_ms)));
    std::vector<std::vector<std::string>> rows;
    for (std::size_t at = 0; at < totals_.by_row.size(); ++at) {
      const auto& row = undo_rows[at];
      if (totals_.by_row[at] == 0) continue;
      rows.push_back({grouped(totals_.by_row[at]), row.change,
                      is_dry || row.done == nullptr ? row.planned : row.done});
      if (row.outcome == UndoOutcome::counted)
        rows.back().back() += " " + totals_.correction() + " in total";
    }
    if (!rows.empty()) output_.table({"KEYS", "CHANGE", "UNDO"}, rows);
    if (totals_.elements > 0)
      output_.line(plural(totals_.elements, "element", "elements") +
                   (is_dry ? " would be restored" : " restored"));
  }

  void report_json(bool is_dry, bool is_finished, const std::string& revert_command) {
    Json object{{"type", "undo"}};
    object["dry_run"] = is_dry;
    object["complete"] = is_finished && verdict() == Exit::yes;
    object["since_ms"] = selection_.since_ms;
    object["until_ms"] = selection_.until_ms;
    for (std::size_t at = 0; at < totals_.by_row.size(); ++at)
      object[undo_rows[at].field()] = totals_.by_row[at];
    object["elements"] = totals_.elements;
    object["popped_items"] = totals_.popped_items;
    object["uploaded_entries"] = totals_.uploaded_entries;
    object["correction"] = totals_.correction();
    object["unavailable"] = away_;
    object["lost_writes"] = lost_writes_;
    object["may_be_stale"] = totals_.may_be_stale;
    if (const auto& error = past_.query_error()) {
      object["reason"] = api::parse_json(error->json);
      object["reason"]["database"] = error->database;
    }
    if (!revert_command.empty()) object["revert_command"] = revert_command;
    output_.line(object.dump());
  }

  const Undo& command_;
  Past& past_;
  const Selection selection_;
  Output& output_;
  std::vector<std::string> away_;
  bool lacks_evidence_ = false;
  UndoTotals totals_;  // Of the last pass, which has begun after `begun_ms_`.
  std::uint64_t begun_ms_ = 0;
  std::uint64_t lost_writes_ = 0;
};

Outcome<Exit> run(const Undo& command, Context context) {
  auto past = STARLING_TRY(Past::open(context.access, context.output));
  KeyScope scope{context.access.database, command.key, command.prefixes};
  if (!command.is_all) scope.database = scope.database.value_or(0);
  auto selection = STARLING_TRY(
      past.select(scope, command.changes.since, command.changes.until, command.changes.by));
  return UndoRun{command, past, std::move(selection), context.output}.run();
}

}

Command declare_undo() {
  Command command{"undo", "Restore deleted keys and revert other changes", R"(
  starling history  # finds the mistake and prints the undo command
  starling history undo --prefix cart: --since 15m --by edge-b --dry-run
  starling history undo user:17 --since 15:02 --until 15:03
  starling history undo --all --since before-release --yes

On all members, each key gets the value that it would have had without the selected changes.
Keys that those changes created are deleted. Later changes are kept unless you select them too.

Without --yes, the command shows its plan and asks for confirmation. It is safe to repeat, and
prints a command that reverts the undo. Exits with 1 if some values are missing from the
history.
)"};
  auto& options = command.runs<Undo>(run);
  command.add("[KEY]", options.key, "Only this key");
  auto& key =
      command.add("--key KEY", options.key, "The same as KEY, for keys that start with a dash");
  key.excludes = {"KEY"};
  auto& prefix = command.add("--prefix PREFIX", options.prefixes, "Only keys with this prefix");
  prefix.excludes = {"KEY", "--key"};
  auto& all = command.add("--all", options.is_all,
                          "All keys in all databases, unless you select one with --db");
  all.excludes = {"KEY", "--key", "--prefix"};
  add_change_filter(command, options.changes);
  command.add("--even-changed", options.is_even_changed,
              "Also undo all other changes to the same keys, up to now");
  command.add("--keep-created", options.keeps_created,
              "Keep the keys, fields and members that were created in the period");
  command.add("--popped", options.restores_popped,
              "Also restore list items removed by pops, LREM or LTRIM; jobs will run again");
  command.add("--partial", options.is_partial,
              "If the history is incomplete, restore what is available, delete nothing and leave "
              "numbers unchanged");
  command.add("--stale", options.allows_stale,
              "Run even if this node was offline at the time; may restore outdated values");
  command.add("--dry-run", options.is_dry_run, "Show what would happen without changing anything");
  command.add_yes(options.has_yes);
  command.prepare = [&options](Invocation&) -> Outcome<void> {
    const auto* const remedy = "starling history   # finds the mistake and prints the undo command";
    // An empty prefix usually comes from an unset shell variable.
    if ((!options.key && options.prefixes.empty() && !options.is_all) ||
        std::ranges::contains(options.prefixes, std::string{}))
      return failure("undo: name a key, or pass --prefix P or --all", remedy);
    if (options.changes.since) return {};
    return failure("undo: pass --since with a time before the mistake", remedy);
  };
  return command;
}

}
