#include "node/roster/removal_texts.h"

#include <fmt/core.h>

#include <chrono>
#include <ranges>
#include <utility>
#include <vector>

#include "membership/images.h"
#include "text/words.h"

namespace starling::node {
namespace {

constexpr std::size_t named_max = 20;  // Hosts in one message.

// For example, "a, b and 3 more".
std::string list_of_hosts(const std::vector<std::string>& names) {
  auto listed = text::join(names | std::views::take(named_max));
  if (names.size() > named_max) listed += fmt::format(" and {} more", names.size() - named_max);
  return listed;
}

const char* urgency_text(membership::OverdueReason reason) {
  switch (reason) {
    using enum membership::OverdueReason;
    case none:  // The caller of the roll call knew more.
    case forget_after:
      return "";
    case dead_data:
      return ", which is more than twice keep_deletes_bytes";
    case low_disk:
      return ", while a member was low on disk space";
    case full_disk:
      return ", while the disk of a member was full";
    case stuck_member:
      return ", while a member had no disk space to catch up";
    case waiting_host:
      return ", while another host was waiting for a purge in order to rejoin";
  }
  std::unreachable();
}

}

std::string removal_text(const membership::Contact& member, const membership::Roster& roster) {
  const auto by = roster.forgotten_by(member.id);
  const auto* const contact = roster.find(by);
  const auto who = contact ? membership::called(*contact)
                   : by    ? core::to_text(by)
                           : "another member";
  const auto whom = membership::called(member);
  const auto& removed = *roster.membership_history().find(member.id);
  switch (removed.reason) {
    using enum stability::RemovalReason;
    case absent:
      if (removed.returns_after != core::Hlc{}) {
        return fmt::format(
            "{} has forgotten {} for a while, because it or another member had no disk space to "
            "catch up, which blocked the purge of deleted and expired data. It will rejoin by "
            "itself after the purge",
            who, whom);
      }
      if (membership::is_superseded(roster, member))
        return fmt::format("{} has forgotten {}, whose host now has another id", who, whom);
      return fmt::format(
          "{} has forgotten {}, which had been offline for too long (see forget_after)", who, whom);
    case left:
      return whom + " has left the cluster";
    case forgotten:
      return who + " has forgotten " + whom;
    case expelled:
      return fmt::format("{} has forgotten {} and expelled it", who, whom);
  }
  std::unreachable();
}

std::string absence_text(const membership::Contact& member, const membership::Absence& absence,
                         membership::OverdueReason reason) {
  const auto hours = absence.node_time / std::chrono::hours{1};
  const auto time =
      hours < 48 ? std::to_string(hours) + " h" : std::to_string(hours / 24) + " days";
  return fmt::format(
      "{} was removed automatically: it had been offline for {} and blocked the purge of {} KiB of "
      "deleted and expired data on this node{}. It will rejoin by itself when it returns. To "
      "prevent such removals, set forget_after to \"off\"",
      membership::called(member), time, std::to_string(absence.heads / 1024), urgency_text(reason));
}

std::string unvouched_text(const std::set<core::NodeId>& ids, const membership::Roster& ours,
                           const membership::Roster& theirs) {
  std::vector<std::string> names;
  for (const auto id : ids) {
    const auto* const member = ours.contains(id) ? ours.find(id) : theirs.find(id);
    names.push_back(membership::called(*member));
  }
  return "this node is forgetting " + list_of_hosts(names) +
         ", whose key was known only to members that had not heard of an expulsion. The expelled "
         "host may have planted it. If such a host is yours, run starling invite here, then "
         "starling join --keep-data INVITATION there";
}

std::string invitation_text(const membership::Contact& expelled, const membership::Roster& roster) {
  if (expelled.invitation == 0 || roster.tokens().find(expelled.invitation) != nullptr) return {};
  std::vector<std::string> names;
  for (const auto& [id, member] : roster.contacts()) {
    if (member.invitation == expelled.invitation) names.push_back(membership::called(member));
  }
  return ". Its invitation " + core::to_hex(expelled.invitation) +
         " is revoked as soon as the inviting member learns of this. " +
         (names.empty() ? "No other member has used it"
                        : "These members have used it too, and remain in the cluster: " +
                              list_of_hosts(names));
}

// The inviter may have missed a removal, or this node may have forgotten healthy members while it
// was cut off. Only the operator knows.
std::string missed_removals_text(const membership::Roster& ours, const membership::Roster& there,
                                 core::BytesView inviter_key) {
  std::string members;
  std::string unexpelled;
  const auto add = [](std::string& list, const std::string& one) {
    list += (list.empty() ? "" : ", ") + one;
  };
  for (const auto& removed : ours.membership_history().forgotten()) {
    if (removed.reason == stability::RemovalReason::absent)
      continue;  // No operator has asked for it.
    const auto* const theirs = there.membership_history().find(removed.id);
    if (const auto* const member = there.find(removed.id)) {
      if (member->key != inviter_key) add(members, membership::called(*member));
    } else if (removed.is_expelled() && theirs != nullptr && !theirs->is_expelled()) {
      add(unexpelled, core::to_text(removed.id));
    }
  }
  std::string text;
  if (!members.empty())
    text += "The inviting member still lists hosts that this node has forgotten: " + members + ". ";
  if (!unexpelled.empty())
    text += "The inviting member does not know about the expulsion of " + unexpelled + ". ";
  if (text.empty()) return text;
  return text +
         "Use an invitation from a member that is up to date. If there is none, run starling "
         "cluster forget ID on the inviting member for each lost host. Add --expel there only if "
         "the host was stolen, because that also removes all hosts that the member does not "
         "know. ";
}

std::string image_key_text(core::NodeId id, const membership::Roster& before,
                           const membership::Roster& after) {
  if (membership::valid_image(after, id).id) {
    return ". A host starts from a copy of its data directory at each boot, so its key still "
           "admits such copies. To end that, and shut that host out, repeat this command with "
           "--expel";
  }
  core::NodeId image;
  if (const auto* const member = before.find(id)) image = member->image.id;
  for (const auto& absent : before.valid_return_keys()) {
    if (absent.id == id) image = absent.image.id;
  }
  if (!image || (!after.contains(image) && !membership::valid_image(after, image).id)) return {};
  return fmt::format(
      ". Its host can still return, because it has started from a copy of the data directory of "
      "{0}, whose key is valid. To shut out that id and all its copies, run: starling cluster "
      "forget {0} --expel",
      core::to_text(image));
}

std::string images_text(const membership::Roster& roster) {
  const auto expelled = membership::ids_of_expelled_hosts(roster);
  std::vector<std::string> names;
  for (const auto& [id, member] : roster.contacts()) {
    const auto image = membership::image_of(member).id;
    if (!roster.membership_history().is_forgotten(image) || expelled.contains(image)) continue;
    names.push_back(membership::called(member));
  }
  if (names.empty()) return {};
  return ". These members started from a copy of a data directory, whose key can still admit new "
         "ids: " +
         list_of_hosts(names);
}

std::string locked_out_text(const membership::Roster& before, const membership::Roster& after) {
  std::vector<std::string> names;
  for (const auto& absent : before.valid_return_keys()) {
    if (absent.name.empty()) continue;  // Its host has a newer id.
    if (after.return_key(absent.id).empty()) names.push_back(absent.name);
  }
  if (names.empty()) return {};
  return ". Hosts that were removed while offline now need a valid token or an invitation to "
         "rejoin: " +
         list_of_hosts(names);
}

std::string revocations_text(const membership::Roster& before) {
  std::string text;
  if (!before.valid_return_keys().empty()) {
    text =
        ". Hosts that were removed automatically can no longer rejoin on their old keys, and "
        "need an invitation or a new token";
  }
  std::string ids;
  for (const auto id : before.tokens().valid()) ids += (ids.empty() ? "" : ", ") + core::to_hex(id);
  if (ids.empty()) return text;
  return fmt::format(
      "{}. All join tokens are revoked, because an expelled host could know them: {}. Members that "
      "joined with them remain in the cluster; check them with starling cluster token list. For "
      "new hosts, run starling cluster token create > FILE and starling cluster token add FILE",
      text, ids);
}

}
