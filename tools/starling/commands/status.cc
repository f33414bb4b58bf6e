// status and version: show the state of one node, and the version of this program.

#include "tools/starling/commands/status.h"

#include <fmt/core.h>

#include <algorithm>

#include "api/json.h"
#include "tools/starling/client/ask.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/satellite_view.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct Status {
  bool is_verbose = false;
};

std::string root_text(const api::Status& status) {
  if (!status.root) return "not computed yet";
  return fmt::format("{}… over {} as of {}", escaped(status.root->digest).substr(0, 16),
                     plural(status.root->count, "record", "records"),
                     clock_text(status.cut * 1000, false));
}

std::string members_text(const api::Status& status) {
  const auto others = status.roster_members == 0 ? 0 : status.roster_members - 1;
  const auto uncompared = status.members_not_compared;
  return fmt::format("{} of {} alive; in sync with {} of {}{}", grouped(status.members_alive),
                     grouped(status.roster_members), grouped(status.members_equal),
                     plural(others, "other", "others"),
                     uncompared == 0 ? "" : "; " + grouped(uncompared) + " not compared");
}

std::string age_of(std::uint64_t ms) { return age_text(Milliseconds{ms}); }

// "12:04:00, held back 9 s by edge-e (311 tombstones waiting)   fix: …"
std::string horizon_text(const api::Status& status, const Output& output) {
  const auto ms = milliseconds_of_stamp(status.horizon).value_or(0);
  auto shown = ms == 0 ? std::string{"has not advanced yet"} : clock_text(ms, false);
  if (const auto& held = status.horizon_held_by) {
    shown += fmt::format(", {} {} by {} ({})", output.painted(Paint::bad, "held back"),
                         age_text(Milliseconds{held->held_ms}), escaped(held->name),
                         plural(status.tombstones, "tombstone waiting", "tombstones waiting"));
    return held->advice.empty() ? shown : shown + "   fix: " + escaped(held->advice);
  }
  if (status.restored) {
    return shown + ", and cannot advance because this node was restored from a backup   fix: " +
           escaped(status.restored->advice);
  }
  if (status.rejoining) {
    return shown +
           ", and cannot advance until this node finds its cluster   fix: start another member; "
           "if it has a new address: starling cluster meet ADDRESS";
  }
  if (ms != 0) shown += ", " + age_of(status.horizon_age_ms) + " old";
  return shown;
}

// "kept for 44 min (keep_deletes: 30 d); 15 MiB of 16 MiB used, 2 MiB by expired values"
std::string window_text(const api::Status& status) {
  const auto actual = status.tombstone_window_ms;
  const auto wanted = status.keep_deletes_ms;
  auto shown = wanted == 0 ? "kept until all members have them" : "kept for " + age_of(actual);
  if (actual < wanted) shown += " (keep_deletes: " + age_of(wanted) + ")";
  shown += "; " + size_text(status.dead_bytes);
  if (wanted != 0) shown += " of " + size_text(status.keep_deletes_bytes);
  const auto expired = status.expired_bytes;
  return shown + " used" + (expired == 0 ? "" : ", " + size_text(expired) + " by expired values");
}

std::string currency_text(const api::Status& status, const Output& output) {
  if (status.in_first_sync) {
    return output.painted(Paint::bad, "first sync") + ": " +
           escaped(status.first_sync.value_or(api::FirstSync{}).progress);
  }
  if (status.current) return "up to date: has every record older than the horizon";
  const auto ms = milliseconds_of_stamp(status.completeness).value_or(0);
  return output.painted(Paint::bad, "behind") +
         (ms == 0 ? "" : ", complete up to " + clock_text(ms, false)) +
         ": this node receives records, but will not send any older than the horizon until it "
         "catches up with all members   fix, only if no up-to-date member is left: starling node "
         "adopt";
}

// "covers the last 6 h 2 min, 1 d 3 h in hourly steps, 21 d in daily steps; 212 MiB"
std::string history_reach_text(const api::Status& status) {
  if (!status.history_on) return "off";
  const auto seconds = status.history_reach_ms;
  const auto hours = status.history_hourly_reach_ms;
  const auto days = status.history_daily_reach_ms;
  auto shown = "covers the last " + age_of(seconds);
  if (hours > seconds) shown += ", " + age_of(hours) + " in hourly steps";
  if (days > hours) shown += ", " + age_of(days) + " in daily steps";
  if (const auto gaps = status.history_gaps) shown += ", with " + plural(gaps, "gap", "gaps");
  if (const auto step = status.history_step_ms; step > 1000)
    shown += "; downsampled under load to one version every " + age_of(step);
  return shown + "; " + size_text(status.history_bytes);
}

