// check: waits until every checked member was equal to this node at a cut after the call.
// upgrade --check: the same for all members, and whether their releases allow another one.

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <map>
#include <ranges>
#include <thread>
#include <utility>

#include "api/json.h"
#include "api/legacy.h"
#include "api/status.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/client/roster.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/satellite_view.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct Check {
  bool is_whole_roster = false;
  bool skips_offline = false;
  Milliseconds within{};

  Scope scope() const {
    if (!is_whole_roster) return Scope::alive;
    return skips_offline ? Scope::not_offline : Scope::all;
  }
};

struct Upgrade {
  std::string to;  // A release; empty: any that is new.
  bool skips_offline = false;
  Milliseconds within{};
};

using Clock = std::chrono::steady_clock;
constexpr Milliseconds between_looks{200};
constexpr std::size_t doubts_shown_max = 20;
constexpr const char* skip_offline_help = "Skip and name the members that are offline";

api::Json doubts_of(const std::vector<Verdict::Doubt>& doubts) {
  auto list = api::Json::array();
  for (const auto& doubt : doubts) list.push_back({{"name", doubt.name}, {"why", doubt.why}});
  return list;
}

void report_json(const Verdict& verdict, Milliseconds took, Output& output) {
  output.line(api::dump({{"type", "check"},
                         {"equal", verdict.is_equal()},
                         {"members", verdict.members},
                         {"members_equal", verdict.equal},
                         {"cut", verdict.cut ? api::Json(*verdict.cut) : api::Json()},
                         {"took_ms", took.count()},
                         {"unequal", doubts_of(verdict.doubts)},
                         {"ignored", doubts_of(verdict.ignored)}}));
}

std::string more_doubts(std::size_t count) {
  return "and " + grouped(count - doubts_shown_max) + " more (use --json to list all)";
}

void note_unchecked(const Verdict& verdict, Output& output) {
  for (const auto& absent : verdict.ignored | std::views::take(doubts_shown_max)) {
    output.note(fmt::format("{} was not checked: {}; include it with --all", escaped(absent.name),
                            absent.why));
  }
  if (verdict.ignored.size() > doubts_shown_max) output.note(more_doubts(verdict.ignored.size()));
}

// The operator has to come back to these members, so they are part of the result.
void list_offline(const Verdict& verdict, Output& output) {
  for (const auto& absent : verdict.ignored | std::views::take(doubts_shown_max))
    output.line(fmt::format("skipped {} ({})", escaped(absent.name), absent.why));
  if (verdict.ignored.size() > doubts_shown_max) output.line(more_doubts(verdict.ignored.size()));
}

void note_unchecked_satellites(const api::Status& status, Output& output) {
  const auto all = status.satellites_in_sync + status.satellites_behind + status.satellites_away;
  if (all == 0) return;
  output.note(plural(all, "satellite was", "satellites were") +
              " not checked; for those, use starling satellites wait SCOPE");
}

// They are not members now, but they will return, and know only what they knew when they left.
void note_unchecked_absent_hosts(const api::Status& status, Output& output) {
  if (!status.absent || status.absent->empty()) return;
  output.note(plural(status.absent->size(), "host was", "hosts were") +
              " removed as absent and not checked; see starling status");
}

constexpr auto nothing_compared = "no other member is reachable, so nothing was compared";

bool is_alone(const Verdict& verdict) { return verdict.members == 1 && !verdict.ignored.empty(); }

