#include "policy/satellite_presence.h"

#include <algorithm>
#include <utility>

namespace starling::policy {
namespace {

using namespace std::chrono_literals;

// A batch wakes all members, which costs each about a kilobyte: at most 20 MB a month.
constexpr core::Duration batch_interval = 2min;
constexpr int batch_burst = 30;
// A report takes some 100 bytes, so a link that keeps failing costs each member 0.6 MB a month.
constexpr core::Duration good_news_interval = 15min;
constexpr int good_news_burst = 6;
// All reports of a batch are written by one call.
constexpr std::size_t batch_reports_max = 512;

const std::map<core::NodeId, LinkReport>& reports_about(const SatelliteDirectory::Entry& entry,
                                                        const HostDocument& host) {
  static const std::map<core::NodeId, LinkReport> none;
  const auto found = entry.reports.find(host.generation);
  return found == entry.reports.end() ? none : found->second;
}

}

bool SatellitePresence::Allowance::take(core::Instant now, core::Duration interval, int burst) {
  const auto full_at = std::max(now, full_at_.value_or(now)) + interval;
  if (full_at > now + burst * interval) return false;
  full_at_ = full_at;
  return true;
}

void SatellitePresence::on_link(const HostDocument& host, const LinkReport& report,
                                core::Instant now) {
  auto& link = links_[host.name];
  if (host.generation < link.generation) return;
  link.generation = host.generation;
  link.report = report;
  link.updated_at = now;
}

SatellitePresence::Whereabouts SatellitePresence::whereabouts(
    const SatelliteDirectory::Entry& entry, core::Instant now) const {
  const auto& host = *entry.last_owner();
  const bool is_removed = host.generation < entry.generation;
  const auto found = links_.find(host.name);
  const bool has_met = found != links_.end() && found->second.updated_at &&
                       found->second.generation == host.generation;
  Whereabouts known;
  if (has_met) {
    known.report = found->second.report;
    if (known.report.is_linked() && !is_removed) return {known.report, self_};
    known.is_expected = now < *found->second.updated_at + return_after_link;
  }
  bool is_contact_unknown = false;
  for (const auto& [member, report] : reports_about(entry, host)) {
    if (member == self_ && has_met) continue;
    if (report.is_linked() && live_members_.contains(member) && !is_removed)
      return {{report.state, report.release}, member};
    if (known.report.release.empty() || report.contact_ms > known.report.contact_ms)
      known.report = report;
    if (!report.is_linked()) continue;
    // That member has stopped, or the satellite was removed, while they were linked.
    is_contact_unknown = !has_met;
    known.is_expected |= member == self_ && now < started_ + return_after_start;
  }
  if (is_contact_unknown) known.report.contact_ms = 0;
  known.report.state = is_removed ? SatelliteState::removed : SatelliteState::away;
  return known;
}

bool SatellitePresence::is_due(OwnLink& link, const LinkReport& published,
                               core::Instant now) const {
  const auto& present = link.report;
  const bool has_other_release = present.is_linked() && present.release != published.release;
  if (present.state == published.state && !has_other_release) {
    link.differs_since.reset();
    return false;
  }
  if (!link.differs_since) link.differs_since = now;
  if (!link.updated_at) return now >= started_ + return_after_start;
  const bool is_bad_news = present.state > published.state;
  return now >= *link.differs_since + (is_bad_news ? bad_news_after : good_news_after);
}

std::vector<SatelliteDocument> SatellitePresence::take_due_reports(core::Instant now) {
  auto batches = batches_;
  if (!batches.take(now, batch_interval, batch_burst)) return {};
  std::vector<SatelliteDocument> due;
  for (const auto& [name, entry] : directory_.entries()) {
    const auto* const host = entry.owner();
    if (host == nullptr) continue;
    const auto& reports = reports_about(entry, *host);
    const auto own = reports.find(self_);
    if (own == reports.end() && !links_.contains(name)) continue;
    const auto published = own == reports.end() ? LinkReport{} : own->second;
    auto& link = links_[name];
    if (link.generation != host->generation) link = {.generation = host->generation};
    if (!is_due(link, published, now) || due.size() == batch_reports_max) continue;
    // Bad news needs no allowance, because it can only follow good news.
    const bool is_good_news = link.report.state <= published.state;
    if (is_good_news && !link.good_news.take(now, good_news_interval, good_news_burst)) continue;
    link.differs_since.reset();
    auto report = link.report;
    if (report.release.empty()) report.release = published.release;
    if (report.is_linked()) report.contact_ms = 0;
    due.push_back(report_about(*host, self_, report));
  }
  if (!due.empty()) batches_ = batches;
  return due;
}

}
