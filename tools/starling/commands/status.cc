// status and version: show the state of one node, and the version of this program.

#include <algorithm>

#include "tools/starling/client/ask.h"
#include "tools/starling/commands/invocation.h"
#include "tools/starling/format/text.h"

namespace starling::cli {
namespace {

std::string text(const Json& object, const char* name) { return escaped(text_field(object, name)); }

std::string root_text(const Json& status) {
  const auto& root = part(status, "root");
  if (!root.is_object()) return "unknown until the first complete cut";
  return text(root, "digest").substr(0, 16) + "… over " +
         plural(number_field(root, "count"), "record", "records") + " at cut " +
         clock_text(number_field(status, "cut") * 1000, false);
}

std::string members_text(const Json& status) {
  const auto all = number_field(status, "roster_members");
  const auto others = all == 0 ? 0 : all - 1;
  const auto uncompared = number_field(status, "members_not_compared");
  return grouped(number_field(status, "members_alive")) + " of " + grouped(all) +
         " alive; equal with " + grouped(number_field(status, "members_equal")) + " of " +
         plural(others, "other", "others") +
         (uncompared == 0 ? "" : "; " + grouped(uncompared) + " not compared");
}

std::string age_of(std::uint64_t ms) { return age_text(Milliseconds{ms}); }

// "12:04:00, held back 9 s by edge-e (311 tombstones wait)   fix: …"
std::string horizon_text(const Json& status, const Output& output) {
  const auto ms = milliseconds_of_stamp(text(status, "horizon")).value_or(0);
  auto shown = ms == 0 ? std::string{"has not moved yet"} : clock_text(ms, false);
  const auto& held = part(status, "horizon_held_by");
  if (held.is_object()) {
    const auto name = text(held, "name");
    shown += ", " + output.painted(Paint::bad, "held back") + " " +
             age_of(number_field(held, "held_ms")) + " by " + name + " (" +
             plural(number_field(status, "tombstones"), "tombstone waits", "tombstones wait") + ")";
    const auto advice = text(held, "advice");
    return advice.empty() ? shown : shown + "   fix: " + advice;
  }
  if (const auto& restored = part(status, "restored"); restored.is_object()) {
    return shown + ", and cannot move: this node was restored from a backup   fix: " +
           text(restored, "advice");
  }
  if (is_true(status, "rejoining")) {
    return shown +
           ", and cannot move before this node has found its cluster   fix: start another member; "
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
  if (is_true(status, "current")) return "current: it holds every record below the horizon";
  const auto ms = milliseconds_of_stamp(text(status, "completeness")).value_or(0);
  return output.painted(Paint::bad, "behind") + ", complete up to " +
         (ms == 0 ? std::string{"no point yet"} : clock_text(ms, false)) +
         ": it receives records, but sends none from below the horizon until it has caught up with "
         "all members   fix, only if no current member is left: starling node adopt";
}

// "reaches back 6 h 2 min to the second, 1 d 3 h to the hour, 21 d to the day; 212 MiB"
std::string history_reach_text(const Json& status) {
  if (!is_true(status, "history_on")) return "off";
  const auto seconds = number_field(status, "history_reach_ms");
  const auto hours = number_field(status, "history_hourly_reach_ms");
  const auto days = number_field(status, "history_daily_reach_ms");
  auto shown = "reaches back " + age_of(seconds) + " to the second";
  if (hours > seconds) shown += ", " + age_of(hours) + " to the hour";
  if (days > hours) shown += ", " + age_of(days) + " to the day";
  if (const auto gaps = number_field(status, "history_gaps"))
    shown += ", with " + plural(gaps, "gap", "gaps");
  if (const auto step = number_field(status, "history_step_ms"); step > 1000)
    shown += "; under load, it keeps one moment every " + age_of(step);
  return shown + "; " + size_text(number_field(status, "history_bytes"));
}

// Rows for conditions that need attention; none if there are none.
void add_exceptions(std::vector<std::vector<std::string>>& rows, const Json& status,
                    const Output& output) {
  for (const auto& peer : refused_peers(status)) {
    rows.push_back({"no link", output.painted(Paint::bad, "refused") + ": " + peer});
  }
  if (const auto lead = number_field(status, "clock_lead_ms"); lead > ignored_lead_ms_max) {
    rows.push_back({"clock", lead_text(lead)});
  }
  if (const auto rescued = number_field(status, "rescued_records"); rescued > 0) {
    rows.push_back(
        {"rescued", output.painted(Paint::bad, plural(rescued, "record", "records")) +
                        " set aside until you decide   fix: starling conflicts rescue list"});
  }
  if (const auto former = text(status, "former_id"); !former.empty()) {
    rows.push_back({"former", "this store had the id " + former +
                                  ", which is still a member   fix, if no other host runs under "
                                  "that id: starling cluster forget " +
                                  former});
  }
  if (const auto lost = number_field(part(status, "counters"), "lost_below_horizon"); lost > 0) {
    rows.push_back(
        {"lost",
         output.painted(Paint::bad, plural(lost, "record", "records")) +
             " below the horizon were missing here and came back from peers: data was lost"});
  }
}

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
           ? output.painted(Paint::bad, "frozen") + ": no repair, no rumours"
           : plural(number_field(status, "sessions_open"), "session", "sessions") + " open"},
      {"writes",
       refusal.empty() ? "accepted" : output.painted(Paint::bad, "refused") + ": " + refusal},
      {"deletes", window_text(status)},
      {"horizon", horizon_text(status, output)},
      {"standing", currency_text(status, output)},
      {"history", history_reach_text(status)},
  };
  add_exceptions(rows, status, output);
  return rows;
}

}

Outcome<Exit> run(const Status&, Context context) {
  const auto asked = ask_for_object(context.access, {"STARLING", "STATUS"});
  if (!asked) return std::unexpected(asked.error());
  if (context.output.is_json()) {
    context.output.line(asked->text);
    return Exit::yes;
  }
  const auto rows = rows_of(asked->object, context.output);
  if (context.output.is_plain()) {
    context.output.table({}, rows);
    return Exit::yes;
  }
  for (const auto& row : rows) {
    context.output.line(row[0] + std::string(10 - row[0].size(), ' ') + row[1]);
  }
  const bool refuses_writes = !text(asked->object, "refuses_writes").empty();
  context.output.next(is_true(asked->object, "frozen") ? "starling node thaw"
                      : refuses_writes                 ? "starling doctor"
                                                       : "starling members");
  return Exit::yes;
}

Outcome<Exit> run(const Version&, Context context) {
  context.output.line(context.output.is_json()
                          ? Json{{"type", "version"}, {"version", STARLING_VERSION}}.dump()
                          : std::string{"starling "} + STARLING_VERSION);
  return Exit::yes;
}

}
