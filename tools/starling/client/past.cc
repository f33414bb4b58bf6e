#include "tools/starling/client/past.h"

#include <fmt/core.h>

#include <algorithm>
#include <set>
#include <thread>
#include <utility>

#include "api/rules.h"
#include "tools/starling/format/entries.h"

namespace starling::cli {
namespace {

using api::PastErrorKind;

constexpr std::string_view free_group_prefix = "free-group:";
// A printed command can name the end of a second that has not passed yet, also on another member.
constexpr std::uint64_t near_future_ms = 2000;

// KEY or PREFIX with its argument. No key is named twice.
std::vector<std::pair<const char*, std::string>> ranges_of(const KeyScope& scope) {
  std::vector<std::pair<const char*, std::string>> ranges;
  for (const auto& prefix : std::set(scope.prefixes.begin(), scope.prefixes.end())) {
    if (ranges.empty() || !prefix.starts_with(ranges.back().second))
      ranges.emplace_back("PREFIX", prefix);
  }
  if (scope.key) ranges.emplace_back("KEY", *scope.key);
  if (ranges.empty()) ranges.emplace_back("PREFIX", "");
  return ranges;
}

// Converts expiry times from node time to the wall clock, as PEXPIRETIME does. `groups` has the
// groups in the earlier parts of this key.
PastPart past_part_of(const api::PastKey& key, std::int64_t lead_ms,
                      std::set<std::string>& groups) {
  const auto expiry_of = [lead_ms](std::uint64_t ms) {
    const auto wall_ms = std::max<std::int64_t>(1, static_cast<std::int64_t>(ms) - lead_ms);
    return ms == 0 ? std::nullopt : std::optional{static_cast<std::uint64_t>(wall_ms)};
  };
  PastPart found{.content = {.key = key.subject.key.value_or(""),
                             .type = collection_type(key.subject.key_type.value_or("")),
                             .ttl = expiry_of(key.expiry)},
                 .is_last = key.last,
                 .not_kept = key.not_kept,
                 .expired_since = key.expired_since};
  for (const auto& [value, expiry, name] : key.values) {
    found.content.elements.push_back(
        {name.value_or(""), value.value_or(""), expiry_of(expiry.value_or(0))});
    auto& element = found.content.elements.back();
    if (found.content.type != &stream_type) continue;
    // A group can be stored twice: with an owner, and without one.
    if (element.name.starts_with(free_group_prefix))
      element.name = std::string{group_prefix} + element.name.substr(free_group_prefix.size());
    if (!is_group(element)) continue;
    element.value = '0';  // The history has no positions of groups.
    if (!groups.insert(element.name).second) found.content.elements.pop_back();
  }
  if (key.last) groups.clear();
  return found;
}

}

std::vector<std::string> Selection::words(const std::vector<std::string>& more) const {
  std::vector<std::string> all{"SINCE", std::to_string(since_ms), "UNTIL",
                               std::to_string(until_ms)};
  for (const auto& id : by) all.insert(all.end(), {"BY", id});
  all.insert(all.end(), more.begin(), more.end());
  return all;
}

Outcome<Past> Past::open(const Access& access, Output& output) {
  auto client = STARLING_TRY(Client::connect(access));
  Past past{std::move(client), access, output};
  past.roster_ = STARLING_TRY(ask_roster(past.client_));
  if (past.roster_.self() == nullptr) return cannot_parse("the node's list of members");
  STARLING_TRY(past.read_clock());
  if (std::abs(past.roster_.clock_lead_ms) > ignored_lead_ms_max) {
    past.lead_ms_ = past.roster_.clock_lead_ms;
    output.note(lead_text(past.lead_ms_) + "; the history uses node time");
  }
  return past;
}

// Every page has the time and the reach, so this asks for the cheapest.
Outcome<void> Past::read_clock() {
  const auto reply =
      STARLING_TRY(client_.ask({"STARLING", "PAST", "0", "SINCE", "0", "UNTIL", "0", "KEY", ""}));
  const auto page =
      api::parse<api::PastPage>(reply.elements.empty() ? "" : reply.elements.back().text);
  if (page && page->reason && page->reason->kind == PastErrorKind::history_off) {
    return failure("history is disabled on this node (its configuration has history = \"0\")",
                   "the same command on another member; to record history from now on, remove that "
                   "setting and restart starlingd");
  }
  if (!page || page->now_ms == 0) return cannot_parse("the node's reply to STARLING PAST");
  now_ms_ = page->now_ms;
  reach_ = page->reach.value_or(std::nullopt).value_or(api::HistoryReach{});
  return {};
}

Outcome<std::uint64_t> Past::next_second() {
  STARLING_TRY(read_clock());
  return cut_after(now_ms_) * 1000;
}

Outcome<void> Past::wait_for(std::uint64_t ms) {
  const auto deadline =
      std::chrono::steady_clock::now() + access_.timeout + Milliseconds{near_future_ms};
  while (now_ms_ <= ms) {
    if (std::chrono::steady_clock::now() > deadline)
      return failure("timed out waiting for the node's clock to reach " + time_text(ms) + " UTC",
                     "starling doctor");
    std::this_thread::sleep_for(Milliseconds{std::clamp<std::uint64_t>(ms + 1 - now_ms_, 5, 250)});
    STARLING_TRY(read_clock());
  }
  return {};
}

Outcome<std::uint64_t> Past::time_of(const std::string& flag, const std::string& typed) {
  auto ms = parse_moment(typed, now_ms_);
  std::vector<std::string> names;
  if (!ms) {
    const auto reply = STARLING_TRY(client_.ask({"STARLING", "POINT", "LIST"}));
    const auto list = api::parse<api::RestorePoints>(reply.text).value_or(api::RestorePoints{});
    for (const auto& point : list.points) {
      names.push_back(escaped(point.name));
      if (point.name == typed) ms = point.at_ms;
    }
  }
  const auto option = flag + " " + shell_word(typed);
  if (!ms) {
    return failure(
        option + ": neither a time nor a restore point" + did_you_mean(typed, names),
        fmt::format("{} 10m (ago), {} 15:00 (UTC), {} {}, or a name from starling history points",
                    flag, flag, flag, moment_word(now_ms_)));
  }
  if (*ms <= now_ms_ + near_future_ms) return *ms;
  return failure(fmt::format("{} is in the future: it is now {} UTC on this node\n{}", option,
                             time_text(now_ms_), reach_text()),
                 flag + " " + moment_word(now_ms_) + ", or earlier");
}

Outcome<std::string> Past::id_of(const std::string& typed) const {
  std::vector<std::string> ids;
  std::vector<std::string> names;
  std::string choices;
  for (const auto& member : roster_.members) {
    names.push_back(escaped(member.name));
    if (!member.is_called(typed)) continue;
    choices += (ids.empty() ? "--by " : " or --by ") + escaped(member.id);
    ids.push_back(member.id);
  }
  if (ids.size() == 1) return ids.front();
  if (!ids.empty())
    return failure("--by " + shell_word(typed) + ": several members have this name", choices);
  if (typed.size() == 16 && typed.find_first_not_of("0123456789abcdef") == std::string::npos)
    return typed;
  return failure(
      fmt::format("--by {}: no such member{}", shell_word(typed), did_you_mean(typed, names)),
      program({}) + " history   # shows which members wrote; forgotten members appear by id");
}

Outcome<Selection> Past::select(KeyScope scope, const std::optional<std::string>& since,
                                const std::optional<std::string>& until,
                                const std::vector<std::string>& by) {
  const auto begin = STARLING_TRY(since ? time_of("--since", *since) : Outcome<std::uint64_t>{0u});
  const auto end =
      STARLING_TRY(until ? time_of("--until", *until)
                         : Outcome<std::uint64_t>{std::max(begin, cut_after(now_ms_) * 1000)});
  if (until && end <= begin) {
    return failure(
        fmt::format("--until {} is not after --since {} (UTC)", time_text(end), time_text(begin)),
        fmt::format("--since {} --until {}", moment_word(end),
                    moment_word(std::max(begin, end + 1000))));
  }
  Selection selection{std::move(scope), begin, end};
  for (const auto& typed : by) {
    const auto id = STARLING_TRY(id_of(typed));
    if (!std::ranges::contains(selection.by, id)) selection.by.push_back(id);
  }
  return selection;
}

Outcome<void> Past::read(const char* subcommand, const KeyScope& scope,
                         const std::vector<std::string>& options, const Take& take) {
  query_error_.reset();
  for (unsigned database = 0; database < node_databases; ++database) {
    if (scope.database && database != *scope.database) continue;
    STARLING_TRY(client_.ask({"SELECT", std::to_string(database)}));
    for (const auto& [kind, name] : ranges_of(scope)) {
      std::vector<std::string> words{"STARLING", subcommand, "0", kind, name};
      words.insert(words.end(), options.begin(), options.end());
      auto before = query_error_;
      const auto done = read_pages(std::move(words), database, take);
      if (done) continue;
      output_.end_progress();
      if (scope.database || !query_error_ || query_error_->kind != PastErrorKind::excluded)
        return done;
      output_.note(done.error().what);
      query_error_ = std::move(before);
      break;
    }
  }
  output_.end_progress();
  return {};
}

Outcome<void> Past::read_pages(std::vector<std::string> words, unsigned database,
                               const Take& take) {
  auto& cursor = words[2];
  do {
    const auto reply = STARLING_TRY(client_.ask(words));
    Json object;
    for (const auto& line : reply.elements) {
      object = parse_json(line.text);
      if (!object.is_object()) break;
      STARLING_TRY(take(object, database));
    }
    const auto page = api::decode<api::PastPage>(object);
    if (!page || page->cursor.empty())
      return cannot_parse("the node's reply to STARLING " + words[1]);
    cursor = page->cursor;
    if (!page->reason) continue;
    query_error_ = QueryError{*page->reason, database};
    if (page->refused) return std::unexpected(query_failure());
  } while (cursor != "0");
  return {};
}

Outcome<void> Past::read_at(const std::string& at, const KeyScope& scope,
                            const std::string& command,
                            const std::function<Outcome<void>(PastPart, unsigned database)>& take) {
  const auto ms = STARLING_TRY(time_of("--at", at));
  STARLING_TRY(wait_for(ms));
  std::set<std::string> groups;
  bool may_be_stale = false;
  const auto take_line = [&](const Json& object, unsigned database) -> Outcome<void> {
    if (const auto key = api::decode_line<api::PastKey>(object))
      return take(past_part_of(*key, lead_ms_, groups), database);
    if (const auto page = api::decode_line<api::PastPage>(object))
      may_be_stale |= page->may_be_stale.value_or(false);
    return {};
  };
  auto done = read("PAST", scope, {"AT", std::to_string(ms)}, take_line);
  if (done && may_be_stale) {
    output_.note(
        "warning: this node cannot confirm that it received every write of that time. It may have "
        "missed a write, and may show an OLDER value than the member that made it");
  }
  if (done || !query_error_) return done;
  const auto nearest = query_error_->earlier_ms.value_or(query_error_->later_ms.value_or(0));
  if (nearest != 0)
    done.error().remedy =
        fmt::format("{} {} --at {}", program(access_.database), command, moment_word(nearest));
  return done;
}

Failure Past::query_failure() const {
  const auto& error = query_error_.value();
  const auto& kind = error.kind;
  const std::string elsewhere = "the same command on another member";
  if (kind == PastErrorKind::excluded) {
    return {fmt::format("database {} has no history, because it has a maximum TTL", error.database),
            program({}) + " kv max-ttl"};
  }
  if (kind == PastErrorKind::frozen)
    return {"this node is frozen, so it may be missing later writes from other members",
            program({}) + " node thaw   # or " + elsewhere};
  if (kind == PastErrorKind::was_offline)
    return {
        "this node was offline or could not reach most members for part of that period, so it "
        "might restore outdated values. If the mistake happened at another time, select only that "
        "time; starling history shows when it was",
        elsewhere};
  if (kind == PastErrorKind::behind)
    return {"this node is behind, so it may be missing later writes from other members", elsewhere};
  const auto writer = escaped(name_of(error.origin_id.value_or("")));
  auto text = time_text(error.at_ms.value_or(0)) + " UTC is not in the history: ";
  if (kind == PastErrorKind::gap) {
    text += fmt::format(
        "this node did not receive every write from {} at that time. {} may have a more complete "
        "history",
        writer.empty() ? "the other members" : writer, writer.empty() ? "Another member" : writer);
  } else {
    text += kind == PastErrorKind::future        ? "it is in the future"
            : kind == PastErrorKind::downsampled ? "this node was busy and downsampled its history"
                                                 : "this node's history does not go back that far";
  }
  std::string nearest;
  for (const auto& ms : {error.earlier_ms, error.later_ms}) {
    if (ms) nearest += (nearest.empty() ? "" : " and ") + time_text(*ms);
  }
  if (!nearest.empty()) text += "\nnearest available: " + nearest + " UTC";
  return {text + "\n" + reach_text(), elsewhere};
}

std::string Past::reach_text() const {
  auto first = reach_.seconds_ms.value_or(0);
  if (first == 0) return "history: currently unavailable; see starling doctor";
  auto text = "history: to the second since " + time_text(first);
  const auto add = [&](const char* unit, std::uint64_t since_ms, std::uint64_t step_ms) {
    const auto ms = (since_ms + step_ms - 1) / step_ms * step_ms;
    if (ms < first) text += fmt::format(", to the {} since {}", unit, time_text(first = ms));
  };
  add("hour", reach_.hours_ms.value_or(0), 3'600'000);
  add("day", reach_.days_ms.value_or(0), 86'400'000);
  return text + " UTC";
}

std::string Past::time_text(std::uint64_t ms) const {
  return (date_text(ms) == date_text(now_ms_) ? "" : date_text(ms) + " ") + clock_text(ms, false);
}

std::string Past::name_of(const std::string& id) const {
  const auto member = std::ranges::find(roster_.members, id, &Member::id);
  return member != roster_.members.end() && !member->name.empty() && id_of(member->name)
             ? member->name
             : id;
}

std::string Past::program(std::optional<unsigned> database) const {
  return "starling" + node_options(access_) +
         (database ? " --db " + std::to_string(*database) : "");
}

std::string Past::undo_command(const Selection& selection) const {
  const auto& [database, key, prefixes] = selection.scope;
  const bool is_all = !key && prefixes.empty();
  auto text = program(is_all || database != 0u ? database : access_.database) + " history undo";
  if (is_all) text += " --all";
  if (key) text += (key->starts_with('-') ? " --key=" : " ") + shell_word(*key);
  for (const auto& prefix : prefixes) text += " --prefix " + shell_word(prefix);
  text += fmt::format(" --since {} --until {}", moment_word(selection.since_ms),
                      moment_word(selection.until_ms));
  for (const auto& id : selection.by) text += " --by " + shell_word(name_of(id));
  return text;
}

}
