// status and version: show the state of one node, and the version of this program.

#include "tools/starling/commands/status.h"

#include <algorithm>

#include "tools/starling/client/ask.h"
#include "tools/starling/commands/commands.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

struct Status {
  bool is_verbose = false;
};

std::string text(const Json& object, const char* name) { return escaped(text_field(object, name)); }

std::string root_text(const Json& status) {
  const auto& root = part(status, "root");
  if (!root.is_object()) return "not computed yet";
  return text(root, "digest").substr(0, 16) + "… over " +
         plural(number_field(root, "count"), "record", "records") + " as of " +
         clock_text(number_field(status, "cut") * 1000, false);
}

std::string members_text(const Json& status) {
  const auto all = number_field(status, "roster_members");
  const auto others = all == 0 ? 0 : all - 1;
  const auto uncompared = number_field(status, "members_not_compared");
  return grouped(number_field(status, "members_alive")) + " of " + grouped(all) +
         " alive; in sync with " + grouped(number_field(status, "members_equal")) + " of " +
         plural(others, "other", "others") +
         (uncompared == 0 ? "" : "; " + grouped(uncompared) + " not compared");
}

std::string age_of(std::uint64_t ms) { return age_text(Milliseconds{ms}); }

// "12:04:00, held back 9 s by edge-e (311 tombstones waiting)   fix: …"
std::string horizon_text(const Json& status, const Output& output) {
  const auto ms = milliseconds_of_stamp(text(status, "horizon")).value_or(0);
  auto shown = ms == 0 ? std::string{"has not advanced yet"} : clock_text(ms, false);
  const auto& held = part(status, "horizon_held_by");
  if (held.is_object()) {
    const auto name = text(held, "name");
    shown += ", " + output.painted(Paint::bad, "held back") + " " +
             age_of(number_field(held, "held_ms")) + " by " + name + " (" +
             plural(number_field(status, "tombstones"), "tombstone waiting", "tombstones waiting") +
             ")";
    const auto advice = text(held, "advice");
    return advice.empty() ? shown : shown + "   fix: " + advice;
  }
  if (const auto& restored = part(status, "restored"); restored.is_object()) {
    return shown + ", and cannot advance because this node was restored from a backup   fix: " +
           text(restored, "advice");
  }
  if (is_true(status, "rejoining")) {
    return shown +
           ", and cannot advance until this node finds its cluster   fix: start another member; "
           "if it has a new address: starling cluster meet ADDRESS";
  }
  if (ms != 0) shown += ", " + age_of(number_field(status, "horizon_age_ms")) + " old";
  return shown;
}

// "kept for 44 min (keep_deletes: 30 d); 15 MiB of 16 MiB used, 2 MiB by expired values"
std::string window_text(const Json& status) {
  const auto actual = number_field(status, "tombstone_window_ms");
  const auto wanted = number_field(status, "keep_deletes_ms");
  auto shown = wanted == 0 ? "kept until all members have them" : "kept for " + age_of(actual);
  if (actual < wanted) shown += " (keep_deletes: " + age_of(wanted) + ")";
  shown += "; " + size_text(number_field(status, "dead_bytes"));
  if (wanted != 0) shown += " of " + size_text(number_field(status, "keep_deletes_bytes"));
  const auto expired = number_field(status, "expired_bytes");
  return shown + " used" + (expired == 0 ? "" : ", " + size_text(expired) + " by expired values");
}

std::string currency_text(const Json& status, const Output& output) {
  if (is_true(status, "in_first_sync")) {
    return output.painted(Paint::bad, "first sync") + ": " +
           text(part(status, "first_sync"), "progress");
  }
  if (is_true(status, "current")) return "up to date: has every record older than the horizon";
  const auto ms = milliseconds_of_stamp(text(status, "completeness")).value_or(0);
  return output.painted(Paint::bad, "behind") +
         (ms == 0 ? "" : ", complete up to " + clock_text(ms, false)) +
         ": this node receives records, but will not send any older than the horizon until it "
         "catches up with all members   fix, only if no up-to-date member is left: starling node "
         "adopt";
}

// "covers the last 6 h 2 min, 1 d 3 h in hourly steps, 21 d in daily steps; 212 MiB"
std::string history_reach_text(const Json& status) {
  if (!is_true(status, "history_on")) return "off";
  const auto seconds = number_field(status, "history_reach_ms");
  const auto hours = number_field(status, "history_hourly_reach_ms");
  const auto days = number_field(status, "history_daily_reach_ms");
  auto shown = "covers the last " + age_of(seconds);
  if (hours > seconds) shown += ", " + age_of(hours) + " in hourly steps";
  if (days > hours) shown += ", " + age_of(days) + " in daily steps";
  if (const auto gaps = number_field(status, "history_gaps"))
    shown += ", with " + plural(gaps, "gap", "gaps");
  if (const auto step = number_field(status, "history_step_ms"); step > 1000)
    shown += "; downsampled under load to one version every " + age_of(step);
  return shown + "; " + size_text(number_field(status, "history_bytes"));
}

