// max-ttl: lists the maximum TTLs of the databases, or sets one.

#include "tools/starling/client/ask.h"
#include "tools/starling/client/consent.h"
#include "tools/starling/commands/invocation.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

void show_limits(const Json& limits, Output& output) {
  std::vector<std::vector<std::string>> rows;
  for (const auto& limit : limits) {
    const auto seconds = number_field(limit, "seconds");
    const auto ttl =
        output.is_plain() ? std::to_string(seconds) : age_text(Milliseconds{seconds * 1000});
    rows.push_back({std::to_string(number_field(limit, "database")), ttl});
  }
  if (output.is_json()) {
    output.line(Json{{"type", "life_max"}, {"databases", limits}}.dump());
  } else if (rows.empty()) {
    output.note("no database has a maximum TTL");
    output.next("starling max-ttl --help");
  } else {
    output.table({"DATABASE", "MAX TTL"}, rows);
  }
}

Outcome<bool> set_limit(const MaxTtl& command, Context context) {
  const auto database = std::to_string(*context.access.database);
  const auto meant = agreed(command.has_yes,
                            "Every value in database " + database + " will expire at most " +
                                age_text(command.ttl) +
                                " after it was written, on all members. That cannot be undone.",
                            "starling max-ttl " + command.typed + " --db " + database);
  if (!meant || !*meant) return meant;
  auto asked = ask_for_object(context.access, {"STARLING", "STATUS"});
  if (!asked) return std::unexpected(asked.error());
  // Older daemons know MAXTTL only by this alias.
  const auto done =
      asked->client.ask({"STARLING", "LIFEMAX", std::to_string(command.ttl.count() / 1000)});
  if (!done) return std::unexpected(done.error());
  return true;
}

}

Outcome<Exit> run(const MaxTtl& command, Context context) {
  if (!command.typed.empty()) {
    const auto is_set = set_limit(command, context);
    if (!is_set) return std::unexpected(is_set.error());
    if (!*is_set) return Exit::no;
  }
  const auto asked = ask_for_object(context.access, {"STARLING", "STATUS"});
  if (!asked) return std::unexpected(asked.error());
  show_limits(part(asked->object, "life_max"), context.output);
  return Exit::yes;
}

}
