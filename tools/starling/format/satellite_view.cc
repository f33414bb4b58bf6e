#include "tools/starling/format/satellite_view.h"

#include <fmt/core.h>

#include <algorithm>
#include <vector>

#include "tools/starling/format/text.h"

namespace starling::cli {

std::string scope_text(const api::SatelliteStatus& satellite) {
  if (!satellite.scope) return "not known yet";
  std::vector<std::string> prefixes;
  for (const auto& prefix : satellite.read) {
    const bool is_loading = std::ranges::contains(satellite.loading, prefix);
    prefixes.push_back(fmt::format("'{}'{}", escaped(prefix), is_loading ? " (loading)" : ""));
  }
  auto shown = fmt::format("{}: reads {}", escaped(*satellite.scope),
                           prefixes.empty() ? "nothing" : text::join(prefixes));
  if (!satellite.send.empty())
    shown += "; sends '" + escaped(text::join(satellite.send, "', '")) + "'";
  if (!satellite.write.empty())
    shown += "; writes '" + escaped(text::join(satellite.write, "', '")) + "'";
  if (satellite.database != 0) shown += fmt::format(" in database {}", satellite.database);
  std::vector<std::string> locals;
  for (const auto database : satellite.local_databases) locals.push_back(std::to_string(database));
  if (locals.empty()) return shown;
  return fmt::format("{}; local database{} {}", shown, locals.size() == 1 ? "" : "s",
                     text::join(locals));
}

std::string upstream_text(const api::SatelliteStatus& satellite) {
  const auto address = escaped(satellite.upstream_address);
  if (satellite.upstream) return fmt::format("{} at {}", escaped(*satellite.upstream), address);
  return address.empty() ? "not connected" : "not connected; last tried " + address;
}

std::string data_age_text(const api::SatelliteStatus& satellite) {
  if (!satellite.data_age_ms) return "never in sync so far";
  return "last in sync " + age_text(Milliseconds{*satellite.data_age_ms}) + " ago";
}

std::string entries_and_keys(std::uint64_t entries, std::uint64_t keys) {
  const auto of_streams = plural(entries, "entry", "entries");
  const auto of_prefixes = plural(keys, "key", "keys");
  return keys == 0 ? of_streams : entries == 0 ? of_prefixes : of_streams + " and " + of_prefixes;
}

std::string backlog_text(const api::Uploads& uploads) {
  std::string shown = uploads.comparing ? "write prefixes not compared yet" : "nothing waiting";
  if (uploads.age_ms) {
    const bool is_counted = uploads.entries + uploads.keys > 0;
    shown = fmt::format(
        "{}{} waiting, the oldest for {}", is_counted && uploads.comparing ? "at least " : "",
        is_counted ? entries_and_keys(uploads.entries, uploads.keys) : "changed keys",
        age_text(Milliseconds{*uploads.age_ms}));
  }
  if (uploads.last_upload_ms)
    shown += "; last upload " + age_text(Milliseconds{*uploads.last_upload_ms}) + " ago";
  if (!uploads.problem.empty()) shown += "; " + escaped(uploads.problem);
  if (uploads.problem_key) shown += ": '" + escaped(*uploads.problem_key) + "'";
  if (uploads.lagging_member) shown += ": " + escaped(*uploads.lagging_member);
  return shown;
}

bool holds_keys_under(const api::SatelliteStatus& satellite, std::uint64_t database,
                      std::string_view prefix) {
  if (std::ranges::contains(satellite.local_databases, database)) return true;
  if (database != satellite.database) return false;
  const auto has_prefix = [&](const std::string& stream) { return stream.starts_with(prefix); };
  if (std::ranges::any_of(satellite.send, has_prefix)) return true;
  const auto overlaps = [&](const std::string& held) {
    return held.starts_with(prefix) || prefix.starts_with(held);
  };
  return std::ranges::any_of(satellite.read, overlaps) ||
         std::ranges::any_of(satellite.write, overlaps);
}

}
