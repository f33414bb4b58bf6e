#include "telemetry/metrics_page.h"

#include <prometheus/metric_family.h>
#include <prometheus/text_serializer.h>

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <functional>
#include <map>
#include <sstream>
#include <string_view>
#include <utility>
#include <vector>

#include "merkle/hash.h"
#include "reports/catalogue.h"

namespace starling::telemetry {
namespace {

using prometheus::ClientMetric;
using prometheus::MetricFamily;
using Labels = std::vector<ClientMetric::Label>;

class Page {
 public:
  // Starts a metric. Its values follow.
  void begin_family(std::string name, std::string_view help, bool is_counter) {
    families_.push_back(
        {std::move(name),
         std::string{help},
         is_counter ? prometheus::MetricType::Counter : prometheus::MetricType::Gauge,
         {}});
  }
  void value(double value, Labels labels = {}) {
    auto& family = families_.back();
    ClientMetric made;
    made.label = std::move(labels);
    (family.type == prometheus::MetricType::Counter ? made.counter.value : made.gauge.value) =
        value;
    family.metric.push_back(std::move(made));
  }
  void values(const std::string& label, const reports::Named& values) {
    for (const auto& [name, number] : values) value(static_cast<double>(number), {{label, name}});
  }

  std::string text() {
    std::erase_if(families_, [](const MetricFamily& family) { return family.metric.empty(); });
    std::ostringstream text;
    prometheus::TextSerializer{}.Serialize(text, families_);
    return std::move(text).str();
  }

 private:
  std::vector<MetricFamily> families_;
};

void add_catalogue(Page& page, const reports::Measurements& from) {
  for (const auto& metric : reports::catalogue()) {
    if (!metric.help.empty())
      page.begin_family(metric.family_name(), metric.help, metric.is_counter);
    const auto value = metric.read(from);
    if (!value) continue;
    const auto equals = metric.label.find('=');
    if (equals == std::string_view::npos) {
      page.value(*value);
    } else {
      page.value(*value, {{std::string{metric.label.substr(0, equals)},
                           std::string{metric.label.substr(equals + 1)}}});
    }
  }
}

void add_clock_offsets(Page& page, const node::Status& status) {
  page.begin_family("starling_clock_skew_seconds",
                    "The peer's clock minus this node's clock, estimated from the peer's packets.",
                    false);
  std::vector<std::pair<std::int64_t, std::string>> offsets;
  for (const auto& member : status.members) {
    if (member.offset_ms) offsets.emplace_back(*member.offset_ms, member.name);
  }
  const auto shown = std::min(offsets.size(), peers_labelled_max);
  std::ranges::partial_sort(offsets, offsets.begin() + static_cast<std::ptrdiff_t>(shown), {},
                            [](const auto& offset) { return -std::abs(offset.first); });
  for (std::size_t at = 0; at < shown; ++at) {
    page.value(static_cast<double>(offsets[at].first) / 1000, {{"peer", offsets[at].second}});
  }
}

void add_link_costs(Page& page, const reports::Measurements& from) {
  std::vector<std::pair<const node::MemberStatus*, reports::LinkCost>> busiest;
  for (const auto& member : from.node.members) {
    const auto found = from.daemon.link_costs.find(member.id);
    if (found != from.daemon.link_costs.end()) busiest.emplace_back(&member, found->second);
  }
  std::ranges::stable_sort(busiest, std::greater{}, [](const auto& link) {
    return std::pair{link.second.is_metered, link.second.traffic.total()};
  });
  busiest.resize(std::min(busiest.size(), peers_labelled_max));
  // Names need not be unique.
  const auto add = [&](const node::MemberStatus* member, std::uint64_t value, Labels labels = {}) {
    labels.insert(labels.begin(), {{"peer", member->name}, {"id", core::to_text(member->id)}});
    page.value(static_cast<double>(value), std::move(labels));
  };
  page.begin_family("starling_link_bytes_total",
                    "Bytes exchanged with the peer, including IP headers and retransmissions.",
                    true);
  for (const auto& [member, cost] : busiest) {
    add(member, cost.traffic.in, {{"direction", "in"}});
    add(member, cost.traffic.out, {{"direction", "out"}});
  }
  page.begin_family("starling_link_metered", "1 if the link to the peer is metered.", false);
  for (const auto& [member, cost] : busiest) add(member, cost.is_metered);
  page.begin_family("starling_link_monthly_bytes",
                    "Estimated traffic with the peer per 30 days, in both directions.", false);
  for (const auto& [member, cost] : busiest) {
    if (cost.monthly_bytes) add(member, *cost.monthly_bytes);
  }
}

void add_links(Page& page, const node::Status& status) {
  page.begin_family("starling_links", "Links to peers, by key exchange and signature algorithm.",
                    false);
  std::map<std::pair<std::string, std::string>, int> links;
  for (const auto& member : status.members) {
    const auto& [key_exchange, signature] = member.protection;
    if (member.is_linked) ++links[{key_exchange, signature}];
  }
  for (const auto& [kind, count] : links) {
    page.value(count, {{"key_exchange", kind.first}, {"signature", kind.second}});
  }
}

}

std::string metrics_page(const reports::Measurements& from) {
  Page page;
  page.begin_family("starling_build_info", "Program version and digest version.", false);
  page.value(1, {{"version", from.daemon.version},
                 {"digest_version", std::to_string(merkle::digest_version)}});
  add_catalogue(page, from);
  add_clock_offsets(page, from.node);
  add_links(page, from.node);
  add_link_costs(page, from);
  page.begin_family("starling_horizon_held_by_info",
                    "The member that holds the horizon back, if there is one.", false);
  if (from.node.held_by) page.value(1, {{"peer", from.node.held_by->name}});
  page.begin_family("starling_resp_rejected_total",
                    "Commands, connections and messages refused, by reason.", true);
  page.values("reason", from.daemon.rejected);
  page.begin_family("starling_memory_budget_bytes", "Memory budget of each part of the daemon.",
                    false);
  page.values("part", from.daemon.memory_parts);
  return page.text();
}

}
