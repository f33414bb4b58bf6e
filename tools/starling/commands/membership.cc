// leave, forget, rotate-key, meet and clock: change the roster, or this node's key, links or time.

#include "api/membership.h"

#include <fmt/core.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <iostream>
#include <thread>

#include "api/json.h"
#include "api/satellites.h"
#include "api/status.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/client/roster.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct Leave {
  Milliseconds timeout{};
  bool is_sure = false;
};

struct Forget {
  std::string member;
  bool is_sure = false;
  bool is_expulsion = false;  // Also if the member is alive.
};

struct FollowClock {
  std::string member;
  bool is_sure = false;
};

// Asks on a terminal; a script must pass --yes.
Outcome<void> ask_first(bool is_sure, const std::string& what, const std::string& again) {
  if (is_sure) return {};
  if (isatty(STDIN_FILENO) == 0) return failure(what + " cannot be undone", again + " --yes");
  std::cerr << what << " cannot be undone. Continue? [y/N] ";
  std::string answer;
  std::getline(std::cin, answer);
  if (answer == "y" || answer == "yes") return {};
  return failure("not confirmed; nothing was changed", again + " --yes");
}

// Whether spokes would lose their only path to the other members.
bool is_last_hub(const Roster& roster, const Member& self) {
  if (self.role != api::MemberRole::hub) return false;
  std::size_t others = 0;
  bool has_spoke = false;
  for (const auto& member : roster.members) {
    if (member.self || !member.in_roster) continue;
    if (member.is_alive() && member.role == api::MemberRole::hub) return false;
    ++others;
    if (member.role == api::MemberRole::spoke) has_spoke = true;
    if (member.role == api::MemberRole::temporary_hub) has_spoke = true;
  }
  return has_spoke && others > 1;
}

// Other hubs do not help an absent host if they have joined or moved since its last contact.
void warn_about_absent_hosts(Context context, const api::Status& status, const Member& self) {
  if (!status.absent || status.absent->empty()) return;
  // No other site dials these.
  if (self.role == api::MemberRole::spoke || self.role == api::MemberRole::temporary_hub) return;
  context.output.note(fmt::format(
      "warning: starling status lists {}. A host that can reach no other member that it knows "
      "will not rejoin until you run starling cluster meet ADDRESS on it; see \"Remove a running "
      "host\" in the manual",
      plural(status.absent->size(), "absent host", "absent hosts")));
}

// An upstream's address may be a DNS name or that of a router, so links count as evidence, too.
bool is_known_upstream(const Member& member, const api::ListedScope& scope,
                       const api::SatelliteList& list) {
  if (std::ranges::contains(scope.upstreams, member.address)) return true;
  return std::ranges::any_of(list.satellites, [&](const api::ListedSatellite& satellite) {
    return satellite.scope == scope.name && satellite.member == member.name;
  });
}

// Such an address may lead to any member.
bool has_unknown_upstream(const api::ListedScope& scope, const Roster& roster) {
  return std::ranges::any_of(scope.upstreams, [&](const std::string& address) {
    return std::ranges::none_of(roster.members, [&](const Member& member) {
      return member.in_roster && member.address == address;
    });
  });
}

// Whatever their scope says now: they know only the upstreams that it had at their last contact.
void warn_about_away_satellites(Context context, const api::SatelliteList& list) {
  const auto away = std::ranges::count_if(list.satellites, [](const api::ListedSatellite& one) {
    return one.state == api::Presence::away;
  });
  if (away == 0) return;
  context.output.note(fmt::format(
      "warning: starling satellites list shows {} as away. A satellite that knows only this node's "
      "address is cut off when this daemon stops; see \"Remove a running host\" in the manual",
      plural(static_cast<std::uint64_t>(away), "satellite", "satellites")));
}

