#include "node/roster/removal_texts.h"

namespace starling::node {

std::string removal_text(const membership::Contact& member, const membership::Roster& roster) {
  const auto by = roster.forgotten_by(member.id);
  const auto* const contact = roster.find(by);
  const auto who = contact ? membership::called(*contact)
                   : by    ? core::to_text(by)
                           : "another member";
  const bool is_expelled = roster.membership_history().find(member.id)->is_expelled;
  return who + " has forgotten " + membership::called(member) +
         (is_expelled ? ", and expelled it" : "");
}

std::string invitation_text(const membership::Contact& expelled, const membership::Roster& roster) {
  constexpr std::size_t named_max = 20;
  if (expelled.invitation == 0) return {};
  std::string names;
  std::size_t count = 0;
  for (const auto& [id, member] : roster.contacts()) {
    if (member.invitation != expelled.invitation || ++count > named_max) continue;
    names += (names.empty() ? "" : ", ") + membership::called(member);
  }
  if (count > named_max) names += " and " + std::to_string(count - named_max) + " more";
  return ". Its invitation " + core::to_hex(expelled.invitation) +
         " ends when the inviting member hears of this. " +
         (count == 0 ? "No other member has used it"
                     : "These members have used it too, and stay: " + names);
}

}
