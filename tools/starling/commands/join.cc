// invite and join: add a host to a cluster.

#include <fmt/core.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <optional>
#include <thread>
#include <utility>

#include "api/legacy.h"
#include "api/membership.h"
#include "api/status.h"
#include "api/votes.h"
#include "core/bytes.h"
#include "text/words.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/client/consent.h"
#include "tools/starling/client/daemon.h"
#include "tools/starling/client/roster.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/files.h"
#include "tools/starling/format/json.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct Invite {
  unsigned uses = 0;
  Milliseconds valid_for{};
  bool lists = false;
  std::optional<std::string> revoked{};  // An id, or a whole invitation.
};

struct Join {
  std::string invitation;
  bool keeps_data = false;
  bool is_forced = false;
  std::string decision{};  // The hash that --voters demands.
  bool has_yes = false;
};

constexpr Milliseconds member_timeout{30'000};
constexpr Milliseconds data_timeout{10'000};
constexpr Milliseconds wait_explained_after{3'000};
// The node waits 45 s for its inviter, and a large roster needs time on a slow link.
constexpr Milliseconds welcome_timeout{120'000};
constexpr Milliseconds try_again_after{100};
constexpr Milliseconds progress_interval{5'000};
// A member that is itself behind may need over a minute before it sends old records.
constexpr std::chrono::minutes stalled_after{3};

// Only the daemon parses invitations.
bool is_for_satellite(std::string_view invitation) {
  return core::trimmed(invitation).starts_with("sat1");
}

// The state of the node as soon as `holds` accepts it. The node may be starting.
template <typename Holds>
Outcome<api::Status> await_status(const Access& access, Milliseconds timeout, const char* otherwise,
                                  Holds holds) {
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  while (std::chrono::steady_clock::now() < deadline) {
    const auto status = call<api::Status>(access, {"STARLING", "STATUS"});
    if (status && holds(*status)) return *status;
    std::this_thread::sleep_for(try_again_after);
  }
  return failure(otherwise, "starling status, and check the starlingd log");
}

// Its hash; empty: none, or the daemon knows no votes.
std::string followed_decision(const Access& access) {
  const auto voters = call<api::Voters>(access, {"STARLING", "VOTERS"});
  return voters && voters->decision ? voters->decision->proposal.decision.hash : "";
}

// A node that has missed a change of the voters keeps the maximum TTLs of its last decision.
std::string first_sync_progress(const std::optional<api::Status>& status, const Access& access) {
  if (!status) return "the node is not responding";
  const auto sync = status->first_sync.value_or(api::FirstSync{});
  const auto progress = escaped(sync.progress);
  const bool rejects =
      api::code_or_legacy(sync.progress_code, sync.progress) == api::Reason::records_rejected;
  if (status->max_ttl.empty() || !rejects || followed_decision(access).empty()) return progress;
  return progress +
         ". If starling policy voters on a member shows a newer decision, run this here: starling "
         "policy voters trust HASH";
}

// Shows the progress of the first sync until it ends, or the node is ready without it.
Outcome<void> await_first_sync(Context context) {
  std::optional<api::Status> status;
  const auto has_ended = [&](const api::Status& now) {
    status = now;
    return now.ready || !now.in_first_sync;
  };
  std::uint64_t received = 0;
  auto received_at = std::chrono::steady_clock::now();
  while (!await_status(context.access, progress_interval, "", has_ended)) {
    const auto progress = first_sync_progress(status, context.access);
    const auto now = std::chrono::steady_clock::now();
    const auto count = status ? status->counters.exchanged_in : received;
    if (std::exchange(received, count) != count) received_at = now;
    if (now >= received_at + stalled_after) {
      return failure("this node joined, but its first sync has stalled: " + progress,
                     "starling doctor; the node keeps trying");
    }
    context.output.note("first sync: " + progress);
    status.reset();
  }
  return {};
}

bool has_equal_member(const Access& access, std::uint64_t cut) {
  auto client = Client::connect(access);
  // While somebody asks, the node asks the others for their roots.
  if (!client || !client->ask({"STARLING", "CHECK", "ANY"})) return false;
  const auto roster = ask_roster(*client);
  return roster && !roster->in_first_sync && judge(*roster, cut, Scope::alive).equal > 1;
}

Outcome<void> start_service(Context context) {
  std::array<char, 65> host{};
  if (gethostname(host.data(), host.size() - 1) != 0)
    return failure("could not determine the host name");
  Output quiet{{.is_quiet = true}};
  const Init init{.folder = "", .name = host.data(), .awaits_join = true};
  STARLING_TRY(initialise(init, {context.access, quiet}));
  if (exit_code_of({"systemctl", "enable", "--now", "starlingd"}) != 0) {
    return failure("the starlingd service failed to start", "journalctl -u starlingd");
  }
  STARLING_TRY(await_status(context.access, member_timeout,
                            "the new node did not start within 30 s",
                            [](const api::Status& status) { return status.roster_members > 0; }));
  return {};
}

// Sends STARLING JOIN, and explains a long wait.
Outcome<api::CodedText> ask_to_join(Context context, const std::vector<std::string>& words) {
  auto access = context.access;
  access.timeout += welcome_timeout;
  auto client = STARLING_TRY(Client::connect(access));
  const bool has_codes = STARLING_TRY(enable_codes(client));
  STARLING_TRY(client.send(words));
  const auto early = STARLING_TRY(client.receive_within(wait_explained_after));
  if (!early && !is_for_satellite(words[2])) {
    context.output.note(
        "the inviting member has not responded yet; waiting up to 45 s for it to connect to this "
        "node, which it will do if this address belonged to a member before");
  }
  const auto reply = STARLING_TRY(early ? Outcome<Reply>{*early} : client.receive());
  return coded_text(reply, has_codes);
}

// A FLUSHDB on a spare host would delete the keys of the whole fleet.
Outcome<bool> may_bring_deletes(const Join& command, Context context) {
  const auto status = STARLING_TRY(call<api::Status>(context.access, {"STARLING", "STATUS"}));
  const auto deletes = status.tombstones;
  const auto expired = status.expired_records;
  if (deletes + expired == 0) return true;
  context.output.note(fmt::format(
      "This node will bring {} and {} into the cluster, including any that the cluster already "
      "has.\n"
      "If you emptied this node on purpose, join without --keep-data.",
      plural(deletes, "delete", "deletes"), plural(expired, "expired record", "expired records")));
  return agreed(command.has_yes, "They will delete older values of the same keys on every member.",
                "starling join --keep-data INVITATION");
}

Outcome<Exit> list_invitations(Context context) {
  const auto list =
      STARLING_TRY(call<api::InvitationList>(context.access, {"STARLING", "INVITE", "LIST"}));
  if (context.output.printed_json(list.line)) return Exit::yes;
  std::vector<std::vector<std::string>> rows;
  for (const auto& one : list.invitations) {
    const auto hosts = escaped(text::join(one.hosts, " "));
    const auto end = static_cast<std::uint64_t>(one.expires_ms);
    rows.push_back({escaped(one.id), escaped(one.state),
                    date_text(end) + " " + clock_text(end, false), grouped(one.uses_left), hosts});
  }
  if (rows.empty()) {
    context.output.note("this node has no unexpired invitations");
  } else {
    context.output.table({"ID", "STATE", "EXPIRES (UTC)", "USES LEFT", "USED BY"}, rows);
  }
  return Exit::yes;
}

Outcome<Exit> run(const Invite& command, Context context) {
  restrict_output_file();
  if (command.lists) return list_invitations(context);
  if (command.revoked) {
    return carry_out(context, {"STARLING", "INVITE", "REVOKE", *command.revoked}, "revoke",
                     "starling invite --list");
  }
  const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(command.valid_for).count();
  const auto reply =
      STARLING_TRY(ask(context.access, {"STARLING", "INVITE", "USES", std::to_string(command.uses),
                                        "SECONDS", std::to_string(seconds)}));
  const Json result{{"type", "invite"}, {"invitation", reply.text}};
  if (context.output.printed_json(api::dump(result))) return Exit::yes;
  context.output.line(escaped(reply.text));
  if (reply.text.contains("@127.")) {
    context.output.note("other hosts cannot reach that address: set [peers] advertise");
  }
  context.output.note("run this on the new host: starling join " + escaped(reply.text));
  return Exit::yes;
}

std::optional<std::string> lagging_member(const api::Status& status) {
  return status.satellite->uploads.and_then([](auto& uploads) { return uploads.lagging_member; });
}

// Shows the progress of a satellite's first download, until it ends or has to wait for a member.
Outcome<api::Status> await_first_download(Context context, bool minds_lagging) {
  // A former member first copies the keys of its scope into a new store.
  auto status = STARLING_TRY(await_status(
      context.access, stalled_after, "this node did not become a satellite within 3 minutes",
      [](const api::Status& now) { return now.satellite.has_value(); }));
  const auto has_ended = [&](const api::Status& now) {
    if (now.satellite) status = now;
    return status.satellite->is_in_sync() || status.satellite->needs_operator ||
           (minds_lagging && lagging_member(status));
  };
  std::uint64_t stored = 0;
  auto stored_at = std::chrono::steady_clock::now();
  while (!await_status(context.access, progress_interval, "", has_ended) && !status.ready) {
    const auto now = std::chrono::steady_clock::now();
    const auto count = status.satellite->records_stored;
    if (std::exchange(stored, count) != count) stored_at = now;
    if (now >= stored_at + stalled_after) break;
    context.output.note("first download: " + escaped(status.satellite->why_not_in_sync));
  }
  if ((status.ready && !status.satellite->needs_operator) ||
      (minds_lagging && lagging_member(status)))
    return status;
  return failure("this node is a satellite, but is not receiving data: " +
                     escaped(status.satellite->why_not_in_sync),
                 "starling doctor; the node keeps trying");
}

Outcome<Exit> join_as_satellite(const Join& command, Context context) {
  if (command.is_forced || !command.decision.empty())
    return failure("a satellite cannot join with --force or --voters", "starling join INVITATION");
  std::vector<std::string> words{"STARLING", "JOIN", command.invitation};
  if (command.keeps_data) words.emplace_back("KEEPDATA");
  const auto reply = STARLING_TRY(ask_to_join(context, words));
  const bool is_changed = reply.code != api::Reason::already_member;
  auto status = STARLING_TRY(await_first_download(context, true));
  if (const auto member = lagging_member(status)) {
    context.output.note(fmt::format(
        "The member {} is offline or behind, and may have newer keys under this satellite's write "
        "prefixes.\n"
        "The download begins when it is back. If you continue now, those keys are lost.",
        escaped(*member)));
    const auto is_meant = agreed(command.has_yes, "Continue?", "starling node adopt");
    if (!STARLING_TRY(is_meant)) return Exit::no;
    STARLING_TRY(ask(context.access, {"STARLING", "ADOPT", "YES"}));
    status = STARLING_TRY(await_first_download(context, false));
  }
  const auto& satellite = *status.satellite;
  const auto scope = satellite.scope.value_or("");
  const Json result{{"type", "join"},
                    {"satellite", satellite.name},
                    {"scope", scope},
                    {"equal", satellite.is_in_sync()},
                    {"changed", is_changed}};
  if (context.output.printed_json(api::dump(result))) return Exit::yes;
  context.output.line(fmt::format("{} is {} a satellite of scope {}{}", escaped(satellite.name),
                                  is_changed ? "now" : "already", escaped(scope),
                                  satellite.is_in_sync() ? ", and is in sync" : ""));
  context.output.next("starling status");
  return Exit::yes;
}

Outcome<Exit> run(const Join& command, Context context) {
  if (context.access.address.socket == standard_address && geteuid() == 0 && is_unconfigured()) {
    const auto checked = run_program(
        {daemon_program(), "check-config", "--name=new", "--peers-join=" + command.invitation});
    // To the daemon, a blank invitation is a valid setting.
    const bool is_blank = command.invitation.find_first_not_of(" \t\r\n") == std::string::npos;
    if (checked.exit_code != 0 || is_blank) {
      return failure("the invitation is incomplete or invalid; nothing was changed",
                     "starling invite on a member, and copy the whole line");
    }
    STARLING_TRY(start_service(context));
  }
  if (is_for_satellite(command.invitation)) return join_as_satellite(command, context);
  std::vector<std::string> words{"STARLING", "JOIN", command.invitation};
  if (command.keeps_data) {
    const auto is_meant = STARLING_TRY(may_bring_deletes(command, context));
    if (!is_meant) return Exit::no;
    words.emplace_back("KEEPDATA");
  }
  if (command.is_forced) words.emplace_back("FORCE");
  if (!command.decision.empty()) words.insert(words.end(), {"VOTERS", command.decision});
  const auto reply = STARLING_TRY(ask_to_join(context, words));
  const bool was_member = reply.code == api::Reason::already_member;
  if (was_member && !command.decision.empty() &&
      !followed_decision(context.access).starts_with(command.decision)) {
    return failure("this node is already a member, but does not follow that decision",
                   "starling policy voters");
  }
  if (was_member && !context.output.is_json()) {
    STARLING_TRY(await_first_sync(context));
    context.output.line(escaped(reply.text) + "; nothing was changed");
    context.output.note(
        "if you ran starling cluster forget on a member that the inviting member cannot reach, "
        "create the invitation on that member instead");
    context.output.next("starling status");
    return Exit::yes;
  }
  const auto is_member = [](const api::Status& now) {
    return (now.ready || now.in_first_sync) && now.roster_members > 1 && !now.rejoining;
  };
  const auto status = STARLING_TRY(await_status(
      context.access, member_timeout, "this node did not become a member within 30 s", is_member));
  const auto others = status.roster_members - 1;
  // Roots of an earlier cut do not show what was written just before.
  const auto cut = cut_after(milliseconds_of_stamp(status.hlc).value_or(0));
  STARLING_TRY(await_first_sync(context));
  const auto after = await_status(context.access, data_timeout, "", [&](const api::Status&) {
    return has_equal_member(context.access, cut);
  });
  const bool has_data = after.has_value();
  const auto rescued = has_data ? after->rescued_records : 0;
  const auto unmarked = has_data ? after->rescued_unmarked : 0;
  // The node has restarted, so it has counted only these.
  const auto lost = has_data ? after->counters.conflicts : 0;
  const auto decision = followed_decision(context.access);
  const auto warning = reply.code == api::Reason::forgotten_members ? reply.detail : "";
  if (context.output.is_json()) {
    Json result{{"type", "join"}, {"id", status.id}, {"others", others}};
    result["equal"] = has_data;
    result["set_aside"] = rescued;
    if (unmarked > 0) result["set_aside_unmarked"] = unmarked;
    result["changed"] = !was_member;
    if (!decision.empty()) result["decision"] = decision;
    if (!warning.empty()) result["warning"] = warning;
    context.output.line(result.dump());
    return Exit::yes;
  }
  context.output.line(escaped(status.name) + " is now in a cluster with " +
                      plural(others, "other node", "other nodes") +
                      (has_data ? " and is in sync" : "; data is still syncing"));
  if (!decision.empty())
    context.output.line("it follows the voters' decision " + escaped(decision));
  if (!warning.empty()) context.output.line(escaped(warning));
  if (rescued > 0) {
    context.output.line(
        plural(rescued, "key", "keys") +
        " from this node went to the rescue list, because the other members may have deleted them. "
        "Review the list: discard the keys that were deleted, for example after the backup that "
        "this node was restored from, and apply only the others");
  }
  if (unmarked > 0) {
    context.output.line(
        "the rescue list has " + plural(unmarked, "old record", "old records") +
        " that the other members probably deleted; see starling conflicts rescue list --all");
  }
  if (lost > 0) {
    context.output.line(plural(lost, "write or delete", "writes or deletes") +
                        " lost a conflict during the join; see starling conflicts list");
  }
  context.output.next(rescued > 0 ? "starling conflicts rescue list"
                      : has_data  ? "starling members"
                                  : "starling check --within 10m");
  return Exit::yes;
}

}

Command declare_invite() {
  Command command{"invite", "Create an invitation for another host to join this cluster", R"(
  starling invite                        # for one host, valid for an hour
  starling invite --uses 20 --valid 24h  # for a fleet
  starling invite --list
  starling invite --revoke 5d0c7e21a9b34f68
  ssh edge-b starling join $(starling invite)

Keep the invitation secret, because anyone who has it can join until it expires. The new host
can also read it from the join setting under [peers], or from STARLING_PEERS_JOIN.
)"};
  auto& options = command.runs<Invite>(run);
  auto& uses = command.add("--uses N", options.uses, "How many hosts can use it");
  uses.default_value = "1";
  uses.range = {1, 4096};
  auto& valid = command.add("--valid TIME", options.valid_for, "How long it is valid, up to 30d");
  valid.default_value = "1h";
  valid.duration_max = std::chrono::days{30};
  auto& list =
      command.add("--list", options.lists, "List this node's invitations and who used them");
  list.excludes = {"--uses", "--valid"};
  auto& revoke = command.add("--revoke ID", options.revoked,
                             "Revoke an invitation, given by its id or in full");
  revoke.excludes = {"--uses", "--valid", "--list"};
  return command;
}

Command declare_join() {
  Command command{"join", "Join a cluster with an invitation", R"(
  starling join s1Jb0…@10.0.0.1:7381
  starling join sat1Qk…@10.0.0.1:7381  # as a satellite

If the inviting node is unreachable, the command waits 45 seconds for that node to connect to
this host instead.

An empty node replies LOADING to clients until it has the cluster's data. The command waits for
this first sync and shows its progress. If you interrupt the command, the sync continues.

An invitation from starling satellites invite makes an empty host a satellite. After starling
cluster leave, it does so for a former member, which keeps the keys of its scope and erases all
other data. A satellite can join with a new invitation, and keeps what its new scope allows.
It needs --keep-data if it has data of its own. Its write prefixes then replace the members' copy.

If the package is installed but not yet configured, run this as root. It then also creates the
configuration and starts the service.
)"};
  auto& options = command.runs<Join>(run);
  command.add("INVITATION", options.invitation, "The line printed by starling invite");
  command.add("--voters HASH", options.decision,
              "Join only if this node will follow this decision; see starling policy voters");
  command.add("--keep-data", options.keeps_data,
              "Merge this node's keys and deletes into the cluster. Otherwise the node must have "
              "no keys, and its deletes are discarded");
  command.add("--yes", options.has_yes, "Do not ask before merging deletes");
  command.add("--force", options.is_forced,
              "Join even if removed hosts could return, or their data could be imported");
  return command;
}

}
