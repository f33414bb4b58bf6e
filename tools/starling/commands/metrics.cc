// metrics: lists the metrics of a node, with their meanings.

#include "tools/starling/client/ask.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct Metrics {
  std::string word;  // Only metrics whose name contains it.
};

Outcome<Exit> run(const Metrics& command, Context context) {
  const auto asked = STARLING_TRY(ask_for_object(context.access, {"STARLING", "METRICS"}));
  std::vector<std::vector<std::string>> rows;
  Json chosen = Json::array();
  for (const auto& metric : part(asked.object, "figures")) {
    const auto name = escaped(text_field(metric, "name"));
    if (!metric.contains("value") || !name.contains(command.word)) continue;
    const auto& value = metric["value"];
    const auto shown =
        value.is_null() ? std::string{context.output.is_plain() ? "" : "–"} : value.dump();
    const auto label = escaped(text_field(metric, "label"));
    rows.push_back(
        {name, shown, escaped(text_field(metric, "help")) + (label.empty() ? "" : " " + label)});
    chosen.push_back(metric);
  }
  if (context.output.is_json()) {
    context.output.line(Json{{"type", "figures"}, {"figures", std::move(chosen)}}.dump());
  } else if (!rows.empty()) {
    context.output.table({"NAME", "VALUE", "MEANING"}, rows);
  }
  if (!rows.empty()) return Exit::yes;
  context.output.note("no metric has \"" + escaped(command.word) + "\" in its name");
  return Exit::no;
}

}

Command declare_metrics() {
  Command command{"metrics", "List this node's metrics and explain them", R"(
  starling node metrics
  starling node metrics horizon               # metrics with "horizon" in their name
  starling node metrics --plain | cut -f 1,2  # names and values, for scripts

Durations are in milliseconds. Prometheus can read the same metrics from /metrics.
)"};
  auto& options = command.runs<Metrics>(run);
  command.add("[WORD]", options.word, "Only metrics whose name contains this word");
  return command;
}

}
