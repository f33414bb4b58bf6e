// adopt: declares the data of a node complete. That can bring back deleted keys, so it asks first.

#include <fmt/core.h>

#include "api/json.h"
#include "api/status.h"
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

std::string warning_of(const api::Status& status) {
  const auto name = escaped(status.name);
  if (status.satellite) {
    return fmt::format(
        "{} is waiting for the member {}, which may have newer keys under its write prefixes.\n"
        "Adopting makes it download what its upstream has now. When that member returns, the\n"
        "keys that only it had are deleted or overwritten.",
        name, escaped(status.satellite->uploads->lagging_member.value_or("")));
  }
  if (status.restored) {
    return name +
           " was restored from a backup. Adopting it declares all other members lost\n"
           "and starts a new cluster. Changes made since the backup are lost, and keys deleted\n"
           "since then come back. If any member still exists, run starling invite there and\n"
           "starling join --keep-data INVITATION here instead.\n"
           "All join tokens in the backup are revoked; see starling cluster token create.\n"
           "Satellites that were removed since the backup are admitted again, and those that were\n"
           "admitted since are unknown; check starling satellites list.\n"
           "The new cluster has no voters; see starling policy voters plan.";
  }
  if (status.in_first_sync) {
    return name +
           " has not finished its first sync. Adopting it declares that the records received\n"
           "so far are all that is left. The other keys will be missing here and on every host\n"
           "that syncs from this one. Do this only if every member that was ready is\n"
           "permanently lost.";
  }
  return fmt::format(
      "{} is behind (complete up to: {}; horizon: {}).\n"
      "Adopting it declares that it holds all the remaining data. It will then send its\n"
      "old records to the other members:\n"
      "  - A key that was deleted while this node was offline comes back on every member,\n"
      "    if its tombstone has been purged and this node still has the key.\n"
      "  - Writes from other members that never reached this node are treated as lost.\n"
      "Do this only if no up-to-date member is left and none will return. Otherwise, wait:\n"
      "this node recovers automatically once it has caught up with all members.",
      name, instant_text(status.completeness), instant_text(status.horizon));
}

Outcome<Exit> run(const Adopt& command, Context context) {
  auto client = STARLING_TRY(Client::connect(context.access));
  const auto status = STARLING_TRY(call<api::Status>(client, {"STARLING", "STATUS"}));
  auto& output = context.output;
  const auto& satellite = status.satellite;
  if (satellite && !(satellite->uploads && satellite->uploads->lagging_member)) {
    return failure("this host is a satellite, and is not waiting for a member's data",
                   "starling doctor");
  }
  bool was_behind = false;
  if (satellite || !status.current || status.restored || status.in_first_sync) {
    output.note(warning_of(status));
    const auto meant =
        STARLING_TRY(agreed(command.has_yes, "This cannot be undone.", "starling node adopt"));
    if (!meant) return Exit::no;
    const auto reply = STARLING_TRY(client.ask({"STARLING", "ADOPT", "YES"}));
    was_behind = api::parse<api::Adopted>(reply.text).value_or(api::Adopted{}).adopted;
  }
  if (output.is_json()) {
    output.line(api::dump({{"type", "adopt"}, {"name", status.name}, {"adopted", was_behind}}));
  } else if (satellite) {
    output.line(escaped(status.name) + " is downloading its write prefixes");
    output.next("starling check");
  } else if (was_behind) {
    output.line(escaped(status.name) + " is now up to date: its data is treated as complete");
    output.next("starling check --all --within 30s");
  } else {
    output.line("nothing to do: " + escaped(status.name) + " is up to date");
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

On a satellite that replaces another one, adopt ends the wait for a member that is offline.
)"};
  auto& options = command.runs<Adopt>(run);
  command.add_yes(options.has_yes);
  return command;
}

}