void report(const Verdict& verdict, std::uint64_t asked_cut, Milliseconds took, Output& output) {
  const auto of_all = " of " + plural(verdict.members, "member", "members");
  if (verdict.is_equal() && is_alone(verdict)) return output.line(nothing_compared);
  if (verdict.is_equal()) {
    output.line(output.painted(Paint::good, "in sync") + ": " + grouped(verdict.equal) + of_all +
                " as of " + clock_text(verdict.cut.value_or(asked_cut) * 1000, false) + ", after " +
                took_text(took));
    return;
  }
  // A node that has not found its cluster yet has a doubt, but no other members.
  const auto others = std::max(verdict.members, verdict.doubts.size() + 1) - 1;
  output.line(fmt::format("{}: {} of {} did not match this node within {}",
                          output.painted(Paint::bad, "not in sync"), grouped(verdict.doubts.size()),
                          plural(others, "other member", "other members"), took_text(took)));
  for (const auto& doubt : verdict.doubts | std::views::take(doubts_shown_max)) {
    output.line(" !  " + escaped(doubt.name) + "   " + doubt.why);
  }
  if (verdict.doubts.size() > doubts_shown_max)
    output.line("    " + more_doubts(verdict.doubts.size()));
  const auto& worst = verdict.doubts.front();
  output.next(worst.is_next_a_diff ? worst.next + "        starling doctor" : worst.next);
}

struct Checked {
  Roster roster;
  Verdict verdict;
  std::uint64_t cut;
  Milliseconds took;
  std::string release;   // Of this node.
  bool is_second_round;  // All members were equal at an earlier cut.
};

// The moment from which members must be equal. By the node's clock, not by ours: the two may
// differ.
struct CheckRound {
  std::uint64_t cut;
  std::uint64_t records_taken;  // From peers, since the node's start.
};

Outcome<CheckRound> round_from(const api::Status& status) {
  const auto now = milliseconds_of_stamp(status.hlc);
  if (!now) {
    return failure("the node's reply to STARLING STATUS has no clock reading",
                   "starling version   (the daemon must have the same version)");
  }
  return CheckRound{cut_after(*now),
                    status.counters.rumours_applied + status.counters.exchanged_in};
}

bool seeks_cluster(const api::Status& status) {
  return status.rejoining || std::ranges::any_of(status.refused_peers, [](const auto& peer) {
           return api::code_or_legacy(peer.reason_code, peer.reason) == api::Reason::node_forgotten;
         });
}

// Members are compared one by one. This node may have been equal to one of them, and then have got
// a record from another that the first still lacks. So if records have come, a second round
// follows.
Outcome<Checked> await_equality(const Check& command, Client& client, const api::Status& status,
                                Context context) {
  const auto first = STARLING_TRY(round_from(status));
  auto cut = first.cut;
  bool is_last_round = false;

  const auto start = Clock::now();
  for (;;) {
    // While somebody asks, the node asks the others for their roots.
    STARLING_TRY(client.ask({"STARLING", "CHECK"}));
    const auto roster = STARLING_TRY(ask_roster(client));
    const auto uptime = Milliseconds{status.uptime_ms} +
                        std::chrono::duration_cast<Milliseconds>(Clock::now() - start);
    auto verdict = judge(roster, cut, command.scope(), uptime);
    if (roster.in_first_sync && verdict.is_equal()) {
      verdict.doubts.push_back(
          {"the cluster", "this node has not finished its first sync", "starling status"});
    } else if (status.restored || status.removed.value_or(false) ||
               (verdict.members == 1 && seeks_cluster(status))) {
      verdict.doubts.push_back({"the cluster", "this node must rejoin it", "starling doctor"});
      ++verdict.members;
    } else if (verdict.members == 1 && !command.skips_offline) {
      // Skipping every other member would confirm nothing.
      verdict = judge(roster, cut, Scope::all);
    }
    if (verdict.is_equal() && verdict.members > 2 && !std::exchange(is_last_round, true)) {
      const auto later = STARLING_TRY(call<api::Status>(client, {"STARLING", "STATUS"}));
      const auto second = STARLING_TRY(round_from(later));
      if (second.records_taken != first.records_taken) cut = second.cut;
      continue;
    }
    const auto took = std::chrono::duration_cast<Milliseconds>(Clock::now() - start);
    if (verdict.is_equal() || took >= command.within) {
      context.output.end_progress();
      return Checked{roster, verdict, cut, took, status.version, cut != first.cut};
    }
    context.output.progress(
        fmt::format("in sync with {} of {}, {}; waiting for {}: {}", grouped(verdict.equal),
                    plural(verdict.members, "member", "members"), took_text(took),
                    escaped(verdict.doubts.front().name), verdict.doubts.front().why));
    // The list of a thousand members takes the node some milliseconds.
    const auto pause = std::max(between_looks, Milliseconds{roster.members.size() / 2});
    std::this_thread::sleep_for(std::min(pause, command.within - took));
  }
}

