// members: the members of the cluster. Of a large one: counts, and the members with a problem.

#include "api/members.h"

#include <fmt/core.h>
#include <fnmatch.h>

#include <algorithm>
#include <map>

#include "api/json.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/client/roster.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct Members {
  bool lists_all = false;  // Otherwise a large cluster shows only the members with a problem.
  std::string state{};     // Filters; an empty one matches every member.
  std::string site{};
  std::string name{};  // A pattern, as in a shell.
  bool is_verbose = false;
};

// More rows do not fit on a screen.
constexpr std::size_t members_listed_max = 30;
// The table without --verbose, which is about 100 characters wide.
constexpr std::size_t brief_member_columns = 7;

// "X25519MLKEM768, ML-DSA-65"; empty without a link.
std::string protection_of(const Member& member) {
  return member.key_exchange.empty() ? "" : escaped(member.key_exchange + ", " + member.signature);
}

// For scripts: numbers without units, times in milliseconds, empty fields for unknown values.
std::vector<std::string> plain_row_of(const Member& member) {
  const auto number_of = [](const auto& value) { return value ? std::to_string(*value) : ""; };
  const auto& traffic = member.traffic;
  return {escaped(member.name),
          escaped(member.id),
          escaped(member.state.text),
          escaped(member.address),
          member.self      ? "self"
          : member.linked  ? "up"
          : member.distant ? "none"
                           : "down",
          member.frozen ? "frozen" : "repairs",
          member.differs    ? "differs"
          : member.outdated ? "not compared"
          : member.equal_at ? "equal"
                            : "",
          number_of(member.equal_at),
          number_of(member.heard_ago_ms),
          number_of(member.offset_ms),
          protection_of(member),
          escaped(member.invited_by.value_or("")),
          escaped(member.site),
          member.metered.value_or(false) ? "metered" : "",
          traffic ? std::to_string(traffic->bytes_in) : "",
          traffic ? std::to_string(traffic->bytes_out) : "",
          traffic ? number_of(traffic->monthly_bytes) : ""};
}

// The name of the member that has invited this one, while it is a member itself.
std::string inviter_of(const Member& member, const Roster& roster) {
  if (!member.invited_by) return "–";
  const auto* const inviter = roster.find(*member.invited_by);
  return escaped(inviter == nullptr ? *member.invited_by : inviter->name);
}

std::string link_of(const Member& member) {
  if (member.self) return "–";
  if (member.linked) {
    return std::string{member.metered.value_or(false) ? "up, metered" : "up"} +
           (member.udp_blocked ? ", UDP blocked" : "");
  }
  if (member.tcp_blocked) return "down, TCP blocked";
  if (member.distant && member.is_alive()) return "indirect";
  return "down";
}