// "shop-1, shop-2, shop-3 and 4 more: removed while offline, and will rejoin automatically"
std::string absent_text(const std::vector<api::AbsentHost>& hosts) {
  constexpr std::size_t named_max = 3;
  std::string names;
  for (std::size_t i = 0; i < std::min(hosts.size(), named_max); ++i)
    names += (i == 0 ? "" : ", ") + escaped(hosts[i].name);
  if (hosts.size() > named_max) names += " and " + grouped(hosts.size() - named_max) + " more";
  return names + ": removed while offline, and will rejoin automatically";
}

// Rows for conditions that need attention; none if there are none.
void add_exceptions(std::vector<std::vector<std::string>>& rows, const api::Status& status,
                    const Output& output) {
  for (const auto& peer : status.refused_peers)
    rows.push_back({"no link", output.painted(Paint::bad, "refused") + ": " + refusal_text(peer)});
  if (status.stalled)
    rows.push_back(
        {"stalled", output.painted(Paint::bad, "this node " + escaped(*status.stalled))});
  if (status.clock_problem) {
    rows.push_back({"clock", output.painted(Paint::bad, escaped(*status.clock_problem))});
  } else if (status.clock_lead_ms > ignored_lead_ms_max) {
    rows.push_back({"clock", lead_text(status.clock_lead_ms)});
  }
  if (const auto rescued = status.rescued_records; rescued > 0) {
    rows.push_back(
        {"rescued", output.painted(Paint::bad, plural(rescued, "record", "records")) +
                        " set aside until you decide   fix: starling conflicts rescue list"});
  }
  if (status.former_id) {
    const auto former = escaped(*status.former_id);
    const auto outlook = status.rejoining
                             ? ", and is waiting to rejoin under its new one"
                             : ", which is still a member   fix, if no other host runs under that "
                               "id: starling cluster forget " +
                                   former;
    rows.push_back({"former", "this store previously had the id " + former + outlook});
  }
  if (status.absent) rows.push_back({"absent", absent_text(*status.absent)});
  if (const auto lost = status.counters.lost_below_horizon; lost > 0) {
    rows.push_back(
        {"lost",
         output.painted(Paint::bad, plural(lost, "record", "records")) +
             " older than the horizon had to be recovered from peers: this node lost data"});
  }
}

void add_fleet(std::vector<std::vector<std::string>>& rows, const api::Status& status) {
  const auto all = status.satellites_in_sync + status.satellites_behind + status.satellites_away;
  if (all == 0) return;
  rows.push_back(
      {"fleet",
       fmt::format("{}: {} in sync, {} behind, {} away", plural(all, "satellite", "satellites"),
                   grouped(status.satellites_in_sync), grouped(status.satellites_behind),
                   grouped(status.satellites_away))});
}

// The rows of --plain. Scripts depend on their names and order.
std::vector<std::vector<std::string>> rows_of(const api::Status& status, const Output& output) {
  const auto refusal = escaped(status.refuses_writes);
  const auto state =
      status.ready ? output.painted(Paint::good, "ready")
                   : output.painted(Paint::bad, "not ready") + ": " + escaped(status.why_not_ready);
  const auto elements =
      status.elements == 0 ? "" : plural(status.elements, "element", "elements") + ", ";
  std::vector<std::vector<std::string>> rows{
      {"node", escaped(status.name) + "   id " + escaped(status.id)},
      {"state", state + ", up " + age_of(status.uptime_ms)},
      {"keys", fmt::format("{} live, {}{}, in {}", grouped(status.keys), elements,
                           plural(status.tombstones, "tombstone", "tombstones"),
                           plural(status.leaves, "leaf", "leaves"))},
      {"root", root_text(status)},
      {"members", members_text(status)},
      {"repair", status.frozen
                     ? output.painted(Paint::bad, "frozen") + ": replication and repair are paused"
                     : plural(status.sessions_open, "session", "sessions") + " open"},
      {"writes",
       refusal.empty() ? "accepted" : output.painted(Paint::bad, "refused") + ": " + refusal},
      {"deletes", window_text(status)},
      {"horizon", horizon_text(status, output)},
      {"sync", currency_text(status, output)},
      {"history", history_reach_text(status)},
  };
  add_fleet(rows, status);
  add_exceptions(rows, status, output);
  return rows;
}

