#include "sim/agreement.h"

#include <algorithm>
#include <format>
#include <set>

#include "core/key.h"
#include "crdt/stub.h"

namespace starling::sim {
namespace {

std::optional<std::string> what_differs(const node::Status& one, const node::Status& first,
                                        std::size_t members, const Apart& apart) {
  const auto say = [&](const char* what) { return std::optional{one.name + " " + what}; };
  if (!one.is_running() || !one.root) return say("has no root yet");
  if (one.roster_hash != first.roster_hash) return say("has another roster");
  if (one.roster_members != members) {
    return std::format("{} knows {} members, not {}", one.name, one.roster_members, members);
  }
  if (one.horizon != first.horizon) return say("has another horizon");
  if (!one.is_current) return say("is behind");
  if (!one.is_ready()) return one.name + " is not ready: " + one.why_not_ready();
  if (one.cut != first.cut) return say("is at another cut");
  if (one.root != first.root) return say("has another root");
  for (const auto& member : one.members) {
    const bool is_seen =
        member.state == membership::MemberState::alive &&
        (member.is_linked || member.is_distant || apart.contains({one.name, member.name}));
    const bool is_gone = member.state == membership::MemberState::left;
    if (!member.is_self && !is_seen && !is_gone)
      return say(("does not see " + member.name).c_str());
  }
  return std::nullopt;
}

// The keys whose expired value some host has dropped, or has never received.
std::set<core::Bytes> stubbed_keys(const std::vector<HostState>& all, core::Hlc now) {
  std::set<core::Bytes> keys;
  for (const auto& one : all) {
    for (const auto& [key, record] : one.contents) {
      const bool may_be_stub = core::is_element(key) || record.head.is_expired(now.ms());
      if (may_be_stub && crdt::is_stub(key, record)) keys.insert(key);
    }
  }
  return keys;
}

Contents comparable(Contents contents, core::Hlc horizon, const std::set<core::Bytes>& stubbed) {
  std::erase_if(contents,
                [&](const auto& entry) { return has_passed(horizon, entry.second.head); });
  for (auto& [key, record] : contents) {
    if (stubbed.contains(key)) record.value = {};
  }
  return contents;
}

}

std::optional<std::string> what_differs(const std::vector<node::Status>& all, std::size_t members,
                                        const Apart& apart) {
  if (all.size() != members) return std::format("{} of {} hosts are up", all.size(), members);
  for (const auto& one : all) {
    if (auto difference = what_differs(one, all.front(), members, apart)) return difference;
  }
  return std::nullopt;
}

std::optional<std::string> what_differs(const std::vector<HostState>& all, std::size_t members,
                                        const Apart& apart) {
  std::vector<node::Status> statuses;
  for (const auto& one : all) statuses.push_back(one.status);
  if (auto difference = what_differs(statuses, members, apart)) return difference;
  const auto horizon = statuses.front().horizon;
  const auto now = std::ranges::min_element(statuses, {}, &node::Status::hlc)->hlc;
  const auto stubbed = stubbed_keys(all, now);
  const auto expected = comparable(all.front().contents, horizon, stubbed);
  for (const auto& [status, contents] : all) {
    if (comparable(contents, horizon, stubbed) != expected)
      return status.name + " holds different records";
  }
  return std::nullopt;
}

Violations check_rest(const node::Status& status) {
  if (status.pending_calls == 0 && status.unsynced_bytes == 0) return {};
  return {{Invariant::quiet, std::format("{}: {} calls pending, {} bytes unsynced", status.name,
                                         status.pending_calls, status.unsynced_bytes)}};
}

Violations check_comparison(const std::optional<diff::Summary>& summary) {
  if (!summary) return {{Invariant::comparison, "no answer"}};
  if (!summary->failure.empty()) return {{Invariant::comparison, summary->failure}};
  if (summary->is_equal()) return {};
  return {{Invariant::comparison, "finds differences between equal hosts"}};
}

Violations check_roster(std::size_t host, std::size_t before, std::size_t after) {
  if (after >= before) return {};
  return {{Invariant::roster_survives,
           std::format("host {} knew {} members, and knows {}", host, before, after)}};
}

Violations check_wire(const std::string& what, const std::string& failure) {
  if (failure.empty()) return {};
  return {{Invariant::wire, what + ": " + failure}};
}

}
