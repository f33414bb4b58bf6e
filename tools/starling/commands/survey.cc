// survey: asks all members for some metrics, and shows their range and the members at its bad end.

#include <algorithm>

#include "tools/starling/client/ask.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

constexpr std::size_t named_max = 8;

struct Surveyed {
  const char* field;
  const char* title;
  bool is_less_worse;
  std::string (*text_of)(std::uint64_t);
};

constexpr Surveyed surveyed[] = {
    {"keys", "keys", true, grouped},
    {"tombstones", "tombstones", false, grouped},
    {"conflicts_last_hour", "conflicts, last hour", false, grouped},
    {"disk_used_percent", "disk used", false,
     [](std::uint64_t used) { return grouped(used) + " %"; }},
    {"record_lag_p99_ms", "replication lag, p99", false,
     [](std::uint64_t ms) { return took_text(Milliseconds{ms}); }},
    {"uptime_ms", "uptime", true, [](std::uint64_t ms) { return age_text(Milliseconds{ms}); }},
};

// "a, b, c and 5 more"
std::string some_names(const std::vector<const Json*>& members) {
  std::string text;
  for (std::size_t at = 0; at < std::min(named_max, members.size()); ++at) {
    text += (at > 0 ? ", " : "") + shortened(text_field(*members[at], "name"), origin_columns_max);
  }
  if (members.size() > named_max) text += " and " + grouped(members.size() - named_max) + " more";
  return text;
}

// Names the members that are worse than the median.
std::vector<std::string> range_of(const Surveyed& metric, std::vector<const Json*> members) {
  std::erase_if(members, [&](const Json* member) { return part(*member, metric.field).is_null(); });
  if (members.empty()) return {metric.title, "–", "–", "–", "–"};
  const auto value_of = [&](const Json* member) { return number_field(*member, metric.field); };
  std::ranges::stable_sort(
      members, [&](auto a, auto b) { return metric.is_less_worse ? a < b : a > b; }, value_of);
  const auto [least, most] = std::ranges::minmax(members, {}, value_of);
  const auto median = value_of(members[members.size() / 2]);
  members.erase(std::ranges::find(members, median, value_of), members.end());
  members.resize(std::min(members.size(), named_max));
  return {metric.title, metric.text_of(value_of(least)), metric.text_of(median),
          metric.text_of(value_of(most)), members.empty() ? "–" : some_names(members)};
}

void print_for_scripts(const std::vector<const Json*>& members, Output& output) {
  std::vector<std::vector<std::string>> rows;
  for (const auto* member : members) {
    auto& row = rows.emplace_back(
        std::vector{escaped(text_field(*member, "name")), escaped(text_field(*member, "id"))});
    for (const auto& metric : surveyed) {
      const auto& value = part(*member, metric.field);
      row.push_back(value.is_number() ? value.dump() : "");
    }
  }
  output.table({}, rows);
}

Outcome<Exit> show_survey(Context context) {
  const auto asked = STARLING_TRY(ask_for_object(context.access, {"STARLING", "SURVEY"}));
  std::vector<const Json*> answered;
  std::vector<const Json*> silent;
  for (const auto& member : part(asked.object, "members")) {
    (is_true(member, "answered") ? answered : silent).push_back(&member);
  }
  if (answered.empty()) return cannot_parse("the node's reply to STARLING SURVEY");
  for (auto* members : {&answered, &silent}) {
    std::ranges::sort(*members, {}, [](const Json* one) { return text_field(*one, "name"); });
  }
  auto& output = context.output;
  if (output.is_json()) {
    output.line(asked.text);
  } else if (output.is_plain()) {
    print_for_scripts(answered, output);
  } else {
    output.line(grouped(answered.size()) + " of " +
                plural(answered.size() + silent.size(), "member", "members") + " responded");
    std::vector<std::vector<std::string>> rows;
    for (const auto& metric : surveyed) rows.push_back(range_of(metric, answered));
    output.table({"METRIC", "MIN", "MEDIAN", "MAX", "WORST FIRST"}, rows);
  }
  if (silent.empty()) return Exit::yes;
  output.note("no response from " + some_names(silent));
  output.next("starling members");
  return Exit::no;
}

}

Command declare_survey() {
  Command command{"survey", "Collect key counts, disk usage, lag and uptime from all members", R"(
  starling cluster survey          # minimum, median, maximum and the worst members
  starling cluster survey --plain  # one row per member that responded

The node waits up to 3 seconds for responses, and caches them for 5 seconds. The columns of
--plain are name, id, keys, tombstones, conflicts, disk %, lag in ms and uptime in ms.

Exits with 1 if a member did not respond.
)"};
  command.run = show_survey;
  return command;
}

}