// A node of release 0.4 refuses these requests.
void warn_if_upstream(Context context, Client& client, const Roster& roster, const Member& self) {
  const auto scopes = call<api::ScopeList>(client, {"STARLING", "SATELLITES", "SCOPES"});
  if (!scopes || scopes->scopes.empty()) return;
  const auto list = call<api::SatelliteList>(client, {"STARLING", "SATELLITES", "LIST"});
  if (!list) return;
  warn_about_away_satellites(context, *list);
  for (const auto& scope : scopes->scopes) {
    if (scope.satellites == 0) continue;
    const bool is_known = is_known_upstream(self, scope, *list);
    if (!is_known && !has_unknown_upstream(scope, roster)) continue;
    const auto can_take_over = [&](const Member& member) {
      return !member.self && member.is_alive() && is_known_upstream(member, scope, *list);
    };
    if (std::ranges::any_of(roster.members, can_take_over)) continue;
    context.output.note(fmt::format(
        "warning: this node {} be the only upstream of scope {} that is running. Without it, {} "
        "{} be cut off; see \"Remove a running host\" in the manual",
        is_known ? "seems to" : "may", escaped(scope.name),
        plural(scope.satellites, "satellite", "satellites"), is_known ? "would" : "could"));
  }
}

// Warns about the hosts that depend on this node. Errors are left to the leave itself to report.
void warn_before_leave(Context context) {
  auto client = Client::connect(context.access);
  if (!client) return;
  const auto status = call<api::Status>(*client, {"STARLING", "STATUS"});
  if (!status || status->satellite || status->removed.value_or(false)) return;
  const auto roster = ask_roster(*client);
  const auto* const self = roster ? roster->self() : nullptr;
  if (self == nullptr) return;
  if (is_last_hub(*roster, *self)) {
    context.output.note(
        "warning: this node is the only running hub. Without it, members behind NAT cannot reach "
        "other sites; see \"Remove a running host\" in the manual");
  }
  warn_about_absent_hosts(context, *status, *self);
  warn_if_upstream(context, *client, *roster, *self);
}

// Begins the leave, and shows its progress. Returns the node's last report.
Outcome<Received<api::LeaveProgress>> await_leave(const Leave& command, Context context) {
  using namespace std::chrono_literals;
  constexpr auto removal_timeout = 10s;
  auto client = STARLING_TRY(Client::connect(context.access));
  const auto began = std::chrono::steady_clock::now();
  auto note_at = began + 1s;
  std::optional<std::uint64_t> sent_before;
  for (auto argument = std::to_string(command.timeout.count());; argument = "STATUS") {
    auto report = STARLING_TRY(call<api::LeaveProgress>(client, {"STARLING", "LEAVE", argument}));
    if (report.state.text.empty()) return cannot_parse("the node's reply to STARLING LEAVE");
    const auto now = std::chrono::steady_clock::now();
    const bool awaits_removal = report.state == api::LeaveState::awaiting_removal &&
                                now < began + command.timeout + removal_timeout;
    if (report.state != api::LeaveState::handing_over && !awaits_removal) return report;
    const auto sent = report.records_sent;
    if (!sent_before) sent_before = sent;
    if (now >= note_at) {
      note_at = now + 5s;
      context.output.note(
          fmt::format("{} ({} records sent)", escaped(report.text), sent - *sent_before));
    }
    std::this_thread::sleep_for(100ms);
  }
}

