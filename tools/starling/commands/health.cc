// health: reports by its exit code whether a node is ready.

#include "tools/starling/client/ask.h"
#include "tools/starling/commands/invocation.h"
#include "tools/starling/format/text.h"

namespace starling::cli {

// For supervisors: prints nothing on stdout, and the reason for exit code 1 on stderr.
Outcome<Exit> run(const Health& command, Context context) {
  if (command.specification) return health_by_rules(command, context);
  const auto asked = ask_for_object(context.access, {"STARLING", "MONITOR"});
  if (!asked) return std::unexpected(asked.error());
  const bool is_ready = is_true(part(asked->object, "node"), "ready");
  auto reasons = Json::array();
  for (const auto& finding : part(asked->object, "findings")) {
    if (text_field(finding, "level") == "ok") continue;
    reasons.push_back(finding);
    context.output.note(escaped(text_field(finding, "text")) + "; " +
                        escaped(text_field(finding, "fix")));
  }
  if (context.output.is_json()) {
    context.output.line(Json{{"type", "health"}, {"ready", is_ready}, {"findings", reasons}}.dump(
        -1, ' ', false, Json::error_handler_t::replace));
  }
  return is_ready ? Exit::yes : Exit::no;
}

}
