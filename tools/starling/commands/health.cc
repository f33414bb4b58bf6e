// health: reports by its exit code whether a node is ready.

#include "api/json.h"
#include "api/monitor.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

// For supervisors: prints nothing on stdout, and the reason for exit code 1 on stderr.
Outcome<Exit> run(const Health& command, Context context) {
  if (command.specification) return health_by_rules(command, context);
  const auto monitor =
      STARLING_TRY(call<api::Monitor>(context.access, {"STARLING", "MONITOR", "PASSIVE"}));
  const auto is_problem = [](const api::Finding& one) { return one.level != api::Level::ok; };
  for (const auto& finding : monitor.findings) {
    if (is_problem(finding))
      context.output.note(targeted(escaped(finding.text) + "; " + escaped(finding.fix)));
  }
  if (context.output.is_json()) {
    const auto problems =
        filter_rows<api::Finding>(api::parse_json(monitor.line)["findings"], is_problem);
    context.output.line(
        api::dump({{"type", "health"}, {"ready", monitor.node.ready}, {"findings", problems}}));
  }
  return monitor.node.ready ? Exit::yes : Exit::no;
}

}

Command declare_health() {
  Command command{"health", "Test whether this node is ready for clients; for probes and scripts",
                  R"(
  starling health && echo ready
  starling health --spec          # does the node comply with all specifications?
  starling health --spec --in 1h  # is it expected to comply in an hour?
  starling health --spec EDGE_SYNC_SPEC_V2

Exits with 0 if the node is ready, 1 if it is not, and 2 if it does not respond within 0.8
seconds (or --timeout). Other problems are printed, but do not affect the exit code. A ready
node may still differ from other members: use starling check to compare data, and
starling doctor to troubleshoot.

With --spec, exits with 1 if a specification is violated, and otherwise with 2 if a result is
incomplete or the node does not follow the newest version.
)"};
  auto& options = command.runs<Health>(run);
  command.add("--spec [ID]", options.specification,
              "Test compliance instead; see starling policy spec");
  auto& ahead = command.add("--in TIME", options.is_ahead, "Use the forecast for this far ahead");
  ahead.choices = {"1h"};
  ahead.needs = {"--spec"};
  command.prepare = [](Invocation& invocation) -> Outcome<void> {
    // A node that keeps a supervisor waiting is not healthy.
    if (!invocation.has_timeout) invocation.access.timeout = Milliseconds{800};
    return {};
  };
  return command;
}

}
