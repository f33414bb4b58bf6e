// metrics: lists the metrics of a node, with their meanings.

#include <variant>

#include "api/json.h"
#include "api/status.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

// Lists only the metrics whose name contains `word`.
Outcome<Exit> list_metrics(const std::string& word, Context context) {
  const auto list = STARLING_TRY(call<api::MetricList>(context.access, {"STARLING", "METRICS"}));
  const auto is_chosen = [&](const api::DescribedMetric& metric) {
    return escaped(metric.name).contains(word);
  };
  const auto* const unknown = context.output.is_plain() ? "" : "–";
  std::vector<std::vector<std::string>> rows;
  for (const auto& metric : list.figures) {
    if (!is_chosen(metric)) continue;
    const bool is_unknown = std::holds_alternative<std::monostate>(metric.value);
    rows.push_back({escaped(metric.name), is_unknown ? unknown : api::to_line(metric.value),
                    escaped(metric.help + (metric.label.empty() ? "" : " " + metric.label))});
  }
  if (context.output.is_json()) {
    const auto chosen =
        filter_rows<api::DescribedMetric>(api::parse_json(list.line)["figures"], is_chosen);
    context.output.line(api::dump({{"type", "figures"}, {"figures", chosen}}));
  } else if (!rows.empty()) {
    context.output.table({"NAME", "VALUE", "MEANING"}, rows);
  }
  if (!rows.empty()) return Exit::yes;
  context.output.note("no metric has \"" + escaped(word) + "\" in its name");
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
  auto& word = command.runs<std::string>(list_metrics);
  command.add("[WORD]", word, "Only metrics whose name contains this word");
  return command;
}

}
