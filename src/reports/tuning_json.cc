// The values that a node adjusts by itself.

#include "reconcile/limits.h"
#include "replica/limits.h"
#include "reports/json_parts.h"
#include "reports/rules_json.h"
#include "stability/limits.h"

namespace starling::reports {
namespace {

struct Tuned {
  const char* name;
  const char* unit;
  Json value;  // Null: there is none at present.
  Json least;
  Json most;
  std::string cause;
  Json setting = nullptr;
};

Tuned tuned_repair_rate(const Measurements& from) {
  const auto rate = from.node.repair_rate;
  return {"repair rate",
          "bytes/s",
          rate,
          from.daemon.is_repair_slowed ? core::limits::repair_rate_slow
                                       : core::limits::repair_rate_least,
          core::limits::repair_rate_most,
          from.daemon.is_repair_slowed     ? "the slow-repair correction"
          : from.daemon.is_repair_rate_set ? "the setting"
          : from.daemon.turn_in_repair
              ? "longest loop iteration in the last repair step: " +
                    std::to_string(ms_of(*from.daemon.turn_in_repair)) + " ms"
              : "no repair has been measured yet",
          "[peers] repair_rate"};
}

Tuned tuned_anchor_pace(const policy::AnchorMetrics& anchors) {
  const auto& pace = anchors.items_per_second;
  return {"anchor pace",
          "items/s",
          pace ? Json(*pace) : Json(),
          policy::anchor_pace_least,
          policy::anchor_pace_most,
          pace ? "client latency while computing anchors" : "this node does not compute anchors"};
}

Tuned tuned_partner(const node::Status& status) {
  const auto partner = status.pairs.partner;
  return {"partner",
          "",
          partner ? Json(name_in(names_of(status), partner)) : Json(),
          {},
          {},
          partner ? "site and round trip: see starling cluster pairs plan"
                  : "no connected member can confirm writes"};
}

Tuned tuned_history_step(const node::HistoryStatus& history) {
  return {"history step",
          "s",
          history.is_on ? Json(history.step_seconds) : Json(),
          1,
          history::hour_seconds,
          !history.is_on             ? "the history is off"
          : history.step_seconds > 1 ? "recent records are often overwritten"
                                     : "recent records are rarely overwritten"};
}

}

std::string tuning_json(const Measurements& from) {
  const auto& node = from.node;
  const auto count = [](std::uint64_t number) { return std::to_string(number); };
  const std::vector<Tuned> all{
      tuned_repair_rate(from),
      {"repair batch", "bytes",
       node.repair_batch_bytes > 0 ? Json(node.repair_batch_bytes) : Json(),
       reconcile::limits::batch_bytes_least, core::limits::batch_bytes_max,
       node.repair_batch_bytes > 0 ? "throughput of the fastest repair" : "no repair is running"},
      {"rumour trees", "trees", node.rumour_trees, 0, node.roster_members,
       count(node.counters.rumours_twice) + " duplicate messages"},
      {"horizon step", "s", node.horizon_step_seconds,
       replica::limits::horizon_step_seconds_if_disk_low,
       core::limits::horizon_step_seconds *
           std::max<std::size_t>(node.roster_members / stability::limits::members_per_horizon_step,
                                 1),
       count(node.roster_members) + " members; the disk " +
           (node.is_disk_low ? "is low on space" : "has enough space")},
      tuned_history_step(node.history),
      tuned_anchor_pace(from.daemon.anchors.value_or(policy::AnchorMetrics{})),
      tuned_partner(node)};
  auto rows = Json::array();
  for (const auto& [name, unit, value, least, most, cause, setting] : all) {
    rows.push_back({{"name", name},
                    {"unit", unit},
                    {"value", value},
                    {"min", least},
                    {"max", most},
                    {"cause", cause},
                    {"setting", setting}});
  }
  return dump({{"type", "tuning"}, {"values", std::move(rows)}});
}

}
