// adopt: declares the data of a node complete. That can bring back deleted keys, so it asks first.

#include "tools/starling/client/ask.h"
#include "tools/starling/client/consent.h"
#include "tools/starling/commands/invocation.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

// "12:04:00", or "none" for the zero stamp.
std::string instant_text(const std::string& stamp) {
  const auto ms = milliseconds_of_stamp(stamp).value_or(0);
  return ms == 0 ? "none" : clock_text(ms, false);
}

std::string warning_of(const Json& status) {
  const auto name = escaped(text_field(status, "name"));
  if (status.contains("restored")) {
    return name +
           " was restored from a backup. adopt declares that all other members are lost,\n"
           "and begins a new cluster. Changes since the backup are lost, and keys that were "
           "deleted\n"
           "since are back. If any member is left, type starling invite there, and\n"
           "starling join --keep-data INVITATION here.\n"
           "All join tokens of the backup are revoked: see starling cluster token create.\n"
           "The new cluster has no voters: see starling policy voters plan.";
  }
  if (is_true(status, "in_first_sync")) {
    return name +
           " has not finished its first sync. adopt declares that the records it has\n"
           "so far are all that is left. Applications will miss the other keys, also on hosts "
           "that\n"
           "copy from this one. Do this only if every member that was ready is lost for good.";
  }
  return name + " is behind (complete up to: " + instant_text(text_field(status, "completeness")) +
         "; horizon: " + instant_text(text_field(status, "horizon")) +
         ").\n"
         "adopt declares that this node holds all the data that is left. From then on it\n"
         "sends its old records to the other members:\n"
         "  - A key that others deleted while this node was away comes back on every member,\n"
         "    if they have purged its tombstone and this node still holds the key.\n"
         "  - Writes of other members that never reached this node are given up as lost.\n"
         "Do this only if no current member is left and none will return. Otherwise wait:\n"
         "once this node has caught up with all members, it becomes current by itself.";
}

}

Outcome<Exit> run(const Adopt& command, Context context) {
  auto asked = ask_for_object(context.access, {"STARLING", "STATUS"});
  if (!asked) return std::unexpected(asked.error());
  const auto& status = asked->object;
  auto& output = context.output;
  bool was_behind = false;
  if (!is_true(status, "current") || status.contains("restored") ||
      is_true(status, "in_first_sync")) {
    output.note(warning_of(status));
    const auto meant = agreed(command.has_yes, "That cannot be undone.", "starling node adopt");
    if (!meant) return std::unexpected(meant.error());
    if (!*meant) return Exit::no;
    const auto adopted = asked->client.ask({"STARLING", "ADOPT", "YES"});
    if (!adopted) return std::unexpected(adopted.error());
    const auto result = parse_json(adopted->text);
    was_behind = result.is_object() && is_true(result, "adopted");
  }
  const auto name = text_field(status, "name");
  if (output.is_json()) {
    output.line(Json{{"type", "adopt"}, {"name", name}, {"adopted", was_behind}}.dump());
  } else if (was_behind) {
    output.line(escaped(name) + " is current from now on: its data counts as complete");
    output.next("starling check --all --within 30s");
  } else {
    output.line("nothing to do: " + escaped(name) + " is current");
  }
  return Exit::yes;
}

}
