// max-ttl: lists the maximum TTLs of the databases, or changes one.

#include <fmt/core.h>

#include <chrono>
#include <thread>

#include "api/json.h"
#include "api/status.h"
#include "text/words.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/client/consent.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct MaxTtl {
  std::string typed;                // The TTL as typed; empty: only list the limits.
  std::chrono::milliseconds ttl{};  // Zero: lifts the limit.
  std::chrono::milliseconds within{};
  bool allows_database_0 = false;
  bool has_yes = false;
};

constexpr Milliseconds confirmation_poll{200};

// The members that have not confirmed the raise of this limit; empty: no raise waits.
std::string awaited_by(const api::MaxTtl& limit) {
  return limit.waits_for ? escaped(text::join(*limit.waits_for)) : "";
}

void show_limits(const Received<api::Status>& status, Output& output) {
  std::vector<std::vector<std::string>> rows;
  for (const auto& limit : status.max_ttl) {
    const auto ttl = output.is_plain() ? std::to_string(limit.seconds)
                                       : age_text(Milliseconds{limit.seconds * 1000});
    rows.push_back({std::to_string(limit.database), ttl});
  }
  if (output.is_json()) {
    const auto limits = api::parse_json(status.line)["max_ttl"];
    output.line(api::dump({{"type", "max_ttl"}, {"databases", limits}}));
  } else if (rows.empty()) {
    output.note("no database has a maximum TTL");
    output.next("starling kv max-ttl --help");
  } else {
    output.table({"DATABASE", "MAX TTL"}, rows);
  }
  for (const auto& limit : status.max_ttl) {
    const auto names = awaited_by(limit);
    if (names.empty()) continue;
    output.note(
        fmt::format("database {} keeps its limit until these members have confirmed the change: {}",
                    limit.database, names));
    output.note(
        "start those members, or remove any that are permanently gone with starling cluster "
        "forget");
  }
}

Outcome<bool> set_limit(const MaxTtl& command, Context context) {
  const auto database = std::to_string(*context.access.database);
  const bool lifts = command.ttl.count() == 0;
  const auto effect =
      lifts ? "New values in database " + database + " will have no maximum TTL, on all members."
            : fmt::format(
                  "Every value in database {} will expire at most {} after it was written, on all "
                  "members.",
                  database, age_text(command.ttl));
  const auto meant = agreed(command.has_yes, effect,
                            "starling kv max-ttl " + command.typed + " --db " + database +
                                (command.allows_database_0 ? " --allow-db-0" : ""));
  if (!meant || !*meant) return meant;
  auto client = STARLING_TRY(Client::connect(context.access));
  // The outcome is read from the status, so change nothing if that is not available.
  STARLING_TRY(call<api::Status>(client, {"STARLING", "STATUS"}));
  std::vector<std::string> words{"STARLING", "MAXTTL",
                                 lifts ? "NONE" : std::to_string(command.ttl.count() / 1000)};
  if (command.allows_database_0) words.emplace_back("ALLOWDB0");
  auto reply = STARLING_TRY(ask_with_code(client, words));
  if (reply.code == api::Reason::needs_vote) {
    words[1] = "PROPOSETTL";
    reply = STARLING_TRY(ask_with_code(client, words));
  }
  return !show_if_proposal(reply, context.output);
}

Outcome<Exit> await_limit(const MaxTtl& command, Context context) {
  const auto deadline = std::chrono::steady_clock::now() + command.within;
  for (;;) {
    const auto status = STARLING_TRY(call<api::Status>(context.access, {"STARLING", "STATUS"}));
    std::string awaited;
    Milliseconds in_force{};
    for (const auto& limit : status.max_ttl) {
      if (limit.database != *context.access.database) continue;
      awaited = awaited_by(limit);
      in_force = Milliseconds{limit.seconds * 1000};
    }
    const bool is_done = in_force == command.ttl;
    if (is_done || awaited.empty() || std::chrono::steady_clock::now() >= deadline) {
      context.output.end_progress();
      show_limits(status, context.output);
      if (!is_done && awaited.empty()) {
        context.output.note("another member set a different limit in the meantime; try again");
      }
      return is_done ? Exit::yes : Exit::no;
    }
    context.output.progress("waiting for " + awaited.substr(0, awaited.find(',')));
    std::this_thread::sleep_for(confirmation_poll);
  }
}

Outcome<Exit> run(const MaxTtl& command, Context context) {
  if (!command.typed.empty()) {
    const auto is_set = STARLING_TRY(set_limit(command, context));
    if (!is_set) return Exit::no;
    return await_limit(command, context);
  }
  const auto status = STARLING_TRY(call<api::Status>(context.access, {"STARLING", "STATUS"}));
  show_limits(status, context.output);
  return Exit::yes;
}

}

Command declare_max_ttl() {
  Command command{"max-ttl", "Show, set or remove the maximum TTL of a database", R"(
  starling kv max-ttl                    # list the current limits
  starling kv max-ttl 7d --db 1 --yes    # values in database 1 expire within 7 days
  starling kv max-ttl none --db 1 --yes  # remove the limit

In a database with a maximum TTL, deleted and expired keys are removed from disk after that
time, even while a member is offline. SET without a TTL uses the maximum. EXPIRE and PERSIST
cannot exceed it, counting from the last write of the value. FLUSHDB is allowed in such a
database.

The database must be empty before you set or lower a limit. A higher limit applies to values
written after all members have confirmed it. Exits with 1 if some have not confirmed it yet.
)"};
  auto& options = command.runs<MaxTtl>(run);
  command.add("[TIME]", options.typed, "From 1s to 3650d, or none");
  command.add("--allow-db-0", options.allows_database_0,
              "Allow a limit on database 0, which clients use by default");
  auto& within = command.add("--within TIME", options.within, "How long to wait for the members");
  within.default_value = "30s";
  command.add_yes(options.has_yes);
  command.prepare = [&options](Invocation& invocation) -> Outcome<void> {
    if (options.typed.empty()) return {};
    const auto ttl = parse_duration(options.typed, std::chrono::days{3650});
    if (options.typed != "none" && (!ttl || ttl->count() % 1000 != 0)) {
      return failure("max-ttl " + escaped(options.typed) +
                         ": not a time; expected a number and a unit (s, m, h or d), up to 3650d",
                     "starling kv max-ttl 7d --db 1");
    }
    if (ttl) options.ttl = *ttl;
    if (invocation.access.database) return {};
    return failure("max-ttl: name the database",
                   "starling kv max-ttl " + options.typed + " --db 1");
  };
  return command;
}

}