// "shop-1, shop-2, shop-3 and 4 more: removed while offline, and will rejoin automatically"
std::string absent_text(const Json& hosts) {
  constexpr std::size_t named_max = 3;
  std::string names;
  for (std::size_t i = 0; i < std::min(hosts.size(), named_max); ++i)
    names += (i == 0 ? "" : ", ") + text(hosts[i], "name");
  if (hosts.size() > named_max) names += " and " + grouped(hosts.size() - named_max) + " more";
  return names + ": removed while offline, and will rejoin automatically";
}

// Rows for conditions that need attention; none if there are none.
void add_exceptions(std::vector<std::vector<std::string>>& rows, const Json& status,
                    const Output& output) {
  for (const auto& peer : refused_peers(status)) {
    rows.push_back({"no link", output.painted(Paint::bad, "refused") + ": " + peer});
  }
  if (const auto stall = text(status, "stalled"); !stall.empty()) {
    rows.push_back({"stalled", output.painted(Paint::bad, "this node " + stall)});
  }
  const auto lead = static_cast<std::int64_t>(number_field(status, "clock_lead_ms"));
  if (const auto problem = text(status, "clock_problem"); !problem.empty()) {
    rows.push_back({"clock", output.painted(Paint::bad, problem)});
  } else if (lead > ignored_lead_ms_max) {
    rows.push_back({"clock", lead_text(lead)});
  }
  if (const auto rescued = number_field(status, "rescued_records"); rescued > 0) {
    rows.push_back(
        {"rescued", output.painted(Paint::bad, plural(rescued, "record", "records")) +
                        " set aside until you decide   fix: starling conflicts rescue list"});
  }
  if (const auto former = text(status, "former_id"); !former.empty()) {
    const auto outlook = is_true(status, "rejoining")
                             ? ", and is waiting to rejoin under its new one"
                             : ", which is still a member   fix, if no other host runs under that "
                               "id: starling cluster forget " +
                                   former;
    rows.push_back({"former", "this store previously had the id " + former + outlook});
  }
  if (const auto& absent = part(status, "absent"); !absent.empty())
    rows.push_back({"absent", absent_text(absent)});
  if (const auto lost = number_field(part(status, "counters"), "lost_below_horizon"); lost > 0) {
    rows.push_back(
        {"lost",
         output.painted(Paint::bad, plural(lost, "record", "records")) +
             " older than the horizon had to be recovered from peers: this node lost data"});
  }
}

// The rows of --plain. Scripts depend on their names and order.
std::vector<std::vector<std::string>> rows_of(const Json& status, const Output& output) {
  const auto refusal = text(status, "refuses_writes");
  const bool is_ready = is_true(status, "ready");
  const auto state =
      is_ready ? output.painted(Paint::good, "ready")
               : output.painted(Paint::bad, "not ready") + ": " + text(status, "why_not_ready");
  const auto elements = number_field(status, "elements");
  std::vector<std::vector<std::string>> rows{
      {"node", text(status, "name") + "   id " + text(status, "id")},
      {"state", state + ", up " + age_text(Milliseconds{number_field(status, "uptime_ms")})},
      {"keys", grouped(number_field(status, "keys")) + " live, " +
                   (elements == 0 ? "" : plural(elements, "element", "elements") + ", ") +
                   plural(number_field(status, "tombstones"), "tombstone", "tombstones") + ", in " +
                   plural(number_field(status, "leaves"), "leaf", "leaves")},
      {"root", root_text(status)},
      {"members", members_text(status)},
      {"repair",
       is_true(status, "frozen")
           ? output.painted(Paint::bad, "frozen") + ": replication and repair are paused"
           : plural(number_field(status, "sessions_open"), "session", "sessions") + " open"},
      {"writes",
       refusal.empty() ? "accepted" : output.painted(Paint::bad, "refused") + ": " + refusal},
      {"deletes", window_text(status)},
      {"horizon", horizon_text(status, output)},
      {"sync", currency_text(status, output)},
      {"history", history_reach_text(status)},
  };
  add_exceptions(rows, status, output);
  return rows;
}

// A new member can be alive before it is on the roster.
std::uint64_t other_members(const Json& status) {
  return std::max({number_field(status, "roster_members"), number_field(status, "members_alive"),
                   std::uint64_t{1}}) -
         1;
}