std::string clock_offset_text(std::int64_t ms) {
  if (std::abs(ms) < 10'000) return std::to_string(ms) + " ms";
  return (ms < 0 ? "-" : "") + age_text(Milliseconds{std::abs(ms)});
}

std::vector<std::string> member_row(const Member& member, const Roster& roster) {
  const auto shown = [](const auto& value, auto&& text_of) {
    return value ? text_of(*value) : std::string{"–"};
  };
  auto state = escaped(member.state.text) + (member.frozen ? ", frozen" : "");
  if (member.role == api::MemberRole::hub) state += ", hub";
  if (member.role == api::MemberRole::temporary_hub) state += ", temporary hub";
  for (const auto& problem : member.problems) {
    using enum api::MemberProblem;
    if (member.has(disk_full) && (problem == disk_low || problem == refuses_writes)) continue;
    // These have their own places in the row.
    if (problem == frozen || problem == differs || problem == uncompared) continue;
    state += ", " + escaped(problem.text);
  }
  const auto& traffic = member.traffic;
  return {escaped(member.name) + (member.self ? " (this node)" : ""),
          state + (member.in_roster ? "" : ", not in the roster"),
          escaped(member.address),
          link_of(member),
          shown(member.heard_ago_ms,
                [](std::int64_t ms) { return age_text(Milliseconds{ms}) + " ago"; }),
          member.self       ? "–"
          : member.differs  ? "differs"
          : member.outdated ? "not compared"
          : member.equal_at ? "in sync at " + clock_text(roster.equal_at_wall_ms(member), false)
          : member.distant && member.is_alive() ? "via neighbours"
                                                : "?",
          shown(member.offset_ms, clock_offset_text),
          traffic ? size_text(traffic->bytes_in) : "–",
          traffic ? size_text(traffic->bytes_out) : "–",
          traffic ? shown(traffic->monthly_bytes, size_text) : "–",
          member.key_exchange.empty() ? (member.linked ? "none" : "–") : protection_of(member),
          inviter_of(member, roster)};
}

bool is_meant(const Member& member, const Members& command) {
  return (command.state.empty() || member.state.text == command.state) &&
         (command.site.empty() || member.site == command.site) &&
         (command.name.empty() || fnmatch(command.name.c_str(), member.name.c_str(), 0) == 0);
}

enum class Urgency { dead, suspect, differs, has_problem, left, none };
Urgency urgency_of(const Member* member) {
  if (member->state == api::MemberState::dead) return Urgency::dead;
  if (member->state == api::MemberState::suspect) return Urgency::suspect;
  if (member->state == api::MemberState::left) return Urgency::left;
  if (member->differs) return Urgency::differs;
  const bool is_fine = member->problems.empty() && !member->outdated && !member->frozen &&
                       !member->tcp_blocked && member->in_roster;
  return is_fine ? Urgency::none : Urgency::has_problem;
}

// "1,250 members: 1,246 alive, 4 dead; 1 differs; 6 are linked with this node"
std::string summary_of(const Roster& roster) {
  const auto count = [&](auto is_counted) {
    return static_cast<std::uint64_t>(std::ranges::count_if(roster.members, is_counted));
  };
  std::string states;
  for (const auto state : spellings(api::MemberState{})) {
    const auto number = count([&](const Member& member) { return member.state.text == state; });
    if (number > 0)
      states += fmt::format("{}{} {}", states.empty() ? "" : ", ", grouped(number), state);
  }
  const auto different =
      count([](const Member& member) { return urgency_of(&member) == Urgency::differs; });
  return fmt::format("{}: {}; {}{} connected to this node",
                     plural(roster.members.size(), "member", "members"), states,
                     different > 0 ? plural(different, "differs", "differ") + "; " : "",
                     plural(count(&Member::linked), "is", "are"));
}

void print_table(const std::vector<const Member*>& members, const Roster& roster, bool is_verbose,
                 Output& output) {
  std::map<std::string_view, int> namesakes;
  for (const auto& member : roster.members) ++namesakes[member.name];
  std::vector<std::vector<std::string>> rows;
  for (const auto* member : members) {
    rows.push_back(output.is_plain() ? plain_row_of(*member) : member_row(*member, roster));
    // Members with the same name can only be told apart, and forgotten, by id.
    if (namesakes[member->name] > 1 && !output.is_plain())
      rows.back().front() += "  " + escaped(member->id);
  }
  if (rows.empty()) return;
  std::vector<std::string> header{"NAME",      "STATE",     "PEER ADDRESS", "LINK",
                                  "LAST SEEN", "DATA",      "CLOCK",        "IN",
                                  "OUT",       "PER MONTH", "PROTECTION",   "INVITED BY"};
  if (!is_verbose && !output.is_plain()) {
    header.resize(brief_member_columns);
    for (auto& row : rows) row.resize(brief_member_columns);
  }
  output.table(header, rows);
}

void print_problems(std::vector<const Member*> members, const Roster& roster, bool is_verbose,
                    Output& output) {
  output.line(summary_of(roster));
  std::erase_if(members, [](const Member* member) { return urgency_of(member) == Urgency::none; });
  std::ranges::stable_sort(members, {}, urgency_of);
  const auto all = members.size();
  members.resize(std::min(all, members_listed_max));
  print_table(members, roster, is_verbose, output);
  output.line((all == 0               ? "No members have problems"
               : all > members.size() ? grouped(all - members.size()) + " more with problems"
                                      : "The other members have no problems") +
              ". To list them, use --all, --state, --site or --name");
}

Outcome<Exit> run(const Members& command, Context context) {
  const auto reply = STARLING_TRY(call<api::Members>(context.access, {"STARLING", "MEMBERS"})).line;
  const auto roster = STARLING_TRY(parse_roster(reply));
  auto& output = context.output;
  std::vector<const Member*> members;
  for (const auto& member : roster.members) {
    if (is_meant(member, command)) members.push_back(&member);
  }
  const bool has_filter = !(command.state + command.site + command.name).empty();
  const auto exit = members.empty() && has_filter ? Exit::no : Exit::yes;
  if (!has_filter && output.printed_json(reply)) return exit;
  if (output.is_json()) {
    auto json = api::parse_json(reply);
    json["members"] = filter_rows<Member>(
        json["members"], [&](const Member& member) { return is_meant(member, command); });
    output.line(api::dump(json));
    return exit;
  }
  const bool lists_all =
      command.lists_all || has_filter || output.is_plain() || members.size() <= members_listed_max;
  lists_all ? print_table(members, roster, command.is_verbose, output)
            : print_problems(members, roster, command.is_verbose, output);
  if (exit == Exit::no)
    output.note("no match among " + plural(roster.members.size(), "member", "members"));
  for (const auto& peer : roster.refused_peers) output.note("no link to " + refusal_text(peer));
  const auto different = std::ranges::find_if(members, &Member::differs);
  if (different != members.end()) output.next(diff_command(**different));
  return exit;
}

}

Command declare_members() {
  Command command{"members", "List the members, and whether each is in sync with this node", R"(
  starling members
  starling members --name 'shop-*' --state dead
  starling members --plain | cut -f 1,2  # all members, for scripts

The state "left" means that the daemon shut down cleanly. That host is still a member.

With more than 30 members, only totals and members with problems are shown by default. With
--verbose, IN and OUT count the traffic since this node started. PER MONTH is an estimate.
)"};
  auto& options = command.runs<Members>(run);
  command.add("--all", options.lists_all, "List every member, even in a large cluster");
  auto& state = command.add("--state STATE", options.state, "Only members in this state");
  state.choices = {"alive", "suspect", "dead", "left"};
  command.add("--site SITE", options.site, "Only members at this site");
  command.add("--name PATTERN", options.name, "Only members whose name matches this pattern");
  command.add("-v,--verbose", options.is_verbose,
              "Also show traffic, link encryption and who invited each member");
  return command;
}

}