Outcome<Exit> run(const Leave& command, Context context) {
  warn_before_leave(context);
  STARLING_TRY(ask_first(command.is_sure, "leaving the cluster", "starling cluster leave"));
  const auto report = STARLING_TRY(await_leave(command, context));
  const auto text = escaped(report.text);
  auto& output = context.output;
  if (output.is_json()) output.line(report.line);
  const auto status = call<api::Status>(context.access, {"STARLING", "STATUS"});
  const auto satellite = status ? status->satellite : std::nullopt;
  if (report.state == api::LeaveState::awaiting_removal && satellite) {
    return failure(text,
                   "starling cluster leave --yes to keep waiting; or run this on a member: "
                   "starling satellites remove " +
                       escaped(satellite->name));
  }
  if (report.state == api::LeaveState::awaiting_removal) {
    return failure(text,
                   "starling cluster leave --yes to keep waiting; or stop this node and run this "
                   "on another member: starling cluster forget " +
                       escaped(report.id));
  }
  if (!output.is_json()) output.line(text);
  if (report.state == api::LeaveState::removed) {
    output.next(satellite ? "stop starlingd, and delete its data directory"
                          : "stop starlingd. You can delete its data directory, but keep the one "
                            "on the host that took over, which may hold the only copy. To make "
                            "this host a satellite instead, run starling join INVITATION");
    return Exit::yes;
  }
  if (report.accepts_writes) output.note("the node is accepting writes");
  output.next("starling doctor");
  return Exit::no;
}

// A node of release 0.4 refuses the request.
void warn_about_satellites(Context context) {
  const auto list = call<api::ScopeList>(context.access, {"STARLING", "SATELLITES", "SCOPES"});
  if (!list || list->scopes.empty()) return;
  context.output.note(
      "all invitations for satellites were revoked, but that member may have changed scopes or "
      "admitted satellites, and can pose as their upstream. Check starling satellites scopes; then "
      "remove each host in starling satellites list, and invite your own again with --name");
}

// The old writes of a forgotten id go to a rescue list, whichever host brings them (KI-536).
void warn_before_forget(Context context, const std::string& member) {
  const auto status = call<api::Status>(context.access, {"STARLING", "STATUS"});
  if (!status || !status->absent) return;
  const auto others = std::ranges::count_if(*status->absent, [&](const api::AbsentHost& host) {
    return host.name != member && host.id != member;
  });
  if (others == 0) return;
  context.output.note(fmt::format(
      "warning: starling status lists {}. If one shares a site with {}, let it return first; "
      "otherwise the deletes that only this site has seen can be undone",
      plural(static_cast<std::uint64_t>(others), "other absent host", "other absent hosts"),
      escaped(member)));
}

Outcome<Exit> run(const Forget& command, Context context) {
  if (!command.is_expulsion) warn_before_forget(context, command.member);
  const auto again = "starling cluster forget " + escaped(command.member) +
                     (command.is_expulsion ? " --expel" : "");
  STARLING_TRY(ask_first(command.is_sure, "forgetting a member", again));
  std::vector<std::string> words{"STARLING", "FORGET", command.member};
  if (command.is_expulsion) words.emplace_back("EXPEL");
  const auto exit = carry_out(context, words, "forget", "starling members", command.member);
  if (exit && command.is_expulsion) warn_about_satellites(context);
  return exit;
}

Outcome<Exit> rotate_key(Context context) {
  return carry_out(context, {"STARLING", "ROTATEKEY"}, "rotate-key", "starling members");
}

Outcome<Exit> meet_member(const std::string& address, Context context) {
  return carry_out(context, {"STARLING", "MEET", address}, "meet", "starling members");
}

Outcome<Exit> run(const FollowClock& command, Context context) {
  const auto again = "starling node clock follow " + shell_word(command.member);
  const auto* const what =
      "changing this node's time can expire keys or move writes to the rescue list, and";
  STARLING_TRY(ask_first(command.is_sure, what, again));
  return carry_out(context, {"STARLING", "CLOCK", "FOLLOW", command.member}, "clock",
                   "starling doctor");
}

Command declare_clock_follow() {
  Command command{"follow", "Set this node's time to that of another member", R"(
  starling node clock follow edge-a --yes  # run on the node whose time is wrong

If the member is ahead, this node's time jumps forward and keys expire accordingly. If the
member is behind, this node restarts and discards its history. If it has written or replicated
while ahead, it also takes a new id and sets aside its future-dated writes; see
starling conflicts rescue list. The host's system clock is never changed.
)"};
  auto& options = command.runs<FollowClock>(run);
  command.add("MEMBER", options.member, "The name or id of a member with the correct time");
  command.add_yes(options.is_sure);
  return command;
}

}