// Whether the upstream has all that the satellite's clients had written this long ago.
bool has_uploaded(const api::SatelliteStatus& satellite, Milliseconds ago) {
  const auto& uploads = satellite.uploads;
  if (!uploads) return true;
  return uploads->confirmed && !uploads->needs_operator && uploads->age_ms < ago.count();
}

std::string why_unconfirmed(const api::SatelliteStatus& satellite, Milliseconds took) {
  if (!satellite.is_in_sync()) return escaped(satellite.why_not_in_sync);
  if (has_uploaded(satellite, took)) return "its upstream has not confirmed that it has all writes";
  return "it has not finished uploading: " + backlog_text(*satellite.uploads);
}

void report_upstream(const api::SatelliteStatus& satellite, bool is_confirmed, Milliseconds took,
                     Output& output) {
  const auto why = why_unconfirmed(satellite, took);
  if (output.is_json()) {
    return output.line(api::dump({{"type", "check"},
                                  {"equal", is_confirmed},
                                  {"why", is_confirmed ? "" : why},
                                  {"took_ms", took.count()},
                                  {"satellite", api::encode(satellite)}}));
  }
  if (is_confirmed) {
    return output.line(fmt::format("{}: this satellite matches {}, after {}",
                                   output.painted(Paint::good, "in sync"), upstream_text(satellite),
                                   took_text(took)));
  }
  output.line(fmt::format("{} after {}: {}", output.painted(Paint::bad, "not in sync"),
                          took_text(took), why));
  output.line(data_age_text(satellite));
  output.next("starling doctor");
}

Outcome<api::SatelliteStatus> look_at_satellite(Client& client) {
  // While somebody asks, the upstream replies even if nothing has changed.
  STARLING_TRY(client.ask({"STARLING", "CHECK"}));
  const auto status = STARLING_TRY(call<api::Status>(client, {"STARLING", "STATUS"}));
  return status.satellite.value_or(api::SatelliteStatus{});
}

// The upstream's first reply may have been on its way before this command began. The satellite asks
// for the second one only after that, so it covers all writes that the upstream had by then.
Outcome<Exit> await_upstream(const Check& command, Client& client, Context context) {
  auto& output = context.output;
  const auto start = Clock::now();
  std::int64_t last_age_ms = 0;
  for (int replies = 0;;) {
    const auto looked = look_at_satellite(client);
    const auto took = std::chrono::duration_cast<Milliseconds>(Clock::now() - start);
    // A satellite restarts itself when its upstream has a new digest key, as after a restore.
    if (!looked && looked.error().is_disconnected && took < command.within) {
      output.progress(fmt::format("waiting for {}: the node is restarting", took_text(took)));
      std::this_thread::sleep_for(between_looks);
      if (auto again = Client::connect(context.access)) client = *std::move(again);
      replies = 0;
      last_age_ms = 0;
      continue;
    }
    if (!looked) return std::unexpected(looked.error());
    const auto& satellite = *looked;
    // Only a reply that leaves nothing to fetch makes the data younger.
    const auto age_ms = satellite.data_age_ms.value_or(INT64_MAX);
    if (age_ms < last_age_ms) ++replies;
    last_age_ms = age_ms;
    const bool is_confirmed =
        replies >= 2 && satellite.is_in_sync() && has_uploaded(satellite, took);
    // The satellite has meanwhile repeated an upload that was refused.
    const bool is_refused = replies >= 3 && satellite.uploads && satellite.uploads->needs_operator;
    const bool is_stuck = satellite.needs_operator || is_refused;
    if (is_confirmed || is_stuck || took >= command.within) {
      output.end_progress();
      report_upstream(satellite, is_confirmed, took, output);
      return is_confirmed ? Exit::yes : Exit::no;
    }
    output.progress(
        fmt::format("waiting for {}: {}", took_text(took), why_unconfirmed(satellite, took)));
    std::this_thread::sleep_for(std::min(between_looks, command.within - took));
  }
}

