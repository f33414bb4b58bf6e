#include "tools/starling/client/past.h"

#include <algorithm>
#include <set>
#include <thread>
#include <utility>

#include "tools/starling/format/entries.h"

namespace starling::cli {
namespace {

constexpr std::string_view free_group_prefix = "free-group:";
constexpr unsigned past_databases = 16;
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
PastPart past_part_of(const Json& object, std::int64_t lead_ms, std::set<std::string>& groups) {
  const auto expiry_of = [lead_ms](const Json& one) {
    const auto ms = number_field(one, "expiry");
    const auto wall_ms = std::max<std::int64_t>(1, static_cast<std::int64_t>(ms) - lead_ms);
    return ms == 0 ? std::nullopt : std::optional{static_cast<std::uint64_t>(wall_ms)};
  };
  PastPart found{{.key = key_field(object).value_or(""),
                  .type = collection_type(text_field(object, "key_type")),
                  .ttl = expiry_of(object)},
                 is_true(object, "last"),
                 number_field(object, "not_kept"),
                 number_field(object, "expired_since")};
  for (const auto& value : part(object, "values")) {
    found.content.elements.push_back({bytes_field(value, "element").value_or(""),
                                      bytes_field(value, "value").value_or(""), expiry_of(value)});
    auto& element = found.content.elements.back();
    if (found.content.type != &stream_type) continue;
    // A group can be stored twice: with an owner, and without one.
    if (element.name.starts_with(free_group_prefix))
      element.name = std::string{group_prefix} + element.name.substr(free_group_prefix.size());
    if (!is_group(element)) continue;
    element.value = '0';  // The history has no positions of groups.
    if (!groups.insert(element.name).second) found.content.elements.pop_back();
  }
  if (is_true(object, "last")) groups.clear();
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
  const auto* const self = past.roster_.self();
  if (self == nullptr) return cannot_parse("the node's list of members");
  STARLING_TRY(past.read_clock());
  if (std::abs(self->clock_lead_ms) > ignored_lead_ms_max) {
    past.lead_ms_ = self->clock_lead_ms;
    output.note(lead_text(past.lead_ms_) + "; the history uses node time");
  }
  return past;
}

// Every page has the time and the reach, so this asks for the cheapest.
Outcome<void> Past::read_clock() {
  const auto reply =
      STARLING_TRY(client_.ask({"STARLING", "PAST", "0", "SINCE", "0", "UNTIL", "0", "KEY", ""}));
  const auto page = parse_json(reply.elements.empty() ? "" : reply.elements.back().text);
  if (text_field(part(page, "reason"), "kind") == "history_off") {
    return failure("history is disabled on this node (its configuration has history = \"0\")",
                   "the same command on another member; to record history from now on, remove that "
                   "setting and restart starlingd");
  }
  now_ms_ = number_field(page, "now_ms");
  reach_ = part(page, "reach");
  if (now_ms_ == 0) return cannot_parse("the node's reply to STARLING PAST");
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
    if (auto read = read_clock(); !read) return read;
  }
  return {};
}

Outcome<std::uint64_t> Past::time_of(const std::string& flag, const std::string& typed) {
  auto ms = parse_moment(typed, now_ms_);
  std::vector<std::string> names;
  if (!ms) {
    const auto reply = STARLING_TRY(client_.ask({"STARLING", "POINT", "LIST"}));
    const auto list = parse_json(reply.text);
    for (const auto& point : part(list, "points")) {
      names.push_back(escaped(text_field(point, "name")));
      if (text_field(point, "name") == typed) ms = number_field(point, "at_ms");
    }
  }
  const auto option = flag + " " + shell_word(typed);
  if (!ms) {
    return failure(option + ": neither a time nor a restore point" + did_you_mean(typed, names),
                   flag + " 10m (ago), " + flag + " 15:00 (UTC), " + flag + " " +
                       moment_word(now_ms_) + ", or a name from starling history points");
  }
  if (*ms <= now_ms_ + near_future_ms) return *ms;
  return failure(option + " is in the future: it is now " + time_text(now_ms_) +
                     " UTC on this node\n" + reach_text(),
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
      "--by " + shell_word(typed) + ": no such member" + did_you_mean(typed, names),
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
        "--until " + time_text(end) + " is not after --since " + time_text(begin) + " (UTC)",
        "--since " + moment_word(end) + " --until " + moment_word(std::max(begin, end + 1000)));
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
  query_error_ = nullptr;
  for (unsigned database = 0; database < past_databases; ++database) {
    if (scope.database && database != *scope.database) continue;
    if (auto selected = client_.ask({"SELECT", std::to_string(database)}); !selected)
      return std::unexpected(selected.error());
    for (const auto& [kind, name] : ranges_of(scope)) {
      std::vector<std::string> words{"STARLING", subcommand, "0", kind, name};
      words.insert(words.end(), options.begin(), options.end());
      auto before = query_error_;
      const auto done = read_pages(std::move(words), database, take);
      if (done) continue;
      output_.end_progress();
      if (scope.database || text_field(query_error_, "kind") != "excluded") return done;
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
      if (auto taken = take(object, database); !taken) return taken;
    }
    cursor = text_field(object, "cursor");
    if (cursor.empty()) return cannot_parse("the node's reply to STARLING " + words[1]);
    if (!part(object, "reason").is_object()) continue;
    query_error_ = part(object, "reason");
    query_error_["database"] = database;
    if (is_true(object, "refused")) return std::unexpected(query_failure());
  } while (cursor != "0");
  return {};
}

Outcome<void> Past::read_at(const std::string& at, const KeyScope& scope,
                            const std::string& command,
                            const std::function<Outcome<void>(PastPart, unsigned database)>& take) {
  const auto ms = STARLING_TRY(time_of("--at", at));
  if (auto waited = wait_for(ms); !waited) return waited;
  std::set<std::string> groups;
  auto done =
      read("PAST", scope, {"AT", std::to_string(ms)}, [&](const Json& object, unsigned database) {
        return text_field(object, "type") == "past"
                   ? take(past_part_of(object, lead_ms_, groups), database)
                   : Outcome<void>{};
      });
  const auto nearest =
      number_field(query_error_, query_error_.contains("earlier_ms") ? "earlier_ms" : "later_ms");
  if (!done && nearest != 0)
    done.error().remedy =
        program(access_.database) + " " + command + " --at " + moment_word(nearest);
  return done;
}

Failure Past::query_failure() const {
  const auto kind = text_field(query_error_, "kind");
  const std::string elsewhere = "the same command on another member";
  if (kind == "excluded") {
    return {"database " + std::to_string(number_field(query_error_, "database")) +
                " has no history, because it has a maximum TTL",
            program({}) + " kv max-ttl"};
  }
  if (kind == "frozen")
    return {"this node is frozen, so it may be missing later writes from other members",
            program({}) + " node thaw   # or " + elsewhere};
  if (kind == "was_offline")
    return {
        "this node was offline or could not reach most members for part of that period, so it "
        "might restore outdated values. If the mistake happened at another time, select only that "
        "time; starling history shows when it was",
        elsewhere};
  if (kind == "behind")
    return {"this node is behind, so it may be missing later writes from other members", elsewhere};
  const auto writer = escaped(name_of(text_field(query_error_, "origin_id")));
  auto text = time_text(number_field(query_error_, "at_ms")) + " UTC is not in the history: ";
  if (kind == "gap") {
    text += "this node did not receive every write from " +
            (writer.empty() ? "the other members" : writer) + " at that time. " +
            (writer.empty() ? "Another member" : writer) + " may have a more complete history";
  } else {
    text += kind == "future"        ? "it is in the future"
            : kind == "downsampled" ? "this node was busy and downsampled its history"
                                    : "this node's history does not go back that far";
  }
  std::string nearest;
  for (const auto* name : {"earlier_ms", "later_ms"}) {
    if (query_error_.contains(name))
      nearest += (nearest.empty() ? "" : " and ") + time_text(number_field(query_error_, name));
  }
  if (!nearest.empty()) text += "\nnearest available: " + nearest + " UTC";
  return {text + "\n" + reach_text(), elsewhere};
}

std::string Past::reach_text() const {
  auto first = number_field(reach_, "seconds_ms");
  if (first == 0) return "history: currently unavailable; see starling doctor";
  auto text = "history: to the second since " + time_text(first);
  const auto add = [&](const std::string& unit, std::uint64_t step_ms) {
    const auto ms =
        (number_field(reach_, (unit + "s_ms").c_str()) + step_ms - 1) / step_ms * step_ms;
    if (ms < first) text += ", to the " + unit + " since " + time_text(first = ms);
  };
  add("hour", 3'600'000);
  add("day", 86'400'000);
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
  text +=
      " --since " + moment_word(selection.since_ms) + " --until " + moment_word(selection.until_ms);
  for (const auto& id : selection.by) text += " --by " + shell_word(name_of(id));
  return text;
}

}
