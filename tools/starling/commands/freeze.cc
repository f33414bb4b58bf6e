// freeze and thaw: stop and resume replication on one node.

#include "api/json.h"
#include "tools/starling/client/roster.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct Freeze {
  bool is_on = true;  // False: thaw.
};

Outcome<Exit> run(const Freeze& command, Context context) {
  auto client = STARLING_TRY(Client::connect(context.access));
  STARLING_TRY(client.ask({"STARLING", command.is_on ? "FREEZE" : "THAW"}));
  const auto roster = STARLING_TRY(ask_roster(client));
  const auto* const self = roster.self();
  const auto name = self != nullptr ? escaped(self->name) : "this node";
  if (context.output.is_json()) {
    context.output.line(api::dump({{"type", command.is_on ? "freeze" : "thaw"},
                                   {"name", self != nullptr ? self->name : ""},
                                   {"frozen", command.is_on}}));
  } else if (command.is_on) {
    context.output.line(name +
                        " is frozen: replication and repair are paused, even across restarts; "
                        "reads, writes and diff still work");
    context.output.next("starling node thaw");
  } else {
    context.output.line(name + " has resumed replication");
    context.output.next("starling check --all --within 30s");
  }
  return Exit::yes;
}

}

Command declare_freeze() {
  Command command{"freeze", "Pause replication on this node", R"(
  starling node freeze

Reads, writes and diff keep working. The node stays frozen, even across restarts, until you run
starling node thaw.
)"};
  auto& options = command.runs<Freeze>(run);
  options.is_on = true;
  return command;
}

Command declare_thaw() {
  Command command{"thaw", "Resume replication on a frozen node", R"(
  starling node thaw
)"};
  auto& options = command.runs<Freeze>(run);
  options.is_on = false;
  return command;
}

}