// The number of members by their release. "": those without a link to this node.
using Releases = std::map<std::string, std::uint64_t>;

Releases releases_of(const Checked& checked) {
  Releases releases;
  for (const auto& member : checked.roster.members) {
    if (member.in_roster) ++releases[member.self ? checked.release : member.release.value_or("")];
  }
  return releases;
}

// Whether a release lies between the two. Those that differ in the third number count as one.
bool skips_a_release(const std::string& from, const std::string& to) {
  const auto numbers = [](const std::string& release) {
    std::pair<unsigned, unsigned> read;
    std::sscanf(release.c_str(), "%u.%u", &read.first, &read.second);
    return read;
  };
  const auto [older, newer] = std::minmax({numbers(from), numbers(to)});
  return newer > std::pair{older.first, older.second + 1} &&
         newer != std::pair{older.first + 1, 0U};
}

// A release speaks with the one before it. So a cluster must never have three.
std::vector<Verdict::Doubt> upgrade_blockers(const Upgrade& command, const Checked& checked) {
  auto blockers = checked.verdict.doubts;
  for (const auto& member : checked.roster.members) {
    if (!member.in_roster || std::ranges::contains(blockers, member.name, &Verdict::Doubt::name))
      continue;
    if (member.frozen && !is_gone(member))
      blockers.push_back({member.name, "it is frozen", "starling node thaw, on that host"});
  }
  auto others = releases_of(checked);
  others.erase("");
  others.erase(command.to);
  if (others.size() > 1) {
    blockers.push_back({"the cluster", "an earlier upgrade has not finished",
                        "starling cluster upgrade --check --to RELEASE, with the newest release "
                        "listed above, and finish that upgrade"});
  } else if (!others.empty() && !command.to.empty() &&
             skips_a_release(others.begin()->first, command.to)) {
    blockers.push_back(
        {"the cluster", "this upgrade would skip a release",
         "starling cluster upgrade --check --to RELEASE, with the next release in CHANGELOG.md"});
  }
  return blockers;
}

Outcome<Exit> run(const Check& command, Context context) {
  auto client = STARLING_TRY(Client::connect(context.access));
  const auto status = STARLING_TRY(call<api::Status>(client, {"STARLING", "STATUS"}));
  if (status.satellite && command.is_whole_roster) {
    return failure("this host is a satellite, and can check only its upstream, not --all members",
                   "starling check");
  }
  if (status.satellite) return await_upstream(command, client, context);
  const auto checked = STARLING_TRY(await_equality(command, client, status, context));
  if (context.output.is_json()) {
    report_json(checked.verdict, checked.took, context.output);
  } else {
    command.skips_offline ? list_offline(checked.verdict, context.output)
                          : note_unchecked(checked.verdict, context.output);
    note_unchecked_satellites(status, context.output);
    if (command.is_whole_roster) note_unchecked_absent_hosts(status, context.output);
    if (checked.is_second_round && !checked.verdict.is_equal()) {
      context.output.note(
          "every member was in sync once, but new writes arrived and the second comparison did not "
          "finish; on a busy link, use a longer --within");
    }
    report(checked.verdict, checked.cut, checked.took, context.output);
  }
  return checked.verdict.is_equal() ? Exit::yes : Exit::no;
}