// A new member can be alive before it is on the roster.
std::uint64_t other_members(const api::Status& status) {
  return std::max({status.roster_members, status.members_alive, std::uint64_t{1}}) - 1;
}

std::string node_text(const api::Status& status) {
  return fmt::format("{} (id {}), version {}, up {}", escaped(status.name), escaped(status.id),
                     escaped(status.version), age_of(status.uptime_ms));
}

std::string disk_text(const api::Status& status) {
  const auto bytes = status.disk_free_bytes + status.disk_used_bytes;
  if (bytes == 0) return "not measured yet";
  return size_text(status.disk_free_bytes) + " free of " + size_text(bytes);
}

std::vector<std::vector<std::string>> summary_rows(const api::Status& status,
                                                   const Output& output) {
  const auto others = other_members(status);
  auto members = fmt::format("{} of {} alive", grouped(status.members_alive), grouped(others + 1));
  if (others > 0)
    members += fmt::format("; last seen in sync with {} of {}", grouped(status.members_equal),
                           plural(others, "other", "others"));
  if (const auto uncompared = status.members_not_compared)
    members += "; " + grouped(uncompared) + " not compared";
  std::vector<std::vector<std::string>> rows{{"node", node_text(status)},
                                             {"members", members},
                                             {"keys", grouped(status.keys)},
                                             {"disk", disk_text(status)},
                                             {"history", history_reach_text(status)}};
  add_fleet(rows, status);
  if (status.in_first_sync) rows.push_back({"sync", currency_text(status, output)});
  add_exceptions(rows, status, output);
  return rows;
}

void add_internals(std::vector<std::vector<std::string>>& rows, const api::Status& status,
                   const Output& output) {
  for (auto& row : rows_of(status, output)) {
    if (row[0] == "keys") row[0] = "store";
    // The others are about replication between members.
    if (status.satellite && row[0] != "store" && row[0] != "writes") continue;
    const auto is_same = [&](const auto& shown) { return shown[0] == row[0]; };
    if (std::ranges::none_of(rows, is_same)) rows.push_back(std::move(row));
  }
}

// Scripts depend on the names and the order of these rows, too.
std::vector<std::vector<std::string>> satellite_rows(const api::Status& status,
                                                     const Output& output) {
  const auto& satellite = *status.satellite;
  const auto sync = satellite.is_in_sync() ? output.painted(Paint::good, "in sync")
                                           : output.painted(Paint::bad, "not in sync") + ": " +
                                                 escaped(satellite.why_not_in_sync);
  std::vector<std::vector<std::string>> rows{
      {"node", node_text(status)},
      {"satellite", satellite.name.empty() ? "not enrolled yet" : escaped(satellite.name)},
      {"scope", scope_text(satellite)},
      {"upstream", upstream_text(satellite)},
      {"sync", sync},
      {"data", data_age_text(satellite)},
      {"keys", grouped(status.keys)},
      {"disk", disk_text(status)}};
  if (satellite.uploads) rows.push_back({"uploads", backlog_text(*satellite.uploads)});
  return rows;
}

Outcome<Exit> run(const Status& command, Context context) {
  auto& output = context.output;
  auto client = STARLING_TRY(Client::connect(context.access));
  const auto status = STARLING_TRY(call<api::Status>(client, {"STARLING", "STATUS"}));
  if (output.is_json()) output.line(status.line);
  if (output.is_plain())
    output.table({}, status.satellite ? satellite_rows(status, output) : rows_of(status, output));
  if (output.shape() != Shape::people) return Exit::yes;

  const auto monitor = client.ask({"STARLING", "MONITOR", "PASSIVE"});
  const auto checks = api::parse<api::Monitor>(monitor ? monitor->text : "");
  const auto verdict = status_verdict(status, checks.value_or(api::Monitor{}).findings);
  output.line(output.painted(verdict.paint, verdict.label) + ": " + targeted(verdict.text) + "\n");
  auto rows = status.satellite ? satellite_rows(status, output) : summary_rows(status, output);
  if (!monitor) rows.push_back({"checks", "unavailable: " + monitor.error().what});
  if (command.is_verbose) add_internals(rows, status, output);
  for (const auto& row : rows)
    output.line(row[0] + std::string(10 - row[0].size(), ' ') + targeted(row[1]));
  const bool is_alone = other_members(status) == 0 && !status.absent;
  const bool has_satellites =
      status.satellites_in_sync + status.satellites_behind + status.satellites_away > 0;
  output.next(status.frozen                 ? "starling node thaw"
              : verdict.paint == Paint::bad ? "starling doctor"
              : status.satellite            ? "starling check"
              : has_satellites              ? "starling satellites list"
              : is_alone                    ? "starling invite"
                                            : "starling members");
  return Exit::yes;
}

