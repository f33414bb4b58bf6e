// points and history erase. Both write a document for all members, and then ask who holds it.

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <set>
#include <thread>

#include "api/keys.h"
#include "api/rules.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/client/consent.h"
#include "tools/starling/client/roster.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct Points {
  std::string name;
  Milliseconds lasts{};
};

struct Erase {
  std::optional<std::string> prefix;
  bool is_everything = false;
  bool has_yes = false;
};

constexpr Milliseconds holders_poll{200};
constexpr Milliseconds erasure_timeout{5'000};
// A member looks for new documents once a second, and then reads them.
constexpr Milliseconds document_delay{1'500};
// By then the members have compared their data at a restore point, so a restart cannot spoil it.
constexpr Milliseconds point_compared_after{4'000};
constexpr std::size_t unreached_named_max = 10;

// The members that follow a document.
struct Followers {
  std::size_t members = 0;
  std::vector<std::pair<std::string, std::string>> unreached{};  // Name and reason.

  std::size_t count() const { return members - unreached.size(); }
  std::string text() const {
    return fmt::format("on {} of {}", grouped(count()), plural(members, "member", "members"));
  }
};

// Empty: the member follows the document.
std::string why_unreached(const api::Member& member, bool holds) {
  if (member.self || holds) return "";
  if (!member.is_alive()) return "is unreachable";
  return member.frozen ? "is frozen" : "did not confirm in time";
}

// `question` is answered like STARLING WHY. Answers that come after `within` do not count.
Outcome<Followers> await_followers(Client& client, const std::vector<std::string>& question,
                                   Milliseconds within) {
  const auto deadline = std::chrono::steady_clock::now() + within;
  const auto roster = STARLING_TRY(ask_roster(client));
  std::set<std::string> holders;
  const auto is_awaited = [&](const api::Member& member) {
    return member.in_roster && !member.self && member.is_alive() && !holders.contains(member.id);
  };
  while (std::ranges::any_of(roster.members, is_awaited)) {
    std::this_thread::sleep_for(holders_poll);
    const auto reply = call<api::WhyReport>(client, question);
    if (std::chrono::steady_clock::now() > deadline) break;
    if (!reply) continue;  // The document is written, so a busy node is no reason to fail.
    for (const auto& row : reply->members) {
      if (row.verdict == api::WhyVerdict::wins) holders.insert(row.id);
    }
  }
  Followers followers;
  for (const auto& member : roster.members) {
    if (!member.in_roster) continue;
    ++followers.members;
    auto why = why_unreached(member, holders.contains(member.id));
    if (!why.empty()) followers.unreached.emplace_back(member.name, std::move(why));
  }
  return followers;
}

Exit show_followers(const Followers& followers, Json json, const std::string& headline,
                    Output& output) {
  const auto& unreached = followers.unreached;
  if (output.is_json()) {
    json.update({{"members", followers.members},
                 {"reached", followers.count()},
                 {"unreached", Json::array()}});
    for (const auto& [name, why] : unreached)
      json["unreached"].push_back({{"name", name}, {"why", why}});
    output.line(json.dump());
  } else {
    output.line(headline);
    const auto named = std::min(unreached.size(), unreached_named_max);
    for (std::size_t at = 0; at < named; ++at)
      output.line(escaped(unreached[at].first) + " " + unreached[at].second);
    if (named < unreached.size())
      output.line("and " + grouped(unreached.size() - named) + " more (use --json to list all)");
  }
  return unreached.empty() ? Exit::yes : Exit::no;
}

Outcome<Exit> list_points(Context context) {
  const auto asked =
      STARLING_TRY(call<api::RestorePoints>(context.access, {"STARLING", "POINT", "LIST"}));
  if (context.output.printed_json(asked.line)) return Exit::yes;
  std::vector<std::vector<std::string>> rows;
  for (const auto& point : asked.points) {
    auto here = escaped(point.here.text);
    if (const auto nearest = point.nearest_ms.value_or(0))
      here += "; nearest kept time " + moment_word(nearest);
    rows.push_back(
        {escaped(point.name), moment_word(point.at_ms), moment_word(point.ends_ms), here});
  }
  if (rows.empty()) {
    context.output.note("there are no restore points");
    context.output.next("starling history points add NAME");
  } else {
    context.output.table({"NAME", "AT", "ENDS", "HERE"}, rows);
  }
  return Exit::yes;
}

struct PendingPoint {
  api::Verbatim<api::RestorePoint> point;
  Milliseconds left;  // Until its second has passed on the node.
};

Outcome<PendingPoint> look_at_point(Client& client, const std::string& name) {
  const auto list = STARLING_TRY(call<api::RestorePoints>(client, {"STARLING", "POINT", "LIST"}));
  for (const auto& point : list.points) {
    if (point.name != name) continue;
    const auto passed_ms = point.at_ms + 1;
    return PendingPoint{point, Milliseconds{passed_ms - std::min(passed_ms, list.now_ms)}};
  }
  return failure("the restore point " + name + " was removed in the meantime",
                 "starling history points");
}

Outcome<Exit> add_point(const Points& command, Context context) {
  auto client = STARLING_TRY(Client::connect(context.access));
  STARLING_TRY(client.ask(
      {"STARLING", "POINT", "ADD", command.name, std::to_string(command.lasts.count() / 1000)}));
  auto found = look_at_point(client, command.name);
  if (!found) return std::unexpected(found.error());
  const auto at = clock_text(found->point.at_ms, false) + " UTC";
  context.output.progress("waiting until " + at);
  const auto followers = STARLING_TRY(await_followers(
      client, {"STARLING", "POINT", "WHY", command.name}, found->left - document_delay));
  while ((found = look_at_point(client, command.name)) && found->left.count() > 0) {
    std::this_thread::sleep_for(found->left);
  }
  if (followers.count() > 1) std::this_thread::sleep_for(point_compared_after);
  context.output.end_progress();
  if (!found) return std::unexpected(found.error());
  Json json{{"type", "point"}};
  json.update(api::parse_json(found->point.json));
  const auto& here = found->point.here;
  const auto exit = show_followers(followers, std::move(json),
                                   fmt::format("{} marks {} {}, kept for {}", command.name, at,
                                               followers.text(), age_text(command.lasts)),
                                   context.output);
  if (here == api::PointState::exact) return exit;
  context.output.note("the restore point is not exact on this node: " + escaped(here.text));
  context.output.next("starling history points");
  return Exit::no;
}

// The present value of a key is no part of its past, so an erasure would leave it.
Outcome<bool> has_live_keys(Client& client, const std::string& prefix) {
  std::string cursor = "0";
  do {
    const auto reply = STARLING_TRY(
        client.ask({"SCAN", cursor, "MATCH", pattern_of_prefix(prefix), "COUNT", "1000"}));
    if (reply.elements.size() != 2) return cannot_parse("the node's reply to SCAN");
    if (!reply.elements[1].elements.empty()) return true;
    cursor = reply.elements[0].text;
  } while (cursor != "0");
  return false;
}

Outcome<Exit> remove_point(const Points& command, Context context) {
  return carry_out(context, {"STARLING", "POINT", "REMOVE", command.name}, "point_removed",
                   "starling history points");
}

Outcome<Exit> erase_history(const Erase& command, Context context) {
  auto client = STARLING_TRY(Client::connect(context.access));
  auto& output = context.output;
  const auto database = std::to_string(context.access.database.value_or(0));
  std::vector<std::string> words{"STARLING", "ERASE", "EVERYTHING"};
  std::string keys = "all keys";
  std::string options = "--everything";
  if (const auto& prefix = command.prefix) {
    words = {"STARLING", "ERASE", "PREFIX", *prefix};
    keys = fmt::format("the keys under {} in database {}", shell_word(*prefix), database);
    options = "--prefix " + shell_word(*prefix) + (database == "0" ? "" : " --db " + database);
    const auto is_alive = STARLING_TRY(has_live_keys(client, *prefix));
    if (is_alive) {
      output.note(
          "some of these keys still exist and will keep their current values. Delete them first, "
          "or erase again later. To list them, run: starling kv scan " +
          options);
    }
  }
  const auto meant =
      STARLING_TRY(agreed(command.has_yes,
                          "The past values, lost writes and rescued records of " + keys +
                              " will be erased on all members. This cannot be undone.",
                          "starling history erase " + options));
  if (!meant) return Exit::no;
  const auto id = STARLING_TRY(ask_with_code(client, words));
  if (show_if_proposal(id, output)) return Exit::no;
  const auto followers =
      STARLING_TRY(await_followers(client, {"STARLING", "ERASE", "WHY", id.text}, erasure_timeout));
  if (followers.count() > 1) std::this_thread::sleep_for(document_delay);
  const auto exit =
      show_followers(followers, {{"type", "erase"}, {"id", id.text}},
                     fmt::format("the history of {} is hidden {}", keys, followers.text()), output);
  if (exit != Exit::yes)
    output.note(
        "the other members will apply the erasure if they reconnect or are upgraded within 30 "
        "days");
  output.note(command.prefix
                  ? "the hidden data stays on disk until the files that contain it are deleted"
                  : "each of these members deletes its history and conflict journal files");
  output.note("not erased: backups, exports, and older copies in the store's other files");
  return exit;
}

Command declare_points_list() {
  Command command{"list", "List the restore points, and whether this node has them", R"(
  starling history points list
)"};
  command.run = list_points;
  return command;
}

Command declare_points_add() {
  Command command{"add", "Create a restore point on all members", R"(
  starling history points add before-release

The point is set five seconds in the future, and the command returns once that moment has
passed. Exits with 1 if the point was added but may be missing on some member.
)"};
  auto& options = command.runs<Points>(add_point);
  command.add("NAME", options.name, "A name that starts with a letter");
  auto& lasts =
      command.add("--for TIME", options.lasts, "How long to keep the point, from 1s to 30d");
  lasts.default_value = "7d";
  lasts.duration_max = std::chrono::days{30};
  command.prepare = [&options](Invocation&) -> Outcome<void> {
    if (options.lasts >= std::chrono::seconds{1}) return {};
    return failure("--for must be from 1s to 30d", "--for 7d");
  };
  return command;
}

Command declare_points_remove() {
  Command command{"remove", "Remove a restore point", R"(
  starling history points remove before-release
)"};
  auto& options = command.runs<Points>(remove_point);
  command.add("NAME", options.name, "The restore point to remove");
  return command;
}

}

Command declare_points() {
  Command command{"points", "Manage restore points: named moments that you can return to", R"(
  starling history points add before-release
  starling history undo --all --since before-release --dry-run

Every member keeps the values at a restore point, even under load. A cluster can have up to 16
restore points.
)"};
  command.subcommands = {declare_points_list(), declare_points_add(), declare_points_remove()};
  command.has_default = true;
  return command;
}

Command declare_erase() {
  Command command{"erase", "Erase past values on all members", R"(
  starling history erase --prefix user:17:  # hide the past values of these keys
  starling history erase --everything       # drop all history and conflict journals

This cannot be undone. Current values, backups and exports are not affected. Exits with 1 if
some member has not confirmed the erasure.
)"};
  auto& options = command.runs<Erase>(erase_history);
  command.add("--prefix PREFIX", options.prefix, "Erase the history of keys with this prefix");
  auto& everything = command.add("--everything", options.is_everything,
                                 "Erase the history of all keys in all databases");
  everything.excludes = {"--prefix"};
  command.add_yes(options.has_yes);
  command.prepare = [&options](Invocation& invocation) -> Outcome<void> {
    const auto* const remedy = "starling history erase --prefix P";
    if (!options.is_everything && options.prefix.value_or("").empty())
      return failure("history erase: pass either --prefix P or --everything", remedy);
    if (!options.is_everything || !invocation.access.database) return {};
    return failure("history erase --everything covers all databases, so --db does not apply",
                   remedy);
  };
  return command;
}

}