Outcome<Exit> run(const Upgrade& command, Context context) {
  if (unsigned last = 0;
      !command.to.empty() && std::sscanf(command.to.c_str(), "%*u.%*u.%u", &last) != 1) {
    return failure(escaped(command.to) + " is not a valid release number",
                   "starling cluster upgrade --check --to 0.5.0");
  }
  const Check check{
      .is_whole_roster = true, .skips_offline = command.skips_offline, .within = command.within};
  auto client = STARLING_TRY(Client::connect(context.access));
  const auto status = STARLING_TRY(call<api::Status>(client, {"STARLING", "STATUS"}));
  const auto checked = STARLING_TRY(await_equality(check, client, status, context));
  auto& output = context.output;
  const auto blockers = upgrade_blockers(command, checked);
  const auto exit = blockers.empty() ? Exit::yes : Exit::no;
  if (output.is_json()) {
    output.line(api::dump({{"type", "upgrade"},
                           {"allowed", blockers.empty()},
                           {"releases", releases_of(checked)},
                           {"reasons", doubts_of(blockers)},
                           {"ignored", doubts_of(checked.verdict.ignored)}}));
    return exit;
  }
  for (const auto& [release, members] : releases_of(checked)) {
    output.line(
        (release.empty() ? "release unknown (not connected)" : "release " + escaped(release)) +
        ": " + plural(members, "member", "members"));
  }
  list_offline(checked.verdict, output);
  std::string evidence = "all other members are alive and in sync";
  if (checked.verdict.ignored.empty()) evidence = "all members are alive and in sync";
  if (is_alone(checked.verdict)) evidence = nothing_compared;
  output.line(blockers.empty()
                  ? output.painted(Paint::good, "you can upgrade a host now") + ": " + evidence
                  : output.painted(Paint::bad, "do not upgrade now"));
  for (const auto& blocker : blockers)
    output.line(" !  " + escaped(blocker.name) + "   " + blocker.why);
  output.next(blockers.empty()
                  ? "apt install ./starling_*.deb on one host, then run this check again"
                  : blockers.front().next);
  return exit;
}

}

Command declare_check() {
  Command command{"check", "Wait until the members hold the same data", R"(
  starling check                       # the members that are alive
  starling check --all --within 30s    # all members; fails if one is unreachable
  starling check --all --skip-offline  # all members, except those known to be offline

Use this to confirm that earlier writes have replicated. Exits with 1 if the members are not in
sync in time; starling diff then shows which keys differ. To look for damage on this node's disk
instead, use starling node verify.

Without --all, members that are not alive are skipped, but at least one other member must be in
sync (unless this node is the only member).

--skip-offline is stricter. It skips and names the members that have stopped or are dead, but
not one that may still be running. It skips none on a spoke that reaches no hub, because that
node may be the one that is cut off.

On a satellite, check waits until the satellite has every write in its scope that its upstream
had when the command started. It does not compare the upstream with the other members.
)"};
  auto& options = command.runs<Check>(run);
  command.add("--all", options.is_whole_roster, "Include members that are not alive");
  auto& skip = command.add("--skip-offline", options.skips_offline, skip_offline_help);
  skip.needs = {"--all"};
  command.add("--within TIME", options.within, "How long to wait").default_value = "30s";
  return command;
}

Command declare_upgrade() {
  Command command{"upgrade", "Check whether it is safe to upgrade a host now", R"(
  starling cluster upgrade --check             # before the first host
  starling cluster upgrade --check --to 0.5.0  # before each of the others
  starling cluster upgrade --check --to 0.5.0 --skip-offline

Exits with 1 unless all members are alive and in sync, and the previous upgrade is complete.
Each release works with the one before it, so upgrade one host at a time and do not skip
releases.

With --skip-offline, members may be offline, as in starling check. Their release is not checked,
so upgrade them before you begin the next upgrade.
)"};
  auto& options = command.runs<Upgrade>(run);
  command.add("--check", "Only check; use apt to install the release").is_required = true;
  command.add("--to RELEASE", options.to, "The new release, which some members may already run");
  command.add("--skip-offline", options.skips_offline, skip_offline_help);
  auto& within = command.add("--within TIME", options.within,
                             "How long to wait for the members to be in sync");
  within.default_value = "30s";
  return command;
}

}