std::vector<std::vector<std::string>> summary_rows(const Json& status, const Output& output) {
  const auto count = [&](const char* name) { return number_field(status, name); };
  const auto others = other_members(status);
  auto members = grouped(count("members_alive")) + " of " + grouped(others + 1) + " alive";
  if (others > 0)
    members += "; last seen in sync with " + grouped(count("members_equal")) + " of " +
               plural(others, "other", "others");
  if (const auto uncompared = count("members_not_compared"))
    members += "; " + grouped(uncompared) + " not compared";
  const auto disk = count("disk_free_bytes") + count("disk_used_bytes");
  std::vector<std::vector<std::string>> rows{
      {"node", text(status, "name") + " (id " + text(status, "id") + "), version " +
                   text(status, "version") + ", up " + age_of(count("uptime_ms"))},
      {"members", members},
      {"keys", grouped(count("keys"))},
      {"disk", disk == 0 ? "not measured yet"
                         : size_text(count("disk_free_bytes")) + " free of " + size_text(disk)},
      {"history", history_reach_text(status)}};
  if (is_true(status, "in_first_sync")) rows.push_back({"sync", currency_text(status, output)});
  add_exceptions(rows, status, output);
  return rows;
}

void add_internals(std::vector<std::vector<std::string>>& rows, const Json& status,
                   const Output& output) {
  for (auto& row : rows_of(status, output)) {
    if (row[0] == "keys") row[0] = "store";
    const auto is_same = [&](const auto& shown) { return shown[0] == row[0]; };
    if (std::ranges::none_of(rows, is_same)) rows.push_back(std::move(row));
  }
}

Outcome<Exit> run(const Status& command, Context context) {
  auto& output = context.output;
  auto asked = STARLING_TRY(ask_for_object(context.access, {"STARLING", "STATUS"}));
  const auto& status = asked.object;
  if (output.is_json()) output.line(asked.text);
  if (output.is_plain()) output.table({}, rows_of(status, output));
  if (output.shape() != Shape::people) return Exit::yes;

  const auto monitor = asked.client.ask({"STARLING", "MONITOR", "PASSIVE"});
  const auto verdict = status_verdict(asked.text, monitor ? monitor->text : "");
  output.line(output.painted(verdict.paint, verdict.label) + ": " + targeted(verdict.text) + "\n");
  auto rows = summary_rows(status, output);
  if (!monitor) rows.push_back({"checks", "unavailable: " + monitor.error().what});
  if (command.is_verbose) add_internals(rows, status, output);
  for (const auto& row : rows)
    output.line(row[0] + std::string(10 - row[0].size(), ' ') + targeted(row[1]));
  const bool is_alone = other_members(status) == 0 && part(status, "absent").empty();
  output.next(is_true(status, "frozen")     ? "starling node thaw"
              : verdict.paint == Paint::bad ? "starling doctor"
              : is_alone                    ? "starling invite"
                                            : "starling members");
  return Exit::yes;
}

Outcome<Exit> show_version(Context context) {
  context.output.line(context.output.is_json()
                          ? Json{{"type", "version"}, {"version", STARLING_VERSION}}.dump()
                          : std::string{"starling "} + STARLING_VERSION);
  return Exit::yes;
}

}

StatusVerdict status_verdict(std::string_view status_json, std::string_view monitor_json) {
  const auto status = parse_json(status_json);
  const auto monitor = parse_json(monitor_json);
  const auto name = text(status, "name");
  const auto* const frozen = is_true(status, "frozen") ? " (the node is frozen)" : "";
  if (!is_true(status, "ready"))
    return {"NOT READY", name + ": " + text(status, "why_not_ready") + frozen};
  if (const auto why = text(status, "refuses_writes"); !why.empty())
    return {"PROBLEM", name + " refuses writes: " + why + frozen};

  const auto& findings = part(monitor, "findings");
  const Json* worst = nullptr;
  std::size_t problems = 0;
  bool has_failure = false;
  for (const auto& finding : findings) {
    const auto level = text_field(finding, "level");
    if (level == "ok") continue;
    if (++problems == 1 || (level == "failure" && !has_failure)) worst = &finding;
    has_failure |= level == "failure";
  }
  const auto* const label = has_failure ? "PROBLEM" : "WARNING";
  const auto more =
      problems > 1 ? " (and " + plural(problems - 1, "more issue", "more issues") + ")" : "";
  // A freeze comes first, because it causes other findings.
  if (is_true(status, "frozen")) return {label, name + " is frozen and does not replicate" + more};
  if (worst != nullptr) return {label, name + " is ready, but " + text(*worst, "text") + more};
  if (findings.empty())
    return {"READY", name + " serves clients, but its health checks could not be read",
            Paint::strong};

  const auto others = other_members(status);
  const auto equal = number_field(status, "members_equal");
  if (others == 0)
    return {"OK", name + " is ready; it is the only member, so its data is not replicated",
            Paint::good};
  if (equal < others) {
    return {"READY",
            name + " serves clients, but " + grouped(others - equal) + " of " +
                plural(others, "other member", "other members") +
                (others - equal == 1 ? " is" : " are") + " not confirmed to be in sync",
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
