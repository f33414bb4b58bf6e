// adopt: declares the data of a node complete. That can bring back deleted keys, so it asks first.

#include "tools/starling/client/ask.h"
#include "tools/starling/client/consent.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct Adopt {
  bool has_yes = false;
};

// "12:04:00", or "none" for the zero stamp.
std::string instant_text(const std::string& stamp) {
  const auto ms = milliseconds_of_stamp(stamp).value_or(0);
  return ms == 0 ? "none" : clock_text(ms, false);
}

std::string warning_of(const Json& status) {
  const auto name = escaped(text_field(status, "name"));
  if (status.contains("restored")) {
    return name +
           " was restored from a backup. Adopting it declares all other members lost\n"
           "and starts a new cluster. Changes made since the backup are lost, and keys deleted\n"
           "since then come back. If any member still exists, run starling invite there and\n"
           "starling join --keep-data INVITATION here instead.\n"
           "All join tokens in the backup are revoked; see starling cluster token create.\n"
           "The new cluster has no voters; see starling policy voters plan.";
  }
  if (is_true(status, "in_first_sync")) {
    return name +
           " has not finished its first sync. Adopting it declares that the records received\n"
           "so far are all that is left. The other keys will be missing here and on every host\n"
           "that syncs from this one. Do this only if every member that was ready is\n"
           "permanently lost.";
  }
  return name + " is behind (complete up to: " + instant_text(text_field(status, "completeness")) +
         "; horizon: " + instant_text(text_field(status, "horizon")) +
         ").\nAdopting it declares that it holds all the remaining data. It will then send its\n"
         "old records to the other members:\n"
         "  - A key that was deleted while this node was offline comes back on every member,\n"
         "    if its tombstone has been purged and this node still has the key.\n"
         "  - Writes from other members that never reached this node are treated as lost.\n"
         "Do this only if no up-to-date member is left and none will return. Otherwise, wait:\n"
         "this node recovers automatically once it has caught up with all members.";
}

Outcome<Exit> run(const Adopt& command, Context context) {
  auto asked = STARLING_TRY(ask_for_object(context.access, {"STARLING", "STATUS"}));
  const auto& status = asked.object;
  auto& output = context.output;
  bool was_behind = false;
  if (!is_true(status, "current") || status.contains("restored") ||
      is_true(status, "in_first_sync")) {
    output.note(warning_of(status));
    const auto meant =
        STARLING_TRY(agreed(command.has_yes, "This cannot be undone.", "starling node adopt"));
    if (!meant) return Exit::no;
    const auto adopted = STARLING_TRY(asked.client.ask({"STARLING", "ADOPT", "YES"}));
    const auto result = parse_json(adopted.text);
    was_behind = result.is_object() && is_true(result, "adopted");
  }
  const auto name = text_field(status, "name");
  if (output.is_json()) {
    output.line(Json{{"type", "adopt"}, {"name", name}, {"adopted", was_behind}}.dump());
  } else if (was_behind) {
    output.line(escaped(name) + " is now up to date: its data is treated as complete");
    output.next("starling check --all --within 30s");
  } else {
    output.line("nothing to do: " + escaped(name) + " is up to date");
  }
  return Exit::yes;
}

}

Command declare_adopt() {
  Command command{"adopt", "Declare this node's data complete after losing all up-to-date members",
                  R"(
  starling status --verbose  # shows whether the node is behind or current
  starling node adopt        # explains the consequences, then asks for confirmation

A node is behind if it missed deletes whose tombstones the other members have purged. It still
receives records, but does not send its old ones. If all current members are permanently lost,
adopt declares that this node holds all the remaining data. On a current node it does nothing.

On a node restored from a backup, adopt declares all other members lost and starts a new
cluster.
)"};
  auto& options = command.runs<Adopt>(run);
  command.add_yes(options.has_yes);
  return command;
}

}
