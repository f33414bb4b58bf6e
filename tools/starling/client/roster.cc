#include "tools/starling/client/roster.h"

#include <algorithm>
#include <functional>

#include "api/json.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

// A running member dials a lost neighbour at least every 15 s (transport/limits.h).
constexpr Milliseconds reconnect_time{20'000};

// "; it is frozen; it has a full disk"
std::string known_causes(const Member& member, const std::string& subject) {
  const auto disk = disk_problem(member);
  return (member.frozen ? "; " + subject + " is frozen" : "") +
         (disk.empty() ? "" : "; " + subject + " " + disk);
}

// Why `member` does not count as equal at `cut`; empty if it does.
std::string why_not_equal(const Member& member, const Roster& roster, std::uint64_t cut,
                          const std::string& own_causes) {
  const auto causes = known_causes(member, "it") + own_causes;
  const bool is_proven = member.equal_at && *member.equal_at >= cut;
  // Probes get lost on a full link.
  if (is_proven && (member.is_alive() || member.state == api::MemberState::suspect)) return "";
  if (!member.is_alive()) {
    const auto heard = member.heard_ago_ms
                           ? "last seen " + age_text(Milliseconds{*member.heard_ago_ms}) + " ago"
                           : std::string{"not seen since this node started"};
    return (member.state == api::MemberState::left ? "stopped" : escaped(member.state.text)) +
           ": " + heard;
  }
  if (!member.equal_at) {
    return (member.differs ? "differs, never seen in sync" : "not compared yet") + causes;
  }
  return (member.differs ? "differs, last in sync at " : "comparison pending, last in sync at ") +
         clock_text(roster.equal_at_wall_ms(member), false) + causes;
}

bool can_be_compared(const Member& member) { return member.linked || member.distant; }

std::string next_step_for(const Member& member) {
  if (member.state == api::MemberState::left)
    return "systemctl start starlingd, on that host; if it is already running: starling doctor";
  return member.is_alive() ? diff_command(member) : "starling doctor";
}

bool is_spoke(const Roster& roster) {
  using enum api::MemberRole;
  const auto* const self = roster.self();
  return self != nullptr && (self->role == spoke || self->role == temporary_hub);
}

// Members at a spoke's own site do not show that the site's line works. An office, on the other
// hand, is alone whenever its shops are closed.
bool may_be_cut_off(const Roster& roster) {
  return is_spoke(roster) && std::ranges::none_of(roster.members, [](const Member& member) {
           return member.is_alive() && member.role == api::MemberRole::hub;
         });
}

// Why a member that is not alive may be running nevertheless; empty if nothing suggests that.
std::string why_not_offline(const Member& member, const Roster& roster, Milliseconds uptime) {
  if (may_be_cut_off(roster)) return "this node may be the one that is cut off";
  if (!is_gone(member)) return "it may just be slow";
  if (std::ranges::contains(roster.refused_peers, member.name, &api::RefusedPeer::name))
    return "a connection with it was refused recently";
  // A node that has just started takes every member for dead. A spoke learns better from its hub.
  const bool is_unheard = member.state == api::MemberState::dead && !member.heard_ago_ms;
  if (is_unheard && uptime < reconnect_time && !is_spoke(roster)) return "it may still reconnect";
  return "";
}

}

bool is_gone(const Member& member) {
  return member.state == api::MemberState::dead || member.state == api::MemberState::left;
}

std::string diff_command(const Member& member) {
  if (!can_be_compared(member)) return "starling doctor";
  return "starling diff " + escaped(member.name);
}

std::string disk_problem(const Member& member) {
  if (member.has(api::MemberProblem::disk_full)) return "has a full disk";
  return member.has(api::MemberProblem::disk_low) ? "is low on disk space" : "";
}

const Member* Roster::self() const {
  const auto found = std::ranges::find_if(members, &Member::self);
  return found == members.end() ? nullptr : &*found;
}

const Member* Roster::find(std::string_view text) const {
  const auto found = std::ranges::find_if(
      members, [text](const Member& member) { return member.is_called(text); });
  return found == members.end() ? nullptr : &*found;
}

Outcome<Roster> parse_roster(const std::string& json) {
  auto object = api::parse_json(json);
  // A node that is starting lists no members, so a missing list must not read as an empty one.
  if (!object.is_object() || !object["members"].is_array())
    return cannot_parse("the node's list of members");
  return *api::decode<Roster>(object);
}

Outcome<Roster> ask_roster(Client& client) {
  const auto reply = STARLING_TRY(client.ask({"STARLING", "MEMBERS"}));
  return parse_roster(reply.text);
}

Verdict judge(const Roster& roster, std::uint64_t cut, Scope scope, Milliseconds uptime) {
  // A member that has not answered yet is least likely to be the cause.
  std::vector<std::reference_wrapper<const Member>> members{roster.members.begin(),
                                                            roster.members.end()};
  std::ranges::stable_sort(members, {}, [](const Member& member) {
    return member.frozen ? 0 : member.differs || !member.is_alive() ? 1 : 2;
  });
  const auto* const self = roster.self();
  const auto own_causes = self == nullptr ? "" : known_causes(*self, "this node");
  Verdict verdict;
  for (const Member& member : members) {
    auto why = member.self ? "" : why_not_equal(member, roster, cut, own_causes);
    // This is usually the old id of a host that has rejoined.
    const bool has_namesake = !why.empty() && !member.is_alive() &&
                              std::ranges::count(roster.members, member.name, &Member::name) > 1;
    if (has_namesake)
      why += "; its id is " + escaped(member.id) + ", and another member has the same name";
    if (scope != Scope::all && !member.is_alive() && !member.self) {
      const auto reason = scope == Scope::alive ? "" : why_not_offline(member, roster, uptime);
      if (reason.empty()) {
        verdict.ignored.push_back({member.name, why});
        continue;
      }
      if (!why.empty()) why += "; not skipped, because " + reason;
    }
    ++verdict.members;
    if (!why.empty()) {
      verdict.doubts.push_back({member.name, why,
                                has_namesake ? "starling doctor" : next_step_for(member),
                                !has_namesake && member.is_alive() && can_be_compared(member)});
      continue;
    }
    ++verdict.equal;
    if (!member.self) {
      verdict.cut = std::min(verdict.cut.value_or(*member.equal_at), *member.equal_at);
    }
  }
  return verdict;
}

std::uint64_t cut_after(std::uint64_t ms) { return ms / 1000 + 1; }

}