Exit show_done(Context context, const std::string& text, const char* type,
               const std::string& argument, const char* next) {
  if (context.output.is_json()) {
    context.output.line(api::dump({{"type", type}, {"argument", argument}, {"text", text}}));
  } else {
    context.output.line(escaped(text));
    context.output.next(next);
  }
  return Exit::yes;
}

Outcome<Exit> carry_out(Context context, const std::vector<std::string>& words, const char* type,
                        const char* next, const std::optional<std::string>& argument) {
  const auto reply = ask(context.access, words);
  if (!reply) {
    auto failed = reply.error();
    if (failed.remedy.empty()) failed.remedy = next;
    return std::unexpected(std::move(failed));
  }
  return show_done(context, reply->text, type, argument.value_or(words.back()), next);
}

Command declare_leave() {
  Command command{"leave", "Hand over this node's data and remove the node from the cluster", R"(
  starling cluster leave --yes
  starling cluster leave --yes --timeout 10m  # for a large backlog on a slow link

The node stops accepting writes, waits until a remaining member has all its data, and then
leaves. Ctrl-C does not cancel the attempt. After exit code 0, you can stop the node and delete
its data directory. Exit code 1 means that it did not leave and accepts writes again.

A satellite uploads its backlog first. From then on, only its local databases accept writes.

To remove a host that is no longer running, use starling cluster forget on another member.
)"};
  auto& options = command.runs<Leave>(run);
  auto& timeout =
      command.add("--timeout TIME", options.timeout, "How long to wait for the handover");
  timeout.default_value = "60s";
  command.add_yes(options.is_sure);
  return command;
}

Command declare_forget() {
  Command command{"forget",
                  "Permanently remove another member, so that the cluster stops waiting for it", R"(
  starling cluster forget edge-d --yes
  starling cluster forget 0f3a5b7c9d1e2f40 --yes  # by id, if two members share a name
  starling cluster forget edge-x --expel --yes    # a stolen or cloned host that is still running

All links to the member are closed. To let it return with the writes that it made in the
meantime, run starling invite here, and starling join --keep-data INVITATION on that host.
)"};
  auto& options = command.runs<Forget>(run);
  command.add("NODE", options.member, "The member's name, id or peer address");
  command.add("--expel", options.is_expulsion,
              "Remove the member even if it is alive, and revoke all join tokens. Hosts that this "
              "node has not heard of are also removed, so use a member that is up to date");
  command.add_yes(options.is_sure);
  return command;
}

Command declare_rotate_key() {
  Command command{"rotate-key", "Replace the key that this node uses to prove its identity", R"(
  starling node rotate-key

The node keeps its id, links and data, and clients are not affected. Its unused invitations
become invalid.
)"};
  command.run = rotate_key;
  return command;
}

Command declare_meet() {
  Command command{"meet", "Connect to a member at a new address", R"(
  starling cluster meet 10.0.0.4:7381

If members cannot find each other after their addresses changed, run this on each host with the
current address of one member. It changes nothing else.
)"};
  auto& address = command.runs<std::string>(meet_member);
  command.add("ADDRESS", address, "The member's peer address, as HOST:PORT");
  command.add("--yes", "Ignored; scripts for older releases pass it").is_hidden = true;
  return command;
}

Command declare_clock() {
  Command command{"clock", "Recover from a large time difference between nodes", R"(
  starling node clock follow edge-a  # run on the node whose time is wrong

Nodes that stay more than a minute apart do not converge. Correct the system clocks first,
which is usually enough. Use follow only if starling doctor does not tell you to wait, or if
the wait is too long.
)"};
  command.subcommands = {declare_clock_follow()};
  return command;
}

}
