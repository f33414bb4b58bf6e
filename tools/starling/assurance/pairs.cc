// pairs, pairs plan: ask all members for their partners and their coherence. Nothing is changed.

#include <fmt/core.h>

#include <algorithm>
#include <cmath>
#include <map>

#include "api/json.h"
#include "api/members.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/client/roster.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

constexpr std::size_t pair_problems_shown_max = 20;

struct PairedMember {
  std::string name;
  std::string id;
  std::optional<api::Verbatim<api::SurveyedPair>> metrics;  // None: it has not answered.
  std::string problem;

  bool has_partner() const { return metrics && metrics->partner; }
};

// Empty: the member has the best kind of partner that it can have.
std::string pairing_problem(const api::SurveyAnswer& answer, const api::Member& member) {
  const auto& metrics = answer.pairs;
  if (!metrics) return "did not respond; see starling members";
  if (!metrics->partner) {
    return member.frozen
               ? "no partner: it is frozen; run starling node thaw on it"
               : "no partner: no connected member can accept its writes; run starling doctor on it";
  }
  if (member.site.empty() || metrics->other_site) return "";
  return "same site only: allow it to reach the peer port of a host outside the site " +
         member.site;
}

Outcome<std::vector<PairedMember>> survey_pairs(const Access& access) {
  auto client = STARLING_TRY(Client::connect(access));
  const auto survey = STARLING_TRY(call<api::Survey>(client, {"STARLING", "SURVEY"}));
  const auto roster = STARLING_TRY(ask_roster(client));
  std::vector<PairedMember> members;
  for (const auto& one : survey.members) {
    const auto* const known = roster.find(one.id);
    members.push_back({one.name, one.id, one.answer.pairs,
                       pairing_problem(one.answer, known != nullptr ? *known : api::Member{})});
  }
  std::ranges::stable_sort(members, {}, &PairedMember::name);
  if (members.empty()) return cannot_parse("the node's reply to STARLING SURVEY");
  return members;
}

api::Json pairs_json(const std::vector<PairedMember>& members) {
  auto rows = api::Json::array();
  for (const auto& [name, id, metrics, problem] : members) {
    const auto pairs = metrics ? api::parse_json(metrics->json) : api::Json();
    rows.push_back({{"name", name}, {"id", id}, {"pairs", pairs}, {"problem", problem}});
  }
  return rows;
}

std::vector<std::string> pair_row(const PairedMember& member, bool is_plain) {
  const auto name = escaped(member.name);
  if (!member.metrics && is_plain) return {name, "", "", "", "", ""};
  if (!member.metrics) return {name, "?", "?", "?", "?"};
  const auto& metrics = *member.metrics;
  const auto& share = metrics.coherence;
  if (is_plain) {
    return {name,
            escaped(metrics.partner.value_or("")),
            share ? api::dump(*share) : "",
            std::to_string(metrics.times_alone),
            std::to_string(metrics.alone_ms),
            std::to_string(metrics.answered_alone)};
  }
  const auto times = metrics.times_alone;
  const auto alone_for = age_text(Milliseconds{metrics.alone_ms});
  // Rounded down: 100 % means that no write was late.
  return {name, escaped(metrics.partner.value_or("none")),
          share ? share_text(std::floor(*share * 1000) / 1000) : "no writes",
          times == 0 ? "never" : plural(times, "time", "times") + ", " + alone_for,
          grouped(metrics.answered_alone)};
}

// Members without a partner come first.
std::vector<std::string> pair_problems(const std::vector<PairedMember>& members) {
  std::vector<std::string> lines;
  for (const bool has_partner : {false, true}) {
    for (const auto& member : members) {
      if (member.problem.empty() || member.has_partner() != has_partner) continue;
      lines.push_back(escaped(member.name + "  " + member.problem));
    }
  }
  if (const auto all = lines.size(); all > pair_problems_shown_max) {
    lines.resize(pair_problems_shown_max);
    lines.push_back("and " + grouped(all - pair_problems_shown_max) +
                    " more (use --json to list all)");
  }
  return lines;
}