Outcome<Exit> show_version(Context context) {
  context.output.line(context.output.is_json()
                          ? api::dump({{"type", "version"}, {"version", STARLING_VERSION}})
                          : std::string{"starling "} + STARLING_VERSION);
  return Exit::yes;
}

}

StatusVerdict status_verdict(const api::Status& status, const std::vector<api::Finding>& findings) {
  const auto name = escaped(status.name);
  const auto* const frozen = status.frozen ? " (the node is frozen)" : "";
  if (!status.ready) return {"NOT READY", name + ": " + escaped(status.why_not_ready) + frozen};
  if (!status.refuses_writes.empty())
    return {"PROBLEM", name + " refuses writes: " + escaped(status.refuses_writes) + frozen};

  const api::Finding* worst = nullptr;
  std::size_t problems = 0;
  bool has_failure = false;
  for (const auto& finding : findings) {
    if (finding.level == api::Level::ok) continue;
    const bool is_failure = finding.level == api::Level::failure;
    if (++problems == 1 || (is_failure && !has_failure)) worst = &finding;
    has_failure |= is_failure;
  }
  const auto* const label = has_failure ? "PROBLEM" : "WARNING";
  const auto more =
      problems > 1 ? " (and " + plural(problems - 1, "more issue", "more issues") + ")" : "";
  // A freeze comes first, because it causes other findings.
  if (status.frozen) return {label, name + " is frozen and does not replicate" + more};
  if (worst != nullptr) return {label, name + " is ready, but " + escaped(worst->text) + more};
  if (findings.empty())
    return {"READY", name + " serves clients, but its health checks could not be read",
            Paint::strong};

  if (const auto& satellite = status.satellite) {
    if (satellite->is_in_sync())
      return {"OK", name + " is ready, and in sync with its upstream", Paint::good};
    return {"READY", name + " serves clients, but is not confirmed to be in sync", Paint::strong};
  }

  const auto others = other_members(status);
  const auto equal = status.members_equal;
  if (others == 0)
    return {"OK", name + " is ready; it is the only member, so its data is not replicated",
            Paint::good};
  if (equal < others) {
    return {"READY",
            fmt::format("{} serves clients, but {} of {} {} not confirmed to be in sync", name,
                        grouped(others - equal), plural(others, "other member", "other members"),
                        others - equal == 1 ? "is" : "are"),
            Paint::strong};
  }
  return {"OK", name + " is ready, and all members were in sync when last compared", Paint::good};
}

Command declare_status() {
  Command command{"status", "Show whether this node is healthy and in sync", R"(
  starling status
  starling status --verbose  # include replication internals
  starling status --json | jq .keys

The first line is a verdict:
  OK          No problems were found, and all members were in sync when last compared.
  READY       The node serves clients, but some members or checks could not be confirmed.
  WARNING     Something needs attention. Run starling doctor for advice.
  PROBLEM     Something has failed, on this node or on another member.
  NOT READY   The node is not ready for clients, for example during its first sync.

Instead of the members, a satellite shows its scope, upstream, backlog and the age of its data.

Exits with 0 whenever the node responds. In scripts, use starling health or starling check.
)"};
  auto& options = command.runs<Status>(run);
  command.add("-v,--verbose", options.is_verbose,
              "Also show tombstones, the Merkle tree, repair and the horizon");
  return command;
}

Command declare_version() {
  Command command{"version", "Show the version of this program", R"(
  starling version
)"};
  command.run = show_version;
  return command;
}

}
