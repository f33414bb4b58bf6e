// members: the members of the cluster. Of a large one: counts, and the members with a problem.

#include <fnmatch.h>

#include <algorithm>
#include <map>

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

// For scripts: numbers without units, times in milliseconds, empty fields for unknown values.
std::vector<std::string> plain_row_of(const Member& member) {
  const auto number_of = [](const auto& value) { return value ? std::to_string(*value) : ""; };
  return {escaped(member.name),
          member.id,
          escaped(member.state),
          escaped(member.address),
          member.is_self      ? "self"
          : member.is_linked  ? "up"
          : member.is_distant ? "none"
                              : "down",
          member.is_frozen ? "frozen" : "repairs",
          member.differs       ? "differs"
          : member.is_outdated ? "not compared"
          : member.equal_at    ? "equal"
                               : "",
          number_of(member.equal_at),
          number_of(member.heard_ago_ms),
          number_of(member.offset_ms),
          escaped(member.protection),
          member.inviter,
          escaped(member.site),
          member.is_metered ? "metered" : "",
          number_of(member.bytes_in),
          number_of(member.bytes_out),
          number_of(member.monthly_bytes)};
}

// The name of the member that has invited this one, while it is a member itself.
std::string inviter_of(const Member& member, const Roster& roster) {
  if (member.inviter.empty()) return "–";
  const auto* const inviter = roster.find(member.inviter);
  return inviter == nullptr ? member.inviter : escaped(inviter->name);
}

std::string link_of(const Member& member) {
  if (member.is_self) return "–";
  if (member.is_linked) {
    return std::string{member.is_metered ? "up, metered" : "up"} +
           (member.is_udp_blocked ? ", UDP blocked" : "");
  }
  if (member.is_tcp_blocked) return "down, TCP blocked";
  if (member.is_distant && member.state == "alive") return "indirect";
  return "down";
}

std::string clock_offset_text(std::int64_t ms) {
  if (std::abs(ms) < 10'000) return std::to_string(ms) + " ms";
  return (ms < 0 ? "-" : "") + age_text(Milliseconds{std::abs(ms)});
}

std::vector<std::string> row_of(const Member& member, const Roster& roster) {
  const auto shown = [](const auto& value, auto&& text_of) {
    return value ? text_of(*value) : std::string{"–"};
  };
  auto state = escaped(member.state) + (member.is_frozen ? ", frozen" : "");
  if (member.role == "hub") state += ", hub";
  const bool is_disk_full = std::ranges::contains(member.problems, "disk full");
  for (const auto& problem : member.problems) {
    if (is_disk_full && (problem == "low on disk space" || problem == "refuses writes")) continue;
    // These have their own places in the row.
    if (problem != "frozen" && !problem.ends_with("its neighbours"))
      state += ", " + escaped(problem);
  }
  return {
      escaped(member.name) + (member.is_self ? " (this node)" : ""),
      state + (member.is_in_roster ? "" : ", not in the roster"),
      escaped(member.address),
      link_of(member),
      shown(member.heard_ago_ms,
            [](std::uint64_t ms) { return age_text(Milliseconds{ms}) + " ago"; }),
      member.is_self       ? "–"
      : member.differs     ? "differs"
      : member.is_outdated ? "not compared"
      : member.equal_at    ? "in sync at " + clock_text(member.equal_at_wall_ms(), false)
      : member.is_distant && member.state == "alive" ? "via neighbours"
                                                     : "?",
      shown(member.offset_ms, clock_offset_text),
      shown(member.bytes_in, size_text),
      shown(member.bytes_out, size_text),
      shown(member.monthly_bytes, size_text),
      member.protection.empty() ? (member.is_linked ? "none" : "–") : escaped(member.protection),
      inviter_of(member, roster)};
}

bool is_meant(const Member& member, const Members& command) {
  return (command.state.empty() || member.state == command.state) &&
         (command.site.empty() || member.site == command.site) &&
         (command.name.empty() || fnmatch(command.name.c_str(), member.name.c_str(), 0) == 0);
}

enum class Urgency { dead, suspect, differs, has_problem, left, none };
Urgency urgency_of(const Member* member) {
  if (member->state == "dead") return Urgency::dead;
  if (member->state == "suspect") return Urgency::suspect;
  if (member->state == "left") return Urgency::left;
  if (member->differs) return Urgency::differs;
  const bool is_fine = member->problems.empty() && !member->is_outdated && !member->is_frozen &&
                       !member->is_tcp_blocked && member->is_in_roster;
  return is_fine ? Urgency::none : Urgency::has_problem;
}

// "1,250 members: 1,246 alive, 4 dead; 1 differs; 6 are linked with this node"
std::string summary_of(const Roster& roster) {
  const auto count = [&](auto is_counted) {
    return static_cast<std::uint64_t>(std::ranges::count_if(roster.members, is_counted));
  };
  std::string states;
  for (const auto* state : {"alive", "suspect", "dead", "left"}) {
    const auto number = count([&](const Member& member) { return member.state == state; });
    if (number > 0) states += (states.empty() ? "" : ", ") + grouped(number) + " " + state;
  }
  const auto different =
      count([](const Member& member) { return urgency_of(&member) == Urgency::differs; });
  return plural(roster.members.size(), "member", "members") + ": " + states + "; " +
         (different > 0 ? plural(different, "differs", "differ") + "; " : "") +
         plural(count(&Member::is_linked), "is", "are") + " connected to this node";
}

void print_table(const std::vector<const Member*>& members, const Roster& roster, bool is_verbose,
                 Output& output) {
  std::map<std::string_view, int> namesakes;
  for (const auto& member : roster.members) ++namesakes[member.name];
  std::vector<std::vector<std::string>> rows;
  for (const auto* member : members) {
    rows.push_back(output.is_plain() ? plain_row_of(*member) : row_of(*member, roster));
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
  auto asked = STARLING_TRY(ask_for_object(context.access, {"STARLING", "MEMBERS"}));
  const auto roster = STARLING_TRY(parse_roster(asked.text));
  auto& output = context.output;
  std::vector<const Member*> members;
  for (const auto& member : roster.members) {
    if (is_meant(member, command)) members.push_back(&member);
  }
  const bool has_filter = !(command.state + command.site + command.name).empty();
  const auto exit = members.empty() && has_filter ? Exit::no : Exit::yes;
  if (output.is_json() && !has_filter) {
    output.line(asked.text);
    return exit;
  }
  if (output.is_json()) {
    auto& rows = asked.object["members"].get_ref<Json::array_t&>();
    std::erase_if(rows, [&](const Json& row) {
      return !std::ranges::contains(members, text_field(row, "id"), &Member::id);
    });
    output.line(asked.object.dump(-1, ' ', false, Json::error_handler_t::replace));
    return exit;
  }
  const bool lists_all =
      command.lists_all || has_filter || output.is_plain() || members.size() <= members_listed_max;
  lists_all ? print_table(members, roster, command.is_verbose, output)
            : print_problems(members, roster, command.is_verbose, output);
  if (exit == Exit::no)
    output.note("no match among " + plural(roster.members.size(), "member", "members"));
  for (const auto& peer : refused_peers(asked.object)) output.note("no link to " + peer);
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
