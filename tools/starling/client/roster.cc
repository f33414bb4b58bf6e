#include "tools/starling/client/roster.h"

#include <algorithm>
#include <functional>

#include "tools/starling/format/fields.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

template <typename Number>
std::optional<Number> number_in(const Json& object, const char* name) {
  const auto& value = part(object, name);
  return value.is_number_integer() ? std::optional{value.get<Number>()} : std::nullopt;
}

std::string protection_of(const Json& row) {
  const auto exchange = text_field(row, "key_exchange");
  return exchange.empty() ? "" : exchange + ", " + text_field(row, "signature");
}

std::vector<std::string> problems_in(const Json& row) {
  std::vector<std::string> problems;
  for (const auto& problem : part(row, "problems")) {
    if (problem.is_string()) problems.push_back(problem.get<std::string>());
  }
  return problems;
}

Member member_of(const Json& row) {
  const auto& traffic = part(row, "traffic");
  return {.id = text_field(row, "id"),
          .name = text_field(row, "name"),
          .address = text_field(row, "address"),
          .state = text_field(row, "state"),
          .is_self = is_true(row, "self"),
          .is_in_roster = !row.contains("in_roster") || is_true(row, "in_roster"),
          .is_linked = is_true(row, "linked"),
          .is_udp_blocked = is_true(row, "udp_blocked"),
          .is_tcp_blocked = is_true(row, "tcp_blocked"),
          .is_frozen = is_true(row, "frozen"),
          .protection = protection_of(row),
          .inviter = text_field(row, "invited_by"),
          .differs = is_true(row, "differs"),
          .is_outdated = is_true(row, "outdated"),
          .heard_ago_ms = number_in<std::uint64_t>(row, "heard_ago_ms"),
          .equal_at = number_in<std::uint64_t>(row, "equal_at"),
          .offset_ms = number_in<std::int64_t>(row, "offset_ms"),
          .release = text_field(row, "release"),
          .site = text_field(row, "site"),
          .role = text_field(row, "role"),
          .is_distant = is_true(row, "distant"),
          .problems = problems_in(row),
          .is_metered = is_true(row, "metered"),
          .bytes_in = number_in<std::uint64_t>(traffic, "bytes_in"),
          .bytes_out = number_in<std::uint64_t>(traffic, "bytes_out"),
          .monthly_bytes = number_in<std::uint64_t>(traffic, "monthly_bytes")};
}

// "; it is frozen; it has a full disk"
std::string known_causes(const Member& member, const std::string& subject) {
  const auto disk = disk_problem(member);
  return (member.is_frozen ? "; " + subject + " is frozen" : "") +
         (disk.empty() ? "" : "; " + subject + " " + disk);
}

// Why `member` does not count as equal at `cut`; empty if it does.
std::string why_not_equal(const Member& member, std::uint64_t cut, const std::string& own_causes) {
  const auto causes = known_causes(member, "it") + own_causes;
  const bool is_proven = member.equal_at && *member.equal_at >= cut;
  // Probes get lost on a full link.
  if (is_proven && (member.state == "alive" || member.state == "suspect")) return "";
  if (member.state != "alive") {
    const auto heard = member.heard_ago_ms
                           ? "last seen " + age_text(Milliseconds{*member.heard_ago_ms}) + " ago"
                           : std::string{"not seen since this node started"};
    return (member.state == "left" ? "stopped" : member.state) + ": " + heard;
  }
  if (!member.equal_at) {
    return (member.differs ? "differs, never seen in sync" : "not compared yet") + causes;
  }
  return (member.differs ? "differs, last in sync at " : "comparison pending, last in sync at ") +
         clock_text(member.equal_at_wall_ms(), false) + causes;
}

std::string next_step_for(const Member& member) {
  if (member.state == "left")
    return "systemctl start starlingd, on that host; if it is already running: starling doctor";
  return member.state == "alive" ? diff_command(member) : "starling doctor";
}

}

std::string diff_command(const Member& member) {
  if (!member.is_linked && !member.is_distant) return "starling doctor";
  return "starling diff " + escaped(member.name);
}

std::string disk_problem(const Member& member) {
  if (std::ranges::contains(member.problems, "disk full")) return "has a full disk";
  return std::ranges::contains(member.problems, "low on disk space") ? "is low on disk space" : "";
}

const Member* Roster::self() const {
  const auto found = std::ranges::find_if(members, &Member::is_self);
  return found == members.end() ? nullptr : &*found;
}

const Member* Roster::find(std::string_view text) const {
  const auto found = std::ranges::find_if(
      members, [text](const Member& member) { return member.is_called(text); });
  return found == members.end() ? nullptr : &*found;
}

Outcome<Roster> parse_roster(const std::string& json) {
  const auto object = parse_json(json);
  if (!object.is_object() || !object.contains("members") || !object["members"].is_array()) {
    return cannot_parse("the node's list of members");
  }
  Roster roster;
  roster.is_in_first_sync = is_true(object, "in_first_sync");
  roster.cut = number_in<std::uint64_t>(object, "cut").value_or(0);
  const auto lead_ms = number_in<std::int64_t>(object, "clock_lead_ms").value_or(0);
  for (const auto& row : object["members"]) {
    if (!row.is_object()) continue;
    roster.members.push_back(member_of(row));
    roster.members.back().clock_lead_ms = lead_ms;
  }
  return roster;
}

Outcome<Roster> ask_roster(Client& client) {
  const auto reply = STARLING_TRY(client.ask({"STARLING", "MEMBERS"}));
  return parse_roster(reply.text);
}

Verdict judge(const Roster& roster, std::uint64_t cut, bool is_whole_roster) {
  // A member that has not answered yet is least likely to be the cause.
  std::vector<std::reference_wrapper<const Member>> members{roster.members.begin(),
                                                            roster.members.end()};
  std::ranges::stable_sort(members, {}, [](const Member& member) {
    return member.is_frozen ? 0 : member.differs || member.state != "alive" ? 1 : 2;
  });
  const auto* const self = roster.self();
  const auto own_causes = self == nullptr ? "" : known_causes(*self, "this node");
  Verdict verdict;
  for (const Member& member : members) {
    auto why = member.is_self ? "" : why_not_equal(member, cut, own_causes);
    // This is usually the old id of a host that has rejoined.
    const bool has_namesake = !why.empty() && member.state != "alive" &&
                              std::ranges::count(roster.members, member.name, &Member::name) > 1;
    if (has_namesake)
      why += "; its id is " + escaped(member.id) + ", and another member has the same name";
    if (!is_whole_roster && member.state != "alive" && !member.is_self) {
      verdict.ignored.push_back({member.name, why});
      continue;
    }
    ++verdict.members;
    if (!why.empty()) {
      verdict.doubts.push_back(
          {member.name, why, has_namesake ? "starling doctor" : next_step_for(member)});
      continue;
    }
    ++verdict.equal;
    if (!member.is_self) {
      verdict.cut = std::min(verdict.cut.value_or(*member.equal_at), *member.equal_at);
    }
  }
  return verdict;
}

std::uint64_t cut_after(std::uint64_t ms) { return ms / 1000 + 1; }

}
