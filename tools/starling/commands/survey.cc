// survey: asks all members for some metrics, and shows their range and the members at its bad end.

#include <algorithm>
#include <optional>

#include "api/members.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

constexpr std::size_t named_max = 8;

using SurveyedMembers = std::vector<api::SurveyedMember>;

struct Surveyed {
  std::optional<std::uint64_t> api::SurveyAnswer::* field;
  const char* title;
  bool is_less_worse;
  std::string (*text_of)(std::uint64_t);
};

constexpr Surveyed surveyed[] = {
    {&api::SurveyAnswer::keys, "keys", true, grouped},
    {&api::SurveyAnswer::tombstones, "tombstones", false, grouped},
    {&api::SurveyAnswer::conflicts_last_hour, "conflicts, last hour", false, grouped},
    {&api::SurveyAnswer::disk_used_percent, "disk used", false,
     [](std::uint64_t used) { return grouped(used) + " %"; }},
    {&api::SurveyAnswer::record_lag_p99_ms, "replication lag, p99", false,
     [](std::uint64_t ms) { return took_text(Milliseconds{ms}); }},
    {&api::SurveyAnswer::uptime_ms, "uptime", true,
     [](std::uint64_t ms) { return age_text(Milliseconds{ms}); }},
};

// "a, b, c and 5 more"
std::string some_names(const SurveyedMembers& members) {
  std::string text;
  for (std::size_t at = 0; at < std::min(named_max, members.size()); ++at) {
    text += (at > 0 ? ", " : "") + shortened(members[at].name, origin_columns_max);
  }
  if (members.size() > named_max) text += " and " + grouped(members.size() - named_max) + " more";
  return text;
}

// Names the members that are worse than the median.
std::vector<std::string> range_of(const Surveyed& metric, SurveyedMembers members) {
  std::erase_if(members, [&](const auto& member) { return !(member.answer.*metric.field); });
  if (members.empty()) return {metric.title, "–", "–", "–", "–"};
  const auto value_of = [&](const auto& member) { return *(member.answer.*metric.field); };
  std::ranges::stable_sort(
      members, [&](auto a, auto b) { return metric.is_less_worse ? a < b : a > b; }, value_of);
  const auto [least, most] = std::ranges::minmax(members, {}, value_of);
  const auto median = value_of(members[members.size() / 2]);
  members.erase(std::ranges::find(members, median, value_of), members.end());
  members.resize(std::min(members.size(), named_max));
  return {metric.title, metric.text_of(value_of(least)), metric.text_of(median),
          metric.text_of(value_of(most)), members.empty() ? "–" : some_names(members)};
}

void print_for_scripts(const SurveyedMembers& members, Output& output) {
  std::vector<std::vector<std::string>> rows;
  for (const auto& member : members) {
    auto& row = rows.emplace_back(std::vector{escaped(member.name), escaped(member.id)});
    for (const auto& metric : surveyed) {
      const auto& value = member.answer.*metric.field;
      row.push_back(value ? std::to_string(*value) : "");
    }
  }
  output.table({}, rows);
}

Outcome<Exit> show_survey(Context context) {
  const auto survey = STARLING_TRY(call<api::Survey>(context.access, {"STARLING", "SURVEY"}));
  SurveyedMembers answered;
  SurveyedMembers silent;
  for (const auto& member : survey.members) (member.answered ? answered : silent).push_back(member);
  if (answered.empty()) return cannot_parse("the node's reply to STARLING SURVEY");
  for (auto* members : {&answered, &silent})
    std::ranges::sort(*members, {}, &api::SurveyedMember::name);
  auto& output = context.output;
  if (output.is_json()) {
    output.line(survey.line);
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