Outcome<Exit> list_pairs(Context context) {
  const auto members = STARLING_TRY(survey_pairs(context.access));
  auto& output = context.output;
  if (output.is_json()) {
    output.line(api::Json{{"type", "pairs"}, {"members", pairs_json(members)}}.dump());
  } else {
    std::vector<std::vector<std::string>> rows;
    for (const auto& member : members) rows.push_back(pair_row(member, output.is_plain()));
    output.table({"MEMBER", "PARTNER", "COHERENCE", "ALONE, 24 H", "ACKED ALONE"}, rows);
    for (const auto& line : pair_problems(members)) output.note(line);
  }
  return std::ranges::all_of(members, &PairedMember::has_partner) ? Exit::yes : Exit::no;
}

// "; hq-1 serves the most, 12"; empty if no member has a partner.
std::string busiest_partner(const std::vector<PairedMember>& members) {
  std::map<std::string, std::uint64_t> served;
  for (const auto& member : members) {
    if (member.has_partner()) ++served[*member.metrics->partner];
  }
  if (served.empty()) return "";
  const auto most =
      std::ranges::max_element(served, {}, [](const auto& one) { return one.second; });
  return "; " + escaped(most->first) + " is the busiest partner, serving " + grouped(most->second);
}

Outcome<Exit> plan_pairs(const std::optional<std::size_t>& count, Context context) {
  const auto members = STARLING_TRY(survey_pairs(context.access));
  auto& output = context.output;
  std::size_t paired = 0;
  std::size_t remote = 0;
  for (const auto& member : members) {
    if (member.has_partner()) ++paired;
    if (member.metrics && member.metrics->other_site) ++remote;
  }
  const auto needed = count ? 2 * *count : members.size();
  const bool is_enough = paired >= needed;
  if (output.is_json()) {
    const api::Json plan{{"type", "pairs_plan"},    {"with_partner", paired},
                         {"at_other_site", remote}, {"needed", needed},
                         {"enough", is_enough},     {"members", pairs_json(members)}};
    output.line(plan.dump());
  } else {
    auto text = fmt::format("{} of {} a partner, {} at another site{}", grouped(paired),
                            plural(members.size(), "member has", "members have"), grouped(remote),
                            busiest_partner(members));
    if (count) {
      text += (is_enough ? ". That is enough for " : ". That is not enough for ") +
              plural(*count, "pair", "pairs");
      if (!is_enough) text += ": " + grouped(needed) + " members need a partner";
    }
    output.line(text);
    for (const auto& line : pair_problems(members)) output.line(line);
    if (members.size() < std::max<std::size_t>(needed, 2)) output.next("starling invite");
  }
  return is_enough ? Exit::yes : Exit::no;
}

Command declare_pairs_list() {
  Command command{"list", "List each member's partner, with statistics for the last 24 hours", R"(
  starling cluster pairs list

Coherence is the share of writes that reached a second node in time. Exits with 1 unless every
member is known to have a partner.
)"};
  command.run = list_pairs;
  return command;
}

Command declare_pairs_plan() {
  Command command{"plan", "Show which members have no partner, and how to fix that", R"(
  starling cluster pairs plan
  starling cluster pairs plan --count 500  # require 1,000 members with a partner

Exits with 1 if too few members have a partner. Without --count, every member needs one.
)"};
  auto& count = command.runs<std::optional<std::size_t>>(plan_pairs);
  command.add("--count N", count, "The number of pairs required").range = {1, 1'000'000};
  return command;
}

}

Command declare_pairs() {
  Command command{"pairs", "Show the partner that holds a second copy of each member's writes", R"(
  starling cluster pairs
  starling cluster pairs plan

Members choose their partners automatically, so these commands change nothing. A write waits for
the second node only if you set ack = "2" under [resp].
)"};
  command.subcommands = {declare_pairs_list(), declare_pairs_plan()};
  command.has_default = true;
  return command;
}

}
