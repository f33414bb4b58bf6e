// The values that a node adjusts by itself.

#include <fmt/core.h>

#include "api/forecast.h"
#include "reconcile/limits.h"
#include "replica/limits.h"
#include "reports/json_parts.h"
#include "reports/rules_json.h"
#include "stability/limits.h"

namespace starling::reports {
namespace {

api::TunedValue tuned_repair_rate(const Measurements& from) {
  const auto& daemon = from.daemon;
  return {.name = "repair rate",
          .unit = "bytes/s",
          .value = from.node.repair_rate,
          .min = daemon.is_repair_slowed ? core::limits::repair_rate_slow
                                         : core::limits::repair_rate_least,
          .max = core::limits::repair_rate_most,
          .cause = daemon.is_repair_slowed     ? "the slow-repair correction"
                   : daemon.is_repair_rate_set ? "the setting"
                   : daemon.turn_in_repair
                       ? fmt::format("longest loop iteration in the last repair step: {} ms",
                                     ms_of(*daemon.turn_in_repair))
                       : "no repair has been measured yet",
          .setting = "[peers] repair_rate"};
}

api::TunedValue tuned_repair_batch(std::uint64_t bytes) {
  return {.name = "repair batch",
          .unit = "bytes",
          .value = bytes > 0 ? std::optional{bytes} : std::nullopt,
          .min = reconcile::limits::batch_bytes_least,
          .max = core::limits::batch_bytes_max,
          .cause = bytes > 0 ? "throughput of the fastest repair" : "no repair is running"};
}

api::TunedValue tuned_rumour_trees(const node::Status& status) {
  return {.name = "rumour trees",
          .unit = "trees",
          .value = status.rumour_trees,
          .min = 0,
          .max = status.roster_members,
          .cause = fmt::format("{} duplicate messages", status.counters.rumours_twice)};
}

api::TunedValue tuned_horizon_step(const node::Status& status) {
  const auto steps = status.roster_members / stability::limits::members_per_horizon_step;
  return {.name = "horizon step",
          .unit = "s",
          .value = status.horizon_step_seconds,
          .min = replica::limits::horizon_step_seconds_if_disk_low,
          .max = core::limits::horizon_step_seconds * std::max<std::size_t>(steps, 1),
          .cause = fmt::format("{} members; the disk {}", status.roster_members,
                               status.is_disk_low ? "is low on space" : "has enough space")};
}

api::TunedValue tuned_anchor_pace(const policy::AnchorMetrics& anchors) {
  const auto& pace = anchors.items_per_second;
  return {.name = "anchor pace",
          .unit = "items/s",
          .value = pace,
          .min = policy::anchor_pace_least,
          .max = policy::anchor_pace_most,
          .cause = pace ? "client latency while computing anchors"
                        : "this node does not compute anchors"};
}

api::TunedValue tuned_partner(const node::Status& status) {
  const auto partner = status.pairs.partner;
  if (!partner) return {.name = "partner", .cause = "no connected member can confirm writes"};
  return {.name = "partner",
          .value = name_in(names_of(status), partner),
          .cause = "site and round trip: see starling cluster pairs plan"};
}

api::TunedValue tuned_history_step(const node::HistoryStatus& history) {
  return {.name = "history step",
          .unit = "s",
          .value = history.is_on ? std::optional{history.step_seconds} : std::nullopt,
          .min = 1,
          .max = history::hour_seconds,
          .cause = !history.is_on             ? "the history is off"
                   : history.step_seconds > 1 ? "recent records are often overwritten"
                                              : "recent records are rarely overwritten"};
}

}

std::string tuning_json(const Measurements& from) {
  const auto& node = from.node;
  const auto anchors = from.daemon.anchors.value_or(policy::AnchorMetrics{});
  return api::to_line(
      api::Tuning{.values = {tuned_repair_rate(from), tuned_repair_batch(node.repair_batch_bytes),
                             tuned_rumour_trees(node), tuned_horizon_step(node),
                             tuned_history_step(node.history), tuned_anchor_pace(anchors),
                             tuned_partner(node)}});
}

}
